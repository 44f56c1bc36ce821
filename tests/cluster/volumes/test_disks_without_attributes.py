"""A disk without extended attributes accepts no lock, tag or ACL that a rebuild would lose.

larder normally keeps those properties in the attributes of the object's file. A sidecar is a separate file
that holds the properties that are set later. The inherited put(), put_retention() and is_locked() act on
self.object_key, in a bucket with object lock.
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
        volume.start()

    def test_properties_are_refused_or_kept_in_a_sidecar(self):
        store = self.new_cluster(**with_endpoint(volumes=0, replicas=1), start=False)
        self.start_volume_without_attributes(store)
        store.master = store.new_master()
        store.start_master()
        self.use_new_bucket(store.master)

        # An upload cannot set a lock or a tag. A lock that is set afterwards is kept in a sidecar file.
        for fields in {MODE: "COMPLIANCE", UNTIL: LATE}, {HOLD: "ON"}, {"x-amz-tagging": "a=1"}:
            answer = self.expect(self.s3.put(self.object_key, b"value", fields), 501)
            self.assertIn(b"extended attributes", answer.body)
        self.assertEqual(texts(self.ok(self.s3.get(self.bucket, versions="")), "Version/Key"), [])
        version = self.put()
        self.ok(self.put_retention("COMPLIANCE", LATE, versionId=version))

        # An object can move to another such disk, even if the index has headers for it.
        self.expect(store.put("/typed", b"value", Content_Type="text/odd"), 201)
        self.start_volume_without_attributes(store)
        store.run_larder("add-volume", store.names()[1])
        store.run_larder("drain", store.names()[0])
        wait_for("the old replicas are gone", lambda: not store.files(store.volumes[0]))

        # The lock survives a rebuild, whose exit status 1 says that it could not recover everything.
        self.lose_index(store)
        store.run_larder("rebuild", "--db", store.path("index"), "--replicas", "1", "--subvolumes", "2",
                         "--volumes", ",".join(store.names()), exit_status=1)
        store.start_master()
        self.is_locked(version)
        self.assertEqual(self.lock_of(self.object_key, versionId=version), ("COMPLIANCE", LATE, None))
