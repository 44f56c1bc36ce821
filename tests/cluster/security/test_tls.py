"""A store that speaks only TLS, and the messages about mistakes in its setup."""
import http.server
import os
import shutil
import signal
import ssl
import subprocess
import threading
import time
import unittest
from unittest import mock

from certificates import Authority, openssl
from harness import BIN, SLOW, ClusterTest, Raw, fetch, file_path, free_port
from masters import Masters, MastersTest
from waiting import wait_for

CA = Authority()
TLS = CA.options()
STORE = {"volumes": 2, "subvolumes": 1, "volume_options": TLS,
         "master_options": TLS}


def said(done):
    return (done.stdout + done.stderr).decode(errors="replace")


def tool(c, *args, **how):
    done = c.larder(*args, "--tls-ca", CA.cert, **how)
    assert done.returncode == 0, (args, said(done))
    return done.stdout


def program(name, *args):
    return subprocess.run([BIN + "/" + name, *args], stdin=subprocess.DEVNULL, capture_output=True,
                          timeout=120 * SLOW)


def wait_log(server, text):
    wait_for("%s logs '%s'" % (server.name, text), lambda: text in server.log_text())


class StoreTest(ClusterTest):
    OPTIONS = STORE

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.stalled = Raw(cls.cluster.port).send(b"\x16\x03\x01")  # Its timeout runs during the other tests.
        cls.addClassCleanup(cls.stalled.close)

    def test_values_and_ranges(self):
        c = self.cluster
        for size in (1, 4096, 16383, 16384, 16385, 70000, 3 << 20):
            key, value = self.key(), os.urandom(size)
            self.expect(c.put(key, value), 201)
            answer = c.get(key)
            self.assertTrue(answer.hops[0][1]["location"].startswith("https://"))
            self.assertTrue(answer.body == value, size)
            self.assertTrue(c.get(key, Range="bytes=%d-" % (size // 3)).body == value[size // 3:])
            self.expect(c.delete(key), 204)

    def test_curl(self):
        c, key, value = self.cluster, self.key(), os.urandom(1 << 20)
        self.expect(c.curl(key, "--cacert", CA.cert, "-T", "-", data=value), 201)
        self.assertTrue(c.curl(key, "--cacert", CA.cert, "-L", "--tls-max", "1.2").body == value)
        self.assertEqual(c.curl("/", "--cacert", CA.cert, "--http1.0", query="list").code, 0)

    def test_large_value_and_slow_readers(self):
        c, key, value = self.cluster, self.key(), os.urandom(12 << 20)
        tool(c, "put", key, "-", data=value)
        ask = b"GET %s HTTP/1.1\r\nHost: x\r\n\r\n" % file_path(key).encode()
        port = c.volumes[0].port
        with Raw(port, rcvbuf=32768, tls=True) as slow, Raw(port, tls=True) as leaving:
            slow.send(ask)
            self.assertEqual(leaving.send(ask).head()[0], 200)
            self.assertTrue(tool(c, "get", key) == value)  # The two other downloads are stalled meanwhile.
            leaving.close()
            self.assertTrue(slow.answer().body == value)

    def test_many_requests_in_a_record(self):
        with Raw(self.cluster.port, tls=True) as connection:
            connection.send(b"GET /none HTTP/1.1\r\nHost: x\r\nX: %s\r\n\r\n" % (b"x" * 300) * 100)
            for _ in range(100):
                self.expect(connection.answer(), 404)

    def test_repair_from_volume_to_volume(self):
        c, key, value = self.cluster, self.key(), os.urandom(2 << 20)
        self.expect(c.put(key, value), 201)
        path = c.volumes[0].dir + file_path(key)
        os.unlink(path)
        tool(c, "scrub")
        wait_for("the copy is back", lambda: os.path.exists(path))
        self.assertTrue(fetch("GET", c.volumes[0].url + file_path(key)).body == value)

    def test_commands(self):
        c, key = self.cluster, self.key()
        tool(c, "put", key, "-", data=b"value")
        for args in (["stat", key], ["verify"], ["backup", c.path("backup")], ["rebalance"],
                     ["add-volume", c.volumes[0].url], ["ls", "-m", "localhost:%d" % c.port],
                     ["rm", key],
                     ["bench", "--op", "cycle", "--count", "12", "--clients", "3", "--size", "300K"]):
            tool(c, *args)
        self.assertEqual(c.larder("--tls-ca", CA.cert, "-m", c.url, "ls").returncode, 0)
        for variable in ("LARDER_TLS_CA", "SSL_CERT_FILE"):  # The second stands for the system's CAs.
            with mock.patch.dict(os.environ, {variable: CA.cert}):
                self.assertEqual(c.larder("ls").returncode, 0)

    def test_reading_the_authorities_is_not_the_servers_time(self):
        c = self.cluster
        os.mkfifo(c.path("authorities"))

        def give_slowly():
            with open(c.path("authorities"), "w") as pipe, open(CA.cert) as cert:
                time.sleep(2.1)  # The command gives a master 2 seconds to respond.
                pipe.write(cert.read())
        threading.Thread(target=give_slowly, daemon=True).start()
        with mock.patch.dict(os.environ, SSL_CERT_FILE=c.path("authorities")):
            done = c.larder("ls")
        self.assertEqual(done.returncode, 0, said(done))

    def test_clients_are_told_why(self):
        c = self.cluster
        plain = "http://" + c.master.address
        self.assertIn(b"use https://", self.expect(fetch("PUT", plain + "/a", b"v"), 400).body)
        for command in (["status"], ["bench", "--count", "1"]):
            self.assertIn("unknown CA", said(c.larder(*command)))
            self.assertIn("speaks TLS only", said(c.larder(*command, "-m", plain)))

    def test_whoever_stalls_the_handshake_is_closed(self):
        self.assertTrue(self.stalled.closed(60))


class SetupTest(ClusterTest):
    def test_files_that_will_not_do(self):
        (cert, key), (old, old_key) = CA.issue(), CA.issue(days=0)
        openssl("pkey", "-in", key, "-aes128", "-passout", "pass:secret", "-out", key + ".locked")
        openssl("x509", "-in", cert, "-outform", "DER", "-out", cert + ".der")

        # Both servers refuse to start, and name the cause.
        for options, cause in (
                (["--tls-cert", cert, "--tls-key", old_key], "does not match"),
                (["--tls-cert", cert, "--tls-key", key + ".locked"], "is encrypted"),
                (["--tls-cert", old, "--tls-key", old_key], "has expired"),
                (["--tls-cert", cert + ".der"], "must be PEM"),
                (["--tls-cert", cert + ".none"], "No such file"),
                (["--tls-cert", cert], "no private key"),
                (["--tls-key", key], "needs --tls-cert"),
                (["--tls-ca", key], "no certificate")):
            for name in ("larder-master", "larder-volume"):
                done = program(name, "-p", "0", "-d", CA.dir + "/unused", *options)
                self.assertEqual(done.returncode, 2)
                self.assertIn(cause, said(done))

    def expired_server(self):
        """Returns the address of a server with an expired certificate, which larder-volume would refuse."""
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(*CA.issue(days=0))
        server = http.server.HTTPServer(("127.0.0.1", free_port()),
                                        http.server.BaseHTTPRequestHandler)
        server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)
        return "127.0.0.1:%d" % server.server_port

    def test_status_tells_what_is_wrong_with_a_volume(self):
        c = self.new_cluster(volumes=0, replicas=1, start=False)
        plain = c.new_volume(options=["--master", c.master.address])
        stranger = c.new_volume(options=Authority().options())
        misnamed = c.new_volume(options=CA.options(names="DNS:other.test"), start=False)
        misnamed.start(wait=False)

        for options, causes in (
                (TLS, {plain.address: "without TLS", stranger.address: "unknown CA",
                       self.expired_server(): "has expired"}),
                (TLS, {misnamed.address: "not for this address",
                       "localhost:%d" % misnamed.port: "not for this name"}),
                ([], {stranger.address: "speaks TLS only"})):
            c.master = c.new_master(options, list(causes)).start()
            for cause in causes.values():
                wait_for(cause, lambda cause=cause: cause in said(
                    c.larder("status", "-m", c.master.url, "--tls-ca", CA.cert)))
            wait_log(plain, "speaks TLS only")
            c.master.stop()
            shutil.rmtree(c.path("index"))

    def test_turned_on_by_a_restart(self):
        c = self.new_cluster(volumes=1, subvolumes=1)
        self.expect(c.put("/old", "value"), 201)

        # Existing objects stay readable when the servers restart with TLS.
        for server in c.servers():
            server.stop()
            server.argv += TLS
            server.url = "https://" + server.address
        c.url = c.master.url
        c.volumes[0].start()
        c.start_master()
        self.assertEqual(tool(c, "get", "/old"), b"value")

        # The master's rebuild and rebalance commands work with TLS too.
        c.master.stop()
        for command in ("rebuild", "rebalance"):
            done = program("larder-master", *c.master.argv[1:], command)
            self.assertEqual(done.returncode, 0, said(done))
        c.start_master()
        self.assertEqual(tool(c, "get", "/old"), b"value")

    def test_sighup(self):
        options, renewed = Authority().options(), CA.options()
        c = self.new_cluster(volumes=1, master_options=options, volume_options=options)

        def replace(i):  # The new files are written as an editor on Windows saves them.
            with open(renewed[i]) as new, \
                    open(options[i], "w", encoding="utf-8-sig", newline="\r\n") as old:
                old.write(new.read())

        def reload(text):
            """Signals twice, because the changed files alone would cause one reload."""
            for server in c.servers() * 2:
                before = server.log_text().count(text)
                server.process.send_signal(signal.SIGHUP)
                wait_for(text, lambda s=server, n=before: s.log_text().count(text) > n)

        replace(1)
        reload("does not match")
        self.expect(c.put("/a", "value"), 201)
        self.assertIn("unknown CA", said(c.larder("ls", "--tls-ca", CA.cert)))
        replace(3)
        replace(5)
        reload("certificates-read")
        self.assertEqual(tool(c, "get", "/a"), b"value")
        c.volumes[0].stop()  # The master must connect again, with the new CA.
        c.volumes[0].start()
        wait_for("a value is taken", lambda: c.put("/b", "value").status == 201)


class MastersWithTls(Masters):
    def new_etcds(self):
        super().new_etcds()
        for etcd in self.etcds:
            plain, etcd.url = etcd.url, "https://" + etcd.address
            etcd.argv = [etcd.url if word == plain else word for word in etcd.argv]
            etcd.argv += ["--cert-file", TLS[1], "--key-file", TLS[3]]


class SeveralMastersTest(MastersTest):
    cluster_class = MastersWithTls

    def test_through_a_follower(self):
        c = self.new_masters(masters=2, **STORE)
        follower = c.followers()[0]
        self.assertEqual(c.put_soon(follower, "/a", "value").hops[0][0], 307)
        tool(c, "put", "/b", "-", "-m", follower.url, data=b"other")
        self.assertEqual(c.get_at(follower, "/b").body, b"other")
        volume = c.new_volume(options=["--master", follower.url])
        wait_for("it has registered", lambda: volume.address in str(c.admin("/admin/volumes")))
        tool(c, "verify", "--masters")


if __name__ == "__main__":
    unittest.main()
