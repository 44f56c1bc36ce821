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
    def test_signatures(self):
        cluster = self.start_s3_store(*credentials(self), "--s3-domain", "s3.example", account=ROOT, volumes=1)
        key = self.bucket + "/a +ä//../b"
        self.ok(self.s3.put(key, b"v", expires=600))

        # A missing, wrong or expired signature neither reads nor deletes the object.
        for options, expires, code in (
                ({}, None, "AccessDenied"),
                ({"account": ("root", "wrong")}, None, "SignatureDoesNotMatch"),
                ({"account": ("root", "wrong")}, 600, "SignatureDoesNotMatch"),
                ({"account": ("nobody", ROOT[1])}, None, "InvalidAccessKeyId"),
                ({"account": ROOT, "skew": -2000}, None, "RequestTimeTooSkewed"),
                ({"account": ROOT, "skew": -100}, 60, "AccessDenied"),
                ({"account": ROOT}, 604801, "AccessDenied")):  # A URL may be valid for at most seven days.
            for method in ("GET", "DELETE"):
                response = endpoint_of(cluster.master, **options).request(method, key, expires=expires)
                self.assert_s3_error(response, 403, code)
        self.assert_object(key, b"v")

        # A signature also works with the bucket in the host name.
        self.ok(endpoint_of(cluster.master, account=ROOT, host=self.bucket[1:] + ".s3.example").get("/"))

    def test_prefixes(self):
        cluster = self.start_s3_store(*credentials(self), account=ROOT, volumes=1)
        ann, reader = endpoint_of(cluster.master, account=ANN), endpoint_of(cluster.master, account=READER)
        hers, his = "/home/ann/k", "/home/bob/k"

        # Ann cannot create the bucket, but can work in her folder once the bucket exists.
        self.assert_s3_error(ann.put("/home"), 403, "AccessDenied")
        for response in (self.s3.put("/home"), self.s3.put(his, b"his"), ann.put("/home"),
                         ann.put(hers, b"hers"), ann.get("/home", prefix="ann/"), reader.get(his)):
            self.ok(response)

        # No operation reaches beyond her folder, and a reader cannot write.
        upload = self.begin_multipart(his, [b"v"])
        for response in (
                ann.get(his), ann.get(his, attributes=""), ann.get(his, acl=""), ann.put(his, b""),
                ann.delete(his), ann.copy(his, hers), ann.copy(hers, his), ann.delete("/home"),
                ann.copy(his, hers, uploadId=self.begin_multipart(hers), partNumber=1), ann.get(self.bucket),
                ann.get("/home"), ann.get("/home", prefix="ann"), ann.get("/home", uploads=""),
                ann.get("/home", versions=""), ann.get(his, uploadId=upload),
                ann.complete(his, upload, [b"v"]), ann.delete(his, uploadId=upload),
                reader.put(his, b""), reader.post(his, uploads=""), reader.put("/new")):
            self.assert_s3_error(response, 403, "AccessDenied")

        # ".." does not leave the folder, and listings show only what she may read.
        self.assert_s3_error(ann.get("/home/ann/../bob/k"), 404, "NoSuchKey")
        self.assertEqual(texts(ann.get("/"), "Buckets/Bucket/Name"), ["home"])
        self.assertEqual(texts(ann.get("/home", prefix="ann/", marker="b"), "Contents"), [])

        # DeleteObjects checks each key.
        response = ann.post("/home", delete_document(["bob/k", "ann/k"]), delete="")
        self.assertEqual([texts(response, element) for element in ("Deleted/Key", "Error/Key", "Error/Code")],
                         [["ann/k"], ["bob/k"], ["AccessDenied"]])
        self.assert_object(his, b"his")

    def test_options_that_forbid(self):
        cluster = self.start_s3_store("--no-overwrite", "--protect", "--max-value", "1000", volumes=1)
        s3, key = self.s3, self.bucket + "/k"
        # This upload begins before the object exists. Replacing one of its parts is not an overwrite.
        upload = self.begin_multipart(key, [b"first"])
        self.ok(s3.put(key, b"w", uploadId=upload, partNumber=1))
        self.put_in_parts(key, [b"v"])

        # S3 can neither overwrite nor delete the object, and cannot exceed --max-value.
        for response in (s3.put(key, b"w"), s3.post(key, uploads=""), s3.delete(key),
                         s3.complete(key, upload, [b"w"])):
            self.assert_s3_error(response, 403, "AccessDenied")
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

    def test_any_master(self):
        cluster = self.new_masters(masters=2, volumes=1, master_options=credentials(self))
        most_headers = {"x-amz-meta-%02d" % number: "v" * (number % 9) for number in range(64)}
        for master in cluster.masters:
            self.use_new_bucket(master, account=ROOT)
            s3, key = self.s3, self.bucket + "/a +ä//../b"

            # Objects of any size are stored with the largest number of headers, and invalid writes are
            # refused.
            for value in (b"", b"v", PART):
                self.assertEqual(self.ok(s3.put(key, value, most_headers)).headers["etag"], etag(value))
                self.assert_object(key, value, most_headers)
            self.assert_s3_error(s3.put(key, PART, {"If-None-Match": "*"}), 412, "PreconditionFailed")
            self.assert_s3_error(s3.put(key), 411, "MissingContentLength")
            self.assert_s3_error(endpoint_of(master, account=READER).put(key, b""), 403, "AccessDenied")
            with s3.begin("PUT", "/nowhere/k", PART, {"Expect": "100-continue"}) as connection:
                response = connection.answer()
                self.assert_s3_error(connection.answer() if response.status == 100 else response, 404,
                                     "NoSuchBucket")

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

        # An upload can be completed after one master has stopped.
        upload = self.begin_multipart(key, [b"goes on"])
        cluster.masters[0].stop()

        def completes():
            response = s3.complete(key, upload, [b"goes on"])
            return self.expect(response, 200, 503).status == 200

        wait_for("the other master completes the upload", completes, every=0.1)
        self.assert_object(key, b"goes on")
