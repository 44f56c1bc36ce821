"""X-Forwarded-For names the client only if it comes from an address in --trusted-proxy.

The client is the rightmost address in the header that is not a trusted proxy. If that entry is malformed, the
client is unknown, and a Deny applies. The bucket's policy lets everyone upload, except from 192.0.2.0/24 and
2001:db8::/32. The addresses in the header are only text; all connections are local.

An anonymous request that is denied gets 403 from the S3 endpoint, and 401 from the native API.
"""
import json

from access import Secret
from command_runner import run_command
from harness import BIN, curl, free_port
from masters import MastersTest
from s3 import S3Test, with_endpoint
from s3_stores import ROOT, Guarded, S3Masters, credentials
from shards import ShardsTest
from waiting import wait_for

PROXY, STRANGER = "127.0.0.2", "127.0.0.3"
TRUST = ["--trusted-proxy", PROXY + ",10.0.0.0/8,fd00::/8,::ffff:172.16.0.0/108"]
# Each case has the peer, the values of its X-Forwarded-For headers, and whether the upload is denied.
BASIC_CASES = [
    (PROXY, ["192.0.2.1"], True),
    (PROXY, ["198.51.100.1"], False),
    (PROXY, ["unknown"], True),
    (STRANGER, ["192.0.2.1"], False),  # An untrusted peer's header is ignored.
]
CASES = BASIC_CASES + [
    (PROXY, [], False),  # The proxy itself is the client.
    (STRANGER, ["unknown"], False),
    (PROXY, ["198.51.100.1, 192.0.2.1"], True),  # The rightmost address counts.
    (PROXY, ["192.0.2.1, 198.51.100.1"], False),
    (PROXY, ["nonsense, 198.51.100.1"], False),  # What precedes the client does not matter.
    # Several headers form one list, in which ports and trusted proxies are skipped.
    (PROXY, ["198.51.100.1", "192.0.2.1:4711 , 10.1.1.1", "[fd00::1]:80,172.16.0.9"], True),
    (PROXY, ["192.0.2.1", "198.51.100.1:4711", "::ffff:10.1.1.1"], False),
    (PROXY, ["::ffff:192.0.2.1"], True),  # This is an IPv4 address in IPv6 notation.
    (PROXY, ["[2001:db8::1]:4711"], True),
    (PROXY, ["2001:db9::1"], False),  # This is just outside the denied network.
    (PROXY, ["10.1.1.1, 10.2.2.2"], False),  # All addresses are trusted proxies.
    # The last entry is malformed: it is empty, is a network, or has a port that is not a number.
    (PROXY, ["198.51.100.1,"], True),
    (PROXY, ["198.51.100.0/24"], True),
    (PROXY, ["198.51.100.1:http"], True),
]


class ProxyTest(S3Test):
    def check_cases(self, master, key, cases):
        everyone = {"Principal": "*", "Action": "s3:PutObject",
                    "Resource": f"arn:aws:s3:::{self.bucket[1:]}/*"}
        denied = {"IpAddress": {"aws:SourceIp": ["192.0.2.0/24", "2001:db8::/32"]}}
        policy = [{"Effect": "Allow", **everyone}, {"Effect": "Deny", "Condition": denied, **everyone}]
        self.expect(self.s3.put(self.bucket, json.dumps({"Statement": policy}).encode(), policy=""), 204)

        s3_url = "http://127.0.0.1:" + master.option("--s3")
        for peer, values, is_denied in cases:
            headers = [word for value in values for word in ("-H", "X-Forwarded-For: " + value)]
            for url, success, refusal in ((s3_url, 200, 403), (master.url, 201, 401)):
                with self.subTest(peer=peer, values=values, url=url):
                    response = curl("-L", "--interface", peer, *headers, "-X", "PUT", "-d", "v", url + key)
                    self.expect(response, refusal if is_denied else success)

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
        self.check_cases(follower, self.bucket + "/k", BASIC_CASES)
        self.wait_until_the_client_is_logged(cluster.masters)


class Shards(ProxyTest, ShardsTest):
    def test_the_rightmost_untrusted_address_counts_on_every_shard(self):
        secret = Secret().options
        options = [*credentials(self), *secret, *TRUST, "--overwrite"]
        store = self.new_store(Guarded, **with_endpoint(*options, volumes=1, volume_options=secret))
        self.use_new_bucket(store.master, account=ROOT)
        second = store.join([*options, "--s3", str(free_port())])
        self.check_cases(store.master, store.key_of(store.master, self.bucket + "/k"), CASES)
        self.wait_until_the_client_is_logged([store.master])
        self.check_cases(store.master, store.key_of(second, self.bucket + "/k"), BASIC_CASES)

    def test_an_invalid_proxy_is_refused(self):
        for text in ("proxy.example", "10.0.0.0/33", "10.0.0.1:80", "::/129"):
            refusal = run_command(BIN + "/larder-master", "--db", "/dev/null/index", "--trusted-proxy", text,
                                  exit_status=2)
            self.assertIn(f"--trusted-proxy: '{text}' is not a valid address", refusal.stderr)
