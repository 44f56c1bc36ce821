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

ADMIN = ("operator", "the-secret-of-operator")
_, ANNS_SECRET_KEY = ANN
_, ROOTS_SECRET_KEY = ROOT
NEW_USER = {"secretKey": ANNS_SECRET_KEY, "status": "enabled"}
ATTACH = "idp/builtin/policy/attach"


def membership(*users, **more):
    """Returns the arguments of call() that add these users to the group "staff", which is created if
    necessary. With isRemove=True, they leave it instead."""
    return "PUT", "update-group-members", json.dumps({"group": "staff", "members": users, **more}).encode()


class AdminTest(S3Test):
    def options(self):
        secret = Secret().options
        file = file_with("%s %s keys\n%s %s admin\n" % (*ROOT, *ADMIN))
        return {"volumes": 1, "master_options": ["--credentials", file, *secret], "volume_options": secret}

    def admin(self, *request, **query):
        """Sends a command as root, checks that it succeeds, and returns the response's body."""
        return self.expect(call(self.s3, *request, **query), 200, 204).body

    def decrypted(self, *request):
        """Works like admin(), and returns the JSON in the encrypted response."""
        return decrypt(ROOTS_SECRET_KEY, self.admin(*request))

    @property
    def bucket_name(self):
        return self.bucket.removeprefix("/")

    def assert_read_status(self, client, path, status):
        """A follower responds with 503 if the access key changes while it catches up."""
        def decided_response():
            response = client.get(path)
            return response.status != 503 and response
        self.expect(wait_for("the master is up to date", decided_response), status)

    def check_the_life_of_a_user(self, other):
        """Sends the commands to `self.s3`, and checks their effect on the master `other`."""
        ann = endpoint_of(other, account=ANN)
        key = self.bucket + "/k"

        # A new user may do nothing until a policy is attached.
        self.admin("PUT", "add-user", NEW_USER, accessKey="ann")
        self.assert_s3_error(ann.put(key, b"v"), 403, "AccessDenied")
        document = json.dumps(policy(("Allow", "*", self.bucket_name + "/*"))).encode()
        self.admin("PUT", "add-canned-policy", document, name="app")
        attachment = {"user": "ann", "policies": ["app"]}
        result = self.decrypted("POST", ATTACH, attachment)
        self.assertEqual(result["policiesAttached"], ["app"])
        repeated = call(self.s3, "POST", ATTACH, attachment)
        self.assert_s3_error(repeated, 400, "XMinioAdminPolicyChangeAlreadyApplied")
        self.assert_read_status(ann, self.bucket, 200)
        self.ok(ann.put(key, b"v"))
        self.assertEqual(self.decrypted("GET", "list-users"),
                         {"ann": {"policyName": "app", "status": "enabled"}})

        # A service account is limited by its own policy until that is removed.
        request = {"targetUser": "ann", "policy": policy(("Allow", "GetObject", "*"))}
        made = self.decrypted("PUT", "add-service-account", request)["credentials"]
        service = endpoint_of(other, account=(made["accessKey"], made["secretKey"]))
        self.admin("POST", "update-service-account", {"newName": "reader"}, accessKey=made["accessKey"])
        self.assert_read_status(service, key, 200)
        self.expect(service.put(key, b"v"), 403)

        self.admin("POST", "update-service-account", {"newPolicy": {}}, accessKey=made["accessKey"])
        self.assert_read_status(service, key, 200)
        self.expect(service.put(key, b"v"), 200)

        # Only an administrator can set a quota.
        self.admin("PUT", "set-bucket-quota", b'{"quota":4096}', bucket=self.bucket_name)
        refusal = call(ann, "PUT", "set-bucket-quota", b"{}", bucket=self.bucket_name)
        self.assert_s3_error(refusal, 403, "AccessDenied")
        quota = json.loads(self.admin("GET", "get-bucket-quota", bucket=self.bucket_name))
        self.assertEqual(quota["quota"], 4096)

        # The service account stops working while its user is disabled.
        self.admin("PUT", "set-user-status", accessKey="ann", status="disabled")
        self.assert_read_status(service, key, 403)
        self.admin("PUT", "set-user-status", accessKey="ann", status="enabled")
        self.assert_read_status(service, key, 200)

        # It also stops while the user is in a disabled group, and when the user is removed.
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
        self.check_the_life_of_a_user(self.cluster.master)
        self.assert_object(PATH + "list-users", b"an object")
        for fields in ({"operation": "AddUser", "detail": "account-stored ann", "bucket": None},
                       {"operation": "CreatePolicy", "detail": "account-stored policy#app"},
                       {"operation": "AttachPolicy", "detail": "account-stored ann"},
                       {"operation": "SetGroupStatus", "detail": "account-stored policy#group#staff"},
                       {"operation": "RemoveUser", "detail": "account-removed ann"},
                       {"operation": "PutBucketQuota", "bucket": self.bucket_name}):
            await_line(self.log, "changes", access_key="root", status=200, **fields)

    def test_only_the_keys_permission_manages_users(self):
        self.admin("PUT", "add-user", NEW_USER, accessKey="ann")
        self.admin("PUT", "set-user-or-group-policy", userOrGroup="ann", policyName="consoleAdmin")
        self.admin("PUT", "add-service-account", {"accessKey": "of-root", "secretKey": ANNS_SECRET_KEY})

        for account in (None, ADMIN, ANN, ("of-root", ANNS_SECRET_KEY), ("root", "a-wrong-secret")):
            client = S3(self.s3.port, account)
            self.expect(call(client, "GET", "list-users"), 403)
            self.expect(call(client, *membership("ann")), 403)
            self.expect(call(client, "PUT", "add-service-account", b"never decrypted"), 403)
        await_line(self.log, "", access_key="ann", operation="ListUsers", status=403)

    def test_even_root_cannot_use_a_presigned_url(self):
        self.expect(call(self.s3, "GET", "list-users", expires=600), 501)

    def test_a_session_of_root_does_not_inherit_the_keys_permission(self):
        self.s3.service = "sts"
        issued = self.ok(self.s3.post("/", b"", Action="AssumeRole"))
        access_key = text(issued, "AssumeRoleResult/Credentials/AccessKeyId")
        secret_key = text(issued, "AssumeRoleResult/Credentials/SecretAccessKey")
        token = text(issued, "AssumeRoleResult/Credentials/SessionToken")
        session = S3(self.s3.port, (access_key, secret_key))

        response = session.get(PATH + "list-users", {**AGENT, "x-amz-security-token": token})

        self.assertIn(b"keys permission", self.expect(response, 403).body)

    def test_an_invalid_body_adds_no_user(self):
        user = json.dumps(NEW_USER).encode()
        bodies = {
            "empty": b"",
            "unencrypted": user,
            "encrypted with the wrong key": encrypt("another-secret", user),
            "truncated": encrypt(ROOTS_SECRET_KEY, user)[:-1],
            "a policy, which this command does not accept": {**NEW_USER, "policy": "readonly"},
            "a secret key that would add a line to a credentials file": {"secretKey": "password admin\nx y"},
        }

        for case, body in bodies.items():
            with self.subTest(case):
                response = call(self.s3, "PUT", "add-user", body, accessKey="ann")
                self.assert_s3_error(response, 400, "XMinioAdminInvalidArgument")

        too_large = call(self.s3, "PUT", "add-user", bytes(64 * 1024 + 1), accessKey="ann")
        self.assert_s3_error(too_large, 400, "MaxMessageLengthExceeded")
        self.assertEqual(self.decrypted("GET", "list-users"), {})

    def test_an_invalid_reserved_or_taken_name_adds_no_user(self):
        # The credentials file defines "operator".
        for name in ("", "anonymous", "Anonymous", "policy#readonly", "two words", "operator"):
            self.expect(call(self.s3, "PUT", "add-user", NEW_USER, accessKey=name), 400, 403)

        self.assertEqual(self.decrypted("GET", "list-users"), {})

    def test_an_invalid_quota_is_refused(self):
        for body in (b"", b'{"quota":-1}', b'{"rate":1}', b'{"quota":1,"quotatype":"fifo"}'):
            response = call(self.s3, "PUT", "set-bucket-quota", body, bucket=self.bucket_name)
            self.assert_s3_error(response, 400, "XMinioAdminInvalidArgument")

    def test_a_policy_cannot_be_attached_to_an_unknown_group(self):
        response = call(self.s3, "POST", ATTACH, {"group": "g", "policies": ["readonly"]})

        self.assert_s3_error(response, 404, "XMinioAdminNoSuchGroup")
        self.assertEqual(self.decrypted("GET", "list-users"), {})

    def test_bad_requests_change_no_group(self):
        self.admin("PUT", "add-user", NEW_USER, accessKey="ann")
        self.admin(*membership())  # This creates the group "staff" without members.

        def check(case, request, status):
            with self.subTest(case):
                self.expect(call(self.s3, *request), status)

        check("a string for a boolean", membership("ann", isRemove="true"), 400)
        check("a number for a member", membership("ann", 1), 400)
        check("a string for the list of members", membership(members="ann"), 400)
        check("an empty group name", membership(group=""), 400)
        check("a space in the group name", membership("ann", group="two words"), 400)
        check("root cannot be a member", membership("ann", "root"), 403)
        check("an unknown user", membership("ann", "nobody"), 404)
        check("removing an empty name", membership("", isRemove=True), 404)
        self.expect(call(self.s3, "PUT", "set-group-status", group="staff", status="closed"), 400)
        user_and_group = {"user": "ann", "group": "staff", "policies": ["readonly"]}
        self.expect(call(self.s3, "POST", ATTACH, user_and_group), 400)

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
            attachments = [pool.submit(self.admin, "POST", ATTACH, {"user": "ann", "policies": [name]})
                           for name in names]
        for attachment in attachments:
            attachment.result()

        user = json.loads(self.admin("GET", "user-info", accessKey="ann"))
        self.assertCountEqual(user["policyName"].split(","), names)


class OpenStore(AdminTest):
    def test_has_quotas_but_no_users(self):
        self.start_s3_store(volumes=1)
        self.admin("PUT", "set-bucket-quota", b'{"size":1}', bucket=self.bucket_name)
        self.assertIn(b"has no access keys", self.expect(call(self.s3, "GET", "list-users"), 501).body)


class SeveralMasters(AdminTest, MastersTest):
    cluster_class = S3Masters

    def test_through_a_follower(self):
        cluster = self.new_masters(masters=2, etcds=1, **self.options())
        follower = cluster.only_follower()
        self.use_new_bucket(follower, account=ROOT)
        self.check_the_life_of_a_user(follower)


class SeveralShards(AdminTest, ShardsTest):
    def test_through_every_shard(self):
        store = self.new_store(Guarded, **self.options())
        first = store.join([*store.master_options, "--s3", str(free_port())])
        second = store.join([*store.master_options, "--s3", str(free_port())])

        for master, other in ((first, second), (second, first)):
            self.use_new_bucket(master, account=ROOT)
            self.check_the_life_of_a_user(other)
