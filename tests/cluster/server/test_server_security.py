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
import stat

from access import basic
from certificates import NEW_KEY, Authority, openssl
from clocks import DAY
from harness import curl, fetch
from namespaces import NetworkTest
from supervised import ServerTest, objects, wipe
from timing import racing

# local_machine() puts these ports this far above the master's.
S3_OFFSET = 10
CONSOLE_OFFSET = 11

# The default ports of a store with two disks.
MASTER_PORT = 3000
VOLUME_PORTS = (3001, 3002)
S3_PORT = 9000
CONSOLE_PORT = 3080
ALL_PORTS = (MASTER_PORT, *VOLUME_PORTS, S3_PORT, CONSOLE_PORT)


def served_certificate(host, port, ca):
    """Connects as a strict client that trusts only `ca`."""
    context = ssl.create_default_context(cafile=ca)
    context.verify_flags |= ssl.VERIFY_X509_STRICT
    with context.wrap_socket(socket.create_connection((host, port), 30), server_hostname=host) as connection:
        return connection.getpeercert()


class LoopbackTest(ServerTest):
    def test_the_first_access_key_closes_an_open_store_for_good(self):
        store = self.local_machine(tls=False)  # This is the README's store.
        store.start("a", "b")
        stored = self.fill(store, objects(2))

        # The first access key closes the store and its console.
        added = store.run_larder("key", "add", "owner", "--permissions", "admin").stdout
        self.assertIn(f"S3 endpoint:  http://{store.host}:{store.port + S3_OFFSET}\n", added)
        store.await_banner(count=2)  # The supervisor restarts its programs, and prints the banner again.
        self.expect(fetch("GET", store.url + "/photos/0"), 401)
        self.expect(fetch("GET", f"http://{store.host}:{store.port + CONSOLE_OFFSET}/keys"), 401)
        self.assert_readable(store, stored)

        # A key that is added just before the stop also survives the loss of its disk.
        added = store.run_larder("key", "add", "late").stdout
        secret = re.search(r"Secret key: +(\S+)", added)[1]
        store.stop()
        wipe(store / "a")
        with racing():  # The store must not be open even for a moment.
            store.start("b", "--replace", "a")
        self.expect(fetch("GET", store.url + "/photos/0"), 401)
        self.expect(fetch("GET", store.url + "/photos/0", headers=basic("late:" + secret)), 200)

    def test_the_store_remembers_the_operators_own_files(self):
        store = self.local_machine(tls=False)  # The certificate alone must turn TLS on.
        authority = Authority()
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

    def self_signed_options(self, store, *, name, address):
        """Creates a self-signed certificate for the address, and returns the options that name it."""
        openssl("req", "-x509", *NEW_KEY, "-subj", "/CN=" + name, "-addext", "subjectAltName=IP:" + address,
                "-keyout", store / f"{name}.key", "-out", store / f"{name}.pem")
        return ["--tls-cert", f"{name}.pem", "--tls-key", f"{name}.key"]

    def test_a_self_signed_certificate_for_another_address_is_refused(self):
        store = self.local_machine()
        options = self.self_signed_options(store, name="other", address="127.0.0.2")

        self.assert_refused(store, ["a", *options], "is not valid for " + store.host)

    def test_a_self_signed_certificate_for_the_stores_address_works(self):
        store = self.local_machine()
        options = self.self_signed_options(store, name="own", address=store.host)

        store.start("a", *options)

        stored = self.fill(store, objects(2))
        self.assert_readable(store, stored)
        self.assertTrue(store.url.startswith("https:"))

    def store_with_expiring_certificate(self, *, days_left):
        """Returns a stopped store whose certificate is from its own CA, and the path of that certificate."""
        store = self.local_machine()
        store.run("a", "--tls", "--setup-only")
        security = store / "a/security"

        authority = Authority()
        authority.cert = str(security / "ca.pem")
        authority.key = str(security / "ca-key.pem")
        cert, key = authority.issue("IP:" + store.host, days_left)
        (security / "server.pem").write_text(pathlib.Path(cert).read_text() + pathlib.Path(key).read_text())
        return store, security / "server.pem"

    def test_a_certificate_with_100_days_left_is_kept(self):
        store, certificate = self.store_with_expiring_certificate(days_left=100)
        before = certificate.read_text()

        store.run("a", "--setup-only")

        self.assertEqual(certificate.read_text(), before)

    def test_a_certificate_with_80_days_left_is_renewed_for_at_most_825_days(self):
        store, certificate = self.store_with_expiring_certificate(days_left=80)
        before = certificate.read_text()

        store.run("a", "--setup-only")
        self.assertNotEqual(certificate.read_text(), before)

        store.start("a")
        served = served_certificate(store.host, store.port, store / "a/security/ca.pem")
        start = ssl.cert_time_to_seconds(served["notBefore"])
        end = ssl.cert_time_to_seconds(served["notAfter"])
        days = (end - start) // DAY
        self.assertGreaterEqual(days, 800)
        self.assertLessEqual(days, 825)


