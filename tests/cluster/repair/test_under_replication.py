"""The status and the listing must not claim that a key has all its replicas if it may not."""
import unittest

from harness import ClusterTest
from s3_stores import READER, ROOT, basic, credentials
from waiting import wait_for


class UnderReplication(ClusterTest):
    def test_a_key_with_eight_of_nine_replicas_counts_as_under_replicated(self):
        store = self.new_cluster(volumes=9, replicas=9, subvolumes=1, volume_options=["--threads", "1"])
        self.expect(store.put("/k", "v"), 201)
        store.wait_idle()
        store.volumes[0].kill()

        def is_counted():
            # The census is the master's count of its keys. "below" is the number of under-replicated keys,
            # and copies[N] is the number of keys with N available replicas.
            census = store.admin("/admin/status")["census"]
            one_with_eight_and_none_with_nine = census["copies"][8:] == [1, 0]
            return census["below"] == 1 and one_with_eight_and_none_with_nine

        wait_for("the key counts as under-replicated", is_counted, every=0.1)

    def list_only_key(self, store, account):
        access_key, secret_key = account
        variables = {"LARDER_ACCESS_KEY": access_key, "LARDER_SECRET_KEY": secret_key}
        [entry] = store.run_larder("ls", "--json", variables=variables).json()["keys"]
        return entry

    def test_a_listing_omits_what_only_an_admin_may_know_instead_of_guessing_it(self):
        store = self.new_cluster(volumes=1, master_options=credentials(self), start=False)
        store.volumes[0].start()
        store.master.start()
        store.wait_master_ready()
        self.soon(lambda: store.request("PUT", "/k", b"v", basic(ROOT)), 201)

        # "few" says whether the key is under-replicated, and "generation" numbers the object's version.
        for_admin = self.list_only_key(store, ROOT)
        self.assertEqual(for_admin["few"], False)
        self.assertEqual(for_admin["generation"], 0)

        for_reader = self.list_only_key(store, READER)
        self.assertIsNone(for_reader["few"])
        self.assertIsNone(for_reader["generation"])


if __name__ == "__main__":
    unittest.main()
