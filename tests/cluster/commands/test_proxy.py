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
MASTER = ["--credentials", file_with("root pw admin\n")]
KEYS = {"LARDER_ACCESS_KEY": "root", "LARDER_SECRET_KEY": "pw", "LARDER_SECRET_FILE": SECRET.path}
STANDARD_VARIABLES = ["http_proxy", "https_proxy", "all_proxy", "HTTP_PROXY", "HTTPS_PROXY", "ALL_PROXY"]
PASSWORD = "sesame"


class Common:
    """Tests that run against a store with and without TLS."""

    def setUp(self):
        super().setUp()
        clean = {name: value for name, value in os.environ.items() if not name.lower().endswith("_proxy")}
        self.enterContext(mock.patch.dict(os.environ, {**clean, **KEYS, **self.ENV}, clear=True))
        self.hidden = self.cluster.url.replace("127.0.0.1", HIDDEN)  # Only the proxy can resolve this URL.

    def proxy(self, login=None):
        proxy = Proxy(login)
        self.addCleanup(proxy.close)
        return proxy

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
        cluster = self.cluster
        # With socks5 and socks4, the client resolves the host name, so these cannot use the hidden URL.
        for scheme, master in (("", self.hidden), ("HTTP://", self.hidden), ("socks5://", cluster.url),
                               ("socks5h://", self.hidden), ("socks4://", cluster.url),
                               ("socks4a://", self.hidden)):
            with self.subTest(scheme):
                proxy = self.proxy()
                # The key must arrive unchanged, and spaces and a slash around the proxy's URL must be
                # ignored.
                key = self.key() + "/../a%20b"
                value = os.urandom(1 << 20)
                options = ["--proxy", " %s%s/ " % (scheme, proxy.address), "-m", master]
                self.run_discreetly("put", "--raw", key, *options, data=value)
                self.assertTrue(self.run_discreetly(*options, "get", "--raw", key).stdout_bytes == value)
                self.assertEqual(proxy.ports(), {cluster.port, cluster.volumes[0].port})
                self.run_discreetly("rm", "--raw", key, *options)

    def test_maintenance_commands(self):
        cluster, key = self.cluster, self.key()
        self.run_discreetly("put", key, data=b"value")
        for command in (["stat", key], ["status"], ["verify", "--deep"], ["scrub"]):
            with self.subTest(command[0]):
                proxy = self.proxy()
                self.run_discreetly(*command, variables={"LARDER_PROXY": proxy.address, "no_proxy": "*"})
                self.assertIn(cluster.volumes[0].port, proxy.ports())

        proxy = self.proxy()
        self.run_discreetly("backup", cluster.path("backup"), "-m", self.hidden, "--proxy", proxy.address)

    def test_rebuild(self):
        cluster = self.new_cluster(**self.OPTIONS)
        proxy = self.proxy()
        self.run_discreetly("put", "key", "-m", cluster.url, data=b"value")
        cluster.master.stop()

        self.run_discreetly("rebuild", "--db", cluster.path("rebuilt"), "-v", cluster.names()[0],
                            "--replicas", "1", "--subvolumes", "1", "--proxy", proxy.address)
        self.assertEqual(proxy.ports(), {cluster.volumes[0].port})

    def test_console(self):
        proxy = self.proxy()
        with Console(self.cluster, "-m", self.hidden, "--proxy", proxy.address) as console:
            console.wait_for_text(self.cluster.names()[0])

    def test_proxy_authentication(self):
        proxy = self.proxy("alice:%s@:/" % PASSWORD)
        for scheme in ("http", "socks5h"):
            url = "%s://alice:%s%%s@%s" % (scheme, PASSWORD, proxy.address)
            self.run_discreetly("ls", "--proxy", url % "%40%3A%2F", "-m", self.hidden)  # This encodes "@:/".
            message = self.run_discreetly("ls", "--proxy", url % "-wrong", exit_status=1).stderr
            self.assert_blames(proxy.address, message)
        self.assertIn("407", self.run_discreetly("ls", "--proxy", proxy.address, exit_status=1).stderr)

    def test_the_proxy_is_down(self):
        cluster, address = self.cluster, "127.0.0.1:%d" % free_port()
        option = "--proxy=alice:%s@%s" % (PASSWORD, address)
        self.assert_blames(address, self.run_discreetly("ls", option, exit_status=1).stderr)
        refusal = self.run_discreetly("rebuild", option, "--db", cluster.path("unused"), "-v",
                                      cluster.names()[0], exit_status=1)
        self.assert_blames(address, refusal.stderr)

    def test_the_proxy_refuses_the_master(self):
        proxy = self.proxy()
        proxy.forbidden_ports.add(self.cluster.port)
        message = self.run_discreetly("ls", "--proxy", proxy.address, exit_status=1).stderr
        self.assert_blames(proxy.address, message)
        self.assertIn("403", message)

    def test_a_master_that_is_down_is_skipped(self):
        masters = "127.0.0.1:%d,%s" % (free_port(), self.hidden)
        self.run_discreetly("ls", "--proxy", self.proxy().address, "-m", masters)

    def test_the_master_relays_if_the_proxy_refuses_the_volume(self):
        proxy, key = self.proxy(), self.key()
        proxy.forbidden_ports.add(self.cluster.volumes[0].port)
        self.run_discreetly("put", key, data=b"value")
        self.assertEqual(self.run_discreetly("get", key, "--proxy", proxy.address).stdout, "value")

    def test_standard_variables_are_ignored(self):
        proxy = self.proxy()
        variables = dict.fromkeys(STANDARD_VARIABLES, proxy.address)
        self.run_discreetly("ls", variables=variables)
        self.run_discreetly("ls", variables={**variables, "LARDER_PROXY": ""})
        self.run_discreetly("ls", "--proxy", "", variables={**variables, "LARDER_PROXY": proxy.address})
        self.run_discreetly("--proxy=", "ls", variables={**variables, "LARDER_PROXY": proxy.address})
        self.assertEqual(proxy.seen, [])


