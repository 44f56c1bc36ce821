"""Permissions at the S3 endpoint, with a single master and with a cluster."""

from harness import SLOW, poll
from masters import MastersTest
from s3 import PART, S3Test, delete_document, endpoint_of, etag, text, texts
from s3_stores import ANN, READER, ROOT, S3Masters, credentials


class RightsTest(S3Test):
    def test_signatures(self):
        c = self.store(*credentials(self), "--s3-domain", "s3.example", account=ROOT, volumes=1)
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
                ({"account": ROOT}, 604801, "AccessDenied")):
            for method in ("GET", "DELETE"):
                answer = endpoint_of(c.master, **options).request(method, key, expires=expires)
                self.refused(answer, 403, code)
        self.has(key, b"v")

        # A signature also works with the bucket in the host name.
        self.ok(endpoint_of(c.master, account=ROOT, host=self.bucket[1:] + ".s3.example").get("/"))

    def test_prefixes(self):
        c = self.store(*credentials(self), account=ROOT, volumes=1)
        ann, reader = endpoint_of(c.master, account=ANN), endpoint_of(c.master, account=READER)
        hers, his = "/home/ann/k", "/home/bob/k"

        # Ann cannot create the bucket, but can work in her folder once the bucket exists.
        self.refused(ann.put("/home"), 403, "AccessDenied")
        for answer in (self.s3.put("/home"), self.s3.put(his, b"his"), ann.put("/home"),
                       ann.put(hers, b"hers"), ann.get("/home", prefix="ann/"), reader.get(his)):
            self.ok(answer)

        # No operation reaches beyond her folder, and a reader cannot write.
        upload = self.upload(his, [b"v"])
        for answer in (
                ann.get(his), ann.get(his, attributes=""), ann.get(his, acl=""), ann.put(his, b""),
                ann.delete(his), ann.copy(his, hers), ann.copy(hers, his), ann.delete("/home"),
                ann.copy(his, hers, uploadId=self.upload(hers), partNumber=1), ann.get(self.bucket),
                ann.get("/home"), ann.get("/home", prefix="ann"), ann.get("/home", uploads=""),
                ann.get("/home", versions=""), ann.get(his, uploadId=upload),
                ann.complete(his, upload, [b"v"]), ann.delete(his, uploadId=upload),
                reader.put(his, b""), reader.post(his, uploads=""), reader.put("/new")):
            self.refused(answer, 403, "AccessDenied")

        # ".." does not leave the folder, and listings show only what she may read.
        self.refused(ann.get("/home/ann/../bob/k"), 404, "NoSuchKey")
        self.assertEqual(texts(ann.get("/"), "Buckets/Bucket/Name"), ["home"])
        self.assertEqual(texts(ann.get("/home", prefix="ann/", marker="b"), "Contents"), [])

        # DeleteObjects checks each key.
        answer = ann.post("/home", delete_document(["bob/k", "ann/k"]), delete="")
        self.assertEqual([texts(answer, e) for e in ("Deleted/Key", "Error/Key", "Error/Code")],
                         [["ann/k"], ["bob/k"], ["AccessDenied"]])
        self.has(his, b"his")

    def test_options_that_forbid(self):
        c = self.store("--no-overwrite", "--protect", "--max-value", "1000", volumes=1)
        s3, key = self.s3, self.bucket + "/k"
        upload = self.upload(key, [b"first"])
        self.ok(s3.put(key, b"w", uploadId=upload, partNumber=1))
        self.put_in_parts(key, [b"v"])

        # S3 can neither overwrite nor delete the object, and cannot exceed --max-value.
        for answer in (s3.put(key, b"w"), s3.post(key, uploads=""), s3.delete(key),
                       s3.complete(key, upload, [b"w"])):
            self.refused(answer, 403, "AccessDenied")
        answer = s3.post(self.bucket, delete_document(["k"]), delete="")
        self.assertEqual(text(answer, "Error/Code"), "AccessDenied")
        self.refused(s3.put(key + "2", bytes(1001)), 400, "EntityTooLarge")
        self.has(key, b"v")

        # An upload can still be aborted, and an unlinked object does not keep its bucket from being deleted.
        self.expect(s3.delete(key, uploadId=upload), 204)
        self.wait_no_uploads(c)
        self.soon(lambda: c.request("UNLINK", key), 204)
        self.refused(s3.get(key), 404, "NoSuchKey")
        self.expect(s3.delete(self.bucket), 204)


class SeveralMastersTest(S3Test, MastersTest):
    cluster_class = S3Masters

    def test_any_master(self):
        c = self.new_masters(masters=2, volumes=1, master_options=credentials(self))
        most = {"x-amz-meta-%02d" % i: "v" * (i % 9) for i in range(64)}
        for master in c.masters:
            self.enter(master, account=ROOT)
            s3, key = self.s3, self.bucket + "/a +ä//../b"

            # Objects of any size are stored with the largest number of headers, and invalid writes are
            # refused.
            for value in (b"", b"v", PART):
                self.assertEqual(self.ok(s3.put(key, value, most)).headers["etag"], etag(value))
                self.has(key, value, most)
            self.refused(s3.put(key, PART, {"If-None-Match": "*"}), 412, "PreconditionFailed")
            self.refused(s3.put(key), 411, "MissingContentLength")
            self.refused(endpoint_of(master, account=READER).put(key, b""), 403, "AccessDenied")
            with s3.begin("PUT", "/nowhere/k", PART, {"Expect": "100-continue"}) as connection:
                answer = connection.answer()
                self.refused(connection.answer() if answer.status == 100 else answer, 404,
                             "NoSuchBucket")

            # An abandoned upload does not block the key, and the other kinds of write work too.
            self.held(key, PART).close()
            self.ok(s3.put(key, b"1\r\nv\r\n0\r\n\r\n", {"Transfer-Encoding": "chunked"},
                           expires=600))
            self.ok(s3.copy(key, self.bucket + "/copy"))
            self.has(self.bucket + "/copy", b"v")
            answer = s3.post(self.bucket, delete_document(["copy"]), delete="")
            self.assertEqual(texts(answer, "Deleted/Key"), ["copy"])
            self.put_in_parts(key, [b"joined"])
            self.expect(s3.delete(key), 204)

        # An upload can be completed after one master has stopped.
        upload = self.upload(key, [b"goes on"])
        c.masters[0].stop()
        poll("the other master writes", 30 * SLOW, every=0.1, condition=lambda: self.expect(
            s3.complete(key, upload, [b"goes on"]), 200, 503).status == 200)
        self.has(key, b"goes on")
