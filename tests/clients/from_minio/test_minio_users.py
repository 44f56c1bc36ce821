"""Users that are imported from a real MinIO are allowed and denied the same requests.

`self.source` is a client of MinIO, and `self.master` is larder's master. run_import() imports an export of
MinIO's users, checks the exit status, and returns the output.
"""
import json

from access import file_with
from harness import ClusterTest, free_port
from imported_users import SECRET, UNENFORCEABLE, ImportsUsers, policy, statement
from real_minio import ROOT_USER, Minio
from s3 import S3, endpoint_of

POLICIES = {
    "files": policy(statement("Allow", "*", "files/*")),
    "home": policy(statement("Allow", "GetObject PutObject DeleteObject", "files/${aws:username}/*")),
    "keep": policy(statement("Deny", "DeleteObject")),
    "writeonly": policy(statement("Allow", "PutObject", "other/*")),
}
# These are the policies of each user. Those that are not in POLICIES are built into MinIO.
USERS = {"ann": "home readonly", "bob": "files", "cat": "writeonly", "dan": "", "eve": "readwrite",
         "fay": "readwrite", "gus": "consoleAdmin", "a+b@example.org": "readonly"}
PASSWORD = SECRET + "<#\"é\\/+%"
OBJECTS = ("/files/a", "/files/ann/a", "/other/a")


def statuses(port, name):
    """Returns the status of each request that the account sends to the store at this port."""
    s3 = S3(port, (name, PASSWORD))
    result = {"LIST " + bucket: s3.get(bucket).status for bucket in ("/files", "/other")}
    for key in OBJECTS:
        result["GET " + key] = s3.get(key).status
        result["PUT " + key] = s3.put(key + ".new", b"x").status
        result["DELETE " + key] = s3.delete(key + ".new").status
    return result


class Users(ImportsUsers, ClusterTest):
    def setUp(self):
        super().setUp()
        self.minio = Minio(self)
        self.source = self.minio.s3
        self.master = self.new_cluster(**self.options("--s3", str(free_port()))).master
        self.larder_port = endpoint_of(self.master).port
        for path in "/files", "/other", *OBJECTS:
            self.expect(self.source.put(path, b""), 200)

    def admin(self, command, *args):
        """Runs `mc admin` on MinIO."""
        self.minio.mc("admin", *command.split(), "store", *args)

    def export(self):
        self.admin("cluster iam export")
        return self.minio.dir + "/store-iam-info.zip"

    def add_group(self, name, policy_name, member):
        self.admin("group add", name, member)
        self.admin("policy attach", policy_name, "--group", name)

    def create_accounts(self):
        """Creates policies, users, groups and service accounts in MinIO, and returns all access keys."""
        files = {name: file_with(json.dumps(document)) for name, document in POLICIES.items()}
        for name, path in files.items():
            self.admin("policy create", name, path)
        for name, policies in USERS.items():
            self.admin("user add", name, PASSWORD)
            if policies:
                self.admin("policy attach", *policies.split(), "--user", name)

        self.add_group("careful", policy_name="keep", member="bob")
        self.add_group("readers", policy_name="readonly", member="bob")
        self.add_group("former", policy_name="readonly", member="fay")

        # Each service account has its parent user, and further options for mc.
        services = {
            "of-ann": ["ann", "--policy", files["home"], "--name", "job", "--description", "é # x"],
            "of-bob": ["bob"],
            "of-eve": ["eve"],
            "of-fay": ["fay"],
            "stopped": ["bob"],
            "of-root": [ROOT_USER],
            "narrow": [ROOT_USER, "--policy", files["files"]],
        }
        for name, args in services.items():
            self.admin("user svcacct add", *args, "--access-key", name, "--secret-key", PASSWORD)
        self.admin("user disable", "eve")
        self.admin("user svcacct disable", "stopped")
        return [*USERS, *services]

    def assert_same_permissions(self, names):
        for name in names:
            self.assertEqual(statuses(self.larder_port, name), statuses(self.source.port, name), name)

    def test_the_same_requests_are_allowed(self):
        names = self.create_accounts()

        first_output = self.run_import(self.export())
        second_output = self.run_import(self.export())

        # The test's policies are new. A second import adds nothing in any of its four summary lines.
        self.assertIn(f"Policies: {len(POLICIES)} added, 4 already present", first_output)
        self.assertEqual(second_output.count(": 0 added"), 4)
        self.assert_same_permissions(names)
        # The comparison includes both allowed and denied requests.
        self.assertEqual(set(statuses(self.source.port, "ann").values()), {200, 204, 403})

    def test_a_later_import_reports_a_disabled_group_and_a_policy_that_larder_cannot_enforce(self):
        self.create_accounts()
        self.run_import(self.export())
        self.admin("group disable", "former")
        self.admin("policy create", "odd", file_with(json.dumps(UNENFORCEABLE)))
        # Two new users depend on those.
        for name in "hal", "ivy":
            self.admin("user add", name, PASSWORD)
        self.admin("policy attach", "readwrite", "--user", "hal")
        self.admin("user svcacct add", "hal", "--access-key", "of-hal", "--secret-key", PASSWORD)
        self.admin("group add", "former", "hal")
        self.admin("policy attach", "consoleAdmin", "odd", "--user", "ivy")

        output = self.run_import(self.export(), status=1)

        self.assertIn("'hal': its group 'former' is different in larder", output)
        self.assertIn("MinIO's group is disabled", output)
        for name in "hal", "of-hal":
            self.assertEqual(set(statuses(self.larder_port, name).values()), {403})

        self.assertIn("'ivy' gets no rights: its policy 'odd'", output)
        self.assertEqual(set(statuses(self.larder_port, "ivy").values()), {403})