class TlsTest(Common, ClusterTest):
    OPTIONS = {"volumes": 1, "subvolumes": 1, "volume_options": SECRET.options + TLS,
               "master_options": SECRET.options + MASTER + TLS}
    ENV = {"LARDER_TLS_CA": CA.cert}

    def test_the_certificate_is_checked_in_the_tunnel(self):
        for scheme in ("http://", "socks5h://"):
            message = self.run_discreetly("ls", "--proxy", scheme + self.proxy().address, "--tls-ca",
                                          Authority().cert, exit_status=1).stderr
            self.assertIn("unknown CA", message)
            self.assertNotIn("Check the proxy", message)


class PlainTest(Common, ClusterTest):
    OPTIONS = {"volumes": 1, "subvolumes": 1, "volume_options": SECRET.options,
               "master_options": SECRET.options + MASTER}
    ENV = {}

    def test_a_proxy_that_closes_connections_without_saying_so(self):
        proxy, key = self.proxy(), self.key()
        proxy.closes_silently = True
        self.run_discreetly("put", key, file_with("content"), "--proxy", proxy.address)
        self.assertEqual(self.run_discreetly("get", key, "--proxy", proxy.address).stdout, "content")

    def test_a_proxy_that_rejects_a_password_with_401(self):
        proxy = self.proxy("alice:other")
        proxy.login_status = 401
        message = self.run_discreetly("status", "--proxy", f"alice:{PASSWORD}@{proxy.address}",
                                      exit_status=1).stderr
        self.assert_blames(proxy.address, message)

    def test_a_failed_connection_mentions_the_ignored_variable(self):
        down = "127.0.0.1:%d" % free_port()
        url = "http://alice:%s@127.0.0.1:1" % PASSWORD

        for name in STANDARD_VARIABLES:
            message = self.run_discreetly("ls", "-m", down, variables={name: url}, exit_status=1).stderr
            self.assertRegex(message, "larder ignores %s;.* --proxy" % name)
        message = self.run_discreetly("rebuild", "--db", self.cluster.path("unused"), "-v", down,
                                      variables={"http_proxy": url}, exit_status=1).stderr
        self.assertIn("larder ignores http_proxy", message)

        # No variable is mentioned if none is set, if the connection works, or if --proxy is given.
        for variables in ({}, {"http_proxy": ""}, {"no_proxy": "*"}):
            refusal = self.run_discreetly("ls", "-m", down, variables=variables, exit_status=1)
            self.assertNotIn("proxy", refusal.stderr)
        refusal = self.run_discreetly("get", "missing", variables={"http_proxy": url}, exit_status=1)
        self.assertNotIn("proxy", refusal.stderr)
        refusal = self.run_discreetly("ls", "--proxy", down, variables={"http_proxy": url}, exit_status=1)
        self.assertNotIn("ignores", refusal.stderr)

    def test_invalid_urls_are_refused_without_showing_them(self):
        for url, cause in (("https://a:%s@127.0.0.1:1", "not supported"),
                           ("ftp://a:%s@127.0.0.1:1", "scheme"), ("a:%s@127.0.0.1:x", "port"),
                           ("a:%s@", "host is missing"), ("a:1/%s@127.0.0.1:1", "percent-encode"),
                           ("a:@%s@127.0.0.1:1", "percent-encode"), ("a:%s@[127.0.0.1]:1", "IPv6")):
            self.assertIn(cause, self.run_discreetly("ls", "--proxy", url % PASSWORD, exit_status=2).stderr)

        url = "http://a:%s@127.0.0.1:1" % PASSWORD
        self.run_discreetly("ls", "--config", file_with("proxy %s\n" % url), exit_status=2)
        finished = self.run_discreetly("ls", "--proxy", url, "--help", variables={"LARDER_PROXY": url})
        self.assertIn("--proxy URL", finished.stdout)

    def test_bench_refuses_a_proxy(self):
        proxy, bench = self.proxy(), ["bench", "--op", "missing", "--count", "1"]
        variables = {"LARDER_PROXY": proxy.address}
        refusal = self.run_discreetly(*bench, variables=variables, exit_status=2)
        self.assertIn("cannot use a proxy", refusal.stderr)
        self.run_discreetly(*bench, "--proxy", "", variables=variables)
        self.assertEqual(proxy.seen, [])


if __name__ == "__main__":
    unittest.main()
