"""Sessions from OpenID Connect tokens on followers and with shards, and a store without an issuer.

session() exchanges a token of the mock issuer for a temporary access key, and but(port=...) sends its
requests to another master. A token gets the policies that its groups name, by default "readwrite". key() runs
`larder key` as root at `self.master`. abilities() returns "r" if a session may read the test's object,
followed by "w" if it may write. assert_ended() checks that it may do neither.
"""
import itertools
import pathlib

from harness import free_port
from masters import MastersTest
from s3 import PART, endpoint_of, text, with_endpoint
from s3_stores import ROOT, Guarded, S3Masters
from sessions import policy, put_in_signed_chunks, statement
from shards import ShardsTest
from waiting import wait_for
from web_identity import GRANTS, ConsoleClient, WebIdentityTest

EVERYTHING = policy(statement("s3:*", "*"))
READING = policy(statement("s3:GetObject", "*"))


class TwoMastersTest(WebIdentityTest):
    def setUp(self):
        super().setUp()
        self.issuer.person["groups"] = ["team"]  # This person signs in through ConsoleClient.

    def check_everywhere(self, masters, keys):
        """Checks that all masters treat each other's sessions alike, for each of the keys. Returns one
        session from each master, which may only read."""
        def status(client, method, key):
            """A follower that learns of a change during the request asks the client to try again."""
            def attempt():
                response = client.request(method, key, b"value" if method == "PUT" else None)
                return response.status != 503 and response.status
            return wait_for("the master decides", attempt)

        def assert_statuses(sessions, put, get):
            """Sends a PUT and a GET from each session, to each master, for each key."""
            for method, expected in (("PUT", put), ("GET", get)):
                for session, master, key in itertools.product(sessions, masters, keys):
                    client = session.but(port=endpoint_of(master).port)
                    self.assertEqual(status(client, method, key), expected, f"{method} {master.url}{key}")

        # Every master accepts the sessions that the others have issued, through STS or for the console.
        self.key("policy", "set", "team", "-", data=EVERYTHING)
        sessions = [self.session(master, groups=["team"]) for master in masters]
        sessions.append(ConsoleClient(masters[-1], self.secret, self.issuer).sign_in())
        assert_statuses(sessions, put=200, get=200)

        # Every master applies a session's own policy.
        assert_statuses([self.session(groups=["team"], policy=READING)], put=403, get=200)

        # The first master's session uploads in every way through the last master.
        session = sessions[0].but(port=endpoint_of(masters[-1]).port)
        for key in keys:
            self.ok(session.put(key, PART))
            self.assertEqual(self.ok(session.get(key, expires=600)).body, PART)
            self.ok(put_in_signed_chunks(session, key, b"chunks"))
            upload = text(self.ok(session.post(key, uploads="")), "UploadId")
            self.ok(session.put(key, b"part", uploadId=upload, partNumber=1))
            self.ok(session.complete(key, upload, [b"part"]))
            self.assert_object(key, b"part")

        # A changed policy takes effect everywhere.
        self.key("policy", "set", "team", "-", data=READING)
        assert_statuses(sessions, put=403, get=200)

        # So does `end-sessions` at any master, and later sessions work.
        for master in masters:
            self.master = master  # key() sends its command there.
            self.key("end-sessions")
            assert_statuses(sessions, put=403, get=403)
            sessions = [self.session(issuing, groups=["team"]) for issuing in masters]
            assert_statuses(sessions, put=403, get=200)
        return sessions


class SeveralMasters(TwoMastersTest, MastersTest):
    cluster_class = S3Masters

    def test_a_session_works_on_a_follower_and_survives_a_failover(self):
        cluster = self.new_masters(masters=2, **self.options("--oidc-policies", "team"))
        follower = cluster.only_follower()
        [leader] = set(cluster.masters) - {follower}
        self.store_sample_object(leader)
        session = self.check_everywhere([leader, follower], [self.object])[0]
        leader.stop()
        wait_for("the new leader accepts writes",
                 lambda: endpoint_of(follower, account=ROOT).put(self.object, b"value").status == 200)
        # The session survives the failover. check_everywhere() has left its policy read-only.
        self.assertEqual(self.abilities(session.but(port=endpoint_of(follower).port)), "r")


class SeveralShards(TwoMastersTest, ShardsTest):
    def test_a_session_works_on_every_shard(self):
        options = self.options("--oidc-policies", "team")
        shared = options.pop("master_options")
        store = self.new_store(Guarded, **with_endpoint(*shared, **options))
        store.join([*shared, "--s3", str(free_port())])
        self.store_sample_object(store.master)
        # This picks one key from each shard.
        keys = {store.owner(key): key for key in (f"{self.bucket}/{number}" for number in range(30))}
        self.assertEqual(len(keys), 2)
        self.check_everywhere(store.shards, list(keys.values()))


class Library(WebIdentityTest):
    def has_libjose(self):
        """Returns whether the master has loaded the library that verifies tokens."""
        return "libjose" in pathlib.Path(f"/proc/{self.master.pid}/maps").read_text()

    def test_only_a_master_with_an_issuer_loads_libjose(self):
        self.cluster = self.new_cluster(**with_endpoint(*self.security, volumes=1,
                                                        volume_options=self.secret.options))
        self.store_sample_object(self.cluster.master)
        self.sts_refused(self.exchange(self.token()), 403, "AccessDenied")
        self.assertFalse(self.has_libjose())
        console = ConsoleClient(self.master, self.secret, issuer=None)
        self.expect(console.request("GET", "/admin/oidc"), 404)

        # With an issuer, the library is loaded, so has_libjose() can detect it.
        self.restart(*self.issuer.options(*GRANTS))
        self.session()
        self.assertTrue(self.has_libjose())
