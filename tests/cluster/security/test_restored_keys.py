"""The lines of a saved credentials file restore the access keys, as the manual of release 1.5.0 says."""
import shlex

from command_runner import run_command
from harness import BIN
from sessions import policy, statement
from supervised import Endpoint, ServerTest
from waiting import wait_for

# The manual's commands append each line of the file SAVED to the store's credentials file, except for
# comments, the root access key, and names that the store already has.
APPEND = ["file=/mnt/disk1/larder/security/credentials",
          "lines=$(awk 'FILENAME == ARGV[1] {have[$1]; next}",
          "    !/^#/ && !/ #root-user$/ && !($1 in have)' $file SAVED)",
          "printf '\\n%s\\n' \"$lines\" >>$file"]
ARN, PATHS = "arn:aws:s3:::photos/", ("/photos/2030/a", "/photos/private/a")
EDITOR = policy(statement("s3:*", ARN + "*"), statement("s3:PutObject", ARN + "private/*", "Deny"))
BUCKET_POLICY = policy(statement("s3:GetObject", ARN + "private/*", "Deny", Principal={"AWS": "reader"}))
# Each access key has a secret key, options, and the statuses of a GET and a PUT for each of PATHS.
USERS = {
    "member": ("secret-of-member", ["--policy", "readwrite", "--group", "editors"], [200, 200, 200, 403]),
    "app": ("secret-of-app", ["--prefix", "/photos/2030/"], [200, 200, 403, 403]),
    "former": ("secret-of-former", ["--bucket", "photos", "--status", "disabled"], [403] * 4),
    "guest": ("secret-of-guest", ["--bucket", "photos", "--expires", "1s"], [403] * 4),
    "reader": ("open sesame 100% a+b", ["--permissions", "read"], [200, 403, 403, 403]),
    "ann": ("secret-of-ann", ["--policy", "editor"], [200, 200, 200, 403]),
}
EXPECTED = {name: statuses for name, (_, _, statuses) in USERS.items()}


class RestoredKeys(ServerTest):
    def new_store(self, password):
        store = self.local_machine()
        store.start("a", "--buckets", "photos",
                    env=["LARDER_ROOT_USER=owner", "LARDER_ROOT_PASSWORD=" + password])
        for path in PATHS:
            self.expect(store.s3().request("PUT", path, b"value"), 200)
        self.expect(store.s3().request("PUT", "/photos", BUCKET_POLICY.encode(), policy=""), 204)
        return store

    def statuses(self, store, name, secret):
        s3 = Endpoint(store.settings["s3"], (name, secret))
        return [s3.request(method, path, body).status
                for path in PATHS for method, body in (("GET", b""), ("PUT", b"value"))]

    def access(self, store):
        """Returns the actual statuses, in the form of EXPECTED."""
        return {name: self.statuses(store, name, secret) for name, (secret, _, _) in USERS.items()}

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
        for name, (secret, options, _) in USERS.items():
            old.run_larder("key", "add", name, "--import-secret", "-", *options, data=secret.encode())
        wait_for("'guest' has expired", lambda: self.access(old)["guest"] == EXPECTED["guest"],
                 ignoring=OSError)
        self.assertEqual(self.access(old), EXPECTED)

        saved = old.home / "security/credentials"
        wait_for("the file has the last access key", lambda: "\nann " in saved.read_text(), ignoring=OSError)
        listed = old.run_larder("key", "list", "--json").json()
        old.stop()

        new = self.new_store("the-new-password")
        self.run_on_store(new, APPEND, saved)
        wait_for("the access keys are back", lambda: "\nann " in new.run_larder("key", "list").stdout)
        self.assertCountEqual(new.run_larder("key", "list", "--json").json(), listed)
        self.assertEqual(self.access(new), EXPECTED)
        self.assertEqual(self.statuses(new, "owner", "the-new-password"), [200] * 4)
        self.assertEqual(self.statuses(new, "owner", "the-old-password"), [403] * 4)
        for row in "former +read,write +disabled", "guest +read,write +expired", "ann .*policies: editor":
            self.assertRegex(new.run_larder("key", "list").stdout, row)
