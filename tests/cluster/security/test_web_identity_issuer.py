"""How the master reads the issuer's documents, follows its keys, and bears its outages.

The issuer is a mock OpenID Connect provider. Its discovery document points to its key set at /jwks, and
`issuer.requests` counts its requests by path. start_sso_store() starts a store that trusts `self.issuer`, and
restart() starts the master again with only the given options for single sign-on.

token() returns a token that may read and write under the options GRANTS. exchange() returns the master's
response to a token, and session() returns an S3 client with a temporary access key. abilities() returns "rw"
if a client may read and write.
"""
import os
import time
from concurrent.futures import ThreadPoolExecutor
from typing import NamedTuple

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


class Fault(NamedTuple):
    discovery: dict | None = None  # These members replace those of the discovery document.
    responses: dict | None = None  # This maps a path to the status, headers and body that it gets instead.
    message: str = ""  # The master's refusal contains this text.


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
    def test_an_issuer_with_an_untrusted_certificate_gets_no_request(self):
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

    def test_an_unacceptable_document_makes_the_issuer_unusable(self):
        self.start_sso_store(*GRANTS)
        self.ok(self.exchange(self.token()))

        other = self.new_issuer()
        # This key set has the right keys, but is too large.
        padded = {"keys": [key.jwk for key in self.issuer.keys], "pad": "x" * (8 << 20)}

        faults = {
            "the document names another issuer":
                Fault(discovery={"issuer": other.url, "jwks_uri": other.url + "/jwks"}, message=other.url),
            "the document names no issuer": Fault(discovery={"issuer": None}, message="issuer"),
            "the key set has no TLS":
                Fault(discovery={"jwks_uri": other.url.replace("https:", "http:") + "/jwks"},
                      message="https"),
            "the document names no key set": Fault(discovery={"jwks_uri": None}, message="jwks_uri"),
            "the document is not JSON": Fault(responses={DISCOVERY: (200, {}, b"<html>")}),
            "a redirect":
                Fault(responses={DISCOVERY: (302, {"Location": other.url + DISCOVERY}, b"")}, message="302"),
            "the key set is missing": Fault(responses={"/jwks": (404, {}, b"")}, message="404"),
            "the key set is empty": Fault(responses={"/jwks": (200, {}, {"keys": []})}, message="key"),
            "the key set is too large": Fault(responses={"/jwks": (200, {}, padded)}),
        }
        for case, fault in faults.items():
            with self.subTest(case):
                self.issuer.discovery = fault.discovery or {}
                self.issuer.responses = fault.responses or {}
                self.restart(*self.issuer.options(*GRANTS))
                self.assert_unavailable(fault.message)

        # The master has never contacted the other issuer.
        self.assertEqual(other.requests, {})

    def test_the_option_may_be_the_url_of_the_discovery_document(self):
        self.issuer = self.new_issuer(path="/realms/main")
        self.start_sso_store(*GRANTS, "--oidc-issuer", self.issuer.url + DISCOVERY)

        self.ok(self.exchange(self.token()))
        other_realm = self.issuer.url.replace("main", "other")
        self.assert_invalid_token(self.token(iss=other_realm), "issuer")

    def test_the_path_of_the_issuer_may_end_with_a_slash(self):
        # The store has used another issuer before.
        self.start_sso_store(*GRANTS)
        self.ok(self.exchange(self.token()))
        self.issuer = self.new_issuer(path="/application/o/larder/")

        for url in (self.issuer.url, self.issuer.url.removesuffix("/") + DISCOVERY):
            self.restart(*self.issuer.options(*GRANTS, "--oidc-issuer", url))
            self.ok(self.exchange(self.token()))


class Rotation(IssuerTest):
    def test_a_new_key_is_found_during_a_flood(self):
        began = time.monotonic()
        self.start_sso_store(*GRANTS)
        old = self.token()
        session = self.session()
        # Tokens with a known key must cause no fetch, which the count below checks too.
        for _ in range(20):
            self.ok(self.exchange(old))

        # The issuer rotates its key while tokens with unknown keys keep arriving.
        flood = [self.token(ec_key("unpublished"), header={"kid": str(number)}) for number in range(10)]
        self.issuer.rotate(ec_key("next"))
        new = self.token()
        with ThreadPoolExecutor(len(flood)) as pool:
            def is_accepted():
                """Sends the whole flood at once, and then tries the token with the new key."""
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
    def test_an_issuer_that_is_down_at_the_start_is_reported_until_it_recovers(self):
        self.issuer.down = True
        self.start_sso_store(*GRANTS)
        self.assert_unavailable("503")
        wait_for("larder status reports the issuer", self.is_reported, every=0.25)

        self.issuer.down = False
        wait_for("the warning disappears", lambda: not self.is_reported(), every=0.5)
        self.ok(self.exchange(self.token()))

    def test_a_hanging_issuer_delays_only_tokens_with_an_unknown_key(self):
        self.start_sso_store(*GRANTS)
        # The master already has the key of `cached`, but must fetch the key of `unknown`.
        cached = self.token()
        unknown = self.token(ec_key("next"))
        session = self.session()

        self.issuer.hang()
        clients = 40
        with ThreadPoolExecutor(clients) as pool:
            def others_overtake():
                """Returns whether other requests complete while tokens still wait for the issuer. A master
                that made the others wait would respond to them only after the fetch."""
                requests_before = self.issuer.requests.total()
                waiting = [pool.submit(self.exchange, unknown) for _ in range(clients)]

                def all_done():
                    return all(request.done() for request in waiting)

                # Within FETCH_INTERVAL of its last fetch, the master responds without fetching again.
                wait_for("the master fetches or responds",
                         lambda: self.issuer.requests.total() > requests_before or all_done())
                self.ok(self.exchange(cached))
                self.assertEqual(self.abilities(session), "rw")
                self.assertEqual(self.abilities(self.s3), "rw")  # This is root's client.
                self.key("list")  # This runs `larder key list`.
                return not all_done()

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
