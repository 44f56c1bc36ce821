"""Object lock: retention, legal hold and the default retention, through S3 and the native API.

A retention protects a version until a date, here EARLY or LATE. In the mode GOVERNANCE, a permitted request
with the header BYPASS can override it, but in the mode COMPLIANCE nobody can. A legal hold protects a version
until it is turned off.

Each test has the S3 client self.s3, and its own self.bucket with object lock. The inherited helpers act on
self.object_key in that bucket. put() stores a version and returns its ID. is_locked() asserts that a version
cannot be deleted and is intact. batch_errors() tries to delete a version with DeleteObjects, and returns the
error codes. lock_of() returns a key's mode, date and hold.
"""
import json
import shutil
import time
import unittest
from concurrent.futures import ThreadPoolExecutor

from access import Secret, basic, file_with
from clocks import DAY
from locks import BYPASS, EARLY, HOLD, LATE, MODE, UNTIL, LockTest, configuration, versioning
from masters import have_etcd
from prerequisites import seconds_of
from s3 import endpoint_of, text, texts
from s3_stores import S3Masters
from shards import Joining, ShardsTest
from waiting import wait_for

# Each is an access key and its secret key. APP may only read and write.
ADMIN = ("root", "secret-1")
APP = ("app", "secret-2")


def default_compliance(days):
    """Returns a bucket's lock configuration with a default retention."""
    return configuration(f"<Mode>COMPLIANCE</Mode><Days>{days}</Days>")


