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
    """coded_store() also creates the bucket `self.bucket`, and the S3 client `self.s3`."""

    def test_conditions_apply_to_the_object_and_an_overwrite_stores_replicas(self):
        store = self.coded_store("2+1", "--overwrite")
        value = self.put_coded(store, "/k")
        object_etag = etag(value)
        first_fragment_etag = etag(value[:LARGE // 2 + 1])

        # These conditions do not hold for the object.
        self.expect(store.put("/k", b"new", If_Match=first_fragment_etag), 412)
        self.expect(store.put("/k", b"new", If_None_Match=object_etag), 412)
        self.expect(store.put("/k", b"new", If_Unmodified_Since="Sat, 01 Jan 2000 00:00:00 GMT"), 412)

        # The opposite conditions do.
        response = store.put("/k", content(2), If_Match=object_etag, If_None_Match=first_fragment_etag)
        self.expect(response, 201)
        wait_labels(store, "/k", REPLICAS)

    def test_an_overwritten_object_is_converted_again_and_its_delete_leaves_no_file(self):
        store = self.coded_store("2+1", "--overwrite")
        self.put_coded(store, "/k")
        self.expect(store.put("/k", content(2)), 201)
        wait_labels(store, "/k", REPLICAS)

        convert(store, "/k", "2+1")
        self.assert_reads(store, "/k", content(2))

        self.soon(lambda: store.delete("/k"), 204)  # soon() repeats a request while the key is busy.
        self.expect(store.get("/k"), 404)
        wait_files(store, "/k", [])

    def test_unlink_marks_every_fragment_and_undo_brings_the_object_back(self):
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

    def test_an_s3_copy_has_the_content_and_the_headers(self):
        store = self.coded_store()
        source = self.bucket + "/source"
        copy = self.bucket + "/copy"
        value = self.put_coded(store, source, **HEADERS)

        self.ok(self.s3.copy(source, copy))

        self.assert_object(copy, value, HEADERS)

    def test_a_range_can_be_copied_as_a_part(self):
        store = self.coded_store()
        source = self.bucket + "/source"
        copy = self.bucket + "/copy"
        value = self.put_coded(store, source, **HEADERS)
        first = 7
        last = LARGE - 2
        part = value[first:last + 1]

        upload = self.begin_multipart(copy)
        self.ok(self.s3.copy(source, copy, {"x-amz-copy-source-range": f"bytes={first}-{last}"},
                             uploadId=upload, partNumber=1))
        self.ok(self.s3.complete(copy, upload, [part]))

        self.assert_object(copy, part)

        # The copy does not depend on the source's fragments.
        store.run_larder("mv", source, self.bucket + "/moved")
        wait_files(store, source, [])
        self.assert_object(copy, part)

    def test_a_native_copy_has_the_content_and_the_headers(self):
        store = self.coded_store()
        source = self.bucket + "/source"
        copy = self.bucket + "/copy"
        value = self.put_coded(store, source, **HEADERS)

        self.expect(store.request("PUT", copy, b"", query="from=" + source), 201)

        self.assert_object(copy, value, HEADERS)

    def test_a_move_removes_the_old_fragments_and_harms_no_earlier_copy(self):
        store = self.coded_store()
        source = self.bucket + "/source"
        s3_copy = self.bucket + "/s3-copy"
        native_copy = self.bucket + "/native-copy"
        moved = self.bucket + "/moved"
        value = self.put_coded(store, source, **HEADERS)
        self.ok(self.s3.copy(source, s3_copy))
        self.expect(store.request("PUT", native_copy, b"", query="from=" + source), 201)

        store.run_larder("mv", source, moved)

        wait_files(store, source, [])
        for key in moved, s3_copy, native_copy:
            self.assert_object(key, value, HEADERS)

    def test_a_multipart_object_keeps_its_etags_and_its_parts(self):
        store = self.coded_store()
        parts = [PART, PART[::-1], b"end"]  # The MD5 of an object of this size is computed late.
        key = self.bucket + "/k"
        self.put_in_parts(key, parts, HEADERS)

        convert(store, key, "2+1")
        wait_labels(store, key, FRAGMENTS)

        # S3 shows the same ETag, and the same boundaries of the parts.
        self.assert_object(key, b"".join(parts), {**HEADERS, "etag": joined_etag(parts)})
        for number, part in enumerate(parts, start=1):
            response = self.expect(self.s3.get(key, partNumber=number), 206)
            self.assertEqual(md5(response.body), md5(part))

        # The native API's own ETag works as a condition.
        native_etag = self.ok(store.request("HEAD", key)).headers["etag"]
        self.soon(lambda: store.request("DELETE", key, headers={"If-Match": native_etag}), 204)


class Versions(CodedTest, HistoryTest, ShardedS3Test):
    """write() adds a version, or a delete marker for None, and notes it for assert_histories()."""

    def write_coded(self, store, key, seed):
        version = self.write(key, content(seed))
        convert(store, key, "2+1")
        return version

    def test_each_version_keeps_its_own_fragments_while_the_history_changes(self):
        store = self.coded_store()
        key = self.bucket + "/k"

        # The key gets three coded versions and a delete marker. The version from before versioning is
        # called the null version.
        self.write_coded(store, key, seed=1)
        self.set_versioning("Enabled")
        self.write_coded(store, key, seed=2)
        third_version = self.write_coded(store, key, seed=3)
        delete_marker = self.write(key, None)
        wait_files(store, key, FRAGMENTS * 3 + REPLICAS)  # The replicas are those of the delete marker.
        self.assert_histories()

        # Deleting the newer versions makes an older coded version current again.
        for version in third_version, delete_marker:
            self.expect(self.s3.delete(key, versionId=version), 204)
            del self.histories[key][version]
        self.assert_reads(store, key, content(2))

        # Replacing the null version removes only that version's fragments.
        self.set_versioning("Suspended")
        self.write(key, b"another null version")
        wait_files(store, key, FRAGMENTS + REPLICAS)
        self.assert_histories()
        store.wait_idle()

    def test_coded_versions_move_to_a_new_shard(self):
        shards_at_first = 1
        store = self.sharded(shards_at_first, "--erasure", "2+1", *PAUSED, volumes=3)
        shard = store.new_shard(options=[])  # It does not start yet.
        key = next(self.keys_at(name=2, names=[1, 2]))  # This key will belong to the second shard.
        self.set_versioning("Enabled")
        self.write_coded(store, key, seed=1)
        self.write_coded(store, key, seed=2)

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
    def test_a_coded_version_keeps_its_tags_and_its_legal_hold(self):
        store = self.coded_store()
        stored = self.ok(self.s3.put(self.object_key, content(1), {HOLD: "ON", "x-amz-tagging": "a=1"}))
        version = stored.headers["x-amz-version-id"]
        convert(store, self.object_key, self.code)
        wait_labels(store, self.object_key, FRAGMENTS)
        paths = {file.path for file in files_of(store, self.object_key)}

        # The fragments keep the hold and the tags.
        self.assert_denied(self.s3.delete(self.object_key, versionId=version))
        tags = self.ok(self.s3.get(self.object_key, tagging=""))
        self.assertEqual(text(tags, "TagSet/Tag/Value"), "1")

        # The tags can be removed, and the hold can be lifted.
        self.expect(self.s3.delete(self.object_key, tagging=""), 204)
        self.ok(self.put_legal_hold("OFF"))
        self.assert_object(self.object_key, content(1), {HOLD: "OFF", "x-amz-tagging-count": None})

        # The version can then be deleted.
        self.expect(self.s3.delete(self.object_key, versionId=version), 204)
        wait_for("the fragments are gone", lambda: not any(os.path.exists(path) for path in paths))
