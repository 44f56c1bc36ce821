"""Lost replicas, a wrong index and the quarantine are reported as they are.

A volume server moves a corrupt file to its quarantine folder. files() returns the paths of a key's replicas,
and flip_in_file() flips one bit at an offset.
"""
import os
import pathlib
import random
import shutil
import time

from command_runner import ANY
from corruption import files, flip_in_file, start
from harness import ClusterTest
from waiting import wait_for


class LostObjectTest(ClusterTest):
    def cluster_with_lost_object(self, *options):
        """Returns a cluster that has lost /dir/file, and a directory that still has that file. The object
        /source has the same content, and is intact."""
        cluster = self.new_cluster(volumes=1, master_options=list(options))
        os.mkdir(cluster.path("dir"))
        pathlib.Path(cluster.path("dir/file")).write_bytes(b"same")
        for key in "/dir/file", "/source":
            self.expect(cluster.put(key, b"same"), 201)

        [only_replica] = files(cluster, "/dir/file")
        os.unlink(only_replica)
        cluster.run_larder("verify", exit_status=1)
        # "0!" in the listing means that no replica is readable.
        wait_for("the master knows of the loss", lambda: " 0! " in cluster.run_larder("ls", "-l").stdout)
        return cluster, cluster.path("dir")

    def test_the_same_content_does_not_count_as_stored(self):
        """The index has the same content under that key, but these commands must not skip it as stored."""
        cluster, source = self.cluster_with_lost_object()
        commands = {
            "sync": ["sync", source, "dir/"],
            "put a folder": ["put", "-r", source, "dir/"],
            "put a file": ["put", source + "/file", "dir/"],
            "copy": ["cp", "source", "dir/file"],
            "move": ["mv", "source", "dir/file"],
        }

        for case, command in commands.items():
            with self.subTest(case):
                refusal = cluster.run_larder(*command, exit_status=1)
                self.assertIn("no readable replica", refusal.stderr)

        # The failed move has not deleted its source.
        self.assertEqual(cluster.get("/source").body, b"same")

    def test_sync_uploads_a_lost_object_again_if_it_may_overwrite(self):
        cluster, source = self.cluster_with_lost_object("--overwrite")

        finished = cluster.run_larder("sync", source, "dir/")
        self.assertEqual(finished.stdout, "/dir/file\n")
        self.assertEqual(finished.stderr, "")
        self.assertEqual(cluster.get("/dir/file").body, b"same")

        # Another sync has nothing to do.
        again = cluster.run_larder("sync", source, "dir/")
        self.assertEqual(again.output, "")

    def test_get_does_not_wait_for_corrupt_replicas(self):
        cluster = self.new_cluster(volumes=2, replicas=2, start=False)
        start(cluster)  # Its volume servers know their master, and scrub only on demand.
        self.expect(cluster.put("/large", random.Random(1).randbytes(3_000_000)), 201)
        for path in files(cluster, "/large"):
            flip_in_file(path, at=2_500_000)

        began = time.monotonic()
        refusal = cluster.run_larder("get", "large", cluster.path("out"), exit_status=1)
        self.assertIn("no intact replica", refusal.stderr)
        self.assertLess(time.monotonic() - began, 50)  # The pauses of all retries add up to 50.8 s.


class EmptyIndexTest(ClusterTest):
    def test_backup_and_repair_accept_a_store_that_is_really_empty(self):
        cluster = self.new_cluster(volumes=1)

        self.assertIn("0 keys", cluster.run_larder("backup", cluster.path("backup")).stdout)
        cluster.run_larder("repair", "--wait", exit_status=0)

    def test_backup_and_repair_refuse_a_wrong_index(self):
        cluster = self.new_cluster(volumes=1)
        backup = pathlib.Path(cluster.path("backup"))
        cluster.run_larder("backup", str(backup))  # The next backup replaces this empty one.
        self.expect(cluster.put("/key", b"value"), 201)
        cluster.run_larder("backup", str(backup))
        good = backup.read_bytes()

        # With a lost index, both commands fail, and the good backup is not overwritten.
        cluster.master.stop()
        shutil.rmtree(cluster.path("index"))
        cluster.start_master(ready=False)
        wait_for("the master doubts its index",
                 lambda: "is --db right" in cluster.run_larder("ls", exit_status=ANY).stderr)
        self.assertIn("is --db right", cluster.run_larder("backup", str(backup), exit_status=1).stderr)
        self.assertIn("is --db right", cluster.run_larder("repair", "--wait", exit_status=1).stderr)
        self.assertEqual(backup.read_bytes(), good)
        self.assertFalse(os.path.exists(cluster.path("backup.part")))


class QuarantineTest(ClusterTest):
    def test_the_count_follows_the_directory(self):
        cluster = self.new_cluster(volumes=2, replicas=2)
        self.expect(cluster.put("/key", b"x" * 5000), 201)

        volume = cluster.volumes[0]

        def wait_for_count(count):
            def counted():
                disks = cluster.admin("/admin/health", volume)["subvolumes"].values()
                return sum(disk["quarantined"] for disk in disks) == count
            wait_for("the count is %d" % count, counted)

        # A scrub quarantines the corrupt replica.
        [replica] = cluster.files(volume)
        flip_in_file(os.path.join(volume.dir, replica), at=100)
        cluster.run_larder("scrub", "--wait", exit_status=ANY)
        wait_for_count(1)

        # The volume counts it again after a restart.
        volume.stop()
        volume.start()
        wait_for_count(1)

        # The next scrub notices that an operator has removed it.
        [quarantine] = pathlib.Path(volume.dir).glob("*/.larder/quarantine")
        for path in quarantine.iterdir():
            # These two are the notes about a quarantined file, which stay behind.
            if path.suffix not in (".untold", ".reason"):
                path.unlink()
        wait_for("the scrub starts",
                 lambda: cluster.run_larder("scrub", "--volumes-only", exit_status=ANY).exit_status == 0)
        wait_for_count(0)
