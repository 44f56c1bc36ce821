"""Policies from MinIO grant no more than they did there.

The same policy text can mean different things in AWS and in MinIO. A user's policy can be marked as being in
MinIO's dialect, whereas `larder import` translates a bucket policy.

self.store() starts a store, makes `self.s3` a client of it, and creates the bucket `self.bucket` there.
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

PUBLIC = {"x-amz-acl": "public-read"}
VERSIONING = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
ACLS_ON = (b"<OwnershipControls><Rule><ObjectOwnership>ObjectWriter</ObjectOwnership></Rule>"
           b"</OwnershipControls>")


def for_all(effect, actions, resource, **more):
    return statement(effect, actions, resource, Principal={"AWS": ["*"]}, **more)


def by_tag(key):
    return {"StringEquals": {f"s3:{key}ObjectTag/k": ["secret"]}}


def check_denied_tag(test, sender, condition_key):
    """`sender` may do everything, except for a Deny with the condition by_tag(condition_key).

    In MinIO's dialect, both condition keys test the stored tags of a download, and otherwise the sent tags.
    """
    def put_tags(value):
        body = f"<Tagging><TagSet><Tag><Key>k</Key><Value>{value}</Value></Tag></TagSet></Tagging>"
        return sender.put(key, body.encode(), tagging="")

    key, secret = test.bucket + "/tagged", {"x-amz-tagging": "k=secret"}
    test.ok(sender.put(key, b"v", {"x-amz-tagging": "k=plain"}))
    test.ok(sender.get(key))
    test.expect(sender.put(key, b"v", secret), 403)
    test.expect(put_tags("secret"), 403)
    # larder cannot determine RequestObjectTag for a PutObjectTagging, so that Deny refuses any tags.
    if condition_key == "Existing":
        test.ok(put_tags("other"))
    test.ok(test.s3.put(key, b"v", secret))
    test.expect(sender.get(key), 403)


class Users(S3Test):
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

    def user(self, name, *statements):
        """Returns the S3 client of a new access key, whose policy is in MinIO's dialect."""
        self.ok(self.add(policy=name, document=json.dumps(policy(*statements)), dialect="minio"))
        self.ok(self.add(access_key=name, secret_key=SECRET, policies=[name]))
        return S3(self.s3.port, (name, SECRET))

    def test_an_edit_with_mc_keeps_the_meaning(self):
        """Only in MinIO's dialect does the permission DeleteObject also cover the deletion of a version."""
        before = policy(statement("Allow", "DeleteObject"), statement("Allow", "GetObject"))
        after = policy(statement("Allow", "DeleteObject"))
        self.ok(self.s3.put(self.bucket, VERSIONING, versioning=""))

        for name, meaning, status in ("aws", {}, 403), ("minio", {"dialect": "minio"}, 204):
            job = name + "-job"
            self.ok(self.add(policy=name, document=json.dumps(before), **meaning))
            self.ok(self.add(access_key=name, secret_key=SECRET, policies=[name]))
            self.ok(self.add(access_key=job, secret_key=SECRET, parent=ROOT[0],
                             document=json.dumps(before), **meaning))

            self.ok(mc_admin.call(self.s3, "PUT", "add-canned-policy", json.dumps(after).encode(), name=name))
            self.expect(mc_admin.call(self.s3, "POST", "update-service-account", {"newPolicy": after},
                                      accessKey=job), 204)

            for sender in S3(self.s3.port, (name, SECRET)), S3(self.s3.port, (job, SECRET)):
                version = self.ok(self.s3.put(self.bucket + "/a", b"a")).headers["x-amz-version-id"]
                self.expect(sender.get(self.bucket + "/a"), 403)
                self.expect(sender.delete(self.bucket + "/a", versionId=version), status)

    def test_no_upload_publishes_without_put_bucket_policy(self):
        """In MinIO's dialect, sharing through an ACL needs PutBucketPolicy. Without that action, an upload
        with a public ACL succeeds, but the object stays private."""
        grant = {"x-amz-grant-read": "uri=http://acs.amazonaws.com/groups/global/AllUsers"}
        original, key = self.bucket + "/original", self.bucket + "/a"
        self.ok(self.s3.put(self.bucket, ACLS_ON, ownershipControls=""))
        self.ok(self.s3.put(original, b"v", PUBLIC))
        user = self.user("careful", statement("Allow", "*"), statement("Deny", "PutBucketPolicy"))
        self.ok(self.add(access_key="job", secret_key=SECRET, parent="careful"))

        def stays_private(response):
            self.expect(response, 200, 201)
            self.expect(self.anonymous.get(key), 403)
            self.expect(self.s3.delete(key), 204)

        # The senders are the user, its service account, and its temporary access key.
        for sender in user, S3(self.s3.port, ("job", SECRET)), Session.of(user):
            for acl in PUBLIC, grant:
                stays_private(sender.put(key, b"v", acl))
                stays_private(sender.copy(original, key, acl))
                upload = text(self.ok(sender.post(key, None, acl, uploads="")), "UploadId")
                self.ok(sender.put(key, b"v", uploadId=upload, partNumber=1))
                stays_private(sender.complete(key, upload, [b"v"]))
        stays_private(fetch("PUT", f"{self.master.url}{key}?from={original}", b"", basic(user.account)))
        self.ok(self.anonymous.get(original))

    def test_a_condition_on_the_age_of_a_signature(self):
        key = self.bucket + "/a"
        self.ok(self.s3.put(key, b"v"))
        too_old = {"NumericGreaterThan": {"s3:signatureAge": 3600 * 1000}}  # One hour, in milliseconds.
        user = self.user("fresh", statement("Allow", "*"), statement("Deny", "*", Condition=too_old))
        self.ok(user.get(key))
        self.ok(user.get(key, expires=86400))
        user.skew = -7200  # The client dates its signatures two hours back.
        self.expect(user.get(key, expires=86400), 403)

    def test_both_keys_for_tags_test_the_same_tags(self):
        for key in "Existing", "Request":
            user = self.user(key, statement("Allow", "*"), statement("Deny", "*", Condition=by_tag(key)))
            check_denied_tag(self, user, key)

    def test_an_empty_policy_grants_nothing(self):
        self.expect(self.user("nothing").get(self.bucket), 403)


