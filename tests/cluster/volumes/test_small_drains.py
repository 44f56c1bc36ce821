"""A drain of small objects notices if the replica that it copies from is missing or corrupt.

A drain of small objects sends no HEAD to the replica that it copies from. If that replica is bad, the drain
must copy from the draining volume instead.
"""
import os
import unittest
from pathlib import Path

from harness import ClusterTest, fetch, file_path
from waiting import wait_for


class SmallDrainTest(ClusterTest):
    def test_a_bad_source_is_noticed(self):
        store = self.new_cluster(volumes=3, replicas=2, subvolumes=1, master_options=["--grace", "1h"])
        draining, *others = store.volumes
        objects = {"/small/%d" % number: os.urandom(100) for number in range(40)}
        for key, content in objects.items():
            self.expect(store.put(key, content), 201)

        def holders(key):
            return [store.volume_of(place) for place in store.places_with(key)]

        def file_on(volume, key):
            return Path(volume.dir + file_path(key))

        def source_of(key):
            """Returns the volume that the drain would copy from, which has the key's other replica."""
            return next(holder for holder in holders(key) if holder is not draining)

        # Of the replicas that the drain would copy from, one is missing and one is corrupt.
        moving = [key for key in objects if draining in holders(key)]
        missing_key, corrupt_key = moving[:2]
        file_on(source_of(missing_key), missing_key).unlink()
        corrupt_file = file_on(source_of(corrupt_key), corrupt_key)
        with corrupt_file.open("r+b") as file:
            file.write(bytes(100))

        self.expect(fetch("POST", store.url + "/admin/drain", draining.url.encode()), 200)
        wait_for("the volume is drained",
                 lambda: not store.admin("/admin/volume-keys?volume=" + draining.address)["keys"])

        # Both remaining volumes have intact replicas, except that the corrupt file is left to the scrub.
        for key in moving:
            for volume in others:
                if file_on(volume, key) != corrupt_file:
                    self.assertEqual(file_on(volume, key).read_bytes(), objects[key], key)

        # This only undoes the corruption. No check follows.
        with corrupt_file.open("r+b") as file:
            file.write(objects[corrupt_key])


if __name__ == "__main__":
    unittest.main()
