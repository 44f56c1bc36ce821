"""Stores convert in the background, and then lose disks and their index."""
import os
import shutil
import unittest

from coding import CodedTest, content, files_of, labels_of, labels_on_disks, wait_labels
from histories import versioning
from waiting import wait_for


class Life(CodedTest):
    def tool(self, c, *args, **options):
        done = c.larder(*args, **options)
        self.assertEqual(done.returncode, 0, (done.stdout + done.stderr).decode())

    def test_from_conversion_to_lost_disks_and_a_rebuild(self):
        c = self.coded_store("4+2", "--erasure-pause", "0")
        key, value, headers = self.bucket + "/large", content(1), {"x-amz-meta-owner": "ann"}
        self.ok(self.s3.put(self.bucket + "/small", b"small"))
        headers["etag"] = self.ok(self.s3.put(key, value, headers)).headers["etag"]

        def is_readable():
            self.has(key, value, headers)
            self.assertTrue(c.curl(key, "-L").body == value)

        wait_labels(c, key, labels_of("4+2"))
        files = files_of(c, key)
        self.assertLess(sum(os.path.getsize(file.path) for file in files), 1.55 * len(value))
        self.assertEqual(labels_on_disks(c, self.bucket + "/small"), ["replica"] * 3)
        is_readable()

        lost = [file.volume for file in files[:2]]
        for volume in lost:
            volume.kill()
            shutil.rmtree(volume.dir)
        c.catch_up()
        is_readable()

        c.master.kill()
        shutil.rmtree(c.path("index"))
        for _ in lost:
            c.new_volume()
        c.volumes = [volume for volume in c.volumes if volume not in lost]
        self.tool(c, "rebuild", "--db", c.path("index"), "--volumes", ",".join(c.names()),
                  "--subvolumes", "1", "--without", ",".join(v.address for v in lost), master=False)
        c.master = c.new_master()
        c.start_master()
        wait_labels(c, key, labels_of("4+2"))
        for file in files[2:4]:
            file.volume.kill()
        c.catch_up()
        is_readable()

    def test_old_versions_are_repaired_and_moved(self):
        c, key = self.coded_store("2+1", "--erasure-pause", "0"), self.bucket + "/versioned"
        self.ok(self.s3.put(key, content(0)))
        self.ok(versioning(self.s3, self.bucket))
        second = self.ok(self.s3.put(key, content(1))).headers["x-amz-version-id"]
        self.ok(self.s3.put(key, content(2)))
        wait_for("all versions are converted",
                 lambda: labels_on_disks(c, key) == sorted(3 * labels_of("2+1")), every=0.1)

        # One volume is lost and another is drained.
        lost, drained, last = c.volumes
        for _ in range(2):
            self.tool(c, "add-volume", c.new_volume().address)
        lost.kill()
        self.tool(c, "remove-volume", "--lost", lost.address)
        self.tool(c, "drain", "--wait", drained.address)
        self.tool(c, "repair", "--wait")

        # The two new volumes are enough to read the old versions.
        drained.kill()
        last.kill()
        for seed, version in enumerate(("null", second)):
            self.assertTrue(self.ok(self.s3.get(key, versionId=version)).body == content(seed))


if __name__ == "__main__":
    unittest.main()
