"""An error about a size says what was sent and what is allowed."""
from client_keys import sse_c_headers
from s3 import S3Test, text


class Sizes(S3Test):
    def assert_too_large(self, response, code, size_element, size, limit):
        self.assert_s3_error(response, 400, code)
        self.assertEqual(text(response, size_element), str(size))
        self.assertEqual(text(response, "MaxSizeAllowed"), str(limit))
        self.assertEqual(text(response, "HostId"), "larder")

    def test_the_error_has_the_size_and_the_limit(self):
        self.start_s3_store("--max-value", "1000", volumes=1, subvolumes=1)
        key = self.bucket + "/k"

        response = self.s3.put(key, bytes(1001))
        self.assert_too_large(response, "EntityTooLarge", "ProposedSize", size=1001, limit=1000)

        upload = text(self.s3.post(key, uploads=""), "UploadId")
        response = self.s3.put(key, bytes(1001), uploadId=upload, partNumber="1")
        self.assert_too_large(response, "EntityTooLarge", "ProposedSize", size=1001, limit=1000)

        response = self.s3.put(key + "é" * 600, b"v")  # Each "é" has two bytes.
        self.assert_too_large(response, "KeyTooLongError", "Size", size=len("k") + 2 * 600, limit=1024)

        response = self.s3.put(key, b"v", {"x-amz-meta-a": "v" * 4000})
        self.assert_too_large(response, "MetadataTooLarge", "Size", size=len("a") + 4000, limit=2048)

    def test_the_limit_applies_to_the_plain_text(self):
        """Encryption makes an object larger, which must not count towards --max-value."""
        self.start_s3_store("--max-value", "1000", "--client-keys", volumes=1, subvolumes=1)
        key = self.bucket + "/k"
        chunked = {**sse_c_headers(), "Transfer-Encoding": "chunked"}

        for size, status in (1000, 200), (1001, 400):
            self.expect(self.s3.put(key, bytes(size), sse_c_headers()), status)
            in_one_chunk = b"%x\r\n%s\r\n0\r\n\r\n" % (size, bytes(size))
            self.expect(self.s3.put(key, in_one_chunk, chunked), status)
            self.assertEqual(self.s3.get(key, sse_c_headers()).body, bytes(1000))
