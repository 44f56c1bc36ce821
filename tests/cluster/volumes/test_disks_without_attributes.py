"""A disk without extended attributes accepts no lock, tag or ACL that a rebuild would lose."""
from locks import HOLD, LATE, MODE, UNTIL, LockTest
from no_attributes import deny_attributes
from s3 import texts, with_endpoint
from tool_cases import BackupTest
from waiting import wait_for


class WithoutAttributes(LockTest, BackupTest):
    def new_disk(self, c):
        volume = c.new_volume(start=False)
        deny_attributes(volume)
        volume.start()

    def test_properties_are_refused_or_kept_in_a_sidecar(self):
        c = self.new_cluster(**with_endpoint(volumes=0, replicas=1), start=False)
        self.new_disk(c)
        c.master = c.new_master()
        c.start_master()
        self.enter(c.master)
        for fields in {MODE: "COMPLIANCE", UNTIL: LATE}, {HOLD: "ON"}, {"x-amz-tagging": "a=1"}:
            answer = self.expect(self.s3.put(self.object_key, b"value", fields), 501)
            self.assertIn(b"extended attributes", answer.body)
        self.assertEqual(texts(self.ok(self.s3.get(self.bucket, versions="")), "Version/Key"), [])
        version = self.put()
        self.ok(self.retain("COMPLIANCE", LATE, versionId=version))

        # An object can move to another such disk, even if the index has headers for it.
        self.expect(c.put("/typed", b"value", Content_Type="text/odd"), 201)
        self.new_disk(c)
        self.run_tool(c, 0, "add-volume", c.names()[1])
        self.run_tool(c, 0, "drain", c.names()[0])
        wait_for("the old replicas are gone", lambda: not c.files(c.volumes[0]))

        self.lose_index(c)
        self.run_tool(c, 1, "rebuild", "--db", c.path("index"), "--replicas", "1", "--subvolumes", "2",
                      "--volumes", ",".join(c.names()))
        c.start_master()
        self.is_locked(version)
        self.assertEqual(self.lock_of(self.object_key, versionId=version), ("COMPLIANCE", LATE, None))
