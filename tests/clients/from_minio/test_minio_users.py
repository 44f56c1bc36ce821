"""Users that are imported from a real MinIO are allowed and denied the same requests."""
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
USERS = {"ann": "home readonly", "bob": "files", "cat": "writeonly", "dan": "", "eve": "readwrite",
         "fay": "readwrite", "gus": "consoleAdmin", "a+b@example.org": "readonly"}
PASSWORD = SECRET + "<#\"é\\/+%"
OBJECTS = ("/files/a", "/files/ann/a", "/other/a")


def statuses(port, name):
    s3 = S3(port, (name, PASSWORD))
    result = {"LIST " + bucket: s3.get(bucket).status for bucket in ("/files", "/other")}
    for key in OBJECTS:
        result["GET " + key] = s3.get(key).status
        result["PUT " + key] = s3.put(key + ".new", b"x").status
        result["DELETE " + key] = s3.delete(key + ".new").status
    return result


class Users(ImportsUsers, ClusterTest):
    def admin(self, command, *args):
        self.minio.mc("admin", *command.split(), "store", *args)

    def export(self):
        self.admin("cluster iam export")
        return self.minio.dir + "/store-iam-info.zip"

    def create_accounts(self):
        files = {name: file_with(json.dumps(document)) for name, document in POLICIES.items()}
        for name, path in files.items():
            self.admin("policy create", name, path)
        for name, policies in USERS.items():
            self.admin("user add", name, PASSWORD)
            if policies:
                self.admin("policy attach", *policies.split(), "--user", name)
        for group, attached, member in (("careful", "keep", "bob"), ("readers", "readonly", "bob"),
                                        ("former", "readonly", "fay")):
            self.admin("group add", group, member)
            self.admin("policy attach", attached, "--group", group)
        services = {"of-ann": ["ann", "--policy", files["home"], "--name", "job", "--description", "é # x"],
                    "of-bob": ["bob"], "of-eve": ["eve"], "of-fay": ["fay"], "stopped": ["bob"],
                    "of-root": [ROOT_USER], "narrow": [ROOT_USER, "--policy", files["files"]]}
        for name, args in services.items():
            self.admin("user svcacct add", *args, "--access-key", name, "--secret-key", PASSWORD)
        self.admin("user disable", "eve")
        self.admin("user svcacct disable", "stopped")
        return [*USERS, *services]

    def assert_same_rights(self, names):
        for name in names:
            self.assertEqual(statuses(endpoint_of(self.master).port, name),
                             statuses(self.source.port, name), name)

    def test_the_same_requests_are_allowed(self):
        self.minio = Minio(self)
        self.source = self.minio.s3
        self.master = self.new_cluster(**self.options("--s3", str(free_port()))).master
        for path in ("/files", "/other", *OBJECTS):
            self.expect(self.source.put(path, b""), 200)
        names = self.create_accounts()

        output = self.run_import(self.export())
        # The test's four policies are new. A second import adds nothing in any of its four summary lines.
        self.assertIn("Policies: 4 added, 4 already present", output)
        self.assertEqual(self.run_import(self.export()).count(": 0 added"), 4)
        self.assert_same_rights(names)
        # The comparison includes both allowed and denied requests.
        self.assertEqual(set(statuses(self.source.port, "ann").values()), {200, 204, 403})

        # A disabled group and a policy that larder cannot enforce are reported.
        self.admin("group disable", "former")
        self.admin("policy create", "odd", file_with(json.dumps(UNENFORCEABLE)))
        self.admin("policy attach", "odd", "--user", "gus")
        # Remove both users from larder, so that the next import adds them again.
        for name in ("fay", "gus"):
            self.accounts(action="remove", access_key=name)
        output = self.run_import(self.export(), status=1)
        self.assertIn("'fay': its group 'former' is different in larder", output)
        self.assertIn("MinIO's group is disabled", output)
        self.assertIn("'gus' gets no rights: its policy 'odd'", output)
        self.assert_same_rights(["fay", "of-fay"])
        self.assertEqual(set(statuses(endpoint_of(self.master).port, "gus").values()), {403})
