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
    def write(self, store, key, value):
        """Creates or overwrites the key, and retries while the master's background work has locked it."""
        self.soon(lambda: store.put(key, value), 201, 204)

    def restore_index(self, store, backup):
        self.lose_index(store)
        self.start_restored(store, backup)

    def check_cleanup_after_return(self, *cleanup):
        """A volume misses a restore. When it is back, the command `cleanup` must remove its outdated file."""
        store = self.new_cluster(volumes=3, replicas=3, master_options=OPTIONS)
        skipped = store.volumes[2]
        self.write(store, "/a", "v1")
        self.expect(store.put("/b", "b"), 201)
        store.settle()
        backup, _ = self.backup(store)

        # After the backup, /a is overwritten and /b is deleted.
        self.write(store, "/a", "v2")
        self.expect(store.delete("/b"), 204)
        store.settle()
        [old] = [path for path in files_of(store, "/a") if path.startswith(skipped.dir + "/")]

        # The backup is restored while one volume is offline. The repair needs --without.
        self.lose_index(store)
        skipped.stop()
        self.restore(store, backup)
        store.start_master(ready=False)
        for volume in store.volumes[:2]:
            self.wait_state(store, volume, "up")
        refusal = store.run_larder(*VERIFY, "--repair", exit_status=2)
        self.assertIn("lost for good", refusal.stderr)
        finished = store.run_larder(*VERIFY, "--repair", "--without", skipped.address)
        self.assertIn("/b: in doubt; it may have been deleted", finished.stderr)

        # /a is overwritten again, and the volume returns with the second version.
        self.write(store, "/a", "v3")
        skipped.start()
        self.wait_state(store, skipped, "up")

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
        self.write(store, "/a", "v1")
        store.settle()
        [old] = files_of(store, "/a")
        shutil.copy2(old, store.path("v1"))

        # The first version's file returns with a new time. Neither the scrub nor the repair removes it.
        self.write(store, "/a", "v2")
        store.settle()
        os.rename(store.path("v1"), old)
        os.utime(old)  # The key may have been deleted and written again.
        store.run_larder("scrub", "--wait")
        report = store.run_larder(*VERIFY, "--repair", exit_status=1)
        path_on_disk = "/".join(old.split("/")[-3:])
        self.assertIn(", in " + path_on_disk, report.stdout)
        self.assertIn("files, not the keys", report.stdout)
        self.assertNotIn("no intact replica", report.output)

        # It also stays when the current version's file is lost.
        self.write(store, "/a", "v3")
        store.settle()
        [current] = set(files_of(store, "/a")) - {old}
        os.remove(current)
        store.run_larder("scrub", "--wait", exit_status=1)
        report = store.run_larder(*VERIFY, "--repair", exit_status=1)
        self.assertIn("; no intact replica", report.stdout)
        self.assertTrue(os.path.exists(old))

        # The status does not advise deleting anything.
        wrapped_status = store.run_larder("status", exit_status=1).stdout
        status = " ".join(wrapped_status.split())
        self.assertIn("list them with 'larder lost'", status)
        self.assertNotIn("delete", status)

    def test_an_ordinary_restore_blames_no_disk_or_master(self):
        store = self.new_cluster(volumes=1)
        self.write(store, "/a", "v1")

        # One object is already missing when the backup is made.
        [only_replica] = files_of(store, "/a")
        os.remove(only_replica)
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
        report = store.run_larder(*VERIFY, "--repair", exit_status=1)
        self.assertIn("/a: in doubt; its files were already missing", report.stderr)
        self.assertNotRegex(report.output, "lost disks|lost machines|not scanned")
