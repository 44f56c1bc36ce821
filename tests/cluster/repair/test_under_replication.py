"""The status and the listing must not claim that a key has all its replicas if it may not."""
import unittest

from harness import ClusterTest
from s3_stores import READER, ROOT, basic, credentials
from waiting import wait_for


class UnderReplication(ClusterTest):
    def test_a_key_with_eight_of_nine_replicas(self):
        store = self.new_cluster(volumes=9, replicas=9, subvolumes=1, volume_options=["--threads", "1"])
        self.expect(store.put("/k", "v"), 201)
        store.wait_idle()
        store.volumes[0].kill()

        def counted():
            census = store.admin("/admin/status")["census"]
            # The census counts the keys that have too few replicas in "below", and the keys with N available
            # replicas in copies[N].
            return census["below"] == 1 and census["copies"][8:] == [1, 0]
        wait_for("the key counts as under-replicated", counted, every=0.1)

    def test_a_listing_without_the_admin_permission(self):
        store = self.new_cluster(volumes=1, master_options=credentials(self), start=False)
        store.volumes[0].start()
        store.master.start()
        store.wait_master_ready()
        self.soon(lambda: store.request("PUT", "/k", b"v", basic(ROOT)), 201)

        # The listing omits what only an admin may know, instead of guessing it. "few" says whether the key is
        # under-replicated, and "generation" is the number of the object's version.
        for (access_key, secret_key), expected in (ROOT, (False, 0)), (READER, (None, None)):
            variables = {"LARDER_ACCESS_KEY": access_key, "LARDER_SECRET_KEY": secret_key}
            (entry,) = store.run_larder("ls", "--json", variables=variables).json()["keys"]
            self.assertEqual((entry["few"], entry["generation"]), expected)


if __name__ == "__main__":
    unittest.main()
