"""Policies from MinIO grant no more than they did there.

The same policy text can mean different things in AWS and in MinIO. A user's policy can be marked as being in
MinIO's dialect, whereas `larder import` translates a bucket policy.

start_s3_store() starts a store, makes `self.s3` a client of it, and creates the bucket `self.bucket` there.
statement() takes an effect, actions that are separated by spaces, and optionally a resource.
"""
import json

import mc_admin
from access import Secret, file_with
from harness import fetch
from http_relay import Response
from imported_users import SECRET, policy, statement
from importing import ImportTest, SourceRelay
from s3 import S3, S3Test, text
from s3_stores import ANN, ROOT, basic, credentials
from sessions import Session

HOUR = 3600
LOCAL_CLIENTS = {"aws:SourceIp": ["127.0.0.0/8"]}
PUBLIC = {"x-amz-acl": "public-read"}
VERSIONING = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
ACLS_ON = (b"<OwnershipControls><Rule><ObjectOwnership>ObjectWriter</ObjectOwnership></Rule>"
           b"</OwnershipControls>")


def tagging_with(value):
    return f"<Tagging><TagSet><Tag><Key>k</Key><Value>{value}</Value></Tag></TagSet></Tagging>".encode()


def for_all(effect, actions, resource, **more):
    return statement(effect, actions, resource, Principal={"AWS": ["*"]}, **more)


