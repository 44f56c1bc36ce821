"""The status and the listing must not claim that a key has all its replicas if it may not."""
import json
import os
import unittest
from unittest import mock

from harness import ClusterTest
from s3_stores import READER, ROOT, basic, credentials
from waiting import wait_for


class UnderReplication(ClusterTest):
    def test_a_key_with_eight_of_nine_replicas(self):
        c = self.new_cluster(volumes=9, replicas=9, subvolumes=1, volume_options=["--threads", "1"])
        self.expect(c.put("/k", "v"), 201)
        c.wait_idle()
        c.volumes[0].kill()

        def counted():
            census = c.admin("/admin/status")["census"]
            return census["below"] == 1 and census["copies"][8:] == [1, 0]
        wait_for("the key counts as under-replicated", counted, every=0.1)

    def test_a_listing_without_the_admin_permission(self):
        c = self.new_cluster(volumes=1, master_options=credentials(self), start=False)
        c.volumes[0].start()
        c.master.start()
        c.wait_master_ready()
        self.soon(lambda: c.request("PUT", "/k", b"v", basic(ROOT)), 201)
        for account, expected in ((ROOT, (False, 0)), (READER, (None, None))):
            with mock.patch.dict(os.environ, LARDER_ACCESS_KEY=account[0], LARDER_SECRET_KEY=account[1]):
                (entry,) = json.loads(c.larder("ls", "--json").stdout)["keys"]
            self.assertEqual((entry["few"], entry["generation"]), expected)


if __name__ == "__main__":
    unittest.main()
