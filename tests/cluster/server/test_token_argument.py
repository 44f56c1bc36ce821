"""No error repeats a token or a secret that was given in place of a file's name."""
import json
import subprocess

from supervised import LARDER, ServerTest


class TokenArgument(ServerTest):
    def test_the_secrets_are_not_shown(self):
        store = self.local_machine()
        store.env = ["LARDER_ROOT_USER=root", "LARDER_ROOT_PASSWORD=a-long-password"]
        store.run("a", "--tls", "--setup-only")
        token = (store / "a/security/token").read_text()
        secret = json.loads(token)["secret"]
        ca_key = json.loads(token)["ca_key"].splitlines()[1]

        mistakes = {"quoted": ["--token", token], "unquoted": ["--token", *token.split()],
                    "attached": [f"--token={token}"], "no option": [token], "the secret": ["--token", secret]}
        for command in "join", "server":
            for name, words in mistakes.items():
                with self.subTest(command=command, mistake=name):
                    done = subprocess.run([LARDER, command, *words, "b"], cwd=store.top, input="", text=True,
                                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=120)
                    self.assertNotIn(secret, done.stdout)
                    self.assertNotIn(ca_key, done.stdout)
                    self.assertIn("a file", done.stdout)
                    self.assertEqual(done.returncode, 2)
