"""A store whose disks were copied without extended attributes becomes healthy again.

A replica's MD5, headers, tags and lock are in its file's extended attributes. rebuild() deletes the index,
builds a new one from the volumes' files, and starts the master. Its `status` is the expected exit status of
`larder rebuild`. repair() runs `larder verify --repair`, which reconciles a restored index with the files on
the volumes.

`self.bucket` has object lock. put() stores a version of `self.object_key` in it and returns the version's ID,
and is_locked() asserts that a version is intact and cannot be deleted. plain_bucket() creates a bucket
without versioning.
"""
import os

from coded_recovery import put_back, save
from coding import files_of
from corruption import remove_attributes
from locks import LATE, MODE, UNTIL, versioning
from rebuilds import RebuildTest
from s3 import texts
from waiting import wait_for

METADATA = {"x-amz-meta-m": "kept", "x-amz-tagging": "t=kept"}
COMPARED_HEADERS = ("etag", "last-modified", "x-amz-meta-m", "x-amz-tagging-count", MODE, UNTIL)


class CopiedDisks(RebuildTest):
    def imitate_cp(self, store, volumes, later=0):
        """Leaves the files as `cp -r` would, if it ran `later` seconds after they were written."""
        for volume in volumes:
            for name in store.files(volume):
                path = os.path.join(volume.dir, name)
                remove_attributes(path)
                os.utime(path, (os.path.getmtime(path) + later,) * 2)

    def restore_on_copied_disks(self, store, backup, status=0):
        store.settle()
        self.lose_index(store)
        self.imitate_cp(store, store.volumes, later=60)
        self.start_restored(store, backup)
        return self.repair(store, status=status)

    def headers_of(self, key, **query):
        headers = self.patiently(lambda: self.s3.head(key, **query), 200).headers
        return [headers.get(name) for name in COMPARED_HEADERS]

    def verify_remarks(self, store):
        """Checks that all is well, and returns the lines before the verdict."""
        lines = store.run_larder("verify").stdout.splitlines()
        self.assertTrue(lines[-1].endswith("all is well"), lines)
        return lines[:-1]

    def write_empty_internals(self):
        """Writes a bucket marker, an upload marker, an empty sidecar and a delete marker.

        larder stores each of these as an empty file. The sidecar records that an object's tags were removed.
        """
        bucket = self.plain_bucket("/plain")
        self.begin_multipart(bucket + "/open")
        self.ok(self.s3.put(bucket + "/untagged", b"v", METADATA))
        self.expect(self.s3.delete(bucket + "/untagged", tagging=""), 204)
        self.expect(self.s3.delete(self.bucket + "/marked"), 204)

    def check_empty_internals(self, store):
        self.verify_remarks(store)
        self.assertEqual(texts(self.read_back("/plain", uploads=""), "Upload/Key"), ["open"])
        self.assertEqual(self.tags("/plain/untagged"), [])

    def test_empty_internal_objects_survive_a_rebuild(self):
        store = self.start_s3_store(volumes=1)
        self.write_empty_internals()
        store.settle()
        self.imitate_cp(store, store.volumes)
        self.assertNotIn("corrupt", self.rebuild(store))
        self.check_empty_internals(store)

    def test_an_empty_file_is_listed_but_not_served(self):
        """Without its attributes, an empty object cannot be distinguished from a truncated file."""
        store = self.start_s3_store(volumes=1)
        bucket = self.plain_bucket("/plain")
        self.ok(self.s3.put(bucket + "/empty", b""))
        self.ok(self.s3.put(bucket + "/full", b"v"))
        store.settle()
        self.imitate_cp(store, store.volumes)
        self.assertIn("/plain/empty", self.rebuild(store, status=1))
        self.assertEqual(texts(self.ok(self.s3.get(bucket)), "Contents/Size"), ["0", "1"])

        self.repair(store, "--settle", "1ms", status=1)
        self.assertEqual(texts(self.ok(self.s3.get(bucket, versions="")), "Version/Size"), ["0", "1"])
        self.expect(self.s3.get(bucket + "/empty"), 503)

    def test_a_move_keeps_the_attributes_that_have_returned(self):
        store = self.start_s3_store(volumes=1)
        key = self.plain_bucket("/plain") + "/k"
        self.ok(self.s3.put(key, b"v", METADATA))
        store.settle()
        original = save(files_of(store, key))  # This includes the attributes.
        self.imitate_cp(store, store.volumes)
        self.rebuild(store)

        # The attributes return. They must survive a drain and another rebuild.
        put_back(original)
        store.run_larder("add-volume", store.new_volume().address)
        store.run_larder("drain", store.names()[0])
        wait_for("the old replicas are gone", lambda: not store.files(store.volumes[0]))
        self.rebuild(store)
        self.assertEqual(self.tags(key), ["kept"])

    def test_a_restore_keeps_the_metadata_in_the_backup(self):
        store = self.start_s3_store(volumes=1)
        bucket = self.plain_bucket("/plain")
        locked = {**METADATA, MODE: "COMPLIANCE", UNTIL: LATE}
        plain = [bucket + name for name in ("/k", "/empty", "/null")]
        for key, value in zip(plain, (b"v", b"", b"v")):
            self.ok(self.s3.put(key, value, METADATA))
        hidden = self.put(locked)
        two = self.bucket + "/two"
        uncovered = self.ok(self.s3.put(two, b"v", locked)).headers["x-amz-version-id"]
        removed = self.ok(self.s3.put(two, b"v")).headers["x-amz-version-id"]
        versions = [(key, "null") for key in plain] + [(self.object_key, hidden), (two, uncovered)]
        expected = [self.headers_of(key, versionId=version) for key, version in versions]
        store.settle()
        backup, _ = self.backup(store)

        # After the backup, deletes change which version is current.
        # Delete markers hide `hidden` and /null, and the removal of a version uncovers `uncovered`.
        self.expect(self.s3.delete(self.object_key), 204)
        self.expect(self.s3.delete(two, versionId=removed), 204)
        self.ok(self.s3.put(bucket, versioning("Enabled"), versioning=""))
        self.expect(self.s3.delete(bucket + "/null"), 204)

        # Every version gets its metadata and lock from the backup.
        self.assertNotIn("corrupt", self.restore_on_copied_disks(store, backup))
        self.assertEqual([self.headers_of(key, versionId=version) for key, version in versions], expected)
        self.is_locked(hidden)
        self.verify_remarks(store)

    def test_verify_counts_the_replicas_without_attributes(self):
        store = self.start_s3_store(volumes=2, replicas=2)
        self.put()
        store.settle()
        self.assertEqual(self.verify_remarks(store), [])

        # `verify` counts the stripped replicas, and names the scrub that restores their attributes.
        self.imitate_cp(store, store.volumes[:1])
        line, = self.verify_remarks(store)
        self.assertIn("from %d replicas; 'larder scrub --wait'" % len(store.files(store.volumes[0])), line)
        store.run_larder("scrub", "--wait")
        self.assertEqual(self.verify_remarks(store), [])
