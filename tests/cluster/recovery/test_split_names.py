"""A rebuild finds a file whose long name is split just before its generation."""
import os
import unittest

from rebuilds import RebuildTest


class SplitNames(RebuildTest):
    def test_a_file_whose_name_begins_with_a_dot(self):
        c = self.store("--grace", "0", volumes=1, subvolumes=1)
        self.ok(self.s3.put(self.b, b"<VersioningConfiguration><Status>Enabled</Status>"
                                    b"</VersioningConfiguration>", versioning=""))
        key = (self.b + "/").ljust(374, "k")
        self.ok(self.s3.put(key, b"content"))
        self.assertIn(".", [os.path.basename(path)[0] for path in c.files(c.volumes[0])])
        self.rebuild(c)
        self.assertEqual(self.read_back(key).body, b"content")


if __name__ == "__main__":
    unittest.main()
