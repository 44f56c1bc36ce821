"""An init script with the real mc has the same results on larder as on a real MinIO.

Both stores run the scripts INIT (twice), CHANGES and REMOVALS. Some lines fail on purpose, and must then fail
on both stores.
"""
import json
import pathlib
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor

from command_runner import ANY, run_command
from mc_admin import AGENT, PATH, call, encrypt, policy
from real_minio import ROOT_PASSWORD, ROOT_USER, Minio, mc_environment
from supervised import Endpoint, ServerTest

SECRET = "the/secret+key"
EXPIRY = time.strftime("%Y-%m-%d", time.gmtime(time.time() + 30 * 86400))
POLICIES = {"app.json": policy(("Allow", "*", "uploads/*"), ("Deny", "DeleteObject", "uploads/kept/*")),
            "read.json": policy(("Allow", "GetObject", "*")), "bad.json": policy(("Allow", "Fly", "*"))}

# The outputs of the commands with --json are compared too. Without AES instructions, mc uses ChaCha20.
INIT = f"""
mc mb --ignore-existing store/uploads store/reports
mc admin user info store app --json
mc admin user add store app {SECRET}
mc admin policy create store app app.json
GODEBUG=cpu.aes=off mc admin policy attach store app --user app --json
mc admin user add store reader {SECRET}
mc admin policy attach store readonly --user reader
mc admin user svcacct add store app --access-key thumbs --secret-key {SECRET} --policy read.json --json
mc quota set store/uploads --size 1GiB
mc admin group info store staff --json
mc admin group add store staff idle --json
mc admin policy attach store readwrite --group staff --json
"""
CHANGES = f"""
mc admin user svcacct add store {ROOT_USER} --access-key backup --secret-key {SECRET}
mc admin user svcacct edit store thumbs --policy app.json --name small --expiry {EXPIRY}
mc admin user svcacct info store thumbs --json
mc admin user svcacct list store app --json
mc admin policy detach store readonly readwrite --user reader --json
mc admin user disable store writer
mc admin group add store app app
mc admin group add store staff reader nobody
mc admin group add store staff thumbs
mc admin group info store staff --json
mc admin group disable store missing
mc admin user info store idle --json
mc admin user list store --json
mc admin group disable store staff
mc admin group add store staff idle
mc admin policy list store --json
mc admin policy info store app
mc admin policy create store "Read All" read.json
mc admin policy attach store "Read All" --user reader
mc admin policy entities store --policy "Read All" | grep reader
mc quota info store/uploads --json
"""
REMOVALS = """
mc admin policy detach store "Read All" --user reader
mc admin policy remove store "Read All"
mc admin policy info store "Read All"
mc admin user enable store writer
mc admin policy remove store app
mc admin user remove store app
mc admin user remove store app
mc admin group remove store app
mc admin group remove store app
mc admin group remove store staff
mc admin group enable store staff
mc admin group add store staff reader
mc admin group remove store staff idle writer --json
mc admin policy attach store writeonly --group staff
mc admin policy detach store readwrite --group staff --json
mc admin group list store --json
mc admin policy remove store app
mc admin policy remove store app
mc admin policy info store app
mc admin policy remove store readwrite
mc admin policy create store bad bad.json
mc admin user svcacct remove store backup
mc admin user svcacct remove store backup
mc quota clear store/uploads
mc quota info store/uploads --json
mc quota set store/missing --size 1GiB
"""


class Store:
    """Collects what a client can observe."""

    def __init__(self, test, url):
        self.url, self.root, self.seen = url, Endpoint(url, (ROOT_USER, ROOT_PASSWORD)), {}
        self.home = pathlib.Path(test.enterContext(tempfile.TemporaryDirectory()))
        self.environment = mc_environment(test, self.home, url)
        for name, document in POLICIES.items():
            (self.home / name).write_text(json.dumps(document))

    def run_line(self, line, **options):
        """Runs a line of shell, in which mc's alias `store` is this store."""
        return run_command("sh", "-c", line, env=self.environment, cwd=self.home, **options)

    def record(self, step, script):
        """Notes the result of each line of the script, and then what each user may do."""
        for number, line in enumerate(script.strip().splitlines()):
            done = self.run_line(line, exit_status=ANY)
            output = sorted(done.stdout.splitlines()) if "--json" in line and not done.exit_status else []
            self.seen[step, number, line] = done.exit_status, list(map(json.loads, output))

        for key in ("/uploads/k", "/uploads/kept/k", "/reports/k"):
            for user in ("app", "reader", "thumbs", "backup", "writer", "idle"):
                self.root.put(key, b"v")
                client, bucket = Endpoint(self.url, (user, SECRET)), "/" + key.split("/")[1]
                self.seen[step, user, key] = [response.status for response in (
                    client.get(key), client.put(key, b"v"), client.get(bucket), client.delete(key))]

    def act_as_other_releases(self):
        """Sends the requests of other releases of mc, and adds the users idle and writer in that way.

        A FIPS build encrypts with PBKDF2, an old mc has `policy set`, and the last request uses version 4 of
        the admin API. The spaces fill the first encrypted fragment, which has 16 KiB.
        """
        body = b" " * 20000 + json.dumps({"secretKey": SECRET, "status": "enabled"}).encode()
        self.seen["other releases"] = [response.status for response in (
            call(self.root, "PUT", "add-user", encrypt(ROOT_PASSWORD, body), accessKey="idle"),
            call(self.root, "PUT", "add-user", encrypt(ROOT_PASSWORD, body), accessKey="writer"),
            call(self.root, "PUT", "set-user-or-group-policy", userOrGroup="writer", policyName="writeonly",
                 isGroup="false"),
            self.root.get(PATH.replace("v3", "v4") + "list-users", AGENT))]

    def observe(self):
        self.act_as_other_releases()
        for step, script in (("first", INIT), ("second", INIT), ("changes", CHANGES), ("removals", REMOVALS)):
            self.record(step, script)
        return self.seen


class InitScript(ServerTest):
    maxDiff = None

    def test_same_results_as_on_minio(self):
        # Both stores serve plain HTTP, as MinIO does by default.
        minio, machine = Store(self, Minio(self).url), self.local_machine(tls=False)
        machine.start("--no-tls", "data",
                      env=["MINIO_ROOT_USER=" + ROOT_USER, "MINIO_ROOT_PASSWORD=" + ROOT_PASSWORD])
        larder = Store(self, machine.settings["s3"])
        with ThreadPoolExecutor(2) as pool:
            expected, seen = pool.map(Store.observe, (minio, larder))
        self.assertEqual({case: {"MinIO": expected[case], "larder": seen[case]}
                          for case in expected if expected[case] != seen[case]}, {})
        # These samples show that the stores do not just fail alike. 426 refuses version 4 of the API. A
        # user's four statuses are those of a GET, a PUT, a listing and a DELETE.
        self.assertEqual(seen["other releases"], [200, 200, 200, 426])
        self.assertEqual(seen["second", "app", "/uploads/kept/k"], [200, 200, 200, 403])
        self.assertEqual(seen["second", "thumbs", "/uploads/k"], [200, 403, 403, 403])
        self.assertEqual([seen[step, "idle", "/reports/k"][0] for step in ("second", "changes")], [200, 403])

        refused = larder.run_line("mc admin group add store 'two words' reader", exit_status=1)
        self.assertIn("without spaces", refused.stderr)
