"""A request that larder cannot carry out is refused before its body, and changes nothing."""
import os
import unittest

from harness import ClusterTest, Raw, curl, quote


class UnsupportedTest(ClusterTest):
    """Each test aims at one object, and tearDown() checks that it is unchanged."""

    OPTIONS = {"volumes": 1, "master_options": ["--overwrite"]}

    def setUp(self):
        self.object_key = self.key()
        self.expect(self.cluster.put(self.object_key, "the whole value"), 201)

    def tearDown(self):
        self.assertEqual(self.cluster.get(self.object_key).body, b"the whole value")

    def refused(self, answer, status, *words):
        self.expect(answer, status)
        for word in words:
            self.assertIn(word, answer.body)

    def test_resumed_upload(self):
        cluster = self.cluster
        path = cluster.path("upload")
        with open(path, "wb") as file:
            file.write(os.urandom(3000))

        # `curl -C 2000` sends this header, except in the latest releases, which refuse that option.
        resumed = curl("-H", "Content-Range: bytes 2000-4999/5000", "-T", path,
                       cluster.key_url(self.object_key))
        self.refused(resumed, 400, b"entire object", b"-C")
        self.refused(cluster.put(self.object_key, "part", Content_Range="bytes 0-3/15"), 400,
                     b"Content-Range")

    def test_multipart_uploads(self):
        cluster = self.cluster
        for method, query in (("PUT", "partNumber=1&uploadId=x"), ("POST", "uploads"),
                              ("POST", "uploadId=x"), ("DELETE", "uploadId=x")):
            answer = cluster.request(method, self.object_key, None if method == "DELETE" else b"part", {},
                                     query)
            self.refused(answer, 501, b"multipart", b"Send the object in one PUT")

    def test_s3_subresources(self):
        for query in ("acl", "tagging", "retention", "legal-hold"):
            self.refused(self.cluster.request("PUT", self.object_key, b"<xml/>", {}, query), 501,
                         b"S3 subresources")
        self.refused(self.cluster.request("DELETE", self.object_key, query="tagging"), 501)

    def test_aws_chunked_bodies(self):
        cluster = self.cluster
        frames = b"4\r\npart\r\n0\r\n\r\n"
        for fields in ({"Content_Encoding": "aws-chunked"}, {"Content_Encoding": "gzip, aws-chunked"},
                       {"x_amz_content_sha256": "STREAMING-AWS4-HMAC-SHA256-PAYLOAD"}):
            self.refused(cluster.put(self.object_key, frames, **fields), 501, b"aws-chunked")

    def test_before_the_body(self):
        with Raw(self.cluster.port) as connection:
            connection.send(("PUT %s?partNumber=1&uploadId=x HTTP/1.1\r\nHost: a\r\n"
                             "Content-Length: 5000000\r\nExpect: 100-continue\r\n\r\n"
                             % quote(self.object_key)).encode())
            self.expect(connection.answer("PUT"), 501)

    def test_harmless_additions_of_s3_clients_are_accepted(self):
        cluster, key = self.cluster, self.key()
        self.expect(cluster.request("PUT", key, b"x", {"x-amz-content-sha256": "UNSIGNED-PAYLOAD"},
                                    "x-id=PutObject"), 201)
        self.assertEqual(cluster.get(key).body, b"x")


if __name__ == "__main__":
    unittest.main()
