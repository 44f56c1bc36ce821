"""How the master reads the issuer's documents, follows its keys, and bears its outages.

start_sso_store() starts a store that trusts the mock `issuer`, and key() runs `larder key` as root. token() returns a
token for the subject "id-of-ann" with groups=["readwrite"], unless its arguments replace these claims.
session() exchanges such a token for a temporary access key. With GRANTS, the groups "readonly" and
"readwrite" get the built-in policies of those names. exchange() returns the raw response to a token, and
restart() starts the master again with only the given options for single sign-on. abilities() returns "rw" if
a client may read and write.
"""
import os
import time
from concurrent.futures import ThreadPoolExecutor

from certificates import Authority
from command_runner import ANY
from issuer import DISCOVERY, ec_key
from s3 import S3
from s3_stores import ROOT
from sessions import FORM
from timing import has_speed_limit, speed_limit
from waiting import wait_for
from web_identity import GRANTS, WebIdentityTest

FETCH_INTERVAL = 5  # The master fetches the keys at most once in this many seconds.


class IssuerTest(WebIdentityTest):
    def assert_unavailable(self, *words):
        """Checks that a good token is refused because the master cannot use the issuer, with these words."""
        self.sts_refused(self.exchange(self.token()), 400, "IDPCommunicationError", *words)

    def is_reported(self):
        """Returns whether `larder status` names the issuer, which it does only in a warning."""
        as_root = {"LARDER_ACCESS_KEY": ROOT[0], "LARDER_SECRET_KEY": ROOT[1]}
        return self.issuer.url in self.cluster.run_larder("status", variables=as_root, exit_status=ANY).stdout

    def await_accepted(self, token):
        wait_for("the master accepts the token", lambda: self.exchange(token).status == 200, every=0.25)


class Discovery(IssuerTest):
    def test_an_untrusted_certificate(self):
        # The master first trusts an unrelated CA, and then only the system's CAs.
        self.start_sso_store(*GRANTS, "--oidc-ca", Authority().cert)
        self.assert_unavailable("certificate")
        self.restart("--oidc-issuer", self.issuer.url, "--oidc-audience", "larder", *GRANTS)
        self.assert_unavailable("certificate")
        self.assertEqual(self.issuer.requests, {})

    def test_the_systems_cas_are_trusted_by_default(self):
        self.start_sso_store(*GRANTS)
        self.master.stop()
        self.master = self.cluster.master = self.cluster.new_master(
            ["--s3", str(self.s3.port), *self.security, "--oidc-issuer", self.issuer.url,
             "--oidc-audience", "larder", *GRANTS])
        self.master.environment = dict(os.environ, SSL_CERT_FILE=self.issuer.ca)
        self.cluster.start_master()
        self.await_accepted(self.token())

    def test_unacceptable_documents(self):
        self.start_sso_store(*GRANTS)
        self.ok(self.exchange(self.token()))

        other = self.new_issuer()
        # This key set has the right keys, but is too large.
        padded = {"keys": [key.jwk for key in self.issuer.keys], "pad": "x" * (8 << 20)}

        # Each case has changes to the discovery document, replaced responses, and a word of the refusal.
        for discovery, responses, word in (
                ({"issuer": other.url, "jwks_uri": other.url + "/jwks"}, {}, other.url),
                ({"issuer": None}, {}, "issuer"),
                ({"jwks_uri": other.url.replace("https:", "http:") + "/jwks"}, {}, "https"),
                ({"jwks_uri": None}, {}, "jwks_uri"),
                ({}, {DISCOVERY: (200, {}, b"<html>")}, ""),
                ({}, {DISCOVERY: (302, {"Location": other.url + DISCOVERY}, b"")}, "302"),
                ({}, {"/jwks": (404, {}, b"")}, "404"),
                ({}, {"/jwks": (200, {}, {"keys": []})}, "key"),
                ({}, {"/jwks": (200, {}, padded)}, "")):
            with self.subTest(discovery=discovery, responses=str(responses)[:80]):
                self.issuer.discovery, self.issuer.responses = discovery, responses
                self.restart(*self.issuer.options(*GRANTS))
                self.assert_unavailable(word)

        # The master has never contacted the other issuer.
        self.assertEqual(other.requests, {})

    def test_issuers_with_a_path(self):
        # --oidc-issuer may also be the URL of the discovery document, and the issuer's path may end in a
        # slash.
        self.issuer = self.new_issuer(path="/realms/main")
        self.start_sso_store(*GRANTS, "--oidc-issuer", self.issuer.url + DISCOVERY)
        self.ok(self.exchange(self.token()))
        self.assert_invalid_token(self.token(iss=self.issuer.url.replace("main", "other")), "issuer")
        self.issuer = self.new_issuer(path="/application/o/larder/")
        for url in (self.issuer.url, self.issuer.url[:-1] + DISCOVERY):
            self.restart(*self.issuer.options(*GRANTS, "--oidc-issuer", url))
            self.ok(self.exchange(self.token()))


