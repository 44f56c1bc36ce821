"""Buckets with versioning, as boto3, aws and rclone use them.

Each test has an empty bucket without versioning. `self.target` and the helpers refer to its key "key".
"""
from typing import NamedTuple

from client_store import CA, KEY, MIB, SECRET, ClientTest, random_bytes

# A version ID is a number and the letter v.
UNKNOWN_ID = "7v"
MALFORMED_ID = "seven"


class Listed(NamedTuple):
    version_id: str
    is_latest: bool


class Versions(ClientTest):
    VOLUMES = 1

    def setUp(self):
        super().setUp()
        self.s3 = self.cluster.boto3()
        self.target = {"Bucket": self.bucket, "Key": "key"}
        self.s3.create_bucket(Bucket=self.bucket)

    def set_versioning(self, status):
        self.s3.put_bucket_versioning(Bucket=self.bucket, VersioningConfiguration={"Status": status})
        self.assertEqual(self.s3.get_bucket_versioning(Bucket=self.bucket)["Status"], status)

    def put(self, body, **more):
        """Returns the version ID, or None if the response has none."""
        return self.s3.put_object(**self.target, Body=body, **more).get("VersionId")

    def add_delete_marker(self):
        """Returns the marker's version ID."""
        return self.s3.delete_object(**self.target)["VersionId"]

    def assert_reads(self, body, version_id, **request):
        response = self.s3.get_object(**self.target, **request)
        self.assertEqual(response.get("VersionId"), version_id)
        self.assertTrue(response["Body"].read() == body, "the content differs")

    def listed(self, kind):
        """`kind` is "Versions" or "DeleteMarkers". The newest entry comes first."""
        page = self.s3.list_object_versions(Bucket=self.bucket)
        return [Listed(entry["VersionId"], entry["IsLatest"]) for entry in page.get(kind, [])]

    def error_response(self, operation, **arguments):
        with self.assertRaises(self.s3.exceptions.ClientError) as caught:
            operation(**arguments)
        return caught.exception.response

    def assert_refused(self, code, operation, **arguments):
        """Returns the headers of the error response."""
        response = self.error_response(operation, **arguments)
        self.assertEqual(response["Error"]["Code"], code)
        return response["ResponseMetadata"]["HTTPHeaders"]

    def test_an_object_from_before_versioning_becomes_the_null_version(self):
        self.assertNotIn("Status", self.s3.get_bucket_versioning(Bucket=self.bucket))
        self.assertIsNone(self.put(b"before"))
        self.assert_reads(b"before", version_id=None)

        self.set_versioning("Enabled")

        self.assert_reads(b"before", version_id="null")

    def test_each_version_has_its_own_content_metadata_and_attributes(self):
        self.put(b"before")
        self.set_versioning("Enabled")
        first = self.put(b"one", Metadata={"n": "1"})
        second = self.put(b"second")

        self.assertEqual(self.listed("Versions"), [Listed(second, is_latest=True),
                                                   Listed(first, is_latest=False),
                                                   Listed("null", is_latest=False)])
        self.assert_reads(b"second", second)
        self.assert_reads(b"before", "null", VersionId="null")
        self.assert_reads(b"ne", first, VersionId=first, Range="bytes=1-")
        self.assertEqual(self.s3.head_object(**self.target, VersionId=first)["Metadata"], {"n": "1"})

        attributes = self.s3.get_object_attributes(**self.target, VersionId=first,
                                                   ObjectAttributes=["ObjectSize"])
        self.assertEqual(attributes["VersionId"], first)
        self.assertEqual(attributes["ObjectSize"], len(b"one"))

    def test_a_read_of_a_version_that_does_not_exist_is_refused(self):
        self.set_versioning("Enabled")
        version = self.put(b"one")

        self.assert_refused("NoSuchVersion", self.s3.get_object, **self.target, VersionId=UNKNOWN_ID)
        self.assert_refused("InvalidArgument", self.s3.get_object, **self.target, VersionId=MALFORMED_ID)
        self.assert_refused("NoSuchBucket", self.s3.get_object, Bucket="missing", Key="key",
                            VersionId=version)

    def test_a_delete_marker_hides_the_object_until_the_marker_is_deleted(self):
        self.set_versioning("Enabled")
        version = self.put(b"one")

        deletion = self.s3.delete_object(**self.target)
        marker = deletion["VersionId"]
        self.assertTrue(deletion["DeleteMarker"])
        self.assertEqual(self.listed("Versions"), [Listed(version, is_latest=False)])
        self.assertEqual(self.listed("DeleteMarkers"), [Listed(marker, is_latest=True)])
        self.assertNotIn("Contents", self.s3.list_objects_v2(Bucket=self.bucket))

        marker_deletion = self.s3.delete_object(**self.target, VersionId=marker)
        self.assertTrue(marker_deletion["DeleteMarker"])
        self.assert_reads(b"one", version)

    def test_a_delete_marker_can_be_neither_read_nor_copied(self):
        self.set_versioning("Enabled")
        self.put(b"one")
        marker = self.add_delete_marker()

        headers = self.assert_refused("NoSuchKey", self.s3.get_object, **self.target)
        self.assertEqual(headers["x-amz-delete-marker"], "true")
        self.assertEqual(headers["x-amz-version-id"], marker)

        headers = self.assert_refused("MethodNotAllowed", self.s3.get_object, **self.target, VersionId=marker)
        self.assertEqual(headers["x-amz-delete-marker"], "true")
        self.assertEqual(headers["x-amz-version-id"], marker)
        self.assertIn("last-modified", headers)

        # A copy of the marker gets another error than a copy of a missing key.
        self.assert_refused("InvalidRequest", self.s3.copy_object, **self.target,
                            CopySource={**self.target, "VersionId": marker})
        self.assert_refused("NoSuchKey", self.s3.copy_object, **self.target,
                            CopySource=self.bucket + "/missing")

        # The refused copies have left the marker as the newest entry.
        self.assertEqual(self.listed("DeleteMarkers"), [Listed(marker, is_latest=True)])

    def test_a_delete_marker_alone_keeps_the_bucket_from_being_deleted(self):
        self.set_versioning("Enabled")
        version = self.put(b"one")
        marker = self.add_delete_marker()
        for _ in range(2):  # Deleting a version again gets the same response.
            deletion = self.s3.delete_object(**self.target, VersionId=version)
            self.assertEqual(deletion["VersionId"], version)
            self.assertNotIn("DeleteMarker", deletion)

        self.assert_refused("BucketNotEmpty", self.s3.delete_bucket, Bucket=self.bucket)

        self.s3.delete_object(**self.target, VersionId=marker)
        self.s3.delete_bucket(Bucket=self.bucket)

        # A new bucket of the same name has no versioning.
        self.s3.create_bucket(Bucket=self.bucket)
        self.assertIsNone(self.put(b"new"))

    def test_with_versioning_suspended_each_change_replaces_only_the_null_version(self):
        self.set_versioning("Enabled")
        old = self.put(b"one")
        self.set_versioning("Suspended")

        self.assertIsNone(self.put(b"two"))
        self.assertIsNone(self.put(b"three"))
        self.assertEqual(self.listed("Versions"),
                         [Listed("null", is_latest=True), Listed(old, is_latest=False)])

        deletion = self.s3.delete_object(**self.target)
        self.assertEqual(deletion["VersionId"], "null")
        self.assertTrue(deletion["DeleteMarker"])
        self.assertEqual(self.listed("Versions"), [Listed(old, is_latest=False)])
        self.assertEqual(self.listed("DeleteMarkers"), [Listed("null", is_latest=True)])
        headers = self.assert_refused("NoSuchKey", self.s3.get_object, **self.target)
        self.assertEqual(headers["x-amz-version-id"], "null")

    def test_versioning_cannot_be_disabled(self):
        self.set_versioning("Enabled")
        self.set_versioning("Suspended")

        self.assert_refused("MalformedXML", self.s3.put_bucket_versioning, Bucket=self.bucket,
                            VersioningConfiguration={"Status": "Disabled"})

    def test_a_copy_of_an_old_version_becomes_the_current_version(self):
        self.set_versioning("Enabled")
        data = random_bytes(2 * MIB)
        old = self.put(data, Metadata={"n": "1"})
        self.put(b"two")

        copy = self.s3.copy_object(**self.target, CopySource={**self.target, "VersionId": old})

        self.assertEqual(copy["CopySourceVersionId"], old)
        self.assert_reads(data, copy["VersionId"])
        self.assertEqual(self.s3.head_object(**self.target)["Metadata"], {"n": "1"})
        self.assertEqual(len(self.listed("Versions")), 3)

    def test_a_multipart_upload_copies_from_an_old_version_and_adds_one_version(self):
        self.set_versioning("Enabled")
        data = random_bytes(2 * MIB)
        old = self.put(data, Metadata={"n": "1"})
        self.put(b"two")
        upload_id = self.s3.create_multipart_upload(**self.target)["UploadId"]

        part = self.s3.upload_part_copy(**self.target, UploadId=upload_id, PartNumber=1,
                                        CopySource={**self.target, "VersionId": old},
                                        CopySourceRange="bytes=0-9")
        self.assertEqual(part["CopySourceVersionId"], old)

        parts = {"Parts": [{"PartNumber": 1, "ETag": part["CopyPartResult"]["ETag"]}]}
        for _ in range(2):  # Completing the upload again adds no fourth version.
            completion = self.s3.complete_multipart_upload(**self.target, UploadId=upload_id,
                                                           MultipartUpload=parts)
            self.assert_reads(data[:10], completion["VersionId"])
        self.assertEqual(len(self.listed("Versions")), 3)

    def test_delete_objects_adds_a_marker_or_destroys_the_named_versions(self):
        def delete_objects(*objects):
            return self.s3.delete_objects(Bucket=self.bucket, Delete={"Objects": list(objects)})

        def entry(version_id):
            return {"Key": "key", "VersionId": version_id}

        self.set_versioning("Enabled")
        oldest = self.put(b"0")
        newer = [self.put(b"%d" % number) for number in range(1, 20)]

        # Without a version ID, a deletion adds a marker.
        [deleted] = delete_objects({"Key": "key"})["Deleted"]
        marker = deleted["DeleteMarkerVersionId"]
        marker_details = {"DeleteMarker": True, "DeleteMarkerVersionId": marker}
        self.assertEqual(deleted, {"Key": "key", **marker_details})

        # Named versions are destroyed. An unknown ID counts as deleted, and a malformed ID fails.
        newer_entries = [entry(version) for version in newer]
        response = delete_objects(entry(marker), *newer_entries, entry(UNKNOWN_ID), entry(MALFORMED_ID))
        self.assertCountEqual(response["Deleted"],
                              [entry(marker) | marker_details, *newer_entries, entry(UNKNOWN_ID)])
        [error] = response["Errors"]
        self.assertEqual(error["Code"], "NoSuchVersion")
        self.assertEqual(error["VersionId"], MALFORMED_ID)
        self.assertEqual(self.listed("Versions"), [Listed(oldest, is_latest=True)])

    def error_details(self, operation, **arguments):
        """Calls the operation on the bucket, and returns its error without the message and the resource."""
        error = self.error_response(operation, Bucket=self.bucket, **arguments)["Error"]
        return {name: value for name, value in error.items() if name not in ("Message", "Resource")}

    def test_the_error_of_a_read_names_its_subject(self):
        self.set_versioning("Enabled")
        marker = self.add_delete_marker()
        get = self.s3.get_object

        self.assertEqual(self.error_details(get, Key="<ü>/&"), {"Code": "NoSuchKey", "Key": "<ü>/&"})
        self.assertEqual(self.error_details(get, Key="key", VersionId=UNKNOWN_ID),
                         {"Code": "NoSuchVersion", "Key": "key", "VersionId": UNKNOWN_ID})
        self.assertEqual(self.error_details(get, Key="key", VersionId=marker),
                         {"Code": "MethodNotAllowed", "Method": "GET", "ResourceType": "DeleteMarker"})

    def test_an_error_leaves_out_a_key_that_xml_cannot_represent(self):
        self.set_versioning("Enabled")

        for key in ("not\x02xml", "not\uffffxml"):
            self.assertEqual(self.error_details(self.s3.get_object, Key=key), {"Code": "NoSuchKey"})

    def test_the_error_of_a_copy_names_its_source(self):
        def copy_error(source):
            return self.error_details(self.s3.copy_object, Key="new", CopySource=source)

        self.set_versioning("Enabled")
        self.add_delete_marker()

        self.assertEqual(copy_error(self.target), {"Code": "NoSuchKey", "Key": "key"})
        self.assertEqual(copy_error({**self.target, "VersionId": UNKNOWN_ID}),
                         {"Code": "NoSuchVersion", "Key": "key", "VersionId": UNKNOWN_ID})
        self.assertEqual(copy_error("gone/k"), {"Code": "NoSuchBucket", "BucketName": "gone"})

    def test_errors_name_the_bucket_or_the_upload(self):
        self.set_versioning("Enabled")
        self.add_delete_marker()

        self.assertEqual(self.error_details(self.s3.delete_bucket),
                         {"Code": "BucketNotEmpty", "BucketName": self.bucket})
        self.assertEqual(self.error_details(self.s3.list_parts, Key="key", UploadId="x"),
                         {"Code": "NoSuchUpload", "UploadId": "x"})

    def test_aws_enables_versioning_lists_in_pages_and_deletes_a_version(self):
        def s3api(operation, *args):
            return self.run_client("aws", "--endpoint-url", self.cluster.s3_url, "s3api", operation,
                                   "--bucket", self.bucket, *args)

        s3api("put-bucket-versioning", "--versioning-configuration", "Status=Enabled")
        first = self.put(b"one")
        second = self.put(b"two")

        listing = s3api("list-object-versions", "--page-size", "1").json()
        self.assertEqual([entry["VersionId"] for entry in listing["Versions"]], [second, first])

        s3api("delete-object", "--key", "key", "--version-id", second)
        self.assert_reads(b"one", first)

    def test_rclone_enables_versioning_downloads_all_versions_and_purges_them(self):
        def rclone(*args):
            return self.run_client("rclone", "--ca-cert", CA.cert, "--retries=1", "--low-level-retries=1",
                                   *args)

        config = ("[larder]\n"
                  "type = s3\n"
                  "provider = Other\n"
                  f"endpoint = {self.cluster.s3_url}\n"
                  f"access_key_id = {KEY}\n"
                  f"secret_access_key = {SECRET}\n")
        self.write_files(".config/rclone", {"rclone.conf": config.encode()})
        remote = "larder:" + self.bucket

        versioning = rclone("backend", "versioning", remote, "Enabled")
        self.assertIn("Enabled", versioning.stdout)
        self.put(b"one")
        self.put(b"two")

        rclone("copy", "--s3-versions", remote, "down")
        current, old = sorted((self.home / "down").iterdir())
        self.assertEqual(current.name, "key")
        self.assertEqual(current.read_bytes(), b"two")
        self.assertRegex(old.name, "^key-v")  # rclone appends "-v" and a time to the name of an old version.
        self.assertEqual(old.read_bytes(), b"one")

        rclone("purge", remote)
        self.assert_refused("404", self.s3.head_bucket, Bucket=self.bucket)
