"""A bucket policy can demand conditional writes, on both APIs.

The policy denies a write that lacks the required header, which gives 403. If the header is there but its
precondition fails, the write gets 412.
"""
import json

from access import file_with
from harness import fetch
from imported_users import policy, statement
from s3 import S3Test, endpoint_of, etag, text
from s3_stores import ANN, ROOT, basic

NEW_ONLY = {"If-None-Match": "*"}


class ConditionalWriteTest(S3Test):
    """The bucket has the object `self.object_key`, whose content is "first". `self.ann` may write."""

    def setUp(self):
        accounts = file_with("%s %s admin\n%s %s read,write\n" % (*ROOT, *ANN))
        self.store = self.start_s3_store("--credentials", accounts, account=ROOT, volumes=1)
        self.ann = endpoint_of(self.store.master, account=ANN)
        self.object_key = self.bucket + "/k"
        self.ok(self.s3.put(self.object_key, b"first"))

    def deny(self, actions, *, without):
        """Sets a policy that denies the actions to requests that lack the condition key `without`."""
        # ObjectCreationOperation exempts the earlier steps of a multipart upload.
        condition = {"Null": {without: "true"}, "BoolIfExists": {"s3:ObjectCreationOperation": "true"}}
        objects = self.bucket.removeprefix("/") + "/*"
        denial = statement("Deny", actions, objects, Principal="*", Condition=condition)
        self.expect(self.s3.put(self.bucket, json.dumps(policy(denial)).encode(), policy=""), 204)

    # In each of these four ways, ann stores the content "second".

    def upload(self, key, headers):
        return self.ann.put(key, b"second", headers)

    def copy(self, key, headers):
        return self.ann.copy(self.bucket + "/source", key, headers)

    def native_copy(self, key, headers):
        return fetch("PUT", f"{self.store.url}{key}?from={self.bucket}/source", b"", basic(ANN) | headers)

    def multipart_upload(self, key, headers):
        creation = self.ok(self.ann.post(key, uploads=""))
        upload = text(creation, "UploadId")
        self.ok(self.ann.put(key, b"second", uploadId=upload, partNumber=1))
        return self.ann.complete(key, upload, [b"second"], headers)

    def test_a_policy_that_demands_if_none_match_lets_no_object_be_replaced(self):
        self.deny("PutObject", without="s3:if-none-match")
        self.ok(self.ann.put(self.bucket + "/source", b"second", NEW_ONLY))

        for write in self.upload, self.copy, self.native_copy, self.multipart_upload:
            with self.subTest(write.__name__):
                self.expect(write(self.object_key, headers={}), 403)
                # Only "*" satisfies the policy, because another ETag would let the write replace the object.
                self.expect(write(self.object_key, headers={"If-None-Match": '"other"'}), 403)
                self.expect(write(self.object_key, headers=NEW_ONLY), 412)
                self.assert_object(self.object_key, b"first")

                new_key = f"{self.bucket}/{write.__name__}"
                self.expect(write(new_key, headers=NEW_ONLY), 200, 201)
                self.assert_object(new_key, b"second")

    def test_a_policy_that_demands_if_match_lets_only_a_known_object_be_changed(self):
        self.deny("PutObject DeleteObject", without="s3:if-match")

        # Without the header, or with a wrong ETag, nothing changes.
        self.expect(self.ann.put(self.object_key, b"second"), 403)
        self.expect(self.ann.delete(self.object_key), 403)
        self.expect(fetch("DELETE", self.store.url + self.object_key, headers=basic(ANN)), 403)
        self.expect(self.ann.delete(self.object_key, {"If-Match": etag(b"other")}), 412)
        self.assert_object(self.object_key, b"first")

        # With the right ETag, the object can be replaced and deleted.
        self.ok(self.ann.put(self.object_key, b"second", {"If-Match": etag(b"first")}))
        self.expect(self.ann.delete(self.object_key, {"If-Match": etag(b"second")}), 204)
