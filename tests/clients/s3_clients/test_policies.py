"""Bucket policies, ACLs, ownership controls and the public access block, through boto3 and aws.

The rules also apply to larder's native HTTP API, which refuses an anonymous request with 401 and any other
request with 403. A call whose result a test does not check must succeed, because boto3 raises every error.
"""
import json
import pathlib
import re

from client_store import KEY, MIB, REGION, SECRET, ClientTest, random_bytes
from command_runner import FAILURE
from harness import ROOT, curl

import boto3  # `client_store` puts it on the path.
import botocore.config
import botocore.exceptions

# Each access key has these permissions. ann is limited to /elsewhere/, so she needs a policy or an ACL for
# the test's bucket. `download` is like `read`, but allows no listings and no old versions.
ACCOUNTS = {"ann": "read,write /elsewhere/", "writer": "read,write", "dropper": "write",
            "fetcher": "download"}
EVERYONE = "http://acs.amazonaws.com/groups/global/AllUsers"
# These are options of curl.
AS_ADMIN = ("-u", KEY + ":" + SECRET)
AS_WRITER = ("-u", "writer:secret-of-writer")
AS_FETCHER = ("-u", "fetcher:secret-of-fetcher")
# These are values of a bucket's ObjectOwnership.
ACLS_ON = "ObjectWriter"
ACLS_OFF = "BucketOwnerEnforced"


def policy_text(*statements):
    return json.dumps({"Version": "2012-10-17", "Statement": statements})


def grants_in(acl):
    """Returns the grantee and the permission of each grant."""
    return [(grant["Grantee"].get("ID") or grant["Grantee"]["URI"], grant["Permission"])
            for grant in acl["Grants"]]


