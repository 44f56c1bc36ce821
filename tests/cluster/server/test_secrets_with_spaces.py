"""Secret keys with spaces work, can be revoked, and survive an upgrade.

The credentials file has such a secret key as one word, which begins with "with-spaces:". The constants that
end with _WORD have this stored form.

The mirror is the file security/credentials on the disk "a", to which the store copies its access keys, and
from which it accepts edits.
"""
import hmac
import json
import types
from typing import NamedTuple

from access import basic
from command_runner import run_larder
from console_user import User
from fixtures import Fixture
from harness import curl, fetch
from s3 import b64
from sessions import assume_role
from store_secrets import ON_DISKS
from supervised import Endpoint, ServerTest
from waiting import wait_for

CONSOLE_OFFSET = 11  # local_machine() puts the console this far above the master's port.
RELEASE_1_4 = "7081097b"  # This commit is the first to store secret keys with spaces.


class Account(NamedTuple):
    access_key: str
    secret_key: str


ROOT = Account("root", "open  sesame #+keys 100%20 é")
ROOT_WORD = "with-spaces:open%20%20sesame%20#+keys%20100%2520%20é"
APP = Account("app", "secret admin #+keys")
APP_WORD = "with-spaces:secret%20admin%20#+keys"
PHRASE = Account("phrase", "open  sesame 100%20 é")
LONGEST = Account("longest", "a" + " %" * 127 + "z")  # 256 bytes
ONE_WORD = Account("word", "one-word")
# These only resemble the stored form of a secret key with spaces.
LITERAL = [Account("plain", "a%20b"), Account("marked", "with-spaces:a%25b"),
           Account("odd", "with-spaces:a%20b%41")]


def root_variables(account):
    access_key, secret_key = account
    return [f"MINIO_ROOT_USER={access_key}", f"MINIO_ROOT_PASSWORD={secret_key}", "LARDER_BUCKETS=photos"]


def stored_form(secret_key):
    return "with-spaces:" + secret_key.replace("%", "%25").replace(" ", "%20")


