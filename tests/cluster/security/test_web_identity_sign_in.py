"""The master's part of signing in to the console: it redeems a code, and returns a temporary access key.

`self.console` plays the console. Its authorize() visits the mock `self.issuer` as "ann", who is in the group
"readwrite", and returns a request with the code. redeem() sends that request to the master, encrypted with
the cluster secret. sign_in() does both, and returns a client for the master's native port.

With GRANTS, the groups "readonly" and "readwrite" get the built-in policies of those names. restart() starts
the master again with only the given options for single sign-on. `self.object` is the path of an object.
"""
import json
from urllib.parse import parse_qsl, urlsplit

from access import basic
from command_runner import run_command
from harness import BIN, fetch
from issuer import CLIENT_SECRET
from s3_stores import ROOT
from sessions import assume_role
from timing import no_stalls
from web_identity import GRANTS, ConsoleClient, WebIdentityTest, failed_check


@no_stalls  # No option changes how long the master waits for the issuer.
class SignIn(WebIdentityTest):
    def start_store_and_console(self, *options):
        self.start_sso_store(*GRANTS, *options)
        self.session()  # This waits for the store's sign-in secret.
        self.console = ConsoleClient(self.master, self.secret, self.issuer)

    def redeem_new_code(self, **changes):
        """Gets a new code, changes these members of the request, and returns the master's response."""
        request = self.console.authorize()
        return self.console.redeem({**request, **changes})

    def assert_sign_in_refused(self, response, cause):
        self.expect(response, 403)
        self.assertIn(cause, failed_check(response.body.decode()))

    def s3_abilities(self):
        """Signs in, and returns "r" if the session may read through S3, followed by "w" if it may write."""
        return self.abilities(self.console.sign_in().but(port=self.s3.port))

    def test_the_authorization_url_asks_for_the_profile_and_the_groups(self):
        self.start_store_and_console()
        self.console.authorize()  # This waits until the master knows the issuer.

        url = self.console.describe()["authorization_url"]

        query = dict(parse_qsl(urlsplit(url).query))
        self.assertEqual(sorted(query["scope"].split()), ["email", "groups", "openid", "profile"])

    def test_a_code_works_once_and_only_with_its_own_request(self):
        self.start_store_and_console()
        request = self.console.authorize()

        session = self.console.decrypt(self.console.redeem(request))
        self.assertEqual(session["name"], "ann")
        self.assertEqual(session["seconds"], 12 * 3600)

        # The issuer refuses a used code, and a new code with the wrong verifier or redirect URI.
        repeated = self.expect(self.console.redeem(request), 403)
        self.assertIn(b"invalid_grant", repeated.body)
        wrong_verifier = self.redeem_new_code(code_verifier="another" * 7)  # It needs 43 characters or more.
        self.assert_sign_in_refused(wrong_verifier, "invalid_grant")
        wrong_uri = self.redeem_new_code(redirect_uri="https://another.example/")
        self.assert_sign_in_refused(wrong_uri, "invalid_grant")

        # The ID token has the groups, so the master has not asked for them.
        self.assertEqual(self.issuer.requests["/userinfo"], 0)

    def test_groups_that_the_id_token_lacks_come_from_userinfo_for_the_same_subject(self):
        self.start_store_and_console()
        self.issuer.id_claims = {"groups": None}  # None removes a claim.

        self.issuer.userinfo = {"groups": ["readonly"]}
        self.assertEqual(self.s3_abilities(), "r")

        for subject in ("id-of-bob", None):
            self.issuer.userinfo = {"sub": subject}
            self.assert_sign_in_refused(self.redeem_new_code(), "sub")

    def test_a_failure_of_userinfo_matters_only_if_groups_grant_policies(self):
        self.start_store_and_console()
        self.issuer.id_claims = {"groups": None}
        self.issuer.responses = {"/userinfo": (500, {}, b"")}  # These are the status, headers and body.

        self.expect(self.redeem_new_code(), 503)

        self.restart(*self.issuer.options("--oidc-subject", "id-of-ann=readonly"))
        self.assertEqual(self.s3_abilities(), "r")

    def test_only_the_group_that_the_option_names_administers(self):
        self.start_store_and_console("--oidc-admin", "operators")
        # A person outside the group can read an object, which may be a redirect, but is no administrator.
        person = self.console.sign_in()
        self.expect(person.get(self.object), 200, 302)
        self.expect(person.get("/admin/status"), 403)

        # A member of the group is an administrator, but can create neither access keys nor sessions.
        self.issuer.person["groups"] = ["operators"]
        admin = self.console.sign_in()
        self.ok(admin.get("/admin/status"))
        self.assertEqual(self.abilities(admin.but(port=self.s3.port)), "rw")
        request = {"action": "add", "access_key": "mine", "permissions": "read"}
        self.expect(admin.post("/admin/accounts", json.dumps(request).encode()), 403)
        self.sts_refused(assume_role(admin.but(port=self.s3.port)), 403, "AccessDenied")

        # That permission ends when the option no longer names the group.
        for options in (("--oidc-admin", "others"), ()):
            self.restart(*self.issuer.options(*GRANTS, *options))
            self.expect(admin.get("/admin/status"), 403)

        # An ordinary session continues until all sessions are ended.
        self.expect(person.get(self.object), 200, 302)
        self.key("end-sessions")
        self.expect(person.get(self.object), 403)

    def test_a_client_secret_in_place_of_its_file_is_not_shown(self):
        refusal = run_command(BIN + "/larder-master", "--db", "/nonexistent/index", *self.security,
                              *self.issuer.options(*GRANTS, "--oidc-client-secret", "s3cr3t"), exit_status=2)
        self.assertIn("--oidc-client-secret-file", refusal.stderr)
        self.assertNotIn("s3cr3t", refusal.output)

    def test_failures_of_the_issuer_do_not_reveal_the_client_secret(self):
        self.start_store_and_console()

        def assert_secret_is_hidden(response):
            self.assertNotIn(CLIENT_SECRET, response.body.decode())
            self.assertNotIn(CLIENT_SECRET, self.master.log_text())

        # The issuer expects another client secret.
        self.issuer.client_secret = "another"
        response = self.expect(self.redeem_new_code(), 403)
        self.assertIn(b"invalid_client", response.body)
        assert_secret_is_hidden(response)

        # Each of these responses of the issuer has a status, headers and a body.
        token_responses = {
            "not JSON": (200, {}, b"<html>"),
            "no ID token": (200, {}, {}),
            "an ID token that is no string": (200, {}, {"id_token": 7}),
            "an error that quotes the secret":
                (400, {}, {"error": CLIENT_SECRET, "error_description": CLIENT_SECRET}),
        }
        for case, token_response in token_responses.items():
            with self.subTest(case):
                self.issuer.responses = {"/token": token_response}
                response = self.expect(self.redeem_new_code(), 403, 503)
                assert_secret_is_hidden(response)

        # The issuer goes offline after it has issued the code.
        request = self.console.authorize()
        self.issuer.close()
        response = self.expect(self.console.redeem(request), 503)
        assert_secret_is_hidden(response)

    def test_only_the_console_may_redeem_a_code(self):
        self.start_store_and_console()
        request = self.console.authorize()
        plain = json.dumps(request).encode()
        path = "/admin/oidc-code"

        # The request must be both signed and encrypted with the cluster secret.
        only_encrypted = fetch("POST", self.master.url + path, self.console.encrypt(request))
        self.expect(only_encrypted, 401, 403)
        only_signed = self.console.request("POST", path, plain)
        self.expect(only_signed, 400, 403)
        sent_by_root = fetch("POST", self.master.url + path, plain, basic(":".join(ROOT)))
        self.expect(sent_by_root, 400, 403)

        self.assertEqual(self.issuer.requests["/token"], 0)
