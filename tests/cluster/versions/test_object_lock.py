"""Object lock: retention, legal hold and the default retention, through S3 and the native API.

A retention protects a version until a date, here EARLY or LATE. In the mode GOVERNANCE, a permitted request
with the header BYPASS can override it, but in the mode COMPLIANCE nobody can. A legal hold protects a version
until it is turned off.

Each test has a bucket with object lock. The inherited put(), put_retention() and put_legal_hold() act on self.object_key.
is_locked() checks that a version cannot be deleted and is intact. lock_of() returns the mode, the date and
the hold. batch_errors() tries to delete a version with DeleteObjects, and returns the error codes.
"""
import json
import shutil
import time
import unittest
from concurrent.futures import ThreadPoolExecutor

from access import Secret, basic, file_with
from clocks import DAY
from harness import Cluster
from locks import BYPASS, EARLY, HOLD, LATE, MODE, UNTIL, LockTest, configuration, versioning
from masters import have_etcd
from prerequisites import seconds_of
from s3 import endpoint_of, text, texts, with_endpoint
from s3_stores import S3Masters
from shards import Joining, ShardsTest
from waiting import wait_for


class Requests(LockTest):
    SHARED = True  # These tests share the store self.cluster.

    def test_the_lock_enables_versioning_and_cannot_be_turned_off(self):
        self.assertEqual(text(self.s3.get(self.bucket, object_lock=""), "ObjectLockEnabled"), "Enabled")
        self.assertEqual(text(self.s3.get(self.bucket, versioning=""), "Status"), "Enabled")
        self.assert_s3_error(self.s3.put(self.bucket, versioning("Suspended"), versioning=""), 409,
                             "InvalidBucketState")
        disabled = configuration().replace(b">Enabled<", b">Disabled<")
        self.assert_s3_error(self.s3.put(self.bucket, disabled, object_lock=""), 400, "MalformedXML")
        self.assertGreaterEqual(self.s3.delete(self.bucket, object_lock="").status, 400)
        self.ok(self.s3.get(self.bucket, object_lock=""))

    def test_enabling_it_later(self):
        self.bucket += "-plain"
        self.object_key = self.bucket + "/k"
        self.ok(self.s3.put(self.bucket))
        self.ok(self.s3.put(self.object_key, b"value", {HOLD: "OFF"}))

        # Without object lock, the bucket has no configuration and refuses a hold.
        self.assert_s3_error(self.s3.get(self.bucket, object_lock=""), 404, "ObjectLockConfigurationNotFoundError")
        self.assert_s3_error(self.s3.post(self.object_key, None, {HOLD: "ON"}, uploads=""), 400, "InvalidRequest")
        self.assert_s3_error(self.s3.put(self.bucket, configuration(), object_lock=""), 409, "InvalidBucketState")

        # With versioning, the lock can be enabled, and it also protects the null version.
        self.ok(self.s3.put(self.bucket, versioning("Enabled"), versioning=""))
        self.ok(self.s3.put(self.bucket, configuration(), object_lock=""))
        self.ok(self.put_legal_hold("ON"))
        self.is_locked("null")
        self.put()
        self.is_locked("null")

    def test_a_write_during_delete_bucket_keeps_the_bucket_locked(self):
        for _ in range(60):  # DeleteBucket aborts these after it has found the bucket empty.
            self.begin_multipart(self.object_key)
        self.ok(self.s3.put(self.bucket, configuration("<Mode>COMPLIANCE</Mode><Days>1</Days>"),
                            object_lock=""))

        # The upload finishes while DeleteBucket is aborting the multipart uploads. put_all_but_last_byte() sends all but
        # the last byte, and the loop waits until the first multipart upload is gone.
        writing = self.put_all_but_last_byte(self.object_key, b"value")
        with ThreadPoolExecutor() as pool:
            deletion = pool.submit(endpoint_of(self.cluster.master).delete, self.bucket)
            while not deletion.done() and len(texts(self.s3.get(self.bucket, uploads=""), "Upload")) == 60:
                pass
            written = writing.send(b"e").answer()

        # Either request may win, but a stored object is always locked.
        if written.status == 200:
            self.assert_s3_error(deletion.result(), 409, "BucketNotEmpty")
            self.assertEqual(text(self.s3.get(self.bucket, object_lock=""), "ObjectLockEnabled"), "Enabled")
            self.is_locked(written.headers["x-amz-version-id"])
        else:  # The settings were removed first.
            self.assertEqual((written.status, deletion.result().status), (503, 204))

    def test_only_an_existing_version_can_be_locked(self):
        self.assert_s3_error(self.put_legal_hold("ON"), 404, "NoSuchKey")
        self.put()
        self.assert_s3_error(self.put_legal_hold("ON", versionId="1v"), 404, "NoSuchVersion")  # A valid but unused ID.
        self.assert_s3_error(self.s3.get(self.object_key, retention=""), 404, "NoSuchObjectLockConfiguration")
        self.assert_s3_error(self.s3.get(self.object_key, legal_hold=""), 404, "NoSuchObjectLockConfiguration")
        marker = self.s3.delete(self.object_key).headers["x-amz-version-id"]
        self.assert_s3_error(self.put_legal_hold("ON", versionId=marker), 405, "MethodNotAllowed")

    def test_governance(self):
        version = self.put({MODE: "GOVERNANCE", UNTIL: EARLY})
        self.is_locked(version)

        # A retention can be extended, but only a bypass shortens it.
        self.ok(self.put_retention("GOVERNANCE", LATE))
        self.assert_denied(self.put_retention("GOVERNANCE", EARLY))
        self.ok(self.put_retention("GOVERNANCE", EARLY, BYPASS))
        self.assertEqual(self.lock_of(self.object_key), ("GOVERNANCE", EARLY, None))

        # Only a bypass deletes the version.
        self.expect(self.cluster.request("DELETE", self.object_key, query="versionId=" + version), 403)
        self.assertEqual(self.batch_errors(version), ["AccessDenied"])
        self.assertEqual(self.batch_errors(self.put({MODE: "GOVERNANCE", UNTIL: EARLY}), BYPASS), [])
        self.expect(self.s3.delete(self.object_key, BYPASS, versionId=version), 204)

    def test_compliance_binds_every_route(self):
        version = self.put()
        self.ok(self.put_retention("COMPLIANCE", LATE))
        self.assert_denied(self.put_retention("COMPLIANCE", EARLY, BYPASS))
        self.expect(self.s3.delete(self.object_key, tagging=""), 204)  # Changing the tags keeps the lock.
        self.is_locked(version, BYPASS)
        self.expect(self.cluster.request("DELETE", self.object_key, query="versionId=" + version), 403)
        self.cluster.run_larder("rm", self.object_key)  # This adds a delete marker.
        self.assertEqual(self.batch_errors(version, BYPASS), ["AccessDenied"])
        self.assert_s3_error(self.s3.delete(self.bucket), 409, "BucketNotEmpty")
        self.is_locked(version, BYPASS)

    def test_default_retention(self):
        self.ok(self.s3.put(self.bucket, configuration("<Mode>COMPLIANCE</Mode><Days>2</Days>"),
                            object_lock=""))

        # A request's own lock takes precedence over the default.
        self.put({MODE: "GOVERNANCE", UNTIL: EARLY, HOLD: "ON"})
        self.assertEqual(self.lock_of(self.object_key), ("GOVERNANCE", EARLY, "ON"))

        # Every other kind of write gets the default, and cannot avoid it with an internal header.
        self.ok(self.s3.put(self.object_key + "-s3", b"value"))
        self.ok(self.s3.copy(self.object_key, self.object_key + "-copy"))
        self.put_in_parts(self.object_key + "-parts", [b"part"])
        forged = {"Larder-Retention": "GOVERNANCE 1"}  # This retention would have ended in 1970.
        self.expect(self.cluster.request("PUT", self.object_key + "-native", b"value", forged), 201)
        self.expect(self.cluster.request("PUT", self.object_key + "-from", None, forged,
                                         "from=" + self.object_key), 201)
        for name in ("-s3", "-copy", "-parts", "-native", "-from"):
            mode, until, hold = self.lock_of(self.object_key + name)
            self.assertEqual((mode, hold), ("COMPLIANCE", None), name)
            self.assertAlmostEqual(seconds_of(until), time.time() + 2 * DAY, delta=600)

        # A multipart upload can have its own lock, and a delete marker has none.
        self.put_in_parts(self.object_key, [b"part"], {MODE: "GOVERNANCE", UNTIL: LATE, HOLD: "ON"})
        self.assertEqual(self.lock_of(self.object_key), ("GOVERNANCE", LATE, "ON"))
        marker = self.s3.delete(self.object_key).headers["x-amz-version-id"]
        self.expect(self.s3.delete(self.object_key, versionId=marker), 204)


