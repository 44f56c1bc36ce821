"""A disk without extended attributes accepts no lock, tag or ACL that a rebuild would lose.

larder normally keeps those properties in the attributes of the object's file. A sidecar is a separate file
that holds the properties that are set later. The inherited put(), put_retention() and is_locked() act on
self.object_key, in a bucket with object lock. is_locked() asserts that a version cannot be deleted, and
lock_of() returns its retention mode, retention date and legal hold.
"""
from locks import HOLD, LATE, MODE, UNTIL, LockTest
from no_attributes import deny_attributes
from s3 import texts, with_endpoint
from tool_cases import BackupTest
from waiting import wait_for


class WithoutAttributes(LockTest, BackupTest):
    def start_volume_without_attributes(self, store):
        volume = store.new_volume(start=False)
        deny_attributes(volume)
        return volume.start()

    def store_without_attributes(self):
        """Starts a store with one such volume, and provides the S3 client self.s3 and self.bucket."""
        store = self.new_cluster(**with_endpoint(volumes=0, replicas=1), start=False)
        self.start_volume_without_attributes(store)
        store.master = store.new_master()
        store.start_master()
        self.use_new_bucket(store.master)
        return store

    def test_an_upload_cannot_set_a_property_but_a_later_lock_survives_in_a_sidecar(self):
        store = self.store_without_attributes()
        [old_volume] = store.volumes

        # An upload with a lock or a tag is refused, and stores nothing.
        cases = {
            "a retention": {MODE: "COMPLIANCE", UNTIL: LATE},
            "a legal hold": {HOLD: "ON"},
            "a tag": {"x-amz-tagging": "a=1"},
        }
        for name, headers in cases.items():
            with self.subTest(name):
                refusal = self.expect(self.s3.put(self.object_key, b"value", headers), 501)
                self.assertIn(b"extended attributes", refusal.body)
        listing = self.ok(self.s3.get(self.bucket, versions=""))
        self.assertEqual(texts(listing, "Version/Key"), [])

        # A lock that is set after the upload is accepted.
        version = self.put()
        self.ok(self.put_retention("COMPLIANCE", LATE, versionId=version))

        # An object can move to another such disk, even if the index has headers for it.
        self.expect(store.put("/typed", b"value", Content_Type="text/odd"), 201)
        new_volume = self.start_volume_without_attributes(store)
        store.run_larder("add-volume", new_volume.address)
        store.run_larder("drain", old_volume.address)
        wait_for("the old replicas are gone", lambda: not store.files(old_volume))

        # The lock survives a rebuild, whose exit status 1 says that it could not recover everything.
        self.lose_index(store)
        store.run_larder("rebuild", "--db", store.path("index"), "--replicas", "1", "--subvolumes", "2",
                         "--volumes", ",".join(store.names()), "--allow-loss", exit_status=1)
        store.start_master()
        self.is_locked(version)
        self.assertEqual(self.lock_of(self.object_key, versionId=version), ("COMPLIANCE", LATE, None))
