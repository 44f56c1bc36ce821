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

    def store_with_flipped_bits(self):
        """In each object, two of the three replicas are corrupt, or one of the fragments."""
        for number, (name, data) in enumerate(self.objects.items()):
            key = "%s/old/%s" % (self.bucket, name)
            self.ok(self.s3.put(key, data))
            fragments.await_conversion(self.cluster)
            for path in self.rng.sample(files_of(self.cluster, key),
                                        1 if os.environ.get("TEST_CODED") else 2):
                damage(path, self.rng, "flip")
            # The first half of the objects lose their block checksums.
            if number == OBJECTS // 2:
                for folder in glob.glob(self.cluster.dir + "/volume*/*/.larder/checksums"):
                    shutil.rmtree(folder)

    def expect_intact_replicas(self, folder):
        """Reads the files on the disks, without larder."""
        expected = sorted(3 * [hashlib.md5(data).digest() for data in self.objects.values()])
        fragments.await_conversion(self.cluster)

        def intact():
            paths = files_of(self.cluster, "%s/%s/" % (self.bucket, folder))
            try:
                return expected == sorted(
                    hashlib.md5(fragments.object_in(self.cluster, volume, path)).digest()
                    for volume in self.cluster.volumes for path in self.cluster.files(volume)
                    if os.path.join(volume.dir, path) in paths)
            except FileNotFoundError:  # it has just been moved to the quarantine
                return False
        wait_for("every object has three intact replicas; seed %d" % self.seed, intact, every=0.5)

    def record(self, what):
        """Adds a row to the suite's report, build/faults.md."""
        table.add_row("a flipped bit under " + what, OBJECTS, OBJECTS, seed=self.seed)

    def test_ranged_reads(self):
        self.store_with_flipped_bits()
        self.aws("cp", "--recursive", "s3:/%s/old" % self.bucket, self.cluster.path("down"))
        for name, data in self.objects.items():
            self.assertTrue(pathlib.Path(self.cluster.path("down", name)).read_bytes() == data, self.seed)

        # The scrub finds the corrupt replicas that nobody has read.
        self.cluster.run_larder("scrub", "--wait")
        self.expect_intact_replicas("old")
        self.record("aws s3 cp")

    def test_part_copies(self):
        self.store_with_flipped_bits()
        self.aws("mv", "--recursive", "s3:/%s/old" % self.bucket, "s3:/%s/new" % self.bucket)
        self.expect_intact_replicas("new")
        self.record("aws s3 mv")

    def test_joins(self):
        """Each part is corrupt on a different volume, so that only one volume can join them. With
        these sizes, no part is written in place."""
        for name, data in self.objects.items():
            key, parts = "%s/joined/%s" % (self.bucket, name), [data[:5 * MIB + 1], data[5 * MIB + 1:]]
            upload = self.begin_multipart(key, parts)
            paths = files_of(self.cluster, "/admin/s3/p" + self.bucket)
            for part, volume in zip(parts, self.rng.sample(self.cluster.volumes, 2)):
                here = [p for p in paths if p.startswith(volume.dir + "/")]
                path, = (p for p in here if os.path.getsize(p) == len(part))
                damage(path, self.rng, "flip")

            self.ok(self.s3.complete(key, upload, parts))
            self.assert_object(key, data)
            self.wait_no_uploads(self.cluster)

        self.expect_intact_replicas("joined")
        self.record("CompleteMultipartUpload")

    def test_joins_without_reading(self):
        """Two replicas may inherit a corrupt block, from a shared file on ext4 or from a part on XFS."""
        key, data = self.bucket + "/joined/0", self.objects["0"]
        self.objects, parts = {"0": data}, [data[:5 * MIB], data[5 * MIB:]]
        upload = self.begin_multipart(key, parts)
        for volume in self.rng.sample(self.cluster.volumes, 2):
            shared = glob.glob(volume.dir + "/*/.larder/parts/*/data")
            own = [path for path in files_of(self.cluster, "/admin/s3/p")
                   if path.startswith(volume.dir + "/")]
            damage((shared or own)[0], self.rng, "flip")

        self.ok(self.s3.complete(key, upload, parts))
        self.assert_object(key, data)
        self.wait_no_uploads(self.cluster)
        self.cluster.run_larder("scrub", "--wait")
        self.expect_intact_replicas("joined")


if __name__ == "__main__":
    unittest.main()
