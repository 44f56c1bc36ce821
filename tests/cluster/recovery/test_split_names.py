"""A rebuild finds a file whose long name is split just before its generation.

A file's name is its key in base64, followed by a dot and the generation, which numbers the versions. If the
name is longer than 255 bytes, each 250 bytes become a directory. A key of 374 bytes has exactly 500 in
base64, so the rest of its name begins with the dot. nginx does not list such files.
"""
import os
import unittest

from locks import versioning
from rebuilds import RebuildTest

LENGTH_SPLIT_AT_THE_DOT = 374


class SplitNames(RebuildTest):
    def test_a_rebuild_finds_a_file_whose_name_begins_with_a_dot(self):
        store = self.start_s3_store("--grace", "0", volumes=1, subvolumes=1)
        self.ok(self.s3.put(self.bucket, versioning("Enabled"), versioning=""))
        key = (self.bucket + "/").ljust(LENGTH_SPLIT_AT_THE_DOT, "k")
        self.ok(self.s3.put(key, b"content"))
        names = [os.path.basename(path) for path in store.files(store.volumes[0])]
        self.assertTrue(any(name.startswith(".") for name in names), names)

        self.rebuild(store)

        self.assertEqual(self.read_back(key).body, b"content")

    def test_a_rebuild_warns_that_nginx_hides_it(self):
        store = self.new_cluster(volumes=1, subvolumes=1, nginx=True,
                                 master_options=["--overwrite", "--grace", "0"])
        # Only the middle length is split at the dot. The overwrite adds the generation to the name.
        for length in LENGTH_SPLIT_AT_THE_DOT - 2, LENGTH_SPLIT_AT_THE_DOT, LENGTH_SPLIT_AT_THE_DOT + 2:
            key = "/".ljust(length, "k")
            self.expect(store.put(key, b"old"), 201, 204)
            self.expect(store.put(key, b"new"), 201, 204)
        self.lose_index(store)

        rebuild = store.run_larder("rebuild", "--db", store.path("index"), "--replicas", "1",
                                   "--subvolumes", "1", "--volumes", store.names()[0])

        self.assertEqual(rebuild.stderr.count("may be hiding a replica"), 1, rebuild)


if __name__ == "__main__":
    unittest.main()
