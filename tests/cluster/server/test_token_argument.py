"""No error repeats a token or a secret that was given in place of a file's name.

The token is the JSON file with which a machine joins a store. It has the cluster secret and the CA's TLS key.
"""
import json

from command_runner import run_larder
from supervised import ServerTest


class TokenArgument(ServerTest):
    def test_the_secrets_are_not_shown(self):
        store = self.local_machine()
        store.env = ["LARDER_ROOT_USER=root", "LARDER_ROOT_PASSWORD=a-long-password"]
        store.run("a", "--tls", "--setup-only")
        token = (store / "a/security/token").read_text()
        secret = json.loads(token)["secret"]
        ca_key = json.loads(token)["ca_key"].splitlines()[1]  # This is the first line of base64 in the PEM.

        mistakes = {
            "the token's content, quoted": ["--token", token],
            "the token's content, unquoted": ["--token", *token.split()],
            "the token's content, attached": [f"--token={token}"],
            "the token's content, with no option": [token],
            "the secret": ["--token", secret],
        }
        for command in "join", "server":
            for name, words in mistakes.items():
                with self.subTest(command=command, mistake=name):
                    refusal = run_larder(command, *words, "b", cwd=store.top, exit_status=2)
                    self.assertNotIn(secret, refusal.output)
                    self.assertNotIn(ca_key, refusal.output)
                    self.assertIn("a file", refusal.stderr)
