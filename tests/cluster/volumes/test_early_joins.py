"""A volume server joins the parts of a multipart upload while later ones are still arriving.

This "early join" writes to a temporary file. The final join, which self.join() requests, adopts that file if
its list begins with exactly the same parts, and otherwise starts from the beginning. The tests send their
requests straight to the volume server with self.request_as_master().
"""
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

PARTS = [random.Random(i).randbytes(size) for i, size in enumerate((2 * MIB, 2 * MIB + 7, 3 * MIB, 100))]
FICLONE = 0x40049409  # The ioctl that makes two files share their blocks.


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
        """Returns the part's MD5 and its path."""
        # The volume recognizes a part by its key, which has the object's name, the upload's ID and the part's
        # number.
        path = file_path("/admin/s3/p/bucket/%s\1%s/%05d" % (self._testMethodName, "0" * 32, number))
        self.expect(self.request_as_master("PUT", path, body=data), 201, 204)
        return md5(data), path

    def temporary_files(self):
        return glob.glob(self.volume.dir + "/.larder/tmp/*")

    def upload(self, count=3):
        """Uploads parts in reverse order. Returns them and a descriptor of the file that has joined them."""
        parts = [self.put_part(index + 1, PARTS[index]) for index in reversed(range(count))]
        parts.reverse()

        joined_size = sum(map(len, PARTS[:count]))
        wait_for("the parts are joined",
                 lambda: [os.path.getsize(name) for name in self.temporary_files()] == [joined_size])
        early = os.open(self.temporary_files()[0], os.O_RDONLY)
        self.addCleanup(os.close, early)
        return parts, early

    def assert_joins(self, parts, data, early, adopted):
        """Completes the upload. `adopted` says whether the result must be the file of the early join."""
        path = self.path("joined")
        self.expect(self.join(parts, path), 201)
        self.assertEqual(os.path.samestat(os.fstat(early), os.stat(self.volume.dir + path)), adopted)
        self.expect_content(path, b"".join(data))
        self.assertEqual(self.expect(self.compute_md5(path), 200).headers["content-md5"], md5(b"".join(data)))
        self.wait_until_dropped()

    def wait_until_dropped(self):
        # The deadline is shorter than the 3 s after which an idle file would be dropped anyway.
        wait_for("the temporary file is gone", lambda: not self.temporary_files(), within=2 * SLOW)

    def test_the_join_uses_the_file_and_leaves_the_parts(self):
        parts, early = self.upload()
        parts.append(self.put_part(4, PARTS[3]))
        self.assert_joins(parts, PARTS, early, adopted=True)
        for (_, path), data in zip(parts, PARTS):
            self.expect_content(path, data)

    def test_the_join_continues_after_a_gap_in_the_numbers(self):
        parts, early = self.upload(2)
        parts += [self.put_part(5, PARTS[2]), self.put_part(9, PARTS[3])]
        self.assert_joins(parts, PARTS, early, adopted=True)

    def test_a_skipped_part_is_left_out(self):
        parts, early = self.upload()
        self.assert_joins(parts[::2], PARTS[:3:2], early, adopted=False)

    def test_an_unused_last_part_is_left_out(self):
        parts, early = self.upload()
        self.assert_joins(parts[:2], PARTS[:2], early, adopted=False)

    def test_a_replaced_part_drops_the_file(self):
        parts, early = self.upload()
        parts[1] = self.put_part(2, PARTS[1][::-1])
        self.wait_until_dropped()
        self.assert_joins(parts, [PARTS[0], PARTS[1][::-1], PARTS[2]], early, adopted=False)

    def test_an_aborted_upload_drops_the_file(self):
        parts, _ = self.upload()
        self.expect(self.request_as_master("DELETE", parts[1][1]), 204)
        self.wait_until_dropped()
        self.expect(self.join(parts, self.path("joined")), 404)

    def test_a_corrupt_part_is_not_joined(self):
        second = self.put_part(2, PARTS[1])
        flip_in_file(self.volume.dir + second[1], MIB)
        first = self.put_part(1, PARTS[0])
        self.expect(self.join([first, second], self.path("joined")), 422)
        self.wait_until_dropped()
        self.expect(self.request_as_master("GET", self.path("joined")), 404)

    def test_an_idle_file_is_dropped(self):
        parts, early = self.upload()
        wait_for("the idle file is gone", lambda: not self.temporary_files())
        self.assert_joins(parts, PARTS[:3], early, adopted=False)

    def test_a_kill_loses_nothing(self):
        parts, early = self.upload()
        self.volume.kill()
        self.volume.start()
        self.assert_joins(parts, PARTS[:3], early, adopted=False)

    def test_a_shutdown_removes_the_file(self):
        self.upload()
        self.volume.stop()
        left = self.temporary_files()
        self.volume.start()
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
        for number, data in enumerate(PARTS, 1):
            parts.append(self.put_part(number, data))
            self.assertEqual(self.temporary_files(), [])
        self.expect(self.join(parts, self.path("joined")), 201)
