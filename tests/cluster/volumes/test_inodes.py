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
    """Each test has a store with the object /kept. Its only volume is on a tmpfs with MANY_INODES."""

    def setUp(self):
        self.cluster = self.new_cluster(volumes=0, replicas=1, subvolumes=1, start=False)
        self.disk = Path(self.cluster.path("disk"))
        self.disk.mkdir()
        options = f"size=64m,nr_inodes={MANY_INODES}"
        mount = run_command("mount", "-t", "tmpfs", "-o", options, "none", self.disk, exit_status=ANY)
        if mount.exit_status != 0:
            self.skipTest("needs mounts, which are not allowed here")
        self.addCleanup(run_command, "umount", "-l", self.disk)

        self.volume_dir = self.disk / "volume"
        self.volume = self.cluster.new_volume(directory=str(self.volume_dir), options=["--reserve", "1M"])
        self.cluster.master = self.cluster.new_master()
        self.cluster.start_master()
        self.expect(fetch("PUT", self.cluster.url + "/kept", b"kept"), 201)

    def empty_directories(self):
        """Returns the empty directories in the trees of the objects and of the tombstones."""
        empty = []
        for top in [*self.volume_dir.glob("??"), *self.volume_dir.glob(".larder/tombstones/??")]:
            for path, directories, files in os.walk(top):
                if not directories and not files:
                    empty.append(path)
        return empty

    def wait_until_none_is_empty(self):
        wait_for("no directory is empty", lambda: not self.empty_directories())

    def limit_inodes(self, count):
        run_command("mount", "-o", f"remount,nr_inodes={count}", self.disk)
        self.assertEqual(os.statvfs(self.disk).f_files, count)

    def make_inodes_short(self, percent_used):
        """Limits the disk to INODES, and uses a share of them for unrelated files."""
        self.limit_inodes(INODES)
        margin = 4  # The count of used inodes may include a temporary file of the volume server.
        wanted_free = INODES * (100 - percent_used) // 100 - margin
        for number in range(os.statvfs(self.disk).f_favail - wanted_free):
            (self.disk / f"other-{percent_used}-{number}").touch()

    def put_and_delete_keys(self, prefix, count):
        for number in range(count):
            # The keys grow, because a long key has further directories below aa/bb.
            url = f"{self.cluster.url}{prefix}{number}" + "x" * 40 * number
            self.expect(fetch("PUT", url, b"x"), 201)
            self.expect(fetch("DELETE", url), 204)

    def test_old_and_new_empty_directories_are_removed(self):
        # The empty directories stay while the disk has enough inodes.
        self.put_and_delete_keys("/old/", count=20)
        for path in ("00/00", "ff/ff", ".larder/tombstones/00/01", ".larder/tombstones/ff/ff/long-"):
            (self.volume_dir / path).mkdir(parents=True, exist_ok=True)
        self.cluster.settle()
        self.assertGreater(len(self.empty_directories()), 20)

        # They are removed once inodes are short.
        self.make_inodes_short(percent_used=60)
        self.wait_until_none_is_empty()

        # So are those that appear later.
        self.put_and_delete_keys("/new/", count=20)
        self.cluster.settle()
        self.wait_until_none_is_empty()

        # The cleanup has not harmed the remaining object.
        self.assertEqual(self.cluster.run_larder("get", "/kept").stdout_bytes, b"kept")
        self.cluster.run_larder("verify")

    def test_a_small_disk_never_collects_empty_directories(self):
        """A client that writes and deletes quickly would otherwise use up the inodes between two checks."""
        self.volume.stop()
        self.limit_inodes(3000)
        self.volume.start()

        for batch in range(3):
            urls = [f"{self.cluster.url}/cache/{batch}/{number}" for number in range(400)]
            with ThreadPoolExecutor(max_workers=8) as pool:
                for response in pool.map(lambda url: fetch("PUT", url, b"x"), urls):
                    self.expect(response, 201)
                # The objects are in the directories that empty_directories() searches.
                self.assertGreaterEqual(len(list(self.volume_dir.glob("??/??/*"))), len(urls))
                for response in pool.map(lambda url: fetch("DELETE", url), urls):
                    self.expect(response, 204)

            self.cluster.settle()
            self.wait_until_none_is_empty()

    def test_the_status_warns_but_does_not_fail(self):
        self.make_inodes_short(percent_used=90)

        warning = "(90% of its inodes used)"
        wait_for("the status warns",
                 lambda: warning in self.cluster.run_larder("status", exit_status=ANY).stdout)
        self.cluster.run_larder("status", exit_status=0)

    def test_writers_share_a_directory_that_comes_and_goes(self):
        self.make_inodes_short(percent_used=60)
        # The test writes straight to this volume, so that it can choose the directories.
        volume = self.cluster.new_volume(directory=str(self.disk / "alone"), options=["--reserve", "1M"])

        def put_and_delete_repeatedly(path):
            for _ in range(60):
                self.expect(fetch("PUT", volume.url + path, b"x"), 201)
                self.expect(fetch("DELETE", volume.url + path), 204)

        with ThreadPoolExecutor(max_workers=4) as pool:
            writers = [pool.submit(put_and_delete_repeatedly, path)
                       for path in ("/0a/00/0", "/0a/01/1", "/0a/00/2", "/0a/01/3")]
        for writer in writers:
            writer.result()

        self.assertEqual(list(Path(volume.dir).glob("0a/*")), [])
