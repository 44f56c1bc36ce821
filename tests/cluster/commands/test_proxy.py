"""`larder --proxy`: every request goes through the proxy, and failures name the proxy."""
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
STANDARD = ["http_proxy", "https_proxy", "all_proxy", "HTTP_PROXY", "HTTPS_PROXY", "ALL_PROXY"]
PASSWORD = "sesame"


class Common:
    """Tests that run against a store with and without TLS."""

    def setUp(self):
        super().setUp()
        clean = {k: v for k, v in os.environ.items() if not k.lower().endswith("_proxy")}
        patch = mock.patch.dict(os.environ, {**clean, **KEYS, **self.ENV}, clear=True)
        patch.start()
        self.addCleanup(patch.stop)
        self.hidden = self.cluster.url.replace("127.0.0.1", HIDDEN)

    def proxy(self, login=None):
        proxy = Proxy(login)
        self.addCleanup(proxy.close)
        return proxy

    def run_tool(self, *args, status=0, env=None, **how):
        """Returns standard output if the command is expected to succeed, otherwise its errors."""
        with mock.patch.dict(os.environ, env or {}):
            done = self.cluster.larder(*args, **how)
        self.assertEqual(done.returncode, status, (args, done.stderr))
        self.assertNotIn(PASSWORD.encode(), done.stdout + done.stderr)
        return done.stderr.decode() if status else done.stdout

    def assert_blames(self, proxy_address, message):
        self.assertIn("Check the proxy at " + proxy_address, message)
        self.assertNotIn("Start", message)

    def test_objects_travel_through_each_kind_of_proxy(self):
        c = self.cluster
        for scheme, master in (("", self.hidden), ("HTTP://", self.hidden), ("socks5://", c.url),
                               ("socks5h://", self.hidden), ("socks4://", c.url),
                               ("socks4a://", self.hidden)):
            with self.subTest(scheme):
                proxy, key, value = self.proxy(), self.key() + "/../a%20b", os.urandom(1 << 20)
                options = ["--proxy", " %s%s/ " % (scheme, proxy.address), "-m", master]
                self.run_tool("put", "--raw", key, *options, data=value)
                self.assertTrue(self.run_tool(*options, "get", "--raw", key) == value)
                self.assertEqual(proxy.ports(), {c.port, c.volumes[0].port})
                self.run_tool("rm", "--raw", key, *options)

    def test_maintenance_commands(self):
        c, key = self.cluster, self.key()
        self.run_tool("put", key, data=b"value")
        for command in (["stat", key], ["status"], ["verify", "--deep"], ["scrub"]):
            with self.subTest(command[0]):
                proxy = self.proxy()
                self.run_tool(*command, env={"LARDER_PROXY": proxy.address, "no_proxy": "*"})
                self.assertIn(c.volumes[0].port, proxy.ports())
        proxy = self.proxy()
        self.run_tool("backup", c.path("backup"), "-m", self.hidden, "--proxy", proxy.address)

    def test_rebuild(self):
        c, proxy = self.new_cluster(**self.OPTIONS), self.proxy()
        self.run_tool("put", "key", "-m", c.url, data=b"value")
        c.master.stop()
        self.run_tool("rebuild", "--db", c.path("rebuilt"), "-v", c.names()[0], "--replicas", "1",
                      "--subvolumes", "1", "--proxy", proxy.address)
        self.assertEqual(proxy.ports(), {c.volumes[0].port})

    def test_console(self):
        proxy = self.proxy()
        with Console(self.cluster, "-m", self.hidden, "--proxy", proxy.address) as console:
            console.shows(self.cluster.names()[0])

    def test_proxy_authentication(self):
        proxy = self.proxy("alice:%s@:/" % PASSWORD)
        for scheme in ("http", "socks5h"):
            url = "%s://alice:%s%%s@%s" % (scheme, PASSWORD, proxy.address)
            self.run_tool("ls", "--proxy", url % "%40%3A%2F", "-m", self.hidden)
            message = self.run_tool("ls", "--proxy", url % "-wrong", status=1)
            self.assert_blames(proxy.address, message)
        self.assertIn("407", self.run_tool("ls", "--proxy", proxy.address, status=1))

    def test_the_proxy_is_down(self):
        c, address = self.cluster, "127.0.0.1:%d" % free_port()
        option = "--proxy=alice:%s@%s" % (PASSWORD, address)
        self.assert_blames(address, self.run_tool("ls", option, status=1))
        self.assert_blames(address, self.run_tool("rebuild", option, "--db", c.path("unused"),
                                                  "-v", c.names()[0], status=1))

    def test_the_proxy_refuses_the_master(self):
        proxy = self.proxy()
        proxy.forbidden_ports.add(self.cluster.port)
        message = self.run_tool("ls", "--proxy", proxy.address, status=1)
        self.assert_blames(proxy.address, message)
        self.assertIn("403", message)

    def test_a_master_that_is_down_is_skipped(self):
        masters = "127.0.0.1:%d,%s" % (free_port(), self.hidden)
        self.run_tool("ls", "--proxy", self.proxy().address, "-m", masters)

    def test_the_master_relays_if_the_proxy_refuses_the_volume(self):
        proxy, key = self.proxy(), self.key()
        proxy.forbidden_ports.add(self.cluster.volumes[0].port)
        self.run_tool("put", key, data=b"value")
        self.assertEqual(self.run_tool("get", key, "--proxy", proxy.address), b"value")

    def test_standard_variables_are_ignored(self):
        proxy = self.proxy()
        env = dict.fromkeys(STANDARD, proxy.address)
        self.run_tool("ls", env=env)
        self.run_tool("ls", env={**env, "LARDER_PROXY": ""})
        self.run_tool("ls", "--proxy", "", env={**env, "LARDER_PROXY": proxy.address})
        self.run_tool("--proxy=", "ls", env={**env, "LARDER_PROXY": proxy.address})
        self.assertEqual(proxy.seen, [])


