"""A store whose disks were copied without extended attributes becomes healthy again."""
import os

from coded_recovery import put_back, save
from coding import files_of
from corruption import strip
from locks import LATE, MODE, UNTIL
from rebuilds import RebuildTest
from s3 import texts
from waiting import wait_for

DESCRIBED = {"x-amz-meta-m": "kept", "x-amz-tagging": "t=kept"}
NAMES = ("etag", "last-modified", "x-amz-meta-m", "x-amz-tagging-count", MODE, UNTIL)


class CopiedDisks(RebuildTest):
    def copy(self, c, volumes, later=0):
        """Leaves the files as `cp -r` would, if it ran `later` seconds after they were written."""
        for volume in volumes:
            for name in c.files(volume):
                path = os.path.join(volume.dir, name)
                strip(path)
                os.utime(path, (os.path.getmtime(path) + later,) * 2)

    def restore_copies(self, c, backup, status=0):
        c.settle()
        self.lose_index(c)
        self.copy(c, c.volumes, later=60)
        self.start_restored(c, backup)
        return self.repair(c, status=status)

    def described(self, key, **query):
        headers = self.patiently(lambda: self.s3.head(key, **query), 200).headers
        return [headers.get(name) for name in NAMES]

    def verify(self, c):
        lines = self.run_tool(c, 0, "verify").stdout.decode().splitlines()
        self.assertTrue(lines[-1].endswith("all is well"), lines)
        return lines[:-1]

    def write_empty_internals(self):
        """Writes a bucket marker, an upload marker, an empty sidecar and a delete marker."""
        bucket = self.plain_bucket("/plain")
        self.upload(bucket + "/open")
        self.ok(self.s3.put(bucket + "/untagged", b"v", DESCRIBED))
        self.expect(self.s3.delete(bucket + "/untagged", tagging=""), 204)
        self.expect(self.s3.delete(self.bucket + "/marked"), 204)

    def check_empty_internals(self, c):
        self.verify(c)
        self.assertEqual(texts(self.read_back("/plain", uploads=""), "Upload/Key"), ["open"])
        self.assertEqual(self.tags("/plain/untagged"), [])

    def test_empty_internal_objects_survive_a_rebuild(self):
        c = self.store(volumes=1)
        self.write_empty_internals()
        c.settle()
        self.copy(c, c.volumes)
        self.assertNotIn("corrupt", self.rebuild(c))
        self.check_empty_internals(c)

    def test_an_empty_file_is_listed_but_not_served(self):
        c = self.store(volumes=1)
        bucket = self.plain_bucket("/plain")
        self.ok(self.s3.put(bucket + "/empty", b""))
        self.ok(self.s3.put(bucket + "/full", b"v"))
        c.settle()
        self.copy(c, c.volumes)
        self.assertIn("/plain/empty", self.rebuild(c, status=1))
        self.assertEqual(texts(self.ok(self.s3.get(bucket)), "Contents/Size"), ["0", "1"])

        self.repair(c, "--settle", "1ms", status=1)
        self.assertEqual(texts(self.ok(self.s3.get(bucket, versions="")), "Version/Size"), ["0", "1"])
        self.expect(self.s3.get(bucket + "/empty"), 503)

    def test_a_move_keeps_the_attributes_that_have_returned(self):
        c = self.store(volumes=1)
        key = self.plain_bucket("/plain") + "/k"
        self.ok(self.s3.put(key, b"v", DESCRIBED))
        c.settle()
        original = save(files_of(c, key))
        self.copy(c, c.volumes)
        self.rebuild(c)

        put_back(original)
        self.run_tool(c, 0, "add-volume", c.new_volume().address)
        self.run_tool(c, 0, "drain", c.names()[0])
        wait_for("the old replicas are gone", lambda: not c.files(c.volumes[0]))
        self.rebuild(c)
        self.assertEqual(self.tags(key), ["kept"])

    def test_a_restore_keeps_the_metadata_in_the_backup(self):
        c = self.store(volumes=1)
        bucket = self.plain_bucket("/plain")
        locked = {**DESCRIBED, MODE: "COMPLIANCE", UNTIL: LATE}
        plain = [bucket + name for name in ("/k", "/empty", "/null")]
        for key, value in zip(plain, (b"v", b"", b"v")):
            self.ok(self.s3.put(key, value, DESCRIBED))
        hidden = self.put(locked)
        uncovered, removed = (self.ok(self.s3.put(self.bucket + "/two", b"v",
                                                  fields)).headers["x-amz-version-id"]
                              for fields in (locked, None))
        versions = [(key, "null") for key in plain] + [(self.object_key, hidden),
                                                       (self.bucket + "/two", uncovered)]
        expected = [self.described(key, versionId=version) for key, version in versions]
        c.settle()
        backup, _ = self.backup(c)

        # After the backup, deletes change which version is current.
        self.expect(self.s3.delete(self.object_key), 204)
        self.expect(self.s3.delete(self.bucket + "/two", versionId=removed), 204)
        self.ok(self.s3.put(bucket, b"<VersioningConfiguration><Status>Enabled</Status>"
                                    b"</VersioningConfiguration>", versioning=""))
        self.expect(self.s3.delete(bucket + "/null"), 204)

        # Every version gets its metadata and lock from the backup.
        self.assertNotIn("corrupt", self.restore_copies(c, backup))
        self.assertEqual([self.described(key, versionId=version) for key, version in versions], expected)
        self.is_locked(hidden)
        self.verify(c)

    def test_verify_counts_the_replicas_without_attributes(self):
        c = self.store(volumes=2, replicas=2)
        self.put()
        c.settle()
        self.assertEqual(self.verify(c), [])
        self.copy(c, c.volumes[:1])
        line, = self.verify(c)
        self.assertIn("from %d replicas; 'larder scrub --wait'" % len(c.files(c.volumes[0])), line)
        self.run_tool(c, 0, "scrub", "--wait")
        self.assertEqual(self.verify(c), [])
