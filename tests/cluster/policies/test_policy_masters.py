"""Bucket policies on followers, across shards, on a restored index, and in a store without credentials.

In a cluster, a follower passes changes on to the leader. With shards, each master has a part of the keys, and
key_of() returns a key of the given master. An anonymous request that is denied gets 403 from the S3 endpoint,
and 401 from the native API. A successful PUT gets 200 from the S3 endpoint, and 201 from the native API.
"""
import json
import os
import shutil

from access import Secret, file_with
from corruption import replace_with_garbage
from harness import curl, free_port
from masters import MastersTest
from s3 import S3Test, endpoint_of, files_of, with_endpoint
from s3_stores import ROOT, Guarded, S3Masters, credentials
from shards import ShardsTest
from timing import racing
from tool_cases import BackupTest, rebuild_arguments
from waiting import wait_for

AS_ROOT = ("-u", ":".join(ROOT))  # options of curl
RESTRICT_PUBLIC_BUCKETS = (b"<PublicAccessBlockConfiguration><RestrictPublicBuckets>true"
                           b"</RestrictPublicBuckets></PublicAccessBlockConfiguration>")


class PolicyTest(S3Test):
    def put_policy(self, effect, action, **more):
        statement = {"Effect": effect, "Principal": "*", "Action": action,
                     "Resource": "arn:aws:s3:::%s/*" % self.bucket.removeprefix("/"), **more}
        return self.s3.put(self.bucket, json.dumps({"Statement": statement}).encode(), policy="")

    def assert_address_of_client_decides(self, master, key):
        """Allows anonymous uploads only from 127.0.0.2, and tries both APIs from two addresses.

        The masters connect to each other from 127.0.0.1, so a lost address would be noticed.
        """
        condition = {"IpAddress": {"aws:SourceIp": "127.0.0.2"}}
        self.expect(self.put_policy("Allow", "s3:PutObject", Condition=condition), 204)
        s3_url = "http://127.0.0.1:" + master.option("--s3")

        def upload(url, client_address):
            self.expect(self.s3.delete(key), 204)  # The native API would not replace an object.
            return curl("-L", "--interface", client_address, "-X", "PUT", "-d", "v", url + key)

        self.expect(upload(s3_url, client_address="127.0.0.2"), 200)
        self.expect(upload(s3_url, client_address="127.0.0.1"), 403)
        self.expect(upload(master.url, client_address="127.0.0.2"), 201)
        self.expect(upload(master.url, client_address="127.0.0.1"), 401)


class Followers(PolicyTest, MastersTest):
    cluster_class = S3Masters

    def start_cluster(self):
        """Makes `self.s3` root's client of the leader, creates the bucket, and returns the follower."""
        secret = Secret().options
        cluster = self.new_masters(masters=2, volumes=1, master_options=credentials(self) + secret,
                                   volume_options=secret)
        leader, follower = cluster.leader_and_follower(ROOT)
        self.use_new_bucket(leader, account=ROOT)
        return follower

    def test_an_upload_through_a_follower_keeps_its_clients_address(self):
        follower = self.start_cluster()

        self.assert_address_of_client_decides(follower, self.bucket + "/k")

    def test_each_change_of_the_policy_applies_at_a_follower_at_once(self):
        follower = self.start_cluster()
        anonymous = endpoint_of(follower)
        key = self.bucket + "/k"
        self.ok(self.s3.put(key, b"v"))

        for _ in range(3):
            self.expect(self.put_policy("Allow", "s3:GetObject"), 204)
            self.ok(anonymous.get(key))
            self.expect(curl("-L", follower.url + key), 200)

            self.expect(self.put_policy("Deny", "s3:*"), 204)
            # The follower must refuse these itself. A redirect would carry a ticket, which is a signature
            # with which the leader would accept the request. ?stale asks for a read that may be outdated,
            # and ?avoid reports a missing replica, for which a follower normally redirects to the leader.
            self.expect(curl(*AS_ROOT, "-X", "DELETE", follower.url + key + "?stale"), 403)
            self.expect(curl(follower.url + key + "?avoid=x"), 401)
            self.assert_s3_error(anonymous.get(key), 403, "AccessDenied")


