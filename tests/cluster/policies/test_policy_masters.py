"""Bucket policies on followers, across shards, on a restored index, and in a store without credentials.

In a cluster, a follower passes changes on to the leader. With shards, each master has a part of the keys, and
key_of() returns a key of the given master. An anonymous request that is denied gets 403 from the S3 endpoint,
and 401 from the native API. A successful PUT gets 200 from the S3 endpoint, and 201 from the native API.
"""
import json
import os
import shutil

from access import Secret
from corruption import replace_with_garbage
from harness import curl, free_port
from masters import MastersTest
from s3 import S3Test, endpoint_of, files_of, with_endpoint
from s3_stores import ROOT, Guarded, S3Masters, credentials
from shards import ShardsTest
from timing import racing
from tool_cases import BackupTest
from waiting import wait_for

ADMIN = ("-u", ":".join(ROOT))


class PolicyTest(S3Test):
    def put_policy(self, effect, action, **more):
        statement = {"Effect": effect, "Principal": "*", "Action": action,
                     "Resource": "arn:aws:s3:::%s/*" % self.bucket[1:], **more}
        return self.s3.put(self.bucket, json.dumps({"Statement": statement}).encode(), policy="")

    def expect_address_decides(self, master, keys):
        """Allows anonymous uploads only from 127.0.0.2, and tries both APIs from two addresses.

        The masters connect to each other from 127.0.0.1, so a lost address would be noticed.
        """
        self.expect(self.put_policy("Allow", "s3:PutObject",
                                    Condition={"IpAddress": {"aws:SourceIp": "127.0.0.2"}}), 204)
        s3_url = "http://127.0.0.1:" + master.option("--s3")
        for key in keys:
            for url, source, status in ((s3_url, "127.0.0.2", 200), (s3_url, "127.0.0.1", 403),
                                        (master.url, "127.0.0.2", 201), (master.url, "127.0.0.1", 401)):
                self.expect(self.s3.delete(key), 204)
                self.expect(curl("-L", "--interface", source, "-X", "PUT", "-d", "v", url + key), status)


class Followers(PolicyTest, MastersTest):
    cluster_class = S3Masters

    def test_a_follower_decides_by_the_current_policy(self):
        secret = Secret().options
        cluster = self.new_masters(masters=2, volumes=1, master_options=credentials(self) + secret,
                                   volume_options=secret)
        leader, follower = cluster.leader_and_follower(ROOT)
        self.use_new_bucket(leader, account=ROOT)
        key = self.bucket + "/k"
        self.expect_address_decides(follower, [key])
        self.ok(self.s3.put(key, b"v"))

        # Each change of the policy applies at the follower at once.
        for _ in range(3):
            self.expect(self.put_policy("Allow", "s3:GetObject"), 204)
            self.ok(endpoint_of(follower).get(key))
            self.expect(curl("-L", follower.url + key), 200)
            self.expect(self.put_policy("Deny", "s3:*"), 204)
            # The follower must refuse these itself. A redirect would carry a ticket, which is a signature
            # with which the leader would accept the request. ?stale asks for a read that may be outdated,
            # and ?avoid reports a missing replica, for which a follower normally redirects to the leader.
            self.expect(curl(*ADMIN, "-X", "DELETE", follower.url + key + "?stale"), 403)
            self.expect(curl(follower.url + key + "?avoid=x"), 401)
            self.assert_s3_error(endpoint_of(follower).get(key), 403, "AccessDenied")


class Shards(PolicyTest, ShardsTest):
    def test_every_shard_decides_alike(self):
        secret = Secret().options
        options = credentials(self) + secret
        store = self.new_store(Guarded, **with_endpoint(*options, volumes=1, volume_options=secret))
        self.use_new_bucket(store.master, account=ROOT)
        second = store.join([*options, "--s3", str(free_port())])
        keys = [store.key_of(master, self.bucket + "/k") for master in (store.master, second)]
        self.expect_address_decides(store.master, keys)
        for key in keys:
            self.ok(self.s3.put(key, b"v"))
            for acl, status in (("public-read", 200), ("private", 403)):
                self.ok(self.s3.put(key, None, {"x-amz-acl": acl}, acl=""))
                for master in (store.master, second):
                    self.expect(endpoint_of(master).get(key), status)


class OneMaster(PolicyTest, BackupTest):
    def test_an_open_store_refuses_a_deny(self):
        """A store without credentials gives everyone full access, so it could not enforce a Deny."""
        self.start_s3_store(volumes=1)
        self.assert_s3_error(self.put_policy("Deny", "s3:GetObject"), 501, "NotImplemented")
        self.expect(self.put_policy("Allow", "s3:GetObject"), 204)

    def test_a_restored_policy_grants_nothing(self):
        cluster = self.start_s3_store(volumes=1)
        key = self.bucket + "/k"
        self.ok(self.s3.put(key, b"v"))
        self.expect(self.put_policy("Allow", "s3:GetObject"), 204)

        backup, _ = self.backup(cluster)
        self.lose_index(cluster)
        self.restore(cluster, backup)
        cluster.master.argv += credentials(self)
        cluster.start_master(ready=False)

        # Until the restored index is reconciled, only signed requests can read the object.
        wait_for("a signed read works",
                 lambda: endpoint_of(cluster.master, account=ROOT).get(key).status == 200)
        self.assert_s3_error(self.s3.get(key), 403, "AccessDenied")
        self.expect(curl(cluster.master.url + key), 401)

    def test_a_listing_across_buckets_obeys_each_bucket(self):
        options = credentials(self)
        with open(options[1], "a") as file:
            file.write("anonymous - read\n")
        cluster = self.start_s3_store(*options, account=ROOT, volumes=1)
        everything = cluster.master.url + "/?list"
        self.expect(curl(everything), 200)

        # A bucket that blocks public access ends anonymous listings of the whole store.
        self.ok(self.s3.put(self.bucket, b"<PublicAccessBlockConfiguration><RestrictPublicBuckets>true"
                            b"</RestrictPublicBuckets></PublicAccessBlockConfiguration>",
                            publicAccessBlock=""))
        self.expect(curl(everything), 401)
        self.expect(curl(*ADMIN, everything), 200)

        # The settings that the master cannot read might contain a Deny. They are stored as the object
        # /admin/s3/c/BUCKET. replace_with_garbage() fills its file with nonsense before the rebuild, and the file is
        # removed afterwards.
        cluster.settle()
        cluster.master.stop()
        shutil.rmtree(cluster.path("index"))
        for path in files_of(cluster, "/admin/s3/c" + self.bucket):
            replace_with_garbage(path, cluster.path("hidden"))
        cluster.run_larder("rebuild", "--db", cluster.path("index"), "--replicas", "1", "--subvolumes", "2",
                           "--volumes", ",".join(cluster.names()), exit_status=1)
        for path in files_of(cluster, "/admin/s3/c" + self.bucket):
            os.remove(path)
        with racing():  # The listing must be refused from the first moment.
            cluster.start_master()
        self.expect(curl(*ADMIN, everything), 503)
        self.expect(curl(*ADMIN, cluster.master.url + "/other?list"), 200)