class TlsTest(Common, ClusterTest):
    OPTIONS = {"volumes": 1, "subvolumes": 1, "volume_options": SECRET.options + TLS,
               "master_options": SECRET.options + MASTER + TLS}
    ENV = {"LARDER_TLS_CA": CA.cert}

    def test_the_certificate_is_checked_in_the_tunnel(self):
        for scheme in ("http://", "socks5h://"):
            message = self.run_tool("ls", "--proxy", scheme + self.proxy().address, "--tls-ca",
                                    Authority().cert, status=1)
            self.assertIn("unknown CA", message)
            self.assertNotIn("Check the proxy", message)


class PlainTest(Common, ClusterTest):
    OPTIONS = {"volumes": 1, "subvolumes": 1, "volume_options": SECRET.options,
               "master_options": SECRET.options + MASTER}
    ENV = {}

    def test_a_proxy_that_closes_connections_without_saying_so(self):
        proxy, key = self.proxy(), self.key()
        proxy.closes_silently = True
        self.run_tool("put", key, file_with("content"), "--proxy", proxy.address)
        self.assertEqual(self.run_tool("get", key, "--proxy", proxy.address), b"content")

    def test_a_proxy_that_rejects_a_password_with_401(self):
        proxy = self.proxy("alice:other")
        proxy.login_status = 401
        message = self.run_tool("status", "--proxy", f"alice:{PASSWORD}@{proxy.address}", status=1)
        self.assert_blames(proxy.address, message)

    def test_a_failed_connection_mentions_the_ignored_variable(self):
        down, url = "127.0.0.1:%d" % free_port(), "http://alice:%s@127.0.0.1:1" % PASSWORD
        for name in STANDARD:
            message = self.run_tool("ls", "-m", down, env={name: url}, status=1)
            self.assertRegex(message, "larder ignores %s;.* --proxy" % name)
        message = self.run_tool("rebuild", "--db", self.cluster.path("unused"), "-v", down,
                                env={"http_proxy": url}, status=1)
        self.assertIn("larder ignores http_proxy", message)
        for env in ({}, {"http_proxy": ""}, {"no_proxy": "*"}):
            self.assertNotIn("proxy", self.run_tool("ls", "-m", down, env=env, status=1))
        self.assertNotIn("proxy", self.run_tool("get", "missing", env={"http_proxy": url}, status=1))
        self.assertNotIn("ignores", self.run_tool("ls", "--proxy", down, env={"http_proxy": url},
                                                  status=1))

    def test_invalid_urls_are_refused_without_showing_them(self):
        for url, cause in (("https://a:%s@127.0.0.1:1", "not supported"),
                           ("ftp://a:%s@127.0.0.1:1", "scheme"), ("a:%s@127.0.0.1:x", "port"),
                           ("a:%s@", "host is missing"), ("a:1/%s@127.0.0.1:1", "percent-encode"),
                           ("a:@%s@127.0.0.1:1", "percent-encode"), ("a:%s@[127.0.0.1]:1", "IPv6")):
            self.assertIn(cause, self.run_tool("ls", "--proxy", url % PASSWORD, status=2))
        url = "http://a:%s@127.0.0.1:1" % PASSWORD
        self.run_tool("ls", "--config", file_with("proxy %s\n" % url), status=2)
        self.assertIn(b"--proxy URL", self.run_tool("ls", "--proxy", url, "--help",
                                                    env={"LARDER_PROXY": url}))

    def test_bench_refuses_a_proxy(self):
        proxy, bench = self.proxy(), ["bench", "--op", "missing", "--count", "1"]
        env = {"LARDER_PROXY": proxy.address}
        self.assertIn("cannot use a proxy", self.run_tool(*bench, env=env, status=2))
        self.run_tool(*bench, "--proxy", "", env=env)
        self.assertEqual(proxy.seen, [])


if __name__ == "__main__":
    unittest.main()
