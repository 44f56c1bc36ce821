"""Secret keys with spaces work, can be revoked, and survive release 1.3.0.

The credentials file has such a secret key as one word, which begins with "with-spaces:". The constants that
end with _WORD have this stored form.

The mirror is the file security/credentials, to which the store copies its access keys, and from which it
accepts edits. /admin/accounts needs the admin permission. Its 403 for APP shows that the words "admin #+keys"
in APP's secret key were not read as permissions.
"""
import hmac
import json
import types

from access import basic
from command_runner import run_larder
from console_user import User
from harness import BIN, build_release, curl, fetch
from s3 import b64
from sessions import assume_role
from supervised import LARDER, Endpoint, ServerTest
from waiting import wait_for

CONSOLE_OFFSET = 11  # local_machine() puts the console this far above the master's port.
RELEASE_1_3 = "bcd1197c"  # This is a commit.
ROOT = ("root", "open  sesame #+keys 100%20 é")
ROOT_WORD = "with-spaces:open%20%20sesame%20#+keys%20100%2520%20é"
APP, APP_WORD = ("app", "secret admin #+keys"), "with-spaces:secret%20admin%20#+keys"
# These only resemble the stored form of a secret key with spaces.
LITERAL = [("plain", "a%20b"), ("marked", "with-spaces:a%25b"), ("odd", "with-spaces:a%20b%41")]


def root_variables(account):
    return [f"MINIO_ROOT_USER={account[0]}", f"MINIO_ROOT_PASSWORD={account[1]}", "LARDER_BUCKETS=photos"]


