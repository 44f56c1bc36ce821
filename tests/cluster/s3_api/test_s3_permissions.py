"""Permissions at the S3 endpoint, with a single master and with a cluster.

credentials() defines three access keys: ROOT is an admin, ANN may read and write under /home/ann/, and READER
may read everything. With `expires`, a request is presigned, and `skew` shifts the client's clock by that many
seconds.
"""
from masters import MastersTest
from s3 import PART, S3Test, delete_document, endpoint_of, etag, text, texts
from s3_stores import ANN, READER, ROOT, S3Masters, credentials
from waiting import wait_for


class RightsTest(S3Test):
    def test_a_missing_wrong_or_expired_signature_neither_reads_nor_deletes(self):
        options = [*credentials(self), "--s3-domain", "s3.example"]
        cluster = self.start_s3_store(*options, account=ROOT, volumes=1)
        key = self.bucket + "/a +ä//../b"
        self.ok(self.s3.put(key, b"v", expires=600))

        def assert_refused(code, account, skew=0, expires=None):
            client = endpoint_of(cluster.master, account=account, skew=skew)
            self.assert_s3_error(client.get(key, expires=expires), 403, code)
            self.assert_s3_error(client.delete(key, expires=expires), 403, code)

        longest_validity = 7 * 86400
        assert_refused("AccessDenied", account=None)
        assert_refused("SignatureDoesNotMatch", account=("root", "wrong"))
        assert_refused("SignatureDoesNotMatch", account=("root", "wrong"), expires=600)
        assert_refused("InvalidAccessKeyId", account=("nobody", ROOT[1]))
        assert_refused("RequestTimeTooSkewed", account=ROOT, skew=-2000)
        assert_refused("AccessDenied", account=ROOT, skew=-100, expires=60)
        assert_refused("AccessDenied", account=ROOT, expires=longest_validity + 1)
        self.assert_object(key, b"v")

        # A valid signature also works with the bucket in the host name.
        hosted = endpoint_of(cluster.master, account=ROOT, host=self.bucket[1:] + ".s3.example")
        self.ok(hosted.get("/"))

    def assert_denied(self, response):
        self.assert_s3_error(response, 403, "AccessDenied")

    def test_prefixes(self):
        """An access key with a prefix reaches only the keys that begin with it."""
        cluster = self.start_s3_store(*credentials(self), account=ROOT, volumes=1)
        ann = endpoint_of(cluster.master, account=ANN)
        reader = endpoint_of(cluster.master, account=READER)
        anns_key = "/home/ann/k"
        bobs_key = "/home/bob/k"

        # Ann cannot create the bucket, but can work in her folder once the bucket exists.
        self.assert_denied(ann.put("/home"))
        self.ok(self.s3.put("/home"))
        self.ok(self.s3.put(bobs_key, b"his"))
        self.ok(ann.put("/home"))
        self.ok(ann.put(anns_key, b"hers"))
        self.ok(ann.get("/home", prefix="ann/"))
        self.ok(reader.get(bobs_key))

        # She cannot reach an object outside her folder.
        self.assert_denied(ann.get(bobs_key))
        self.assert_denied(ann.get(bobs_key, attributes=""))
        self.assert_denied(ann.get(bobs_key, acl=""))
        self.assert_denied(ann.put(bobs_key, b""))
        self.assert_denied(ann.delete(bobs_key))
        self.assert_denied(ann.copy(bobs_key, anns_key))
        self.assert_denied(ann.copy(anns_key, bobs_key))

        # Multipart uploads do not get her there either.
        his_upload = self.begin_multipart(bobs_key, [b"v"])
        her_upload = self.begin_multipart(anns_key)
        self.assert_denied(ann.copy(bobs_key, anns_key, uploadId=her_upload, partNumber=1))
        self.assert_denied(ann.get(bobs_key, uploadId=his_upload))
        self.assert_denied(ann.complete(bobs_key, his_upload, [b"v"]))
        self.assert_denied(ann.delete(bobs_key, uploadId=his_upload))

        # She can neither delete the bucket nor list more than her folder.
        self.assert_denied(ann.delete("/home"))
        self.assert_denied(ann.get(self.bucket))
        self.assert_denied(ann.get("/home"))
        self.assert_denied(ann.get("/home", prefix="ann"))
        self.assert_denied(ann.get("/home", uploads=""))
        self.assert_denied(ann.get("/home", versions=""))

        # A reader cannot write.
        self.assert_denied(reader.put(bobs_key, b""))
        self.assert_denied(reader.post(bobs_key, uploads=""))
        self.assert_denied(reader.put("/new"))

        # ".." does not leave the folder, and listings show only what she may read.
        self.assert_s3_error(ann.get("/home/ann/../bob/k"), 404, "NoSuchKey")
        self.assertEqual(texts(ann.get("/"), "Buckets/Bucket/Name"), ["home"])
        self.assertEqual(texts(ann.get("/home", prefix="ann/", marker="b"), "Contents"), [])

        # DeleteObjects checks each key.
        response = ann.post("/home", delete_document(["bob/k", "ann/k"]), delete="")
        self.assertEqual(texts(response, "Deleted/Key"), ["ann/k"])
        self.assertEqual(texts(response, "Error/Key"), ["bob/k"])
        self.assertEqual(texts(response, "Error/Code"), ["AccessDenied"])
        self.assert_object(bobs_key, b"his")

    def test_s3_obeys_no_overwrite_protect_and_max_value(self):
        cluster = self.start_s3_store("--no-overwrite", "--protect", "--max-value", "1000", volumes=1)
        s3 = self.s3
        key = self.bucket + "/k"

        # This upload begins before the object exists. Replacing one of its parts is not an overwrite.
        upload = self.begin_multipart(key, [b"first"])
        self.ok(s3.put(key, b"w", uploadId=upload, partNumber=1))
        self.put_in_parts(key, [b"v"])

        # S3 can neither overwrite nor delete the object, and cannot exceed --max-value.
        self.assert_denied(s3.put(key, b"w"))
        self.assert_denied(s3.post(key, uploads=""))
        self.assert_denied(s3.delete(key))
        self.assert_denied(s3.complete(key, upload, [b"w"]))
        response = s3.post(self.bucket, delete_document(["k"]), delete="")
        self.assertEqual(text(response, "Error/Code"), "AccessDenied")
        self.assert_s3_error(s3.put(key + "2", bytes(1001)), 400, "EntityTooLarge")
        self.assert_object(key, b"v")

        # An upload can still be aborted. The native UNLINK is a soft delete, which --protect allows. An
        # unlinked object does not keep its bucket from being deleted.
        self.expect(s3.delete(key, uploadId=upload), 204)
        self.wait_no_uploads(cluster)
        self.soon(lambda: cluster.request("UNLINK", key), 204)
        self.assert_s3_error(s3.get(key), 404, "NoSuchKey")
        self.expect(s3.delete(self.bucket), 204)


