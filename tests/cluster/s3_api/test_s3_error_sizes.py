"""An error about a size says what was sent and what is allowed."""
from client_keys import sse_c_headers
from s3 import S3Test, text


class Sizes(S3Test):
    def test_the_error_has_the_size_and_the_limit(self):
        self.start_s3_store("--max-value", "1000", volumes=1, subvolumes=1)
        put, key = self.s3.put, self.bucket + "/k"
        # The key has 1 + 2 * 600 bytes. The metadata counts its name "a" and its 4,000 bytes.
        for response, code, size_element, size, limit in (
                (put(key, bytes(1001)), "EntityTooLarge", "ProposedSize", "1001", "1000"),
                (put(key + "é" * 600, b"v"), "KeyTooLongError", "Size", "1201", "1024"),
                (put(key, b"v", {"x-amz-meta-a": "v" * 4000}), "MetadataTooLarge", "Size", "4001", "2048")):
            self.assert_s3_error(response, 400, code)
            self.assertEqual([text(response, name) for name in (size_element, "MaxSizeAllowed", "HostId")],
                             [size, limit, "larder"])

    def test_the_limit_applies_to_the_plain_text(self):
        """Encryption makes an object larger, which must not count towards --max-value."""
        self.start_s3_store("--max-value", "1000", "--client-keys", volumes=1, subvolumes=1)
        # sse_c_headers() returns the headers of an SSE-C key, with which the store encrypts the object.
        key, chunked = self.bucket + "/k", {**sse_c_headers(), "Transfer-Encoding": "chunked"}
        for size, status in (1000, 200), (1001, 400):
            self.expect(self.s3.put(key, bytes(size), sse_c_headers()), status)
            self.expect(self.s3.put(key, b"%x\r\n%s\r\n0\r\n\r\n" % (size, bytes(size)), chunked), status)
            self.assertEqual(self.s3.get(key, sse_c_headers()).body, bytes(1000))
