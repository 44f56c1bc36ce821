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
from tool_cases import rebuild_arguments
from waiting import wait_for

METADATA = {"x-amz-meta-m": "kept", "x-amz-tagging": "t=kept"}
COMPARED_HEADERS = ("etag", "last-modified", "x-amz-meta-m", "x-amz-tagging-count", MODE, UNTIL)


class CopiedDisks(RebuildTest):
    def imitate_cp(self, store, volumes, seconds_later=0):
        """Leaves the files as `cp -r` would, if it ran this long after they were written."""
        for volume in volumes:
            for name in store.files(volume):
                path = os.path.join(volume.dir, name)
                remove_attributes(path)
                copied_at = os.path.getmtime(path) + seconds_later
                os.utime(path, times=(copied_at, copied_at))

    def headers_of(self, key, **query):
        headers = self.patiently(lambda: self.s3.head(key, **query), 200).headers
        return {name: headers.get(name) for name in COMPARED_HEADERS}

    def put_version(self, key, headers=None):
        """Returns the new version's ID."""
        return self.ok(self.s3.put(key, b"v", headers)).headers["x-amz-version-id"]

    def assert_all_is_well(self, store):
        """Checks the verdict of `larder verify`, and returns the remarks that precede it."""
        lines = store.run_larder("verify").stdout.splitlines()
        self.assertTrue(lines[-1].endswith("all is well"), lines)
        return lines[:-1]

    def test_a_rebuild_refuses_to_lose_the_attributes(self):
        store = self.start_s3_store(volumes=1)
        key = self.plain_bucket("/plain") + "/k"
        self.ok(self.s3.put(key, b"v", METADATA))
        store.settle()
        store.master.stop()
        self.imitate_cp(store, store.volumes)

        refusal = store.run_larder(*rebuild_arguments(store), exit_status=1)
        self.assertRegex(refusal.stderr, "attributes of 1 object are missing.*rsync -aX.*--allow-loss")

        # The old index is unchanged, and still has the tags.
        store.start_master()
        self.assertEqual(self.tags(key), ["kept"])

    def test_empty_internal_objects_survive_a_rebuild(self):
        # larder stores each of these as an empty file: a bucket, an open multipart upload, the fact that an
        # object's tags were removed, and a delete marker.
        store = self.start_s3_store(volumes=1)
        bucket = self.plain_bucket("/plain")
        self.begin_multipart(bucket + "/open")
        self.ok(self.s3.put(bucket + "/untagged", b"v", METADATA))
        self.expect(self.s3.delete(bucket + "/untagged", tagging=""), 204)
        self.expect(self.s3.delete(self.bucket + "/marked"), 204)
        store.settle()

        self.imitate_cp(store, store.volumes)
        report = self.rebuild(store, "--allow-loss")

        self.assertNotIn("corrupt", report)
        self.assert_all_is_well(store)
        uploads = self.read_back(bucket, uploads="")
        self.assertEqual(texts(uploads, "Upload/Key"), ["open"])
        self.assertEqual(self.tags(bucket + "/untagged"), [])

    def test_an_empty_file_is_listed_but_not_served(self):
        """Without its attributes, an empty object cannot be distinguished from a truncated file."""
        store = self.start_s3_store(volumes=1)
        bucket = self.plain_bucket("/plain")
        self.ok(self.s3.put(bucket + "/empty", b""))
        self.ok(self.s3.put(bucket + "/full", b"v"))
        store.settle()
        self.imitate_cp(store, store.volumes)

        # The rebuild reports the empty file, and the listing has the sizes of both objects.
        report = self.rebuild(store, "--allow-loss", status=1)
        self.assertIn("/plain/empty", report)
        listing = self.ok(self.s3.get(bucket))
        self.assertEqual(texts(listing, "Contents/Size"), ["0", "1"])

        # A repair neither removes the object nor makes it readable.
        self.repair(store, "--settle", "1ms", status=1)
        listing = self.ok(self.s3.get(bucket, versions=""))
        self.assertEqual(texts(listing, "Version/Size"), ["0", "1"])
        self.expect(self.s3.get(bucket + "/empty"), 503)

    def test_a_move_keeps_the_attributes_that_have_returned(self):
        store = self.start_s3_store(volumes=1)
        key = self.plain_bucket("/plain") + "/k"
        self.ok(self.s3.put(key, b"v", METADATA))
        store.settle()
        original = save(files_of(store, key))  # This includes the attributes.
        self.imitate_cp(store, store.volumes)
        self.rebuild(store, "--allow-loss")

        # The attributes return. They must survive a drain and another rebuild.
        put_back(original)
        store.run_larder("add-volume", store.new_volume().address)
        store.run_larder("drain", store.names()[0])
        wait_for("the old replicas are gone", lambda: not store.files(store.volumes[0]))
        self.rebuild(store)
        self.assertEqual(self.tags(key), ["kept"])

    def test_a_restore_keeps_the_metadata_in_the_backup(self):
        store = self.start_s3_store(volumes=1)

        # A bucket without versioning has three objects.
        bucket = self.plain_bucket("/plain")
        self.ok(self.s3.put(bucket + "/k", b"v", METADATA))
        self.ok(self.s3.put(bucket + "/empty", b"", METADATA))
        self.ok(self.s3.put(bucket + "/null", b"v", METADATA))

        # The other bucket has a locked version that is current, and one below a newer version.
        locked = {**METADATA, MODE: "COMPLIANCE", UNTIL: LATE}
        only_version = self.put(locked)
        key_with_two_versions = self.bucket + "/two"
        older_version = self.put_version(key_with_two_versions, locked)
        newer_version = self.put_version(key_with_two_versions)

        versions = {
            bucket + "/k": "null",
            bucket + "/empty": "null",
            bucket + "/null": "null",
            self.object_key: only_version,
            key_with_two_versions: older_version,
        }
        headers_before = {key: self.headers_of(key, versionId=version) for key, version in versions.items()}
        store.settle()
        backup, _ = self.backup(store)

        # After the backup, delete markers hide two of these versions, and a deletion makes another current.
        self.expect(self.s3.delete(self.object_key), 204)
        self.expect(self.s3.delete(key_with_two_versions, versionId=newer_version), 204)
        self.ok(self.s3.put(bucket, versioning("Enabled"), versioning=""))
        self.expect(self.s3.delete(bucket + "/null"), 204)
        store.settle()

        # The backup is restored on copied disks.
        self.lose_index(store)
        self.imitate_cp(store, store.volumes, seconds_later=60)
        self.start_restored(store, backup)
        report = self.repair(store)

        # Every version gets its metadata and lock from the backup.
        self.assertNotIn("corrupt", report)
        for key, version in versions.items():
            self.assertEqual(self.headers_of(key, versionId=version), headers_before[key], key)
        self.is_locked(only_version)
        self.assert_all_is_well(store)

    def test_verify_counts_the_replicas_without_attributes(self):
        store = self.start_s3_store(volumes=2, replicas=2)
        self.put()
        store.settle()
        remarks = self.assert_all_is_well(store)
        self.assertEqual(remarks, [])

        # `verify` counts the stripped replicas, and names the scrub that restores their attributes.
        copied_volume = store.volumes[0]
        self.imitate_cp(store, [copied_volume])
        (remark,) = self.assert_all_is_well(store)
        count = len(store.files(copied_volume))
        self.assertIn(f"from {count} replicas; 'larder scrub --wait'", remark)

        store.run_larder("scrub", "--wait")
        remarks = self.assert_all_is_well(store)
        self.assertEqual(remarks, [])
