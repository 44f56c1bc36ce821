"""A mistyped mark grants nothing, and no message repeats a secret that is typed as a file's name."""
import os
import subprocess
import tempfile
import unittest

from access import Secret, basic
from certificates import Authority
from harness import BIN, SLOW, fetch, free_port
from supervised import ServerTest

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

        store.until("the log warns", lambda: "'ann' grants nothing" in store.logs())
        listed = subprocess.run([BIN + "/larder", "key", "list", "--file", store / "own"],
                                capture_output=True, text=True, check=True)
        self.assertRegex(listed.stdout, "ann .* disabled")
        self.assertIn("line 2: 'policy#group#staff' grants nothing", listed.stderr)

        (store / "own").write_text(LINES.format(mark="#+iam"))
        store.until("the member may read", lambda: statuses() == [200, 200, 403])


class SecretsAsFileNames(unittest.TestCase):
    def refusal(self, program, *args, **variables):
        with tempfile.TemporaryDirectory() as directory:
            done = subprocess.run([f"{BIN}/{program}", *args], cwd=directory, env={**os.environ, **variables},
                                  capture_output=True, text=True, timeout=60 * SLOW, check=False)
        self.assertNotEqual(done.returncode, 0, done)
        return done.stdout + done.stderr

    def test_no_option_or_variable_repeats_its_value(self):
        port = str(free_port())
        listen, address = ("--listen", "127.0.0.1", "--port", port), "127.0.0.1:" + port
        master = ("larder-master", *listen, "--db", "index", "--volumes", address, "--replicas", "1")
        server, client = ("larder", "server", "a", *listen), ("larder", "ls", "-m", address)
        certificate = ("--tls-cert", Authority().issue()[0])
        sign_on = ("--oidc-issuer", "https://" + address, "--oidc-client-id", "larder", "--oidc-admin", "a")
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

        for secret in "0123c0ffee", "/Ab+/c0ffee=", "-----BEGIN PRIVATE KEY-----\nc0ffee\n":
            for command, options in commands:
                for option in options.split():
                    with self.subTest(command=command[:2], option=option, secret=secret):
                        said = self.refusal(*command, f"--{option}={secret}")
                        self.assertNotIn("c0ffee", said)
                        self.assertIn("file", said)
            for variable in "LARDER_SECRET_FILE", "LARDER_CREDENTIALS":
                self.assertNotIn("c0ffee", self.refusal(*client, **{variable: secret}))

    def test_a_wrong_path_is_still_named(self):
        for path in "./Secret", "/etc/Missing/secret", "/missing/secret":
            said = self.refusal("larder", "ls", "-m", f"127.0.0.1:{free_port()}", "--secret", path)
            self.assertIn(path, said)
