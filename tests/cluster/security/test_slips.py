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
        def statuses():
            return [fetch("GET", store.url + "/docs/a?relay", None, basic(user)).status
                    for user in ("owner:secret", "ann:secret", "policy#group#staff:unused")]

        store = self.local_machine()
        (store / "own").write_text(LINES.format(mark="# +iam"))
        store.start("a", "--credentials", "own")
        self.expect(fetch("PUT", store.url + "/docs/a", b"a", basic("owner:secret")), 201)
        self.assertEqual(statuses(), [200, 403, 403])

        wait_for("the log warns", lambda: "'ann' grants nothing" in store.logs())
        listed = run_larder("key", "list", "--file", store / "own")
        self.assertRegex(listed.stdout, "ann .* disabled")
        self.assertIn("line 2: 'policy#group#staff' grants nothing", listed.stderr)

        (store / "own").write_text(LINES.format(mark="#+iam"))
        wait_for("the member may read", lambda: statuses() == [200, 200, 403], ignoring=OSError)


class SecretsAsFileNames(unittest.TestCase):
    def refusal(self, program, *args, **options):
        """Runs one of larder's programs in an empty directory, where it must fail."""
        with tempfile.TemporaryDirectory() as directory:
            return run_command(f"{BIN}/{program}", *args, cwd=directory, exit_status=FAILURE, **options)

    def test_no_option_or_variable_repeats_its_value(self):
        port = str(free_port())
        listen, address = ("--listen", "127.0.0.1", "--port", port), "127.0.0.1:" + port
        master = ("larder-master", *listen, "--db", "index", "--volumes", address, "--replicas", "1")
        server, client = ("larder", "server", "a", *listen), ("larder", "ls", "-m", address)
        certificate = ("--tls-cert", Authority().issue()[0])
        sign_on = ("--oidc-issuer", "https://" + address, "--oidc-client-id", "larder", "--oidc-admin", "a")

        # Each command is followed by its options that name a file with a secret.
        commands = [
            (client, "secret credentials"),
            (("larder", "key", "add", "ann", "-m", address), "secret import-secret"),
            (("larder", "key", "list"), "credentials"),
            (("larder-volume", *listen, "--dir", "a"), "secret"),
            (master, "secret credentials webhooks"),
            (server, "secret credentials webhooks root-password-file token"),
            ((*master, *Secret().options), "previous-secret"),
            (master + certificate, "tls-key"),
            (server + certificate, "tls-key"),
            (server + sign_on, "oidc-client-secret-file"),
        ]

        # These resemble a secret in hex, in base64 and in PEM. Each contains "c0ffee".
        for secret in "0123c0ffee", "/Ab+/c0ffee=", "-----BEGIN PRIVATE KEY-----\nc0ffee\n":
            for command, options in commands:
                for option in options.split():
                    with self.subTest(command=command[:2], option=option, secret=secret):
                        refusal = self.refusal(*command, f"--{option}={secret}")
                        self.assertNotIn("c0ffee", refusal.output)
                        self.assertIn("file", refusal.stderr)
            for variable in "LARDER_SECRET_FILE", "LARDER_CREDENTIALS":
                self.assertNotIn("c0ffee", self.refusal(*client, variables={variable: secret}).output)

    def test_a_wrong_path_is_still_named(self):
        for path in "./Secret", "/etc/Missing/secret", "/missing/secret":
            refusal = self.refusal("larder", "ls", "-m", f"127.0.0.1:{free_port()}", "--secret", path)
            self.assertIn(path, refusal.stderr)
