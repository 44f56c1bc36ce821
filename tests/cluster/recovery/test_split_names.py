"""A rebuild finds a file whose long name is split just before its generation.

A file's name is its key in base64, followed by a dot and the generation, which numbers the versions. If the
name is longer than 255 bytes, each 250 bytes become a directory. A key of 374 bytes has exactly 500 in
base64, so the rest of its name begins with the dot. nginx does not list such files.
"""
import os
import unittest

from rebuilds import RebuildTest


class SplitNames(RebuildTest):
    def test_a_file_whose_name_begins_with_a_dot(self):
        store = self.start_s3_store("--grace", "0", volumes=1, subvolumes=1)
        self.ok(self.s3.put(self.bucket, b"<VersioningConfiguration><Status>Enabled</Status>"
                                    b"</VersioningConfiguration>", versioning=""))
        key = (self.bucket + "/").ljust(374, "k")
        self.ok(self.s3.put(key, b"content"))
        self.assertIn(".", [os.path.basename(path)[0] for path in store.files(store.volumes[0])])
        self.rebuild(store)
        self.assertEqual(self.read_back(key).body, b"content")

    def test_a_rebuild_warns_that_nginx_hides_it(self):
        store = self.new_cluster(volumes=1, subvolumes=1, nginx=True,
                                 master_options=["--overwrite", "--grace", "0"])
        # Only the middle length is split at the dot. The overwrite adds the generation to the name.
        for length in 372, 374, 376:
            for value in b"old", b"new":
                self.expect(store.put("/".ljust(length, "k"), value), 201, 204)
        self.lose_index(store)
        rebuild = store.run_larder("rebuild", "--db", store.path("index"), "--replicas", "1",
                                   "--subvolumes", "1", "--volumes", store.names()[0])
        self.assertEqual(rebuild.stderr.count("may be hiding a replica"), 1, rebuild)


if __name__ == "__main__":
    unittest.main()
