"""`larder --proxy`: every request goes through the proxy, and failures name the proxy.

Proxy is a local HTTP and SOCKS proxy that records its requests in `seen`. Its ports() are the ports to which
it was asked to connect. HIDDEN is a host name that only this proxy resolves.
"""
import os
import unittest
from unittest import mock

from access import Secret, file_with
from certificates import Authority
from console import Console
from harness import ClusterTest, free_port
from proxy import HIDDEN, Proxy

CA = Authority()
TLS = CA.options(names="IP:127.0.0.1,DNS:" + HIDDEN)
SECRET = Secret()
ACCOUNTS = ["--credentials", file_with("root pw admin\n")]
LOGIN = {"LARDER_ACCESS_KEY": "root", "LARDER_SECRET_KEY": "pw", "LARDER_SECRET_FILE": SECRET.path}
STANDARD_VARIABLES = ["http_proxy", "https_proxy", "all_proxy", "HTTP_PROXY", "HTTPS_PROXY", "ALL_PROXY"]
PASSWORD = "sesame"
UNUSED_PROXY = f"http://alice:{PASSWORD}@127.0.0.1:1"  # No command connects to it.


class Common:
    """Tests that run against a store with and without TLS. The commands get the variables in LOGIN and in
    the subclass's ENV, and none of this machine's proxy variables."""

    def setUp(self):
        super().setUp()
        clean = {name: value for name, value in os.environ.items() if not name.lower().endswith("_proxy")}
        self.enterContext(mock.patch.dict(os.environ, {**clean, **LOGIN, **self.ENV}, clear=True))
        self.hidden_url = self.cluster.url.replace("127.0.0.1", HIDDEN)

    def start_proxy(self, login=None):
        return self.enterContext(Proxy(login))

    def run_discreetly(self, *args, **options):
        """Runs a command, and checks that it does not reveal the proxy's password."""
        finished = self.cluster.run_larder(*args, **options)
        self.assertNotIn(PASSWORD, finished.output)
        return finished

    def assert_blames(self, proxy_address, message):
        """Checks that a message points to the proxy, and does not advise starting a server."""
        self.assertIn("Check the proxy at " + proxy_address, message)
        self.assertNotIn("Start", message)

    def test_objects_travel_through_each_kind_of_proxy(self):
        # With socks5 and socks4, the client resolves the host name, so these cannot use the hidden URL.
        master_by_scheme = {
            "": self.hidden_url,
            "HTTP://": self.hidden_url,
            "socks5://": self.cluster.url,
            "socks5h://": self.hidden_url,
            "socks4://": self.cluster.url,
            "socks4a://": self.hidden_url,
        }
        for scheme, master in master_by_scheme.items():
            with self.subTest(scheme):
                proxy = self.start_proxy()
                untidy_url = f" {scheme}{proxy.address}/ "  # The spaces and the slash must be ignored.
                options = ["--proxy", untidy_url, "-m", master]
                key = self.key() + "/../a%20b"  # This must be neither normalized nor decoded on its way.
                content = os.urandom(1 << 20)

                self.run_discreetly("put", "--raw", key, *options, data=content)
                download = self.run_discreetly(*options, "get", "--raw", key)

                self.assertTrue(download.stdout_bytes == content)
                self.assertEqual(proxy.ports(), {self.cluster.port, self.cluster.volumes[0].port})
                self.run_discreetly("rm", "--raw", key, *options)

    def test_maintenance_commands_reach_the_volumes_through_the_proxy_despite_no_proxy(self):
        key = self.key()
        self.run_discreetly("put", key, data=b"value")

        for command in (["stat", key], ["status"], ["verify", "--deep"], ["scrub"]):
            with self.subTest(command):
                proxy = self.start_proxy()
                self.run_discreetly(*command, variables={"LARDER_PROXY": proxy.address, "no_proxy": "*"})
                self.assertIn(self.cluster.volumes[0].port, proxy.ports())

    def test_backup_uses_the_proxy(self):
        self.run_discreetly("put", self.key(), data=b"value")
        proxy = self.start_proxy()

        self.run_discreetly("backup", self.cluster.path("backup"), "-m", self.hidden_url,
                            "--proxy", proxy.address)

        self.assertIn(self.cluster.port, proxy.ports())

    def test_rebuild_uses_the_proxy(self):
        cluster = self.new_cluster(**self.OPTIONS)
        proxy = self.start_proxy()
        self.run_discreetly("put", "key", "-m", cluster.url, data=b"value")
        cluster.master.stop()

        self.run_discreetly("rebuild", "--db", cluster.path("rebuilt"), "-v", cluster.names()[0],
                            "--replicas", "1", "--subvolumes", "1", "--proxy", proxy.address)

        self.assertEqual(proxy.ports(), {cluster.volumes[0].port})

    def test_the_console_uses_the_proxy(self):
        proxy = self.start_proxy()

        with Console(self.cluster, "-m", self.hidden_url, "--proxy", proxy.address) as console:
            console.wait_for_text(self.cluster.names()[0])

    def test_a_proxy_with_a_login_accepts_only_the_right_password(self):
        proxy = self.start_proxy(login=f"alice:{PASSWORD}@:/")
        encoded_password = PASSWORD + "%40%3A%2F"

        for scheme in ("http", "socks5h"):
            with self.subTest(scheme):
                right_url = f"{scheme}://alice:{encoded_password}@{proxy.address}"
                self.run_discreetly("ls", "--proxy", right_url, "-m", self.hidden_url)

                wrong_url = f"{scheme}://alice:{PASSWORD}-wrong@{proxy.address}"
                refusal = self.run_discreetly("ls", "--proxy", wrong_url, exit_status=1)
                self.assert_blames(proxy.address, refusal.stderr)

        without_password = self.run_discreetly("ls", "--proxy", proxy.address, exit_status=1)
        self.assertIn("407", without_password.stderr)

    def test_a_proxy_that_is_down_is_blamed(self):
        address = f"127.0.0.1:{free_port()}"
        option = f"--proxy=alice:{PASSWORD}@{address}"

        refusal = self.run_discreetly("ls", option, exit_status=1)
        self.assert_blames(address, refusal.stderr)

        refusal = self.run_discreetly("rebuild", option, "--db", self.cluster.path("unused"),
                                      "-v", self.cluster.names()[0], exit_status=1)
        self.assert_blames(address, refusal.stderr)

    def test_a_proxy_that_refuses_the_master_is_blamed(self):
        proxy = self.start_proxy()
        proxy.forbidden_ports.add(self.cluster.port)

        refusal = self.run_discreetly("ls", "--proxy", proxy.address, exit_status=1)

        self.assert_blames(proxy.address, refusal.stderr)
        self.assertIn("403", refusal.stderr)

    def test_a_master_that_is_down_is_skipped(self):
        proxy = self.start_proxy()
        down = f"127.0.0.1:{free_port()}"

        self.run_discreetly("ls", "--proxy", proxy.address, "-m", f"{down},{self.hidden_url}")

    def test_the_master_relays_if_the_proxy_refuses_the_volume(self):
        proxy = self.start_proxy()
        proxy.forbidden_ports.add(self.cluster.volumes[0].port)
        key = self.key()
        self.run_discreetly("put", key, data=b"value")

        download = self.run_discreetly("get", key, "--proxy", proxy.address)

        self.assertEqual(download.stdout, "value")

    def test_standard_variables_are_ignored(self):
        proxy = self.start_proxy()
        variables = dict.fromkeys(STANDARD_VARIABLES, proxy.address)

        self.run_discreetly("ls", variables=variables)

        # An empty value turns larder's own setting off, and does not bring the standard variables back.
        self.run_discreetly("ls", variables={**variables, "LARDER_PROXY": ""})
        self.run_discreetly("ls", "--proxy", "", variables={**variables, "LARDER_PROXY": proxy.address})
        self.run_discreetly("--proxy=", "ls", variables={**variables, "LARDER_PROXY": proxy.address})
        self.assertEqual(proxy.seen, [])


