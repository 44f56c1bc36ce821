"""A volume server must not mistake an error or its own stall for the absence of an owner."""
import json
import os
import socket
import time
import unittest

from harness import SLOW, ClusterTest, fetch, file_path, poll
from timing import no_stalls


class OwnerChecks(ClusterTest):
    def test_a_file_whose_attributes_cannot_be_read_is_protected(self):
        c = self.new_cluster(volumes=1, subvolumes=1)
        self.expect(c.put("/k", "v"), 201)
        url, path = c.volumes[0].url + file_path("/k"), c.volumes[0].dir + file_path("/k")
        self.expect(fetch("DELETE", url), 403)
        for name in os.listxattr(path):
            os.setxattr(path, name, b"1" * 1000)  # Reading so long an attribute fails with ERANGE.
        self.expect(fetch("DELETE", url), 500)
        self.expect(fetch("PUT", url, b"w"), 500)
        with open(path) as file:
            self.assertEqual(file.read(), "v")


if __name__ == "__main__":
    unittest.main()
