"""An empty or repeated parameter or header never widens a change.

For example, a DELETE whose versionId is empty must not delete the current object. `self.s3.port` is the S3
endpoint, and `self.cluster.port` is the native API. assert_object() checks an object's content.
"""
from harness import Raw, md5
from s3 import S3Test, text, texts

PAST, FUTURE = "Sat, 01 Jan 2000 00:00:00 GMT", "Fri, 01 Jan 2100 00:00:00 GMT"


class AmbiguousTest(S3Test):
    SHARED = True

    def setUp(self):
        super().setUp()
        self.object_key, self.other = self.bucket + "/photo", self.bucket + "/other"
        self.ok(self.s3.put(self.object_key, b"photo"))
        self.ok(self.s3.put(self.other, b"other"))

    def send_raw(self, port, method, query="", *lines, body=None):
        """Sends a request for `object_key` with exactly this query and these header lines."""
        if body is None:
            body = "new" if method == "PUT" else ""
        head = ["%s %s?%s HTTP/1.1" % (method, self.object_key, query), "Host: localhost",
                "Content-Length: %d" % len(body), *lines]
        with Raw(port, 60) as connection:
            return connection.send(("\r\n".join(head) + "\r\n\r\n" + body).encode()).answer(method)

    def assert_refused(self, answer, name, statuses=(400,)):
        """Checks that the response names the offending parameter or header, and that the object is intact."""
        self.assertIn(answer.status, statuses, (name, answer))
        self.assertIn(name.encode(), answer.body)
        self.assert_object(self.object_key, b"photo")

    def test_empty_repeated_and_misspelled_version_ids(self):
        self.assert_s3_error(self.s3.delete(self.object_key, versionId=""), 400, "InvalidArgument")
        for port in (self.s3.port, self.cluster.port):
            for method in ("DELETE", "PUT"):
                for query in ("versionId=", "versionId", "versionId=null&versionId=7",
                              "versionId=&versionId=null", "VersionId=7", "versionid=", "version%49d=7"):
                    self.assert_refused(self.send_raw(port, method, query), query.partition("=")[0],
                                        (400, 501))

        # A read may have an empty version, and a change may repeat the same version.
        self.assertEqual(self.ok(self.s3.get(self.object_key, versionId="")).body, b"photo")
        self.expect(self.send_raw(self.s3.port, "DELETE", "versionId=null&versionId=null&t=1&t=2"), 204)

    def test_empty_repeated_and_misspelled_parameters_of_uploads(self):
        upload = self.begin_multipart(self.object_key)
        for method, query, name in (
                ("DELETE", "uploadId=", "NoSuchUpload"), ("DELETE", "uploadid=" + upload, "uploadid"),
                ("DELETE", "uploadId=%s&uploadId=7" % upload, "uploadId"),
                ("PUT", "uploadId=&partNumber=1", "NoSuchUpload"), ("PUT", "partNumber=", "partNumber"),
                ("PUT", "uploadId=%s&partNumber=1&partNumber=2" % upload, "partNumber")):
            self.assert_refused(self.send_raw(self.s3.port, method, query), name, (400, 404, 501))
        self.assertEqual(texts(self.ok(self.s3.get(self.object_key, uploadId=upload)), "Part"), [])

    def test_empty_and_contradictory_headers(self):
        for port in (self.s3.port, self.cluster.port):
            for method in ("DELETE", "PUT"):
                for lines in (["If-Match:"], ["if-none-match: "], ["If-Match:", "If-Match:"],
                              ["If-Unmodified-Since:"], ["x-amz-if-match-size:"],
                              ["x-amz-write-offset-bytes:"],
                              ["If-Unmodified-Since: " + FUTURE, "If-Unmodified-Since: " + PAST],
                              ["Content-MD5: " + md5(b"new"), "Content-MD5: " + md5(b"wrong")]):
                    self.assert_refused(self.send_raw(port, method, "", *lines), lines[0].partition(":")[0])

    def test_sources_of_copies(self):
        sources = ["x-amz-copy-source: " + self.other, "X-Amz-Copy-Source: %s/third" % self.bucket]
        self.assert_refused(self.send_raw(self.s3.port, "PUT", "", *sources, body=""), "Copy-Source")
        for query in ("from=", "from=%s&from=/third" % self.other):
            self.assert_refused(self.send_raw(self.cluster.port, "PUT", query, body=""), "from")

    def test_delete_objects(self):
        """Without suspended versioning, an empty version counts as none; see test_delete_listed."""
        suspended = b"<VersioningConfiguration><Status>Suspended</Status></VersioningConfiguration>"
        self.ok(self.s3.put(self.bucket, suspended, versioning=""))
        for element, code in (("<VersionId/>", "NoSuchVersion"), ("<ETag/>", "PreconditionFailed")):
            document = "<Delete><Object><Key>photo</Key>%s</Object></Delete>" % element
            answer = self.ok(self.s3.post(self.bucket, document.encode(), delete=""))
            self.assertEqual(text(answer, "Error/Code"), code)
            self.assert_object(self.object_key, b"photo")

    def test_a_flag_must_be_true_or_false(self):
        for value in ("n", "None", "undefined"):
            self.assert_refused(self.cluster.request("POST", "/admin/remove-volume", b"127.0.0.1:1",
                                                     query="lost=" + value), "'lost'")
        self.expect(self.send_raw(self.cluster.port, "DELETE", "unlink=True"), 204)
