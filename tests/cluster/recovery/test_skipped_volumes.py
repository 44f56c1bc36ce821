"""A volume that a restore left out loses only its superseded files, and the advice is true."""
import os
import shutil

from healing import HealingTest
from s3 import files_of
from tool_cases import BackupTest
from waiting import wait_for

VERIFY = ("verify", "--settle", "1ms")
OPTIONS = ["--overwrite", "--grace", "0s"]


class SkippedVolumes(HealingTest, BackupTest):
    def said(self, c, status, *command):
        done = self.run_tool(c, status, *command)
        return (done.stdout + done.stderr).decode()

    def write(self, c, value):
        self.soon(lambda: c.put("/a", value), 201, 204)

    def restore_index(self, c, backup):
        self.lose_index(c)
        self.start_restored(c, backup)

    def check_return(self, *cleanup):
        c = self.new_cluster(volumes=3, replicas=3, master_options=OPTIONS)
        away = c.volumes[2]
        self.write(c, "v1")
        self.expect(c.put("/b", "b"), 201)
        c.settle()
        backup, _ = self.backup(c)
        self.write(c, "v2")
        self.expect(c.delete("/b"), 204)
        c.settle()
        [old] = [path for path in files_of(c, "/a") if path.startswith(away.dir + "/")]
        self.lose_index(c)
        away.stop()
        self.restore(c, backup)
        c.start_master(ready=False)
        for volume in c.volumes[:2]:
            self.wait_state(c, volume, "up")
        self.assertIn("lost for good", self.said(c, 2, *VERIFY, "--repair"))
        self.assertIn("/b: in doubt; it may have been deleted",
                      self.said(c, 0, *VERIFY, "--repair", "--without", away.address))
        self.write(c, "v3")
        away.start()
        self.wait_state(c, away, "up")
        self.expect(c.delete("/b"), 204)
        self.run_tool(c, 0, "repair", "--wait")
        c.settle()
        self.run_tool(c, 0, *cleanup)
        self.assertFalse(os.path.exists(old))
        self.expect(c.delete("/a"), 204)
        c.settle()
        self.restore_index(c, backup)
        self.repair(c)
        self.expect(c.get("/a"), 404)

    def test_a_scrub_removes_superseded_files(self):
        self.check_return("scrub", "--wait")

    def test_verify_removes_superseded_files(self):
        self.check_return(*VERIFY, "--repair")

    def test_files_that_may_be_needed_stay(self):
        c = self.new_cluster(volumes=1, master_options=OPTIONS)
        self.write(c, "v1")
        c.settle()
        [old] = files_of(c, "/a")
        shutil.copy2(old, c.path("v1"))
        self.write(c, "v2")
        c.settle()
        os.rename(c.path("v1"), old)
        os.utime(old)  # The key may have been deleted and written again.
        self.run_tool(c, 0, "scrub", "--wait")
        said = self.said(c, 1, *VERIFY, "--repair")
        self.assertIn(", in " + "/".join(old.split("/")[-3:]), said)
        self.assertIn("files, not the keys", said)
        self.assertNotIn("no intact replica", said)

        self.write(c, "v3")
        c.settle()
        [current] = set(files_of(c, "/a")) - {old}
        os.remove(current)
        self.run_tool(c, 1, "scrub", "--wait")
        self.assertIn("; no intact replica", self.said(c, 1, *VERIFY, "--repair"))
        self.assertTrue(os.path.exists(old))
        status = " ".join(c.larder("status").stdout.decode().split())
        self.assertIn("list them with 'larder lost'", status)
        self.assertNotIn("delete", status)

    def test_an_ordinary_restore_blames_no_disk_or_master(self):
        c = self.new_cluster(volumes=1)
        self.write(c, "v1")

        # One object is already missing when the backup is made.
        os.remove(*files_of(c, "/a"))
        self.run_tool(c, 1, *VERIFY)
        backup, _ = self.backup(c)
        self.expect(c.put("/b", "b"), 201)
        c.master.stop()
        c.start_master()  # The backup does not know this epoch.
        c.settle()

        # The status explains that the newer epoch is usual after a restore.
        c.master.stop()
        self.restore_index(c, backup)
        why = wait_for("the disk is judged", lambda: c.admin("/admin/volumes")["volumes"][0]["why"])
        self.assertIn("usual after a restore", why)

        # The repair says that the loss is older than the backup.
        said = self.said(c, 1, *VERIFY, "--repair")
        self.assertIn("/a: in doubt; its files were already missing", said)
        self.assertNotRegex(said, "lost disks|lost machines|not scanned")
