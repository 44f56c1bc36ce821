"""MinIO's admin API on one master, through a follower, and with shards. test_mc uses the real mc.

call() sends a command of that API. As mc does, it encrypts a dictionary with the caller's secret key, and
decrypt() opens a response. ROOT has the permission "keys", which manages access keys. ADMIN has only "admin".
"""
import json
import tempfile
from concurrent.futures import ThreadPoolExecutor

from access import Secret, file_with
from access_logs import await_line
from harness import free_port
from masters import MastersTest
from mc_admin import AGENT, PATH, call, decrypt, encrypt, policy
from s3 import S3, S3Test, endpoint_of, text
from s3_stores import ANN, ROOT, Guarded, S3Masters
from shards import ShardsTest
from waiting import wait_for

ADMIN, NEW_USER = ("operator", "the-secret-of-operator"), {"secretKey": ANN[1], "status": "enabled"}
ATTACH, INVALID = "idp/builtin/policy/attach", "XMinioAdminInvalidArgument"


def membership(*users, **more):
    """Returns the arguments of call() that add these users to the group "staff", which is created if
    necessary. With isRemove=True, they leave it instead."""
    return "PUT", "update-group-members", json.dumps({"group": "staff", "members": users, **more}).encode()


class AdminTest(S3Test):
    def options(self):
        secret, file = Secret().options, file_with("%s %s keys\n%s %s admin\n" % (*ROOT, *ADMIN))
        return {"volumes": 1, "master_options": ["--credentials", file, *secret], "volume_options": secret}

    def admin(self, *request, **query):
        """Sends a command as root, checks that it succeeds, and returns the response's body."""
        return self.expect(call(self.s3, *request, **query), 200, 204).body

    def assert_read_status(self, client, path, status):
        """A follower responds with 503 if the access key changes while it catches up."""
        def decided_response():
            response = client.get(path)
            return response.status != 503 and response
        self.expect(wait_for("the master is up to date", decided_response), status)

    def provision(self, other):
        """Sends the commands to `self.s3`, and checks their effect on the master `other`."""
        ann, key = endpoint_of(other, account=ANN), self.bucket + "/k"

        # A new user may do nothing until a policy is attached.
        self.admin("PUT", "add-user", NEW_USER, accessKey="ann")
        self.assert_s3_error(ann.put(key, b"v"), 403, "AccessDenied")
        document = json.dumps(policy(("Allow", "*", self.bucket[1:] + "/*"))).encode()
        self.admin("PUT", "add-canned-policy", document, name="app")
        attachment = {"user": "ann", "policies": ["app"]}
        result = decrypt(ROOT[1], self.admin("POST", ATTACH, attachment))
        self.assertEqual(result["policiesAttached"], ["app"])
        self.assert_s3_error(call(self.s3, "POST", ATTACH, attachment), 400, "XMinioAdminPolicyChangeAlreadyApplied")
        self.assert_read_status(ann, self.bucket, 200)
        self.ok(ann.put(key, b"v"))
        self.assertEqual(decrypt(ROOT[1], self.admin("GET", "list-users")),
                         {"ann": {"policyName": "app", "status": "enabled"}})

        # A service account is limited by its own policy until that is removed.
        request = {"targetUser": "ann", "policy": policy(("Allow", "GetObject", "*"))}
        made = decrypt(ROOT[1], self.admin("PUT", "add-service-account", request))["credentials"]
        service = endpoint_of(other, account=(made["accessKey"], made["secretKey"]))
        for edit, status in (({"newName": "reader"}, 403), ({"newPolicy": {}}, 200)):
            self.admin("POST", "update-service-account", edit, accessKey=made["accessKey"])
            self.assert_read_status(service, key, 200)
            self.expect(service.put(key, b"v"), status)

        # Only an administrator can set a quota.
        self.admin("PUT", "set-bucket-quota", b'{"quota":4096}', bucket=self.bucket[1:])
        self.assert_s3_error(call(ann, "PUT", "set-bucket-quota", b"{}", bucket=self.bucket[1:]), 403, "AccessDenied")
        self.assertEqual(json.loads(self.admin("GET", "get-bucket-quota", bucket=self.bucket[1:]))["quota"],
                         4096)

        # The service account stops working while its user or group is disabled, and when the user is removed.
        for word, status in (("disabled", 403), ("enabled", 200)):
            self.admin("PUT", "set-user-status", accessKey="ann", status=word)
            self.assert_read_status(service, key, status)
        self.admin(*membership("ann"))
        self.admin("PUT", "set-group-status", group="staff", status="disabled")
        # Adding a member does not enable the group, whatever the request says.
        self.admin(*membership("ann", groupStatus="enabled"))
        self.assert_read_status(service, key, 403)
        self.admin(*membership("ann", isRemove=True))
        self.assert_read_status(service, key, 200)
        self.admin("DELETE", "remove-user", accessKey="ann")
        self.assert_read_status(service, key, 403)


