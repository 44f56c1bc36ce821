"""X-Forwarded-For names the client only if it comes from an address in --trusted-proxy.

The client is the rightmost address in the header that is not a trusted proxy. If that entry is malformed, the
client is unknown, and a Deny applies. The bucket's policy lets everyone upload, except from 192.0.2.0/24 and
2001:db8::/32. The addresses in the header are only text; all connections are local.

An anonymous request that is denied gets 403 from the S3 endpoint, and 401 from the native API.
"""
import json
from typing import NamedTuple

from access import Secret
from command_runner import run_command
from harness import BIN, curl, free_port
from masters import MastersTest
from s3 import S3Test, with_endpoint
from s3_stores import ROOT, Guarded, S3Masters, credentials
from shards import ShardsTest
from waiting import wait_for

PROXY = "127.0.0.2"
STRANGER = "127.0.0.3"
TRUST = ["--trusted-proxy", PROXY + ",10.0.0.0/8,fd00::/8,::ffff:172.16.0.0/108"]


class Case(NamedTuple):
    forwarded_for: list  # Each item is the value of one X-Forwarded-For header.
    is_denied: bool
    peer: str = PROXY  # The connection comes from this address.


BASIC_CASES = {
    "a denied client": Case(["192.0.2.1"], is_denied=True),
    "another client": Case(["198.51.100.1"], is_denied=False),
    "a word instead of an address": Case(["unknown"], is_denied=True),
    "a stranger's header is ignored": Case(["192.0.2.1"], peer=STRANGER, is_denied=False),
}
CASES = BASIC_CASES | {
    "without a header, the proxy is the client": Case([], is_denied=False),
    "a stranger's malformed header is ignored": Case(["unknown"], peer=STRANGER, is_denied=False),
    "the rightmost address is denied": Case(["198.51.100.1, 192.0.2.1"], is_denied=True),
    "only an earlier address is denied": Case(["192.0.2.1, 198.51.100.1"], is_denied=False),
    "only an earlier entry is malformed": Case(["nonsense, 198.51.100.1"], is_denied=False),
    # Several headers form one list, in which ports and trusted proxies are skipped.
    "a denied client behind several proxies":
        Case(["198.51.100.1", "192.0.2.1:4711 , 10.1.1.1", "[fd00::1]:80,172.16.0.9"], is_denied=True),
    "another client behind several proxies":
        Case(["192.0.2.1", "198.51.100.1:4711", "::ffff:10.1.1.1"], is_denied=False),
    "a denied IPv4 address in IPv6 notation": Case(["::ffff:192.0.2.1"], is_denied=True),
    "a denied IPv6 address with a port": Case(["[2001:db8::1]:4711"], is_denied=True),
    "just outside the denied IPv6 network": Case(["2001:db9::1"], is_denied=False),
    "all addresses are trusted proxies": Case(["10.1.1.1, 10.2.2.2"], is_denied=False),
    "the last entry is empty": Case(["198.51.100.1,"], is_denied=True),
    "the last entry is a network": Case(["198.51.100.0/24"], is_denied=True),
    "the last entry's port is not a number": Case(["198.51.100.1:http"], is_denied=True),
}


class ProxyTest(S3Test):
    def deny_uploads_from_two_networks(self):
        everyone = {"Principal": "*", "Action": "s3:PutObject",
                    "Resource": f"arn:aws:s3:::{self.bucket.removeprefix('/')}/*"}
        denied = {"IpAddress": {"aws:SourceIp": ["192.0.2.0/24", "2001:db8::/32"]}}
        policy = [{"Effect": "Allow", **everyone}, {"Effect": "Deny", "Condition": denied, **everyone}]
        self.expect(self.s3.put(self.bucket, json.dumps({"Statement": policy}).encode(), policy=""), 204)

    def check_cases(self, master, key, cases):
        """Sends each case to both APIs of the master, as an anonymous upload."""
        s3_url = "http://127.0.0.1:" + master.option("--s3")
        for name, case in cases.items():
            with self.subTest(name, key=key):
                upload = ["-L", "--interface", case.peer, "-X", "PUT", "-d", "v"]
                for value in case.forwarded_for:
                    upload += ["-H", "X-Forwarded-For: " + value]

                s3_response = curl(*upload, s3_url + key)
                native_response = curl(*upload, master.url + key)

                self.expect(s3_response, 403 if case.is_denied else 200)
                self.expect(native_response, 401 if case.is_denied else 201)

    def wait_until_the_client_is_logged(self, masters):
        wait_for("the log names the client",
                 lambda: any("peer=192.0.2.1 event=refused" in master.log_text() for master in masters))


class Followers(ProxyTest, MastersTest):
    cluster_class = S3Masters

    def test_a_follower_passes_the_client_on(self):
        secret = Secret().options
        cluster = self.new_masters(masters=2, volumes=1, volume_options=secret,
                                   master_options=[*credentials(self), *secret, *TRUST, "--overwrite"])
        leader, follower = cluster.leader_and_follower(ROOT)
        self.use_new_bucket(leader, account=ROOT)
        self.deny_uploads_from_two_networks()

        self.check_cases(follower, self.bucket + "/k", BASIC_CASES)
        self.wait_until_the_client_is_logged(cluster.masters)


class Shards(ProxyTest, ShardsTest):
    def test_the_rightmost_untrusted_address_counts_on_every_shard(self):
        secret = Secret().options
        options = [*credentials(self), *secret, *TRUST, "--overwrite"]
        store = self.new_store(Guarded, **with_endpoint(*options, volumes=1, volume_options=secret))
        self.use_new_bucket(store.master, account=ROOT)
        second = store.join([*options, "--s3", str(free_port())])
        self.deny_uploads_from_two_networks()

        # The first shard decides about its own key.
        own_key = store.key_of(store.master, self.bucket + "/k")
        self.check_cases(store.master, own_key, CASES)
        self.wait_until_the_client_is_logged([store.master])

        # The result is the same if the upload goes on to the second shard.
        remote_key = store.key_of(second, self.bucket + "/k")
        self.check_cases(store.master, remote_key, BASIC_CASES)

    def test_an_invalid_proxy_is_refused(self):
        cases = {
            "a host name": "proxy.example",
            "too long an IPv4 prefix": "10.0.0.0/33",
            "a port": "10.0.0.1:80",
            "too long an IPv6 prefix": "::/129",
        }
        for name, value in cases.items():
            with self.subTest(name):
                # This index cannot be created, so the master would also end if it accepted the value.
                refusal = run_command(BIN + "/larder-master", "--db", "/dev/null/index",
                                      "--trusted-proxy", value, exit_status=2)
                self.assertIn(f"--trusted-proxy: '{value}' is not a valid address", refusal.stderr)
