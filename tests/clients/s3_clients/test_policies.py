"""Bucket policies, ACLs, ownership controls and the public access block, through boto3 and aws.

`self.s3` is an administrator, and `self.anyone` is an anonymous client. The rules also apply to larder's
native HTTP API, which refuses an anonymous request with 401 and any other request with 403.
"""
import json
import pathlib
import re

from client_store import KEY, MIB, REGION, SECRET, ClientTest, random_bytes
from command_runner import FAILURE
from harness import ROOT, curl

# Each access key has these permissions. ann is limited to /elsewhere/, so she needs a policy or an ACL for
# the test's bucket. `download` is like `read`, but allows no listings and no old versions.
ACCOUNTS = {"ann": "read,write /elsewhere/", "writer": "read,write", "dropper": "write",
            "fetcher": "download"}
EVERYONE = "http://acs.amazonaws.com/groups/global/AllUsers"


class AccessTest(ClientTest):
    """The bucket belongs to `self.s3`, and has the objects "a" and "pub/b"."""

    VOLUMES = 1

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.cluster.master.stop()
        with pathlib.Path(cls.cluster.path("credentials")).open("a") as file:
            file.writelines(f"{name} secret-of-{name} {rights}\n" for name, rights in ACCOUNTS.items())
        cls.cluster.start_master()
        cls.clients = {}

    def client(self, name):
        """Returns a client for an access key, or an anonymous client for the empty name."""
        import boto3
        import botocore.config
        if name not in self.clients:
            config = botocore.config.Config(retries={"total_max_attempts": 1},
                                            signature_version=None if name else botocore.UNSIGNED)
            self.clients[name] = self.cluster.boto3() if name == KEY else boto3.client(
                "s3", REGION, endpoint_url=self.cluster.s3_url, config=config,
                aws_access_key_id=name or None, aws_secret_access_key=name and "secret-of-" + name or None)
        return self.clients[name]

    def setUp(self):
        super().setUp()
        self.s3, self.ann, self.anyone = self.client(KEY), self.client("ann"), self.client("")
        self.in_bucket = {"Bucket": self.bucket}
        self.s3.create_bucket(**self.in_bucket)
        for key in ("a", "pub/b"):
            self.s3.put_object(**self.in_bucket, Key=key, Body=b"v")

    def assert_refused(self, code, call, **arguments):
        import botocore.exceptions
        with self.assertRaises(botocore.exceptions.ClientError) as caught:
            call(**{**self.in_bucket, **arguments})
        self.assertEqual(caught.exception.response["Error"]["Code"], code, caught.exception)
        return caught.exception.response["Error"]["Message"]

    def assert_denied(self, call, **arguments):
        return self.assert_refused("AccessDenied", call, **arguments)

    def statement(self, action, resource="/*", effect="Allow", principal="*", **more):
        return {"Effect": effect, "Principal": principal, "Action": action,
                "Resource": "arn:aws:s3:::" + self.bucket + resource, **more}

    @staticmethod
    def document(*statements):
        return json.dumps({"Version": "2012-10-17", "Statement": statements})

    def set_policy(self, *statements):
        self.s3.put_bucket_policy(**self.in_bucket, Policy=self.document(*statements))

    def native_status(self, path, *args):
        """Returns the status of a request to the native API, which is unsigned by default."""
        return curl("-L", *args, self.cluster.master.url + path).status

    def expect_public(self, key, public=True):
        if public:
            self.assertEqual(self.anyone.get_object(**self.in_bucket, Key=key)["Body"].read(), b"v")
        else:
            self.assert_denied(self.anyone.get_object, Key=key)
        self.assertEqual(self.native_status("/%s/%s" % (self.bucket, key)), 200 if public else 401)

    def expect_private(self, key):
        self.expect_public(key, public=False)

    def is_public(self):
        return self.s3.get_bucket_policy_status(**self.in_bucket)["PolicyStatus"]["IsPublic"]

    @staticmethod
    def grants(acl):
        return [(grant["Grantee"].get("ID") or grant["Grantee"]["URI"], grant["Permission"])
                for grant in acl["Grants"]]

    def block(self, *switches):
        """Replaces the public access block, so that only these switches are on."""
        self.s3.put_public_access_block(
            **self.in_bucket, PublicAccessBlockConfiguration=dict.fromkeys(switches, True))

    def set_ownership(self, ownership, **arguments):
        self.s3.put_bucket_ownership_controls(
            **{**self.in_bucket, **arguments}, OwnershipControls={"Rules": [{"ObjectOwnership": ownership}]})

    def test_a_policy_makes_a_prefix_public_until_it_is_deleted(self):
        # While the bucket has no policy, a writer may ask for it and delete it.
        self.assert_refused("NoSuchBucketPolicy", self.client("writer").get_bucket_policy)
        self.client("writer").delete_bucket_policy(**self.in_bucket)
        self.expect_private("pub/b")
        self.assertFalse(self.is_public())

        # The policy lets anyone read and list below pub/, and nothing else.
        text = self.document(
            self.statement("s3:GetObject", "/pub/*"),
            self.statement("s3:ListBucket", "", Condition={"StringLike": {"s3:prefix": "pub/*"}}))
        self.run_client("aws", "s3api", "put-bucket-policy", "--bucket", self.bucket, "--policy", text)
        self.assertEqual(self.s3.get_bucket_policy(**self.in_bucket)["Policy"], text)
        self.assertTrue(self.is_public())
        self.expect_public("pub/b")
        self.expect_private("a")
        self.assertEqual(self.anyone.list_objects_v2(**self.in_bucket, Prefix="pub/")["KeyCount"], 1)
        self.assert_denied(self.anyone.list_objects_v2)
        self.assert_denied(self.anyone.put_object, Key="pub/c")
        self.assert_denied(self.anyone.get_object, Key="pub/b", VersionId="null")
        self.assertEqual([self.native_status(prefix + "?list") for prefix in ("/%s/pub/" % self.bucket, "/")],
                         [200, 401])

        # A writer can neither read nor change the policy.
        self.assert_denied(self.client("writer").get_bucket_policy)
        self.assert_denied(self.client("writer").delete_bucket_policy)
        self.assert_denied(self.client("writer").put_bucket_policy, Policy=text)

        self.s3.delete_bucket_policy(**self.in_bucket)
        self.expect_private("pub/b")

    def test_a_deny_binds_administrators_and_the_native_api(self):
        self.set_policy(self.statement("s3:*", "*", "Deny",
                                       Condition={"Bool": {"aws:SecureTransport": False}}))
        self.addCleanup(self.s3.delete_bucket_policy, **self.in_bucket)

        # The Deny applies to S3 requests, and to each key of DeleteObjects.
        self.assert_denied(self.s3.get_object, Key="a")
        self.assert_denied(self.s3.list_objects)
        errors = self.s3.delete_objects(**self.in_bucket, Delete={"Objects": [{"Key": "a"}]})["Errors"]
        self.assertEqual([error["Code"] for error in errors], ["AccessDenied"])
        self.assertIn("policy denies", errors[0]["Message"])

        # It applies to the native API too.
        for args in ((), ("-X", "DELETE"), ("-X", "UNLINK"), ("-X", "PUT", "-d", "w")):
            self.expect(self.curl_native("a", *args), 403)

        # An administrator cannot copy from the bucket, or list or watch any prefix that includes it.
        admin = ("-u", KEY + ":" + SECRET)
        self.assertEqual(self.native_status("/other/k?from=/%s/a" % self.bucket, "-X", "PUT", *admin), 403)
        for path in ("/?list", "/?watch", "/buck?list", "/%s?list&sizes" % self.bucket):
            self.assertEqual(self.native_status(path, *admin), 403)
        self.assertEqual(self.native_status("/other?list", *admin), 200)

    def test_a_policy_for_one_account_with_conditions(self):
        ann = {"AWS": "arn:aws:iam:::user/ann"}
        self.set_policy(
            self.statement(["s3:GetObject", "s3:GetObjectTagging"], principal=ann,
                           Condition={"StringEquals": {"s3:ExistingObjectTag/kind": "shared file"}}),
            self.statement(["s3:PutObject", "s3:PutObjectTagging"], "/in/*", principal=ann,
                           Condition={"StringLikeIfExists": {"s3:x-amz-copy-source": "*/pub/*"},
                                      "IpAddress": {"aws:SourceIp": "127.0.0.0/8"}}),
            self.statement("s3:PutObject", effect="Deny",
                           Condition={"StringEquals": {"s3:RequestObjectTag/kind": "secret"}}))
        self.assertFalse(self.is_public())

        # Ann can read the objects only once they have the tag.
        self.assert_denied(self.ann.get_object, Key="a")
        self.assert_denied(self.ann.copy_object, Key="in/c", CopySource=self.bucket + "/pub/b")
        for key in ("a", "pub/b"):
            self.s3.put_object_tagging(**self.in_bucket, Key=key,
                                       Tagging={"TagSet": [{"Key": "kind", "Value": "shared file"}]})
        self.ann.get_object(**self.in_bucket, Key="a")
        self.expect_private("a")

        # She may write only below in/, copy only from pub/, and never use the denied tag.
        self.ann.copy_object(**self.in_bucket, Key="in/c", CopySource=self.bucket + "/pub/b")
        self.assert_denied(self.ann.copy_object, Key="in/c", CopySource=self.bucket + "/a")
        self.ann.put_object(**self.in_bucket, Key="in/d", Tagging="kind=plain")
        self.assert_denied(self.ann.put_object, Key="in/d", Tagging="kind=secret")
        self.assert_denied(self.ann.put_object, Key="out")

    def test_a_similar_request_does_not_evade_a_deny(self):
        self.set_policy(
            self.statement("s3:ListBucket", "", "Deny"), self.statement("s3:GetObject", "/a", "Deny"),
            self.statement("s3:PutObject", effect="Deny",
                           Condition={"StringNotEquals": {"s3:RequestObjectTag/kind": "plain"}}))
        self.addCleanup(self.s3.delete_bucket_policy, **self.in_bucket)

        # Adding "versions" to a native request must not turn it into ListBucketVersions, which is allowed.
        # ?record reads an object's index record, and ?unlinked lists hidden objects. Only the last request
        # really lists versions.
        for query, status in (("a?record", 403), ("?unlinked", 403), ("?list&unlinked", 403), ("?list", 200)):
            path = "/%s/%s&versions" % (self.bucket, query)
            self.assertEqual(self.native_status(path, "-u", KEY + ":" + SECRET), status, path)
        self.assert_denied(self.s3.get_object_attributes, Key="a", ObjectAttributes=["ETag"])

        # Without REPLACE, a copy ignores the request's tags, so they must not satisfy the condition.
        copy = {"Key": "c", "CopySource": self.bucket + "/pub/b", "Tagging": "kind=plain"}
        self.assert_denied(self.s3.copy_object, **copy)
        self.s3.copy_object(**self.in_bucket, **copy, TaggingDirective="REPLACE")

    def test_download_does_not_read_versions(self):
        fetcher = self.client("fetcher")
        # Without versioning, the version "null" is the current object.
        fetcher.get_object(**self.in_bucket, Key="a", VersionId="null")
        self.s3.put_bucket_versioning(**self.in_bucket, VersioningConfiguration={"Status": "Enabled"})
        second = self.s3.put_object(**self.in_bucket, Key="a", Body=b"w")["VersionId"]
        fetcher.get_object(**self.in_bucket, Key="a")
        self.s3.delete_object(**self.in_bucket, Key="a")
        for version in ("null", second):
            for call in (fetcher.get_object, fetcher.get_object_tagging, fetcher.get_object_retention):
                self.assert_denied(call, Key="a", VersionId=version)
            path = "/%s/a?versionId=%s" % (self.bucket, version)
            for name, status in (("fetcher", 403), ("writer", 200)):
                self.assertEqual(self.native_status(path, "-u", "%s:secret-of-%s" % (name, name)), status)

    def test_a_policy_reveals_missing_keys_only_if_it_allows_listing(self):
        reading = self.statement("s3:GetObject")
        self.set_policy(reading)
        self.expect_public("a")
        self.expect_private("none")
        self.assert_refused("NoSuchKey", self.client("fetcher").get_object, Key="none")
        self.set_policy(reading, self.statement("s3:ListBucket", ""))
        self.assert_refused("NoSuchKey", self.anyone.get_object, Key="none")
        self.assertEqual(self.native_status("/%s/none" % self.bucket), 404)

    def test_only_an_administrator_deletes_a_protected_bucket(self):
        writer = self.client("writer")
        for key in ("a", "pub/b"):
            writer.delete_object(**self.in_bucket, Key=key)

        # A public access block protects the bucket, because deleting the bucket would remove the block.
        self.block("BlockPublicAcls")
        self.assert_denied(self.ann.delete_objects, Delete={"Objects": [{"Key": "a"}]})
        self.assertIn("admin permission", self.assert_denied(writer.delete_bucket))
        self.s3.delete_bucket(**self.in_bucket)

        # A writer cannot create a bucket with tags, but can create and delete a plain bucket.
        body = ("<CreateBucketConfiguration><Tags><Tag><Key>k</Key><Value>v</Value></Tag></Tags>"
                "</CreateBucketConfiguration>")
        self.assertEqual(curl("-X", "PUT", "-u", "writer:secret-of-writer", "-d", body,
                              "%s/%s" % (self.cluster.s3_url, self.bucket)).status, 403)
        writer.create_bucket(**self.in_bucket)
        writer.delete_bucket(**self.in_bucket)

    def test_invalid_and_unsupported_policies_and_acls_are_refused(self):
        good = self.statement("s3:GetObject")
        for text in ("{", "[]", self.document(), self.document({**good, "Unknown": 1}),
                     self.document({**good, "Action": "s3:RestoreObject"}),
                     self.document({**good, "Resource": "arn:aws:s3:::other/*"}),
                     self.document({**good, "Condition": {"DateLessThan": {"aws:CurrentTime": "2030"}}}),
                     self.document(*[good] * 300)):  # This exceeds the limit of 20 KiB.
            self.assert_refused("MalformedPolicy", self.s3.put_bucket_policy, Policy=text)
        self.assert_refused("NoSuchBucket", self.s3.put_bucket_policy, Bucket="none",
                            Policy=self.document(good))
        self.assert_refused("InvalidArgument", self.s3.put_bucket_acl, ACL="public-ready")
        self.assert_refused("InvalidArgument", self.s3.put_bucket_acl, GrantRead="id=unknown")
        self.assert_refused("UnresolvableGrantByEmailAddress", self.s3.put_bucket_acl,
                            GrantRead="emailAddress=a@b")
        self.assert_refused("InvalidRequest", self.s3.put_bucket_acl, ACL="private", GrantRead="id=ann")
        self.assert_refused("NoSuchKey", self.s3.put_object_acl, Key="none", ACL="private")

    def test_bucket_acls(self):
        # A writer cannot make the bucket public, and neither does creating it again.
        self.client("writer").put_bucket_acl(**self.in_bucket, ACL="private")
        self.assert_denied(self.client("writer").put_bucket_acl, ACL="public-read")
        self.s3.create_bucket(**self.in_bucket, ACL="public-read")
        self.assert_denied(self.anyone.list_objects)

        # "authenticated-read" admits other access keys, but no anonymous client.
        self.s3.put_bucket_acl(**self.in_bucket, ACL="authenticated-read")
        self.ann.head_bucket(**self.in_bucket)
        self.assert_denied(self.anyone.list_objects)

        # "public-read-write" lets anyone list and write, but not read the objects.
        self.s3.put_bucket_acl(**self.in_bucket, ACL="public-read-write")
        acl = self.s3.get_bucket_acl(**self.in_bucket)
        self.assertEqual(self.grants(acl), [(EVERYONE, "READ"), (EVERYONE, "WRITE"), (KEY, "FULL_CONTROL")])
        self.anyone.put_object(**self.in_bucket, Key="c", Body=b"v")
        self.assertEqual(len(self.anyone.list_objects(**self.in_bucket)["Contents"]), 3)
        self.expect_private("a")
        self.assert_refused("NoSuchKey", self.anyone.get_object, Key="none")

        # A grant gives one access key exactly one permission.
        grant = {"Grantee": {"Type": "CanonicalUser", "ID": "ann"}, "Permission": "READ_ACP"}
        self.s3.put_bucket_acl(**self.in_bucket,
                               AccessControlPolicy={"Owner": acl["Owner"], "Grants": [grant]})
        self.assertEqual(self.grants(self.ann.get_bucket_acl(**self.in_bucket)), [("ann", "READ_ACP")])
        self.assert_denied(self.ann.list_objects)

        # A new bucket gets the ACL of its creation.
        self.s3.create_bucket(Bucket=self.bucket + "-new", ACL="public-read")
        self.anyone.list_objects(Bucket=self.bucket + "-new")

    def test_canned_acls_without_effect_are_accepted_as_in_earlier_releases(self):
        writer, other = self.client("writer"), {"Bucket": self.bucket + "-other"}
        # By default, larder ignores the ACL of an upload, even if its name is invalid.
        for acl in ("public-read", "Private", "aws-exec-read", "publicRead"):
            writer.put_object(**self.in_bucket, Key="a", Body=b"v", ACL=acl)
            self.expect_private("a")
        # The ACL of a new bucket is ignored if the client lacks `admin`, or if larder has no such ACL.
        for client, acl in ((writer, "public-read"), (self.s3, "log-delivery-write"),
                            (self.s3, "publicRead")):
            client.create_bucket(**other, ACL=acl)
            self.assert_denied(self.anyone.list_objects, **other)
            client.delete_bucket(**other)

    def test_a_writer_can_create_a_bucket_with_acls_off_but_not_on(self):
        """ObjectWriter turns ACLs on, and BucketOwnerEnforced turns them off."""
        writer, other = self.client("writer"), {"Bucket": self.bucket + "-other"}
        self.assertIn("admin",
                      self.assert_denied(writer.create_bucket, **other, ObjectOwnership="ObjectWriter"))
        for bucket in (other, self.in_bucket):
            writer.create_bucket(**bucket, ObjectOwnership="BucketOwnerEnforced")
        self.assertEqual(writer.get_bucket_ownership_controls(**other)["OwnershipControls"],
                         {"Rules": [{"ObjectOwnership": "BucketOwnerEnforced"}]})
        # Creating the existing bucket again has not changed it.
        self.assert_refused("OwnershipControlsNotFoundError", writer.get_bucket_ownership_controls)

    def test_the_acl_of_an_upload_counts_only_if_acls_are_on(self):
        public = {**self.in_bucket, "ACL": "public-read"}

        # ObjectWriter turns ACLs on. The ACL of an earlier upload stays without effect.
        self.s3.put_bucket_acl(**self.in_bucket, ACL="private")
        self.s3.put_object(**public, Key="early", Body=b"v")
        self.set_ownership("ObjectWriter")
        self.expect_private("early")

        # Each kind of upload now sets an ACL. Neither a copy nor an overwrite inherits an ACL.
        self.s3.put_object(**public, Key="put", Body=b"v")
        self.s3.copy_object(**public, Key="copy", CopySource=self.bucket + "/a")
        self.s3.copy_object(**self.in_bucket, Key="private", CopySource=self.bucket + "/put")
        upload = {**self.in_bucket, "Key": "parts"}
        upload["UploadId"] = self.s3.create_multipart_upload(**public, Key="parts")["UploadId"]
        part = {"PartNumber": 1, "ETag": self.s3.upload_part(**upload, PartNumber=1, Body=b"v")["ETag"]}
        self.s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": [part]})
        for key in ("put", "copy", "parts", "private"):
            self.expect_public(key, key != "private")
        self.s3.put_object(**self.in_bucket, Key="put", Body=b"v")
        self.expect_private("put")

        # BucketOwnerEnforced turns ACLs off, so existing ACLs are ignored and public ones are refused.
        self.set_ownership("BucketOwnerEnforced")
        self.assertEqual(self.s3.get_bucket_ownership_controls(**self.in_bucket)["OwnershipControls"],
                         {"Rules": [{"ObjectOwnership": "BucketOwnerEnforced"}]})
        self.expect_private("copy")
        self.s3.put_object(**self.in_bucket, Key="c", ACL="bucket-owner-full-control")
        for call in (self.s3.put_object, self.s3.put_object_acl):
            self.assert_refused("AccessControlListNotSupported", call, Key="a", ACL="public-read")
        self.assert_refused("InvalidBucketAclWithObjectOwnership", self.s3.create_bucket,
                            Bucket="contradiction", ACL="public-read",
                            ObjectOwnership="BucketOwnerEnforced")
        self.s3.delete_bucket_ownership_controls(**self.in_bucket)
        self.assert_refused("OwnershipControlsNotFoundError", self.s3.get_bucket_ownership_controls)

    def test_object_acls(self):
        # Sharing an object needs the permission `download` as well as `write`.
        self.assert_denied(self.client("dropper").put_object_acl, Key="a", ACL="public-read")
        self.run_client("aws", "s3api", "put-object-acl", "--bucket", self.bucket, "--key", "a",
                        "--acl", "public-read")
        self.assertEqual(self.grants(self.s3.get_object_acl(**self.in_bucket, Key="a")),
                         [(EVERYONE, "READ"), (KEY, "FULL_CONTROL")])
        self.expect_public("a")
        self.assert_denied(self.anyone.get_object_acl, Key="a")
        self.s3.put_object_acl(**self.in_bucket, Key="a", GrantRead='id="ann", id=writer')
        self.expect_private("a")
        self.ann.get_object(**self.in_bucket, Key="a")
        self.s3.put_object_acl(**self.in_bucket, Key="a", ACL="private")
        self.assert_denied(self.ann.get_object, Key="a")

    def test_public_access_block(self):
        self.assert_refused("NoSuchPublicAccessBlockConfiguration", self.s3.get_public_access_block)
        self.set_policy(self.statement("s3:GetObject", "/pub/*"))
        self.s3.put_object_acl(**self.in_bucket, Key="a", ACL="public-read")

        # The Block settings refuse new public ACLs and policies.
        self.block("BlockPublicAcls", "BlockPublicPolicy")
        self.assertEqual(self.s3.get_public_access_block(**self.in_bucket)["PublicAccessBlockConfiguration"],
                         {"BlockPublicAcls": True, "IgnorePublicAcls": False, "BlockPublicPolicy": True,
                          "RestrictPublicBuckets": False})
        self.assert_denied(self.s3.put_bucket_acl, ACL="authenticated-read")
        self.assert_denied(self.s3.put_object_acl, Key="a", ACL="public-read")
        self.assert_denied(self.s3.put_object, Key="c", ACL="public-read")
        self.assert_denied(self.s3.put_bucket_policy,
                           Policy=self.s3.get_bucket_policy(**self.in_bucket)["Policy"])
        self.assert_denied(self.s3.put_bucket_policy, Policy=self.document(self.statement("s3:PutObject")))

        # Only IgnorePublicAcls and RestrictPublicBuckets suspend existing public access, each its own kind.
        for switch, hidden in (("BlockPublicAcls", None), ("IgnorePublicAcls", "a"),
                               ("RestrictPublicBuckets", "pub/b")):
            self.block(switch)
            for key in ("a", "pub/b"):
                self.expect_public(key, key != hidden)
            grants = self.grants(self.s3.get_object_acl(**self.in_bucket, Key="a"))
            self.assertEqual((EVERYONE, "READ") in grants, hidden != "a")
        self.assertIn("public access block", self.assert_denied(self.anyone.get_object, Key="pub/b"))

        # Removing the block restores the access.
        self.s3.delete_public_access_block(**self.in_bucket)
        self.expect_public("pub/b")


