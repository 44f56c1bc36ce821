"""A drain of small objects notices if the replica that it copies from is missing or corrupt.

A drain of small objects sends no HEAD to the replica that it copies from. If that replica is bad, the drain
must copy from the draining volume instead.
"""
import os
import unittest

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

        def content_on(volume, key):
            with open(volume.dir + file_path(key, 0), "rb") as file:
                return file.read()

        # Of the replicas that the drain would copy from, one is missing and one is corrupt.
        moving = [key for key in objects if draining in holders(key)]
        source = {key: next(holder for holder in holders(key) if holder is not draining) for key in moving}
        missing, corrupt = moving[:2]
        os.unlink(source[missing].dir + file_path(missing, 0))
        with open(source[corrupt].dir + file_path(corrupt, 0), "r+b") as file:
            file.write(bytes(100))

        self.expect(fetch("POST", store.url + "/admin/drain", draining.url.encode()), 200)
        wait_for("the volume is drained",
                 lambda: not store.admin("/admin/volume-keys?volume=" + draining.address)["keys"])
        for key in moving:
            for volume in others:
                if key != corrupt or volume is not source[key]:  # That one is left to the scrub.
                    self.assertEqual(content_on(volume, key), objects[key], key)

        # This only undoes the corruption. No check follows.
        with open(source[corrupt].dir + file_path(corrupt, 0), "r+b") as file:
            file.write(objects[corrupt])


if __name__ == "__main__":
    unittest.main()
