"""A refusal names the policy, permission or reserve that caused it, or what to use instead.

start_s3_store() provides the S3 client self.s3, self.bucket with object lock, and the name self.object_key in
that bucket. credentials() gives the store three access keys: ROOT is an administrator, READER may only read,
and ANN may read and write only below /home/ann/.
"""
import json
import re

from locks import HOLD, LATE, MODE, UNTIL
from rebuilds import RebuildTest
from s3 import endpoint_of
from s3_stores import ANN, READER, ROOT, credentials
from waiting import wait_for

# MinIO's client mc sends its administrative requests to this path, and with this header.
MC_ADMIN = "/minio/admin/v3/"
MC_AGENT = {"User-Agent": "MinIO (linux; amd64) madmin-go/3.0.70 mc/RELEASE"}


class RefusalMessages(RebuildTest):
    def assert_denied_with(self, response, reason):
        self.assert_denied(response)
        self.assertIn(reason, response.body.decode())

    def assert_unsupported_with(self, response, advice):
        self.assert_s3_error(response, 501, "NotImplemented")
        self.assertIn(advice, response.body.decode())

    def test_a_denied_tag_or_lock_names_the_policy(self):
        self.start_s3_store(*credentials(self), account=ROOT, volumes=1)
        headers_by_action = {
            "s3:PutObjectTagging": {"x-amz-tagging": "a=b"},
            "s3:PutObjectLegalHold": {HOLD: "ON"},
            "s3:PutObjectRetention": {MODE: "GOVERNANCE", UNTIL: LATE},
        }
        statement = {"Effect": "Deny", "Principal": "*", "Action": list(headers_by_action),
                     "Resource": "arn:aws:s3:::%s/*" % self.bucket.removeprefix("/")}
        self.expect(self.s3.put(self.bucket, json.dumps({"Statement": statement}).encode(), policy=""), 204)

        for action, headers in headers_by_action.items():
            with self.subTest(action):
                response = self.s3.put(self.object_key, b"v", headers)
                self.assert_denied_with(response, "policy denies")

    def test_a_reader_is_told_which_permission_it_lacks(self):
        cluster = self.start_s3_store(*credentials(self), account=ROOT, volumes=1)
        reader = endpoint_of(cluster.master, account=READER)

        self.assert_denied_with(reader.put(self.object_key, b"v"), "lacks the write permission")
        self.assert_denied_with(reader.put("/new"), "lacks the write permission")
        self.assert_denied_with(reader.put(self.bucket, b"{}", policy=""), "lacks the admin permission")

    def test_an_access_key_with_a_prefix_is_told_that_its_permission_is_limited(self):
        cluster = self.start_s3_store(*credentials(self), account=ROOT, volumes=1)
        ann = endpoint_of(cluster.master, account=ANN)
        self.ok(self.s3.put("/home"))

        self.assert_denied_with(ann.put("/home/bob/k", b"v"), "write permission is limited to other")
        self.assert_denied_with(ann.get("/home"), "read permission is limited to other")
        self.assert_denied_with(ann.copy("/home/bob/k", "/home/ann/k"), "read permission is limited")
        self.assert_denied_with(ann.get(self.bucket, location=""), "is limited to other buckets")

    def test_mc_is_told_what_to_use_instead(self):
        self.start_s3_store(*credentials(self), account=ROOT, volumes=1)
        self.ok(self.s3.put("/minio"))  # mc's admin paths also look like keys in this bucket.

        response = self.s3.get(MC_ADMIN + "storageinfo", MC_AGENT)
        self.assert_unsupported_with(response, "larder status")

        response = self.s3.get(MC_ADMIN + "temporary-account-info", MC_AGENT)
        self.assert_unsupported_with(response, "larder key")

        response = self.s3.put(MC_ADMIN + "set-remote-target", b"x", MC_AGENT, bucket="b")
        self.assert_unsupported_with(response, "larder follow")

        response = self.s3.put(self.bucket, b"<Replication/>", replication="")
        self.assert_unsupported_with(response, "larder follow")

        response = self.s3.get(MC_ADMIN + "tier", MC_AGENT)
        self.assert_unsupported_with(response, "larder-migration(7)")

    def test_the_admin_paths_of_mc_name_objects_for_other_clients(self):
        self.start_s3_store(*credentials(self), account=ROOT, volumes=1)
        self.ok(self.s3.put("/minio"))

        response = self.s3.get(MC_ADMIN + "add-user")

        self.assert_s3_error(response, 404, "NoSuchKey")

    def test_a_full_volume_is_shown_as_full(self):
        cluster = self.start_s3_store(volumes=1)
        [volume] = cluster.volumes
        volume.stop()
        volume.argv += ["--reserve", "1000T"]  # No disk has that much free space.
        volume.start()
        wait_for("the upload is refused", lambda: self.s3.put(self.object_key, b"v").status == 507)
        wait_for("the master knows", lambda: '"full"' in json.dumps(cluster.admin("/admin/volumes")))

        refusal = self.s3.put(self.object_key, b"v")
        status = cluster.run_larder("status", exit_status=1)

        self.assertIn(b"--reserve", refusal.body)
        self.assertRegex(status.stdout, re.escape(volume.address) + " +full ")
