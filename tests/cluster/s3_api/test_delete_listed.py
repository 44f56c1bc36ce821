"""DeleteObjects accepts the entries of a listing, and deletes nothing that differs from its entry."""
from s3 import S3Test, etag, text, texts
from s3_stores import ShardedS3Test

TAG = "<ETag>%s</ETag>" % etag(b"photo").replace('"', "&quot;")
# What an entry may have besides its key. These match the object b"photo", and the next ones do not.
MATCHING = ("<VersionId/>", "<Size>5</Size>", TAG + "<Size>5</Size>",
            "<Size>5</Size>" + TAG.replace("&quot;", ""))
DIFFERING = (TAG + "<Size>4</Size>", "<Size>0</Size>", "<Size>50</Size>", "<ETag/><Size>5</Size>",
             "<VersionId/><Size>6</Size>", "<ETag>%s</ETag><Size>5</Size>" % etag(b"other"),
             '<ETag>"*"</ETag><Size>5</Size>', '<ETag>"x", *</ETag><Size>6</Size>',
             "<ETag>*</ETag><Size>6</Size>")


class DeletionTest(S3Test):
    def delete_entries(self, key, *entries):
        """Sends one DeleteObjects request that names the key once for each entry."""
        name = key.removeprefix(self.bucket + "/")
        objects = "".join(f"<Object><Key>{name}</Key>{entry}</Object>" for entry in entries)
        return self.s3.post(self.bucket, ("<Delete>%s</Delete>" % objects).encode(), delete="")

    def assert_only_matching_entries_delete(self, key):
        self.ok(self.s3.put(key, b"photo"))
        self.assertEqual(texts(self.delete_entries(key, *DIFFERING), "Error/Code"),
                         ["PreconditionFailed"] * len(DIFFERING))
        self.assert_object(key, b"photo")

        for entry in MATCHING:
            self.ok(self.s3.put(key, b"photo"))
            self.assertEqual(len(texts(self.delete_entries(key, entry), "Deleted")), 1, entry)
            self.expect(self.s3.get(key), 404)


class OneMaster(DeletionTest):
    SHARED = True

    def test_without_versioning(self):
        key = self.bucket + "/k"
        self.assert_only_matching_entries_delete(key)

        # A malformed size does not count as 0.
        self.ok(self.s3.put(key, b""))
        for size in ("", "-0", "0x", "0</Size><Size>0", str(2 ** 64)):
            self.assert_s3_error(self.delete_entries(key, "<Size>%s</Size>" % size), 400, "MalformedXML")
        self.assertEqual(text(self.delete_entries(key, "<Size>0</Size>"), "Deleted/Key"), "k")

    def test_with_versioning(self):
        key = self.bucket + "/k"
        enabled = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
        self.ok(self.s3.put(self.bucket, enabled, versioning=""))
        self.assert_only_matching_entries_delete(key)
        # The deletes have only added delete markers, so each PUT has left a version.
        self.assertEqual(len(texts(self.s3.get(self.bucket, versions=""), "Version")), 1 + len(MATCHING))

        # An entry with a version is compared with that version, and not with the current one.
        old = self.ok(self.s3.put(key, b"old")).headers["x-amz-version-id"]
        self.ok(self.s3.put(key, b"photo"))
        entry = "<VersionId>%s</VersionId><Size>%%d</Size>" % old
        self.assertEqual(text(self.delete_entries(key, entry % 5), "Error/Code"), "PreconditionFailed")
        self.assertEqual(text(self.delete_entries(key, entry % 3), "Deleted/VersionId"), old)
        self.assert_object(key, b"photo")


class SeveralShards(DeletionTest, ShardedS3Test):
    def test_on_another_shard(self):
        self.sharded(2)
        # The key belongs to shard 2, but the requests go to shard 1.
        self.assert_only_matching_entries_delete(next(self.keys_at(2, [1, 2])))