class SecretsWithSpaces(ServerTest):
    def setUp(self):
        self.use_new_machine()

    def use_new_machine(self):
        self.store = self.local_machine()
        self.mirror = self.store / "a/security/credentials"
        console_url = f"https://{self.store.host}:{self.store.port + CONSOLE_OFFSET}"
        self.console = types.SimpleNamespace(url=console_url)  # User() needs only the console's URL.

    def status_for(self, account, path="/admin/account"):
        return fetch("GET", self.store.url + path, None, basic(":".join(account))).status

    def assert_is_no_administrator(self, account):
        """For APP, this shows that the words "admin #+keys" in its secret key are not read as permissions."""
        self.assertEqual(self.status_for(account, "/admin/accounts"), 403)

    def add_account(self, account, status=200):
        access_key, secret_key = account
        body = {"action": "add", "access_key": access_key, "secret_key": secret_key, "permissions": ["read"]}
        self.expect(fetch("POST", self.store.url + "/admin/accounts", json.dumps(body).encode(),
                          basic(":".join(ROOT))), status)

    def await_mirror(self, text):
        wait_for(f"the mirror has {text}", lambda: text in self.mirror.read_text(), ignoring=OSError)

    def test_root_signs_in_only_with_the_real_secret_key(self):
        self.store.start("a", ON_DISKS, env=root_variables(ROOT))
        s3_url = self.store.settings["s3"]

        self.expect(Endpoint(s3_url, ROOT).get("/photos"), 200)
        self.assertEqual(self.status_for(ROOT), 200)
        self.expect(User(self.console, *ROOT).sign_in, 303)

        first_word = "open"
        for secret in (ROOT_WORD, first_word):
            self.expect(Endpoint(s3_url, ("root", secret)).get("/photos"), 403)
            self.assertEqual(self.status_for(("root", secret)), 403)
            self.expect(User(self.console, "root", secret).sign_in, 403)
        self.assertNotIn("sesame", self.store.logs())

    def test_an_ambiguous_secret_key_is_refused(self):
        self.store.start("a", ON_DISKS, env=root_variables(ROOT))
        secrets = {
            "a stored form": APP_WORD,
            "a leading space": " in front",
            "a trailing space": "behind ",
            "quotes": "'in quotes'",
            "a line break": "a b\nc d admin",
            "a no-break space": "a\u00a0b",
        }
        for case, secret in secrets.items():
            with self.subTest(case):
                self.add_account(("app", secret), status=400)
        self.assertNotIn("sesame", self.store.logs())

    def test_the_variables_do_not_bring_back_a_revoked_secret_key(self):
        store = self.store
        store.start("a", ON_DISKS, env=root_variables(ROOT))

        # A restart recognizes the secret key as unchanged.
        store.stop()
        self.assertNotIn("root access key had another", store.start("a", env=root_variables(ROOT)))

        # A rotation revokes it, also beyond a restart.
        store.run_larder("key", "add", "root", "--rotate")
        self.assertEqual(self.status_for(ROOT), 403)
        store.stop()
        self.assertIn("has revoked that secret key", store.start("a", env=root_variables(ROOT)))
        self.assertEqual(self.status_for(ROOT), 403)

        # The variables can still set a new secret key.
        new_root = Account("root", "other words")
        store.stop()
        store.start("a", env=root_variables(new_root))
        self.assertEqual(self.status_for(ROOT), 403)
        self.assertEqual(self.status_for(new_root), 200)
        self.assertNotIn("sesame", store.logs())

    def run_as_client(self, *args, account=None, **options):
        """Runs `larder` as on another machine, with only the store's address, its CA and the account."""
        variables = {"LARDER_TLS_CA": self.store.settings["tls-ca"]}
        if account:
            variables["LARDER_ACCESS_KEY"], variables["LARDER_SECRET_KEY"] = account
        return run_larder(*args, "-m", self.store.url, variables=variables, **options)

    def import_secret(self, access_key, text, exit_status=0):
        self.store.run_larder("key", "add", access_key, "--import-secret", "-", data=text,
                              exit_status=exit_status)

    def start_with_imported(self, *accounts):
        """Starts the store, and imports each secret key from a line with surrounding white space."""
        self.store.start("a", ON_DISKS, env=root_variables(ROOT))
        for account in accounts:
            self.import_secret(account.access_key, f" {account.secret_key}\n")
            self.assertEqual(self.status_for(account), 200)

    def test_import_secret_takes_the_real_secret_key(self):
        self.start_with_imported(PHRASE, LONGEST, ONE_WORD, APP)
        self.assert_is_no_administrator(APP)

        self.import_secret("new", LONGEST.secret_key + "z", exit_status=2)
        self.import_secret("new", APP_WORD, exit_status=2)

    def test_the_variable_of_the_command_takes_the_stored_form(self):
        self.start_with_imported(PHRASE, LONGEST, APP)
        phrase_word = stored_form(PHRASE.secret_key)

        self.run_as_client("ls", account=("phrase", phrase_word))
        self.run_as_client("ls", account=("phrase", f"\t {phrase_word} \r\n"))
        self.run_as_client("ls", account=("longest", stored_form(LONGEST.secret_key)))
        self.run_as_client("ls", account=("app", APP_WORD))
        self.run_as_client("ls", account=("app", APP_WORD + " read,write"))

        refusal = self.run_as_client("ls", account=PHRASE, exit_status=1)
        self.assertIn("write it as with-spaces:", refusal.stderr)

    def test_the_command_ignores_what_follows_the_first_word(self):
        self.start_with_imported(ONE_WORD)

        for rest in " \r\n", "\u00a0", " # a comment", " read,write /a/", " other", "\tx", " \nx y":
            with self.subTest(rest=rest):
                self.run_as_client("ls", account=("word", " one-word" + rest))

    def test_a_line_of_the_credentials_file_can_sign_a_link(self):
        self.start_with_imported(LONGEST)
        self.expect(Endpoint(self.store.settings["s3"], ROOT).put("/photos/a", b"x"), 200)
        self.await_mirror("longest with-spaces:")
        line = next(line for line in self.mirror.read_text().splitlines() if "longest" in line)
        (self.store / "own").write_text(line)

        link = self.run_as_client("share", "photos/a", "--credentials", self.store / "own").stdout.strip()

        self.assertEqual(fetch("GET", link).body, b"x")

    def upload_with_form(self, secret_key):
        """Uploads /photos/a with an HTML form, which the access key "app" signs with this secret key."""
        rules = b64(b'{"expiration":"2100-01-01T00:00:00Z","conditions":[{"bucket":"photos"},{"key":"a"}]}')
        signature = b64(hmac.digest(secret_key.encode(), rules.encode(), "sha1"))
        return curl("--form-string", "key=a",
                    "--form-string", "AWSAccessKeyId=app",
                    "--form-string", "policy=" + rules,
                    "--form-string", "signature=" + signature,
                    "--cacert", self.store.settings["tls-ca"],
                    "-F", "file=@-", self.store.settings["s3"] + "/photos", data=b"x")

    def test_forms_presigned_urls_and_sts_accept_only_the_real_secret_key(self):
        self.store.start("a", ON_DISKS, env=root_variables(ROOT))
        root_in_console = User(self.console, *ROOT)
        added = root_in_console.post("/add-access-key", name="app", secret=APP.secret_key,
                                     permissions="read,write")
        self.expect(added, 200)
        self.assert_is_no_administrator(APP)

        s3 = Endpoint(self.store.settings["s3"], APP)
        self.expect(self.upload_with_form(APP.secret_key), 204)
        self.expect(s3.get("/photos/a", expires=60), 200)
        self.expect(assume_role(s3), 200)

        first_word = "secret"
        for secret in (APP_WORD, first_word):
            s3 = Endpoint(self.store.settings["s3"], ("app", secret))
            self.expect(self.upload_with_form(secret), 403)
            self.expect(s3.get("/photos/a", expires=60), 403)
            self.expect(assume_role(s3), 403)

    def test_the_banner_explains_the_stored_form(self):
        self.store.start("a", env=root_variables(("root", "one-word")))
        self.store.stop()
        self.assertNotIn("with-spaces:", self.store.start("a"))

        self.import_secret(*APP)
        self.await_mirror(APP_WORD)
        self.store.stop()
        banner = self.store.start("a")
        self.assertIn("starts with 'with-spaces:', omit that, and type a space for %20 and % for %25", banner)
        self.assertNotIn(APP_WORD, banner)

    def test_those_of_release_1_4_survive_the_upgrade(self):
        fixture = Fixture(self, RELEASE_1_4, "secrets-with-spaces")
        self.use_new_machine()
        store = self.store
        leaver = Account("leaver", "soon to be rotated")
        if fixture.is_new:
            store.program = fixture.programs + "/larder"
            store.start("a", env=root_variables(ROOT))
            for account in APP, leaver, *LITERAL:
                self.add_account(account)
            store.run_larder("key", "add", "app", "--update", "--bucket", "photos")
            for name, word in ("root", ROOT_WORD), ("app", APP_WORD), *LITERAL:
                self.await_mirror(f"{name} {word} ")
            self.await_mirror("/photos/")
            store.stop()

            # While the store is stopped, an edit lets "app" write, and adds the access key "manual".
            edited = self.mirror.read_text().replace(f"{APP_WORD} read ", f"{APP_WORD} read,write ")
            self.mirror.write_text(edited + "manual with-spaces:by%20hand read\n")

            store.start("a")
            rotation = store.run_larder("key", "add", "leaver", "--rotate", "--json")
            self.rotated = rotation.json()["secret_key"]
            self.await_mirror(self.rotated)
        fixture.load(store, remember=["rotated"])

        # A mirror without a #revision line must not revive the secret key that release 1.4 has revoked.
        self.mirror.write_text(f"root {ROOT_WORD} admin #+keys #root-user\n"
                               "leaver with-spaces:soon%20to%20be%20rotated read,write\n")
        self.assertNotIn("root access key had another", store.start("a", env=root_variables(ROOT)))
        for account in ROOT, APP, ("manual", "by hand"), ("leaver", self.rotated), *LITERAL:
            self.assertEqual(self.status_for(account), 200, account)
        self.assertEqual(self.status_for(leaver), 403)
        self.assert_is_no_administrator(APP)
        self.expect(Endpoint(store.settings["s3"], APP).put("/photos/a", b"x"), 200)
