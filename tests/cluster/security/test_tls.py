"""A store that speaks only TLS, and the messages about mistakes in its setup.

An Authority is a CA for tests. issue() returns the paths of a new certificate and of its TLS key, and
options() returns a server's options for such a pair. Raw is a connection on which a test writes HTTP itself.
"""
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
RECORD_MAX = 16384  # A TLS record holds at most this many bytes.
MIB = 1 << 20
STORE = {"volumes": 2, "subvolumes": 1, "volume_options": TLS, "master_options": TLS}


def file_of(option, options):
    """Returns the path that follows the option in a command line."""
    return options[options.index(option) + 1]


def run_with_ca(cluster, *args, **options):
    return cluster.run_larder(*args, "--tls-ca", CA.cert, **options)


class StoreTest(ClusterTest):
    """The tests share `self.cluster`, and key() returns an unused key."""

    OPTIONS = STORE

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        # This client sends only the first three bytes of a handshake. Its timeout runs during the other
        # tests, and test_whoever_stalls_the_handshake_is_closed checks the result.
        cls.stalled = Raw(cls.cluster.port).send(b"\x16\x03\x01")
        cls.addClassCleanup(cls.stalled.close)

    def test_objects_and_ranges_are_intact_across_records(self):
        cluster = self.cluster
        for size in (1, 4096, RECORD_MAX - 1, RECORD_MAX, RECORD_MAX + 1, 70000, 3 * MIB):
            with self.subTest(size=size):
                key = self.key()
                value = os.urandom(size)
                self.expect(cluster.put(key, value), 201)

                response = cluster.get(key)
                redirect_headers = response.hops[0][1]  # The master redirects to a volume server.
                self.assertTrue(redirect_headers["location"].startswith("https://"))
                self.assertTrue(response.body == value)

                start = size // 3
                self.assertTrue(cluster.get(key, Range=f"bytes={start}-").body == value[start:])
                self.expect(cluster.delete(key), 204)

    def test_curl_works_even_with_tls_1_2_or_http_1_0(self):
        key = self.key()
        value = os.urandom(MIB)
        self.expect(self.cluster.curl(key, "--cacert", CA.cert, "-T", "-", data=value), 201)

        download = self.cluster.curl(key, "--cacert", CA.cert, "-L", "--tls-max", "1.2")
        self.assertTrue(download.body == value)

        listing = self.cluster.curl("/", "--cacert", CA.cert, "--http1.0", query="list")
        self.assertEqual(listing.code, 0)  # This is curl's exit status.

    def test_stalled_and_aborted_downloads_do_not_disturb_others(self):
        key = self.key()
        value = os.urandom(12 * MIB)
        run_with_ca(self.cluster, "put", key, "-", data=value)
        request = b"GET %s HTTP/1.1\r\nHost: x\r\n\r\n" % file_path(key).encode()
        port = self.cluster.volumes[0].port

        with Raw(port, rcvbuf=32768, tls=True) as slow, Raw(port, tls=True) as leaving:
            # Two clients ask for the object, but do not read its body.
            slow.send(request)
            leaving.send(request)
            status = leaving.head()[0]
            self.assertEqual(status, 200)

            self.assertTrue(run_with_ca(self.cluster, "get", key).stdout_bytes == value)

            leaving.close()
            self.assertTrue(slow.answer().body == value)

    def test_all_requests_in_one_record_get_a_response(self):
        count = 100
        request = b"GET /none HTTP/1.1\r\nHost: x\r\nX: %s\r\n\r\n" % (b"x" * 300)
        with Raw(self.cluster.port, tls=True) as connection:
            connection.send(request * count)
            for _ in range(count):
                self.expect(connection.answer(), 404)

    def test_a_missing_replica_is_copied_from_another_volume(self):
        key = self.key()
        value = os.urandom(2 * MIB)
        self.expect(self.cluster.put(key, value), 201)
        volume = self.cluster.volumes[0]
        replica = volume.dir + file_path(key)
        os.unlink(replica)

        run_with_ca(self.cluster, "scrub")

        wait_for("the replica is back", lambda: os.path.exists(replica))
        self.assertTrue(fetch("GET", volume.url + file_path(key)).body == value)

    def test_the_commands_succeed_with_the_ca(self):
        cluster = self.cluster
        key = self.key()
        run_with_ca(cluster, "put", key, "-", data=b"value")
        run_with_ca(cluster, "stat", key)
        run_with_ca(cluster, "verify")
        run_with_ca(cluster, "backup", cluster.path("backup"))
        run_with_ca(cluster, "rebalance")
        run_with_ca(cluster, "add-volume", cluster.volumes[0].url)
        run_with_ca(cluster, "ls", "-m", f"localhost:{cluster.port}")
        run_with_ca(cluster, "rm", key)
        run_with_ca(cluster, "bench", "--op", "cycle", "--count", "12", "--clients", "3", "--size", "300K")

    def test_the_ca_can_be_named_before_the_command_or_in_a_variable(self):
        self.cluster.run_larder("--tls-ca", CA.cert, "-m", self.cluster.url, "ls")
        self.cluster.run_larder("ls", variables={"LARDER_TLS_CA": CA.cert})
        self.cluster.run_larder("ls", variables={"SSL_CERT_FILE": CA.cert})  # It replaces the system's CAs.

    def test_slow_loading_of_the_cas_does_not_count_against_the_master(self):
        cluster = self.cluster
        os.mkfifo(cluster.path("authorities"))

        def give_slowly():
            with open(cluster.path("authorities"), "w") as pipe, open(CA.cert) as cert:
                time.sleep(2.1)  # The command gives a master 2 seconds to respond.
                pipe.write(cert.read())
        threading.Thread(target=give_slowly, daemon=True).start()
        cluster.run_larder("ls", variables={"SSL_CERT_FILE": cluster.path("authorities")})

    def test_a_client_without_tls_is_told_to_use_it(self):
        plain_url = "http://" + self.cluster.master.address
        response = self.expect(fetch("PUT", plain_url + "/a", b"v"), 400)
        self.assertIn(b"use https://", response.body)

        status = self.cluster.run_larder("status", "-m", plain_url, exit_status=FAILURE)
        self.assertIn("speaks TLS only", status.stderr)

        # The benchmark lists failed requests in its report.
        bench = self.cluster.run_larder("bench", "--count", "1", "-m", plain_url, exit_status=FAILURE)
        self.assertIn("speaks TLS only", bench.stdout)

    def test_a_command_without_the_ca_names_that_cause(self):
        for command in (["status"], ["bench", "--count", "1"]):
            refusal = self.cluster.run_larder(*command, exit_status=FAILURE)
            self.assertIn("unknown CA", refusal.stderr)

    def test_whoever_stalls_the_handshake_is_closed(self):
        self.assertTrue(self.stalled.closed(60))


