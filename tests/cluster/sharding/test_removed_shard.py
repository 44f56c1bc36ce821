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
    def public_store(self):
        """Returns a store with credentials, in whose bucket a policy lets anyone do anything. It sets
        `self.key` to an object there, and `self.options` to the options that another shard needs."""
        secret = Secret().options
        self.options = credentials(self) + secret
        store = self.new_store(Guarded, **with_endpoint(*self.options, volumes=1, volume_options=secret))
        self.use_new_bucket(store.master, account=ROOT)
        self.key = self.bucket + "/k"
        self.ok(self.s3.put(self.key, b"v"))

        statement = {"Effect": "Allow", "Principal": "*", "Action": "s3:*",
                     "Resource": ["arn:aws:s3:::" + self.bucket[1:] + end for end in ("", "/*")]}
        self.expect(self.s3.put(self.bucket, json.dumps({"Statement": statement}).encode(), policy=""), 204)
        return store

    def remove_second_shard(self, store, masters):
        for master in masters:
            wait_for("the object is public",
                     lambda master=master: curl("-L", master.url + self.key).status == 200)

        root_key = {"LARDER_ACCESS_KEY": ROOT[0], "LARDER_SECRET_KEY": ROOT[1]}
        with racing():  # A removed shard refuses requests.
            store.run_larder("remove-shard", "2", variables=root_key)

    def expect_refusals(self, master):
        """The policy is still public, so these requests would succeed at any other master."""
        url = master.url + self.key
        curl_arguments = [[url], [url + "?relay"], ["-X", "DELETE", url], ["-X", "PUT", "-d", "w", url + "2"],
                          [master.url + self.bucket + "/?list"], [*AS_ROOT, url]]
        for args in curl_arguments:
            self.assertIn(b"shard 2 was removed", self.expect(curl("-L", *args), 503).body)
        for path in (self.bucket, self.key):
            self.expect(endpoint_of(master).get(path), 503)

    def test_a_single_master(self):
        store = self.public_store()
        second = store.join([*self.options, "--s3", str(free_port())])
        self.remove_second_shard(store, [second])
        self.expect_refusals(second)
        wait_for("it is not ready", lambda: curl(second.url + "/admin/ready").status == 503)

        # The remaining shard serves the object. The removed one keeps refusing after the policy is deleted.
        self.assertEqual(self.expect(curl("-L", store.url + self.key), 200).body, b"v")
        self.expect(self.s3.delete(self.bucket, policy=""), 204)
        self.expect(endpoint_of(second).put(self.key, b"w"), 503)

        # It also refuses after a restart, with no other shard to ask.
        store.master.stop()
        second.stop()
        with racing():  # It must refuse requests from the first moment on.
            second.start()
        self.expect(curl(second.url + self.key), 503)

    @unittest.skipUnless(have_etcd(), "needs etcd 3.4 or later")
    def test_its_followers(self):
        # etcd comes first, so that it stops last. Without it, a leader retries until its lease ends.
        etcd = self.new_store(Masters, masters=1, etcds=1, volumes=0, start=False).etcds[0]
        store = self.public_store()
        group = [store.new_shard([*self.options, "--s3", str(free_port()), "--cluster", etcd.url]).start()
                 for _ in range(2)]
        store.wait_settled()
        self.remove_second_shard(store, group)
        for master in group:
            self.expect_refusals(master)


if __name__ == "__main__":
    unittest.main()
