"""A presigned URL of Signature Version 2 allows only what it was signed for.

A selector is a query parameter that chooses another operation, such as ?acl. An override is a parameter that
sets a header of the response. Each test has a bucket with object lock. put() and put_legal_hold() act on
`self.object_key` in that bucket.
"""
import hmac
import time
from urllib.parse import quote

from access import file_with
from harness import fetch
from locks import LATE, LockTest
from s3 import b64

ROOT = ("root", "the-secret-of-root")


class PresignedTest(LockTest):
    def setUp(self):
        self.start_s3_store("--credentials", file_with("%s %s admin\n" % ROOT), account=ROOT, volumes=1)

    def send(self, method, path, *, signed, sent, body=None):
        """Presigns a URL for the query `signed`, but sends it with the query `sent`."""
        access_key, secret_key = ROOT
        expires = int(time.time()) + 3600
        resource = f"{path}?{signed}" if signed else path
        string_to_sign = f"{method}\n\n\n{expires}\n{resource}"
        signature = quote(b64(hmac.digest(secret_key.encode(), string_to_sign.encode(), "sha1")), safe="")

        query = f"AWSAccessKeyId={access_key}&Expires={expires}&Signature={signature}&{sent}"
        return fetch(method, f"http://{self.s3.host}{path}?{query}", body)

    def test_a_url_for_an_upload_changes_neither_legal_hold_nor_retention(self):
        self.ok(self.send("PUT", self.object_key, signed="", sent="", body=b"value"))
        self.ok(self.put_legal_hold("ON"))
        hold_off = b"<LegalHold><Status>OFF</Status></LegalHold>"
        retention = (f"<Retention><Mode>COMPLIANCE</Mode><RetainUntilDate>{LATE}</RetainUntilDate>"
                     "</Retention>").encode()

        self.assert_denied(self.send("PUT", self.object_key, signed="", sent="legal-hold", body=hold_off))
        self.assert_denied(self.send("PUT", self.object_key, signed="", sent="retention", body=retention))

        retention_mode, retention_date, legal_hold = self.lock_of(self.object_key)
        self.assertIsNone(retention_mode)
        self.assertIsNone(retention_date)
        self.assertEqual(legal_hold, "ON")

    def test_a_selector_works_only_if_it_is_signed(self):
        self.put()

        def check_unsigned(path, *, methods, selectors):
            for method in methods:
                for selector in selectors:
                    self.expect(self.send(method, path, signed="", sent=selector), 403)

        check_unsigned(self.object_key, methods=["GET", "PUT"],
                       selectors=["acl", "tagging", "legal-hold", "retention"])
        check_unsigned(self.object_key, methods=["GET"], selectors=["attributes"])
        check_unsigned(self.bucket, methods=["GET", "PUT", "DELETE"],
                       selectors=["policy", "publicAccessBlock", "ownershipControls"])
        check_unsigned(self.bucket, methods=["GET"], selectors=["policyStatus", "encryption"])
        self.ok(self.send("GET", self.object_key, signed="tagging", sent="tagging"))

    def test_a_parameter_cannot_be_hidden_in_an_override(self):
        old_version = self.put()  # Its content is b"value".
        self.ok(self.s3.put(self.object_key, b"newer"))
        query = "response-content-disposition=inline&versionId=" + old_version
        response = self.ok(self.send("GET", self.object_key, signed=query, sent=query))
        self.assertEqual(response.body, b"value")

        # Version 2 signs "&" and "%26" alike. Hiding versionId in the override would thus keep the signature
        # valid, and return the newer version.
        for hidden in ("%26versionId=", "%26versionId%3d"):
            altered = query.replace("&versionId=", hidden)
            self.expect(self.send("GET", self.object_key, signed=query, sent=altered), 400)

    def test_a_file_name_in_an_override_may_contain_an_ampersand(self):
        self.put()

        for name in ("Q&A.txt", "terms&policy", "all&versions.txt"):
            query = "response-content-disposition=attachment;filename=" + name
            response = self.send("GET", self.object_key, signed=query, sent=query.replace("&", "%26"))
            self.ok(response)
            self.assertEqual(response.headers["content-disposition"], "attachment;filename=" + name)
