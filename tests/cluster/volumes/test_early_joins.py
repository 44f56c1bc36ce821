"""A volume server joins the parts of a multipart upload while later ones are still arriving.

This "early join" writes to a temporary file. The final join, which self.join() requests, adopts that file if
its list begins with exactly the same parts, and otherwise starts from the beginning. The tests send their
requests straight to the volume server with self.request_as_master().
"""
import collections
import fcntl
import glob
import os
import random
import shutil
import tempfile

from command_runner import ANY, run_command
from corruption import flip_in_file
from harness import SLOW, file_path, md5
from timing import no_stalls
from volume_requests import MIB, VolumeTest
from waiting import wait_for

FIRST = random.Random(0).randbytes(2 * MIB)
SECOND = random.Random(1).randbytes(2 * MIB + 7)
THIRD = random.Random(2).randbytes(3 * MIB)
FOURTH = random.Random(3).randbytes(100)
FICLONE = 0x40049409  # The ioctl that makes two files share their blocks.

Part = collections.namedtuple("Part", "path data")  # A part that the volume has stored.


def can_share_blocks(directory):
    with tempfile.TemporaryFile(dir=directory) as first, tempfile.TemporaryFile(dir=directory) as second:
        try:
            fcntl.ioctl(second, FICLONE, first.fileno())
        except OSError:
            return False
    return True


