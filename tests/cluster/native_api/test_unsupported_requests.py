"""A request that larder cannot carry out is refused before its body, and changes nothing."""
import os
import unittest
from pathlib import Path

from harness import ClusterTest, Raw, curl, quote


class UnsupportedTest(ClusterTest):
    """Each test aims at one object, and tearDown() checks that it is unchanged."""

    OPTIONS = {"volumes": 1, "master_options": ["--overwrite"]}

    def setUp(self):
        self.object_key = self.key()
        self.expect(self.cluster.put(self.object_key, "the whole value"), 201)

    def tearDown(self):
        self.assertEqual(self.cluster.get(self.object_key).body, b"the whole value")

    def assert_refused(self, response, status, *, saying):
        self.expect(response, status)
        self.assertIn(saying, response.body.decode())

    def test_a_resumed_upload_of_curl_is_refused_with_advice(self):
        path = self.cluster.path("upload")
        Path(path).write_bytes(os.urandom(3000))
        url = self.cluster.key_url(self.object_key)

        # `curl -C 2000` sends this header, except in the latest releases, which refuse that option.
        response = curl("-H", "Content-Range: bytes 2000-4999/5000", "-T", path, url)

        self.assert_refused(response, 400, saying="entire object")
        self.assertIn(b"-C", response.body)

    def test_a_put_of_a_range_is_refused(self):
        response = self.cluster.put(self.object_key, "part", Content_Range="bytes 0-3/15")

        self.assert_refused(response, 400, saying="Content-Range")

    def test_every_step_of_a_multipart_upload_is_refused(self):
        key = self.object_key
        responses = {
            "UploadPart": self.cluster.request("PUT", key, b"part", query="partNumber=1&uploadId=x"),
            "CreateMultipartUpload": self.cluster.request("POST", key, b"part", query="uploads"),
            "CompleteMultipartUpload": self.cluster.request("POST", key, b"part", query="uploadId=x"),
            "AbortMultipartUpload": self.cluster.request("DELETE", key, query="uploadId=x"),
        }
        for operation, response in responses.items():
            with self.subTest(operation):
                self.assert_refused(response, 501, saying="multipart")
                self.assertIn(b"Send the object in one PUT", response.body)

    def test_a_put_of_an_s3_subresource_is_refused(self):
        for subresource in ("acl", "tagging", "retention", "legal-hold"):
            response = self.cluster.request("PUT", self.object_key, b"<xml/>", query=subresource)
            self.assert_refused(response, 501, saying="S3 subresources")

    def test_a_delete_of_an_s3_subresource_is_refused(self):
        self.expect(self.cluster.request("DELETE", self.object_key, query="tagging"), 501)

    def test_an_aws_chunked_body_is_refused(self):
        frames = b"4\r\npart\r\n0\r\n\r\n"
        cases = {
            "the only encoding": {"Content-Encoding": "aws-chunked"},
            "one of two encodings": {"Content-Encoding": "gzip, aws-chunked"},
            "implied by the hash": {"x-amz-content-sha256": "STREAMING-AWS4-HMAC-SHA256-PAYLOAD"},
        }
        for case, headers in cases.items():
            with self.subTest(case):
                response = self.cluster.request("PUT", self.object_key, frames, headers)
                self.assert_refused(response, 501, saying="aws-chunked")

    def test_the_refusal_comes_before_the_body(self):
        head = (f"PUT {quote(self.object_key)}?partNumber=1&uploadId=x HTTP/1.1\r\nHost: a\r\n"
                "Content-Length: 5000000\r\nExpect: 100-continue\r\n\r\n")

        with Raw(self.cluster.port) as connection:
            connection.send(head.encode())
            self.expect(connection.answer("PUT"), 501)

    def test_harmless_additions_of_s3_clients_are_accepted(self):
        key = self.key()
        headers = {"x-amz-content-sha256": "UNSIGNED-PAYLOAD"}

        self.expect(self.cluster.request("PUT", key, b"x", headers, query="x-id=PutObject"), 201)

        self.assertEqual(self.cluster.get(key).body, b"x")


if __name__ == "__main__":
    unittest.main()