class SetupTest(ClusterTest):
    def test_unusable_tls_files_prevent_the_start(self):
        cert, key = CA.issue()
        expired_cert, expired_key = CA.issue(days=0)
        openssl("pkey", "-in", key, "-aes128", "-passout", "pass:secret", "-out", key + ".locked")
        openssl("x509", "-in", cert, "-outform", "DER", "-out", cert + ".der")

        # Both servers refuse to start, and name the cause.
        for options, cause in (
                (["--tls-cert", cert, "--tls-key", expired_key], "does not match"),
                (["--tls-cert", cert, "--tls-key", key + ".locked"], "is encrypted"),
                (["--tls-cert", expired_cert, "--tls-key", expired_key], "has expired"),
                (["--tls-cert", cert + ".der"], "must be PEM"),
                (["--tls-cert", cert + ".none"], "No such file"),
                (["--tls-cert", cert], "no private key"),
                (["--tls-key", key], "needs --tls-cert"),
                (["--tls-ca", key], "no certificate")):
            for name in ("larder-master", "larder-volume"):
                refusal = run_command(f"{BIN}/{name}", "-p", "0", "-d", CA.dir + "/unused", *options,
                                      exit_status=2)
                self.assertIn(cause, refusal.stderr)

    def start_expired_server(self):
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

        def assert_status_explains(master_options, cause_by_volume):
            """Starts a new master for these volumes, waits until it reports each cause, and removes it."""
            cluster.master = cluster.new_master(master_options, list(cause_by_volume))
            cluster.master.start()
            for cause in cause_by_volume.values():
                wait_for(f"the status says '{cause}'", lambda cause=cause: cause in status())
            # The volume server without TLS also logs why it cannot register with the master.
            wait_for_log(plain, "speaks TLS only")
            cluster.master.stop()
            shutil.rmtree(cluster.path("index"))

        assert_status_explains(master_options=TLS, cause_by_volume={
            plain.address: "without TLS",
            stranger.address: "unknown CA",
            self.start_expired_server(): "has expired"})
        assert_status_explains(master_options=TLS, cause_by_volume={
            misnamed.address: "not for this address",
            f"localhost:{misnamed.port}": "not for this name"})
        assert_status_explains(master_options=[], cause_by_volume={stranger.address: "speaks TLS only"})

    def test_a_restart_turns_tls_on_for_an_existing_store(self):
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
        options = Authority().options()
        renewed = CA.options()
        cluster = self.new_cluster(volumes=1, master_options=options, volume_options=options)

        def renew_file(option):
            """Renews the option's file, and writes it as an editor on Windows would."""
            with open(file_of(option, renewed)) as new, \
                    open(file_of(option, options), "w", encoding="utf-8-sig", newline="\r\n") as old:
                old.write(new.read())

        def sighup_until_logged(text):
            """Signals twice, because the changed files alone would cause one reload."""
            for server in cluster.servers() * 2:
                before = server.log_text().count(text)
                server.process.send_signal(signal.SIGHUP)
                wait_for_log(server, text, count=before + 1)

        # A new certificate without its TLS key is refused, and the old one stays in use.
        renew_file("--tls-cert")
        sighup_until_logged("does not match")
        self.expect(cluster.put("/a", "value"), 201)
        self.assertIn("unknown CA", run_with_ca(cluster, "ls", exit_status=FAILURE).stderr)

        # The complete set of new files is loaded.
        renew_file("--tls-key")
        renew_file("--tls-ca")
        sighup_until_logged("certificates-read")
        self.assertEqual(run_with_ca(cluster, "get", "/a").stdout_bytes, b"value")
        cluster.volumes[0].stop()  # The master must connect again, with the new CA.
        cluster.volumes[0].start()
        wait_for("the store accepts an object", lambda: cluster.put("/b", "value").status == 201)


