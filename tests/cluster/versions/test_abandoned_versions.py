"""A write that starts over under a second version ID must be one version, even after a rebuild.

In each test, a volume stores the file of the first ID and is then killed. It stays offline until the
index has been lost, so nothing can remove that file."""
import shutil
from concurrent.futures import ThreadPoolExecutor

from s3 import S3Test, files_of, texts
from waiting import wait_for, wait_for_log

ENABLED = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
DATA = b"written once"


class AbandonedVersionsTest(S3Test):
    def versioned_store(self, volumes, *options):
        store = self.start_s3_store(*options, volumes=volumes, replicas=3)
        self.ok(self.s3.put(self.bucket, ENABLED, versioning=""))
        return store, self.bucket + "/k"

    def holders(self, store, prefix):
        """Returns the volumes on which a key with this prefix has a file that holds DATA."""
        def has_data(path):
            with open(path, "rb") as file:
                return file.read() == DATA
        paths = list(filter(has_data, files_of(store, prefix)))
        return [volume for volume in store.volumes
                if any(path.startswith(volume.dir + "/") for path in paths)]

    def versions_after_rebuild(self, store):
        """Deletes the index, starts the killed volumes, rebuilds the index, and returns the listed IDs."""
        store.master.kill()
        shutil.rmtree(store.path("index"))
        for volume in store.volumes:
            if not volume.running():
                volume.start()
        store.run_larder("rebuild", "--db", store.path("index"), "--replicas", "3", "--subvolumes", "2",
                         "--volumes", ",".join(store.names()), master=False)
        store.start_master()
        return texts(self.patiently(lambda: self.s3.get(self.bucket, versions=""), 200), "Version/VersionId")

    def complete_after_failed_join(self):
        """Completes a multipart upload whose join on the volumes fails, so that the master starts over and
        copies the parts itself. Returns the store, the key and the version ID."""
        store, key = self.versioned_store(5, "--min-replicas", "3")
        upload = self.begin_multipart(key, [DATA])
        frozen, killed, _ = self.holders(store, "")

        # Of the three volumes with the part, one joins it and dies, and one never responds.
        frozen.pause()
        with ThreadPoolExecutor(1) as pool:
            completing = pool.submit(self.s3.complete, key, upload, [DATA])
            wait_for("a volume has joined the parts", lambda: killed in self.holders(store, key))
            killed.kill()
            frozen.kill()
            answer = self.ok(completing.result())
        wait_for_log(store.master, "event=parts-through-master")
        self.assertTrue(texts(answer, "ETag"), answer)
        version, = texts(self.ok(self.s3.get(self.bucket, versions="")), "Version/VersionId")
        return store, key, version

    def test_a_failed_join_leaves_one_version(self):
        store, _, version = self.complete_after_failed_join()
        self.assertEqual(self.versions_after_rebuild(store), [version])
        store.wait_idle()
        # Only the three replicas of that version remain.
        self.assertEqual(len(files_of(store, self.bucket + "/k")), 3)

    def test_deleted_key_stays_deleted(self):
        store, key, version = self.complete_after_failed_join()
        self.expect(self.s3.delete(key, versionId=version), 204)
        self.versions_after_rebuild(store)
        self.assert_s3_error(self.s3.get(key), 404, "NoSuchKey")

    def test_an_overtaken_put_leaves_one_version(self):
        store, key = self.versioned_store(3)
        killed, frozen, _ = store.volumes

        # A second PUT overtakes the first, which must therefore start over under a later ID.
        # put_all_but_last_byte() sends all but the last byte.
        with self.put_all_but_last_byte(key, DATA) as connection:
            overtaking = self.ok(self.s3.put(key, b"overtakes")).headers["x-amz-version-id"]
            frozen.pause()
            connection.send(DATA[-1:])
            wait_for("a volume has stored the paused PUT", lambda: killed in self.holders(store, key))
            killed.kill()
            frozen.resume()
            overtaken = self.ok(connection.answer("PUT")).headers["x-amz-version-id"]

        self.assertEqual(self.versions_after_rebuild(store), [overtaken, overtaking])
