"""Sessions from OpenID Connect tokens on followers, with shards, and beside release 1.3.0.

session() exchanges a token of the mock issuer for a temporary access key, and but(port=...) sends its
requests to another master. A token gets the policies that its groups name, by default "readwrite". key() runs
`larder key` as root at `self.master`. abilities() returns "r" if a session may read the test's object,
followed by "w" if it may write. assert_ended() checks that it may do neither.
"""
import json
import pathlib

from harness import BIN, build_release, free_port, from_release
from issuer import exchange
from masters import MastersTest
from s3 import PART, S3, endpoint_of, text, with_endpoint
from s3_stores import ROOT, Guarded, S3Masters
from sessions import assume_role, policy, put_in_signed_chunks, statement
from shards import ShardsTest
from waiting import wait_for
from web_identity import GRANTS, ConsoleClient, WebIdentityTest

EARLIER = "bcd1197c"  # 1.3.0
EVERYTHING, READING = policy(statement("s3:*", "*")), policy(statement("s3:GetObject", "*"))


class SeveralTest(WebIdentityTest):
    def check_everywhere(self, masters, keys):
        """Each master issues a session, and gets a request for each key from each session."""
        def status(s3, method, key):
            """A follower that learns of a change during the request asks the client to try again."""
            def attempt():
                response = s3.request(method, key, b"value" if method == "PUT" else None)
                return response.status != 503 and response.status
            return wait_for("the master decides", attempt)

        def everywhere(sessions):
            return [session.but(port=endpoint_of(master).port) for session in sessions for master in masters]

        def statuses(sessions):
            """Returns the set of statuses of the PUTs, and that of the GETs, over all masters and keys."""
            return [{status(session, method, key) for session in everywhere(sessions) for key in keys}
                    for method in ("PUT", "GET")]

        # Every master accepts the sessions that the others have issued.
        self.key("policy", "set", "team", "-", data=EVERYTHING)
        sessions = [self.session(master, groups=["team"]) for master in masters]
        sessions.append(ConsoleClient(masters[-1], self.secret, self.issuer).sign_in())
        self.assertEqual(statuses(sessions), [{200}, {200}])
        self.assertEqual(statuses([self.session(groups=["team"], policy=READING)]), [{403}, {200}])

        # One session uploads in every way through another master.
        session = everywhere(sessions[:1])[-1]
        for key in keys:
            self.ok(session.put(key, PART))
            self.assertEqual(self.ok(session.get(key, expires=600)).body, PART)
            self.ok(put_in_signed_chunks(session, key, b"chunks"))
            upload = text(self.ok(session.post(key, uploads="")), "UploadId")
            self.ok(session.put(key, b"part", uploadId=upload, partNumber=1))
            self.ok(session.complete(key, upload, [b"part"]))
            self.assert_object(key, b"part")

        # A changed policy, and `end-sessions` at any master, take effect everywhere.
        self.key("policy", "set", "team", "-", data=READING)
        self.assertEqual(statuses(sessions), [{403}, {200}])
        for self.master in masters:
            self.key("end-sessions")
            self.assertEqual(statuses(sessions), [{403}, {403}])
            sessions = [self.session(master, groups=["team"]) for master in masters]
            self.assertEqual(statuses(sessions), [{403}, {200}])
        return sessions

    def setUp(self):
        super().setUp()
        self.issuer.person["groups"] = ["team"]  # This person signs in through ConsoleClient.


class SeveralMasters(SeveralTest, MastersTest):
    cluster_class = S3Masters

    def test_followers_and_a_failover(self):
        cluster = self.new_masters(masters=2, **self.options("--oidc-policies", "team"))
        follower = cluster.only_follower()
        leader, = set(cluster.masters) - {follower}
        self.store_sample_object(leader)
        session = self.check_everywhere([leader, follower], [self.object])[0]
        leader.stop()
        wait_for("the new leader accepts writes",
                 lambda: endpoint_of(follower, account=ROOT).put(self.object, b"value").status == 200)
        # The session survives the failover. check_everywhere() has left its policy read-only.
        self.assertEqual(self.abilities(session.but(port=endpoint_of(follower).port)), "r")