class AccessTest(ClientTest):
    """Each test has a private bucket with the objects "a" and "pub/b", whose content is "v".

    `admin` is an administrator's client, `anyone` is an anonymous client, and the other clients have the
    access keys in ACCOUNTS.
    """

    VOLUMES = 1

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.cluster.master.stop()
        with pathlib.Path(cls.cluster.path("credentials")).open("a") as file:
            for name, permissions in ACCOUNTS.items():
                file.write(f"{name} secret-of-{name} {permissions}\n")
        cls.cluster.start_master()

        cls.admin = cls.cluster.boto3()
        cls.ann = cls.cluster.boto3(key="ann", secret="secret-of-ann")
        cls.writer = cls.cluster.boto3(key="writer", secret="secret-of-writer")
        cls.dropper = cls.cluster.boto3(key="dropper", secret="secret-of-dropper")
        cls.fetcher = cls.cluster.boto3(key="fetcher", secret="secret-of-fetcher")
        unsigned = botocore.config.Config(retries={"total_max_attempts": 1},
                                          signature_version=botocore.UNSIGNED)
        cls.anyone = boto3.client("s3", REGION, endpoint_url=cls.cluster.s3_url, config=unsigned)

    def setUp(self):
        super().setUp()
        self.admin.create_bucket(Bucket=self.bucket)
        for key in ("a", "pub/b"):
            self.admin.put_object(Bucket=self.bucket, Key=key, Body=b"v")

    def assert_refused(self, code, call, **arguments):
        """Calls a client's method, by default on the test's bucket, and returns the error's message."""
        arguments.setdefault("Bucket", self.bucket)
        with self.assertRaises(botocore.exceptions.ClientError) as caught:
            call(**arguments)
        self.assertEqual(caught.exception.response["Error"]["Code"], code, caught.exception)
        return caught.exception.response["Error"]["Message"]

    def assert_denied(self, call, **arguments):
        return self.assert_refused("AccessDenied", call, **arguments)

    def statement(self, effect, action, resource, principal="*", **more):
        """`resource` follows the bucket's name, so "" is the bucket itself, and "/*" is all its objects."""
        return {"Effect": effect, "Principal": principal, "Action": action,
                "Resource": "arn:aws:s3:::" + self.bucket + resource, **more}

    def set_policy(self, *statements):
        self.admin.put_bucket_policy(Bucket=self.bucket, Policy=policy_text(*statements))

    def native_status(self, path, *curl_options):
        """Returns the status of a request to the native API, which is anonymous by default."""
        return curl("-L", *curl_options, self.cluster.master.url + path).status

    def expect_public(self, key):
        self.assertEqual(self.anyone.get_object(Bucket=self.bucket, Key=key)["Body"].read(), b"v")
        self.assertEqual(self.native_status(f"/{self.bucket}/{key}"), 200)

    def expect_private(self, key):
        self.assert_denied(self.anyone.get_object, Key=key)
        self.assertEqual(self.native_status(f"/{self.bucket}/{key}"), 401)

    def is_reported_public(self):
        return self.admin.get_bucket_policy_status(Bucket=self.bucket)["PolicyStatus"]["IsPublic"]

    def grants_of_object(self, key):
        return grants_in(self.admin.get_object_acl(Bucket=self.bucket, Key=key))

    def set_public_access_block(self, **switches):
        self.admin.put_public_access_block(Bucket=self.bucket, PublicAccessBlockConfiguration=switches)

    def set_ownership(self, ownership):
        controls = {"Rules": [{"ObjectOwnership": ownership}]}
        self.admin.put_bucket_ownership_controls(Bucket=self.bucket, OwnershipControls=controls)

    # --- Policies ---

    def test_a_writer_may_ask_for_a_missing_policy_and_delete_it(self):
        self.assert_refused("NoSuchBucketPolicy", self.writer.get_bucket_policy)
        self.writer.delete_bucket_policy(Bucket=self.bucket)

    def test_a_writer_can_neither_read_nor_change_a_policy(self):
        reading = self.statement("Allow", "s3:GetObject", "/pub/*")
        self.set_policy(reading)

        self.assert_denied(self.writer.get_bucket_policy)
        self.assert_denied(self.writer.delete_bucket_policy)
        self.assert_denied(self.writer.put_bucket_policy, Policy=policy_text(reading))

    def test_a_policy_makes_a_prefix_public_until_it_is_deleted(self):
        self.expect_private("pub/b")
        self.assertFalse(self.is_reported_public())

        text = policy_text(
            self.statement("Allow", "s3:GetObject", "/pub/*"),
            self.statement("Allow", "s3:ListBucket", "", Condition={"StringLike": {"s3:prefix": "pub/*"}}))
        self.run_client("aws", "s3api", "put-bucket-policy", "--bucket", self.bucket, "--policy", text)
        self.assertEqual(self.admin.get_bucket_policy(Bucket=self.bucket)["Policy"], text)
        self.assertTrue(self.is_reported_public())

        # Anyone can read and list below pub/.
        self.expect_public("pub/b")
        self.assertEqual(self.anyone.list_objects_v2(Bucket=self.bucket, Prefix="pub/")["KeyCount"], 1)
        self.assertEqual(self.native_status(f"/{self.bucket}/pub/?list"), 200)

        # Everything else is still denied.
        self.expect_private("a")
        self.assert_denied(self.anyone.list_objects_v2)
        self.assert_denied(self.anyone.put_object, Key="pub/c")
        self.assert_denied(self.anyone.get_object, Key="pub/b", VersionId="null")
        self.assertEqual(self.native_status("/?list"), 401)

        self.admin.delete_bucket_policy(Bucket=self.bucket)
        self.expect_private("pub/b")

    def deny_everything_without_tls(self):
        """The store has no TLS, so the policy denies all access to the bucket and its objects."""
        without_tls = {"Bool": {"aws:SecureTransport": False}}
        self.set_policy(self.statement("Deny", "s3:*", "*", Condition=without_tls))
        self.addCleanup(self.admin.delete_bucket_policy, Bucket=self.bucket)

    def test_a_deny_binds_administrators(self):
        self.deny_everything_without_tls()

        self.assert_denied(self.admin.get_object, Key="a")
        self.assert_denied(self.admin.list_objects)

        # DeleteObjects reports the refusal for each key.
        [error] = self.admin.delete_objects(Bucket=self.bucket, Delete={"Objects": [{"Key": "a"}]})["Errors"]
        self.assertEqual(error["Code"], "AccessDenied")
        self.assertIn("policy denies", error["Message"])

    def test_a_deny_binds_the_native_api(self):
        self.deny_everything_without_tls()

        # curl_native() sends the administrator's access key.
        self.expect(self.curl_native("a"), 403)
        self.expect(self.curl_native("a", "-X", "DELETE"), 403)
        self.expect(self.curl_native("a", "-X", "UNLINK"), 403)
        self.expect(self.curl_native("a", "-X", "PUT", "-d", "w"), 403)

        # The administrator cannot copy from the bucket, or list or watch any prefix that includes it. The
        # bucket's name begins with "buck".
        self.assertEqual(self.native_status(f"/other/k?from=/{self.bucket}/a", "-X", "PUT", *AS_ADMIN), 403)
        for path in ("/?list", "/?watch", "/buck?list", f"/{self.bucket}?list&sizes"):
            self.assertEqual(self.native_status(path, *AS_ADMIN), 403, path)
        self.assertEqual(self.native_status("/other?list", *AS_ADMIN), 200)

    def set_conditional_policy_for_ann(self):
        """ann may read the objects with the tag kind="shared file". She may write below in/, but copy only
        from pub/. Nobody may upload with the tag kind=secret."""
        ann = {"AWS": "arn:aws:iam:::user/ann"}
        self.set_policy(
            self.statement("Allow", ["s3:GetObject", "s3:GetObjectTagging"], "/*", principal=ann,
                           Condition={"StringEquals": {"s3:ExistingObjectTag/kind": "shared file"}}),
            self.statement("Allow", ["s3:PutObject", "s3:PutObjectTagging"], "/in/*", principal=ann,
                           Condition={"StringLikeIfExists": {"s3:x-amz-copy-source": "*/pub/*"},
                                      "IpAddress": {"aws:SourceIp": "127.0.0.0/8"}}),
            self.statement("Deny", "s3:PutObject", "/*",
                           Condition={"StringEquals": {"s3:RequestObjectTag/kind": "secret"}}))

    def tag_as_shared(self, key):
        tagging = {"TagSet": [{"Key": "kind", "Value": "shared file"}]}
        self.admin.put_object_tagging(Bucket=self.bucket, Key=key, Tagging=tagging)

    def test_a_condition_lets_one_account_read_only_tagged_objects(self):
        self.set_conditional_policy_for_ann()
        self.assertFalse(self.is_reported_public())
        self.assert_denied(self.ann.get_object, Key="a")
        self.assert_denied(self.ann.copy_object, Key="in/c", CopySource=self.bucket + "/pub/b")

        self.tag_as_shared("a")

        self.ann.get_object(Bucket=self.bucket, Key="a")
        self.expect_private("a")

    def test_conditions_limit_the_copies_and_uploads_of_one_account(self):
        self.set_conditional_policy_for_ann()
        self.tag_as_shared("a")
        self.tag_as_shared("pub/b")

        self.ann.copy_object(Bucket=self.bucket, Key="in/c", CopySource=self.bucket + "/pub/b")
        self.assert_denied(self.ann.copy_object, Key="in/c", CopySource=self.bucket + "/a")

        self.ann.put_object(Bucket=self.bucket, Key="in/d", Tagging="kind=plain")
        self.assert_denied(self.ann.put_object, Key="in/d", Tagging="kind=secret")
        self.assert_denied(self.ann.put_object, Key="out")

    def test_a_similar_request_does_not_evade_a_deny(self):
        self.set_policy(
            self.statement("Deny", "s3:ListBucket", ""),
            self.statement("Deny", "s3:GetObject", "/a"),
            self.statement("Deny", "s3:PutObject", "/*",
                           Condition={"StringNotEquals": {"s3:RequestObjectTag/kind": "plain"}}))
        self.addCleanup(self.admin.delete_bucket_policy, Bucket=self.bucket)

        # Adding "versions" to a native request must not turn it into ListBucketVersions, which is allowed.
        # ?record reads an object's index record, and ?unlinked lists hidden objects. Only the last request
        # really lists versions.
        self.assertEqual(self.native_status(f"/{self.bucket}/a?record&versions", *AS_ADMIN), 403)
        self.assertEqual(self.native_status(f"/{self.bucket}/?unlinked&versions", *AS_ADMIN), 403)
        self.assertEqual(self.native_status(f"/{self.bucket}/?list&unlinked&versions", *AS_ADMIN), 403)
        self.assertEqual(self.native_status(f"/{self.bucket}/?list&versions", *AS_ADMIN), 200)

        self.assert_denied(self.admin.get_object_attributes, Key="a", ObjectAttributes=["ETag"])

        # Without REPLACE, a copy ignores the request's tags, so they must not satisfy the condition.
        copy = {"Key": "c", "CopySource": self.bucket + "/pub/b", "Tagging": "kind=plain"}
        self.assert_denied(self.admin.copy_object, **copy)
        self.admin.copy_object(Bucket=self.bucket, **copy, TaggingDirective="REPLACE")

    def test_the_permission_download_reads_only_the_current_version(self):
        # Without versioning, the version "null" is the current object.
        self.fetcher.get_object(Bucket=self.bucket, Key="a", VersionId="null")

        self.admin.put_bucket_versioning(Bucket=self.bucket, VersioningConfiguration={"Status": "Enabled"})
        second_version = self.admin.put_object(Bucket=self.bucket, Key="a", Body=b"w")["VersionId"]
        self.fetcher.get_object(Bucket=self.bucket, Key="a")

        # After the deletion, both versions are old.
        self.admin.delete_object(Bucket=self.bucket, Key="a")
        for version in ("null", second_version):
            self.assert_denied(self.fetcher.get_object, Key="a", VersionId=version)
            self.assert_denied(self.fetcher.get_object_tagging, Key="a", VersionId=version)
            self.assert_denied(self.fetcher.get_object_retention, Key="a", VersionId=version)
            path = f"/{self.bucket}/a?versionId={version}"
            self.assertEqual(self.native_status(path, *AS_FETCHER), 403)
            self.assertEqual(self.native_status(path, *AS_WRITER), 200)

    def test_a_policy_reveals_missing_keys_only_if_it_allows_listing(self):
        reading = self.statement("Allow", "s3:GetObject", "/*")
        listing = self.statement("Allow", "s3:ListBucket", "")

        self.set_policy(reading)
        self.expect_public("a")
        self.expect_private("none")
        # This client does not depend on the policy, because its access key has the permission.
        self.assert_refused("NoSuchKey", self.fetcher.get_object, Key="none")

        self.set_policy(reading, listing)
        self.assert_refused("NoSuchKey", self.anyone.get_object, Key="none")
        self.assertEqual(self.native_status(f"/{self.bucket}/none"), 404)

    def test_invalid_and_unsupported_policies_are_refused(self):
        valid = self.statement("Allow", "s3:GetObject", "/*")
        date_condition = {"DateLessThan": {"aws:CurrentTime": "2030"}}
        cases = {"invalid JSON": "{",
                 "an array": "[]",
                 "no statement": policy_text(),
                 "an unknown member": policy_text({**valid, "Unknown": 1}),
                 "an unsupported action": policy_text({**valid, "Action": "s3:RestoreObject"}),
                 "another bucket": policy_text({**valid, "Resource": "arn:aws:s3:::other/*"}),
                 "a condition on the date": policy_text({**valid, "Condition": date_condition}),
                 "more than 20 KiB": policy_text(*[valid] * 300)}
        for name, text in cases.items():
            with self.subTest(name):
                self.assert_refused("MalformedPolicy", self.admin.put_bucket_policy, Policy=text)

    def test_a_missing_bucket_gets_no_policy(self):
        text = policy_text(self.statement("Allow", "s3:GetObject", "/*"))

        self.assert_refused("NoSuchBucket", self.admin.put_bucket_policy, Bucket="none", Policy=text)

    # --- Creating and deleting buckets ---

    def test_only_an_administrator_deletes_a_bucket_with_a_public_access_block(self):
        """Deleting the bucket would remove the block."""
        for key in ("a", "pub/b"):
            self.writer.delete_object(Bucket=self.bucket, Key=key)
        self.set_public_access_block(BlockPublicAcls=True)

        self.assert_denied(self.ann.delete_objects, Delete={"Objects": [{"Key": "a"}]})
        message = self.assert_denied(self.writer.delete_bucket)
        self.assertIn("admin permission", message)
        self.admin.delete_bucket(Bucket=self.bucket)

        # The block has ended with the bucket, so a writer can create and delete a bucket of that name.
        self.writer.create_bucket(Bucket=self.bucket)
        self.writer.delete_bucket(Bucket=self.bucket)

    def test_a_writer_cannot_create_a_bucket_with_tags(self):
        body = ("<CreateBucketConfiguration><Tags><Tag><Key>k</Key><Value>v</Value></Tag></Tags>"
                "</CreateBucketConfiguration>")

        response = curl("-X", "PUT", *AS_WRITER, "-d", body, f"{self.cluster.s3_url}/{self.bucket}-new")

        self.expect(response, 403)

    def test_a_writer_can_create_a_bucket_with_acls_off_but_not_on(self):
        new_bucket = self.bucket + "-other"

        message = self.assert_denied(self.writer.create_bucket, Bucket=new_bucket, ObjectOwnership=ACLS_ON)
        self.assertIn("admin", message)

        self.writer.create_bucket(Bucket=new_bucket, ObjectOwnership=ACLS_OFF)
        controls = self.writer.get_bucket_ownership_controls(Bucket=new_bucket)["OwnershipControls"]
        self.assertEqual(controls, {"Rules": [{"ObjectOwnership": ACLS_OFF}]})

    def test_creating_an_existing_bucket_does_not_change_its_ownership(self):
        self.writer.create_bucket(Bucket=self.bucket, ObjectOwnership=ACLS_OFF)

        self.assert_refused("OwnershipControlsNotFoundError", self.writer.get_bucket_ownership_controls)

    def test_only_a_new_bucket_gets_the_acl_of_its_creation(self):
        self.admin.create_bucket(Bucket=self.bucket, ACL="public-read")
        self.assert_denied(self.anyone.list_objects)

        self.admin.create_bucket(Bucket=self.bucket + "-new", ACL="public-read")
        self.anyone.list_objects(Bucket=self.bucket + "-new")

    def test_a_new_bucket_ignores_an_acl_that_it_cannot_get(self):
        new_bucket = self.bucket + "-other"
        cases = {"the client lacks admin": (self.writer, "public-read"),
                 "larder has no such ACL": (self.admin, "log-delivery-write"),
                 "the ACL is misspelled": (self.admin, "publicRead")}
        for name, (client, acl) in cases.items():
            with self.subTest(name):
                client.create_bucket(Bucket=new_bucket, ACL=acl)
                self.assert_denied(self.anyone.list_objects, Bucket=new_bucket)
                client.delete_bucket(Bucket=new_bucket)

    def test_a_new_bucket_cannot_have_a_public_acl_with_acls_off(self):
        self.assert_refused("InvalidBucketAclWithObjectOwnership", self.admin.create_bucket,
                            Bucket="contradiction", ACL="public-read", ObjectOwnership=ACLS_OFF)

    # --- ACLs ---

    def test_invalid_and_unsupported_acls_are_refused(self):
        put_acl = self.admin.put_bucket_acl
        self.assert_refused("InvalidArgument", put_acl, ACL="public-ready")
        self.assert_refused("InvalidArgument", put_acl, GrantRead="id=unknown")
        self.assert_refused("UnresolvableGrantByEmailAddress", put_acl, GrantRead="emailAddress=a@b")
        self.assert_refused("InvalidRequest", put_acl, ACL="private", GrantRead="id=ann")
        self.assert_refused("NoSuchKey", self.admin.put_object_acl, Key="none", ACL="private")

    def test_a_writer_cannot_make_a_bucket_public(self):
        self.writer.put_bucket_acl(Bucket=self.bucket, ACL="private")

        self.assert_denied(self.writer.put_bucket_acl, ACL="public-read")
        self.assert_denied(self.anyone.list_objects)

    def test_authenticated_read_admits_other_access_keys_but_no_anonymous_client(self):
        self.admin.put_bucket_acl(Bucket=self.bucket, ACL="authenticated-read")

        self.ann.head_bucket(Bucket=self.bucket)
        self.assert_denied(self.anyone.list_objects)

    def test_public_read_write_lets_anyone_list_and_write_but_not_read_objects(self):
        self.admin.put_bucket_acl(Bucket=self.bucket, ACL="public-read-write")
        acl = self.admin.get_bucket_acl(Bucket=self.bucket)
        self.assertEqual(grants_in(acl), [(EVERYONE, "READ"), (EVERYONE, "WRITE"), (KEY, "FULL_CONTROL")])

        self.anyone.put_object(Bucket=self.bucket, Key="c", Body=b"v")
        listing = self.anyone.list_objects(Bucket=self.bucket)
        self.assertEqual([entry["Key"] for entry in listing["Contents"]], ["a", "c", "pub/b"])

        self.expect_private("a")
        self.assert_refused("NoSuchKey", self.anyone.get_object, Key="none")

    def test_a_grant_replaces_the_acl_and_gives_exactly_one_permission(self):
        self.admin.put_bucket_acl(Bucket=self.bucket, ACL="public-read-write")
        owner = self.admin.get_bucket_acl(Bucket=self.bucket)["Owner"]
        grant = {"Grantee": {"Type": "CanonicalUser", "ID": "ann"}, "Permission": "READ_ACP"}

        self.admin.put_bucket_acl(Bucket=self.bucket, AccessControlPolicy={"Owner": owner, "Grants": [grant]})

        self.assertEqual(grants_in(self.ann.get_bucket_acl(Bucket=self.bucket)), [("ann", "READ_ACP")])
        self.assert_denied(self.ann.list_objects)

    def test_by_default_the_acl_of_an_upload_is_ignored_even_if_it_is_invalid(self):
        for acl in ("public-read", "Private", "aws-exec-read", "publicRead"):
            self.writer.put_object(Bucket=self.bucket, Key="a", Body=b"v", ACL=acl)
            self.expect_private("a")

    def test_turning_acls_on_does_not_apply_the_acl_of_an_earlier_upload(self):
        self.admin.put_bucket_acl(Bucket=self.bucket, ACL="private")
        self.admin.put_object(Bucket=self.bucket, Key="early", Body=b"v", ACL="public-read")

        self.set_ownership(ACLS_ON)

        self.expect_private("early")

    def test_with_acls_on_each_kind_of_upload_sets_an_acl(self):
        self.set_ownership(ACLS_ON)

        self.admin.put_object(Bucket=self.bucket, Key="put", Body=b"v", ACL="public-read")
        self.expect_public("put")

        self.admin.copy_object(Bucket=self.bucket, Key="copy", CopySource=self.bucket + "/a",
                               ACL="public-read")
        self.expect_public("copy")

        begun = self.admin.create_multipart_upload(Bucket=self.bucket, Key="parts", ACL="public-read")
        upload = {"Bucket": self.bucket, "Key": "parts", "UploadId": begun["UploadId"]}
        etag = self.admin.upload_part(**upload, PartNumber=1, Body=b"v")["ETag"]
        parts = [{"PartNumber": 1, "ETag": etag}]
        self.admin.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts})
        self.expect_public("parts")

    def test_neither_a_copy_nor_an_overwrite_inherits_an_acl(self):
        self.set_ownership(ACLS_ON)
        self.admin.put_object(Bucket=self.bucket, Key="put", Body=b"v", ACL="public-read")
        self.expect_public("put")

        self.admin.copy_object(Bucket=self.bucket, Key="private", CopySource=self.bucket + "/put")
        self.expect_private("private")

        self.admin.put_object(Bucket=self.bucket, Key="put", Body=b"v")
        self.expect_private("put")

    def test_with_acls_off_existing_acls_are_ignored_and_public_acls_are_refused(self):
        self.set_ownership(ACLS_ON)
        self.admin.copy_object(Bucket=self.bucket, Key="copy", CopySource=self.bucket + "/a",
                               ACL="public-read")
        self.expect_public("copy")

        self.set_ownership(ACLS_OFF)

        controls = self.admin.get_bucket_ownership_controls(Bucket=self.bucket)["OwnershipControls"]
        self.assertEqual(controls, {"Rules": [{"ObjectOwnership": ACLS_OFF}]})
        self.expect_private("copy")
        self.admin.put_object(Bucket=self.bucket, Key="c", ACL="bucket-owner-full-control")
        for call in (self.admin.put_object, self.admin.put_object_acl):
            self.assert_refused("AccessControlListNotSupported", call, Key="a", ACL="public-read")

    def test_ownership_controls_can_be_deleted(self):
        self.set_ownership(ACLS_OFF)

        self.admin.delete_bucket_ownership_controls(Bucket=self.bucket)

        self.assert_refused("OwnershipControlsNotFoundError", self.admin.get_bucket_ownership_controls)

    def test_the_permission_write_alone_cannot_share_an_object(self):
        self.assert_denied(self.dropper.put_object_acl, Key="a", ACL="public-read")

    def test_each_acl_of_an_object_replaces_the_previous_acl(self):
        self.run_client("aws", "s3api", "put-object-acl", "--bucket", self.bucket, "--key", "a",
                        "--acl", "public-read")
        self.assertEqual(self.grants_of_object("a"), [(EVERYONE, "READ"), (KEY, "FULL_CONTROL")])
        self.expect_public("a")
        self.assert_denied(self.anyone.get_object_acl, Key="a")

        self.admin.put_object_acl(Bucket=self.bucket, Key="a", GrantRead='id="ann", id=writer')
        self.expect_private("a")
        self.ann.get_object(Bucket=self.bucket, Key="a")

        self.admin.put_object_acl(Bucket=self.bucket, Key="a", ACL="private")
        self.assert_denied(self.ann.get_object, Key="a")

    # --- The public access block ---

    def publish_a_by_acl_and_b_by_policy(self):
        self.set_policy(self.statement("Allow", "s3:GetObject", "/pub/*"))
        self.admin.put_object_acl(Bucket=self.bucket, Key="a", ACL="public-read")

    def test_a_new_bucket_has_no_public_access_block(self):
        self.assert_refused("NoSuchPublicAccessBlockConfiguration", self.admin.get_public_access_block)

    def test_the_block_switches_refuse_new_public_acls_and_policies(self):
        self.publish_a_by_acl_and_b_by_policy()
        current_policy = self.admin.get_bucket_policy(Bucket=self.bucket)["Policy"]
        public_writing = policy_text(self.statement("Allow", "s3:PutObject", "/*"))

        self.set_public_access_block(BlockPublicAcls=True, BlockPublicPolicy=True)

        switches = self.admin.get_public_access_block(Bucket=self.bucket)["PublicAccessBlockConfiguration"]
        self.assertEqual(switches, {"BlockPublicAcls": True, "IgnorePublicAcls": False,
                                    "BlockPublicPolicy": True, "RestrictPublicBuckets": False})
        self.assert_denied(self.admin.put_bucket_acl, ACL="authenticated-read")
        self.assert_denied(self.admin.put_object_acl, Key="a", ACL="public-read")
        self.assert_denied(self.admin.put_object, Key="c", ACL="public-read")
        self.assert_denied(self.admin.put_bucket_policy, Policy=current_policy)
        self.assert_denied(self.admin.put_bucket_policy, Policy=public_writing)

    def test_block_public_acls_keeps_existing_public_access(self):
        self.publish_a_by_acl_and_b_by_policy()

        self.set_public_access_block(BlockPublicAcls=True)

        self.expect_public("a")
        self.expect_public("pub/b")
        self.assertIn((EVERYONE, "READ"), self.grants_of_object("a"))

    def test_ignore_public_acls_suspends_only_the_acl(self):
        self.publish_a_by_acl_and_b_by_policy()

        self.set_public_access_block(IgnorePublicAcls=True)

        self.expect_private("a")
        self.expect_public("pub/b")
        self.assertNotIn((EVERYONE, "READ"), self.grants_of_object("a"))

    def test_restrict_public_buckets_suspends_only_the_policy_until_the_block_is_removed(self):
        self.publish_a_by_acl_and_b_by_policy()
        # The second block replaces the first block, and is not merged with it.
        self.set_public_access_block(IgnorePublicAcls=True)
        self.set_public_access_block(RestrictPublicBuckets=True)

        self.expect_public("a")
        self.assertIn((EVERYONE, "READ"), self.grants_of_object("a"))
        self.expect_private("pub/b")
        message = self.assert_denied(self.anyone.get_object, Key="pub/b")
        self.assertIn("public access block", message)

        self.admin.delete_public_access_block(Bucket=self.bucket)
        self.expect_public("pub/b")