class Shards(PolicyTest, ShardsTest):
    """The store has two shards, and `self.keys` has a key of each. `self.s3` is root's client."""

    def setUp(self):
        secret = Secret().options
        options = credentials(self) + secret
        self.store = self.new_store(Guarded, **with_endpoint(*options, volumes=1, volume_options=secret))
        self.use_new_bucket(self.store.master, account=ROOT)
        self.store.join([*options, "--s3", str(free_port())])
        self.keys = [self.store.key_of(shard, self.bucket + "/k") for shard in self.store.shards]

    def test_an_upload_keeps_its_clients_address_on_every_shard(self):
        for key in self.keys:
            self.assert_address_of_client_decides(self.store.master, key)

    def test_every_shard_obeys_the_acl_of_an_object(self):
        # The bucket has a policy, which says nothing about reads.
        condition = {"IpAddress": {"aws:SourceIp": "127.0.0.2"}}
        self.expect(self.put_policy("Allow", "s3:PutObject", Condition=condition), 204)
        anonymous_clients = [endpoint_of(shard) for shard in self.store.shards]

        for key in self.keys:
            self.ok(self.s3.put(key, b"v"))

            self.ok(self.s3.put(key, fields={"x-amz-acl": "public-read"}, acl=""))
            for client in anonymous_clients:
                self.expect(client.get(key), 200)

            self.ok(self.s3.put(key, fields={"x-amz-acl": "private"}, acl=""))
            for client in anonymous_clients:
                self.expect(client.get(key), 403)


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

        # The index is restored, and the master now requires credentials. `self.s3` remains anonymous.
        backup, _ = self.backup(cluster)
        self.lose_index(cluster)
        self.restore(cluster, backup)
        cluster.master.argv += credentials(self)
        cluster.start_master(ready=False)

        # Until the restored index is reconciled, only signed requests can read the object.
        root = endpoint_of(cluster.master, account=ROOT)
        wait_for("a signed read works", lambda: root.get(key).status == 200)
        self.assert_s3_error(self.s3.get(key), 403, "AccessDenied")
        self.expect(curl(cluster.master.url + key), 401)

    def store_with_anonymous_readers(self):
        credentials_file = file_with("%s %s admin\nanonymous - read\n" % ROOT)
        return self.start_s3_store("--credentials", credentials_file, account=ROOT, volumes=1)

    def test_a_bucket_that_blocks_public_access_ends_anonymous_listings_of_the_store(self):
        cluster = self.store_with_anonymous_readers()
        list_everything = cluster.master.url + "/?list"
        self.expect(curl(list_everything), 200)

        self.ok(self.s3.put(self.bucket, RESTRICT_PUBLIC_BUCKETS, publicAccessBlock=""))

        self.expect(curl(list_everything), 401)
        self.expect(curl(*AS_ROOT, list_everything), 200)

    def test_a_bucket_with_unreadable_settings_ends_all_listings_of_the_store(self):
        """Those settings might contain a Deny."""
        cluster = self.store_with_anonymous_readers()
        self.ok(self.s3.put(self.bucket, RESTRICT_PUBLIC_BUCKETS, publicAccessBlock=""))
        settings_key = "/admin/s3/c" + self.bucket  # This internal object has the bucket's settings.
        cluster.settle()

        # The rebuild learns that the bucket has settings, but cannot read them. Their file is then lost.
        cluster.master.stop()
        shutil.rmtree(cluster.path("index"))
        for path in files_of(cluster, settings_key):
            replace_with_garbage(path, cluster.path("hidden"))
        cluster.run_larder(*rebuild_arguments(cluster), exit_status=1)
        for path in files_of(cluster, settings_key):
            os.remove(path)
        with racing():  # The listing must be refused from the first moment.
            cluster.start_master()

        self.expect(curl(*AS_ROOT, cluster.master.url + "/?list"), 503)
        self.expect(curl(*AS_ROOT, cluster.master.url + "/other?list"), 200)  # This excludes the bucket.
