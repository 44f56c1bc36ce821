"""The lines of a saved credentials file restore the access keys, as the manual of release 1.5.0 says."""
import shlex
from typing import NamedTuple

from command_runner import run_command
from harness import BIN
from sessions import policy, statement
from store_secrets import ON_DISKS
from supervised import Endpoint, ServerTest
from waiting import wait_for

# The manual's commands append each line of the file SAVED to the store's credentials file, except for
# comments, the root access key, and names that the store already has.
APPEND = ["file=/mnt/disk1/larder/security/credentials",
          "lines=$(awk 'FILENAME == ARGV[1] {have[$1]; next}",
          "    !/^#/ && !/ #root-user$/ && !($1 in have)' $file SAVED)",
          "printf '\\n%s\\n' \"$lines\" >>$file"]
ARN = "arn:aws:s3:::photos/"
PATHS = {"open": "/photos/2030/a", "private": "/photos/private/a"}
EDITOR = policy(statement("s3:*", ARN + "*"), statement("s3:PutObject", ARN + "private/*", "Deny"))
BUCKET_POLICY = policy(statement("s3:GetObject", ARN + "private/*", "Deny", Principal={"AWS": "reader"}))
EVERYTHING = {"GET open", "PUT open", "GET private", "PUT private"}


class User(NamedTuple):
    secret_key: str
    options: list  # for `larder key add`
    allowed: set


USERS = {
    "member": User(secret_key="secret-of-member", options=["--policy", "readwrite", "--group", "editors"],
                   allowed=EVERYTHING - {"PUT private"}),
    "app": User(secret_key="secret-of-app", options=["--prefix", "/photos/2030/"],
                allowed={"GET open", "PUT open"}),
    "former": User(secret_key="secret-of-former", options=["--bucket", "photos", "--status", "disabled"],
                   allowed=set()),
    "guest": User(secret_key="secret-of-guest", options=["--bucket", "photos", "--expires", "1s"],
                  allowed=set()),
    "reader": User(secret_key="open sesame 100% a+b", options=["--permissions", "read"],
                   allowed={"GET open"}),
    "ann": User(secret_key="secret-of-ann", options=["--policy", "editor"],
                allowed=EVERYTHING - {"PUT private"}),
}


class RestoredKeys(ServerTest):
    def new_store(self, password):
        store = self.local_machine()
        store.start("a", ON_DISKS, "--buckets", "photos",
                    env=["LARDER_ROOT_USER=owner", "LARDER_ROOT_PASSWORD=" + password])
        for path in PATHS.values():
            self.expect(store.s3().request("PUT", path, b"value"), 200)
        self.expect(store.s3().request("PUT", "/photos", BUCKET_POLICY.encode(), policy=""), 204)
        return store

    def allowed_requests(self, store, name, secret_key):
        """Returns those of EVERYTHING that succeed. The others must get 403."""
        s3 = Endpoint(store.settings["s3"], (name, secret_key))
        allowed = set()
        for label, path in PATHS.items():
            for method, body in (("GET", b""), ("PUT", b"value")):
                response = self.expect(s3.request(method, path, body), 200, 403)
                if response.status == 200:
                    allowed.add(f"{method} {label}")
        return allowed

    def assert_access_of_all_users(self, store):
        for name, user in USERS.items():
            self.assertEqual(self.allowed_requests(store, name, user.secret_key), user.allowed, name)

    def run_on_store(self, store, lines, saved):
        """Runs the manual's commands, with the test's paths in place of the example paths."""
        script = "\n".join(lines).replace("/mnt/disk1/larder", str(store.home))
        environment = {"PATH": BIN + ":/usr/bin:/bin", "LARDER_CONFIG_DIR": "",
                       "LARDER_STORE": str(store.home)}
        run_command("sh", "-ec", script.replace("SAVED", shlex.quote(str(saved))), env=environment)

    def test_each_access_key_may_do_what_it_could_before(self):
        old = self.new_store("the-old-password")
        old.run_larder("key", "policy", "set", "editor", "-", data=EDITOR.encode())
        old.run_larder("key", "group", "add", "editors", "--policy", "editor")
        for name, user in USERS.items():
            old.run_larder("key", "add", name, "--import-secret", "-", *user.options, data=user.secret_key)
        wait_for("'guest' has expired",
                 lambda: not self.allowed_requests(old, "guest", USERS["guest"].secret_key), ignoring=OSError)
        self.assert_access_of_all_users(old)

        saved = old.home / "security/credentials"
        wait_for("the file has the last access key", lambda: "\nann " in saved.read_text(), ignoring=OSError)
        listed = old.run_larder("key", "list", "--json").json()
        old.stop()

        new = self.new_store("the-new-password")
        self.run_on_store(new, APPEND, saved)
        wait_for("the access keys are back", lambda: "\nann " in new.run_larder("key", "list").stdout)
        self.assertCountEqual(new.run_larder("key", "list", "--json").json(), listed)
        self.assert_access_of_all_users(new)

        # The root access key keeps the new store's password.
        self.assertEqual(self.allowed_requests(new, "owner", "the-new-password"), EVERYTHING)
        self.assertEqual(self.allowed_requests(new, "owner", "the-old-password"), set())

        for row in "former +read,write +disabled", "guest +read,write +expired", "ann .*policies: editor":
            self.assertRegex(new.run_larder("key", "list").stdout, row)
