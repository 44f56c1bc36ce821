"""S3 deletes, buckets and XML bodies: a request is carried out as asked, or changes nothing."""
from s3 import S3Test, b64, delete_document, etag, files_of, text, texts


class RefusalTest(S3Test):
    SHARED = True

    def test_a_conditional_delete_fails_if_the_key_is_absent_or_the_condition_is_false(self):
        key = self.bucket + "/k"
        for tag in ("*", etag(b"v")):
            self.assert_s3_error(self.s3.delete(key, {"If-Match": tag}), 404, "NoSuchKey")

        self.ok(self.s3.put(key, b"v"))
        response = self.s3.delete(key, {"If-Unmodified-Since": "Sat, 01 Jan 2000 00:00:00 GMT"})
        self.assert_s3_error(response, 412, "PreconditionFailed")
        self.assert_object(key, b"v")

    def test_delete_objects_reports_a_failed_condition_per_key(self):
        def errors_of_deletion(condition):
            body = "<Delete><Object><Key>k</Key>%s</Object></Delete>" % condition
            response = self.ok(self.s3.post(self.bucket, body.encode(), delete=""))
            return texts(response, "Error/Code")

        self.ok(self.s3.put(self.bucket + "/k", b"v"))

        self.assertEqual(errors_of_deletion("<ETag>other</ETag>"), ["PreconditionFailed"])
        self.assertEqual(errors_of_deletion("<Size>2</Size>"), ["PreconditionFailed"])
        self.assertEqual(errors_of_deletion("<LastModifiedTime>now</LastModifiedTime>"), ["NotImplemented"])
        self.assertEqual(errors_of_deletion("<VersionId>7</VersionId>"), ["NoSuchVersion"])

        # The right ETag deletes the key, so the same request then fails.
        right_etag = "<ETag>%s</ETag>" % etag(b"v")
        self.assertEqual(errors_of_deletion(right_etag), [])
        self.assertEqual(errors_of_deletion(right_etag), ["NoSuchKey"])

    def test_delete_objects_refuses_unknown_and_repeated_elements(self):
        self.ok(self.s3.put(self.bucket + "/k", b"v"))
        bodies = {
            "an unknown option": delete_document(["k"], "<DryRun>true</DryRun>"),
            "an unknown condition": b"<Delete><Object><Key>k</Key><IfOlder>1</IfOlder></Object></Delete>",
            "two keys in one entry": b"<Delete><Object><Key>other</Key><Key>k</Key></Object></Delete>",
        }

        for case, body in bodies.items():
            with self.subTest(case):
                self.assert_s3_error(self.s3.post(self.bucket, body, delete=""), 400, "MalformedXML")

        self.assert_object(self.bucket + "/k", b"v")

    def test_many_different_names_are_refused_early(self):
        """The refusal comes after the first 8 KiB of a body with 400,000 different XML names."""
        templates = {"elements": b"<n%d/>", "prefixes": b"<p%d:Quiet/>", "attributes": b'<Quiet a%d=""/>'}
        for case, template in templates.items():
            body = b"<Delete>" + b"".join(template % number for number in range(400000))
            with self.subTest(case), self.s3.begin("POST", self.bucket, body, delete="") as connection:
                connection.send(body[:8192])
                self.assert_s3_error(connection.answer(), 400, "MalformedXML")

    def test_create_bucket_refuses_a_body_that_is_no_configuration(self):
        """An upload with the bucket in an unknown host name looks like CreateBucket, and must fail."""
        for body in (b"%PDF-1.7", b"<svg/>", bytes(70000)):
            response = self.s3.put("/report.pdf", body)
            self.assert_s3_error(response, 400, "MalformedXML")
            self.assertRegex(text(response, "Message"), "path style.*--s3-domain")

        self.expect(self.s3.head("/report.pdf"), 404)

    def test_create_bucket_refuses_a_directory_bucket_but_accepts_a_location(self):
        bucket = "/configured.pdf"
        configuration = b"<CreateBucketConfiguration>%s</CreateBucketConfiguration>"

        response = self.s3.put(bucket, configuration % b"<Bucket><Type>Directory</Type></Bucket>")
        self.assert_s3_error(response, 501, "NotImplemented")
        self.expect(self.s3.head(bucket), 404)

        self.ok(self.s3.put(bucket, configuration % b"<LocationConstraint>eu-west-1</LocationConstraint>"))
        # An empty body in chunks counts as no configuration.
        self.ok(self.s3.put(bucket, b"0\r\n\r\n", {"Transfer-Encoding": "chunked"}))

    def test_a_multipart_upload_begins_only_if_its_condition_holds(self):
        key = self.bucket + "/k"
        self.assert_s3_error(self.s3.post(key, None, {"If-Match": '"0"'}, uploads=""), 404, "NoSuchKey")
        self.begin_multipart(key, fields={"If-None-Match": "*", "x-amz-checksum-algorithm": ""})

        tag = self.ok(self.s3.put(key, b"v")).headers["etag"]
        self.begin_multipart(key, fields={"If-Match": tag})
        for condition in {"If-None-Match": "*"}, {"If-Match": '"0"'}:
            self.assert_s3_error(self.s3.post(key, None, condition, uploads=""), 412, "PreconditionFailed")

    def test_a_refused_request_writes_no_bucket_marker(self):
        """A marker is an internal object which records that a bucket exists. A bucket that the native API has
        created has no marker, and exists only as long as it has keys."""
        s3 = self.s3
        marker = "/admin/s3/b/native"
        self.expect(self.cluster.put("/native/k", b"v"), 201)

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
