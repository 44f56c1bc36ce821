"""A bucket policy can demand conditional writes, on both APIs.

The policy denies a write that lacks the required header, which gives 403. If the header is there but its
precondition fails, the write gets 412. assert_object() checks an object's content.
"""
import json

from access import file_with
from harness import fetch
from imported_users import policy, statement
from s3 import S3Test, endpoint_of, etag, text
from s3_stores import ANN, ROOT, basic

NEW_ONLY = {"If-None-Match": "*"}


class ConditionalWriteTest(S3Test):
    def demand(self, key, actions):
        """Starts a store with one object. Its policy denies the actions without the condition key `key`."""
        accounts = file_with("%s %s admin\n%s %s read,write\n" % (*ROOT, *ANN))
        self.cluster = self.start_s3_store("--credentials", accounts, account=ROOT, volumes=1)
        self.ann, self.object_key = endpoint_of(self.cluster.master, account=ANN), self.bucket + "/k"
        # ObjectCreationOperation exempts the earlier steps of a multipart upload.
        condition = {"Null": {key: "true"}, "BoolIfExists": {"s3:ObjectCreationOperation": "true"}}
        self.ok(self.s3.put(self.object_key, b"first"))
        denial = statement("Deny", actions, self.bucket[1:] + "/*", Principal="*", Condition=condition)
        self.expect(self.s3.put(self.bucket, json.dumps(policy(denial)).encode(), policy=""), 204)

    def native(self, method, key, headers, body=None):
        return fetch(method, self.cluster.url + key, body, {**basic(ANN), **headers})

    def upload_in_parts(self, key, headers):
        upload = text(self.ok(self.ann.post(key, uploads="")), "UploadId")
        self.ok(self.ann.put(key, b"second", uploadId=upload, partNumber=1))
        return self.ann.complete(key, upload, [b"second"], headers)

    def test_no_object_is_replaced(self):
        self.demand("s3:if-none-match", "PutObject")
        self.ok(self.ann.put(self.bucket + "/source", b"second", NEW_ONLY))
        writes = [lambda key, headers: self.ann.put(key, b"second", headers),
                  lambda key, headers: self.ann.copy(self.bucket + "/source", key, headers),
                  lambda key, headers: self.native("PUT", f"{key}?from={self.bucket}/source", headers, b""),
                  self.upload_in_parts]
        for number, write in enumerate(writes):
            self.expect(write(self.object_key, {}), 403)
            # Only "*" satisfies the policy, because another ETag would let the write replace the object.
            self.expect(write(self.object_key, {"If-None-Match": '"other"'}), 403)
            self.expect(write(self.object_key, NEW_ONLY), 412)
            self.expect(write(f"{self.object_key}{number}", NEW_ONLY), 200, 201)
            self.assert_object(f"{self.object_key}{number}", b"second")
        self.assert_object(self.object_key, b"first")

    def test_only_a_known_object_is_changed(self):
        self.demand("s3:if-match", "PutObject DeleteObject")
        for response in (self.ann.put(self.object_key, b"second"), self.ann.delete(self.object_key),
                         self.native("DELETE", self.object_key, {})):
            self.expect(response, 403)
        self.expect(self.ann.delete(self.object_key, {"If-Match": etag(b"other")}), 412)
        self.assert_object(self.object_key, b"first")
        self.ok(self.ann.put(self.object_key, b"second", {"If-Match": etag(b"first")}))
        self.expect(self.ann.delete(self.object_key, {"If-Match": etag(b"second")}), 204)