class Requests(LockTest):
    SHARED = True  # These tests share the store self.cluster.

    def test_the_lock_enables_versioning_and_cannot_be_turned_off(self):
        self.assertEqual(text(self.s3.get(self.bucket, object_lock=""), "ObjectLockEnabled"), "Enabled")
        self.assertEqual(text(self.s3.get(self.bucket, versioning=""), "Status"), "Enabled")

        suspension = self.s3.put(self.bucket, versioning("Suspended"), versioning="")
        self.assert_s3_error(suspension, 409, "InvalidBucketState")

        disabled = configuration().replace(b">Enabled<", b">Disabled<")
        self.assert_s3_error(self.s3.put(self.bucket, disabled, object_lock=""), 400, "MalformedXML")

        deletion = self.s3.delete(self.bucket, object_lock="")
        self.assertGreaterEqual(deletion.status, 400)
        self.ok(self.s3.get(self.bucket, object_lock=""))

    def switch_to_a_bucket_without_lock(self):
        """Replaces self.bucket and self.object_key, and stores an object there."""
        self.bucket += "-plain"
        self.object_key = self.bucket + "/k"
        self.ok(self.s3.put(self.bucket))
        self.ok(self.s3.put(self.object_key, b"value", {HOLD: "OFF"}))  # "OFF" needs no object lock.

    def test_a_bucket_without_lock_has_no_configuration_and_refuses_a_hold(self):
        self.switch_to_a_bucket_without_lock()

        response = self.s3.get(self.bucket, object_lock="")
        self.assert_s3_error(response, 404, "ObjectLockConfigurationNotFoundError")

        multipart_upload = self.s3.post(self.object_key, fields={HOLD: "ON"}, uploads="")
        self.assert_s3_error(multipart_upload, 400, "InvalidRequest")

    def test_a_lock_that_is_enabled_later_needs_versioning_and_protects_the_null_version(self):
        self.switch_to_a_bucket_without_lock()

        refusal = self.s3.put(self.bucket, configuration(), object_lock="")
        self.assert_s3_error(refusal, 409, "InvalidBucketState")

        self.ok(self.s3.put(self.bucket, versioning("Enabled"), versioning=""))
        self.ok(self.s3.put(self.bucket, configuration(), object_lock=""))

        # The object from before versioning has the ID "null". It stays locked under a newer version.
        self.ok(self.put_legal_hold("ON"))
        self.is_locked("null")
        self.put()
        self.is_locked("null")

    def test_a_write_during_delete_bucket_keeps_the_bucket_locked(self):
        uploads = 60  # DeleteBucket aborts these multipart uploads after it has found the bucket empty.
        for _ in range(uploads):
            self.begin_multipart(self.object_key)
        self.ok(self.s3.put(self.bucket, default_compliance(days=1), object_lock=""))

        def has_aborted_an_upload():
            return len(texts(self.s3.get(self.bucket, uploads=""), "Upload")) != uploads

        # A PUT finishes while DeleteBucket is aborting the multipart uploads.
        writing = self.put_all_but_last_byte(self.object_key, b"value")
        with ThreadPoolExecutor() as pool:
            deletion = pool.submit(endpoint_of(self.cluster.master).delete, self.bucket)
            wait_for("DeleteBucket has begun", lambda: deletion.done() or has_aborted_an_upload(), every=0)
            writing.send(b"e")
            written = writing.answer()

        # Either request may win, but a stored object is always locked.
        if written.status == 200:
            self.assert_s3_error(deletion.result(), 409, "BucketNotEmpty")
            self.assertEqual(text(self.s3.get(self.bucket, object_lock=""), "ObjectLockEnabled"), "Enabled")
            self.is_locked(written.headers["x-amz-version-id"])
        else:  # The settings were removed first.
            self.expect(written, 503)
            self.expect(deletion.result(), 204)

    def test_only_an_existing_version_can_be_locked(self):
        self.assert_s3_error(self.put_legal_hold("ON"), 404, "NoSuchKey")

        self.put()
        unused_id = "1v"
        self.assert_s3_error(self.put_legal_hold("ON", versionId=unused_id), 404, "NoSuchVersion")

        # The refused requests have left the existing version without a lock.
        retention = self.s3.get(self.object_key, retention="")
        self.assert_s3_error(retention, 404, "NoSuchObjectLockConfiguration")
        hold = self.s3.get(self.object_key, legal_hold="")
        self.assert_s3_error(hold, 404, "NoSuchObjectLockConfiguration")

        marker = self.s3.delete(self.object_key).headers["x-amz-version-id"]
        self.assert_s3_error(self.put_legal_hold("ON", versionId=marker), 405, "MethodNotAllowed")

    def test_only_a_bypass_shortens_a_governance_retention_or_deletes_its_version(self):
        version = self.put({MODE: "GOVERNANCE", UNTIL: EARLY})
        self.is_locked(version)

        # A retention can be extended, but only a bypass shortens it.
        self.ok(self.put_retention("GOVERNANCE", LATE))
        self.assert_denied(self.put_retention("GOVERNANCE", EARLY))
        self.ok(self.put_retention("GOVERNANCE", EARLY, BYPASS))
        self.assertEqual(self.lock_of(self.object_key), ("GOVERNANCE", EARLY, None))

        # The shortened retention still binds the native API and DeleteObjects.
        self.expect(self.cluster.request("DELETE", self.object_key, query="versionId=" + version), 403)
        self.assertEqual(self.batch_errors(version), ["AccessDenied"])

        # With a bypass, both DeleteObjects and DeleteObject succeed.
        second_version = self.put({MODE: "GOVERNANCE", UNTIL: EARLY})
        self.assertEqual(self.batch_errors(second_version, BYPASS), [])
        self.expect(self.s3.delete(self.object_key, BYPASS, versionId=version), 204)

    def test_no_request_overrides_a_compliance_retention(self):
        version = self.put()
        self.ok(self.put_retention("COMPLIANCE", LATE))
        self.assert_denied(self.put_retention("COMPLIANCE", EARLY, BYPASS))

        # A change of the tags keeps the lock.
        self.expect(self.s3.delete(self.object_key, tagging=""), 204)
        self.is_locked(version, BYPASS)
        self.expect(self.cluster.request("DELETE", self.object_key, query="versionId=" + version), 403)

        # `larder rm` only adds a delete marker, under which the version stays locked.
        self.cluster.run_larder("rm", self.object_key)
        self.assertEqual(self.batch_errors(version, BYPASS), ["AccessDenied"])
        self.assert_s3_error(self.s3.delete(self.bucket), 409, "BucketNotEmpty")
        self.is_locked(version, BYPASS)

    def test_every_kind_of_write_gets_the_default_retention(self):
        key = self.object_key
        self.ok(self.s3.put(self.bucket, default_compliance(days=2), object_lock=""))
        # This is the source of the copies, which must not inherit its lock.
        self.put({MODE: "GOVERNANCE", UNTIL: EARLY, HOLD: "ON"})
        # The native requests try to avoid the default with an internal header, whose retention ended in 1970.
        forged = {"Larder-Retention": "GOVERNANCE 1"}

        self.ok(self.s3.put(key + "-s3", b"value"))
        self.ok(self.s3.copy(key, key + "-copy"))
        self.put_in_parts(key + "-parts", [b"part"])
        self.expect(self.cluster.request("PUT", key + "-native", b"value", forged), 201)
        self.expect(self.cluster.request("PUT", key + "-from", headers=forged, query="from=" + key), 201)

        for suffix in ("-s3", "-copy", "-parts", "-native", "-from"):
            with self.subTest(suffix):
                mode, until, hold = self.lock_of(key + suffix)
                self.assertEqual(mode, "COMPLIANCE")
                self.assertAlmostEqual(seconds_of(until), time.time() + 2 * DAY, delta=600)
                self.assertIsNone(hold)

    def test_the_default_retention_spares_an_upload_with_its_own_lock_and_a_delete_marker(self):
        self.ok(self.s3.put(self.bucket, default_compliance(days=2), object_lock=""))

        self.put({MODE: "GOVERNANCE", UNTIL: EARLY, HOLD: "ON"})
        self.assertEqual(self.lock_of(self.object_key), ("GOVERNANCE", EARLY, "ON"))

        self.put_in_parts(self.object_key, [b"part"], {MODE: "GOVERNANCE", UNTIL: LATE, HOLD: "ON"})
        self.assertEqual(self.lock_of(self.object_key), ("GOVERNANCE", LATE, "ON"))

        marker = self.s3.delete(self.object_key).headers["x-amz-version-id"]
        self.expect(self.s3.delete(self.object_key, versionId=marker), 204)