class OneMaster(AdminTest):
    def setUp(self):
        options = self.options()
        self.log = self.enterContext(tempfile.TemporaryDirectory())
        self.cluster = self.start_s3_store(*options.pop("master_options"), "--access-log", "changes",
                                           "--access-log-dir", self.log, account=ROOT, **options)

    def test_changes_take_effect_and_are_logged(self):
        # An object with the path of an admin command must not interfere with that command.
        self.ok(self.s3.put("/minio"))
        self.ok(self.s3.put(PATH + "list-users", b"an object"))
        self.provision(self.cluster.master)
        self.assert_object(PATH + "list-users", b"an object")
        for fields in ({"operation": "AddUser", "detail": "account-stored ann", "bucket": None},
                       {"operation": "CreatePolicy", "detail": "account-stored policy#app"},
                       {"operation": "AttachPolicy", "detail": "account-stored ann"},
                       {"operation": "SetGroupStatus", "detail": "account-stored policy#group#staff"},
                       {"operation": "RemoveUser", "detail": "account-removed ann"},
                       {"operation": "PutBucketQuota", "bucket": self.bucket[1:]}):
            await_line(self.log, "changes", access_key="root", status=200, **fields)

    def test_only_the_keys_permission_manages_users(self):
        self.admin("PUT", "add-user", NEW_USER, accessKey="ann")
        self.admin("PUT", "set-user-or-group-policy", userOrGroup="ann", policyName="consoleAdmin")
        self.admin("PUT", "add-service-account", {"accessKey": "of-root", "secretKey": ANN[1]})
        for account in (None, ADMIN, ANN, ("of-root", ANN[1]), ("root", "a-wrong-secret")):
            client = S3(self.s3.port, account)
            self.expect(call(client, "GET", "list-users"), 403)
            self.expect(call(client, *membership("ann")), 403)
            self.expect(call(client, "PUT", "add-service-account", b"never decrypted"), 403)
        await_line(self.log, "", access_key="ann", operation="ListUsers", status=403)
        # Even root cannot use a presigned URL for this API.
        self.expect(call(self.s3, "GET", "list-users", expires=600), 501)

        # A session of root does not inherit the permission.
        self.s3.service = "sts"
        issued = self.ok(self.s3.post("/", b"", Action="AssumeRole"))
        *account, token = (text(issued, "AssumeRoleResult/Credentials/" + name)
                           for name in ("AccessKeyId", "SecretAccessKey", "SessionToken"))
        session = S3(self.s3.port, account)
        response = session.get(PATH + "list-users", {**AGENT, "x-amz-security-token": token})
        self.assertIn(b"keys permission", self.expect(response, 403).body)

    def test_bad_requests_change_nothing(self):
        user = json.dumps(NEW_USER).encode()
        # The bodies are empty, unencrypted, encrypted with the wrong key, and truncated. The last two have a
        # policy, which is not accepted here, and a secret key that would add a line to a credentials file.
        for body in (b"", user, encrypt("another-secret", user), encrypt(ROOT[1], user)[:-1],
                     {**NEW_USER, "policy": "readonly"}, {"secretKey": "password admin\nx y"}):
            self.assert_s3_error(call(self.s3, "PUT", "add-user", body, accessKey="ann"), 400, INVALID)
        self.assert_s3_error(call(self.s3, "PUT", "add-user", bytes(65537), accessKey="ann"), 400,
                             "MaxMessageLengthExceeded")  # The limit is 64 KiB.
        # These names are invalid or reserved, or belong to the credentials file.
        for name in ("", "anonymous", "Anonymous", "policy#readonly", "two words", "operator"):
            self.expect(call(self.s3, "PUT", "add-user", NEW_USER, accessKey=name), 400, 403)
        for body in (b"", b'{"quota":-1}', b'{"rate":1}', b'{"quota":1,"quotatype":"fifo"}'):
            self.assert_s3_error(call(self.s3, "PUT", "set-bucket-quota", body, bucket=self.bucket[1:]), 400, INVALID)
        self.assert_s3_error(call(self.s3, "POST", ATTACH, {"group": "g", "policies": ["readonly"]}), 404,
                             "XMinioAdminNoSuchGroup")
        self.assertEqual(decrypt(ROOT[1], self.admin("GET", "list-users")), {})

    def test_bad_requests_change_no_group(self):
        self.admin("PUT", "add-user", NEW_USER, accessKey="ann")
        self.admin(*membership())

        # Malformed requests get 400, and unknown users get 404. "root" cannot be a member.
        for request, status in ((membership("ann", isRemove="true"), 400), (membership("ann", 1), 400),
                                (membership(members="ann"), 400), (membership(group=""), 400),
                                (membership("ann", group="two words"), 400), (membership("ann", "root"), 403),
                                (membership("ann", "nobody"), 404), (membership("", isRemove=True), 404)):
            self.expect(call(self.s3, *request), status)
        self.expect(call(self.s3, "PUT", "set-group-status", group="staff", status="closed"), 400)
        both = {"user": "ann", "group": "staff", "policies": ["readonly"]}
        self.expect(call(self.s3, "POST", ATTACH, both), 400)

        # A policy's name cannot be used to overwrite or remove the group, although the store keeps the
        # policy NAME as "policy#NAME", and the group as "policy#group#staff".
        document = json.dumps(policy(("Allow", "*", "*"))).encode()
        self.expect(call(self.s3, "PUT", "add-canned-policy", document, name="group#staff"), 400)
        self.admin("DELETE", "remove-canned-policy", name="group#staff")

        self.assertEqual(json.loads(self.admin("GET", "groups")), ["staff"])
        self.assertEqual(json.loads(self.admin("GET", "group", group="staff")),
                         {"name": "staff", "status": "enabled", "members": [], "policy": ""})

    def test_concurrent_attachments_are_all_kept(self):
        names = ["consoleAdmin", "diagnostics", "readonly", "readwrite", "writeonly"]
        self.admin("PUT", "add-user", NEW_USER, accessKey="ann")
        with ThreadPoolExecutor(len(names)) as pool:
            list(pool.map(lambda name: self.admin("POST", ATTACH, {"user": "ann", "policies": [name]}),
                          names))
        user = json.loads(self.admin("GET", "user-info", accessKey="ann"))
        self.assertCountEqual(user["policyName"].split(","), names)


class OpenStore(AdminTest):
    def test_has_quotas_but_no_users(self):
        self.start_s3_store(volumes=1)
        self.admin("PUT", "set-bucket-quota", b'{"size":1}', bucket=self.bucket[1:])
        self.assertIn(b"open to everyone", self.expect(call(self.s3, "GET", "list-users"), 501).body)


class SeveralMasters(AdminTest, MastersTest):
    cluster_class = S3Masters

    def test_through_a_follower(self):
        cluster = self.new_masters(masters=2, etcds=1, **self.options())
        follower = cluster.only_follower()
        self.use_new_bucket(follower, account=ROOT)
        self.provision(follower)


class SeveralShards(AdminTest, ShardsTest):
    def test_through_every_shard(self):
        store = self.new_store(Guarded, **self.options())
        first, second = (store.join([*store.master_options, "--s3", str(free_port())]) for _ in range(2))
        for master, other in ((first, second), (second, first)):
            self.use_new_bucket(master, account=ROOT)
            self.provision(other)
