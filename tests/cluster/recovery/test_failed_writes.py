"""Whatever is acknowledged after a failed write still holds after a rebuild.

A failed write can leave a file on one volume. A rebuild creates the index from the files, and could take that
file for the newest state. A later request must therefore supersede it on the disks, even if the request
changes nothing in the index. A tombstone is a file that records a key's deletion until all its replicas are
gone. The janitor is the master's background job that removes leftover files.

rebuild() deletes the index, starts the volumes that are down, and rebuilds. `self.bucket` has object lock,
and put() and put_retention() act on its `object_key`. lock_of() returns a version's retention mode, retention date
and legal hold.
"""
from concurrent.futures import ThreadPoolExecutor

from harness import fetch
from healing import wait_state
from locks import EARLY, LATE, versioning
from rebuilds import RebuildTest, tagging
from s3 import delete_document, text, texts
from timing import no_stalls, racing
from waiting import wait_for


class FailedWrites(RebuildTest):
    def fail_on_first_volume(self, store, *requests):
        """Each request stores one file on the first volume, and fails. That volume then stays offline."""
        first, *others = store.volumes
        store.settle()
        before = len(store.files(first))
        with ThreadPoolExecutor(len(requests)) as pool:
            for volume in others:
                volume.pause()
            responses = [pool.submit(request) for request in requests]
            try:
                wait_for("the first volume has the files",
                         lambda: len(store.files(first)) == before + len(requests))
            finally:
                for volume in store.volumes:
                    volume.kill()
        for response in responses:
            self.expect(response.result(), 503)
        for volume in store.volumes:
            wait_state(store, volume, "down")
        with racing():  # The next requests must not wait for the janitor.
            self.start_volumes(store, others)

    def set_hold(self, key, status):
        body = "<LegalHold><Status>%s</Status></LegalHold>" % status
        return self.s3.put(key, body.encode(), legal_hold="")

    @no_stalls
    def test_changes_without_effect(self):
        store = self.start_s3_store()
        held, tagged = self.bucket + "/held", self.bucket + "/tagged"
        versioned, plain = self.plain_bucket("/versioned"), self.plain_bucket("/plain")
        self.ok(self.s3.put(versioned, versioning("Enabled"), versioning=""))
        self.ok(self.s3.put(held, b"value", {"x-amz-object-lock-legal-hold": "ON"}))
        self.ok(self.s3.put(tagged, b"value", {"x-amz-tagging": "t=kept"}))
        self.put()
        self.ok(self.put_retention("COMPLIANCE", EARLY))

        # Each of these changes reaches one disk, and fails.
        self.fail_on_first_volume(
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
        self.rebuild(store)
        self.assertEqual(self.tags(tagged), ["kept"])
        self.assertEqual(self.lock_of(held)[2], "ON")
        self.assertEqual(self.lock_of(self.object_key)[1], EARLY)
        self.assertEqual(text(self.read_back(versioned, versioning=""), "Status"), "Enabled")
        self.patiently(lambda: self.s3.get(plain, tagging=""), 404)

    @no_stalls
    def test_requests_that_remove_nothing(self):
        store = self.start_s3_store()
        self.put()
        self.fail_on_first_volume(
            store,
            lambda: self.s3.put(self.object_key, tagging("failed"), tagging=""),
            lambda: self.s3.put("/new", None, {"x-amz-bucket-object-lock-enabled": "true"}))

        # Clients then ask for what the index already has, which must win in a rebuild.
        self.expect(self.s3.delete(self.object_key, tagging=""), 204)
        self.plain_bucket("/new")
        self.rebuild(store)
        self.assertEqual(self.tags(self.object_key), [])
        self.assertEqual(texts(self.read_back("/new", versioning=""), "Status"), [])

    @no_stalls
    def test_deletes_and_changes_after_failed_puts(self):
        store = self.start_s3_store()
        plain = self.plain_bucket("/plain")
        missing = [plain + "/s3", plain + "/batch", "/native", "/unlinked", self.bucket + "/native"]
        deleted, held, overwritten = self.bucket + "/deleted", self.bucket + "/held", plain + "/overwritten"
        version = self.ok(self.s3.put(deleted, b"value")).headers["x-amz-version-id"]
        for key in (held, overwritten):
            self.ok(self.s3.put(key, b"value"))

        # A failed PUT of each key leaves a file on the first volume, which is then offline.
        self.fail_on_first_volume(
            store, *(lambda key=key: fetch("PUT", store.url + key, b"failed") for key in missing),
            *(lambda key=key: self.s3.put(key, b"failed") for key in (deleted, held, overwritten)))

        # Clients delete those keys in every way, or change their objects.
        self.expect(self.s3.delete(plain + "/s3"), 204)
        self.assertEqual(texts(self.s3.post(plain, delete_document(["batch"]), delete=""), "Deleted/Key"),
                         ["batch"])
        # Unlike S3, the native API responds with 404 for a key that does not exist.
        self.soon(lambda: store.delete("/native"), 404)
        self.soon(lambda: store.delete(self.bucket + "/native"), 404)
        self.soon(lambda: store.request("UNLINK", "/unlinked"), 404)
        self.expect(self.s3.delete(deleted, versionId=version), 204)
        self.ok(self.set_hold(held, "ON"))

        # No tombstone can cover the failed overwrite without covering the object too.
        self.assertIn(b"failed upload", self.soon(lambda: store.request("UNLINK", overwritten), 503).body)
        self.expect(self.s3.put(overwritten, tagging("new"), tagging=""), 503)
        self.assert_object(overwritten, b"value")
        self.ok(self.s3.put(overwritten, b"again"))
        self.ok(self.s3.put(overwritten, tagging("new"), tagging=""))

        # A rebuild finds the failed files, and revives none of them.
        self.rebuild(store)
        self.assertEqual(texts(self.read_back(self.bucket, versions=""), "Version/Key"), ["held"])
        self.assertEqual(self.lock_of(held)[2], "ON")
        self.assertEqual(self.tags(overwritten), ["new"])
        for key in missing:
            self.patiently(lambda key=key: store.get(key), 404)
        self.verify(store)
        self.assertEqual(store.work_left(), [])

    def test_a_stalled_upload_is_not_taken_for_a_failed_one(self):
        store = self.start_s3_store()
        old = self.plain_bucket("/plain") + "/old"
        new = "/plain/new"
        self.ok(self.s3.put(old, b"value"))
        # put_all_but_last_byte() sends a PUT without its last byte, which is the "r" below.
        uploads = [self.put_all_but_last_byte(key, b"later") for key in (old, new)]
        store.volumes[0].kill()
        self.ok(self.s3.put(old, tagging("t"), tagging=""))
        self.expect(self.s3.delete(new), 204)
        for key, upload in zip((old, new), uploads):
            self.ok(upload.send(b"r").answer())
            self.assert_object(key, b"later")

    def test_retried_deletions_of_buckets_and_uploads(self):
        store = self.start_s3_store(volumes=2, replicas=2)
        plain = self.plain_bucket("/plain")
        upload = self.begin_multipart(self.object_key)
        store.settle()

        # Both deletions fail while the volumes are down, even when they are repeated.
        for volume in store.volumes:
            volume.kill()
            wait_state(store, volume, "down")
        requests = [lambda: self.s3.delete(plain), lambda: self.s3.delete(self.object_key, uploadId=upload)]
        for request in requests * 2:
            self.soon(request, 503)

        # They succeed once one volume is back.
        with racing():  # The retries must not wait for the janitor.
            self.start_volumes(store, store.volumes[:1])
        # The retried deletion of the bucket gets 404, and that of the upload gets 204.
        for request, status in zip(requests, (404, 204), strict=True):
            wait_for("a volume records the deletion",
                     lambda request=request, status=status: request().status == status)

        # A rebuild brings back neither the bucket nor the upload.
        self.rebuild(store)
        self.patiently(lambda: self.s3.head(plain), 404)
        self.assertEqual(texts(self.read_back(self.bucket, uploads=""), "Upload/Key"), [])

    def test_retried_deletes_fail_until_a_volume_has_recorded_them(self):
        store = self.start_s3_store(volumes=2, replicas=2)
        plain = self.plain_bucket("/plain")
        version = self.put()
        keys = [plain + "/s3", plain + "/null", plain + "/batch", "/native", "/unlinked"]
        for key in keys:
            self.expect(store.put(key, b"value"), 201)
        store.settle()
        for volume in store.volumes:
            volume.kill()
            wait_state(store, volume, "down")

        requests = [
            # The request, and its status once a volume has recorded the deletion.
            (lambda: self.s3.delete(plain + "/s3"), 204),
            (lambda: self.s3.delete(plain + "/null", versionId="null"), 204),
            (lambda: self.s3.delete(self.object_key, versionId=version), 204),
            (lambda: store.delete("/native"), 404),
            (lambda: store.request("UNLINK", "/unlinked"), 404),
        ]

        def delete_in_batch():
            return texts(self.ok(self.s3.post(plain, delete_document(["batch"]), delete="")), "Deleted/Key")

        # Every deletion fails while the volumes are down, even when it is repeated.
        for _ in range(2):
            for request, _ in requests:
                self.soon(request, 503)
            self.assertEqual(delete_in_batch(), [])

        # They succeed once one volume is back.
        with racing():  # The retries must not wait for the janitor.
            self.start_volumes(store, store.volumes[:1])
        for request, status in requests:
            wait_for("a volume records the deletion",
                     lambda request=request, status=status: request().status == status)
        wait_for("a volume records the deletion", delete_in_batch)

        # A rebuild brings back none of the objects.
        self.rebuild(store)
        for key in (*keys, self.object_key):
            self.patiently(lambda key=key: store.get(key), 404)
