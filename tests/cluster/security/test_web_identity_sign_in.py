"""The master's part of signing in to the console: it redeems a code, and returns a temporary access key.

`self.console` plays the console. Its authorize() visits the mock issuer as "ann", who is in the group
"readwrite", and returns a request with the code. redeem() sends that request to the master, encrypted with
the cluster secret. sign_in() does both, and returns a client for the master's native port.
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
    def start(self, *options):
        self.start_sso_store(*GRANTS, *options)
        self.session()  # This waits for the store's sign-in secret.
        self.console = ConsoleClient(self.master, self.secret, self.issuer)

    def sign_in_refused(self, check, **changes):
        """Redeems a new code with these changes to the request. The refusal must name `check` as its
        cause."""
        response = self.expect(self.console.redeem({**self.console.authorize(), **changes}), 403)
        self.assertIn(check, failed_check(response.body.decode()))
        return response.body.decode()

    def s3_abilities(self):
        """Signs in, and returns "r" if the session may read through S3, followed by "w" if it may write."""
        return self.abilities(self.console.sign_in().but(port=self.s3.port))

    def test_a_code_works_once(self):
        self.start()
        request = self.console.authorize()
        query = dict(parse_qsl(urlsplit(self.console.describe()["authorization_url"]).query))
        self.assertEqual(sorted(query["scope"].split()), ["email", "groups", "openid", "profile"])
        key = self.console.decrypt(self.console.redeem(request))
        self.assertEqual((key["name"], key["seconds"]), ("ann", 12 * 3600))

        # The issuer refuses a used code, and a new code with the wrong verifier or redirect URI.
        self.assertIn(b"invalid_grant", self.expect(self.console.redeem(request), 403).body)
        self.sign_in_refused("invalid_grant", code_verifier="another" * 7)
        self.sign_in_refused("invalid_grant", redirect_uri="https://another.example/")
        # The ID token has the groups, so the master has not asked for them.
        self.assertEqual(self.issuer.requests["/userinfo"], 0)

    def test_the_claim_from_userinfo(self):
        self.start()
        # If the ID token lacks the groups, the master asks /userinfo, whose subject must be the same.
        self.issuer.id_claims, self.issuer.userinfo = {"groups": None}, {"groups": ["readonly"]}
        self.assertEqual(self.s3_abilities(), "r")
        for subject in ("id-of-bob", None):
            self.issuer.userinfo = {"sub": subject}
            self.sign_in_refused("sub")

        # A failure of /userinfo prevents the sign-in, unless the store grants policies only by subject.
        self.issuer.responses = {"/userinfo": (500, {}, b"")}
        self.expect(self.console.redeem(self.console.authorize()), 503)
        self.restart(*self.issuer.options("--oidc-subject", "id-of-ann=readonly"))
        self.assertEqual(self.s3_abilities(), "r")

    def test_the_admin_value(self):
        self.start("--oidc-admin", "operators")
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
        self.start()
        self.issuer.client_secret = "another"
        responses = [self.expect(self.console.redeem(self.console.authorize()), 403)]
        self.assertIn(b"invalid_client", responses[0].body)
        quoting = {"error": CLIENT_SECRET, "error_description": CLIENT_SECRET}
        for status, body in ((200, b"<html>"), (200, {}), (200, {"id_token": 7}), (400, quoting)):
            self.issuer.responses = {"/token": (status, {}, body)}
            responses.append(self.expect(self.console.redeem(self.console.authorize()), 403, 503))
        request = self.console.authorize()
        self.issuer.close()
        responses.append(self.expect(self.console.redeem(request), 503))
        self.assertNotIn(CLIENT_SECRET,
                         self.master.log_text() + "".join(response.body.decode() for response in responses))

    def test_only_the_console_may_redeem_a_code(self):
        self.start()
        request, url = self.console.authorize(), self.master.url + "/admin/oidc-code"
        # The request must be both signed and encrypted with the cluster secret. These are only encrypted,
        # sent by root, and only signed.
        self.expect(fetch("POST", url, self.console.encrypt(request)), 401, 403)
        self.expect(fetch("POST", url, json.dumps(request).encode(), basic(":".join(ROOT))), 400, 403)
        self.expect(self.console.request("POST", "/admin/oidc-code", json.dumps(request).encode()), 400, 403)
        self.assertEqual(self.issuer.requests["/token"], 0)
