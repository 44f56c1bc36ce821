"""Joins and copies share blocks on XFS, and a pending MD5 survives a power loss on ext4 and XFS.

The tests send the master's requests straight to a volume server. A join combines the parts of a multipart
upload into one file. It leaves the file's MD5 pending, until compute_md5() asks for it. Until then, a digest
of the block checksums identifies the content.
"""
import os

import means  # noqa: F401  The import makes the harness available, so it comes first.
from corruption import flip_in_file
from harness import md5
from power import Disk, disks_for
from volume_requests import DATA, MIB, VolumeTest

FULL_PART = DATA[:4 * MIB]
LAST_PART = DATA[:2 * MIB + 7]
OBJECT = FULL_PART * 3 + LAST_PART


class SharedBlocksTest(VolumeTest):
    def start_on(self, kind):
        disks = disks_for(self, kind)
        self.disk = Disk(disks.folder, "volume", kind)
        disks.disks["volume"] = self.disk  # This has the disk removed after the test.
        cluster = self.new_cluster(volumes=1)
        self.volume = self.start_volume(cluster, directory=self.disk.path + "/data")

    def lose_power(self):
        self.disk.cut()
        self.volume.kill()
        self.disk.mount_again()
        self.volume.start()

    def bytes_read(self):
        """Returns the number of bytes that the volume server has read so far."""
        with open("/proc/%d/io" % self.volume.pid) as file:
            return int(file.readline().split()[1])

    def free_blocks(self):
        return os.statvfs(self.disk.path).f_bfree

    def put_parts_of_object(self):
        """Returns the MD5 and the path of each part of OBJECT. The first three are the same file."""
        full, last = self.put_parts([FULL_PART, LAST_PART])
        return [full, full, full, last]

    def join_and_copy(self, parts):
        """Returns the paths of the joined file and of its copy. Neither step may read the data."""
        joined = self.path("joined")
        read_before = self.bytes_read()
        self.expect(self.join(parts, joined), 201)
        self.assertLess(self.bytes_read() - read_before, MIB)

        response = self.expect(self.compute_md5(joined), 200)
        self.assertEqual(response.headers["content-md5"], md5(OBJECT))

        copy = self.path("copy")
        read_before = self.bytes_read()
        self.expect(self.copy(joined, md5(OBJECT), to=copy), 201)
        self.assertLess(self.bytes_read() - read_before, MIB)
        return joined, copy

    def test_a_join_and_a_copy_use_hardly_any_space(self):
        self.start_on("xfs")
        parts = self.put_parts_of_object()
        free_before = self.free_blocks()

        self.join_and_copy(parts)

        # A block has 4 KiB, so each of the two files would need about 3,600 blocks of its own.
        self.assertLess(free_before - self.free_blocks(), 1000)

    def test_a_copy_survives_a_power_loss_and_a_range_can_replace_it(self):
        self.start_on("xfs")
        joined, copy = self.join_and_copy(self.put_parts_of_object())

        self.lose_power()
        self.expect_content(copy, OBJECT)

        first_byte = MIB
        last_byte = 5 * MIB + 2
        self.expect(self.copy(joined, md5(OBJECT), to=copy, Range=f"{first_byte}-{last_byte}"), 204)
        self.expect_content(copy, OBJECT[first_byte:last_byte + 1])

    def test_a_copy_of_a_corrupt_file_is_not_served(self):
        self.start_on("xfs")
        parts = self.put_parts_of_object()
        joined, copy = self.join_and_copy(parts)
        self.lose_power()  # Afterwards, the checksums can come only from the disk.
        flip_in_file(self.volume.dir + joined, 5)

        # The copy succeeds, because it does not read the data.
        self.expect(self.copy(joined, md5(OBJECT), to=copy), 204)

        self.expect(self.request_as_master("GET", copy), 404)
        # The part that shared the corrupted block is unharmed.
        _, first_part_path = parts[0]
        self.expect_content(first_part_path, FULL_PART)

    def check_durability(self, kind):
        self.start_on(kind)
        path, digest = self.put_with_pending_md5()  # This joins DATA from its parts.

        self.lose_power()
        response = self.expect_content(path, DATA)
        self.assertEqual(response.headers["larder-digest"], digest)

        # The volume server is told the MD5, and must keep it through the next power loss.
        headers = {"Larder-MD5": md5(DATA), "Larder-Digest": digest}
        self.expect(self.request_as_master("POST", path, headers), 200)
        self.lose_power()
        response = self.expect_content(path, DATA)
        self.assertEqual(response.headers["content-md5"], md5(DATA))

        # The block checksums have survived too, so the volume server never had to compute them again.
        self.assertEqual(self.recomputations(), 0)

    def test_checksums_and_md5_are_durable_on_ext4(self):
        self.check_durability("ext4")

    def test_checksums_and_md5_are_durable_on_xfs(self):
        self.check_durability("xfs")
