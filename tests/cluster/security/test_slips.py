"""A mistyped mark grants nothing, and no message repeats a secret that is typed as a file's name.

In a credentials file, the mark "#+iam" introduces the policies and groups of a line. Without the mark, they
would be a comment, and the line's placeholder "download" would allow downloading every object.
"""
import tempfile
import unittest

from access import Secret, basic
from certificates import Authority
from command_runner import FAILURE, run_command, run_larder
from harness import BIN, fetch, free_port
from supervised import ServerTest
from waiting import wait_for

# The first line has an ordinary comment. The second is the group "staff", which is never an access key.
LINES = """owner secret keys # the IAM admin
policy#group#staff unused download {mark} policies=readonly
ann secret download {mark} policies= groups=staff
"""


class MistypedMarks(ServerTest):
    def test_the_lines_grant_nothing_until_they_are_corrected(self):
        def read_status(user):
            return fetch("GET", store.url + "/docs/a?relay", headers=basic(user)).status

        store = self.local_machine()
        (store / "own").write_text(LINES.format(mark="# +iam"))
        store.start("a", "--credentials", "own")
        self.expect(fetch("PUT", store.url + "/docs/a", b"a", basic("owner:secret")), 201)
        self.assertEqual(read_status("owner:secret"), 200)
        self.assertEqual(read_status("ann:secret"), 403)
        self.assertEqual(read_status("policy#group#staff:unused"), 403)

        wait_for("the log warns", lambda: "'ann' grants nothing" in store.logs())
        listed = run_larder("key", "list", "--file", store / "own")
        self.assertRegex(listed.stdout, "ann .* disabled")
        self.assertIn("line 2: 'policy#group#staff' grants nothing", listed.stderr)

        (store / "own").write_text(LINES.format(mark="#+iam"))
        wait_for("the member may read", lambda: read_status("ann:secret") == 200, ignoring=OSError)
        self.assertEqual(read_status("owner:secret"), 200)
        self.assertEqual(read_status("policy#group#staff:unused"), 403)


class SecretsAsFileNames(unittest.TestCase):
    def refusal(self, program, *args, **options):
        """Runs one of larder's programs in an empty directory, where it must fail."""
        with tempfile.TemporaryDirectory() as directory:
            return run_command(f"{BIN}/{program}", *args, cwd=directory, exit_status=FAILURE, **options)

    def test_no_option_or_variable_repeats_its_value(self):
        port = str(free_port())
        listen = ("--listen", "127.0.0.1", "--port", port)
        address = "127.0.0.1:" + port
        master = ("larder-master", *listen, "--db", "index", "--volumes", address, "--replicas", "1")
        server = ("larder", "server", "a", *listen)
        client = ("larder", "ls", "-m", address)
        certificate_file, *_ = Authority().issue()
        certificate = ("--tls-cert", certificate_file)
        sign_on = ("--oidc-issuer", "https://" + address, "--oidc-client-id", "larder", "--oidc-admin", "a")

        # These resemble a secret in hex, in base64 and in PEM. Each contains "c0ffee".
        secrets = ["0123c0ffee", "/Ab+/c0ffee=", "-----BEGIN PRIVATE KEY-----\nc0ffee\n"]

        def check(command, *, file_options):
            for option in file_options:
                for secret in secrets:
                    with self.subTest(command=command, option=option, secret=secret):
                        refusal = self.refusal(*command, f"{option}={secret}")
                        self.assertNotIn("c0ffee", refusal.output)
                        self.assertIn("file", refusal.stderr)

        check(client, file_options=["--secret", "--credentials"])
        check(("larder", "key", "add", "ann", "-m", address), file_options=["--secret", "--import-secret"])
        check(("larder", "key", "list"), file_options=["--credentials"])
        check(("larder-volume", *listen, "--dir", "a"), file_options=["--secret"])
        check(master, file_options=["--secret", "--credentials", "--webhooks"])
        check((*master, *Secret().options), file_options=["--previous-secret"])
        check(master + certificate, file_options=["--tls-key"])
        check(server, file_options=["--secret", "--credentials", "--webhooks", "--root-password-file",
                                    "--token"])
        check(server + certificate, file_options=["--tls-key"])
        check(server + sign_on, file_options=["--oidc-client-secret-file"])

        for variable in "LARDER_SECRET_FILE", "LARDER_CREDENTIALS":
            for secret in secrets:
                refusal = self.refusal(*client, variables={variable: secret})
                self.assertNotIn("c0ffee", refusal.output)

    def test_a_wrong_path_is_still_named(self):
        for path in "./Secret", "/etc/Missing/secret", "/missing/secret":
            refusal = self.refusal("larder", "ls", "-m", f"127.0.0.1:{free_port()}", "--secret", path)
            self.assertIn(path, refusal.stderr)
