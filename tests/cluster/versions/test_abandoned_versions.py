"""A write that starts over under a second version ID must be one version, even after a rebuild.

In each test, a volume stores the file of the first ID and is then killed. It stays offline until the
index has been lost, so nothing can remove that file. start_s3_store() provides the S3 client self.s3 and an
empty self.bucket. To join the parts of a multipart upload is to concatenate them into the object's file.
"""
import pathlib
import shutil
from concurrent.futures import ThreadPoolExecutor

from s3 import S3Test, files_of, texts
from waiting import wait_for, wait_for_log

ENABLED = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
DATA = b"written once"


class AbandonedVersionsTest(S3Test):
    def versioned_store(self, *master_options, volumes):
        """Returns a store with versioning and three replicas, and an unused key in its bucket."""
        store = self.start_s3_store(*master_options, volumes=volumes, replicas=3)
        self.ok(self.s3.put(self.bucket, ENABLED, versioning=""))
        return store, self.bucket + "/k"

    def volumes_with_data(self, store, prefix):
        """Returns the volumes on which a key with this prefix has a file that holds DATA."""
        paths = [path for path in files_of(store, prefix) if pathlib.Path(path).read_bytes() == DATA]
        return [volume for volume in store.volumes
                if any(path.startswith(volume.dir + "/") for path in paths)]

    def rebuild_and_list_versions(self, store):
        """Deletes the index, starts the killed volumes, rebuilds the index, and returns the listed IDs."""
        store.master.kill()
        shutil.rmtree(store.path("index"))
        for volume in store.volumes:
            if not volume.running():
                volume.start()
        store.run_larder("rebuild", "--db", store.path("index"), "--replicas", "3", "--subvolumes", "2",
                         "--volumes", ",".join(store.names()), master=False)
        store.start_master()

        # patiently() retries while the new master responds with 503.
        listing = self.patiently(lambda: self.s3.get(self.bucket, versions=""), 200)
        return texts(listing, "Version/VersionId")

    def complete_after_failed_join(self):
        """Completes a multipart upload whose join on the volumes fails, so that the master starts over and
        copies the parts itself. Returns the store, the key and the version ID."""
        store, key = self.versioned_store("--min-replicas", "3", volumes=5)
        upload = self.begin_multipart(key, [DATA])
        frozen, killed, _ = self.volumes_with_data(store, prefix="")

        # Of the three volumes with the part, one joins it and dies, and one never responds.
        frozen.pause()
        with ThreadPoolExecutor(1) as pool:
            completing = pool.submit(self.s3.complete, key, upload, [DATA])
            wait_for("a volume has joined the parts", lambda: killed in self.volumes_with_data(store, key))
            killed.kill()
            frozen.kill()
            response = self.ok(completing.result())

        # The master has copied the parts itself. The ETag shows success, because a 200 can carry an error.
        wait_for_log(store.master, "event=parts-through-master")
        self.assertTrue(texts(response, "ETag"), response)
        [version] = texts(self.ok(self.s3.get(self.bucket, versions="")), "Version/VersionId")
        return store, key, version

    def test_a_failed_join_leaves_one_version(self):
        store, key, version = self.complete_after_failed_join()

        versions = self.rebuild_and_list_versions(store)

        self.assertEqual(versions, [version])
        store.wait_idle()
        self.assertEqual(len(files_of(store, key)), store.replicas)

    def test_the_file_of_a_failed_join_does_not_revive_a_deleted_key(self):
        store, key, version = self.complete_after_failed_join()
        self.expect(self.s3.delete(key, versionId=version), 204)

        self.rebuild_and_list_versions(store)

        self.assert_s3_error(self.s3.get(key), 404, "NoSuchKey")

    def test_an_overtaken_put_leaves_one_version(self):
        store, key = self.versioned_store(volumes=3)
        killed, frozen, _ = store.volumes

        # A second PUT overtakes the first, which must therefore start over under a later ID.
        with self.put_all_but_last_byte(key, DATA) as connection:
            overtaking = self.ok(self.s3.put(key, b"overtakes")).headers["x-amz-version-id"]

            # The frozen volume holds up the first PUT until another volume has stored its file and died.
            frozen.pause()
            connection.send(DATA[-1:])
            wait_for("a volume has the first PUT", lambda: killed in self.volumes_with_data(store, key))
            killed.kill()
            frozen.resume()
            overtaken = self.ok(connection.answer("PUT")).headers["x-amz-version-id"]

        self.assertEqual(self.rebuild_and_list_versions(store), [overtaken, overtaking])
