"""The stored sign-in secret, and the credentials files that have or lack its line.

The sessions of single sign-on are derived from the sign-in secret, so `larder key end-sessions` ends them by
replacing it. The store keeps it among the access keys, as "policy#sign-in#secret". A mirror is a credentials
file that is a copy of the stored access keys, and ends with a stamp, "#revision=NUMBER DIGEST...".

start_sso_store() starts a store that trusts a mock issuer, and session() signs in with the group "readwrite".
With GRANTS, the groups "readonly" and "readwrite" get the built-in policies of those names. abilities()
returns "r" if a session may read the test's object, followed by "w" if it may write. assert_ended() checks
that it may do neither.
"""
import base64
import os
from urllib.parse import urlencode

from access import file_with
from issuer import exchange
from mc_admin import TAG
from s3 import S3, b64
from s3_stores import ROOT
from sessions import FORM, policy, statement
from timing import racing
from waiting import wait_for
from web_identity import GRANTS, ConsoleClient, WebIdentityTest

NONCE_SIZE = 12
ONLY_A_COMMENT = "#"  # Merging this file changes nothing.
ROOT_LINE = "%s %s keys\n" % ROOT


def mirror(*, revision, name):
    """Returns a mirror of that revision, with root and the access key `name`."""
    return f"{ROOT_LINE}{name} secret-of-{name} read\n#revision={revision}\n"


class SignInSecret(WebIdentityTest):
    def merge(self, content, role="mirror"):
        """Sends a file to the master, as `larder server` does, and returns the stored lines."""
        client = ConsoleClient(self.master, self.secret, self.issuer)

        # Both bodies are a nonce, the AES-GCM ciphertext and its tag, in base64.
        nonce = os.urandom(NONCE_SIZE)
        ciphertext, tag = client._gcm(b"accounts request", nonce, content.encode())
        body = b64(nonce + ciphertext + tag).encode()
        response = self.ok(client.request("POST", f"/admin/accounts?merge={role}&sealed", body))

        sealed = base64.b64decode(response.body)
        lines, _tag = client._gcm(b"accounts response", sealed[:NONCE_SIZE], sealed[NONCE_SIZE:-TAG])
        return lines.decode()

    def merge_until_secret_exists(self, content):
        """Returns the stored line of the sign-in secret."""
        def secret_lines():
            return [line for line in self.merge(content).splitlines() if "sign-in#" in line]
        return wait_for("the store has a sign-in secret", secret_lines)[0]

    def start_store_from_mirror(self):
        """Starts a store whose access keys come from a mirror, and returns that mirror. A mirror with a
        higher revision then replaces these access keys."""
        older = mirror(revision=1000, name="removed")
        self.security = ["--credentials", file_with(older), "--credentials-role", "mirror",
                         *self.secret.options]
        self.start_sso_store(*GRANTS)
        return older

    def test_the_first_sign_in_waits_for_the_secret(self):
        store = self.start_sso_store(*GRANTS, start=False)
        body = urlencode({"Action": "AssumeRoleWithWebIdentity", "WebIdentityToken": self.token()}).encode()
        store.volumes[0].start()
        # The request arrives as soon as the master is ready, and is not repeated.
        with racing():
            store.master.start()
            store.wait_master_ready()
            self.ok(S3(int(store.master.option("--s3"))).post("/", body, FORM))

    def test_an_audience_with_a_space_is_one_audience(self):
        self.start_sso_store(*GRANTS, "--oidc-audience", "jobs builds")
        self.assertIn("'jobs builds' counts as one value", self.master.log_text())
        self.ok(exchange(self.s3.port, self.token(aud="jobs builds")))
        self.expect(exchange(self.s3.port, self.token(aud="jobs")), 400)

    def test_a_newer_mirror_replaces_restored_access_keys_but_not_the_secret(self):
        older = self.start_store_from_mirror()
        outdated = self.merge_until_secret_exists(older)
        session = self.session()

        self.key("end-sessions")

        # The newer mirror has the secret from before `end-sessions`, which must not revive the session.
        stored = self.merge(outdated + "\n" + mirror(revision=2000, name="added"))
        self.assertIn("secret-of-added", stored)
        self.assertNotIn("secret-of-removed", stored)
        self.assert_ended(session)
        self.assertEqual(self.abilities(self.session()), "rw")

    def test_a_table_that_was_outdated_ends_its_sessions(self):
        older = self.start_store_from_mirror()
        self.merge_until_secret_exists(older)
        session = self.session()
        self.merge(mirror(revision=2000, name="added"))
        self.assert_ended(session)

    def test_the_secret_does_not_make_offline_edits_conflict(self):
        older = self.start_store_from_mirror()
        self.merge_until_secret_exists(older)
        self.key("end-sessions")

        # A digest in the stamp marks the added line as an edit of revision 1000.
        edited = older.replace("#revision=1000", "typed secret-of-typed read\n#revision=1000 1")
        stored = self.merge(edited)

        # The edit is accepted, although the sign-in secret has changed since that revision.
        self.assertIn("secret-of-typed", stored)

    def test_no_file_uncovers_a_built_in_policy_that_sessions_have(self):
        self.start_sso_store(*GRANTS)
        session = self.session()
        # Read-only policies replace two built-in ones. GRANTS lets sessions have only the first of them.
        for name in "readwrite", "writeonly":
            self.key("policy", "set", name, "-", data=policy(statement("s3:GetObject", "*")))
        other = "other secret-of-other read\n"
        lines = self.merge(ONLY_A_COMMENT).splitlines(keepends=True)
        with_policies = other + "".join(line for line in lines if line.startswith("policy#"))

        def assert_only_writeonly_is_removed(stored):
            """Removing "readwrite" would uncover the built-in policy, and let the session write."""
            self.assertNotIn("policy#writeonly ", stored)
            self.assertIn("#refused='policy#readwrite'", stored)
            self.assertEqual(self.abilities(session), "r")

        # An imported file first has both policies, and then lacks them.
        self.merge(with_policies, role="import")
        assert_only_writeonly_is_removed(self.merge(other, role="import"))

        # A mirror of the current revision lacks them.
        stamp = self.merge(with_policies, role="import").splitlines()[-1]
        assert_only_writeonly_is_removed(self.merge(other + stamp + "\n", role="mirror"))

    def test_a_copy_of_its_line_in_the_file_keeps_no_session_alive(self):
        self.start_sso_store(*GRANTS)
        session = self.session()
        secret_line = self.merge_until_secret_exists(ONLY_A_COMMENT)
        # restart() gives the master these options.
        self.security = ["--credentials", file_with(f"{ROOT_LINE}{secret_line}\n"), *self.secret.options]
        self.restart(*self.issuer.options(*GRANTS))
        wait_for("the session works", lambda: session.get(self.object).status == 200)

        self.key("end-sessions")

        self.assert_ended(session)
        self.assertEqual(self.abilities(self.session()), "rw")