@no_stalls  # A volume drops an early join that is idle for a few seconds.
class EarlyJoinTest(VolumeTest):
    OPTIONS = {"volumes": 1}

    def setUp(self):
        # The tests share a second volume, which the first test starts.
        if len(self.cluster.volumes) == 1:
            self.start_volume(self.cluster)
        self.volume = self.cluster.volumes[1]
        if can_share_blocks(self.volume.dir) or shutil.disk_usage(self.volume.dir).free < 2048 * MIB:
            self.skipTest("early joins need 2 GiB of free space on a file system without reflinks")

    def put_part(self, number, data):
        """Uploads a part, and returns it."""
        # The volume recognizes a part by its key, which has the object's name, the upload's ID and the part's
        # number.
        path = file_path("/admin/s3/p/bucket/%s\1%s/%05d" % (self._testMethodName, "0" * 32, number))
        self.expect(self.request_as_master("PUT", path, body=data), 201, 204)
        return Part(path, data)

    def temporary_files(self):
        return glob.glob(self.volume.dir + "/.larder/tmp/*")

    def upload_and_wait_for_early_join(self, *contents):
        """Uploads parts in reverse order. Returns them and a descriptor of the file that has joined them."""
        parts = []
        for number, data in reversed(list(enumerate(contents, start=1))):
            parts.insert(0, self.put_part(number, data))

        joined_size = sum(map(len, contents))
        wait_for("the parts are joined",
                 lambda: [os.path.getsize(name) for name in self.temporary_files()] == [joined_size])
        early = os.open(self.temporary_files()[0], os.O_RDONLY)
        self.addCleanup(os.close, early)
        return parts, early

    def final_join(self, parts):
        """Asks the volume to join the parts into self.path("joined"), and returns the response."""
        return self.join([(md5(part.data), part.path) for part in parts], self.path("joined"))

    def assert_joins(self, parts, early, adopted):
        """Completes the upload. `adopted` says whether the result must be the file of the early join."""
        path = self.path("joined")
        content = b"".join(part.data for part in parts)

        self.expect(self.final_join(parts), 201)

        is_same_file = os.path.samestat(os.fstat(early), os.stat(self.volume.dir + path))
        self.assertEqual(is_same_file, adopted)
        self.expect_content(path, content)
        checksum = self.expect(self.compute_md5(path), 200).headers["content-md5"]
        self.assertEqual(checksum, md5(content))
        self.wait_until_dropped()

    def wait_until_dropped(self):
        # The deadline is shorter than the 3 s after which an idle file would be dropped anyway.
        wait_for("the temporary file is gone", lambda: not self.temporary_files(), within=2 * SLOW)

    def test_the_join_uses_the_file_and_leaves_the_parts(self):
        parts, early = self.upload_and_wait_for_early_join(FIRST, SECOND, THIRD)
        parts.append(self.put_part(4, FOURTH))

        self.assert_joins(parts, early, adopted=True)

        for part in parts:
            self.expect_content(part.path, part.data)

    def test_the_join_continues_after_a_gap_in_the_numbers(self):
        parts, early = self.upload_and_wait_for_early_join(FIRST, SECOND)
        parts.append(self.put_part(5, THIRD))
        parts.append(self.put_part(9, FOURTH))

        self.assert_joins(parts, early, adopted=True)

    def test_a_skipped_part_is_left_out(self):
        (first, _second, third), early = self.upload_and_wait_for_early_join(FIRST, SECOND, THIRD)

        self.assert_joins([first, third], early, adopted=False)

    def test_an_unused_last_part_is_left_out(self):
        (first, second, _third), early = self.upload_and_wait_for_early_join(FIRST, SECOND, THIRD)

        self.assert_joins([first, second], early, adopted=False)

    def test_a_replaced_part_drops_the_file(self):
        (first, _second, third), early = self.upload_and_wait_for_early_join(FIRST, SECOND, THIRD)

        new_second = self.put_part(2, SECOND[::-1])

        self.wait_until_dropped()
        self.assert_joins([first, new_second, third], early, adopted=False)

    def test_an_aborted_upload_drops_the_file(self):
        (first, second, third), _ = self.upload_and_wait_for_early_join(FIRST, SECOND, THIRD)

        self.expect(self.request_as_master("DELETE", second.path), 204)

        self.wait_until_dropped()
        self.expect(self.final_join([first, second, third]), 404)

    def test_a_corrupt_part_is_not_joined(self):
        # The second part is already corrupt when the first arrives.
        second = self.put_part(2, SECOND)
        flip_in_file(self.volume.dir + second.path, at=MIB)
        first = self.put_part(1, FIRST)

        self.expect(self.final_join([first, second]), 422)

        self.wait_until_dropped()
        self.expect(self.request_as_master("GET", self.path("joined")), 404)

    def test_an_idle_file_is_dropped(self):
        parts, early = self.upload_and_wait_for_early_join(FIRST, SECOND, THIRD)
        wait_for("the idle file is gone", lambda: not self.temporary_files())
        self.assert_joins(parts, early, adopted=False)

    def test_a_kill_loses_nothing(self):
        parts, early = self.upload_and_wait_for_early_join(FIRST, SECOND, THIRD)
        self.volume.kill()
        self.volume.start()
        self.assert_joins(parts, early, adopted=False)

    def test_a_shutdown_removes_the_file(self):
        self.upload_and_wait_for_early_join(FIRST, SECOND, THIRD)
        self.volume.stop()
        left = self.temporary_files()
        self.volume.start()  # The other tests need the volume even if this one fails.

        self.assertEqual(left, [])

    def test_nothing_is_joined_early_if_space_is_short(self):
        # The volume gets its own file system, because other tests change the free space of the shared one.
        # An early join needs 1 GiB of free space above the reserve.
        disk = self.cluster.path("small")
        os.mkdir(disk)
        mount = run_command("mount", "-t", "tmpfs", "-o", "size=500m", "larder-test", disk, exit_status=ANY)
        if mount.exit_status != 0:
            self.skipTest("mounts are not allowed here")
        self.addCleanup(run_command, "umount", "-l", disk)
        self.volume = self.cluster.new_volume(directory=disk, options=["--reserve", "1M"])
        self.addCleanup(self.volume.stop)

        # No temporary file appears while the parts arrive, but the final join succeeds.
        parts = []
        for number, data in enumerate([FIRST, SECOND, THIRD, FOURTH], start=1):
            parts.append(self.put_part(number, data))
            self.assertEqual(self.temporary_files(), [])
        self.expect(self.final_join(parts), 201)
