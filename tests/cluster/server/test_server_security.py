"""`larder server`: the credentials, the cluster secret and the certificates.

Arguments such as "a" and "b" are the directories of disks, and `store / "a"` is such a directory's path. The
store keeps its secrets in a/security, and copies them to security-copy on its other disks. An open store is
one without access keys. host() returns a simulated machine with its own network, and inside() runs a command
there.
"""
import pathlib
import re
import shutil
import socket
import ssl

from access import basic
from certificates import NEW_KEY, Authority, openssl
from clocks import DAY
from harness import curl, fetch
from namespaces import NetworkTest
from supervised import ServerTest, objects, wipe
from timing import racing

S3_OFFSET, CONSOLE_OFFSET = 10, 11  # local_machine() puts these ports this far above the master's.
# The default ports of a store with two disks.
MASTER_PORT, VOLUME_PORTS, S3_PORT, CONSOLE_PORT = 3000, (3001, 3002), 9000, 3080
ALL_PORTS = (MASTER_PORT, *VOLUME_PORTS, S3_PORT, CONSOLE_PORT)


def served_certificate(host, port, ca):
    """Connects as a strict client that trusts only `ca`."""
    context = ssl.create_default_context(cafile=ca)
    context.verify_flags |= ssl.VERIFY_X509_STRICT
    with context.wrap_socket(socket.create_connection((host, port), 30), server_hostname=host) as connection:
        return connection.getpeercert()


