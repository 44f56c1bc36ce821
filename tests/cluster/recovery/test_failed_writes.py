"""Whatever is acknowledged after a failed write still holds after a rebuild.

A failed write can leave a file on one volume. A rebuild creates the index from the files, and could take that
file for the newest state. A later request must therefore supersede it on the disks, even if the request
changes nothing in the index. A tombstone is a file that records a key's deletion until all its replicas are
gone. The janitor is the master's background job that removes leftover files.

rebuild() deletes the index, starts the volumes that are down, and rebuilds. `self.bucket` has object lock,
and put() and put_retention() act on `self.object_key` in it. plain_bucket() creates a bucket without
versioning. soon() repeats a request while it gets 409, and patiently() while it gets 503.
"""
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from typing import NamedTuple

from harness import fetch
from healing import wait_state
from locks import EARLY, HOLD, LATE, UNTIL, versioning
from rebuilds import RebuildTest, tagging
from s3 import delete_document, text, texts
from timing import no_stalls, racing
from waiting import wait_for


class Deletion(NamedTuple):
    send: Callable
    final_status: int  # A retry gets this once a volume has recorded the deletion.


class FailedWrites(RebuildTest):
    def fail_on_first_volume(self, store, *requests):
        """Each request stores one file on the first volume, and fails. That volume then stays offline.
        Returns those files."""
        first, *others = store.volumes
        store.settle()
        files_before = set(store.files(first))

        def new_files():
            return set(store.files(first)) - files_before

        with ThreadPoolExecutor(len(requests)) as pool:
            for volume in others:
                volume.pause()
            responses = [pool.submit(request) for request in requests]
            try:
                wait_for("the first volume has the files", lambda: len(new_files()) == len(requests))
            finally:
                for volume in store.volumes:
                    volume.kill()
        for response in responses:
            self.expect(response.result(), 503)

        for volume in store.volumes:
            wait_state(store, volume, "down")
        with racing():  # The next requests must not wait for the janitor.
            self.start_volumes(store, others)
        return new_files()

    def kill_all_volumes(self, store):
        store.settle()
        for volume in store.volumes:
            volume.kill()
            wait_state(store, volume, "down")

    def rebuild_despite(self, store, misleading_files, *, on):
        """Rebuilds the index, after checking that the volume `on` still has the files that could mislead."""
        self.assertFalse(on.running())  # So the janitor cannot remove them before the index is deleted.
        self.assertTrue(misleading_files)
        self.assertLessEqual(set(misleading_files), set(store.files(on)))
        self.rebuild(store)

    def header_of(self, key, name):
        return self.ok(self.s3.head(key)).headers.get(name)

    def retry_until_recorded(self, deletions):
        for name, deletion in deletions.items():
            wait_for(f"a volume records the deletion of {name}",
                     lambda deletion=deletion: deletion.send().status == deletion.final_status)

    def set_hold(self, key, status):
        body = "<LegalHold><Status>%s</Status></LegalHold>" % status
        return self.s3.put(key, body.encode(), legal_hold="")

    @no_stalls
    def test_confirming_the_earlier_state_supersedes_a_failed_change(self):
        store = self.start_s3_store()
        held = self.bucket + "/held"
        tagged = self.bucket + "/tagged"
        versioned = self.plain_bucket("/versioned")
        plain = self.plain_bucket("/plain")
        self.ok(self.s3.put(versioned, versioning("Enabled"), versioning=""))
        self.ok(self.s3.put(held, b"value", {"x-amz-object-lock-legal-hold": "ON"}))
        self.ok(self.s3.put(tagged, b"value", {"x-amz-tagging": "t=kept"}))
        self.put()
        self.ok(self.put_retention("COMPLIANCE", EARLY))

        # Each of these changes reaches one disk, and fails.
        failed_files = self.fail_on_first_volume(
            store,
            lambda: self.set_hold(held, "OFF"),
            lambda: self.put_retention("COMPLIANCE", LATE),
            lambda: self.s3.put(tagged, tagging("failed"), tagging=""),
            lambda: self.s3.put(versioned, versioning("Suspended"), versioning=""),
            lambda: self.s3.put(plain, tagging("failed"), tagging=""))

        # Clients then confirm the earlier state. That changes nothing in the index, but must win in a
        # rebuild.
        self.ok(self.set_hold(held, "ON"))
        self.ok(self.put_retention("COMPLIANCE", EARLY))
        self.ok(self.s3.put(tagged, tagging("kept"), tagging=""))
        self.ok(self.s3.put(versioned, versioning("Enabled"), versioning=""))
        self.expect(self.s3.delete(plain, tagging=""), 204)

        self.rebuild_despite(store, failed_files, on=store.volumes[0])
        self.assertEqual(self.tags(tagged), ["kept"])
        self.assertEqual(self.header_of(held, HOLD), "ON")
        self.assertEqual(self.header_of(self.object_key, UNTIL), EARLY)
        self.assertEqual(text(self.read_back(versioned, versioning=""), "Status"), "Enabled")
        self.patiently(lambda: self.s3.get(plain, tagging=""), 404)

    @no_stalls
    def test_a_request_that_removes_nothing_supersedes_a_failed_addition(self):
        store = self.start_s3_store()
        self.put()
        failed_files = self.fail_on_first_volume(
            store,
            lambda: self.s3.put(self.object_key, tagging("failed"), tagging=""),
            lambda: self.s3.put("/new", fields={"x-amz-bucket-object-lock-enabled": "true"}))

        # Clients then ask for what the index already has, which must win in a rebuild.
        self.expect(self.s3.delete(self.object_key, tagging=""), 204)
        self.plain_bucket("/new")

        self.rebuild_despite(store, failed_files, on=store.volumes[0])
        self.assertEqual(self.tags(self.object_key), [])
        self.assertEqual(texts(self.read_back("/new", versioning=""), "Status"), [])

    @no_stalls
    def test_a_version_from_before_the_start_is_set_aside_before_another_is_changed(self):
        """The master cannot know that the upload has failed, because its index may be a copy."""
        store = self.start_s3_store()
        first = store.volumes[0]
        self.put()
        [failed_file] = self.fail_on_first_volume(store, lambda: self.s3.put(self.object_key, b"failed"))
        store.master.kill()
        store.client.close()
        store.start_master(ready=False)
        store.wait_master_ready()

        refusal = self.soon(lambda: self.set_hold(self.object_key, "ON"), 503)
        self.assertIn(b"was in progress when the master stopped", refusal.body)

        self.start_volumes(store, [first])
        self.patiently(lambda: self.set_hold(self.object_key, "ON"), 200)
        set_aside = Path(first.dir).rglob(".larder/set-aside/*/*/*/*")
        self.assertEqual([file.name for file in set_aside], [Path(failed_file).name])

    @no_stalls
    def test_a_delete_or_a_change_supersedes_a_failed_put(self):
        store = self.start_s3_store()
        plain = self.plain_bucket("/plain")
        # These keys have no object.
        missing = [plain + "/s3", plain + "/batch", "/native", "/unlinked", self.bucket + "/native"]
        # These keys have one.
        deleted = self.bucket + "/deleted"
        held = self.bucket + "/held"
        overwritten = plain + "/overwritten"
        version = self.ok(self.s3.put(deleted, b"value")).headers["x-amz-version-id"]
        for key in (held, overwritten):
            self.ok(self.s3.put(key, b"value"))

        # A failed PUT of each key leaves a file on the first volume, which is then offline.
        native_puts = [partial(fetch, "PUT", store.url + key, b"failed") for key in missing]
        s3_puts = [partial(self.s3.put, key, b"failed") for key in (deleted, held, overwritten)]
        failed_files = self.fail_on_first_volume(store, *native_puts, *s3_puts)

        # Clients delete those keys in every way, or change their objects.
        self.expect(self.s3.delete(plain + "/s3"), 204)
        batch = self.s3.post(plain, delete_document(["batch"]), delete="")
        self.assertEqual(texts(batch, "Deleted/Key"), ["batch"])
        # Unlike S3, the native API responds with 404 for a key that does not exist.
        self.soon(lambda: store.delete("/native"), 404)
        self.soon(lambda: store.delete(self.bucket + "/native"), 404)
        self.soon(lambda: store.request("UNLINK", "/unlinked"), 404)
        self.expect(self.s3.delete(deleted, versionId=version), 204)
        self.ok(self.set_hold(held, "ON"))

        # No tombstone can cover the failed overwrite without covering the object too, so changes are refused.
        refusal = self.soon(lambda: store.request("UNLINK", overwritten), 503)
        self.assertIn(b"failed upload", refusal.body)
        self.expect(self.s3.put(overwritten, tagging("new"), tagging=""), 503)
        self.assert_object(overwritten, b"value")

        # A new upload supersedes the failed one, and the object can then be changed.
        self.ok(self.s3.put(overwritten, b"again"))
        self.ok(self.s3.put(overwritten, tagging("new"), tagging=""))

        # A rebuild finds the failed files, and revives none of them.
        self.rebuild_despite(store, failed_files, on=store.volumes[0])
        self.assertEqual(texts(self.read_back(self.bucket, versions=""), "Version/Key"), ["held"])
        self.assertEqual(self.header_of(held, HOLD), "ON")
        self.assertEqual(self.tags(overwritten), ["new"])
        for key in missing:
            self.patiently(partial(store.get, key), 404)
        self.verify(store)
        self.assertEqual(store.work_left(), [])

    def test_a_stalled_upload_is_not_taken_for_a_failed_one(self):
        store = self.start_s3_store()
        bucket = self.plain_bucket("/plain")
        existing_key = bucket + "/old"
        new_key = bucket + "/new"
        self.ok(self.s3.put(existing_key, b"value"))
        store.settle()

        # The index lists the files of a stalled upload as work for the janitor, like those of a failed one.
        value = b"later"
        uploads = {key: self.put_all_but_last_byte(key, value) for key in (existing_key, new_key)}
        wait_for("the index has both uploads",
                 lambda: set(uploads) <= {record["key"] for record in store.work_left()})

        # With a volume offline, a failed upload would make the first change fail, and cause a tombstone in
        # the second.
        store.volumes[0].kill()
        self.ok(self.s3.put(existing_key, tagging("t"), tagging=""))
        self.expect(self.s3.delete(new_key), 204)

        for key, connection in uploads.items():
            connection.send(value[-1:])
            self.ok(connection.answer())
            self.assert_object(key, value)

    def test_deletions_of_buckets_and_uploads_fail_until_a_volume_has_recorded_them(self):
        store = self.start_s3_store(volumes=2, replicas=2)
        returning, offline = store.volumes
        plain = self.plain_bucket("/plain")
        upload = self.begin_multipart(self.object_key)
        deletions = {
            "the bucket": Deletion(lambda: self.s3.delete(plain), final_status=404),
            "the upload":
                Deletion(lambda: self.s3.delete(self.object_key, uploadId=upload), final_status=204),
        }
        self.kill_all_volumes(store)
        old_files = store.files(offline)

        # Both deletions fail while the volumes are down, even when they are repeated.
        for _ in range(2):
            for deletion in deletions.values():
                self.soon(deletion.send, 503)

        # They succeed once one volume is back.
        with racing():  # The retries must not wait for the janitor.
            self.start_volumes(store, [returning])
        self.retry_until_recorded(deletions)

        # A rebuild brings back neither the bucket nor the upload.
        self.rebuild_despite(store, old_files, on=offline)
        self.patiently(lambda: self.s3.head(plain), 404)
        self.assertEqual(texts(self.read_back(self.bucket, uploads=""), "Upload/Key"), [])

    def test_deletions_of_objects_fail_until_a_volume_has_recorded_them(self):
        store = self.start_s3_store(volumes=2, replicas=2)
        returning, offline = store.volumes
        plain = self.plain_bucket("/plain")
        version = self.put()
        keys = [plain + "/s3", plain + "/null", plain + "/batch", "/native", "/unlinked"]
        for key in keys:
            self.expect(store.put(key, b"value"), 201)
        deletions = {
            "an object": Deletion(lambda: self.s3.delete(plain + "/s3"), final_status=204),
            "a null version":
                Deletion(lambda: self.s3.delete(plain + "/null", versionId="null"), final_status=204),
            "a version":
                Deletion(lambda: self.s3.delete(self.object_key, versionId=version), final_status=204),
            # Unlike S3, the native API responds with 404 for a key that the index no longer has.
            "a native object": Deletion(lambda: store.delete("/native"), final_status=404),
            "an unlinked object": Deletion(lambda: store.request("UNLINK", "/unlinked"), final_status=404),
        }

        def delete_in_batch():
            """Returns the keys that DeleteObjects reports as deleted."""
            response = self.ok(self.s3.post(plain, delete_document(["batch"]), delete=""))
            return texts(response, "Deleted/Key")

        self.kill_all_volumes(store)
        old_files = store.files(offline)

        # Every deletion fails while the volumes are down, even when it is repeated.
        for _ in range(2):
            for deletion in deletions.values():
                self.soon(deletion.send, 503)
            self.assertEqual(delete_in_batch(), [])

        # They succeed once one volume is back.
        with racing():  # The retries must not wait for the janitor.
            self.start_volumes(store, [returning])
        self.retry_until_recorded(deletions)
        wait_for("a volume records the deletion in the batch", delete_in_batch)

        # A rebuild brings back none of the objects.
        self.rebuild_despite(store, old_files, on=offline)
        for key in (*keys, self.object_key):
            self.patiently(partial(store.get, key), 404)
