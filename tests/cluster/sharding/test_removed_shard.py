"""A removed shard cannot know the current bucket policies, so it must not allow any request.

A shard is a master with its own index, which owns part of the keys. Its name is a number, starting at 1, and
`store.master` is shard 1. A shard can consist of several masters, a leader and its followers, which share an
etcd.
"""
import json
import unittest

from access import Secret
from harness import curl, free_port
from masters import Masters, have_etcd
from s3 import S3Test, endpoint_of, with_endpoint
from s3_stores import ROOT, Guarded, credentials
from shards import ShardsTest
from timing import racing
from waiting import wait_for

AS_ROOT = ("-u", ":".join(ROOT))


class RemovedShard(S3Test, ShardsTest):
    def setUp(self):
        secret = Secret().options
        self.master_options = credentials(self) + secret
        self.volume_options = secret

    def public_store(self):
        """Returns a store with credentials, and the key of an object in `self.bucket`. That bucket's policy
        lets anyone do anything."""
        store = self.new_store(Guarded, **with_endpoint(*self.master_options, volumes=1,
                                                        volume_options=self.volume_options))
        self.use_new_bucket(store.master, account=ROOT)
        key = self.bucket + "/k"
        self.ok(self.s3.put(key, b"v"))

        bucket_arn = "arn:aws:s3:::" + self.bucket.removeprefix("/")
        statement = {"Effect": "Allow", "Principal": "*", "Action": "s3:*",
                     "Resource": [bucket_arn, bucket_arn + "/*"]}
        self.expect(self.s3.put(self.bucket, json.dumps({"Statement": statement}).encode(), policy=""), 204)
        return store, key

    def await_public(self, master, key):
        wait_for("the object is public", lambda: curl("-L", master.url + key).status == 200)

    def remove_second_shard(self, store):
        root_key = {"LARDER_ACCESS_KEY": ROOT[0], "LARDER_SECRET_KEY": ROOT[1]}
        with racing():  # A removed shard refuses requests, so the harness must not wait for it.
            store.run_larder("remove-shard", "2", variables=root_key)

    def expect_refusals(self, master, key):
        """The policy is still public, so these requests would succeed at any other master."""
        url = master.url + key
        curl_arguments = {
            "read": [url],
            "relayed read": [url + "?relay"],
            "delete": ["-X", "DELETE", url],
            "write": ["-X", "PUT", "-d", "w", url + "2"],
            "listing": [master.url + self.bucket + "/?list"],
            "read as an administrator": [*AS_ROOT, url],
        }
        for case, args in curl_arguments.items():
            with self.subTest(case):
                refusal = self.expect(curl("-L", *args), 503)
                self.assertIn(b"shard 2 was removed", refusal.body)

        # Its S3 endpoint refuses too.
        self.expect(endpoint_of(master).get(self.bucket), 503)
        self.expect(endpoint_of(master).get(key), 503)

    def test_a_single_master(self):
        store, key = self.public_store()
        second = store.join([*self.master_options, "--s3", str(free_port())])
        self.await_public(second, key)

        self.remove_second_shard(store)

        self.expect_refusals(second, key)
        wait_for("it is not ready", lambda: curl(second.url + "/admin/ready").status == 503)

        # The remaining shard serves the object. The removed one keeps refusing after the policy is deleted.
        self.assertEqual(self.expect(curl("-L", store.url + key), 200).body, b"v")
        self.expect(self.s3.delete(self.bucket, policy=""), 204)
        self.expect(endpoint_of(second).put(key, b"w"), 503)

        # It also refuses after a restart, with no other shard to ask.
        store.master.stop()
        second.stop()
        with racing():  # It must refuse requests from the first moment on.
            second.start()
        self.expect(curl(second.url + key), 503)

    @unittest.skipUnless(have_etcd(), "needs etcd 3.4 or later")
    def test_the_leader_and_the_follower_of_a_removed_shard_both_refuse(self):
        # etcd comes first, so that it stops last. Without it, a leader retries until its lease ends.
        etcd = self.new_store(Masters, masters=1, etcds=1, volumes=0, start=False).etcds[0]
        store, key = self.public_store()
        group = []
        for _ in range(2):
            master = store.new_shard([*self.master_options, "--s3", str(free_port()), "--cluster", etcd.url])
            master.start()
            group.append(master)
        store.wait_settled()
        for master in group:
            self.await_public(master, key)

        self.remove_second_shard(store)

        for master in group:
            self.expect_refusals(master, key)


if __name__ == "__main__":
    unittest.main()
