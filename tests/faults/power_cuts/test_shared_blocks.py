"""Joins and copies share blocks on XFS, and a pending MD5 survives a power loss on ext4 and XFS.

The tests send the master's requests straight to a volume server. A join combines the parts of a multipart
upload into one file. It leaves the file's MD5 pending, until compute_md5() asks for it. Until then, a digest of
the block checksums identifies the content.
"""
import os

import means  # noqa: F401  The import makes the harness available, so it comes first.
from corruption import flip_in_file
from harness import md5
from power import Disk, disks_for
from volume_requests import DATA, MIB, VolumeTest


class SharedBlocksTest(VolumeTest):
    def start_on(self, kind):
        disks = disks_for(self, kind)
        self.disk = disks.disks["volume"] = Disk(disks.folder, "volume", kind)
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

    def test_blocks_are_shared_and_corruption_stays_detectable(self):
        self.start_on("xfs")
        part, last = DATA[:4 * MIB], DATA[:2 * MIB + 7]
        parts = self.put_parts((part, last))
        joined, copy, data = self.path("joined"), self.path("copy"), part * 3 + last

        # Neither the join nor the copy reads the data, and together they use hardly any space.
        free, read = os.statvfs(self.disk.path).f_bfree, self.bytes_read()
        self.expect(self.join(parts[:1] * 3 + parts[1:], joined), 201)
        self.assertLess(self.bytes_read() - read, MIB)
        self.assertEqual(self.expect(self.compute_md5(joined), 200).headers["content-md5"], md5(data))
        read = self.bytes_read()
        self.expect(self.copy(joined, md5(data), copy), 201)
        self.assertLess(self.bytes_read() - read, MIB)
        self.assertLess(free - os.statvfs(self.disk.path).f_bfree, 1000)  # The unit is a block of 4 KiB.

        # The copy survives a power loss, and a range can be copied too.
        self.lose_power()
        self.expect_content(copy, data)
        self.expect(self.copy(joined, md5(data), copy, Range="%d-%d" % (MIB, 5 * MIB + 2)), 204)
        self.expect_content(copy, data[MIB:5 * MIB + 3])

        # A copy of a corrupt file is not served, and the part that shared its blocks is unharmed.
        flip_in_file(self.volume.dir + joined, 5)
        self.expect(self.copy(joined, md5(data), copy), 204)
        self.expect(self.request_as_master("GET", copy), 404)
        self.expect_content(parts[0][1], part)

    def check_durability(self, kind):
        self.start_on(kind)
        path, digest = self.put_with_pending_md5()  # This joins DATA from its parts.
        self.lose_power()
        self.assertEqual(self.expect_content(path, DATA).headers["larder-digest"], digest)
        # The volume server is told the MD5, and must keep it through the next power loss.
        self.expect(self.request_as_master("POST", path, {"Larder-MD5": md5(DATA), "Larder-Digest": digest}), 200)
        self.lose_power()
        self.assertEqual(self.expect_content(path, DATA).headers["content-md5"], md5(DATA))
        # The block checksums have survived too, so the volume server never had to compute them again.
        self.assertEqual(self.recomputations(), 0)

    def test_checksums_and_md5_are_durable_on_ext4(self):
        self.check_durability("ext4")

    def test_checksums_and_md5_are_durable_on_xfs(self):
        self.check_durability("xfs")