class SecretsWithSpaces(ServerTest):
    def setUp(self):
        self.store = self.local_machine()
        self.mirror = self.store / "a/security/credentials"

    def status_for(self, account, path="/admin/account"):
        return fetch("GET", self.store.url + path, None, basic(":".join(account))).status

    def add_account(self, account, status=200):
        body = {"action": "add", "access_key": account[0], "secret_key": account[1], "permissions": ["read"]}
        self.expect(fetch("POST", self.store.url + "/admin/accounts", json.dumps(body).encode(),
                          basic(":".join(ROOT))), status)

    def await_mirror(self, text):
        wait_for(f"the mirror has {text}", lambda: text in self.mirror.read_text(), ignoring=OSError)

    def test_the_root_key(self):
        store = self.store
        store.start("a", env=root_variables(ROOT))
        console = types.SimpleNamespace(url=f"https://{store.host}:{store.port + CONSOLE_OFFSET}")
        for secret, works in (ROOT[1], True), (ROOT_WORD, False), ("open", False):
            status = 200 if works else 403
            self.expect(Endpoint(store.settings["s3"], ("root", secret)).request("GET", "/photos"), status)
            self.assertEqual(self.status_for(("root", secret)), status)
            self.expect(User(console, "root", secret).sign_in, 303 if works else 403)

        # These secret keys are refused: a stored form, outer spaces, quotes, a line break, a no-break space.
        for secret in APP_WORD, " in front", "behind ", "'in quotes'", "a b\nc d admin", "a\u00a0b":
            self.add_account(("app", secret), status=400)

        # A restart recognizes the secret key as unchanged.
        store.stop()
        self.assertNotIn("root access key had another", store.start("a", env=root_variables(ROOT)))

        # The variables do not bring back a revoked secret key, but can set a new one.
        store.run_larder("key", "add", "root", "--rotate")
        self.assertEqual(self.status_for(ROOT), 403)
        store.stop()
        self.assertIn("has revoked that secret key", store.start("a", env=root_variables(ROOT)))
        self.assertEqual(self.status_for(ROOT), 403)
        store.stop()
        store.start("a", env=root_variables(("root", "other words")))
        self.assertEqual((self.status_for(ROOT), self.status_for(("root", "other words"))), (403, 200))
        self.assertNotIn("sesame", store.logs())

    def run_as_client(self, *args, account=None, **options):
        """Runs `larder` as on another machine, with only the store's address, its CA and the account."""
        variables = {"LARDER_TLS_CA": self.store.settings["tls-ca"]}
        if account:
            variables["LARDER_ACCESS_KEY"], variables["LARDER_SECRET_KEY"] = account
        return run_larder(*args, "-m", self.store.url, variables=variables, **options)

    def test_the_larder_command(self):
        store = self.store
        phrase = "open  sesame 100%20 é"
        longest = "a" + " %" * 127 + "z"  # 256 bytes
        store.start("a", env=root_variables(ROOT))

        # --import-secret takes the real secret key, and not its stored form.
        for name, secret in ("phrase", phrase), ("longest", longest), ("word", "one-word"), APP:
            store.run_larder("key", "add", name, "--import-secret", "-", data=f" {secret}\n".encode())
            self.assertEqual(self.status_for((name, secret)), 200)
        self.assertEqual(self.status_for(APP, "/admin/accounts"), 403)
        for secret in longest + "z", APP_WORD:
            store.run_larder("key", "add", "new", "--import-secret", "-", data=secret.encode(), exit_status=2)

        # LARDER_SECRET_KEY takes the stored form.
        word, longest_word = ("with-spaces:" + text.replace("%", "%25").replace(" ", "%20")
                              for text in (phrase, longest))
        for account in (("phrase", word), ("phrase", f"\t {word} \r\n"), ("longest", longest_word),
                        ("app", APP_WORD), ("app", APP_WORD + " read,write")):
            with self.subTest(account=account):
                self.run_as_client("ls", account=account)
        refused = self.run_as_client("ls", account=("phrase", phrase), exit_status=1)
        self.assertIn("write it as with-spaces:", refused.stderr)

        # As in release 1.3, whatever follows its first word is ignored.
        for programs in build_release(RELEASE_1_3), BIN:
            for rest in " \r\n", "\u00a0", " # a comment", " read,write /a/", " other", "\tx", " \nx y":
                with self.subTest(programs=programs, rest=rest):
                    self.run_as_client("ls", account=("word", " one-word" + rest), programs=programs)

        # A line of the credentials file can sign a link.
        self.await_mirror("longest with-spaces:")
        own = store / "own"
        own.write_text(next(line for line in self.mirror.read_text().splitlines() if "longest" in line))
        self.expect(Endpoint(store.settings["s3"], ROOT).put("/photos/a", b"x"), 200)
        shared = self.run_as_client("share", "photos/a", "--credentials", own)
        self.assertEqual(fetch("GET", shared.stdout.strip()).body, b"x")

    def test_sts_forms_and_the_console(self):
        store = self.store
        store.start("a", env=root_variables(ROOT))
        console = types.SimpleNamespace(url=f"https://{store.host}:{store.port + CONSOLE_OFFSET}")
        self.expect(User(console, *ROOT).post("/add-access-key", name="app", secret=APP[1],
                                              permissions="read,write"), 200)
        self.assertEqual(self.status_for(APP, "/admin/accounts"), 403)

        # Forms, presigned URLs and STS accept only the real secret key.
        rules = b64(b'{"expiration":"2100-01-01T00:00:00Z","conditions":[{"bucket":"photos"},{"key":"a"}]}')
        for secret, works in (APP[1], True), (APP_WORD, False), ("secret", False):
            signature = b64(hmac.digest(secret.encode(), rules.encode(), "sha1"))
            fields = "key=a", "AWSAccessKeyId=app", "policy=" + rules, "signature=" + signature
            form = [word for field in fields for word in ("--form-string", field)]
            upload = curl(*form, "--cacert", store.settings["tls-ca"], "-F", "file=@-",
                          store.settings["s3"] + "/photos", data=b"x")
            self.expect(upload, 204 if works else 403)

            s3 = Endpoint(store.settings["s3"], ("app", secret))
            self.expect(s3.get("/photos/a", expires=60), 200 if works else 403)
            self.expect(assume_role(s3), 200 if works else 403)  # This sends AssumeRole.

    def test_the_banner_explains_the_stored_form(self):
        self.store.start("a", env=root_variables(("root", "one-word")))
        self.store.stop()
        self.store.env = []
        self.assertNotIn("with-spaces:", self.store.start("a"))

        self.store.run_larder("key", "add", "app", "--import-secret", "-", data=APP[1].encode())
        self.await_mirror(APP_WORD)
        self.store.stop()
        banner = self.store.start("a")
        self.assertIn("starts with 'with-spaces:', omit that, and type a space for %20 and % for %25", banner)
        self.assertNotIn(APP_WORD, banner)

    def test_the_earlier_release_preserves_them(self):
        store, leaver = self.store, ("leaver", "soon to be rotated")
        store.start("a", env=root_variables(ROOT))
        for account in APP, leaver, *LITERAL:
            self.add_account(account)
        store.run_larder("key", "add", "app", "--update", "--bucket", "photos")
        for name, word in ("root", ROOT_WORD), ("app", APP_WORD), *LITERAL:
            self.await_mirror(f"{name} {word} ")
        self.await_mirror("/photos/")
        store.stop()

        # The earlier release takes the stored form for the secret key. The file is edited meanwhile.
        store.program, store.env = build_release(RELEASE_1_3) + "/larder", []
        self.mirror.write_text(self.mirror.read_text().replace(f"{APP_WORD} read ", f"{APP_WORD} read,write ")
                               + "manual with-spaces:by%20hand read\n")
        store.start("a")
        self.assertEqual([self.status_for(account) for account in LITERAL], [200] * 3)
        for secret in "secret", "with-spaces:", APP[1]:
            self.assertEqual(self.status_for(("app", secret)), 403)
        self.assertEqual(self.status_for(("app", APP_WORD), "/admin/accounts"), 403)
        rotated = store.run_larder("key", "add", "leaver", "--rotate", "--json").json()["secret_key"]
        self.await_mirror(rotated)
        store.stop()

        # A mirror without a #revision line must not revive the secret key that release 1.3 has revoked.
        self.mirror.write_text(f"root {ROOT_WORD} admin #+keys #root-user\n"
                               "leaver with-spaces:soon%20to%20be%20rotated read,write\n")
        store.program = LARDER
        self.assertNotIn("root access key had another", store.start("a", env=root_variables(ROOT)))
        for account in ROOT, APP, ("manual", "by hand"), ("leaver", rotated), *LITERAL:
            self.assertEqual(self.status_for(account), 200, account)
        self.assertEqual((self.status_for(leaver), self.status_for(APP, "/admin/accounts")), (403, 403))
        self.expect(Endpoint(store.settings["s3"], APP).put("/photos/a", b"x"), 200)