class Rotation(IssuerTest):
    def test_a_new_key_is_found_during_a_flood(self):
        began = time.monotonic()
        self.start_sso_store(*GRANTS)
        old, session = self.token(), self.session()
        for _ in range(20):
            self.ok(self.exchange(old))

        # The issuer rotates its key while tokens with unknown keys keep arriving.
        flood = [self.token(ec_key("unpublished"), header={"kid": str(number)}) for number in range(10)]
        self.issuer.rotate(ec_key("next"))
        new = self.token()
        with ThreadPoolExecutor(len(flood)) as pool:
            def is_accepted():
                list(pool.map(self.assert_invalid_token, flood))
                return self.exchange(new).status == 200
            wait_for("the master accepts the new key", is_accepted, every=0.25)
            for _ in range(3):
                self.assertTrue(is_accepted())

        # The flood causes at most one fetch per interval.
        for path in (DISCOVERY, "/jwks"):
            self.assertLessEqual(self.issuer.requests[path], 1 + (time.monotonic() - began) / FETCH_INTERVAL)

        # The old key is no longer accepted, but its session continues.
        self.assert_invalid_token(old, "signature")
        self.assertEqual(self.abilities(session), "rw")


class Outages(IssuerTest):
    def test_an_issuer_that_is_down_at_the_start(self):
        self.issuer.down = True
        self.start_sso_store(*GRANTS)
        self.assert_unavailable("503")
        wait_for("larder status reports the issuer", self.is_reported, every=0.25)
        self.issuer.down = False
        wait_for("the warning disappears", lambda: not self.is_reported(), every=0.5)
        self.ok(self.exchange(self.token()))

    def test_a_hanging_issuer(self):
        self.start_sso_store(*GRANTS)
        # The master already has the key of `cached`, but must fetch the key of `unknown`.
        session, cached, unknown = self.session(), self.token(), self.token(ec_key("next"))

        self.issuer.hang()
        with ThreadPoolExecutor(40) as pool:
            def others_overtake():
                """A master that made the others wait would respond to them only after the fetch."""
                before = self.issuer.requests.total()
                waiting = [pool.submit(self.exchange, unknown) for _ in range(40)]
                wait_for("the master fetches or responds", lambda: (
                    self.issuer.requests.total() > before or all(request.done() for request in waiting)))
                self.ok(self.exchange(cached))
                self.assertEqual((self.abilities(session), self.abilities(self.s3)), ("rw", "rw"))
                self.key("list")
                return not all(request.done() for request in waiting)
            wait_for("other requests overtake those that wait", others_overtake, every=1)

            # The status reports the outage, and tokens with a known key still work.
            wait_for("larder status reports the issuer", self.is_reported, every=1)
            self.ok(self.exchange(cached))

            # When the issuer recovers, its new key is accepted and the warning ends.
            self.issuer.rotate(ec_key("next"))
            self.issuer.resume()
        self.await_accepted(unknown)
        wait_for("the warning disappears", lambda: not self.is_reported(), every=0.5)

    @has_speed_limit
    def test_the_master_stops_while_the_issuer_hangs(self):
        self.issuer.hang()
        self.start_sso_store(*GRANTS)
        wait_for("the master waits for the issuer", lambda: self.issuer.requests)
        body = b"Action=AssumeRoleWithWebIdentity&WebIdentityToken=" + self.token().encode()
        for _ in range(3):  # These clients leave before they have a response.
            with S3(self.s3.port).begin("POST", "/", body, FORM) as connection:
                connection.send(body)
                self.ok(self.s3.get(self.object))
        began = time.monotonic()
        self.master.stop()
        speed_limit("seconds until the master has stopped", time.monotonic() - began, 2)
        self.assertEqual(self.cluster.check(), [])  # No server has crashed or exited with an error.
