"""Stores convert in the background, and then lose disks and their index.

The erasure code K+M replaces the replicas of an object with K data and M parity fragments, of which any K
suffice. A file's label is "replica", or names a fragment, as in "1of2+1". Only objects above 1 MiB, such as
those from content(), are converted.
"""
import os
import shutil
import unittest

from coding import CodedTest, content, files_of, labels_of, labels_on_disks, wait_labels
from histories import versioning
from waiting import wait_for


class Life(CodedTest):
    def test_from_conversion_to_lost_disks_and_a_rebuild(self):
        store = self.coded_store("4+2", "--erasure-pause", "0")
        key = self.bucket + "/large"
        value = content(1)
        headers = {"x-amz-meta-owner": "ann"}
        self.ok(self.s3.put(self.bucket + "/small", b"small"))
        headers["etag"] = self.ok(self.s3.put(key, value, headers)).headers["etag"]

        def assert_readable():
            self.assert_object(key, value, headers)
            self.assertTrue(store.curl(key, "-L").body == value)

        # Only the large object is converted, and it takes little more than 1.5 times its size.
        wait_labels(store, key, labels_of("4+2"))
        files = files_of(store, key)
        self.assertLess(sum(os.path.getsize(file.path) for file in files), 1.55 * len(value))
        self.assertEqual(labels_on_disks(store, self.bucket + "/small"), ["replica"] * 3)
        assert_readable()

        # The store survives the loss of two disks.
        lost = [file.volume for file in files[:2]]
        for volume in lost:
            volume.kill()
            shutil.rmtree(volume.dir)
        store.catch_up()
        assert_readable()

        # The index is lost too. A rebuild with two new volumes restores all six fragments.
        store.master.kill()
        shutil.rmtree(store.path("index"))
        for _ in lost:
            store.new_volume()
        store.volumes = [volume for volume in store.volumes if volume not in lost]
        store.run_larder("rebuild", "--db", store.path("index"), "--volumes", ",".join(store.names()),
                         "--subvolumes", "1", "--without", ",".join(v.address for v in lost), master=False)
        store.master = store.new_master()
        store.start_master()
        wait_labels(store, key, labels_of("4+2"))

        # The store survives the loss of two further disks.
        for file in files[2:4]:
            file.volume.kill()
        store.catch_up()
        assert_readable()

    def test_old_versions_are_repaired_and_moved(self):
        store = self.coded_store("2+1", "--erasure-pause", "0")
        key = self.bucket + "/versioned"
        self.ok(self.s3.put(key, content(0)))
        self.ok(versioning(self.s3, self.bucket))
        second = self.ok(self.s3.put(key, content(1))).headers["x-amz-version-id"]
        self.ok(self.s3.put(key, content(2)))
        wait_for("all versions are converted",
                 lambda: labels_on_disks(store, key) == sorted(3 * labels_of("2+1")), every=0.1)

        # One volume is lost and another is drained.
        lost, drained, last = store.volumes
        for _ in range(2):
            store.run_larder("add-volume", store.new_volume().address)
        lost.kill()
        store.run_larder("remove-volume", "--lost", lost.address)
        store.run_larder("drain", "--wait", drained.address)
        store.run_larder("repair", "--wait")

        # The two new volumes are enough to read the old versions.
        drained.kill()
        last.kill()

        # The version from before versioning has the ID "null".
        for seed, version in enumerate(("null", second)):
            self.assertTrue(self.ok(self.s3.get(key, versionId=version)).body == content(seed))


if __name__ == "__main__":
    unittest.main()