class MinioRelay(SourceRelay):
    """Claims to be MinIO, and supplies a bucket `policy` that does not govern the real source."""

    def respond(self, request):
        wants_policy = request.method == "GET" and request.path.endswith("?policy=")
        response = Response(200, self.policy) if wants_policy else super().respond(request)
        del response.headers["Server"]
        response.headers["Server"] = "MinIO"
        return response


class Translation(ImportTest):
    """`larder import` translates a bucket policy from MinIO's dialect."""

    def setUp(self):
        # The first store is the source of the import.
        self.start_s3_store(volumes=1)
        self.source, self.source_bucket = self.s3, self.bucket

        # The second store is the destination. From here on, `self.s3` is its client, and signs as root.
        self.master_url = self.start_s3_store(*credentials(self), account=ROOT, volumes=1).url
        self.anonymous, self.name = S3(self.s3.port), self.source_bucket[1:]

        # The destination already has the bucket, and two objects.
        self.ok(self.s3.put(self.source_bucket))
        self.ok(self.s3.put(self.source_bucket, VERSIONING, versioning=""))
        self.open, self.private = self.source_bucket + "/open/a", self.source_bucket + "/private/a"
        self.ok(self.s3.put(self.open, b"v"))
        self.version = self.ok(self.s3.put(self.private, b"v")).headers["x-amz-version-id"]

        self.minio = self.enterContext(MinioRelay(self.source.host))

    def import_policy(self, statements, *options, errors=0):
        """Imports from a source whose bucket has this policy, and returns the output. The exit status is
        always 1, because this source cannot search its drives for hidden objects."""
        self.minio.policy = json.dumps(policy(*statements)).encode()
        return self.run_import(*options, url=self.minio.url, status=1, errors=errors)

    def set_own_policy(self, *statements):
        """Stores a policy in the destination, without any translation."""
        document = json.dumps(policy(*statements)).encode()
        self.expect(self.s3.put(self.source_bucket, document, policy=""), 204)

    def test_a_deny_stops_strangers_and_covers_versions(self):
        statements = [for_all("Allow", "*", self.name + "/*"),
                      for_all("Deny", "GetObject DeleteObject", self.name + "/private/*")]
        self.set_own_policy(*statements)

        # The same text means something else in larder, so the import replaces it. After that, they agree.
        self.assertIn("larder's setting differs", self.import_policy(statements, errors=1))
        self.import_policy(statements, "--replace-settings")
        self.assertNotIn("the policy", self.import_policy(statements))

        self.ok(self.s3.get(self.private))
        self.ok(self.anonymous.get(self.open))
        self.expect(self.anonymous.put(self.open, None, PUBLIC, acl=""), 403)
        for stranger in self.anonymous, S3(self.s3.port, ANN):
            self.expect(stranger.get(self.private, versionId=self.version), 403)
            self.expect(stranger.delete(self.private, versionId=self.version), 403)

    def test_a_policy_that_locks_out_the_import_is_replaced(self):
        statements = [for_all("Deny", "*", self.name + "*")]
        self.set_own_policy(*statements)
        self.expect(self.s3.get(self.source_bucket), 403)
        self.import_policy(statements, "--replace-settings")
        self.ok(self.s3.get(self.private))
        self.expect(self.anonymous.get(self.private), 403)

    def test_a_new_deny_precedes_the_objects_that_it_hides(self):
        everything, private = (for_all("Allow", "GetObject", self.name + path) for path in ("/*", "/priv*"))
        self.import_policy([everything], "--replace-settings")
        self.ok(self.source.put(self.source_bucket + "/private/new", b"v"))
        statuses = set()

        def probe(line, body):
            if line.endswith("/private/new"):
                statuses.add(S3(self.s3.port).get(self.private).status)
            return body

        # The relay calls probe() for each request that it forwards, so an anonymous read is tried just when
        # the import fetches the new object.
        self.minio.alter = probe
        self.import_policy([everything, {**private, "Effect": "Deny"}], "--replace-settings")
        self.assertEqual(statuses, {403})

    def test_a_refused_policy_leaves_the_earlier_deny(self):
        """If larder refuses the imported policy, the import removes the earlier Allow, but keeps the Deny."""
        objects = self.name + "/*"
        self.set_own_policy(for_all("Allow", "GetObject", objects), for_all("Deny", "DeleteObject", objects))

        # larder refuses this condition key, because the store's disks are not declared as encrypted.
        unencrypted = {"Null": {"s3:x-amz-server-side-encryption": [True]}}
        refused = for_all("Allow", "PutObject", objects, Condition=unencrypted)
        self.import_policy([refused], "--replace-settings")
        self.expect(self.anonymous.get(self.open), 403)
        self.expect(self.s3.delete(self.open), 403)

    def test_addresses_count_only_if_they_are_trusted(self):
        local = {"aws:SourceIp": ["127.0.0.0/8"]}
        free, private = (for_all("Allow", "GetObject", self.name + path) for path in ("/open/*", "/priv*"))
        for limited in ([{**private, "Condition": {"IpAddress": local}}],
                        [private, {**private, "Effect": "Deny", "Condition": {"NotIpAddress": local}}]):
            output = self.import_policy([free, *limited], "--replace-settings", errors=1)
            self.assertIn("--trust-source-ip", output)
            self.ok(self.anonymous.get(self.open))
            self.expect(self.anonymous.get(self.private), 403)

            self.import_policy([free, *limited], "--replace-settings", "--trust-source-ip")
            self.ok(self.anonymous.get(self.private))
