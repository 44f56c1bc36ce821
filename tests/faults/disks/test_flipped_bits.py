"""Bits flip under the ranged reads and part copies of the real `aws` command, and under joins.

The client always gets the right bytes, and the corrupt replicas are repaired. In a join, a volume server
combines the parts of a multipart upload into the object. Parts are stored under internal keys that begin
with /admin/s3/p. On ext4, a part may be written "in place", into a shared file that becomes the object.
"""
import glob
import hashlib
import os
import pathlib
import random
import shutil
import unittest

import means  # The import makes the harness available, so it comes first.
import fragments
import table
from command_runner import run_command
from damage import damage
from placed_parts import ON_ANY_EXT4
from s3 import MIB, S3Test, files_of
from waiting import wait_for

AWS = (os.environ.get("XDG_CACHE_HOME") or os.path.expanduser("~/.cache")) + "/larder-tests/clients/bin/aws"
OBJECTS = 9
REPLICAS = 3


@unittest.skipUnless(os.path.exists(AWS), "needs the aws command: run tools/deps.sh test")
class FlippedBitsTest(S3Test):
    def setUp(self):
        self.seed = means.seed()
        self.rng = random.Random(self.seed)
        self.cluster = self.start_s3_store(volumes=3, volume_options=ON_ANY_EXT4)
        # `aws` transfers an object of more than 8 MiB in ranges or parts.
        self.objects = {str(i): self.rng.randbytes(9 * MIB) for i in range(OBJECTS)}

    def aws(self, *args):
        """Does not retry, so that every error would show."""
        env = {"PATH": os.environ["PATH"], "HOME": self.cluster.dir, "AWS_EC2_METADATA_DISABLED": "true",
               "AWS_ACCESS_KEY_ID": "any", "AWS_SECRET_ACCESS_KEY": "any", "AWS_DEFAULT_REGION": "us-east-1",
               "AWS_MAX_ATTEMPTS": "1"}
        run_command(AWS, "--endpoint-url", "http://" + self.s3.host, "s3", *args, env=env)

    def flip_a_bit(self, path):
        before = pathlib.Path(path).read_bytes()
        damage(path, self.rng, "flip")
        self.assertTrue(pathlib.Path(path).read_bytes() != before, f"{path} has not changed")

    def files_on(self, volume, key_prefix):
        return [path for path in files_of(self.cluster, key_prefix) if path.startswith(volume.dir + "/")]

    def store_with_flipped_bits(self):
        """Stores the objects in the folder "old", and corrupts as many files of each as it can survive."""
        # With TEST_CODED, an object has three fragments instead of three replicas, and needs two of them.
        corrupt_files = 1 if os.environ.get("TEST_CODED") else 2
        for number, (name, data) in enumerate(self.objects.items()):
            key = f"{self.bucket}/old/{name}"
            self.ok(self.s3.put(key, data))
            fragments.await_conversion(self.cluster)
            for path in self.rng.sample(files_of(self.cluster, key), corrupt_files):
                self.flip_a_bit(path)

            # The first half of the objects lose their block checksums.
            if number == OBJECTS // 2:
                checksum_folders = glob.glob(self.cluster.dir + "/volume*/*/.larder/checksums")
                self.assertNotEqual(checksum_folders, [])
                for folder in checksum_folders:
                    shutil.rmtree(folder)

    def assert_corruption_was_found(self):
        """Without this, a test would also pass if larder had never read a corrupt file."""
        wait_for("a volume server has quarantined a corrupt file",
                 lambda: glob.glob(self.cluster.dir + "/volume*/*/.larder/quarantine/*"))

    def md5s_on_disks(self, folder):
        """Returns the MD5 of each replica in a folder of the bucket. It reads the files without larder."""
        md5s = []
        for volume in self.cluster.volumes:
            for path in self.files_on(volume, f"{self.bucket}/{folder}/"):
                data = fragments.object_in(self.cluster, volume, os.path.relpath(path, volume.dir))
                md5s.append(hashlib.md5(data).digest())
        return sorted(md5s)

    def expect_intact_replicas(self, folder):
        expected = sorted(REPLICAS * [hashlib.md5(data).digest() for data in self.objects.values()])
        fragments.await_conversion(self.cluster)

        # A file disappears when it is moved to the quarantine.
        wait_for(f"every object has three intact replicas; seed {self.seed}",
                 lambda: self.md5s_on_disks(folder) == expected, every=0.5, ignoring=FileNotFoundError)

    def add_report_row(self, what):
        """Adds a row to the suite's report, build/faults.md."""
        table.add_row("a flipped bit under " + what, tried=OBJECTS, survived=OBJECTS, seed=self.seed)

    def test_ranged_reads(self):
        self.store_with_flipped_bits()
        self.aws("cp", "--recursive", "s3:/%s/old" % self.bucket, self.cluster.path("down"))
        for name, data in self.objects.items():
            downloaded = pathlib.Path(self.cluster.path("down", name)).read_bytes()
            self.assertTrue(downloaded == data, f"object {name} differs; seed {self.seed}")
        self.assert_corruption_was_found()

        # The scrub finds the corrupt replicas that nobody has read.
        self.cluster.run_larder("scrub", "--wait")
        self.expect_intact_replicas("old")
        self.add_report_row("aws s3 cp")

    def test_part_copies_of_corrupt_objects_are_intact(self):
        self.store_with_flipped_bits()
        self.aws("mv", "--recursive", "s3:/%s/old" % self.bucket, "s3:/%s/new" % self.bucket)

        # The move may delete a corrupt file before it is quarantined, so the log is the evidence.
        wait_for("a volume server has refused to copy a corrupt file",
                 lambda: any("is not sent" in volume.log_text() for volume in self.cluster.volumes))
        self.expect_intact_replicas("new")
        self.add_report_row("aws s3 mv")

    def test_joins(self):
        """Each part is corrupt on a different volume, so that only one volume can join them. With
        these sizes, no part is written in place."""
        for name, data in self.objects.items():
            key = f"{self.bucket}/joined/{name}"
            parts = [data[:5 * MIB + 1], data[5 * MIB + 1:]]
            upload = self.begin_multipart(key, parts)
            for part, volume in zip(parts, self.rng.sample(self.cluster.volumes, 2)):
                part_files = self.files_on(volume, "/admin/s3/p" + self.bucket)
                [part_file] = [path for path in part_files if os.path.getsize(path) == len(part)]
                self.flip_a_bit(part_file)

            self.ok(self.s3.complete(key, upload, parts))
            self.assert_object(key, data)
            self.wait_no_uploads(self.cluster)

        self.assert_corruption_was_found()
        self.expect_intact_replicas("joined")
        self.add_report_row("CompleteMultipartUpload")

    def test_a_scrub_repairs_what_a_join_has_inherited_without_reading(self):
        """Two replicas may inherit a corrupt block, from a shared file on ext4 or from a part on XFS."""
        key = self.bucket + "/joined/0"
        data = self.objects["0"]
        self.objects = {"0": data}  # The final check expects only this object.
        parts = [data[:5 * MIB], data[5 * MIB:]]
        upload = self.begin_multipart(key, parts)
        for volume in self.rng.sample(self.cluster.volumes, 2):
            shared_files = glob.glob(volume.dir + "/*/.larder/parts/*/data")
            files_with_data = shared_files or self.files_on(volume, "/admin/s3/p")
            self.flip_a_bit(files_with_data[0])

        self.ok(self.s3.complete(key, upload, parts))

        self.assert_object(key, data)
        self.wait_no_uploads(self.cluster)
        self.cluster.run_larder("scrub", "--wait")
        # A corrupt shared file has become a replica. With TEST_CODED, fragments may replace it unread.
        if shared_files and not os.environ.get("TEST_CODED"):
            self.assert_corruption_was_found()
        self.expect_intact_replicas("joined")


if __name__ == "__main__":
    unittest.main()
