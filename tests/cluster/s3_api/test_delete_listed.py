"""DeleteObjects accepts the entries of a listing, and deletes nothing that differs from its entry."""
from s3 import S3Test, etag, text, texts
from s3_stores import ShardedS3Test

TAG = "<ETag>%s</ETag>" % etag(b"photo").replace('"', "&quot;")
MATCHING = ("<VersionId/>", "<Size>5</Size>", TAG + "<Size>5</Size>",
            "<Size>5</Size>" + TAG.replace("&quot;", ""))
DIFFERING = (TAG + "<Size>4</Size>", "<Size>0</Size>", "<Size>50</Size>", "<ETag/><Size>5</Size>",
             "<VersionId/><Size>6</Size>", "<ETag>%s</ETag><Size>5</Size>" % etag(b"other"),
             '<ETag>"*"</ETag><Size>5</Size>', '<ETag>"x", *</ETag><Size>6</Size>',
             "<ETag>*</ETag><Size>6</Size>")


class DeletionTest(S3Test):
    def delete(self, key, *entries):
        objects = "".join("<Object><Key>%s</Key>%s</Object>" % (key.split("/")[2],
                                                                entry) for entry in entries)
        return self.s3.post(self.bucket, ("<Delete>%s</Delete>" % objects).encode(), delete="")

    def compares(self, key):
        self.ok(self.s3.put(key, b"photo"))
        self.assertEqual(texts(self.delete(key, *DIFFERING), "Error/Code"),
                         ["PreconditionFailed"] * len(DIFFERING))
        self.has(key, b"photo")
        for entry in MATCHING:
            self.ok(self.s3.put(key, b"photo"))
            self.assertEqual(len(texts(self.delete(key, entry), "Deleted")), 1, entry)
            self.expect(self.s3.get(key), 404)


class OneMaster(DeletionTest):
    SHARED = True

    def test_without_versioning(self):
        key = self.bucket + "/k"
        self.compares(key)
        self.ok(self.s3.put(key, b""))
        for size in ("", "-0", "0x", "0</Size><Size>0", str(2 ** 64)):
            self.refused(self.delete(key, "<Size>%s</Size>" % size), 400, "MalformedXML")
        self.assertEqual(text(self.delete(key, "<Size>0</Size>"), "Deleted/Key"), "k")

    def test_with_versioning(self):
        key = self.bucket + "/k"
        enabled = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
        self.ok(self.s3.put(self.bucket, enabled, versioning=""))
        self.compares(key)
        self.assertEqual(len(texts(self.s3.get(self.bucket, versions=""), "Version")), 1 + len(MATCHING))

        old = self.ok(self.s3.put(key, b"old")).headers["x-amz-version-id"]
        self.ok(self.s3.put(key, b"photo"))
        entry = "<VersionId>%s</VersionId><Size>%%d</Size>" % old
        self.assertEqual(text(self.delete(key, entry % 5), "Error/Code"), "PreconditionFailed")
        self.assertEqual(text(self.delete(key, entry % 3), "Deleted/VersionId"), old)
        self.has(key, b"photo")


class SeveralShards(DeletionTest, ShardedS3Test):
    def test_on_another_shard(self):
        self.sharded(2)
        self.compares(next(self.keys_at(2, [1, 2])))