class ExposedTest(NetworkTest):
    def test_a_store_secures_itself_when_it_first_listens_on_the_network(self):
        # By default, the store listens only on loopback, and the examples in its banner work.
        store = self.host("store1")
        banner = store.start("a", "b")
        for port in (MASTER_PORT, S3_PORT, CONSOLE_PORT):
            self.assertIn(f"http://127.0.0.1:{port}\n", banner)
        for port in ALL_PORTS:
            with self.assertRaises(ConnectionRefusedError):
                socket.create_connection((store.host, port), timeout=30)
        # The examples store "hello" as /greeting, and read it back.
        examples = "\n".join(re.findall(r"(?m)^  curl .*", banner))
        self.assertEqual(self.inside(store, "env", "no_proxy=*", "sh", "-ec", examples), "hello")

        # On the network, it generates its secrets, and keeps them from the banner and from other users.
        banner = store.restart("a", "b", "--listen", "0.0.0.0")
        security = store / "a/security"
        for name in ("credentials", "secret", "ca.pem", "token"):
            self.assertIn(str(security / name), banner)
        _, secret_key = store.account()
        self.assertNotIn(secret_key, banner)
        for path in (*security.iterdir(), *(store / "b/security-copy").iterdir()):
            shared_permissions = path.stat().st_mode & (stat.S_IRWXG | stat.S_IRWXO)
            if path.name == "ca.pem":  # Every client needs the CA's certificate.
                self.assertNotEqual(shared_permissions, 0, path)
            else:
                self.assertEqual(shared_permissions, 0, path)
        for name in ("a/index", "a/volume", "b/volume"):
            self.assertEqual((store / name).stat().st_mode & stat.S_IRWXO, 0, name)

        # Every port now has a certificate for the machine's names, and requests need credentials.
        for port in ALL_PORTS:
            names = served_certificate(store.host, port, security / "ca.pem")["subjectAltName"]
            self.assertIn(("DNS", "store1"), names)
            self.assertIn(("DNS", "localhost"), names)
        path_by_port = {MASTER_PORT: "/greeting", VOLUME_PORTS[0]: "/", S3_PORT: "/", CONSOLE_PORT: "/keys"}
        for port, path in path_by_port.items():
            self.expect(fetch("GET", f"https://{store.host}:{port}{path}"), 401, 403)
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

    def test_no_tls_still_requires_credentials_and_applies_to_machines_that_join(self):
        first = self.host()
        second = self.host()

        first.start("a", "--listen", "0.0.0.0", "--no-tls")
        self.assertEqual(first.url, "http://10.9.0.1:3000")
        self.expect(fetch("PUT", first.url + "/key", b"x"), 401)
        self.expect(fetch("GET", "http://10.9.0.1:3080/keys"), 401)
        first.run_larder("put", "key", data=b"x")

        # A machine that joins must do without TLS too.
        self.copy_token(first, second)
        self.assert_refused(second, ["--token", "token", "--tls", "a"], "the token decides", status=2)
        banner = second.start("--token", "token", "a")
        self.assertIn("has joined the store", banner)
        self.await_replicas(second, "a", ["/key"])
