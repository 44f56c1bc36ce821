"""`larder key export` and `larder key import` move access keys to a new store, and widen none of them."""
import json
import os
import subprocess

from access import basic
from harness import BIN, fetch
from sessions import policy, statement
from supervised import ServerTest

READ_DOCS = policy(statement("s3:GetObject", "arn:aws:s3:::docs/*"))
DENY = policy(statement("s3:GetObject", "arn:aws:s3:::docs/private", Effect="Deny", Principal="*"))


def add_key(store, name, *options):
    return name + ":" + json.loads(store.larder("key", "add", name, "--json", *options))["secret_key"]


def read(store, key, users):
    return [fetch("GET", store.url + key, None, basic(user)).status for user in users]


class Export(ServerTest):
    def new_store(self, password):
        store = self.local_machine()
        store.start("a", env=["LARDER_ROOT_USER=root", "LARDER_ROOT_PASSWORD=" + password])
        self.fill(store, {"/docs/open": b"open", "/docs/private": b"private"})
        return store

    def set_deny(self, store):
        self.expect(store.s3().put("/docs", DENY.encode(), policy=""), 200, 204)

    def test_a_new_store_gets_the_same_access_keys(self):
        old = self.new_store("the-old-password")
        file = old / "keys"
        self.set_deny(old)
        old.larder("key", "policy", "set", "docs", "-", data=READ_DOCS.encode())
        old.larder("key", "group", "add", "staff", "--policy", "docs")
        users = [add_key(old, "ann", "--policy", "none", "--group", "staff"),
                 add_key(old, "job", "--parent", "ann"), add_key(old, "cron", "--parent", "root"),
                 add_key(old, "app", "--bucket", "docs")]
        old.larder("key", "export", file)
        self.assertEqual(file.stat().st_mode & 0o777, 0o600)
        self.assertNotIn("the-old-password", file.read_text())
        self.assertIn("\n# exported at 20", file.read_text())

        new = self.new_store("the-new-password")
        self.assertIn("may be the only copy", new.larder("key", "export", file, status=1))
        self.assertIn("lacks the Deny in the policy of the bucket docs",
                      new.larder("key", "import", file, status=1))
        self.assertEqual(read(new, "/docs/private", users), [403] * 4)

        self.set_deny(new)
        new.larder("key", "policy", "set", "docs", "-", data=policy(statement("s3:*", "*")).encode())
        self.assertIn("the policy 'docs' is different", new.larder("key", "import", file, status=1))
        self.assertEqual(read(new, "/docs/open", users), [403, 403, 200, 200])

        new.larder("key", "policy", "remove", "docs")
        self.assertIn("knows no revocations", new.larder("key", "import", "-", data=file.read_bytes()))
        self.assertEqual(read(new, "/docs/open", users), [200] * 4)
        self.assertEqual(read(new, "/docs/private", users), [403] * 4)
        self.assertCountEqual(new.larder("key", "list").splitlines(), old.larder("key", "list").splitlines())

        new.larder("key", "remove", "ann")
        new.larder("key", "add", "app", "--rotate")
        self.assertIn("0 added, 4 already present, 2 revoked", new.larder("key", "import", file, "--force"))
        self.assertEqual(read(new, "/docs/open", users), [403, 403, 200, 403])

    def test_no_access_key_can_export(self):
        store = self.new_store("the-password")
        secret = add_key(store, "app").partition(":")[2]

        self.expect(store.request("GET", "/admin/accounts?export"), 403)
        self.assertNotIn(secret.encode(), store.request("GET", "/admin/accounts?export&sealed").body)
        done = subprocess.run(
            [BIN + "/larder", "key", "export", store / "keys", "-m", store.url], capture_output=True,
            env={**os.environ, "LARDER_ACCESS_KEY": "root", "LARDER_SECRET_KEY": "the-password"})
        self.assertEqual(done.returncode, 1)
        self.assertIn(b"needs the cluster secret", done.stderr)
