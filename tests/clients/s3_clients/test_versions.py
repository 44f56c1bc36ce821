"""Buckets with versioning, as boto3, aws and rclone use them."""

from client_store import CA, KEY, MIB, SECRET, ClientTest, random_bytes

# A version ID is a number and the letter v.
UNKNOWN_ID, MALFORMED_ID = "7v", "seven"


class Versions(ClientTest):
    VOLUMES = 1

    def setUp(self):
        super().setUp()
        self.s3 = self.cluster.boto3()
        self.target = {"Bucket": self.bucket, "Key": "key"}
        self.s3.create_bucket(Bucket=self.bucket)

    def set_versioning(self, status="Enabled"):
        self.s3.put_bucket_versioning(Bucket=self.bucket, VersioningConfiguration={"Status": status})
        self.assertEqual(self.s3.get_bucket_versioning(Bucket=self.bucket)["Status"], status)

    def put(self, body, **more):
        return self.s3.put_object(**self.target, Body=body, **more).get("VersionId")

    def read(self, **more):
        response = self.s3.get_object(**self.target, **more)
        return response.get("VersionId"), response["Body"].read()

    def listed(self, kind="Versions"):
        """Returns the ID of each version or delete marker, and whether it is the latest."""
        page = self.s3.list_object_versions(Bucket=self.bucket)
        return [(entry["VersionId"], entry["IsLatest"]) for entry in page.get(kind, [])]

    def assert_refused(self, code, operation, **arguments):
        """Returns the headers of the error response."""
        with self.assertRaises(self.s3.exceptions.ClientError) as caught:
            operation(**arguments)
        self.assertEqual(caught.exception.response["Error"]["Code"], code)
        return caught.exception.response["ResponseMetadata"]["HTTPHeaders"]

    def test_overwrite_and_read(self):
        self.assertNotIn("Status", self.s3.get_bucket_versioning(Bucket=self.bucket))
        self.assertIsNone(self.put(b"before"))
        self.assertEqual(self.read(), (None, b"before"))

        # An object from before versioning becomes the null version.
        self.set_versioning()
        self.assertEqual(self.read(), ("null", b"before"))
        one, two = self.put(b"one", Metadata={"n": "1"}), self.put(b"second")
        self.assertEqual(self.listed(), [(two, True), (one, False), ("null", False)])

        # Each version has its own content, metadata and attributes.
        self.assertEqual(self.read(), (two, b"second"))
        self.assertEqual(self.read(VersionId="null"), ("null", b"before"))
        self.assertEqual(self.read(VersionId=one, Range="bytes=1-"), (one, b"ne"))
        self.assertEqual(self.s3.head_object(**self.target, VersionId=one)["Metadata"], {"n": "1"})
        attributes = self.s3.get_object_attributes(**self.target, VersionId=one,
                                                   ObjectAttributes=["ObjectSize"])
        self.assertEqual((attributes["VersionId"], attributes["ObjectSize"]), (one, 3))

        self.assert_refused("NoSuchVersion", self.s3.get_object, **self.target, VersionId=UNKNOWN_ID)
        self.assert_refused("InvalidArgument", self.s3.get_object, **self.target, VersionId=MALFORMED_ID)
        self.assert_refused("NoSuchBucket", self.s3.get_object, Bucket="missing", Key="key", VersionId=one)

    def test_delete_markers(self):
        self.set_versioning()
        one = self.put(b"one")
        deleted = self.s3.delete_object(**self.target)
        marker = deleted["VersionId"]
        self.assertTrue(deleted["DeleteMarker"])
        self.assertEqual((self.listed(), self.listed("DeleteMarkers")), ([(one, False)], [(marker, True)]))
        self.assertNotIn("Contents", self.s3.list_objects_v2(Bucket=self.bucket))

        # A marker can be neither read nor copied.
        for code, version in (("NoSuchKey", {}), ("MethodNotAllowed", {"VersionId": marker})):
            headers = self.assert_refused(code, self.s3.get_object, **self.target, **version)
            self.assertEqual((headers["x-amz-delete-marker"], headers["x-amz-version-id"]), ("true", marker))
        self.assertIn("last-modified", headers)
        self.assert_refused("NoSuchKey", self.s3.copy_object, **self.target,
                            CopySource=self.bucket + "/missing")
        self.assert_refused("InvalidRequest", self.s3.copy_object, **self.target,
                            CopySource={**self.target, "VersionId": marker})

        # Deleting the marker brings the object back.
        self.assertTrue(self.s3.delete_object(**self.target, VersionId=marker)["DeleteMarker"])
        self.assertEqual(self.read(), (one, b"one"))

        # A marker alone keeps the bucket from being deleted. A new bucket has no versioning.
        marker = self.s3.delete_object(**self.target)["VersionId"]
        for _ in range(2):  # Deleting a version again gets the same response.
            deleted = self.s3.delete_object(**self.target, VersionId=one)
            self.assertEqual((deleted["VersionId"], deleted.get("DeleteMarker")), (one, None))
        self.assert_refused("BucketNotEmpty", self.s3.delete_bucket, Bucket=self.bucket)
        self.s3.delete_object(**self.target, VersionId=marker)
        self.s3.delete_bucket(Bucket=self.bucket)
        self.s3.create_bucket(Bucket=self.bucket)
        self.assertIsNone(self.put(b"new"))

    def test_suspended(self):
        self.set_versioning()
        one = self.put(b"one")
        self.set_versioning("Suspended")
        # An upload or a deletion now replaces the null version, and keeps the other versions.
        self.assertEqual([self.put(b"two"), self.put(b"three")], [None, None])
        self.assertEqual(self.listed(), [("null", True), (one, False)])
        deleted = self.s3.delete_object(**self.target)
        self.assertEqual((deleted["VersionId"], deleted["DeleteMarker"]), ("null", True))
        self.assertEqual((self.listed(), self.listed("DeleteMarkers")), ([(one, False)], [("null", True)]))
        self.assertEqual(self.assert_refused("NoSuchKey", self.s3.get_object,
                                             **self.target)["x-amz-version-id"], "null")
        self.assert_refused("MalformedXML", self.s3.put_bucket_versioning, Bucket=self.bucket,
                            VersioningConfiguration={"Status": "Disabled"})

    def test_copies_and_multipart_uploads(self):
        self.set_versioning()
        data = random_bytes(2 * MIB)
        one, _ = self.put(data, Metadata={"n": "1"}), self.put(b"two")
        source = {**self.target, "VersionId": one}
        copy = self.s3.copy_object(**self.target, CopySource=source)
        self.assertEqual(copy["CopySourceVersionId"], one)
        self.assertTrue(self.read() == (copy["VersionId"], data))
        self.assertEqual(self.s3.head_object(**self.target)["Metadata"], {"n": "1"})

        upload = {**self.target, "UploadId": self.s3.create_multipart_upload(**self.target)["UploadId"]}
        part = self.s3.upload_part_copy(**upload, PartNumber=1, CopySource=source,
                                        CopySourceRange="bytes=0-9")
        self.assertEqual(part["CopySourceVersionId"], one)
        parts = {"Parts": [{"PartNumber": 1, "ETag": part["CopyPartResult"]["ETag"]}]}
        for _ in range(2):  # Completing the upload again adds no fifth version.
            joined = self.s3.complete_multipart_upload(**upload, MultipartUpload=parts)["VersionId"]
            self.assertEqual(self.read(), (joined, data[:10]))
        self.assertEqual(len(self.listed()), 4)

    def test_delete_objects(self):
        self.set_versioning()
        ids = [self.put(b"%d" % n) for n in range(20)]

        def delete(*objects):
            return self.s3.delete_objects(Bucket=self.bucket, Delete={"Objects": list(objects)})

        # Without a version ID, a deletion adds a marker.
        [deleted] = delete({"Key": "key"})["Deleted"]
        marker = deleted["DeleteMarkerVersionId"]
        self.assertEqual(deleted, {"Key": "key", "DeleteMarker": True, "DeleteMarkerVersionId": marker})

        # Named versions are destroyed. An unknown ID counts as deleted, and a malformed one fails.
        named = [{"Key": "key", "VersionId": version} for version in (marker, *ids[1:], UNKNOWN_ID)]
        response = delete(*named, {"Key": "key", "VersionId": MALFORMED_ID})
        self.assertCountEqual(response["Deleted"], [{**named[0], **deleted}, *named[1:]])
        self.assertEqual([(error["Code"], error["VersionId"]) for error in response["Errors"]],
                         [("NoSuchVersion", MALFORMED_ID)])
        self.assertEqual(self.listed(), [(ids[0], True)])

    def test_errors_name_their_subject(self):
        def details(call, **arguments):
            with self.assertRaises(self.s3.exceptions.ClientError) as caught:
                call(**{"Bucket": self.bucket, **arguments})
            return {name: value for name, value in caught.exception.response["Error"].items()
                    if name not in ("Message", "Resource")}

        self.set_versioning()
        marker = self.s3.delete_object(**self.target)["VersionId"]
        get, copy = self.s3.get_object, self.s3.copy_object
        no_version = {"Code": "NoSuchVersion", "Key": "key", "VersionId": UNKNOWN_ID}
        for found, expected in (
                (details(get, Key="<ü>/&"), {"Code": "NoSuchKey", "Key": "<ü>/&"}),
                # The error leaves out a key that XML cannot represent.
                (details(get, Key="not\x02xml"), {"Code": "NoSuchKey"}),
                (details(get, Key="not\uffffxml"), {"Code": "NoSuchKey"}),
                (details(get, Key="key", VersionId=UNKNOWN_ID), no_version),
                (details(get, Key="key", VersionId=marker),
                 {"Code": "MethodNotAllowed", "Method": "GET", "ResourceType": "DeleteMarker"}),
                (details(copy, Key="new", CopySource=self.target), {"Code": "NoSuchKey", "Key": "key"}),
                (details(copy, Key="new", CopySource={**self.target, "VersionId": UNKNOWN_ID}), no_version),
                (details(copy, Key="new", CopySource="gone/k"),
                 {"Code": "NoSuchBucket", "BucketName": "gone"}),
                (details(self.s3.delete_bucket), {"Code": "BucketNotEmpty", "BucketName": self.bucket}),
                (details(self.s3.list_parts, Key="key", UploadId="x"),
                 {"Code": "NoSuchUpload", "UploadId": "x"})):
            self.assertEqual(found, expected)

    def test_aws(self):
        def s3api(operation, *args):
            return self.run_client("aws", "--endpoint-url", self.cluster.s3_url, "s3api", operation,
                                   "--bucket", self.bucket, *args)

        s3api("put-bucket-versioning", "--versioning-configuration", "Status=Enabled")
        ids = [self.put(b"one"), self.put(b"two")]
        listing = s3api("list-object-versions", "--page-size", "1").json()
        self.assertEqual([entry["VersionId"] for entry in listing["Versions"]], ids[::-1])
        s3api("delete-object", "--key", "key", "--version-id", ids[1])
        self.assertEqual(self.read(), (ids[0], b"one"))

    def test_rclone(self):
        self.write_files(".config/rclone", {"rclone.conf": (
            "[larder]\ntype = s3\nprovider = Other\nendpoint = %s\naccess_key_id = %s\n"
            "secret_access_key = %s\n" % (self.cluster.s3_url, KEY, SECRET)).encode()})
        remote = "larder:" + self.bucket

        def rclone(*args):
            return self.run_client("rclone", "--ca-cert", CA.cert, "--retries=1", "--low-level-retries=1",
                                   *args)

        self.assertIn("Enabled", rclone("backend", "versioning", remote, "Enabled").stdout)
        self.put(b"one")
        self.put(b"two")
        rclone("copy", "--s3-versions", remote, "down")
        files = sorted((self.home / "down").iterdir())
        # rclone appends "-v" and a time to the name of an old version.
        self.assertEqual([(file.name[:5], file.read_bytes()) for file in files],
                         [("key", b"two"), ("key-v", b"one")])

        rclone("purge", remote)
        self.assert_refused("404", self.s3.head_bucket, Bucket=self.bucket)