class TlsTest(Common, ClusterTest):
    OPTIONS = {"volumes": 1, "subvolumes": 1, "volume_options": SECRET.options + TLS,
               "master_options": SECRET.options + ACCOUNTS + TLS}
    ENV = {"LARDER_TLS_CA": CA.cert}

    def test_the_certificate_is_checked_in_the_tunnel(self):
        for scheme in ("http://", "socks5h://"):
            proxy = self.start_proxy()
            other_ca = Authority()

            message = self.run_discreetly("ls", "--proxy", scheme + proxy.address, "--tls-ca", other_ca.cert,
                                          exit_status=1).stderr
            self.assertIn("unknown CA", message)
            self.assertNotIn("Check the proxy", message)


class PlainTest(Common, ClusterTest):
    OPTIONS = {"volumes": 1, "subvolumes": 1, "volume_options": SECRET.options,
               "master_options": SECRET.options + ACCOUNTS}
    ENV = {}

    def test_transfers_work_if_the_proxy_closes_connections_without_saying_so(self):
        proxy = self.start_proxy()
        proxy.closes_silently = True
        key = self.key()

        self.run_discreetly("put", key, file_with("content"), "--proxy", proxy.address)
        download = self.run_discreetly("get", key, "--proxy", proxy.address)

        self.assertEqual(download.stdout, "content")

    def test_a_proxy_that_rejects_a_password_with_401_is_blamed(self):
        proxy = self.start_proxy(login="alice:other")
        proxy.login_status = 401

        refusal = self.run_discreetly("status", "--proxy", f"alice:{PASSWORD}@{proxy.address}", exit_status=1)

        self.assert_blames(proxy.address, refusal.stderr)

    def test_a_failed_connection_mentions_the_ignored_variable(self):
        down = f"127.0.0.1:{free_port()}"

        for name in STANDARD_VARIABLES:
            refusal = self.run_discreetly("ls", "-m", down, variables={name: UNUSED_PROXY}, exit_status=1)
            self.assertRegex(refusal.stderr, f"larder ignores {name};.* --proxy")

        refusal = self.run_discreetly("rebuild", "--db", self.cluster.path("unused"), "-v", down,
                                      variables={"http_proxy": UNUSED_PROXY}, exit_status=1)
        self.assertIn("larder ignores http_proxy", refusal.stderr)

    def test_no_variable_is_mentioned_if_none_names_a_proxy(self):
        down = f"127.0.0.1:{free_port()}"

        for variables in ({}, {"http_proxy": ""}, {"no_proxy": "*"}):
            refusal = self.run_discreetly("ls", "-m", down, variables=variables, exit_status=1)
            self.assertNotIn("proxy", refusal.stderr)

    def test_no_variable_is_mentioned_if_the_connection_works(self):
        refusal = self.run_discreetly("get", "missing", variables={"http_proxy": UNUSED_PROXY}, exit_status=1)

        self.assertNotIn("proxy", refusal.stderr)

    def test_no_variable_is_mentioned_if_the_option_is_given(self):
        down = f"127.0.0.1:{free_port()}"

        refusal = self.run_discreetly("ls", "--proxy", down, variables={"http_proxy": UNUSED_PROXY},
                                      exit_status=1)

        self.assertNotIn("ignores", refusal.stderr)

    def test_invalid_urls_are_refused_without_showing_them(self):
        cause_by_url = {
            f"https://a:{PASSWORD}@127.0.0.1:1": "not supported",
            f"ftp://a:{PASSWORD}@127.0.0.1:1": "scheme",
            f"a:{PASSWORD}@127.0.0.1:x": "port",
            f"a:{PASSWORD}@": "host is missing",
            f"a:1/{PASSWORD}@127.0.0.1:1": "percent-encode",
            f"a:@{PASSWORD}@127.0.0.1:1": "percent-encode",
            f"a:{PASSWORD}@[127.0.0.1]:1": "IPv6",
        }
        for url, cause in cause_by_url.items():
            with self.subTest(url):
                refusal = self.run_discreetly("ls", "--proxy", url, exit_status=2)
                self.assertIn(cause, refusal.stderr)

    def test_a_malformed_line_of_a_config_file_is_refused_without_showing_the_password(self):
        without_equals_sign = file_with(f"proxy {UNUSED_PROXY}\n")

        self.run_discreetly("ls", "--config", without_equals_sign, exit_status=2)

    def test_the_help_does_not_show_the_password(self):
        finished = self.run_discreetly("ls", "--proxy", UNUSED_PROXY, "--help",
                                       variables={"LARDER_PROXY": UNUSED_PROXY})

        self.assertIn("--proxy URL", finished.stdout)

    def test_bench_refuses_a_proxy(self):
        proxy = self.start_proxy()
        bench = ["bench", "--op", "missing", "--count", "1"]
        variables = {"LARDER_PROXY": proxy.address}

        refusal = self.run_discreetly(*bench, variables=variables, exit_status=2)
        self.assertIn("cannot use a proxy", refusal.stderr)

        # An empty --proxy overrides the variable.
        self.run_discreetly(*bench, "--proxy", "", variables=variables)
        self.assertEqual(proxy.seen, [])


if __name__ == "__main__":
    unittest.main()
