"""A presigned URL of Signature Version 2 allows only what it was signed for.

A selector is a query parameter that chooses another operation, such as ?acl. An override is a parameter that
sets a header of the response. Each test has a bucket with object lock, and put_legal_hold() and put() act on its
`object_key`.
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

    def send(self, method, path, signed, sent, body=None):
        """Signs the query `signed`, and sends the query `sent`."""
        until = int(time.time()) + 3600
        text = "%s\n\n\n%d\n%s%s" % (method, until, path, "?" + signed if signed else "")
        signature = quote(b64(hmac.digest(ROOT[1].encode(), text.encode(), "sha1")), safe="")
        return fetch(method, "http://%s%s?AWSAccessKeyId=root&Expires=%d&Signature=%s&%s" % (
            self.s3.host, path, until, signature, sent), body)

    def test_a_selector_cannot_be_appended(self):
        self.ok(self.send("PUT", self.object_key, "", "", b"value"))
        self.ok(self.put_legal_hold("ON"))

        # A URL for an upload can change neither the legal hold nor the retention.
        off = b"<LegalHold><Status>OFF</Status></LegalHold>"
        self.assert_denied(self.send("PUT", self.object_key, "", "legal-hold", off))
        retention = "<Retention><Mode>COMPLIANCE</Mode><RetainUntilDate>%s</RetainUntilDate></Retention>"
        self.assert_denied(self.send("PUT", self.object_key, "", "retention", (retention % LATE).encode()))
        # The object has no retention mode or date, and still has its legal hold.
        self.assertEqual(self.lock_of(self.object_key), (None, None, "ON"))

        # No other selector can be appended either, but a signed selector works.
        for path, methods, selectors in (
                (self.object_key, "GET PUT", "acl tagging legal-hold retention"),
                (self.object_key, "GET", "attributes"),
                (self.bucket, "GET PUT DELETE", "policy publicAccessBlock ownershipControls"),
                (self.bucket, "GET", "policyStatus encryption")):
            for method in methods.split():
                for selector in selectors.split():
                    self.expect(self.send(method, path, "", selector), 403)
        self.ok(self.send("GET", self.object_key, "tagging", "tagging"))

    def test_a_parameter_cannot_be_hidden_in_an_override(self):
        old = self.put()
        self.ok(self.s3.put(self.object_key, b"newer"))
        signed = "response-content-disposition=inline&versionId=" + old
        self.assertEqual(self.ok(self.send("GET", self.object_key, signed, signed)).body, b"value")

        # Version 2 signs "&" and "%26" alike. Hiding versionId in the override would thus keep the signature
        # valid, and return the newer version.
        for hidden in ("%26versionId=", "%26versionId%3d"):
            self.expect(self.send("GET", self.object_key, signed, signed.replace("&versionId=", hidden)), 400)

        # An ordinary file name may still contain "&".
        for name in ("Q&A.txt", "terms&policy", "all&versions.txt"):
            signed = "response-content-disposition=attachment;filename=" + name
            response = self.ok(self.send("GET", self.object_key, signed, signed.replace("&", "%26")))
            self.assertEqual(response.headers["content-disposition"], "attachment;filename=" + name)
