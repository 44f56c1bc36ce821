"""The certificates of `larder server` fit the S3 domain, and a clock that has been corrected."""
import socket
import ssl
import subprocess

from certificates import NEW_KEY, openssl
from clocks import YEAR, Clock
from harness import fetch
from supervised import ServerTest, objects
from timing import racing


class CertificateTest(ServerTest):
    def setUp(self):
        self.store = self.local_machine()
        self.security = self.store / "a/security"
        self.clock = Clock(str(self.store.root / "clock"))
        self.wrong = [f"{name}={value}" for name, value in self.clock.environment().items()]

    def verifies(self, port, ca, name=None):
        context = ssl.create_default_context(cadata=ca)
        context.verify_flags |= ssl.VERIFY_X509_STRICT
        connection = socket.create_connection((self.store.host, port), 30)
        with context.wrap_socket(connection, server_hostname=name or self.store.host):
            return True

    def set_up_store(self):
        self.store.launch("a", "--tls", "--setup-only", env=self.wrong)
        self.store.await_exit(0)

    def date_the_ca(self):
        """Replaces the CA with one like those of earlier releases, which lasted 30 years."""
        subprocess.run(["env", *self.wrong, "openssl", "req", "-x509", *NEW_KEY, "-days", "10950",
                        "-subj", "/CN=larder CA 01234567", "-addext", "keyUsage=critical,keyCertSign",
                        "-keyout", self.security / "ca-key.pem", "-out", self.security / "ca.pem"],
                       check=True, capture_output=True)

    def test_a_new_ca_is_valid_whenever_it_was_created(self):
        self.clock.shift(YEAR)
        with racing():  # The barrier does not share the store's wrong clock.
            self.store.start("a", "--tls", env=self.wrong)
        ca = (self.security / "ca.pem").read_text()
        self.store.restart("a")
        self.assert_readable(self.store, self.fill(self.store, objects(1)))
        self.verifies(self.store.port, ca)

    def test_a_dated_ca_is_signed_again(self):
        self.set_up_store()
        for make_wrong in self.clock.unset, lambda: self.clock.shift(YEAR):
            make_wrong()
            self.date_the_ca()
            self.set_up_store()
            key = (self.security / "ca-key.pem").read_text()
            self.assertIn("signed again", self.store.run("a", "--setup-only"))
            openssl("verify", "-CAfile", self.security / "ca.pem", self.security / "server.pem")
            self.assertEqual((self.security / "ca-key.pem").read_text(), key)

    def test_clients_keep_their_copy_of_a_good_ca(self):
        self.set_up_store()
        self.date_the_ca()
        copy = self.store / "copy.pem"
        copy.write_text((self.security / "ca.pem").read_text())
        self.set_up_store()
        self.assertEqual((self.security / "ca.pem").read_text(), copy.read_text())
        for change in self.clock.unset, lambda: self.clock.shift(0):
            change()
            self.set_up_store()
        openssl("verify", "-CAfile", copy, self.security / "server.pem")

    def test_the_clock_is_corrected_while_the_store_runs(self):
        store = self.store
        self.clock.unset()
        self.set_up_store()
        self.date_the_ca()
        with racing():  # The barrier would reject the CA, which is not valid now.
            store.start("a", env=self.wrong)

        # After the correction, every port gets a valid certificate without a restart.
        self.clock.shift(0)
        store.await_output("signed again")
        ca = (self.security / "ca.pem").read_text()
        for port in store.port, store.port + 1, store.port + 11:
            store.until(f"port {port} has a valid certificate", lambda port=port: self.verifies(port, ca))

        # Both clients and the console can use the store.
        store.await_banner()  # This makes the test's client trust the new CA.
        self.assert_readable(store, self.fill(store, objects(1)))
        console = f"https://{store.host}:{store.port + 11}/keys?prefix=/photos/"
        store.until("the console reaches the master", lambda: fetch("GET", console).status == 200)

    def test_a_token_with_a_dated_ca(self):
        store, other = self.store, self.local_machine()
        (store / "secret").write_text("a cluster secret that is long enough\n")
        store.options += ["--secret", "secret", "--replicas", "1"]
        self.clock.unset()
        self.set_up_store()
        self.date_the_ca()
        self.set_up_store()
        (other / "token").write_text((self.security / "token").read_text())
        store.start("a")
        other.start("b", "--token", "token")
        store.until("both disks are up", lambda: [v["state"] for v in store.volumes()] == ["up"] * 2)

    def test_the_s3_domain(self):
        store = self.store
        self.set_up_store()
        (store / "master.conf").write_text("S3_Domain = '*.S3.example.' # for buckets\n")
        store.start("a", "--master-config", "master.conf")
        for name in "s3.example", "photos.s3.example", store.host:
            self.verifies(store.port + 10, (self.security / "ca.pem").read_text(), name)
        store.stop()
        certificate = (self.security / "server.pem").read_text()
        store.run("a", "--master-config", "master.conf", "--setup-only")
        self.assertEqual((self.security / "server.pem").read_text(), certificate)