class SeveralMastersTest(S3Test, MastersTest):
    cluster_class = S3Masters

    def test_the_leader_and_the_follower_accept_and_refuse_the_same_writes(self):
        cluster = self.new_masters(masters=2, volumes=1, master_options=credentials(self))
        most_headers = {"x-amz-meta-%02d" % number: "v" * (number % 9) for number in range(64)}
        for master in cluster.masters:
            self.use_new_bucket(master, account=ROOT)
            s3 = self.s3
            key = self.bucket + "/a +ä//../b"

            # Objects of any size are stored with the largest number of headers, and invalid writes are
            # refused.
            for value in (b"", b"v", PART):
                response = self.ok(s3.put(key, value, most_headers))
                self.assertEqual(response.headers["etag"], etag(value))
                self.assert_object(key, value, most_headers)
            self.assert_s3_error(s3.put(key, PART, {"If-None-Match": "*"}), 412, "PreconditionFailed")
            self.assert_s3_error(s3.put(key), 411, "MissingContentLength")
            self.assert_s3_error(endpoint_of(master, account=READER).put(key, b""), 403, "AccessDenied")
            with s3.begin("PUT", "/nowhere/k", PART, {"Expect": "100-continue"}) as connection:
                response = connection.answer()
                if response.status == 100:  # An interim response may precede the refusal.
                    response = connection.answer()
                self.assert_s3_error(response, 404, "NoSuchBucket")

            # An abandoned upload does not block the key, and the other kinds of write work too.
            self.put_all_but_last_byte(key, PART).close()
            self.ok(s3.put(key, b"1\r\nv\r\n0\r\n\r\n", {"Transfer-Encoding": "chunked"},
                           expires=600))
            self.ok(s3.copy(key, self.bucket + "/copy"))
            self.assert_object(self.bucket + "/copy", b"v")
            response = s3.post(self.bucket, delete_document(["copy"]), delete="")
            self.assertEqual(texts(response, "Deleted/Key"), ["copy"])
            self.put_in_parts(key, [b"joined"])
            self.expect(s3.delete(key), 204)

        # An upload can be completed after the first master has stopped. `s3` is a client of the second.
        upload = self.begin_multipart(key, [b"goes on"])
        cluster.masters[0].stop()

        def completes():
            response = s3.complete(key, upload, [b"goes on"])
            return self.expect(response, 200, 503).status == 200

        wait_for("the other master completes the upload", completes, every=0.1)
        self.assert_object(key, b"goes on")
