"""What the S3 endpoint says and logs when it refuses a request."""
from access import basic, file_with
from harness import Raw
from s3 import S3, S3Test, endpoint_of, text
from waiting import wait_for_log

ROOT = ("root", "the-secret-of-root")


class RefusalTest(S3Test):
    def setUp(self):
        accounts = file_with("%s %s admin\nanonymous - read /pub/\n" % ROOT)
        self.cluster = self.start_s3_store("--credentials", accounts, account=ROOT, volumes=1)
        self.anonymous, self.object_key = endpoint_of(self.cluster.master), self.bucket + "/k"
        for path, body in ((self.object_key, b"v"), ("/pub", None), ("/pub/a.png", b"<script>")):
            self.ok(self.s3.put(path, body))

    def test_overrides_need_a_signature(self):
        """An override is a response-* parameter, which replaces a header of the response."""
        for name in ("response-content-type", "response-content-disposition"):
            for headers in ({}, basic(":".join(ROOT))):
                response = self.anonymous.get("/pub/a.png", headers, **{name: "text/html"})
                self.assert_s3_error(response, 400, "InvalidRequest")
        response = self.ok(self.s3.get("/pub/a.png", expires=60, response_content_type="a/b"))
        self.assertEqual(response.headers["content-type"], "a/b")

    def test_an_override_is_never_dropped(self):
        """An override with a line break or of excessive length is refused instead of being ignored."""
        for value in ("attachment; filename=a\nb", "attachment; filename=" + "a" * 5000):
            self.assert_s3_error(self.s3.get(self.object_key, response_content_disposition=value), 400,
                                 "InvalidArgument")

    def test_a_private_acl_on_what_stays_public(self):
        """The credentials file makes /pub public, so the store refuses an ACL that would have no effect."""
        private = {"x-amz-acl": "private"}
        for path in ("/pub", "/pub/a.png"):
            self.assert_s3_error(self.s3.put(path, None, private, acl=""), 501, "NotImplemented")
        for path in (self.bucket, self.object_key):
            self.ok(self.s3.put(path, None, private, acl=""))

    def test_failed_condition_is_named(self):
        s3, key = self.s3, self.object_key
        for response, condition in (
            (s3.put(key, b"w", {"If-None-Match": "*"}), "If-None-Match"),
            (s3.delete(key, {"If-Match": '"0"'}), "If-Match"),
            (s3.get(key, {"If-Match": '"0"', "If-None-Match": '"1"'}), "If-Match"),
            (s3.copy(key, key + "2", {"x-amz-copy-source-if-match": '"0"'}), "x-amz-copy-source-If-Match")):
            self.assertEqual(text(self.expect(response, 412), "Condition"), condition)

    def test_deleting_settings_that_are_not_set(self):
        for name in ("policy", "tagging", "cors", "lifecycle"):
            self.expect(self.s3.delete(self.bucket, **{name: ""}), 204)
        self.expect(self.s3.delete(self.object_key, tagging=""), 204)
        self.assert_object(self.object_key, b"v")
        self.assert_s3_error(self.s3.delete(self.object_key + "2", tagging=""), 404, "NoSuchKey")

        # A deletion is refused if the credentials file or --cors would keep the setting in force.
        self.assert_s3_error(self.s3.delete("/pub", policy=""), 501, "NotImplemented")
        self.start_s3_store("--cors", "*", volumes=1)
        self.assert_s3_error(self.s3.delete(self.bucket, cors=""), 501, "NotImplemented")

    def test_advice_fits_the_cause(self):
        # Both ports name a signed header that is missing, or an added one that is not signed.
        head = self.s3.request_head("GET", self.object_key, None, {"accept-encoding": "gzip"})
        for port in (self.s3.port, self.cluster.port):
            for changed, name in ((b"", b"'accept-encoding' is missing"),
                                  (b"accept-encoding: gzip\r\nx-amz-te: 1\r\n", b"'x-amz-te' is not signed")):
                with Raw(port) as connection:
                    response = connection.send(head.replace(b"accept-encoding: gzip\r\n", changed)).answer()
                self.assertIn(name, self.expect(response, 403).body)

        # An unsigned request is told so, without advice that is meant for the larder command.
        self.start_s3_store("--credentials", file_with("%s %s admin\n" % ROOT), account=ROOT, volumes=1)
        unsigned = S3(self.s3.port)
        for response in (unsigned.get(self.bucket), self.anonymous.get(self.object_key)):
            self.assertIn("not signed", text(self.expect(response, 403), "Message"))
            self.assertNotIn(b"LARDER_", response.body)

    def test_refusals_are_logged_within_limits(self):
        wrong = endpoint_of(self.cluster.master, account=("root", "wrong"))
        ids = [wrong.get(self.object_key, expires=60).headers["x-amz-request-id"] for _ in range(200)]
        log = wait_for_log(self.cluster.master, f"request={ids[0]} ")
        self.assertIn("code=SignatureDoesNotMatch", log)
        # Fewer than half of the 200 refusals are logged, and the log has no parameter of the signature.
        self.assertLess(log.count("event=refused"), 100)
        self.assertNotIn("X-Amz-", log)