class S3Groups(Joining, S3Masters):
    """The first shard has several masters, each with an S3 endpoint."""


class Stores(LockTest, ShardsTest):
    def test_a_rebuilt_index_has_the_latest_lock_of_each_version(self):
        store = self.start_s3_store(volumes=1)
        unchanged = self.put({MODE: "GOVERNANCE", UNTIL: EARLY})
        changed = self.put({MODE: "GOVERNANCE", UNTIL: EARLY})
        unlocked = self.put({MODE: "GOVERNANCE", UNTIL: EARLY})
        self.ok(self.put_retention("COMPLIANCE", LATE, BYPASS, versionId=changed))
        # An empty retention removes the lock.
        self.ok(self.put_retention(mode=None, until=None, fields=BYPASS, versionId=unlocked))

        store.master.kill()
        shutil.rmtree(store.path("index"))
        store.run_larder("rebuild", "--db", store.path("index"), "--replicas", "1", "--subvolumes", "2",
                         "--volumes", store.names()[0], master=False)
        store.start_master()

        # The rebuilt index knows which versions are locked and which were released.
        self.is_locked(unchanged)
        self.expect(self.s3.delete(self.object_key, versionId=unlocked), 204)

        # A lock holds while its volume is offline.
        store.volumes[0].stop()
        self.assert_denied(self.s3.delete(self.object_key, BYPASS, versionId=changed))

        # The changed version is now the current one, and its new retention has survived.
        store.volumes[0].start()
        wait_for("the volume is back", lambda: self.s3.get(self.object_key).status == 200)
        self.assertEqual(self.lock_of(self.object_key), ("COMPLIANCE", LATE, None))
        self.is_locked(changed, BYPASS)

    def store_with_credentials(self, account):
        """Starts a store with the access keys ADMIN and APP, and makes self.s3 act as `account`."""
        secret = Secret()
        accounts = file_with(f"{' '.join(ADMIN)} admin\n{' '.join(APP)} read,write\n")
        store = self.start_s3_store("--credentials", accounts, *secret.options, account=ADMIN, volumes=1,
                                    volume_options=secret.options)
        self.s3 = endpoint_of(store.master, account=account)
        return store

    def test_read_and_write_permissions_neither_bypass_nor_configure_a_lock(self):
        store = self.store_with_credentials(account=APP)
        version = self.put({MODE: "GOVERNANCE", UNTIL: LATE})

        self.is_locked(version, BYPASS)
        self.assertEqual(self.batch_errors(version, BYPASS), ["AccessDenied"])
        self.assert_denied(self.put_retention("GOVERNANCE", EARLY, BYPASS))
        self.assert_denied(self.s3.put(self.bucket, configuration(), object_lock=""))

        # The volume server's response does not reveal the internal header that holds the lock.
        redirected = self.ok(store.request("GET", self.object_key, headers=basic(":".join(APP))))
        self.assertNotIn("larder-retention", redirected.headers)

        # The administrator can bypass the same lock.
        admin = endpoint_of(store.master, account=ADMIN)
        self.expect(admin.delete(self.object_key, BYPASS, versionId=version), 204)

    def test_lifting_a_legal_hold_needs_admin_or_a_policy(self):
        store = self.store_with_credentials(account=APP)
        app, admin = self.s3, endpoint_of(store.master, account=ADMIN)
        version = self.put()

        # An access key with "write" can set a hold, but cannot lift it.
        self.ok(self.put_legal_hold("ON"))
        self.assert_denied(self.put_legal_hold("OFF"))
        self.assert_denied(self.put_legal_hold("OFF", versionId=version))
        self.is_locked(version)

        # The administrator can lift it.
        self.s3 = admin
        self.ok(self.put_legal_hold("OFF"))
        self.ok(self.put_legal_hold("ON"))

        # So can the access key, once the bucket's policy allows that.
        allow = {"Effect": "Allow", "Principal": {"AWS": APP[0]}, "Action": "s3:PutObjectLegalHold",
                 "Resource": f"arn:aws:s3:::{self.bucket.removeprefix('/')}/*"}
        self.expect(admin.put(self.bucket, json.dumps({"Statement": [allow]}).encode(), policy=""), 204)
        self.s3 = app
        self.ok(self.put_legal_hold("OFF"))
        self.expect(app.delete(self.object_key, versionId=version), 204)

    def test_delete_objects_needs_each_permission_for_the_key_and_not_only_for_the_bucket(self):
        self.store_with_credentials(account=ADMIN)
        version = self.put({MODE: "GOVERNANCE", UNTIL: LATE})

        for action in "s3:BypassGovernanceRetention", "s3:DeleteObjectVersion":
            deny = {"Effect": "Deny", "Principal": "*", "Action": action,
                    "Resource": "arn:aws:s3:::" + self.object_key.removeprefix("/")}
            self.expect(self.s3.put(self.bucket, json.dumps({"Statement": [deny]}).encode(), policy=""), 204)
            self.assertEqual(self.batch_errors(version, BYPASS), ["AccessDenied"], action)

        self.expect(self.s3.delete(self.bucket, policy=""), 204)
        self.assertEqual(self.batch_errors(version, BYPASS), [])

    @unittest.skipUnless(have_etcd(), "needs etcd 3.4 or later")
    def test_locks_that_were_set_through_a_follower_move_to_a_new_shard(self):
        store = self.new_store(S3Groups, masters=2, etcds=1, volumes=1, subvolumes=1)
        follower = next(master for master in store.masters if not store.report(master)["writes"])
        self.use_new_bucket(follower)

        # Each key gets a locked version, and then a newer one.
        versions = {}
        for number in range(8):
            self.object_key = f"{self.bucket}/k{number}"
            versions[self.object_key] = self.put()
            self.ok(self.put_retention("GOVERNANCE", EARLY))
            self.put()

        # The locks still hold, and can be changed, after a second shard has joined.
        store.join(options=[])
        for key, version in versions.items():
            self.object_key = key
            self.is_locked(version)
            self.ok(self.put_legal_hold("ON", versionId=version))
            self.is_locked(version, BYPASS)
            self.ok(self.put_legal_hold("OFF", versionId=version))
            self.expect(self.s3.delete(self.object_key, BYPASS, versionId=version), 204)