class MastersWithTls(Masters):
    def new_etcds(self):
        super().new_etcds()
        for etcd in self.etcds:
            plain_url = etcd.url
            etcd.url = "https://" + etcd.address
            etcd.argv = [etcd.url if word == plain_url else word for word in etcd.argv]
            etcd.argv += ["--cert-file", file_of("--tls-cert", TLS), "--key-file", file_of("--tls-key", TLS)]


class SeveralMastersTest(MastersTest):
    cluster_class = MastersWithTls

    def test_clients_and_volume_servers_can_use_a_follower(self):
        cluster = self.new_masters(masters=2, **STORE)
        follower = cluster.followers()[0]

        # The follower forwards a PUT to the leader. put_soon() repeats the PUT until it succeeds.
        response = cluster.put_soon(follower, "/a", "value")
        self.assertEqual(response.hops, [])

        run_with_ca(cluster, "put", "/b", "-", "-m", follower.url, data=b"other")
        self.assertEqual(cluster.get_at(follower, "/b").body, b"other")

        volume = cluster.new_volume(options=["--master", follower.url])
        wait_for("it has registered", lambda: volume.address in str(cluster.admin("/admin/volumes")))
        run_with_ca(cluster, "verify", "--masters")


if __name__ == "__main__":
    unittest.main()