class LoopbackTest(ServerTest):
    def test_adding_a_key_to_an_open_store(self):
        store = self.local_machine(tls=False)  # This is the README's store.
        store.start("a", "b")
        stored = self.fill(store, objects(2))

        # The first access key closes the store and its console.
        added = store.run_larder("key", "add", "owner", "--permissions", "admin").stdout
        self.assertIn(f"S3 endpoint:  http://{store.host}:{store.port + S3_OFFSET}\n", added)
        store.await_banner(2)  # The supervisor restarts its programs, and prints the banner again.
        self.expect(fetch("GET", store.url + "/photos/0"), 401)
        self.expect(fetch("GET", f"http://{store.host}:{store.port + CONSOLE_OFFSET}/keys"), 401)
        self.assert_readable(store, stored)

        # A key that is added just before the stop also survives the loss of its disk.
        secret = re.search(r"Secret key: +(\S+)", store.run_larder("key", "add", "late").stdout)[1]
        store.stop()
        wipe(store / "a")
        with racing():  # The store must not be open even for a moment.
            store.start("b", "--replace", "a")
        self.expect(fetch("GET", store.url + "/photos/0"), 401)
        self.expect(fetch("GET", store.url + "/photos/0", None, basic("late:" + secret)), 200)

    def test_own_files(self):
        # The certificate alone must turn TLS on.
        store, authority = self.local_machine(tls=False), Authority()
        cert, key = authority.issue("IP:" + store.host)
        (store / "accounts").write_text("owner owner-secret admin\n")
        (store / "secret").write_text("a cluster secret that is long enough\n")
        store.start("a", "--tls-cert", cert, "--tls-key", key, "--tls-ca", authority.cert,
                    "--credentials", "accounts", "--secret", "secret")
        stored = self.fill(store, objects(2))

        # A restart without the options uses the same files, and the store generates only a token.
        store.restart("a")
        self.assert_readable(store, stored)
        self.assertEqual(store.account(), ("owner", "owner-secret"))
        self.assertEqual(store.settings["secret"], str(store / "secret"))
        self.assertEqual([path.name for path in (store / "a/security").iterdir()], ["token"])
        self.assertEqual(store.run_larder("get", "photos/0").stdout_bytes, stored["/photos/0"])

    def test_a_self_signed_certificate(self):
        store = self.local_machine()
        for name, host in (("other", "127.0.0.2"), ("own", store.host)):
            openssl("req", "-x509", *NEW_KEY, "-subj", "/CN=" + name, "-addext", "subjectAltName=IP:" + host,
                    "-keyout", store / f"{name}.key", "-out", store / f"{name}.pem")

        self.assert_refused(store, ["a", "--tls-cert", "other.pem", "--tls-key", "other.key"],
                            "is not valid for " + store.host)

        store.start("a", "--tls-cert", "own.pem", "--tls-key", "own.key")
        self.assert_readable(store, self.fill(store, objects(2)))
        self.assertTrue(store.url.startswith("https:"))

    def test_renewal(self):
        store = self.local_machine()
        store.run("a", "--tls", "--setup-only")
        security, authority = store / "a/security", Authority()
        # The test issues its certificates with the store's own CA.
        authority.cert, authority.key = str(security / "ca.pem"), str(security / "ca-key.pem")

        # A certificate with 100 days left is kept, and one with 80 days is renewed.
        for days, is_kept in ((100, True), (80, False)):
            paths = authority.issue("IP:" + store.host, days)
            pem = "".join(pathlib.Path(path).read_text() for path in paths)
            (security / "server.pem").write_text(pem)
            store.run("a", "--setup-only")
            self.assertEqual((security / "server.pem").read_text() == pem, is_kept)

        # The new certificate is valid for at most 825 days.
        store.start("a")
        served = served_certificate(store.host, store.port, authority.cert)
        start, end = (ssl.cert_time_to_seconds(served[name]) for name in ("notBefore", "notAfter"))
        self.assertIn((end - start) // DAY, range(800, 826))


class ExposedTest(NetworkTest):
    def test_from_the_defaults_to_a_secured_store(self):
        # By default, the store listens only on loopback, and the examples in its banner work.
        store = self.host("store1")
        banner = store.start("a", "b")
        for port in (MASTER_PORT, S3_PORT, CONSOLE_PORT):
            self.assertIn(f"http://127.0.0.1:{port}\n", banner)
        for port in ALL_PORTS:
            self.assertRaises(ConnectionRefusedError, socket.create_connection, (store.host, port), 30)
        examples = "\n".join(re.findall(r"(?m)^  curl .*", banner))
        self.assertEqual(self.inside(store, "env", "no_proxy=*", "sh", "-ec", examples), "hello")

        # On the network, it generates its secrets, and keeps them from the banner and from other users.
        banner = store.restart("a", "b", "--listen", "0.0.0.0")
        security = store / "a/security"
        for name in ("credentials", "secret", "ca.pem", "token"):
            self.assertIn(str(security / name), banner)
        self.assertNotIn(store.account()[1], banner)
        for path in (*security.iterdir(), *(store / "b/security-copy").iterdir()):
            is_private = path.stat().st_mode & 0o077 == 0
            self.assertEqual(is_private, path.name != "ca.pem", path)
        for name in ("a/index", "a/volume", "b/volume"):
            self.assertEqual((store / name).stat().st_mode & 0o007, 0, name)

        # Every port now has a certificate for the machine's names, and requests need credentials.
        for port in ALL_PORTS:
            names = served_certificate(store.host, port, security / "ca.pem")["subjectAltName"]
            self.assertLessEqual({("DNS", "store1"), ("DNS", "localhost")}, set(names))
        # These are the master, a volume, the S3 endpoint and the console.
        for url in ("3000/greeting", "3001/", "9000/", "3080/keys"):
            self.expect(fetch("GET", f"https://{store.host}:{url}"), 401, 403)
        account = store.account()
        response = curl("-L", "--cacert", security / "ca.pem", "-u", ":".join(account),
                        store.url + "/greeting")
        self.assertEqual(response.body, b"hello")

        # The credentials and the CA apply on loopback too, and survive the loss of the index disk.
        store.stop()
        shutil.copy(security / "ca.pem", store / "ca.pem")
        wipe(store / "a")
        store.start("b", "--replace", "a")
        self.assertEqual(store.url, "https://127.0.0.1:3000")
        get = ["curl", "-sSL", "--noproxy", "*", "--cacert", store / "ca.pem", store.url + "/greeting"]
        self.assertEqual(self.inside(store, *get, "-o", "/dev/null", "-w", "%{http_code}"), "401")
        self.assertEqual(self.inside(store, *get, "-u", ":".join(account)), "hello")

    def test_no_tls(self):
        first, second = self.host(), self.host()
        first.start("a", "--listen", "0.0.0.0", "--no-tls")
        self.assertEqual(first.url, "http://10.9.0.1:3000")
        self.expect(fetch("PUT", first.url + "/key", b"x"), 401)
        self.expect(fetch("GET", "http://10.9.0.1:3080/keys"), 401)
        first.run_larder("put", "key", data=b"x")

        # A machine that joins must do without TLS too.
        self.copy_token(first, second)
        self.assert_refused(second, ["--token", "token", "--tls", "a"], "the token decides", status=2)
        self.assertIn("has joined the store", second.start("--token", "token", "a"))
        self.await_replicas(second, "a", ["/key"])