class Encryption(ClientTest):
    VOLUMES = 1

    def post_form(self, form):
        fields = []
        for name, value in form["fields"].items():
            fields += ["--form-string", f"{name}={value}"]
        return self.curl_url(form["url"], *fields, "-F", "file=@-", data=b"form")

    def test_the_policy_in_the_manual_refuses_uploads_that_do_not_ask_for_encryption(self):
        self.cluster.master.stop()
        self.cluster.volumes[0].stop()
        self.cluster.volumes[0].argv.append("--encrypted-disks")
        self.cluster.start()
        self.bucket = "photos"  # The manual uses this name.
        s3 = self.cluster.boto3(signature_version="s3v4")
        s3.create_bucket(Bucket=self.bucket)
        files = {"cat.jpg": random_bytes(9 * MIB)}  # The CLI uploads this in two parts.
        self.write_files(".", files)

        # The example sets the policy, and uploads cat.jpg with encryption.
        page = pathlib.Path(ROOT, "tools/manual/larder-policies.7.md").read_text()
        example = re.search(r"### Demand encryption\n```sh\n(.*?)```", page, re.S)[1]
        self.run_client("sh", "-ec", example)
        self.expect_stored(files)

        # aws, a presigned URL and a form are refused if they do not ask for encryption.
        refusal = self.run_client("aws", "s3", "cp", "cat.jpg", "s3://photos/", exit_status=FAILURE)
        self.assertIn("--sse", refusal.stderr)
        target = {"Bucket": self.bucket, "Key": "k"}
        url = s3.generate_presigned_url("put_object", target)
        self.expect(self.curl_url(url, "-T", "-", data=b"v"), 403)
        form = s3.generate_presigned_post(**target)
        self.expect(self.post_form(form), 403)

        # A presigned URL and a form are accepted if they ask for it.
        url = s3.generate_presigned_url("put_object", {**target, "ServerSideEncryption": "AES256"})
        response = self.curl_url(url, "-H", "x-amz-server-side-encryption: AES256", "-T", "-", data=b"v")
        self.expect(response, 200)
        field = {"x-amz-server-side-encryption": "AES256"}
        form = s3.generate_presigned_post(**target, Fields=dict(field), Conditions=[field])
        self.expect(self.post_form(form), 204)
