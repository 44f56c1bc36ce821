"""`larder rebuild` and `larder restore` replace the index of a stopped `larder server`.

Arguments such as "a" and "b" are the directories of disks, and `store / "a"` is such a directory's path. The
index is on "a", and CURRENT is one of its files. A replaced index is kept as index.old-TIME. start() waits
for the banner that says that the store is up, whereas run() waits for the program to exit. Both return the
output.
"""
import re
import shlex
import shutil

from command_runner import run_larder
from supervised import ServerTest, objects, snapshot, wipe


class NewIndex(ServerTest):
    def setUp(self):
        """Leaves a stopped store on "a" and "b" with the objects `stored`, and an outdated `backup`."""
        super().setUp()
        self.store = self.local_machine()
        self.store.env = ["LARDER_ROOT_USER=root", "LARDER_ROOT_PASSWORD=a-long-password"]
        self.store.start("a", "b")
        self.stored = self.fill(self.store, objects(5))
        self.backup = self.store.root / "index.backup"
        self.store.run_larder("backup", self.backup)

        # These changes are missing from the backup.
        self.stored |= self.fill(self.store, objects(3, "/later/"))
        self.store.run_larder("rm", "/photos/0")
        del self.stored["/photos/0"]
        self.store.settle()
        self.store.stop()

    def run_advised_rebuild(self, message, *more):
        """Runs the one `larder rebuild` that the message quotes."""
        (command,) = set(re.findall(r"'larder (rebuild[^']*)'", message))
        run_larder(*shlex.split(command), *more)

    def assert_recovered(self):
        """Checks that the changes after the backup have survived, and that the store accepts writes."""
        self.assert_readable(self.store, self.stored)
        self.expect(self.store.request("GET", "/photos/0"), 404)
        self.fill(self.store, objects(1, "/new/"))

    def assert_changes_nothing(self, *args, says, exit_status=0, **options):
        """Runs a command, which must print the text `says` and leave all disks as they are."""
        before = snapshot(self.store.top)
        finished = self.store.run_larder(*args, exit_status=exit_status, **options)
        self.assertIn(says, finished.stderr if exit_status else finished.stdout)
        self.assertEqual(snapshot(self.store.top), before)

    def old_indexes(self):
        """Returns the content of CURRENT in each replaced index."""
        return [(index / "CURRENT").read_text() for index in sorted((self.store / "a").glob("index.old-*"))]

    def test_the_advice_for_a_corrupt_index_works(self):
        (self.store / "a/index/CURRENT").write_text("corrupt")
        log = self.store.run("a", "b", status=1)
        self.assert_changes_nothing("rebuild", says="add --yes", exit_status=1)
        self.assert_changes_nothing("rebuild", "--dry-run", says="Nothing was changed")

        self.run_advised_rebuild(log, "--yes")
        self.assertIn("Rebuilding the index", self.store.start("a", "b"))
        self.assert_recovered()
        self.assertEqual(self.old_indexes(), ["corrupt"])

    def test_the_advice_for_a_missing_index_works(self):
        shutil.rmtree(self.store / "a/index")
        refusal = self.store.run("a", "b", status=1)
        self.run_advised_rebuild(refusal)

        # The command only plans the rebuild, which the next start carries out. A second one sees the plan.
        self.assert_changes_nothing("rebuild", says="already been given up")

        self.store.start("a", "b")
        self.assert_recovered()

    def test_a_restore_takes_the_place_of_a_planned_rebuild(self):
        self.store.run_larder("rebuild", "--yes")
        restore = self.store.run_larder("restore", "-", data=self.backup.read_bytes())
        self.assertIn("The index in standard input has", restore.stdout)

        self.assertNotIn("Rebuilding", self.store.start("a", "b"))
        self.assertIn("keys written after the backup", self.store.run_larder("verify", "--repair").stdout)
        self.assert_recovered()
        self.assertEqual(len(self.old_indexes()), 1)

    def replace_disk_b(self):
        """Keeps the old disk as "old", and leaves the store running with a new one."""
        (self.store / "b").rename(self.store / "old")
        (self.store / "b").mkdir()
        self.store.start("a", "--replace", "b")
        self.store.run_larder("repair", "--wait")
        self.store.settle()

    def test_a_restore_accepts_a_disk_that_was_replaced_after_the_backup(self):
        self.replace_disk_b()
        self.stored |= self.fill(self.store, objects(2, "/newest/"))
        self.store.stop()

        self.store.run_larder("restore", "--yes", self.backup)
        self.store.start("a", "b")
        self.store.run_larder("verify", "--repair")

        self.store.settle()
        self.assert_recovered()
        self.assertEqual([volume["state"] for volume in self.store.volumes()], ["up", "up"])
        self.store.run_larder("verify", "--deep")

    def test_a_restore_keeps_out_a_volume_that_was_replaced_before_the_backup(self):
        self.replace_disk_b()
        self.store.run_larder("rm", "/photos/1")  # The old volume still has this object.
        self.store.settle()
        later_backup = self.store.root / "later.backup"
        self.store.run_larder("backup", later_backup)
        self.store.stop()

        self.store.run_larder("restore", "--yes", later_backup)
        shutil.rmtree(self.store / "b/volume")
        (self.store / "old/volume").rename(self.store / "b/volume")
        self.store.launch("a", "b")
        self.store.until("the old volume is refused", lambda: "to=foreign" in self.store.output())
        self.store.await_banner()

        self.assertIn("a different volume", self.store.run_larder("verify", "--repair", exit_status=2).stderr)
        self.assertEqual([volume["state"] for volume in self.store.volumes()], ["up", "foreign"])

    def test_a_bad_backup_changes_nothing(self):
        truncated = self.backup.read_bytes()[:-10]
        self.assert_changes_nothing("restore", "--yes", "-", says="is incomplete", data=truncated,
                                    exit_status=1)
        self.assert_changes_nothing("restore", "--dry-run", "-", says="is incomplete", data=truncated,
                                    exit_status=1)
        self.assert_changes_nothing("restore", "--yes", self.store.root / "absent", says="could not open",
                                    exit_status=1)

        other = self.local_machine()
        other.start("a")
        self.fill(other, objects(1))
        other.run_larder("backup", other.root / "backup")
        self.assert_changes_nothing("restore", "--yes", other.root / "backup", says="of another store",
                                    exit_status=1)

    def test_a_running_store_is_refused(self):
        self.store.start("a", "b")
        self.assertIn("Stop it", self.store.run_larder("rebuild", "--yes", exit_status=1).stderr)
        self.assertIn("Stop it", self.store.run_larder("restore", "--yes", self.backup, exit_status=1).stderr)
        self.assertEqual(self.old_indexes(), [])

    def test_a_working_or_unknown_disk_cannot_be_forgotten(self):
        self.assert_changes_nothing("rebuild", "--yes", "--forget", self.store / "b", says="still works",
                                    exit_status=1)
        self.assert_changes_nothing("rebuild", "--yes", "--forget", "store9", says="no such disk",
                                    exit_status=1)

    def test_a_list_of_volumes_is_only_for_an_index_that_db_names(self):
        self.assert_changes_nothing("rebuild", "--yes", "--volumes", "store9:3001",
                                    says="--db DIR is required", exit_status=2)

    def test_a_lost_disk_must_be_given_up(self):
        # Once a disk is lost, only a rebuild with --forget and --allow-loss goes ahead.
        wipe(self.store / "b")
        self.assert_changes_nothing("restore", "--yes", self.backup, says="needs all disks", exit_status=1)
        self.assert_changes_nothing("rebuild", "--yes", "--forget", self.store / "b", says="add --allow-loss",
                                    exit_status=1)

        advice = self.store.run_larder("rebuild", "--yes", exit_status=1).stderr
        self.run_advised_rebuild(advice, "--yes", "--allow-loss")
        self.store.start("a", "--replicas", "1")
        self.assert_recovered()
