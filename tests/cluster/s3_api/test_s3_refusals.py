"""What the S3 endpoint says and logs when it refuses a request."""
from access import basic, file_with
from harness import Raw
from s3 import S3, S3Test, endpoint_of, text
from waiting import wait_for_log

ROOT = ("root", "the-secret-of-root")


class RefusalTest(S3Test):
    def setUp(self):
        """Starts a store with a private `object_key` and a public /pub/a.png. `s3` signs as ROOT."""
        accounts = file_with("%s %s admin\nanonymous - read /pub/\n" % ROOT)
        self.cluster = self.start_s3_store("--credentials", accounts, account=ROOT, volumes=1)
        self.anonymous = endpoint_of(self.cluster.master)
        self.object_key = self.bucket + "/k"
        self.ok(self.s3.put(self.object_key, b"v"))
        self.ok(self.s3.put("/pub"))
        self.ok(self.s3.put("/pub/a.png", b"<script>"))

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

    def test_a_private_acl_is_refused_if_the_path_would_stay_public(self):
        """The credentials file makes /pub public, so the store refuses an ACL that would have no effect."""
        private = {"x-amz-acl": "private"}
        for path in ("/pub", "/pub/a.png"):
            self.assert_s3_error(self.s3.put(path, None, private, acl=""), 501, "NotImplemented")
        for path in (self.bucket, self.object_key):
            self.ok(self.s3.put(path, None, private, acl=""))

    def test_the_failed_condition_is_named(self):
        def assert_names(response, condition):
            self.expect(response, 412)
            self.assertEqual(text(response, "Condition"), condition)

        key = self.object_key
        assert_names(self.s3.put(key, b"w", {"If-None-Match": "*"}), "If-None-Match")
        assert_names(self.s3.delete(key, {"If-Match": '"0"'}), "If-Match")
        assert_names(self.s3.get(key, {"If-Match": '"0"', "If-None-Match": '"1"'}), "If-Match")
        assert_names(self.s3.copy(key, key + "2", {"x-amz-copy-source-if-match": '"0"'}),
                     "x-amz-copy-source-If-Match")

    def test_deleting_a_setting_that_is_not_set_succeeds(self):
        for name in ("policy", "tagging", "cors", "lifecycle"):
            self.expect(self.s3.delete(self.bucket, **{name: ""}), 204)
        self.expect(self.s3.delete(self.object_key, tagging=""), 204)

        self.assert_object(self.object_key, b"v")

    def test_deleting_the_tags_of_a_missing_object_fails(self):
        self.assert_s3_error(self.s3.delete(self.object_key + "2", tagging=""), 404, "NoSuchKey")

    def test_deleting_a_policy_is_refused_if_the_credentials_file_keeps_the_bucket_public(self):
        self.assert_s3_error(self.s3.delete("/pub", policy=""), 501, "NotImplemented")

    def test_deleting_cors_rules_is_refused_if_the_option_keeps_cors_in_force(self):
        self.start_s3_store("--cors", "*", volumes=1)  # `s3` and `bucket` now belong to this second store.

        self.assert_s3_error(self.s3.delete(self.bucket, cors=""), 501, "NotImplemented")

    def test_both_ports_name_a_header_that_breaks_the_signature(self):
        def send(port, head):
            with Raw(port) as connection:
                connection.send(head)
                return self.expect(connection.answer(), 403)

        head = self.s3.request_head("GET", self.object_key, fields={"accept-encoding": "gzip"})
        signed_line = b"accept-encoding: gzip\r\n"
        with_missing_header = head.replace(signed_line, b"")
        with_added_header = head.replace(signed_line, signed_line + b"x-amz-te: 1\r\n")

        for port in (self.s3.port, self.cluster.port):
            self.assertIn(b"'accept-encoding' is missing", send(port, with_missing_header).body)
            self.assertIn(b"'x-amz-te' is not signed", send(port, with_added_header).body)

    def test_an_unsigned_request_is_told_so_without_advice_for_the_larder_command(self):
        # Unlike the store of `anonymous`, this second store has no anonymous access at all.
        self.start_s3_store("--credentials", file_with("%s %s admin\n" % ROOT), account=ROOT, volumes=1)
        unsigned = S3(self.s3.port)
        for response in (unsigned.get(self.bucket), self.anonymous.get(self.object_key)):
            self.expect(response, 403)
            self.assertIn("not signed", text(response, "Message"))
            self.assertNotIn(b"LARDER_", response.body)

    def test_refusals_are_logged_within_limits(self):
        wrong = endpoint_of(self.cluster.master, account=("root", "wrong"))
        responses = [wrong.get(self.object_key, expires=60) for _ in range(200)]

        first_id = responses[0].headers["x-amz-request-id"]
        log = wait_for_log(self.cluster.master, f"request={first_id} ")
        self.assertIn("code=SignatureDoesNotMatch", log)
        # Fewer than half of the 200 refusals are logged, and the log has no parameter of the signature.
        self.assertLess(log.count("event=refused"), 100)
        self.assertNotIn("X-Amz-", log)
