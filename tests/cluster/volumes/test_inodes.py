"""A disk that is short of inodes loses its empty directories, and the status warns of it.

A volume keeps each file in a directory aa/bb, as it does the tombstones that record deletions. It normally
leaves empty directories in place. A disk is short of inodes if fewer than 8,192 are free, so MANY_INODES is
enough, and INODES is always too few.
"""
import os
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from command_runner import ANY, run_command
from harness import ClusterTest, fetch
from waiting import wait_for

INODES = 1000
MANY_INODES = 100_000


class Inodes(ClusterTest):
    def setUp(self):
        cluster = self.cluster = self.new_cluster(volumes=0, replicas=1, subvolumes=1, start=False)
        self.disk = Path(cluster.path("disk"))
        self.disk.mkdir()
        options = f"size=64m,nr_inodes={MANY_INODES}"
        mount = run_command("mount", "-t", "tmpfs", "-o", options, "none", self.disk, exit_status=ANY)
        if mount.exit_status != 0:
            self.skipTest("needs mounts, which are not allowed here")
        self.addCleanup(run_command, "umount", "-l", self.disk)

        self.volume = cluster.new_volume(directory=str(self.disk / "volume"), options=["--reserve", "1M"])
        cluster.master = cluster.new_master()
        cluster.start_master()
        self.expect(fetch("PUT", cluster.url + "/kept", b"kept"), 201)
        self.top = Path(self.volume.dir)

    def empty_directories(self):
        tops = [top for tree in (self.top, self.top / ".larder/tombstones") for top in tree.glob("??")]
        return [path for top in tops for path, directories, files in os.walk(top)
                if not directories and not files]

    def wait_until_none_is_empty(self):
        wait_for("no directory is empty", lambda: not self.empty_directories())

    def limit_inodes(self, count):
        run_command("mount", "-o", f"remount,nr_inodes={count}", self.disk)

    def use_inodes(self, percent):
        """Limits the disk to INODES, and uses this share of them. It uses four more, because the count may
        include a temporary file of the volume server."""
        self.limit_inodes(INODES)
        left = INODES * (100 - percent) // 100 - 4
        for number in range(os.statvfs(self.disk).f_favail - left):
            (self.disk / f"other-{percent}-{number}").touch()

    def put_and_delete(self, key):
        self.expect(fetch("PUT", self.cluster.url + key, b"x"), 201)
        self.expect(fetch("DELETE", self.cluster.url + key), 204)

    def test_old_and_new_empty_directories_are_removed(self):
        for number in range(20):
            # A long key has further directories below aa/bb.
            self.put_and_delete(f"/old/{number}" + "x" * 40 * number)
        for path in ("00/00", "ff/ff", ".larder/tombstones/00/01", ".larder/tombstones/ff/ff/long-"):
            (self.top / path).mkdir(parents=True, exist_ok=True)
        self.cluster.settle()
        self.assertGreater(len(self.empty_directories()), 20)

        # The empty directories are removed once inodes are short.
        self.use_inodes(60)
        self.wait_until_none_is_empty()

        # So are those that appear later.
        for number in range(20):
            self.put_and_delete(f"/new/{number}" + "x" * 40 * number)
        self.cluster.settle()
        self.wait_until_none_is_empty()
        self.assertEqual(self.cluster.run_larder("get", "/kept").stdout_bytes, b"kept")
        self.cluster.run_larder("verify")

    def test_a_small_disk_never_collects_empty_directories(self):
        """A client that writes and deletes quickly would otherwise use up the inodes between two checks."""
        self.volume.stop()
        self.limit_inodes(3000)
        self.volume.start()

        for batch in range(3):
            urls = [f"{self.cluster.url}/cache/{batch}/{number}" for number in range(400)]
            with ThreadPoolExecutor(8) as pool:
                list(pool.map(lambda url: self.expect(fetch("PUT", url, b"x"), 201), urls))
                list(pool.map(lambda url: self.expect(fetch("DELETE", url), 204), urls))
            self.cluster.settle()
            self.wait_until_none_is_empty()

    def test_the_status_warns(self):
        self.use_inodes(90)
        warning = "(90% of its inodes used)"
        wait_for("the status warns",
                 lambda: warning in self.cluster.run_larder("status", exit_status=ANY).stdout)
        self.cluster.run_larder("status")  # The warning leaves the exit status at 0.

    def test_writers_share_a_directory_that_comes_and_goes(self):
        self.use_inodes(60)
        # The test writes straight to this volume, so that it can choose the directories.
        alone = self.cluster.new_volume(directory=str(self.disk / "alone"), options=["--reserve", "1M"])

        def write(number):
            url = f"{alone.url}/0a/0{number % 2}/{number}"
            for _ in range(60):
                self.expect(fetch("PUT", url, b"x"), 201)
                self.expect(fetch("DELETE", url), 204)

        with ThreadPoolExecutor(4) as pool:
            list(pool.map(write, range(4)))
        self.assertEqual(list(Path(alone.dir).glob("0a/*")), [])
