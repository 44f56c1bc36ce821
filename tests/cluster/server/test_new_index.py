"""`larder rebuild` and `larder restore` replace the index of a stopped `larder server`."""
import re
import shlex
import shutil
import subprocess

from supervised import LARDER, ServerTest, objects, snapshot, wipe


class NewIndex(ServerTest):
    def setUp(self):
        super().setUp()
        self.store = self.local_machine()
        self.store.env = ["LARDER_ROOT_USER=root", "LARDER_ROOT_PASSWORD=a-long-password"]
        self.store.start(*"ab")
        self.stored = self.fill(self.store, objects(5))
        self.backup = self.store.root / "index.backup"
        self.store.larder("backup", self.backup)

        self.stored |= self.fill(self.store, objects(3, "/later/"))
        self.store.larder("rm", "/photos/0")
        del self.stored["/photos/0"]
        self.store.settle()
        self.store.stop()

    def type_advice(self, message, *more):
        """Runs the one `larder rebuild` that the message quotes."""
        (command,) = set(re.findall(r"'larder (rebuild[^']*)'", message))
        done = subprocess.run([LARDER, *shlex.split(command), *more], capture_output=True, text=True)
        self.assertEqual(done.returncode, 0, done)

    def assert_recovered(self):
        self.assert_readable(self.store, self.stored)
        self.expect(self.store.request("GET", "/photos/0"), 404)
        self.fill(self.store, objects(1, "/new/"))

    def assert_harmless(self, status, message, *args, data=b""):
        before = snapshot(self.store.top)
        self.assertIn(message, self.store.larder(*args, status=status, data=data))
        self.assertEqual(snapshot(self.store.top), before)

    def old_indexes(self):
        return [(index / "CURRENT").read_text() for index in sorted((self.store / "a").glob("index.old-*"))]

    def test_the_advice_for_a_corrupt_index_works(self):
        (self.store / "a/index/CURRENT").write_text("corrupt")
        log = self.store.run(*"ab", status=1)
        self.assert_harmless(1, "add --yes", "rebuild")
        self.assert_harmless(0, "Nothing was changed", "rebuild", "--dry-run")

        self.type_advice(log, "--yes")
        self.assertIn("Rebuilding the index", self.store.start(*"ab"))
        self.assert_recovered()
        self.assertEqual(self.old_indexes(), ["corrupt"])

    def test_the_advice_for_a_missing_index_works(self):
        shutil.rmtree(self.store / "a/index")
        self.type_advice(self.store.run(*"ab", status=1))
        self.assert_harmless(0, "already been given up", "rebuild")

        self.store.start(*"ab")
        self.assert_recovered()

    def test_a_restore_takes_the_place_of_a_planned_rebuild(self):
        self.store.larder("rebuild", "--yes")
        said = self.store.larder("restore", "-", data=self.backup.read_bytes())
        self.assertIn("The index in standard input has", said)

        self.assertNotIn("Rebuilding", self.store.start(*"ab"))
        self.assertIn("keys written after the backup", self.store.larder("verify", "--repair"))
        self.assert_recovered()
        self.assertEqual(len(self.old_indexes()), 1)

    def test_a_bad_backup_changes_nothing(self):
        truncated = self.backup.read_bytes()[:-10]
        self.assert_harmless(1, "is incomplete", "restore", "--yes", "-", data=truncated)
        self.assert_harmless(1, "is incomplete", "restore", "--dry-run", "-", data=truncated)
        self.assert_harmless(1, "could not open", "restore", "--yes", self.store.root / "absent")

        other = self.local_machine()
        other.start("a")
        self.fill(other, objects(1))
        other.larder("backup", other.root / "backup")
        self.assert_harmless(1, "of another store", "restore", "--yes", other.root / "backup")

    def test_a_running_store_is_refused(self):
        self.store.start(*"ab")
        self.assertIn("Stop it", self.store.larder("rebuild", "--yes", status=1))
        self.assertIn("Stop it", self.store.larder("restore", "--yes", self.backup, status=1))
        self.assertEqual(self.old_indexes(), [])

    def test_a_lost_disk_must_be_given_up(self):
        self.assert_harmless(1, "still works", "rebuild", "--yes", "--forget", self.store / "b")
        self.assert_harmless(1, "no such disk", "rebuild", "--yes", "--forget", "store9")
        self.assert_harmless(2, "--db DIR is required", "rebuild", "--yes", "--volumes", "store9:3001")

        wipe(self.store / "b")
        self.assert_harmless(1, "needs all disks", "restore", "--yes", self.backup)
        self.assert_harmless(1, "add --allow-loss", "rebuild", "--yes", "--forget", self.store / "b")

        advice = self.store.larder("rebuild", "--yes", status=1)
        self.type_advice(advice, "--yes", "--allow-loss")
        self.store.start("a", "--replicas", "1")
        self.assert_recovered()
