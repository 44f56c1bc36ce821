"""A volume that a restore left out loses only its superseded files, and the advice is true.

After a restore of the index, `larder verify --repair` reconciles it with the volumes' files, and --without
makes it skip a volume. A file is superseded if its object has since been overwritten. An object is "in doubt"
if the repair finds no file, but keeps its record.
"""
import os
import shutil

from healing import HealingTest
from s3 import files_of
from tool_cases import BackupTest
from waiting import wait_for

# --settle shortens the pause before `verify` checks its findings again.
VERIFY = ("verify", "--settle", "1ms")
OPTIONS = ["--overwrite", "--grace", "0s"]


class SkippedVolumes(HealingTest, BackupTest):
    def write_a(self, store, value):
        self.soon(lambda: store.put("/a", value), 201, 204)

    def restore_index(self, store, backup):
        self.lose_index(store)
        self.start_restored(store, backup)

    def check_cleanup_after_return(self, *cleanup):
        """A volume misses a restore. When it is back, the command `cleanup` must remove its outdated file."""
        store = self.new_cluster(volumes=3, replicas=3, master_options=OPTIONS)
        away = store.volumes[2]
        self.write_a(store, "v1")
        self.expect(store.put("/b", "b"), 201)
        store.settle()
        backup, _ = self.backup(store)

        # After the backup, /a is overwritten and /b is deleted.
        self.write_a(store, "v2")
        self.expect(store.delete("/b"), 204)
        store.settle()
        [old] = [path for path in files_of(store, "/a") if path.startswith(away.dir + "/")]

        # The backup is restored while one volume is offline. The repair needs --without.
        self.lose_index(store)
        away.stop()
        self.restore(store, backup)
        store.start_master(ready=False)
        for volume in store.volumes[:2]:
            self.wait_state(store, volume, "up")
        self.assertIn("lost for good", store.run_larder(*VERIFY, "--repair", exit_status=2).stderr)
        finished = store.run_larder(*VERIFY, "--repair", "--without", away.address)
        self.assertIn("/b: in doubt; it may have been deleted", finished.stderr)

        # /a is overwritten again, and the volume returns with the second version.
        self.write_a(store, "v3")
        away.start()
        self.wait_state(store, away, "up")
        # The repair has kept /b, so it must be deleted again.
        self.expect(store.delete("/b"), 204)
        store.run_larder("repair", "--wait")
        store.settle()
        store.run_larder(*cleanup)
        self.assertFalse(os.path.exists(old))

        # No file is left that could bring /a back in another restore.
        self.expect(store.delete("/a"), 204)
        store.settle()
        self.restore_index(store, backup)
        self.repair(store)
        self.expect(store.get("/a"), 404)

    def test_a_scrub_removes_superseded_files(self):
        self.check_cleanup_after_return("scrub", "--wait")

    def test_verify_removes_superseded_files(self):
        self.check_cleanup_after_return(*VERIFY, "--repair")

    def test_files_that_may_be_needed_stay(self):
        store = self.new_cluster(volumes=1, master_options=OPTIONS)
        self.write_a(store, "v1")
        store.settle()
        [old] = files_of(store, "/a")
        shutil.copy2(old, store.path("v1"))

        # The first version's file returns with a new time. Neither the scrub nor the repair removes it.
        self.write_a(store, "v2")
        store.settle()
        os.rename(store.path("v1"), old)
        os.utime(old)  # The key may have been deleted and written again.
        store.run_larder("scrub", "--wait")
        report = store.run_larder(*VERIFY, "--repair", exit_status=1).output
        self.assertIn(", in " + "/".join(old.split("/")[-3:]), report)
        self.assertIn("files, not the keys", report)
        self.assertNotIn("no intact replica", report)

        # It also stays when the current version's file is lost.
        self.write_a(store, "v3")
        store.settle()
        [current] = set(files_of(store, "/a")) - {old}
        os.remove(current)
        store.run_larder("scrub", "--wait", exit_status=1)
        self.assertIn("; no intact replica", store.run_larder(*VERIFY, "--repair", exit_status=1).stdout)
        self.assertTrue(os.path.exists(old))
        status = " ".join(store.run_larder("status", exit_status=1).stdout.split())
        self.assertIn("list them with 'larder lost'", status)
        self.assertNotIn("delete", status)

    def test_an_ordinary_restore_blames_no_disk_or_master(self):
        store = self.new_cluster(volumes=1)
        self.write_a(store, "v1")

        # One object is already missing when the backup is made.
        os.remove(*files_of(store, "/a"))
        store.run_larder(*VERIFY, exit_status=1)
        backup, _ = self.backup(store)
        self.expect(store.put("/b", "b"), 201)
        store.master.stop()
        store.start_master()  # This begins an epoch, a run of the master, that the backup does not know.
        store.settle()

        # The status explains that the newer epoch is usual after a restore.
        store.master.stop()
        self.restore_index(store, backup)
        why = wait_for("the disk is judged", lambda: store.admin("/admin/volumes")["volumes"][0]["why"])
        self.assertIn("usual after a restore", why)

        # The repair says that the loss is older than the backup.
        report = store.run_larder(*VERIFY, "--repair", exit_status=1).output
        self.assertIn("/a: in doubt; its files were already missing", report)
        self.assertNotRegex(report, "lost disks|lost machines|not scanned")
