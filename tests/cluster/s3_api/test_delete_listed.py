"""DeleteObjects accepts the entries of a listing, and deletes nothing that differs from its entry."""
from s3 import S3Test, etag, text, texts
from s3_stores import ShardedS3Test

RIGHT_ETAG = "<ETag>%s</ETag>" % etag(b"photo").replace('"', "&quot;")
# These tables have the elements of an entry besides its key. The object is b"photo", which has 5 bytes.
MATCHING = {
    "an empty version": "<VersionId/>",
    "the size": "<Size>5</Size>",
    "the ETag and the size": RIGHT_ETAG + "<Size>5</Size>",
    "the size and the ETag without quotes": "<Size>5</Size>" + RIGHT_ETAG.replace("&quot;", ""),
}
DIFFERING = {
    "the right ETag and a wrong size": RIGHT_ETAG + "<Size>4</Size>",
    "a size of zero": "<Size>0</Size>",
    "a size with another digit": "<Size>50</Size>",
    "an empty ETag": "<ETag/><Size>5</Size>",
    "an empty version and a wrong size": "<VersionId/><Size>6</Size>",
    "a wrong ETag": "<ETag>%s</ETag><Size>5</Size>" % etag(b"other"),
    "a quoted star, which is no wildcard": '<ETag>"*"</ETag><Size>5</Size>',
    "a list with a wildcard and a wrong size": '<ETag>"x", *</ETag><Size>6</Size>',
    "a wildcard and a wrong size": "<ETag>*</ETag><Size>6</Size>",
}


class DeletionTest(S3Test):
    def delete_entries(self, key, *entries):
        """Sends one DeleteObjects request that names the key once for each entry."""
        name = key.removeprefix(self.bucket + "/")
        objects = "".join(f"<Object><Key>{name}</Key>{entry}</Object>" for entry in entries)
        return self.s3.post(self.bucket, ("<Delete>%s</Delete>" % objects).encode(), delete="")

    def assert_only_matching_entries_delete(self, key):
        self.ok(self.s3.put(key, b"photo"))
        response = self.delete_entries(key, *DIFFERING.values())
        self.assertEqual(texts(response, "Error/Code"), ["PreconditionFailed"] * len(DIFFERING))
        self.assert_object(key, b"photo")

        for case, entry in MATCHING.items():
            with self.subTest(case):
                self.ok(self.s3.put(key, b"photo"))
                response = self.delete_entries(key, entry)
                self.assertEqual(len(texts(response, "Deleted")), 1)
                self.expect(self.s3.get(key), 404)


class OneMaster(DeletionTest):
    SHARED = True

    def enable_versioning(self):
        enabled = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
        self.ok(self.s3.put(self.bucket, enabled, versioning=""))

    def test_only_a_matching_entry_deletes_an_object(self):
        self.assert_only_matching_entries_delete(self.bucket + "/k")

    def test_a_malformed_size_does_not_count_as_zero(self):
        key = self.bucket + "/k"
        self.ok(self.s3.put(key, b""))

        for size in ("", "-0", "0x", "0</Size><Size>0", str(2 ** 64)):
            with self.subTest(size=size):
                response = self.delete_entries(key, f"<Size>{size}</Size>")
                self.assert_s3_error(response, 400, "MalformedXML")

        response = self.delete_entries(key, "<Size>0</Size>")
        self.assertEqual(text(response, "Deleted/Key"), "k")

    def test_only_a_matching_entry_adds_a_delete_marker(self):
        self.enable_versioning()

        self.assert_only_matching_entries_delete(self.bucket + "/k")

        # Each PUT has left a version: one for all differing entries, and one for each matching entry.
        listing = self.s3.get(self.bucket, versions="")
        self.assertEqual(len(texts(listing, "Version")), 1 + len(MATCHING))

    def test_an_entry_with_a_version_is_compared_with_that_version(self):
        key = self.bucket + "/k"
        self.enable_versioning()
        old_version = self.ok(self.s3.put(key, b"old")).headers["x-amz-version-id"]
        self.ok(self.s3.put(key, b"photo"))

        with_current_size = self.delete_entries(key, f"<VersionId>{old_version}</VersionId><Size>5</Size>")
        self.assertEqual(text(with_current_size, "Error/Code"), "PreconditionFailed")

        with_old_size = self.delete_entries(key, f"<VersionId>{old_version}</VersionId><Size>3</Size>")
        self.assertEqual(text(with_old_size, "Deleted/VersionId"), old_version)
        self.assert_object(key, b"photo")


class SeveralShards(DeletionTest, ShardedS3Test):
    def test_only_a_matching_entry_deletes_an_object_on_another_shard(self):
        self.sharded(shards=2)
        key_of_shard_2 = next(self.keys_at(2, [1, 2]))  # The requests go to shard 1.

        self.assert_only_matching_entries_delete(key_of_shard_2)
