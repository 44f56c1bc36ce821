"""A store that speaks only TLS, and the messages about mistakes in its setup."""
import http.server
import os
import shutil
import signal
import ssl
import threading
import time
import unittest

from certificates import Authority, openssl
from command_runner import ANY, FAILURE, run_command
from harness import BIN, ClusterTest, Raw, fetch, file_path, free_port
from masters import Masters, MastersTest
from waiting import wait_for, wait_for_log

CA = Authority()
TLS = CA.options()  # This is ["--tls-cert", FILE, "--tls-key", FILE, "--tls-ca", FILE].
STORE = {"volumes": 2, "subvolumes": 1, "volume_options": TLS, "master_options": TLS}


def run_with_ca(cluster, *args, **options):
    return cluster.run_larder(*args, "--tls-ca", CA.cert, **options)


class StoreTest(ClusterTest):
    OPTIONS = STORE

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        # This client sends only the first three bytes of a handshake. Its timeout runs during the other
        # tests, and test_whoever_stalls_the_handshake_is_closed checks the result.
        cls.stalled = Raw(cls.cluster.port).send(b"\x16\x03\x01")
        cls.addClassCleanup(cls.stalled.close)

    def test_values_and_ranges(self):
        cluster = self.cluster
        # A TLS record holds at most 16,384 bytes.
        for size in (1, 4096, 16383, 16384, 16385, 70000, 3 << 20):
            key, value = self.key(), os.urandom(size)
            self.expect(cluster.put(key, value), 201)
            answer = cluster.get(key)
            # These are the headers of the master's redirect to a volume server.
            self.assertTrue(answer.hops[0][1]["location"].startswith("https://"))
            self.assertTrue(answer.body == value, size)
            self.assertTrue(cluster.get(key, Range="bytes=%d-" % (size // 3)).body == value[size // 3:])
            self.expect(cluster.delete(key), 204)

    def test_curl(self):
        cluster, key, value = self.cluster, self.key(), os.urandom(1 << 20)
        self.expect(cluster.curl(key, "--cacert", CA.cert, "-T", "-", data=value), 201)
        self.assertTrue(cluster.curl(key, "--cacert", CA.cert, "-L", "--tls-max", "1.2").body == value)
        self.assertEqual(cluster.curl("/", "--cacert", CA.cert, "--http1.0", query="list").code, 0)

    def test_large_value_and_slow_readers(self):
        cluster, key, value = self.cluster, self.key(), os.urandom(12 << 20)
        run_with_ca(cluster, "put", key, "-", data=value)
        request = b"GET %s HTTP/1.1\r\nHost: x\r\n\r\n" % file_path(key).encode()
        port = cluster.volumes[0].port
        with Raw(port, rcvbuf=32768, tls=True) as slow, Raw(port, tls=True) as leaving:
            slow.send(request)
            self.assertEqual(leaving.send(request).head()[0], 200)
            # The two other downloads are stalled meanwhile.
            self.assertTrue(run_with_ca(cluster, "get", key).stdout_bytes == value)
            leaving.close()
            self.assertTrue(slow.answer().body == value)

    def test_many_requests_in_a_record(self):
        with Raw(self.cluster.port, tls=True) as connection:
            connection.send(b"GET /none HTTP/1.1\r\nHost: x\r\nX: %s\r\n\r\n" % (b"x" * 300) * 100)
            for _ in range(100):
                self.expect(connection.answer(), 404)

    def test_repair_from_volume_to_volume(self):
        cluster, key, value = self.cluster, self.key(), os.urandom(2 << 20)
        self.expect(cluster.put(key, value), 201)
        path = cluster.volumes[0].dir + file_path(key)
        os.unlink(path)
        run_with_ca(cluster, "scrub")
        wait_for("the copy is back", lambda: os.path.exists(path))
        self.assertTrue(fetch("GET", cluster.volumes[0].url + file_path(key)).body == value)

    def test_commands(self):
        cluster, key = self.cluster, self.key()
        run_with_ca(cluster, "put", key, "-", data=b"value")
        for args in (["stat", key], ["verify"], ["backup", cluster.path("backup")], ["rebalance"],
                     ["add-volume", cluster.volumes[0].url], ["ls", "-m", "localhost:%d" % cluster.port],
                     ["rm", key],
                     ["bench", "--op", "cycle", "--count", "12", "--clients", "3", "--size", "300K"]):
            run_with_ca(cluster, *args)

        # The CA can also be named before the command, or in a variable.
        cluster.run_larder("--tls-ca", CA.cert, "-m", cluster.url, "ls")
        for variable in ("LARDER_TLS_CA", "SSL_CERT_FILE"):  # The second stands for the system's CAs.
            cluster.run_larder("ls", variables={variable: CA.cert})

    def test_slow_loading_of_the_cas_does_not_count_against_the_master(self):
        cluster = self.cluster
        os.mkfifo(cluster.path("authorities"))

        def give_slowly():
            with open(cluster.path("authorities"), "w") as pipe, open(CA.cert) as cert:
                time.sleep(2.1)  # The command gives a master 2 seconds to respond.
                pipe.write(cert.read())
        threading.Thread(target=give_slowly, daemon=True).start()
        cluster.run_larder("ls", variables={"SSL_CERT_FILE": cluster.path("authorities")})

    def test_clients_are_told_why(self):
        cluster = self.cluster
        plain = "http://" + cluster.master.address
        self.assertIn(b"use https://", self.expect(fetch("PUT", plain + "/a", b"v"), 400).body)
        for command in (["status"], ["bench", "--count", "1"]):
            self.assertIn("unknown CA", cluster.run_larder(*command, exit_status=FAILURE).stderr)
            self.assertIn("speaks TLS only",
                          cluster.run_larder(*command, "-m", plain, exit_status=FAILURE).output)

    def test_whoever_stalls_the_handshake_is_closed(self):
        self.assertTrue(self.stalled.closed(60))


class SetupTest(ClusterTest):
    def test_unusable_tls_files_prevent_the_start(self):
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
                refusal = run_command(f"{BIN}/{name}", "-p", "0", "-d", CA.dir + "/unused", *options,
                                      exit_status=2)
                self.assertIn(cause, refusal.stderr)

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
        cluster = self.new_cluster(volumes=0, replicas=1, start=False)
        # "plain" has no TLS, "stranger" has another CA, and "misnamed" has a certificate for another host.
        plain = cluster.new_volume(options=["--master", cluster.master.address])
        stranger = cluster.new_volume(options=Authority().options())
        misnamed = cluster.new_volume(options=CA.options(names="DNS:other.test"), start=False)
        misnamed.start(wait=False)

        def status():
            return run_with_ca(cluster, "status", "-m", cluster.master.url, exit_status=ANY).stdout

        # Each case has the master's options, and what the status must say about each of its volumes.
        for options, causes in (
                (TLS, {plain.address: "without TLS", stranger.address: "unknown CA",
                       self.expired_server(): "has expired"}),
                (TLS, {misnamed.address: "not for this address",
                       "localhost:%d" % misnamed.port: "not for this name"}),
                ([], {stranger.address: "speaks TLS only"})):
            cluster.master = cluster.new_master(options, list(causes)).start()
            for cause in causes.values():
                wait_for(f"the status says '{cause}'", lambda cause=cause: cause in status())
            # The volume server without TLS also logs why it cannot register with the master.
            wait_for_log(plain, "speaks TLS only")
            cluster.master.stop()
            shutil.rmtree(cluster.path("index"))

    def test_turned_on_by_a_restart(self):
        cluster = self.new_cluster(volumes=1, subvolumes=1)
        self.expect(cluster.put("/old", "value"), 201)

        # Existing objects stay readable when the servers restart with TLS.
        for server in cluster.servers():
            server.stop()
            server.argv += TLS
            server.url = "https://" + server.address
        cluster.url = cluster.master.url
        cluster.volumes[0].start()
        cluster.start_master()
        self.assertEqual(run_with_ca(cluster, "get", "/old").stdout_bytes, b"value")

        # The master's rebuild and rebalance commands work with TLS too.
        cluster.master.stop()
        for command in ("rebuild", "rebalance"):
            run_command(*cluster.master.argv, command)
        cluster.start_master()
        self.assertEqual(run_with_ca(cluster, "get", "/old").stdout_bytes, b"value")

    def test_sighup_loads_only_a_matching_certificate_and_key(self):
        # The store starts with another CA, so run_with_ca() works only after the renewal.
        options, renewed = Authority().options(), CA.options()
        cluster = self.new_cluster(volumes=1, master_options=options, volume_options=options)

        def replace(option):
            """Renews the option's file, and writes it as an editor on Windows would."""
            position = options.index(option) + 1
            with open(renewed[position]) as new, \
                    open(options[position], "w", encoding="utf-8-sig", newline="\r\n") as old:
                old.write(new.read())

        def reload(text):
            """Signals twice, because the changed files alone would cause one reload."""
            for server in cluster.servers() * 2:
                before = server.log_text().count(text)
                server.process.send_signal(signal.SIGHUP)
                wait_for_log(server, text, count=before + 1)

        # A new certificate without its TLS key is refused, and the old one stays in use.
        replace("--tls-cert")
        reload("does not match")
        self.expect(cluster.put("/a", "value"), 201)
        self.assertIn("unknown CA", run_with_ca(cluster, "ls", exit_status=FAILURE).stderr)

        # The complete set of new files is loaded.
        replace("--tls-key")
        replace("--tls-ca")
        reload("certificates-read")
        self.assertEqual(run_with_ca(cluster, "get", "/a").stdout_bytes, b"value")
        cluster.volumes[0].stop()  # The master must connect again, with the new CA.
        cluster.volumes[0].start()
        wait_for("a value is taken", lambda: cluster.put("/b", "value").status == 201)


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
        cluster = self.new_masters(masters=2, **STORE)
        follower = cluster.followers()[0]
        # The follower redirects the PUT to the leader.
        self.assertEqual(cluster.put_soon(follower, "/a", "value").hops[0][0], 307)
        run_with_ca(cluster, "put", "/b", "-", "-m", follower.url, data=b"other")
        self.assertEqual(cluster.get_at(follower, "/b").body, b"other")
        volume = cluster.new_volume(options=["--master", follower.url])
        wait_for("it has registered", lambda: volume.address in str(cluster.admin("/admin/volumes")))
        run_with_ca(cluster, "verify", "--masters")


if __name__ == "__main__":
    unittest.main()