class Users(S3Test):
    """`self.s3` signs as root, who may manage access keys."""

    def setUp(self):
        secret = Secret().options
        cluster = self.start_s3_store("--credentials", file_with("%s %s keys\n" % ROOT), *secret,
                                      account=ROOT, volumes=1, volume_options=secret)
        self.master = cluster.master
        self.anonymous = S3(self.s3.port)

    def add(self, **request):
        """Adds an access key or a policy."""
        body = json.dumps({"action": "add", **request}).encode()
        return fetch("POST", self.master.url + "/admin/accounts", body, basic(ROOT), follow=True)

    def add_minio_user(self, name, *statements):
        """Returns the S3 client of a new access key, whose policy is in MinIO's dialect."""
        self.ok(self.add(policy=name, document=json.dumps(policy(*statements)), dialect="minio"))
        self.ok(self.add(access_key=name, secret_key=SECRET, policies=[name]))
        return S3(self.s3.port, (name, SECRET))

    def assert_version_delete_after_an_edit(self, name, expected_status, **dialect):
        """Adds a user and a service account, edits their policies as `mc` does, and lets each delete a
        version. Only in MinIO's dialect does the action DeleteObject cover that."""
        before = policy(statement("Allow", "DeleteObject"), statement("Allow", "GetObject"))
        after = policy(statement("Allow", "DeleteObject"))
        service_account = name + "-job"
        key = self.bucket + "/a"
        self.ok(self.s3.put(self.bucket, VERSIONING, versioning=""))
        self.ok(self.add(policy=name, document=json.dumps(before), **dialect))
        self.ok(self.add(access_key=name, secret_key=SECRET, policies=[name]))
        self.ok(self.add(access_key=service_account, secret_key=SECRET, parent="root",
                         document=json.dumps(before), **dialect))

        self.ok(mc_admin.call(self.s3, "PUT", "add-canned-policy", json.dumps(after).encode(), name=name))
        self.expect(mc_admin.call(self.s3, "POST", "update-service-account", {"newPolicy": after},
                                  accessKey=service_account), 204)

        for access_key in name, service_account:
            sender = S3(self.s3.port, (access_key, SECRET))
            version = self.ok(self.s3.put(key, b"a")).headers["x-amz-version-id"]
            self.expect(sender.get(key), 403)  # The edit has taken effect.
            self.expect(sender.delete(key, versionId=version), expected_status)

    def test_an_edit_with_mc_keeps_the_dialect_of_aws(self):
        self.assert_version_delete_after_an_edit("aws", expected_status=403)

    def test_an_edit_with_mc_keeps_the_dialect_of_minio(self):
        self.assert_version_delete_after_an_edit("minio", expected_status=204, dialect="minio")

    def test_no_upload_publishes_without_put_bucket_policy(self):
        """In MinIO's dialect, sharing through an ACL needs PutBucketPolicy. Without that action, an upload
        with a public ACL succeeds, but the object stays private."""
        grant = {"x-amz-grant-read": "uri=http://acs.amazonaws.com/groups/global/AllUsers"}
        public_original = self.bucket + "/original"
        key = self.bucket + "/a"
        self.ok(self.s3.put(self.bucket, ACLS_ON, ownershipControls=""))
        self.ok(self.s3.put(public_original, b"v", PUBLIC))
        user = self.add_minio_user("careful", statement("Allow", "*"), statement("Deny", "PutBucketPolicy"))
        self.ok(self.add(access_key="job", secret_key=SECRET, parent="careful"))
        senders = {
            "the user": user,
            "its service account": S3(self.s3.port, ("job", SECRET)),
            "its temporary access key": Session.of(user),
        }

        def assert_private_and_delete():
            self.expect(self.anonymous.get(key), 403)
            self.expect(self.s3.delete(key), 204)

        for name, sender in senders.items():
            for acl in PUBLIC, grant:
                with self.subTest(name, acl=acl):
                    self.ok(sender.put(key, b"v", acl))
                    assert_private_and_delete()

                    self.ok(sender.copy(public_original, key, acl))
                    assert_private_and_delete()

                    creation = self.ok(sender.post(key, fields=acl, uploads=""))
                    upload = text(creation, "UploadId")
                    self.ok(sender.put(key, b"v", uploadId=upload, partNumber=1))
                    self.ok(sender.complete(key, upload, [b"v"]))
                    assert_private_and_delete()

        # A native copy of a public object is private too, and the original stays public.
        response = fetch("PUT", f"{self.master.url}{key}?from={public_original}", b"", basic(user.account))
        self.expect(response, 201)
        assert_private_and_delete()
        self.ok(self.anonymous.get(public_original))

    def test_the_age_of_a_signature_counts_in_milliseconds(self):
        key = self.bucket + "/a"
        self.ok(self.s3.put(key, b"v"))
        too_old = {"NumericGreaterThan": {"s3:signatureAge": HOUR * 1000}}
        user = self.add_minio_user("fresh", statement("Allow", "*"),
                                   statement("Deny", "*", Condition=too_old))

        # With `expires`, the request is presigned.
        self.ok(user.get(key))
        self.ok(user.get(key, expires=24 * HOUR))

        user.skew = -2 * HOUR  # The client dates its signatures back.
        self.expect(user.get(key, expires=24 * HOUR), 403)

    def user_without_secret_objects(self, name, condition_key):
        """Returns the client of a user who may do everything, unless the condition key is "secret"."""
        condition = {"StringEquals": {condition_key: ["secret"]}}
        return self.add_minio_user(name, statement("Allow", "*"), statement("Deny", "*", Condition=condition))

    def assert_secret_tag_is_denied(self, user, key):
        """In MinIO's dialect, both condition keys for tags test the stored tags of a download, and otherwise
        the sent tags."""
        self.ok(user.put(key, b"v", {"x-amz-tagging": "k=plain"}))
        self.ok(user.get(key))

        self.expect(user.put(key, b"v", {"x-amz-tagging": "k=secret"}), 403)
        self.expect(user.put(key, tagging_with("secret"), tagging=""), 403)

        self.ok(self.s3.put(key, b"v", {"x-amz-tagging": "k=secret"}))
        self.expect(user.get(key), 403)

    def test_existing_object_tag_also_tests_the_tags_that_are_sent(self):
        user = self.user_without_secret_objects("Existing", "s3:ExistingObjectTag/k")
        key = self.bucket + "/tagged"
        self.ok(user.put(key, b"v", {"x-amz-tagging": "k=plain"}))
        self.ok(user.put(key, tagging_with("other"), tagging=""))

        self.assert_secret_tag_is_denied(user, key)

    def test_request_object_tag_also_tests_the_stored_tags_of_a_download(self):
        """larder cannot determine this key for a PutObjectTagging, so that Deny refuses any tags there."""
        user = self.user_without_secret_objects("Request", "s3:RequestObjectTag/k")

        self.assert_secret_tag_is_denied(user, self.bucket + "/tagged")

    def test_an_empty_policy_grants_nothing(self):
        user = self.add_minio_user("nothing")

        self.expect(user.get(self.bucket), 403)


