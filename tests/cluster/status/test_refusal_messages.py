"""A refusal names the policy, permission or reserve that caused it, or what to use instead.

self.store() starts a store, and creates self.bucket with object lock. self.s3 is its S3 client. Of the access
keys, ROOT is an administrator, READER may only read, and ANN may read and write only below /home/ann/.
"""
import json
import re

from locks import HOLD, LATE, MODE, UNTIL
from rebuilds import RebuildTest
from s3 import endpoint_of
from s3_stores import ANN, READER, ROOT, credentials
from waiting import wait_for


class RefusalMessages(RebuildTest):
    def test_a_denied_tag_or_lock_names_the_policy(self):
        self.start_s3_store(*credentials(self), account=ROOT, volumes=1)
        extras = {"s3:PutObjectTagging": {"x-amz-tagging": "a=b"}, "s3:PutObjectLegalHold": {HOLD: "ON"},
                  "s3:PutObjectRetention": {MODE: "GOVERNANCE", UNTIL: LATE}}
        statement = {"Effect": "Deny", "Principal": "*", "Action": list(extras),
                     "Resource": "arn:aws:s3:::%s/*" % self.bucket[1:]}
        self.expect(self.s3.put(self.bucket, json.dumps({"Statement": statement}).encode(), policy=""), 204)

        for fields in extras.values():
            response = self.s3.put(self.object_key, b"v", fields)
            self.assert_denied(response)
            self.assertIn(b"policy denies", response.body)

    def test_a_refused_access_key_is_told_which_permission_it_lacks(self):
        cluster = self.start_s3_store(*credentials(self), account=ROOT, volumes=1)
        ann, reader = endpoint_of(cluster.master, account=ANN), endpoint_of(cluster.master, account=READER)
        self.ok(self.s3.put("/home"))

        for response, reason in ((reader.put(self.object_key, b"v"), "lacks the write permission"),
                                 (reader.put("/new"), "lacks the write permission"),
                                 (reader.put(self.bucket, b"{}", policy=""), "lacks the admin permission"),
                                 (ann.put("/home/bob/k", b"v"), "write permission is limited to other"),
                                 (ann.get("/home"), "read permission is limited to other"),
                                 (ann.copy("/home/bob/k", "/home/ann/k"), "read permission is limited"),
                                 (ann.get(self.bucket, location=""), "is limited to other buckets")):
            self.assert_denied(response)
            self.assertIn(reason, response.body.decode())

    def test_mc_is_told_what_to_use_instead(self):
        self.start_s3_store(*credentials(self), account=ROOT, volumes=1)
        admin, mc = "/minio/admin/v3/", {"User-Agent": "MinIO (linux; amd64) madmin-go/3.0.70 mc/RELEASE"}
        self.ok(self.s3.put("/minio"))  # mc's admin paths also look like keys in this bucket.

        # Each unsupported request of mc is told what larder offers instead.
        for response, advice in ((self.s3.get(admin + "storageinfo", mc), "larder status"),
                                 (self.s3.get(admin + "temporary-account-info", mc), "larder key"),
                                 (self.s3.put(admin + "set-remote-target", b"x", mc, bucket="b"),
                                  "larder follow"),
                                 (self.s3.put(self.bucket, b"<Replication/>", replication=""),
                                  "larder follow"),
                                 (self.s3.get(admin + "tier", mc), "larder-migration(7)")):
            self.assert_s3_error(response, 501, "NotImplemented")
            self.assertIn(advice, response.body.decode())

        # For other clients, these paths name objects.
        self.assert_s3_error(self.s3.get(admin + "add-user"), 404, "NoSuchKey")

    def test_a_full_volume_is_shown_as_full(self):
        cluster = self.start_s3_store(volumes=1)
        volume, = cluster.volumes
        volume.stop()
        volume.argv += ["--reserve", "1000T"]  # No disk has that much free space.
        volume.start()
        wait_for("the upload is refused", lambda: self.s3.put(self.object_key, b"v").status == 507)
        wait_for("the master knows", lambda: '"full"' in json.dumps(cluster.admin("/admin/volumes")))

        self.assertIn(b"--reserve", self.s3.put(self.object_key, b"v").body)
        finished = cluster.run_larder("status", exit_status=1)
        self.assertRegex(finished.stdout, re.escape(volume.address) + " +full ")
