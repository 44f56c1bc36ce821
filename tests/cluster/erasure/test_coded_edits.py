"""Coded objects are replaced, deleted, hidden, copied, versioned and locked like any others.

The erasure code K+M replaces the replicas of an object with K data and M parity fragments, of which any K
suffice. A file's label is "replica", or names a fragment, as in "1of2+1". put_coded() stores an object of
LARGE bytes, and converts it to 2+1. No other object is converted unless the test calls convert(). UNLINK
hides an object, but keeps its files.
"""
import os

from coding import LARGE, PAUSED, CodedTest, content, convert, files_of, labels_of, wait_labels
from corruption import attributes
from harness import md5
from histories import HistoryTest
from locks import HOLD, LockTest
from s3 import PART, etag, joined_etag, text
from s3_stores import ShardedS3Test
from waiting import wait_for

FRAGMENTS = labels_of("2+1")
REPLICAS = ["replica"] * 3
HEADERS = {"content-type": "text/odd", "cache-control": "no-store"}


def wait_files(store, key, labels):
    """Waits until the files of all versions of the key have these labels."""
    wait_for(f"{key} has the files {labels}",
             lambda: [file.label for file in files_of(store, key)] == sorted(labels))


class Edits(CodedTest):
    def test_conditions_overwrite_and_delete(self):
        store = self.coded_store("2+1", "--overwrite")
        value = self.put_coded(store, "/k")

        # Conditions apply to the object's ETag, and not to that of a fragment.
        first_fragment = etag(value[:LARGE // 2 + 1])
        for condition in ({"If-Match": first_fragment}, {"If-None-Match": etag(value)},
                          {"If-Unmodified-Since": "Sat, 01 Jan 2000 00:00:00 GMT"}):
            self.expect(store.put("/k", b"new", **condition), 412)

        # An overwrite stores replicas, which can be converted again.
        self.expect(store.put("/k", content(2), If_Match=etag(value), If_None_Match=first_fragment), 201)
        wait_labels(store, "/k", REPLICAS)
        convert(store, "/k", self.code)
        self.assert_reads(store, "/k", content(2))

        # A delete removes the fragments.
        self.soon(lambda: store.delete("/k"), 204)
        self.expect(store.get("/k"), 404)
        wait_files(store, "/k", [])

    def test_unlink_and_undo(self):
        store = self.coded_store()
        key = self.bucket + "/k"
        value = self.put_coded(store, key, **HEADERS)

        # UNLINK marks every fragment.
        self.soon(lambda: store.request("UNLINK", key), 204)
        self.expect(store.get(key), 404)
        marked = [file.label for file in files_of(store, key) if "unlinked" in attributes(file.path)]
        self.assertEqual(marked, FRAGMENTS)

        # `undo` brings the object back as replicas.
        store.run_larder("undo", key)
        wait_labels(store, key, REPLICAS)
        self.assert_object(key, value, HEADERS)

    def test_copies(self):
        store = self.coded_store()
        key, copy, part, native, moved = (f"{self.bucket}/{n}" for n in range(5))
        value = self.put_coded(store, key, **HEADERS)

        # The object is copied in full, copied as a part, copied through the native API, and moved.
        self.ok(self.s3.copy(key, copy))
        upload = self.begin_multipart(part)
        self.ok(self.s3.copy(key, part, {"x-amz-copy-source-range": f"bytes=7-{LARGE - 2}"},
                             uploadId=upload, partNumber=1))
        self.ok(self.s3.complete(part, upload, [value[7:-1]]))
        self.expect(store.request("PUT", native, b"", query="from=" + key), 201)
        store.run_larder("mv", key, moved)
        wait_files(store, key, [])

        # Every copy has the right content, and the complete copies have the headers too.
        self.assert_object(part, value[7:-1])
        for name in copy, native, moved:
            self.assert_object(name, value, HEADERS)

    def test_a_multipart_object(self):
        store = self.coded_store()
        parts = [PART, PART[::-1], b"end"]  # The MD5 of an object of this size is computed late.
        key = self.bucket + "/k"
        self.put_in_parts(key, parts, HEADERS)
        convert(store, key, self.code)
        wait_labels(store, key, FRAGMENTS)

        # The object keeps its ETag and the boundaries of its parts.
        self.assert_object(key, b"".join(parts), {**HEADERS, "etag": joined_etag(parts)})
        for number, part in enumerate(parts, 1):
            self.assertEqual(md5(self.expect(self.s3.get(key, partNumber=number), 206).body), md5(part))

        # The native API's own ETag works as a condition.
        native_etag = self.ok(store.request("HEAD", key)).headers["etag"]
        self.soon(lambda: store.request("DELETE", key, headers={"If-Match": native_etag}), 204)


class Versions(CodedTest, HistoryTest, ShardedS3Test):
    """write() adds a version, or a delete marker for None, and notes it for assert_histories()."""

    def write_coded(self, store, key, seed):
        version = self.write(key, content(seed))
        convert(store, key, "2+1")
        return version

    def test_records_move_within_a_history(self):
        store = self.coded_store()
        key = self.bucket + "/k"
        self.write_coded(store, key, 1)
        self.set_versioning()
        self.write_coded(store, key, 2)
        newer = [self.write_coded(store, key, 3), self.write(key, None)]
        wait_files(store, key, FRAGMENTS * 3 + REPLICAS)  # The replicas are those of the delete marker.
        self.assert_histories()

        # Deleting the newer versions makes an older coded version current again.
        for version in newer:
            self.expect(self.s3.delete(key, versionId=version), 204)
            del self.histories[key][version]
        self.assert_reads(store, key, content(2))

        # Replacing the null version removes only that version's fragments.
        self.set_versioning("Suspended")
        self.write(key, b"another null version")
        wait_files(store, key, FRAGMENTS + REPLICAS)
        self.assert_histories()
        store.wait_idle()

    def test_records_move_between_shards(self):
        store = self.sharded(1, "--erasure", "2+1", *PAUSED, volumes=3)
        shard = store.new_shard([])
        key = next(self.keys_at(2, [1, 2]))  # This key will belong to the second shard.
        self.set_versioning()
        for seed in 1, 2:
            self.write_coded(store, key, seed)

        # The key's versions move to the new shard, and can be copied from there.
        shard.start()
        store.wait_settled()
        self.assertEqual(store.own_keys(shard), [key])
        wait_files(store, key, FRAGMENTS * 2)
        self.assert_histories()
        copy = store.key_of(store.master, self.bucket + "/copy")
        self.ok(self.s3.copy(key, copy))
        self.assert_object(copy, content(2))


class Locks(CodedTest, LockTest):
    def test_tags_and_a_legal_hold(self):
        store = self.coded_store()
        stored = self.ok(self.s3.put(self.object_key, content(1), {HOLD: "ON", "x-amz-tagging": "a=1"}))
        version = stored.headers["x-amz-version-id"]
        convert(store, self.object_key, self.code)
        wait_labels(store, self.object_key, FRAGMENTS)
        paths = {file.path for file in files_of(store, self.object_key)}

        # The fragments keep the hold and the tags.
        self.assert_denied(self.s3.delete(self.object_key, versionId=version))
        self.assertEqual(text(self.ok(self.s3.get(self.object_key, tagging="")), "TagSet/Tag/Value"), "1")

        # Once the hold is lifted, the version can be deleted.
        self.expect(self.s3.delete(self.object_key, tagging=""), 204)
        self.ok(self.put_legal_hold("OFF"))
        self.assert_object(self.object_key, content(1), {HOLD: "OFF", "x-amz-tagging-count": None})
        self.expect(self.s3.delete(self.object_key, versionId=version), 204)
        wait_for("the fragments are gone", lambda: not any(map(os.path.exists, paths)))
