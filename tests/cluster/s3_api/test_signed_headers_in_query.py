"""A presigned URL may sign a header whose value is only in its query, as AWS's JavaScript SDK v2 does."""
import json
import re

from harness import Raw
from s3 import S3, S3Test
from s3_stores import ANN, ROOT, credentials

HEADERS = {"x-amz-acl": "public-read", "x-amz-meta-owner": "Ann B+C"}
ENABLE_ACLS = (b"<OwnershipControls><Rule><ObjectOwnership>ObjectWriter</ObjectOwnership></Rule>"
               b"</OwnershipControls>")


class QueryTest(S3Test):
    def setUp(self):
        self.start_s3_store(*credentials(self), account=ROOT, volumes=1)

    def presigned(self, client, key, headers):
        """Returns the head of a PUT that signs the headers, but has their values only in its query."""
        head = client.request_head("PUT", key, b"", headers, expires=600, **headers)
        return re.sub(rb"(?m)^x-amz-.*\n", b"", head)

    def send(self, head):
        with Raw(self.s3.port, timeout=60) as connection:
            return connection.send(head).answer("PUT")

    def test_the_values_take_effect_and_cannot_be_changed(self):
        key = self.bucket + "/k"
        self.ok(self.s3.put(self.bucket, ENABLE_ACLS, ownershipControls=""))
        head = self.presigned(self.s3, key, HEADERS)

        # Each forgery replaces some text of the head with another, and must fail.
        forgeries = {
            "a changed value": (b"=public-read", b"=private"),
            "a removed parameter": (b"&x-amz-acl=public-read", b""),
            "an escaped name": (b"&x-amz-acl=", b"&x-amz-%61cl="),
            "a name in another case": (b"&x-amz-acl=", b"&X-Amz-Acl="),
            "a repeated parameter": (b"?", b"?x-amz-acl=private&"),
            "an added parameter": (b"?", b"?x-amz-meta-more=1&"),
            "a header with another value": (b"\r\n\r\n", b"\r\nx-amz-acl: private\r\n\r\n"),
            "an empty header": (b"\r\n\r\n", b"\r\nx-amz-acl:\r\n\r\n"),
            "an added header": (b"\r\n\r\n", b"\r\nx-amz-meta-more: 1\r\n\r\n"),
        }
        for case, (old, new) in forgeries.items():
            with self.subTest(case):
                self.assertIn(old, head)
                self.expect(self.send(head.replace(old, new)), 400, 403)
        self.expect(self.s3.get(key), 404)

        # The original request sets the metadata and makes the object public.
        self.ok(self.send(head))
        self.assert_object(key, b"", {"x-amz-meta-owner": "Ann B+C"})
        self.ok(S3(self.s3.port).get(key))

    def test_permissions_and_conditions_apply(self):
        ann = S3(self.s3.port, ANN)
        self.ok(self.s3.put("/home"))
        self.ok(self.s3.put(self.bucket + "/secret", b"secret"))
        deny = {"Effect": "Deny", "Principal": "*", "Action": "s3:PutObject",
                "Resource": "arn:aws:s3:::home/*",
                "Condition": {"StringEquals": {"s3:x-amz-acl": "bucket-owner-full-control"}}}
        self.expect(self.s3.put("/home", json.dumps({"Statement": [deny]}).encode(), policy=""), 204)

        # The policy denies this ACL, and Ann may not read the source, because she has only /home/ann/.
        for headers in ({"x-amz-acl": "bucket-owner-full-control"},
                        {"x-amz-copy-source": self.bucket + "/secret"}):
            head = self.presigned(ann, "/home/ann/k", headers)
            self.assert_s3_error(self.send(head), 403, "AccessDenied")
        self.expect(self.s3.get("/home/ann/k"), 404)

        head = self.presigned(ann, "/home/ann/k", {"x-amz-acl": "private"})
        self.ok(self.send(head))
