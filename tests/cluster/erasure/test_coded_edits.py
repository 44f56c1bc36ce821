"""Coded objects are replaced, deleted, hidden, copied, versioned and locked like any others."""
import os

from coding import LARGE, PAUSED, CodedTest, content, convert, files_of, labels_of, wait_labels
from corruption import attributes
from harness import md5
from histories import HistoryTest
from locks import HOLD, LockTest
from s3 import PART, etag, joined_etag, text
from s3_stores import ShardedS3Test
from tool_cases import run
from waiting import wait_for

FRAGMENTS, REPLICAS = labels_of("2+1"), ["replica"] * 3
HEADERS = {"content-type": "text/odd", "cache-control": "no-store"}


def wait_files(c, key, labels):
    wait_for(f"{key} has the files {labels}",
             lambda: [file.label for file in files_of(c, key)] == sorted(labels))


class Edits(CodedTest):
    def test_conditions_overwrite_and_delete(self):
        c = self.coded_store("2+1", "--overwrite")
        value = self.put_coded(c, "/k")
        first_fragment = etag(value[:LARGE // 2 + 1])
        for condition in ({"If-Match": first_fragment}, {"If-None-Match": etag(value)},
                          {"If-Unmodified-Since": "Sat, 01 Jan 2000 00:00:00 GMT"}):
            self.expect(c.put("/k", b"new", **condition), 412)
        self.expect(c.put("/k", content(2), If_Match=etag(value), If_None_Match=first_fragment), 201)
        wait_labels(c, "/k", REPLICAS)
        convert(c, "/k", self.code)
        self.reads(c, "/k", content(2))
        self.soon(lambda: c.delete("/k"), 204)
        self.expect(c.get("/k"), 404)
        wait_files(c, "/k", [])

    def test_unlink_and_undo(self):
        c = self.coded_store()
        value = self.put_coded(c, key := self.bucket + "/k", **HEADERS)
        self.soon(lambda: c.request("UNLINK", key), 204)
        self.expect(c.get(key), 404)
        self.assertEqual([f.label for f in files_of(c, key) if "unlinked" in attributes(f.path)], FRAGMENTS)
        run(self, c, 0, "undo", key)
        wait_labels(c, key, REPLICAS)
        self.has(key, value, HEADERS)

    def test_copies(self):
        c = self.coded_store()
        key, copy, part, native, moved = (f"{self.bucket}/{n}" for n in range(5))
        value = self.put_coded(c, key, **HEADERS)

        # The object is copied in full, copied as a part, copied through the native API, and moved.
        self.ok(self.s3.copy(key, copy))
        upload = self.upload(part)
        self.ok(self.s3.copy(key, part, {"x-amz-copy-source-range": f"bytes=7-{LARGE - 2}"},
                             uploadId=upload, partNumber=1))
        self.ok(self.s3.complete(part, upload, [value[7:-1]]))
        self.expect(c.request("PUT", native, b"", query="from=" + key), 201)
        run(self, c, 0, "mv", key, moved)
        wait_files(c, key, [])

        # Every copy has the right content, and the complete copies have the headers too.
        self.has(part, value[7:-1])
        for name in copy, native, moved:
            self.has(name, value, HEADERS)

    def test_a_multipart_object(self):
        c = self.coded_store()
        parts = [PART, PART[::-1], b"end"]  # The MD5 of an object of this size is computed late.
        self.put_in_parts(key := self.bucket + "/k", parts, HEADERS)
        convert(c, key, self.code)
        wait_labels(c, key, FRAGMENTS)
        self.has(key, b"".join(parts), {**HEADERS, "etag": joined_etag(parts)})
        for number, part in enumerate(parts, 1):
            self.assertEqual(md5(self.expect(self.s3.get(key, partNumber=number), 206).body), md5(part))
        native_etag = self.ok(c.request("HEAD", key)).headers["etag"]
        self.soon(lambda: c.request("DELETE", key, headers={"If-Match": native_etag}), 204)


class Versions(CodedTest, HistoryTest, ShardedS3Test):
    def write_coded(self, c, key, seed):
        version = self.write(key, content(seed))
        convert(c, key, "2+1")
        return version

    def test_records_move_within_a_history(self):
        c = self.coded_store()
        self.write_coded(c, key := self.bucket + "/k", 1)
        self.set_versioning()
        self.write_coded(c, key, 2)
        newer = [self.write_coded(c, key, 3), self.write(key, None)]
        wait_files(c, key, FRAGMENTS * 3 + REPLICAS)
        self.assert_histories()

        # Deleting the newer versions makes an older coded version current again.
        for version in newer:
            self.expect(self.s3.delete(key, versionId=version), 204)
            del self.histories[key][version]
        self.reads(c, key, content(2))

        # Replacing the null version removes only that version's fragments.
        self.set_versioning("Suspended")
        self.write(key, b"another null version")
        wait_files(c, key, FRAGMENTS + REPLICAS)
        self.assert_histories()
        c.wait_idle()

    def test_records_move_between_shards(self):
        c = self.sharded(1, "--erasure", "2+1", *PAUSED, volumes=3)
        shard = c.new_shard([])
        key = next(self.keys_at(2, [1, 2]))
        self.set_versioning()
        for seed in 1, 2:
            self.write_coded(c, key, seed)
        shard.start()
        c.wait_settled()
        self.assertEqual(c.own_keys(shard), [key])
        wait_files(c, key, FRAGMENTS * 2)
        self.assert_histories()
        self.ok(self.s3.copy(key, copy := c.key_of(c.master, self.bucket + "/copy")))
        self.has(copy, content(2))


class Locks(CodedTest, LockTest):
    def test_tags_and_a_legal_hold(self):
        c = self.coded_store()
        stored = self.ok(self.s3.put(self.object_key, content(1), {HOLD: "ON", "x-amz-tagging": "a=1"}))
        version = stored.headers["x-amz-version-id"]
        convert(c, self.object_key, self.code)
        wait_labels(c, self.object_key, FRAGMENTS)
        paths = {file.path for file in files_of(c, self.object_key)}
        self.denied(self.s3.delete(self.object_key, versionId=version))
        self.assertEqual(text(self.ok(self.s3.get(self.object_key, tagging="")), "TagSet/Tag/Value"), "1")
        self.expect(self.s3.delete(self.object_key, tagging=""), 204)
        self.ok(self.hold("OFF"))
        self.has(self.object_key, content(1), {HOLD: "OFF", "x-amz-tagging-count": None})
        self.expect(self.s3.delete(self.object_key, versionId=version), 204)
        wait_for("the fragments are gone", lambda: not any(map(os.path.exists, paths)))