class Encryption(ClientTest):
    VOLUMES = 1

    def test_the_example_in_the_manual(self):
        """The example's policy refuses uploads that do not ask for server-side encryption."""
        self.cluster.master.stop()
        self.cluster.volumes[0].stop()
        self.cluster.volumes[0].argv.append("--encrypted-disks")
        self.cluster.start()
        self.bucket, s3 = "photos", self.cluster.boto3(signature_version="s3v4")
        s3.create_bucket(Bucket=self.bucket)
        page = pathlib.Path(ROOT, "tools/manual/larder-policies.7.md").read_text()
        files = {"cat.jpg": random_bytes(9 * MIB)}  # The CLI uploads this in two parts.
        self.write_files(".", files)
        self.run_client("sh", "-ec", re.search(r"### Demand encryption\n```sh\n(.*?)```", page, re.S)[1])
        self.expect_stored(files)
        self.assertIn("--sse", self.run_client("aws", "s3", "cp", "cat.jpg", "s3://photos/",
                                               exit_status=FAILURE).stderr)

        target = {"Bucket": self.bucket, "Key": "k"}
        # The policy also applies to a presigned URL and to a form, whose statuses are listed.
        for asked, statuses in (({}, [403, 403]), ({"x-amz-server-side-encryption": "AES256"}, [200, 204])):
            url = s3.generate_presigned_url(
                "put_object", {**target, **({"ServerSideEncryption": "AES256"} if asked else {})})
            form = s3.generate_presigned_post(**target, Fields=dict(asked),
                                              Conditions=[asked] if asked else [])
            headers = [word for header in asked.items() for word in ("-H", ": ".join(header))]
            fields = [word for field in form["fields"].items() for word in ("--form-string", "=".join(field))]
            responses = [self.curl_url(url, *headers, "-T", "-", data=b"v"),
                         self.curl_url(form["url"], *fields, "-F", "file=@-", data=b"form")]
            self.assertEqual([response.status for response in responses], statuses, responses)