class S3Groups(Joining, S3Masters):
    """The first shard has several masters, each with an S3 endpoint."""


class Stores(LockTest, ShardsTest):
    def test_rebuild(self):
        store = self.start_s3_store(volumes=1)
        unchanged, changed, unlocked = (self.put({MODE: "GOVERNANCE", UNTIL: EARLY}) for _ in range(3))
        self.ok(self.put_retention("COMPLIANCE", LATE, BYPASS, versionId=changed))
        self.ok(self.put_retention(None, None, BYPASS, versionId=unlocked))  # This removes the retention.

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

        # The changed retention has survived.
        store.volumes[0].start()
        wait_for("the volume is back", lambda: self.s3.get(self.object_key).status == 200)
        self.assertEqual(self.lock_of(self.object_key), ("COMPLIANCE", LATE, None))
        self.is_locked(changed, BYPASS)

    def test_permissions(self):
        root, app = ("root", "secret-1"), ("app", "secret-2")
        secret = Secret()
        accounts = file_with("%s %s admin\n%s %s read,write\n" % (*root, *app))
        store = Cluster(**with_endpoint("--credentials", accounts, *secret.options, volumes=1,
                                        volume_options=secret.options))
        self.addCleanup(self._close, store)
        self.use_new_bucket(store.master, account=root)
        admin = self.s3
        self.s3 = endpoint_of(store.master, account=app)

        # An account that may only read and write can neither bypass a lock nor configure one.
        version = self.put({MODE: "GOVERNANCE", UNTIL: LATE})
        self.is_locked(version, BYPASS)
        self.assertEqual(self.batch_errors(version, BYPASS), ["AccessDenied"])
        self.assert_denied(self.put_retention("GOVERNANCE", EARLY, BYPASS))
        self.assert_denied(self.s3.put(self.bucket, configuration(), object_lock=""))
        # The volume server's response does not reveal the internal header that holds the lock.
        redirected = self.ok(store.request("GET", self.object_key, None, basic(":".join(app))))
        self.assertNotIn("larder-retention", redirected.headers)
        self.expect(admin.delete(self.object_key, BYPASS, versionId=version), 204)

        # DeleteObjects is sent to the bucket, but needs each permission for each of its keys.
        self.s3 = admin
        version = self.put({MODE: "GOVERNANCE", UNTIL: LATE})
        for action in "s3:BypassGovernanceRetention", "s3:DeleteObjectVersion":
            deny = dict(Effect="Deny", Principal="*", Action=action,
                        Resource="arn:aws:s3:::" + self.object_key[1:])
            self.expect(admin.put(self.bucket, json.dumps({"Statement": [deny]}).encode(), policy=""), 204)
            self.assertEqual(self.batch_errors(version, BYPASS), ["AccessDenied"], action)
        self.expect(admin.delete(self.bucket, policy=""), 204)
        self.assertEqual(self.batch_errors(version, BYPASS), [])

    @unittest.skipUnless(have_etcd(), "needs etcd 3.4 or later")
    def test_masters_and_shards(self):
        store = self.new_store(S3Groups, masters=2, etcds=1, volumes=1, subvolumes=1)
        # The client uses the follower. Each key gets a locked version, and then a newer one.
        self.use_new_bucket(next(master for master in store.masters if not store.report(master)["writes"]))
        versions = {}
        for n in range(8):
            self.object_key = "%s/k%d" % (self.bucket, n)
            versions[self.object_key] = self.put()
            self.ok(self.put_retention("GOVERNANCE", EARLY))
            self.put()

        # The locks still hold, and can be changed, after a second shard has joined.
        store.join([])
        for self.object_key, version in versions.items():
            self.is_locked(version)
            self.ok(self.put_legal_hold("ON", versionId=version))
            self.is_locked(version, BYPASS)
            self.ok(self.put_legal_hold("OFF", versionId=version))
            self.expect(self.s3.delete(self.object_key, BYPASS, versionId=version), 204)
