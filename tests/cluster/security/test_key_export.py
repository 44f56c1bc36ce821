"""`larder key export` and `larder key import` move access keys to a new store, and widen none of them."""

from access import basic
from command_runner import run_larder
from harness import fetch
from sessions import policy, statement
from supervised import ServerTest

READ_DOCS = policy(statement("s3:GetObject", "arn:aws:s3:::docs/*"))
DENY_PRIVATE = policy(statement("s3:GetObject", "arn:aws:s3:::docs/private", Effect="Deny", Principal="*"))


def add_key(store, name, *options):
    """Returns the new access key and its secret key, as NAME:SECRET."""
    return name + ":" + store.run_larder("key", "add", name, "--json", *options).json()["secret_key"]


def accepted_readers(store, key, users):
    """Returns the names of the users who may read the object. The others must get 403."""
    names = []
    for user in users:
        status = fetch("GET", store.url + key, headers=basic(user)).status
        assert status in (200, 403), f"{user} gets {status}"
        if status == 200:
            names.append(user.partition(":")[0])
    return names


class Export(ServerTest):
    def new_store(self, password):
        store = self.local_machine()
        store.start("a", env=["LARDER_ROOT_USER=root", "LARDER_ROOT_PASSWORD=" + password])
        self.fill(store, {"/docs/open": b"open", "/docs/private": b"private"})
        return store

    def deny_the_private_object(self, store):
        self.expect(store.s3().put("/docs", DENY_PRIVATE.encode(), policy=""), 200, 204)

    def test_a_new_store_gets_the_same_access_keys(self):
        old = self.new_store("the-old-password")
        file = old / "keys"
        self.deny_the_private_object(old)
        old.run_larder("key", "policy", "set", "docs", "-", data=READ_DOCS.encode())
        old.run_larder("key", "group", "add", "staff", "--policy", "docs")
        users = [add_key(old, "ann", "--policy", "none", "--group", "staff"),
                 add_key(old, "job", "--parent", "ann"),
                 add_key(old, "cron", "--parent", "root"),
                 add_key(old, "app", "--bucket", "docs")]

        # The export is private, and lacks the root password.
        old.run_larder("key", "export", file)
        self.assertEqual(file.stat().st_mode & 0o777, 0o600)
        self.assertNotIn("the-old-password", file.read_text())
        self.assertIn("\n# exported at 20", file.read_text())

        # A new store does not overwrite the export, and refuses the import while it lacks the bucket's Deny.
        new = self.new_store("the-new-password")
        self.assertIn("may be the only copy", new.run_larder("key", "export", file, exit_status=1).stderr)
        result = new.run_larder("key", "import", file, exit_status=1)
        self.assertIn("lacks the Deny in the policy of the bucket docs", result.stderr)
        self.assertEqual(accepted_readers(new, "/docs/private", users), [])

        # If a policy of the same name differs, only the access keys that do not depend on it are imported.
        self.deny_the_private_object(new)
        new.run_larder("key", "policy", "set", "docs", "-", data=policy(statement("s3:*", "*")).encode())
        result = new.run_larder("key", "import", file, exit_status=1)
        self.assertIn("the policy 'docs' is different", result.stdout)
        # "ann" depends on "docs" through her group, and "job" through its parent "ann".
        self.assertEqual(accepted_readers(new, "/docs/open", users), ["cron", "app"])

        # Without that conflict, both stores have the same access keys.
        new.run_larder("key", "policy", "remove", "docs")
        self.assertIn("add --force", new.run_larder("key", "import", file, exit_status=1).stdout)
        result = new.run_larder("key", "import", "-", "--force", data=file.read_bytes())
        self.assertIn("knows no revocations", result.stderr)
        self.assertEqual(accepted_readers(new, "/docs/open", users), ["ann", "job", "cron", "app"])
        self.assertEqual(accepted_readers(new, "/docs/private", users), [])
        self.assertCountEqual(new.run_larder("key", "list").stdout.splitlines(),
                              old.run_larder("key", "list").stdout.splitlines())

        # A later import does not bring back what has been revoked since.
        new.run_larder("key", "remove", "ann")
        new.run_larder("key", "add", "app", "--rotate")
        # "ann" and "job" are revoked. The policy, the group, "cron" and the rotated "app" are present.
        result = new.run_larder("key", "import", file, "--force")
        self.assertIn("0 added, 4 already present, 2 revoked", result.stdout)
        self.assertEqual(accepted_readers(new, "/docs/open", users), ["cron"])

    def test_no_access_key_can_export(self):
        store = self.new_store("the-password")
        secret = add_key(store, "app").partition(":")[2]

        # request() signs in as root. With ?sealed, a successful response is encrypted.
        self.expect(store.request("GET", "/admin/accounts?export"), 403)
        self.assertNotIn(secret.encode(), store.request("GET", "/admin/accounts?export&sealed").body)
        as_root = {"LARDER_ACCESS_KEY": "root", "LARDER_SECRET_KEY": "the-password"}
        refusal = run_larder("key", "export", store / "keys", "-m", store.url, variables=as_root,
                             exit_status=1)
        self.assertIn("needs the cluster secret", refusal.stderr)
