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
mc mb store/site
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
        self.url = url
        self.root = Endpoint(url, (ROOT_USER, ROOT_PASSWORD))
        self.seen = {}
        self.home = pathlib.Path(test.enterContext(tempfile.TemporaryDirectory()))
        self.environment = mc_environment(test, self.home, url)
        for name, document in POLICIES.items():
            (self.home / name).write_text(json.dumps(document))

    def run_line(self, line, **options):
        """Runs a line of shell, in which mc's alias `store` is this store."""
        return run_command("sh", "-c", line, env=self.environment, cwd=self.home, **options)

    def record_script(self, step, script):
        """Notes the exit status of each line, and its JSON output if it succeeds."""
        for number, line in enumerate(script.strip().splitlines()):
            finished = self.run_line(line, exit_status=ANY)
            documents = []
            if "--json" in line and finished.exit_status == 0:
                documents = [json.loads(text) for text in sorted(finished.stdout.splitlines())]
            self.seen[step, number, line] = finished.exit_status, documents

    def record_permissions(self, step):
        """Notes the statuses that each user gets for each object."""
        for bucket, name in ("/uploads", "k"), ("/uploads", "kept/k"), ("/reports", "k"):
            key = f"{bucket}/{name}"
            for user in "app", "reader", "thumbs", "backup", "writer", "idle":
                self.root.put(key, b"v")  # The previous user may have deleted it.
                client = Endpoint(self.url, (user, SECRET))
                self.seen[step, user, key] = {
                    "get": client.get(key).status,
                    "put": client.put(key, b"v").status,
                    "list": client.get(bucket).status,
                    "delete": client.delete(key).status,
                }

    def add_users_as_other_releases_of_mc(self):
        """Adds the users idle and writer with the requests of other releases of mc.

        A FIPS build encrypts with PBKDF2, an old mc has `policy set`, and the last request uses version 4 of
        the admin API. The spaces fill the first encrypted fragment, which has 16 KiB.
        """
        body = b" " * 20000 + json.dumps({"secretKey": SECRET, "status": "enabled"}).encode()
        responses = {
            "add idle": call(self.root, "PUT", "add-user", encrypt(ROOT_PASSWORD, body), accessKey="idle"),
            "add writer": call(self.root, "PUT", "add-user", encrypt(ROOT_PASSWORD, body),
                               accessKey="writer"),
            "policy set": call(self.root, "PUT", "set-user-or-group-policy", userOrGroup="writer",
                               policyName="writeonly", isGroup="false"),
            "version 4": self.root.get(PATH.replace("v3", "v4") + "list-users", AGENT),
        }
        self.seen["other releases"] = {name: response.status for name, response in responses.items()}

    def observe(self):
        self.add_users_as_other_releases_of_mc()
        scripts = {"first init": INIT, "second init": INIT, "changes": CHANGES, "removals": REMOVALS}
        for step, script in scripts.items():
            self.record_script(step, script)
            self.record_permissions(step)
        return self.seen


class InitScript(ServerTest):
    maxDiff = None

    def start_larder(self):
        """It serves plain HTTP, as MinIO does by default."""
        machine = self.local_machine(tls=False)
        machine.start("--no-tls", "data",
                      env=["MINIO_ROOT_USER=" + ROOT_USER, "MINIO_ROOT_PASSWORD=" + ROOT_PASSWORD])
        return Store(self, machine.settings["s3"])

    def test_the_scripts_have_the_same_results_as_on_minio(self):
        minio = Store(self, Minio(self).url)
        larder = self.start_larder()

        with ThreadPoolExecutor(2) as pool:
            on_minio, on_larder = pool.map(Store.observe, (minio, larder))

        differences = {case: {"MinIO": on_minio[case], "larder": on_larder[case]}
                       for case in on_minio if on_minio[case] != on_larder[case]}
        self.assertEqual(differences, {})

        # These samples show that the stores do not just fail alike.
        self.assertEqual(on_larder["other releases"],
                         {"add idle": 200, "add writer": 200, "policy set": 200, "version 4": 426})
        self.assertEqual(on_larder["second init", "app", "/uploads/kept/k"],
                         {"get": 200, "put": 200, "list": 200, "delete": 403})
        self.assertEqual(on_larder["second init", "thumbs", "/uploads/k"],
                         {"get": 200, "put": 403, "list": 403, "delete": 403})
        # idle has its permissions from the group staff, which CHANGES disables.
        self.assertEqual(on_larder["second init", "idle", "/reports/k"]["get"], 200)
        self.assertEqual(on_larder["changes", "idle", "/reports/k"]["get"], 403)

    def test_a_service_account_shows_the_permissions_of_its_parent_as_a_policy(self):
        machine = self.local_machine(tls=False)
        machine.start("--no-tls", "data",
                      env=["MINIO_ROOT_USER=" + ROOT_USER, "MINIO_ROOT_PASSWORD=" + ROOT_PASSWORD])
        larder = Store(self, machine.settings["s3"])

        reads = ["s3:GetObject", "s3:GetObjectTagging", "s3:GetObjectVersion"]
        lists = ["s3:ListBucket", "s3:ListBucketVersions"]
        in_folder = {"StringLike": {"s3:prefix": ["my files/*"]}}
        # Each parent has its options, and the resource, actions and condition of each statement.
        parents = {
            "reader": (["--permissions", "read"], [("*", reads, None), ("*", lists, None)]),
            "folder": (["--permissions", "read", "--prefix", "s3://docs/my files/"],
                       [("docs/my files/*", reads, None), ("docs", lists, in_folder)]),
            "manager": (["--permissions", "admin", "--bucket", "docs"],
                        [("docs/*", ["s3:*"], None), ("docs", lists, None)]),
        }
        for name, (options, expected) in parents.items():
            with self.subTest(name):
                machine.run_larder("key", "add", name, *options)
                machine.run_larder("key", "add", name + "-job", "--parent", name)

                shown = larder.run_line(f"mc admin user svcacct info store {name}-job --policy").json()

                statements = [(statement["Resource"][0].removeprefix("arn:aws:s3:::"),
                               sorted(statement["Action"]), statement.get("Condition"))
                              for statement in shown["Statement"]]
                self.assertEqual(statements, expected)

    def test_larder_refuses_a_group_name_with_a_space(self):
        larder = self.start_larder()
        larder.run_line(f"mc admin user add store reader {SECRET}")

        refusal = larder.run_line("mc admin group add store 'two words' reader", exit_status=1)

        self.assertIn("without spaces", refusal.stderr)