class SeveralShards(SeveralTest, ShardsTest):
    def test_every_shard(self):
        options = self.options("--oidc-policies", "team")
        shared = options.pop("master_options")
        store = self.new_store(Guarded, **with_endpoint(*shared, **options))
        store.join([*shared, "--s3", str(free_port())])
        self.store_sample_object(store.master)
        # This picks one key from each shard.
        keys = {store.owner(key): key for key in (f"{self.bucket}/{number}" for number in range(30))}
        self.assertEqual(len(keys), 2)
        self.check_everywhere(store.shards, list(keys.values()))


class EarlierRelease(WebIdentityTest):
    def run_release(self, programs, *oidc_options):
        self.master.stop()
        self.master.argv = from_release(programs, self.cluster.new_master(
            ["--s3", str(self.s3.port), *self.security, *oidc_options]).argv)
        self.cluster.start_master()

    def test_it_refuses_sessions_and_preserves_the_access_keys(self):
        earlier = build_release(EARLIER)
        self.start_sso_store(*GRANTS)
        session = self.session()
        self.key("policy", "set", "team", "-", data=READING)
        self.key("add", "ann", "--policy", "team", "--import-secret", "-", data="the-secret-of-ann")
        ann, listed = S3(self.s3.port, ("ann", "the-secret-of-ann")), self.key("list", "--json")
        policies = self.key("policy", "list", "--json")
        self.assertEqual(sorted(key["access_key"] for key in json.loads(listed)), ["ann", "root"])

        # The earlier release refuses the session, and its edits keep what it does not know.
        self.run_release(earlier)
        self.assert_ended(session)
        self.assertEqual(self.abilities(ann), "r")
        self.assertEqual(self.key("list", "--json", programs=earlier), listed)
        self.key("add", "later", programs=earlier)
        self.key("remove", "later", programs=earlier)

        self.run_release(BIN, *self.issuer.options(*GRANTS))
        self.assertEqual((self.abilities(session), self.abilities(ann)), ("rw", "r"))
        self.assertEqual((self.key("list", "--json"), self.key("policy", "list", "--json")),
                         (listed, policies))

    def observe(self):
        """Returns the results of various STS requests, and the listings of access keys and policies."""
        anonymous = S3(self.s3.port)
        responses = [exchange(self.s3.port, self.token()), assume_role(anonymous), anonymous.post("/", b"other"),
                     assume_role(self.s3, Action="AssumeRoleWithWebIdentity"), assume_role(self.s3, RoleArn="x" * 16384),
                     assume_role(self.s3, WebIdentityToken="x"), assume_role(self.s3)]
        return ([(response.status, text(response, "Error/Code") or text(response, "Code"))
                 for response in responses],
                self.key("list", "--json"), self.key("policy", "list", "--json"))

    def has_libjose(self):
        """Returns whether the master has loaded the library that verifies tokens."""
        return "libjose" in pathlib.Path(f"/proc/{self.master.pid}/maps").read_text()

    def test_a_store_without_an_issuer_behaves_as_in_the_earlier_release(self):
        earlier = build_release(EARLIER)
        self.cluster = self.new_cluster(**with_endpoint(*self.security, volumes=1,
                                                        volume_options=self.secret.options))
        self.store_sample_object(self.cluster.master)
        observed = self.observe()
        self.assertFalse(self.has_libjose())
        self.expect(ConsoleClient(self.master, self.secret, None).request("GET", "/admin/oidc"), 404)

        self.run_release(earlier)
        self.assertEqual(observed, self.observe())
        self.run_release(BIN, *self.issuer.options(*GRANTS))
        self.session()
        self.assertTrue(self.has_libjose())