class MinioRelay(SourceRelay):
    """Claims to be MinIO, and supplies a bucket `policy` that does not govern the real source."""

    def respond(self, request):
        wants_policy = request.method == "GET" and request.path.endswith("?policy=")
        if wants_policy:
            response = Response(200, self.policy)
        else:
            response = super().respond(request)

        del response.headers["Server"]
        response.headers["Server"] = "MinIO"
        return response


class Translation(ImportTest):
    """`larder import` translates a bucket policy from MinIO's dialect."""

    def setUp(self):
        # The first store is the source of the import.
        self.start_s3_store(volumes=1)
        self.source = self.s3
        self.source_bucket = self.bucket
        self.bucket_name = self.source_bucket.removeprefix("/")

        # The second store is the destination. From here on, `self.s3` is its client, and signs as root.
        self.master_url = self.start_s3_store(*credentials(self), account=ROOT, volumes=1).url
        self.anonymous = S3(self.s3.port)

        # The destination already has the bucket, and two objects. Giving it a first policy therefore takes
        # --overwrite-settings.
        self.ok(self.s3.put(self.source_bucket))
        self.ok(self.s3.put(self.source_bucket, VERSIONING, versioning=""))
        self.open_key = self.source_bucket + "/open/a"
        self.private_key = self.source_bucket + "/private/a"
        self.ok(self.s3.put(self.open_key, b"v"))
        self.version = self.ok(self.s3.put(self.private_key, b"v")).headers["x-amz-version-id"]

        self.minio = self.enterContext(MinioRelay(self.source.host))

    def import_policy(self, statements, *options, errors=0):
        """Imports from a source whose bucket has this policy, and returns the output. The exit status is
        always 1, because this source cannot search its drives for hidden objects."""
        self.minio.policy = json.dumps(policy(*statements)).encode()
        return self.run_import(*options, url=self.minio.url, status=1, errors=errors)

    def give_the_source_the_same_objects(self):
        """The objects then no longer count as larder's own, so --replace-settings may add an Allow."""
        for key in self.open_key, self.private_key:
            self.ok(self.source.put(key, b"v"))

    def set_own_policy(self, *statements):
        """Stores a policy in the destination, without any translation."""
        document = json.dumps(policy(*statements)).encode()
        self.expect(self.s3.put(self.source_bucket, document, policy=""), 204)

    def test_a_deny_stops_strangers_and_covers_versions(self):
        statements = [for_all("Allow", "*", self.bucket_name + "/*"),
                      for_all("Deny", "GetObject DeleteObject", self.bucket_name + "/private/*")]
        self.set_own_policy(*statements)

        # The same text means something else in larder, so the import replaces it. After that, they agree.
        output = self.import_policy(statements, errors=1)
        self.assertIn("larder's setting differs", output)
        self.import_policy(statements, "--replace-settings")
        output = self.import_policy(statements)
        self.assertNotIn("the policy", output)

        # As in MinIO, the Deny spares root but covers versions, and "*" does not let everyone set an ACL.
        self.ok(self.s3.get(self.private_key))
        self.ok(self.anonymous.get(self.open_key))
        self.expect(self.anonymous.put(self.open_key, fields=PUBLIC, acl=""), 403)
        for stranger in self.anonymous, S3(self.s3.port, ANN):
            self.expect(stranger.get(self.private_key, versionId=self.version), 403)
            self.expect(stranger.delete(self.private_key, versionId=self.version), 403)

    def test_a_policy_that_locks_out_the_import_is_replaced(self):
        statements = [for_all("Deny", "*", self.bucket_name + "*")]
        self.set_own_policy(*statements)
        self.expect(self.s3.get(self.source_bucket), 403)

        self.import_policy(statements, "--replace-settings")

        self.ok(self.s3.get(self.private_key))
        self.expect(self.anonymous.get(self.private_key), 403)

    def test_a_new_deny_precedes_the_objects_that_it_hides(self):
        allow_everything = for_all("Allow", "GetObject", self.bucket_name + "/*")
        deny_private = for_all("Deny", "GetObject", self.bucket_name + "/priv*")
        self.import_policy([allow_everything], "--overwrite-settings")
        self.ok(self.anonymous.get(self.private_key))
        self.ok(self.source.put(self.source_bucket + "/private/new", b"v"))
        statuses = set()

        def read_while_the_new_object_is_fetched(request_line, body):
            if request_line.endswith("/private/new"):
                statuses.add(self.anonymous.get(self.private_key).status)
            return body

        self.minio.alter = read_while_the_new_object_is_fetched  # The relay calls this for each request.
        self.import_policy([allow_everything, deny_private], "--replace-settings")

        self.assertEqual(statuses, {403})

    def test_a_refused_policy_leaves_the_earlier_deny(self):
        """If larder refuses the imported policy, the import removes the earlier Allow, but keeps the Deny."""
        objects = self.bucket_name + "/*"
        self.set_own_policy(for_all("Allow", "GetObject", objects), for_all("Deny", "DeleteObject", objects))

        # larder refuses this condition key, because the store's disks are not declared as encrypted.
        unencrypted = {"Null": {"s3:x-amz-server-side-encryption": [True]}}
        refused = for_all("Allow", "PutObject", objects, Condition=unencrypted)
        self.import_policy([refused], "--overwrite-settings")
        self.expect(self.anonymous.get(self.open_key), 403)
        self.expect(self.s3.delete(self.open_key), 403)

    def assert_private_is_closed_until_addresses_are_trusted(self, option, *statements):
        """The statements open the private folder only to local clients, such as the test. The first import
        gets `option`."""
        statements = [for_all("Allow", "GetObject", self.bucket_name + "/open/*"), *statements]

        output = self.import_policy(statements, option, errors=1)
        self.assertIn("--trust-source-ip", output)
        self.ok(self.anonymous.get(self.open_key))
        self.expect(self.anonymous.get(self.private_key), 403)

        self.import_policy(statements, "--replace-settings", "--trust-source-ip")
        self.ok(self.anonymous.get(self.private_key))

    def test_an_allow_for_some_addresses_counts_only_if_addresses_are_trusted(self):
        self.give_the_source_the_same_objects()
        private = self.bucket_name + "/priv*"
        self.assert_private_is_closed_until_addresses_are_trusted(
            "--overwrite-settings",
            for_all("Allow", "GetObject", private, Condition={"IpAddress": LOCAL_CLIENTS}))

    def test_an_exception_from_a_deny_counts_only_if_addresses_are_trusted(self):
        self.give_the_source_the_same_objects()
        private = self.bucket_name + "/priv*"

        # An earlier import has opened the private folder, so the next one must close it again.
        earlier_grant = for_all("Allow", "GetObject", private, Condition={"IpAddress": LOCAL_CLIENTS})
        self.import_policy([earlier_grant], "--overwrite-settings", "--trust-source-ip")
        self.ok(self.anonymous.get(self.private_key))

        self.assert_private_is_closed_until_addresses_are_trusted(
            "--replace-settings",
            for_all("Allow", "GetObject", private),
            for_all("Deny", "GetObject", private, Condition={"NotIpAddress": LOCAL_CLIENTS}))
