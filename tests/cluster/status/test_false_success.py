"""Lost replicas, a wrong index and the quarantine are reported as they are."""
import os
import pathlib
import random
import shutil
import time

from corruption import files, flip_in_file, start
from harness import ClusterTest
from tool_cases import run
from waiting import wait_for


class LostObjectTest(ClusterTest):
    def lose_object(self, *options):
        """Returns a cluster that has lost /dir/file, and a directory that still has that file."""
        c = self.new_cluster(volumes=1, master_options=list(options))
        os.mkdir(c.path("dir"))
        pathlib.Path(c.path("dir/file")).write_bytes(b"same")
        for key in "/dir/file", "/source":
            self.expect(c.put(key, b"same"), 201)
        os.unlink(*files(c, "/dir/file"))
        run(self, c, 1, "verify")
        wait_for("the master knows of the loss", lambda: " 0! " in run(self, c, 0, "ls", "-l"))
        return c, c.path("dir")

    def test_the_same_content_does_not_count_as_stored(self):
        c, source = self.lose_object()
        for command in (("sync", source, "dir/"), ("put", "-r", source, "dir/"),
                        ("put", source + "/file", "dir/"), ("cp", "source", "dir/file"),
                        ("mv", "source", "dir/file")):
            self.assertIn("no readable replica", run(self, c, 1, *command))
        self.assertEqual(c.get("/source").body, b"same")

    def test_sync_uploads_it_again(self):
        c, source = self.lose_object("--overwrite")
        self.assertEqual(run(self, c, 0, "sync", source, "dir/"), "/dir/file\n")
        self.assertEqual(c.get("/dir/file").body, b"same")
        self.assertEqual(run(self, c, 0, "sync", source, "dir/"), "")

    def test_get_does_not_wait_for_corrupt_replicas(self):
        c = start(self.new_cluster(volumes=2, replicas=2, start=False))
        self.expect(c.put("/large", random.Random(1).randbytes(3000000)), 201)
        for path in files(c, "/large"):
            flip_in_file(path, 2500000)
        began = time.monotonic()
        self.assertIn("no intact replica", run(self, c, 1, "get", "large", c.path("out")))
        self.assertLess(time.monotonic() - began, 50)  # The pauses of all retries add up to 50.8 s.


class EmptyIndexTest(ClusterTest):
    def test_backup_and_repair_refuse_a_wrong_index(self):
        c = self.new_cluster(volumes=1)
        backup = pathlib.Path(c.path("backup"))

        # A store that is really empty can be backed up and repaired.
        self.assertIn("0 keys", run(self, c, 0, "backup", str(backup)))
        run(self, c, 0, "repair", "--wait")

        self.expect(c.put("/key", b"value"), 201)
        run(self, c, 0, "backup", str(backup))
        good = backup.read_bytes()

        # With a lost index, both commands fail, and the good backup is not overwritten.
        c.master.stop()
        shutil.rmtree(c.path("index"))
        c.start_master(ready=False)
        wait_for("the master doubts its index", lambda: b"is --db right" in c.larder("ls").stderr)
        for command in ("backup", str(backup)), ("repair", "--wait"):
            self.assertIn("is --db right", run(self, c, 1, *command))
        self.assertEqual(backup.read_bytes(), good)
        self.assertFalse(os.path.exists(c.path("backup.part")))


class QuarantineTest(ClusterTest):
    def test_the_count_follows_the_directory(self):
        c = self.new_cluster(volumes=2, replicas=2)
        self.expect(c.put("/key", b"x" * 5000), 201)
        volume = c.volumes[0]

        def wait_for_count(count):
            def counted():
                disks = c.admin("/admin/health", volume)["subvolumes"].values()
                return sum(disk["quarantined"] for disk in disks) == count
            wait_for("the count is %d" % count, counted)

        flip_in_file(os.path.join(volume.dir, c.files(volume)[0]), 100)
        c.larder("scrub", "--wait")
        wait_for_count(1)
        volume.stop()
        volume.start()
        wait_for_count(1)
        quarantine, = pathlib.Path(volume.dir).glob("*/.larder/quarantine")
        for path in quarantine.iterdir():
            if path.suffix not in (".untold", ".reason"):
                path.unlink()
        wait_for("the scrub starts", lambda: c.larder("scrub", "--volumes-only").returncode == 0)
        wait_for_count(0)
