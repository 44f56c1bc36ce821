"""The certificates of `larder server` fit the S3 domain, and a clock that has been corrected.

The store creates its own CA in a/security, where "a" is its disk. A "dated" CA is valid only for 30 years
from its creation, as in earlier releases, so it is invalid if the clock was wrong at that time. The store
then signs it again with the same key.

Only programs that get the variables in `fake_clock_env` see `clock`. unset() sets it to 1970, and shift(0)
corrects it. Usually, start() ends by waiting for a settled store, and racing() skips that wait.
"""
import socket
import ssl

from certificates import NEW_KEY, openssl
from clocks import YEAR, Clock
from command_runner import run_command
from harness import fetch
from supervised import ServerTest, objects
from timing import racing
from waiting import wait_for

# With local_machine(), these ports are this far above the master's.
VOLUME_OFFSET = 1
S3_OFFSET = 10
CONSOLE_OFFSET = 11


class CertificateTest(ServerTest):
    def setUp(self):
        self.store = self.local_machine()
        self.security = self.store / "a/security"
        self.clock = Clock(str(self.store.root / "clock"))
        self.fake_clock_env = [f"{name}={value}" for name, value in self.clock.environment().items()]

    def verify_certificate(self, port, ca, name=None):
        """Returns True, or raises SSLError if the port's certificate is not valid for the CA and name."""
        context = ssl.create_default_context(cadata=ca)
        context.verify_flags |= ssl.VERIFY_X509_STRICT
        connection = socket.create_connection((self.store.host, port), 30)
        with context.wrap_socket(connection, server_hostname=name or self.store.host):
            return True

    def set_up_at_fake_time(self):
        """Runs --setup-only at the time that `clock` shows."""
        self.store.launch("a", "--tls", "--setup-only", env=self.fake_clock_env)
        self.store.await_exit(status=0)

    def install_dated_ca(self):
        """Replaces the CA with one like those of earlier releases, which lasted 30 years."""
        run_command("env", *self.fake_clock_env, "openssl", "req", "-x509", *NEW_KEY, "-days", 30 * 365,
                    "-subj", "/CN=larder CA 01234567", "-addext", "keyUsage=critical,keyCertSign",
                    "-keyout", self.security / "ca-key.pem", "-out", self.security / "ca.pem")

    def test_a_new_ca_is_valid_whenever_it_was_created(self):
        self.clock.shift(YEAR)
        with racing():  # The test's own requests do not share the store's wrong clock.
            self.store.start("a", "--tls", env=self.fake_clock_env)
        ca = (self.security / "ca.pem").read_text()

        # The CA is still valid when the store restarts with the right time.
        self.store.restart("a")
        stored = self.fill(self.store, objects(1))
        self.assert_readable(self.store, stored)
        self.verify_certificate(self.store.port, ca)

    def assert_dated_ca_is_signed_again_with_its_key(self):
        """Installs a dated CA at the time that `clock` shows, and then starts with the real time."""
        self.install_dated_ca()
        self.set_up_at_fake_time()
        key = (self.security / "ca-key.pem").read_text()

        output = self.store.run("a", "--setup-only")

        self.assertIn("signed again", output)
        openssl("verify", "-CAfile", self.security / "ca.pem", self.security / "server.pem")
        self.assertEqual((self.security / "ca-key.pem").read_text(), key)

    def test_a_dated_ca_is_signed_again_each_time_that_the_clock_was_wrong(self):
        self.set_up_at_fake_time()

        # The CA is from 1970.
        self.clock.unset()
        self.assert_dated_ca_is_signed_again_with_its_key()

        # The same store then gets a CA from next year.
        self.clock.shift(YEAR)
        self.assert_dated_ca_is_signed_again_with_its_key()

    def test_clients_keep_their_copy_of_a_good_ca(self):
        self.set_up_at_fake_time()
        self.install_dated_ca()
        copy = self.store / "copy.pem"
        copy.write_text((self.security / "ca.pem").read_text())

        # A valid CA is left alone.
        self.set_up_at_fake_time()
        self.assertEqual((self.security / "ca.pem").read_text(), copy.read_text())

        # The copy still works after a start with an unset clock.
        self.clock.unset()
        self.set_up_at_fake_time()
        self.clock.shift(0)
        self.set_up_at_fake_time()
        openssl("verify", "-CAfile", copy, self.security / "server.pem")

    def test_a_running_store_renews_its_certificates_when_the_clock_is_corrected(self):
        store = self.store
        self.clock.unset()
        self.set_up_at_fake_time()
        self.install_dated_ca()
        with racing():  # The test's own requests would reject the CA, which is not valid now.
            store.start("a", env=self.fake_clock_env)

        # After the correction, every port gets a valid certificate without a restart.
        self.clock.shift(0)
        store.await_output("signed again")
        ca = (self.security / "ca.pem").read_text()
        for port in store.port, store.port + VOLUME_OFFSET, store.port + CONSOLE_OFFSET:
            wait_for(f"port {port} has a valid certificate",
                     lambda port=port: self.verify_certificate(port, ca), every=0.1, ignoring=OSError)

        # Both clients and the console can use the store.
        store.await_banner()  # This makes the test's client trust the new CA.
        stored = self.fill(store, objects(1))
        self.assert_readable(store, stored)
        console = f"https://{store.host}:{store.port + CONSOLE_OFFSET}/keys?prefix=/photos/"
        wait_for("the console reaches the master", lambda: fetch("GET", console).status == 200,
                 every=0.1, ignoring=OSError)

    def test_a_machine_joins_with_a_token_that_has_the_dated_ca(self):
        store = self.store
        other = self.local_machine()
        (store / "secret").write_text("a cluster secret that is long enough\n")
        store.options += ["--secret", "secret", "--replicas", "1"]
        self.clock.unset()
        self.set_up_at_fake_time()
        self.install_dated_ca()
        self.set_up_at_fake_time()  # This writes the dated CA into the token.
        (other / "token").write_text((self.security / "token").read_text())

        # The machine joins, although the store has signed its CA again since the token was written.
        store.start("a")
        other.start("b", "--token", "token")
        wait_for("both disks are up", lambda: [volume["state"] for volume in store.volumes()] == ["up"] * 2,
                 every=0.1, ignoring=OSError)

    def test_the_certificate_covers_the_s3_domain(self):
        store = self.store
        self.set_up_at_fake_time()
        # The certificate covers the domain and its buckets, however untidily the setting is written.
        (store / "master.conf").write_text("S3_Domain = '*.S3.example.' # for buckets\n")
        store.start("a", "--master-config", "master.conf")
        for name in "s3.example", "photos.s3.example", store.host:
            self.verify_certificate(store.port + S3_OFFSET, (self.security / "ca.pem").read_text(), name)

        # The next start keeps the certificate.
        store.stop()
        certificate = (self.security / "server.pem").read_text()
        store.run("a", "--master-config", "master.conf", "--setup-only")
        self.assertEqual((self.security / "server.pem").read_text(), certificate)
