"""An empty or repeated parameter or header never widens a change.

For example, a DELETE whose versionId is empty must not delete the current object. `self.s3.port` is the S3
endpoint, and `self.cluster.port` is the native API.
"""
import itertools

from harness import Raw, md5
from s3 import S3Test, text, texts

PAST = "Sat, 01 Jan 2000 00:00:00 GMT"
FUTURE = "Fri, 01 Jan 2100 00:00:00 GMT"
BODY_OF = {"DELETE": "", "PUT": "new"}


class AmbiguousTest(S3Test):
    """The tests share a store. Each has its own bucket, in which `object_key` has the content "photo"."""

    SHARED = True

    def setUp(self):
        super().setUp()
        self.object_key = self.bucket + "/photo"
        self.ok(self.s3.put(self.object_key, b"photo"))

    def send_raw(self, port, method, *, query="", headers=(), body=""):
        """Sends a request for `object_key` with exactly this query and these header lines."""
        head = [f"{method} {self.object_key}?{query} HTTP/1.1", "Host: localhost",
                f"Content-Length: {len(body)}", *headers]
        with Raw(port, timeout=60) as connection:
            connection.send(("\r\n".join(head) + "\r\n\r\n" + body).encode())
            return connection.answer(method)

    def assert_refused(self, response, *, naming, statuses=(400,)):
        """Checks that the response names the cause, and that the object is intact."""
        self.expect(response, *statuses)
        self.assertIn(naming.encode(), response.body)
        self.assert_object(self.object_key, b"photo")

    def ports_and_methods(self):
        """Returns the four ways to change an object: DELETE and PUT, on each API."""
        return itertools.product((self.s3.port, self.cluster.port), ("DELETE", "PUT"))

    def test_a_delete_with_an_empty_version_id_is_an_invalid_argument(self):
        self.assert_s3_error(self.s3.delete(self.object_key, versionId=""), 400, "InvalidArgument")
        self.assert_object(self.object_key, b"photo")

    def test_a_change_refuses_an_ambiguous_version_id(self):
        queries = {
            "empty": "versionId=",
            "without a value": "versionId",
            "two versions": "versionId=null&versionId=7",
            "empty, and then a version": "versionId=&versionId=null",
            "capitalized": "VersionId=7",
            "in lower case and empty": "versionid=",
            "with a percent-encoded name": "version%49d=7",
        }
        for port, method in self.ports_and_methods():
            for case, query in queries.items():
                with self.subTest(case, port=port, method=method):
                    response = self.send_raw(port, method, query=query, body=BODY_OF[method])

                    parameter = query.partition("=")[0]
                    self.assert_refused(response, naming=parameter, statuses=(400, 501))

    def test_a_read_may_have_an_empty_version_id(self):
        response = self.ok(self.s3.get(self.object_key, versionId=""))

        self.assertEqual(response.body, b"photo")

    def test_a_change_may_repeat_the_same_version_id(self):
        response = self.send_raw(self.s3.port, "DELETE", query="versionId=null&versionId=null&t=1&t=2")

        self.expect(response, 204)

    def test_a_multipart_upload_refuses_ambiguous_parameters(self):
        upload = self.begin_multipart(self.object_key)

        def check_refused(method, query, *, naming):
            response = self.send_raw(self.s3.port, method, query=query, body=BODY_OF[method])
            self.assert_refused(response, naming=naming, statuses=(400, 404, 501))

        check_refused("DELETE", "uploadId=", naming="NoSuchUpload")
        check_refused("DELETE", f"uploadid={upload}", naming="uploadid")  # The name is in lower case.
        check_refused("DELETE", f"uploadId={upload}&uploadId=7", naming="uploadId")
        check_refused("PUT", "uploadId=&partNumber=1", naming="NoSuchUpload")
        check_refused("PUT", "partNumber=", naming="partNumber")
        check_refused("PUT", f"uploadId={upload}&partNumber=1&partNumber=2", naming="partNumber")

        # The upload still exists, and has no part.
        listing = self.ok(self.s3.get(self.object_key, uploadId=upload))
        self.assertEqual(texts(listing, "Part"), [])

    def test_a_change_refuses_empty_and_contradictory_headers(self):
        cases = {
            "an empty ETag": ["If-Match:"],
            "a blank ETag": ["if-none-match: "],
            "two empty ETags": ["If-Match:", "If-Match:"],
            "an empty time": ["If-Unmodified-Since:"],
            "an empty size": ["x-amz-if-match-size:"],
            "an empty offset": ["x-amz-write-offset-bytes:"],
            "two times": ["If-Unmodified-Since: " + FUTURE, "If-Unmodified-Since: " + PAST],
            "two digests": ["Content-MD5: " + md5(b"new"), "Content-MD5: " + md5(b"wrong")],
        }
        for port, method in self.ports_and_methods():
            for case, headers in cases.items():
                with self.subTest(case, port=port, method=method):
                    response = self.send_raw(port, method, headers=headers, body=BODY_OF[method])

                    header_name = headers[0].partition(":")[0]
                    self.assert_refused(response, naming=header_name)

    def test_an_s3_copy_refuses_two_sources(self):
        source = self.bucket + "/other"
        self.ok(self.s3.put(source, b"other"))
        headers = [f"x-amz-copy-source: {source}", f"X-Amz-Copy-Source: {self.bucket}/third"]

        self.assert_refused(self.send_raw(self.s3.port, "PUT", headers=headers), naming="Copy-Source")

    def test_a_native_copy_refuses_an_empty_source_and_two_sources(self):
        source = self.bucket + "/other"
        self.ok(self.s3.put(source, b"other"))

        for query in ("from=", f"from={source}&from=/third"):
            self.assert_refused(self.send_raw(self.cluster.port, "PUT", query=query), naming="from")

    def test_delete_objects_refuses_an_empty_version_or_etag(self):
        # Without suspended versioning, an empty version would count as none; see test_delete_listed.
        suspended = b"<VersioningConfiguration><Status>Suspended</Status></VersioningConfiguration>"
        self.ok(self.s3.put(self.bucket, suspended, versioning=""))

        for element, code in (("<VersionId/>", "NoSuchVersion"), ("<ETag/>", "PreconditionFailed")):
            document = f"<Delete><Object><Key>photo</Key>{element}</Object></Delete>"
            response = self.ok(self.s3.post(self.bucket, document.encode(), delete=""))

            self.assertEqual(text(response, "Error/Code"), code)
            self.assert_object(self.object_key, b"photo")

    def test_a_flag_that_is_neither_true_nor_false_is_refused(self):
        volume = b"127.0.0.1:1"
        for value in ("n", "None", "undefined"):
            response = self.cluster.request("POST", "/admin/remove-volume", volume, query="lost=" + value)
            self.assert_refused(response, naming="'lost'")

    def test_a_flag_may_be_capitalized(self):
        self.expect(self.send_raw(self.cluster.port, "DELETE", query="unlink=True"), 204)
