"""Secret keys with spaces work, can be revoked, and survive release 1.3.0."""
import json
import types

from access import basic
from console_user import User
from harness import build_release, fetch
from supervised import LARDER, Endpoint, ServerTest

EARLIER = "bcd1197c"
ROOT = ("root", "open  sesame #+keys 100%20 é")
ROOT_WORD = "with-spaces:open%20%20sesame%20#+keys%20100%2520%20é"
APP, APP_WORD = ("app", "secret admin #+keys"), "with-spaces:secret%20admin%20#+keys"
# These only resemble the stored form of a secret key with spaces.
LITERAL = [("plain", "a%20b"), ("marked", "with-spaces:a%25b"), ("odd", "with-spaces:a%20b%41")]


def variables(account):
    return [f"MINIO_ROOT_USER={account[0]}", f"MINIO_ROOT_PASSWORD={account[1]}", "LARDER_BUCKETS=photos"]


class SecretsWithSpaces(ServerTest):
    def setUp(self):
        self.store = self.local_machine()
        self.mirror = self.store / "a/security/credentials"

    def status(self, account, path="/admin/account"):
        return fetch("GET", self.store.url + path, None, basic(":".join(account))).status

    def add(self, account, status=200):
        body = {"action": "add", "access_key": account[0], "secret_key": account[1], "permissions": ["read"]}
        self.expect(fetch("POST", self.store.url + "/admin/accounts", json.dumps(body).encode(),
                          basic(":".join(ROOT))), status)

    def await_mirror(self, text):
        self.store.until(f"the mirror has {text}", lambda: text in self.mirror.read_text())

    def test_the_root_key(self):
        store = self.store
        store.start("a", env=variables(ROOT))
        console = types.SimpleNamespace(url=f"http://{store.host}:{store.port + 11}")
        for secret, works in (ROOT[1], True), (ROOT_WORD, False), ("open", False):
            status = 200 if works else 403
            self.expect(Endpoint(store.settings["s3"], ("root", secret)).request("GET", "/photos"), status)
            self.assertEqual(self.status(("root", secret)), status)
            self.expect(User(console, "root", secret).sign_in, 303 if works else 403)
        for secret in APP_WORD, " in front", "behind ", "'in quotes'", "a b\nc d admin", "a\u00a0b":
            self.add(("app", secret), 400)
        store.stop()
        self.assertNotIn("root access key had another", store.start("a", env=variables(ROOT)))

        store.larder("key", "add", "root", "--rotate")
        self.assertEqual(self.status(ROOT), 403)
        store.stop()
        self.assertIn("has revoked that secret key", store.start("a", env=variables(ROOT)))
        self.assertEqual(self.status(ROOT), 403)
        store.stop()
        store.start("a", env=variables(("root", "other words")))
        self.assertEqual((self.status(ROOT), self.status(("root", "other words"))), (403, 200))
        self.assertNotIn("sesame", store.logs())

    def test_the_earlier_release_preserves_them(self):
        store, leaver = self.store, ("leaver", "soon to be rotated")
        store.start("a", env=variables(ROOT))
        for account in APP, leaver, *LITERAL:
            self.add(account)
        store.larder("key", "add", "app", "--update", "--bucket", "photos")
        for name, word in ("root", ROOT_WORD), ("app", APP_WORD), *LITERAL:
            self.await_mirror(f"{name} {word} ")
        self.await_mirror("/photos/")
        store.stop()

        store.program, store.env = build_release(EARLIER) + "/larder", []
        self.mirror.write_text(self.mirror.read_text().replace(f"{APP_WORD} read ", f"{APP_WORD} read,write ")
                               + "manual with-spaces:by%20hand read\n")
        store.start("a")
        self.assertEqual([self.status(account) for account in LITERAL], [200] * 3)
        for secret in "secret", "with-spaces:", APP[1]:
            self.assertEqual(self.status(("app", secret)), 403)
        self.assertEqual(self.status(("app", APP_WORD), "/admin/accounts"), 403)
        rotated = json.loads(store.larder("key", "add", "leaver", "--rotate", "--json"))["secret_key"]
        self.await_mirror(rotated)
        store.stop()

        # A file without a stamp must not revive the secret key that the earlier release has revoked.
        self.mirror.write_text(f"root {ROOT_WORD} admin #+keys #root-user\n"
                               "leaver with-spaces:soon%20to%20be%20rotated read,write\n")
        store.program = LARDER
        self.assertNotIn("root access key had another", store.start("a", env=variables(ROOT)))
        for account in ROOT, APP, ("manual", "by hand"), ("leaver", rotated), *LITERAL:
            self.assertEqual(self.status(account), 200, account)
        self.assertEqual((self.status(leaver), self.status(APP, "/admin/accounts")), (403, 403))
        self.expect(Endpoint(store.settings["s3"], APP).put("/photos/a", b"x"), 200)
