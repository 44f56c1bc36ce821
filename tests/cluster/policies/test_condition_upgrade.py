"""A policy with a newer condition key is refused until every master can read that condition key.

One master of a cluster, or one shard, runs an earlier release at first, and is then upgraded. The rule
applies both to bucket policies and to the policies of access keys.
"""
import collections
import itertools
import json

from access import Secret, file_with
from harness import build_release, fetch, free_port, from_release
from imported_users import policy, statement
from masters import MastersTest
from s3 import S3Test, endpoint_of, with_endpoint
from s3_stores import ROOT, Guarded, S3Masters, basic
from shards import ShardsTest
from timing import racing
from waiting import wait_for, wait_for_log

Release = collections.namedtuple("Release", "version commit unknown_condition")
RELEASE_1_3 = Release(version="1.3.0", commit="bcd1197c",
                      unknown_condition={"StringEquals": {"aws:PrincipalType": "Anonymous"}})
RELEASE_1_4 = Release(version="1.4.0", commit="7081097b",
                      unknown_condition={"Null": {"s3:if-match": "false"}})


def access_options():
    """Returns the options of a master that has the access key ROOT, and those of its volume servers."""
    secret = Secret().options
    return ["--credentials", file_with("%s %s keys\n" % ROOT), *secret], secret


def restart(master, argv):
    master.stop()
    master.argv = argv
    master.start()


def add_user_policy(master, name, condition):
    """Tries to store a policy for access keys that has this condition, and returns the response."""
    document = policy(statement("Deny", "*", Condition=condition))
    request = {"action": "add", "policy": name, "document": json.dumps(document)}
    return fetch("POST", master.url + "/admin/accounts", json.dumps(request).encode(), basic(ROOT),
                 follow=True)


class ConditionTest(S3Test):
    def put_bucket_policy(self, condition):
        objects = self.bucket.removeprefix("/") + "/*"
        deny = statement("Deny", "*", objects, Principal={"AWS": ["*"]}, Condition=condition)
        return self.s3.put(self.bucket, json.dumps(policy(deny)).encode(), policy="")

    def check_refused_until_upgrade(self, release, *, master, other, key, before_attempt=lambda: None):
        """Sends the policies to `master`, while `other` runs the earlier release, and again after its
        upgrade. `other` must serve `key` in both phases."""
        condition = release.unknown_condition
        advice = b"after " + release.version.encode()  # The refusal says which releases are needed.
        current_argv = other.argv
        restart(other, from_release(build_release(release.commit), current_argv))
        other_s3 = endpoint_of(other, account=ROOT)
        wait_for("the earlier release serves", lambda: other_s3.put(key, b"v").status == 200)

        # The leader learns of the earlier release from its next announcement, and then refuses the condition.
        # An attempt before that may store its policy, so each attempt uses a new name.
        numbers = itertools.count()

        def is_refused():
            before_attempt()
            response = add_user_policy(master, f"unused{next(numbers)}", condition)
            return advice in response.body

        wait_for("the earlier release is noticed", is_refused, every=0.2)
        refusal = self.expect(self.put_bucket_policy(condition), 501)
        self.assertIn(advice, refusal.body)
        self.ok(other_s3.get(key))

        # After the upgrade, both kinds of policies may have the condition.
        restart(other, current_argv)
        wait_for("the policy is accepted", lambda: self.put_bucket_policy(condition).status == 204)
        wait_for("the upgraded master serves", lambda: other_s3.get(key).status == 200)
        self.ok(add_user_policy(master, "unsigned", condition))


class Followers(ConditionTest, MastersTest):
    cluster_class = S3Masters

    def check_with_follower_of(self, release):
        master_options, volume_options = access_options()
        cluster = self.new_masters(masters=2, volumes=1, master_options=master_options,
                                   volume_options=volume_options)
        leader, follower = cluster.leader_and_follower(ROOT)
        self.use_new_bucket(leader, account=ROOT)

        def current_release_leads():
            # Only a leader reports that the key is missing. A follower would redirect the request.
            response = fetch("DELETE", leader.url + "/k?redirect", headers=basic(ROOT), follow=False)
            return response.status == 404

        def keep_follower_from_leading():
            """A leader of the earlier release would refuse the policy itself, without the advice."""
            actual_leader, _ = cluster.leader_and_follower(ROOT)
            if actual_leader is follower:
                follower.stop()
                wait_for("the current release leads", current_release_leads)
                follower.start()
                cluster.wait_master_ready()

        self.check_refused_until_upgrade(release, master=leader, other=follower, key=self.bucket + "/k",
                                         before_attempt=keep_follower_from_leading)

    def test_a_new_condition_waits_for_a_follower_of_release_1_3(self):
        self.check_with_follower_of(RELEASE_1_3)

    def test_a_new_condition_waits_for_a_follower_of_release_1_4(self):
        self.check_with_follower_of(RELEASE_1_4)


class Shards(ConditionTest, ShardsTest):
    def check_with_shard_of(self, release):
        master_options, volume_options = access_options()
        store = self.new_store(Guarded,
                               **with_endpoint(*master_options, volumes=1, volume_options=volume_options))
        self.use_new_bucket(store.master, account=ROOT)
        second = store.join([*master_options, "--s3", str(free_port())])
        self.check_refused_until_upgrade(release, master=store.master, other=second,
                                         key=store.key_of(second, self.bucket + "/k"))

        # Once such a policy exists, a shard of the earlier release cannot join.
        late = store.new_shard(master_options)
        late.argv = from_release(build_release(release.commit), late.argv)
        with racing():  # The harness must not wait for a shard that will never join.
            late.start(wait=False)
        wait_for_log(late, release.version + " cannot read")

    def test_a_new_condition_waits_for_a_shard_of_release_1_3(self):
        self.check_with_shard_of(RELEASE_1_3)

    def test_a_new_condition_waits_for_a_shard_of_release_1_4(self):
        self.check_with_shard_of(RELEASE_1_4)
