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
        small_key = self.bucket + "/small"
        key = self.bucket + "/large"
        value = content(1)
        self.ok(self.s3.put(small_key, b"small"))
        stored = self.ok(self.s3.put(key, value, {"x-amz-meta-owner": "ann"}))

        def assert_readable():
            self.assert_object(key, value, {"x-amz-meta-owner": "ann", "etag": stored.headers["etag"]})
            self.assertTrue(store.curl(key, "-L").body == value)

        # Only the large object is converted. Its six fragments take little more than 6/4 of its size.
        wait_labels(store, key, labels_of("4+2"))
        fragments = files_of(store, key)
        bytes_on_disks = sum(os.path.getsize(fragment.path) for fragment in fragments)
        self.assertLess(bytes_on_disks, 1.55 * len(value))
        self.assertEqual(labels_on_disks(store, small_key), ["replica"] * 3)
        assert_readable()

        # The object survives the loss of the disks with its first two fragments.
        lost_volumes = [fragments[0].volume, fragments[1].volume]
        for volume in lost_volumes:
            volume.kill()
            shutil.rmtree(volume.dir)
        store.catch_up()
        assert_readable()

        # The index is lost too, and two new volumes replace the lost ones.
        store.master.kill()
        shutil.rmtree(store.path("index"))
        store.new_volume()
        store.new_volume()
        store.volumes = [volume for volume in store.volumes if volume not in lost_volumes]

        # After a rebuild of the index, the master restores all six fragments.
        lost_addresses = ",".join(volume.address for volume in lost_volumes)
        store.run_larder("rebuild", "--db", store.path("index"), "--volumes", ",".join(store.names()),
                         "--subvolumes", "1", "--without", lost_addresses, master=False)
        store.master = store.new_master()  # Its --volumes has the new addresses.
        store.start_master()
        wait_labels(store, key, labels_of("4+2"))

        # The object survives the loss of two further disks, so the restored fragments are correct.
        fragments[2].volume.kill()
        fragments[3].volume.kill()
        store.catch_up()
        assert_readable()

    def test_old_versions_are_repaired_and_moved(self):
        store = self.coded_store("2+1", "--erasure-pause", "0")
        key = self.bucket + "/versioned"
        self.ok(self.s3.put(key, content("oldest")))
        oldest_id = "null"  # This is the ID of a version from before versioning.
        self.ok(versioning(self.s3, self.bucket))
        middle_id = self.ok(self.s3.put(key, content("middle"))).headers["x-amz-version-id"]
        self.ok(self.s3.put(key, content("current")))
        wait_for("all three versions are converted",
                 lambda: labels_on_disks(store, key) == sorted(3 * labels_of("2+1")), every=0.1)

        # Two volumes are added. Then one old volume is lost, and another is drained.
        lost, drained, untouched = store.volumes
        for _ in range(2):
            new_volume = store.new_volume()
            store.run_larder("add-volume", new_volume.address)
        lost.kill()
        store.run_larder("remove-volume", "--lost", lost.address)
        store.run_larder("drain", "--wait", drained.address)
        store.run_larder("repair", "--wait")

        # The two new volumes are enough to read the old versions.
        drained.kill()
        untouched.kill()
        oldest = self.ok(self.s3.get(key, versionId=oldest_id))
        self.assertTrue(oldest.body == content("oldest"))
        middle = self.ok(self.s3.get(key, versionId=middle_id))
        self.assertTrue(middle.body == content("middle"))


if __name__ == "__main__":
    unittest.main()
