"""S3 deletes, buckets and XML bodies: a request is carried out as asked, or changes nothing."""
from s3 import S3Test, b64, delete_document, etag, files_of, text, texts


class RefusalTest(S3Test):
    SHARED = True

    def test_conditional_deletes(self):
        s3, key = self.s3, self.bucket + "/k"

        # DeleteObject fails if the key is absent or its condition is false.
        for tag in ("*", etag(b"v")):
            self.assert_s3_error(s3.delete(key, {"If-Match": tag}), 404, "NoSuchKey")
        self.ok(s3.put(key, b"v"))
        self.assert_s3_error(s3.delete(key, {"If-Unmodified-Since": "Sat, 01 Jan 2000 00:00:00 GMT"}), 412,
                             "PreconditionFailed")

        # DeleteObjects reports a failed condition per key, and deletes the key only if the ETag matches.
        tag = "<ETag>%s</ETag>" % etag(b"v")
        for condition, codes in (("<ETag>other</ETag>", ["PreconditionFailed"]),
                                 ("<Size>2</Size>", ["PreconditionFailed"]),
                                 ("<LastModifiedTime>now</LastModifiedTime>", ["NotImplemented"]),
                                 ("<VersionId>7</VersionId>", ["NoSuchVersion"]),
                                 (tag, []),  # This deletes the key, so the same request then fails.
                                 (tag, ["NoSuchKey"])):
            body = "<Delete><Object><Key>k</Key>%s</Object></Delete>" % condition
            response = self.ok(s3.post(self.bucket, body.encode(), delete=""))
            self.assertEqual(texts(response, "Error/Code"), codes)

    def test_unknown_elements(self):
        self.ok(self.s3.put(self.bucket + "/k", b"v"))
        for body in (delete_document(["k"], "<DryRun>true</DryRun>"),
                     b"<Delete><Object><Key>k</Key><IfOlder>1</IfOlder></Object></Delete>",
                     b"<Delete><Object><Key>other</Key><Key>k</Key></Object></Delete>"):
            self.assert_s3_error(self.s3.post(self.bucket, body, delete=""), 400, "MalformedXML")
        self.assert_object(self.bucket + "/k", b"v")

    def test_many_different_names_are_refused_early(self):
        """The refusal comes after the first 8 KiB of a body with 400,000 different XML names."""
        for form in (b"<n%d/>", b"<p%d:Quiet/>", b'<Quiet a%d=""/>'):
            body = b"<Delete>" + b"".join(form % number for number in range(400000))
            with self.s3.begin("POST", self.bucket, body, delete="") as connection:
                self.assert_s3_error(connection.send(body[:8192]).answer(), 400, "MalformedXML")

    def test_create_bucket_drops_no_body(self):
        """An upload with the bucket in an unknown host name looks like CreateBucket, and must fail."""
        s3, name = self.s3, "/report.pdf"
        for body in (b"%PDF-1.7", b"<svg/>", bytes(70000)):
            response = s3.put(name, body)
            self.assert_s3_error(response, 400, "MalformedXML")
            self.assertRegex(text(response, "Message"), "path style.*--s3-domain")

        form = b"<CreateBucketConfiguration>%s</CreateBucketConfiguration>"
        self.assert_s3_error(s3.put(name, form % b"<Bucket><Type>Directory</Type></Bucket>"), 501,
                             "NotImplemented")
        self.expect(s3.head(name), 404)
        # A real configuration is accepted, and so is an empty body in chunks.
        self.ok(s3.put(name, form % b"<LocationConstraint>eu-west-1</LocationConstraint>"))
        self.ok(s3.put(name, b"0\r\n\r\n", {"Transfer-Encoding": "chunked"}))

    def test_conditions_when_an_upload_is_created(self):
        s3, key = self.s3, self.bucket + "/k"
        self.assert_s3_error(s3.post(key, None, {"If-Match": '"0"'}, uploads=""), 404, "NoSuchKey")
        self.begin_multipart(key, fields={"If-None-Match": "*", "x-amz-checksum-algorithm": ""})
        tag = self.ok(s3.put(key, b"v")).headers["etag"]
        self.begin_multipart(key, fields={"If-Match": tag})
        for condition in {"If-None-Match": "*"}, {"If-Match": '"0"'}:
            self.assert_s3_error(s3.post(key, None, condition, uploads=""), 412, "PreconditionFailed")

    def test_a_refused_request_writes_no_bucket_marker(self):
        """A marker is an internal object which records that a bucket exists. A bucket that the native API has
        created has no marker, and exists only as long as it has keys."""
        s3, marker = self.s3, "/admin/s3/b/native"
        self.cluster.put("/native/k", b"v")
        self.expect(s3.put("/native/k", b"w", {"Content-MD5": b64(bytes(16))}), 400)
        self.expect(s3.delete("/native/k", {"If-Match": "other"}), 412)
        self.expect(s3.delete("/native"), 409)
        self.assertEqual(files_of(self.cluster, marker), [])

        # A deletion that succeeds writes the marker, so that the bucket outlives its last key.
        self.expect(s3.delete("/native/k"), 204)
        self.ok(s3.head("/native"))

    def test_delete_bucket_aborts_its_uploads(self):
        # The name of this other bucket begins with that of the deleted bucket. Its upload must survive.
        self.ok(self.s3.put(self.bucket + "x"))
        neighbour = self.begin_multipart(self.bucket + "x/k")
        for name in "abc":
            self.begin_multipart(self.bucket + "/" + name, [b"part"])

        self.expect(self.s3.delete(self.bucket), 204)
        self.ok(self.s3.put(self.bucket))
        self.assertEqual(texts(self.s3.get(self.bucket, uploads=""), "Upload"), [])
        self.expect(self.s3.delete(self.bucket + "x/k", uploadId=neighbour), 204)
        self.wait_no_uploads(self.cluster)
