"""Checks that the data and command lines of earlier releases still work. They are built from git.

Each class names the commit of one earlier release in EARLIER, and repeats the inherited tests with that
release. restart_as(store, BIN) upgrades a store to the programs under test. store.run_larder() always runs
the current command. The store kind `Shards` can be joined by further shards, and `Groups` also has several
masters in etcd. An unlinked key is hidden, but keeps its files.
"""
import os
import pathlib
import socket
import unittest
import zlib

from batches import Objects
from command_runner import ANY, FAILURE, run_command, run_larder
from harness import BIN, build_release, fetch, free_port, from_release, start_together
from histories import HistoryTest
from masters import have_etcd
from s3 import b64, endpoint_of, files_of, joined_etag, text, with_endpoint
from shards import Groups, Shards, ShardsTest
from timing import no_stalls, racing
from waiting import wait_for, wait_for_log

VALUES = {**{"/k%02d" % number: b"value %d" % number for number in range(20)},
          "/ü /%41?": b"odd", "/" + "long" * 200: b"long", "/large": bytes(range(256)) * 8000}
ENABLED = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"


def is_closed(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) != 0


class EveryRelease:
    """The tests that apply to every earlier release, which EARLIER names."""

    @classmethod
    def setUpClass(cls):
        cls.earlier = build_release(cls.EARLIER)

    def restart_as(self, store, programs):
        for server in store.master, *store.volumes:
            server.stop()
            server.argv = from_release(programs, server.argv)
        store.client.close()
        start_together(store.volumes)
        store.master.start()

    def old_store(self, kind=Shards, master_options=(), **options):
        """Returns a store of the earlier release with VALUES, a deleted key and an unlinked key."""
        store = self.new_store(kind, volumes=2, subvolumes=2, start=False,
                               master_options=["--overwrite", *master_options], **options)
        self.restart_as(store, self.earlier)
        store.wait_master_ready()
        for key in "/k00", "/deleted", "/unlinked":
            self.expect(store.put(key, "before"), 201)
        for key, value in VALUES.items():
            self.soon(lambda key=key, value=value: store.put(key, value, Content_Type="text/odd"), 201)
        self.soon(lambda: store.delete("/deleted"), 204)
        self.soon(lambda: store.request("UNLINK", "/unlinked"), 204)
        return store

    def assert_intact(self, store):
        store.wait_master_ready()
        for key, value in VALUES.items():
            response = self.expect(store.get(key), 200)
            self.assertEqual((response.body, response.headers["content-type"]), (value, "text/odd"), key)
        tail = self.expect(store.get("/large", Range="bytes=-300"), 206)
        self.assertEqual(tail.body, VALUES["/large"][-300:])
        self.assertEqual(set(store.list()["keys"]), set(VALUES))
        self.assertEqual(store.list(what="unlinked")["keys"], ["/unlinked"])
        store.wait_idle()
        store.run_larder("verify", "--deep")

    def test_index_and_volumes(self):
        store = self.old_store()
        self.restart_as(store, BIN)
        self.assert_intact(store)

        # A new shard joins, and takes over some of the keys.
        self.assertTrue(store.own_keys(store.join()))
        self.assert_intact(store)

    def test_backup(self):
        store = self.old_store()
        run_larder("backup", "-m", store.url, store.path("backup"), programs=self.earlier)

        store.lose_index(store.master)
        store.run_larder("restore", store.path("backup"), "--db", store.path("index"))
        self.restart_as(store, BIN)
        store.run_larder("verify", "--repair")
        self.assert_intact(store)

    @unittest.skipUnless(have_etcd(), "needs etcd 3.4 or later")
    def test_log_in_etcd(self):
        """A new master follows the old one, and takes over."""
        store = self.old_store(Groups, masters=1, etcds=1)
        self.soon(lambda: store.put("/k01", "meanwhile"), 201)
        with racing():  # The next PUT overlaps the new master's first moments.
            new = store.add_master().start()
        store.wait_master_ready()
        self.soon(lambda: store.put("/k01", VALUES["/k01"], Content_Type="text/odd"), 201)
        store.master.stop()
        self.assertIs(store.writer(), new)
        store.url = new.url
        self.assert_intact(store)


class UpgradeTest(EveryRelease, ShardsTest):
    EARLIER = "78e279e"  # Its records, backups, volume layout and log entries all have format 1.

    def versioned_store(self, kind=Shards, **options):
        store = self.new_store(kind, volumes=1, replicas=1, **options,
                               master_options=["--s3", str(free_port())])
        s3 = endpoint_of(store.master)
        self.expect(s3.put("/bucket"), 200)
        self.soon(lambda: s3.put("/bucket", ENABLED, versioning=""), 200)
        for value in b"old", b"new":
            self.expect(s3.put("/bucket/key", value), 200)
        return store

    def as_earlier(self, master):
        """Returns the master's command line for the earlier release, without --s3."""
        argv = from_release(self.earlier, master.argv)
        if "--s3" in argv:
            at = argv.index("--s3")
            del argv[at:at + 2]
        return argv

    def assert_refuses_index(self, store):
        self.assertIn("open-failed", run_command(*self.as_earlier(store.master), exit_status=FAILURE).stderr)

    def test_no_downgrade_after_versioning(self):
        store = self.versioned_store()
        store.run_larder("backup", store.path("backup"))

        # The earlier master refuses the index, and leaves it intact.
        store.master.stop()
        self.assert_refuses_index(store)
        store.start_master()
        self.assertEqual(self.expect(store.get("/bucket/key"), 200).body, b"new")

        # The earlier release cannot restore the backup either, nor open the restored index.
        store.lose_index(store.master)
        restore = ["restore", store.path("backup"), "--db", store.path("index")]
        self.assertIn("version 2", run_larder(*restore, programs=self.earlier, exit_status=FAILURE).stderr)
        store.run_larder(*restore)
        self.assert_refuses_index(store)

    @unittest.skipUnless(have_etcd(), "needs etcd 3.4 or later")
    def test_old_master_cannot_follow_versions(self):
        store = self.versioned_store(Groups, masters=1, etcds=1)
        old = store.add_master()
        old.argv = self.as_earlier(old)
        old.start(wait=False)
        wait_for("the old master refuses the log or the checkpoint",
                 lambda: "damaged-entry" in old.log_text() or "version 2" in old.log_text())

        # Even a read that accepts stale data is not redirected to a file.
        self.assertNotEqual(store.get_at(old, "/bucket/key", "stale", follow=False).status, 302)

    def test_new_master_with_old_volume_servers(self):
        """Old volume servers know no batches, so they must get one request at a time."""
        store = self.old_store()
        store.master.stop()
        store.master.argv = from_release(BIN, store.master.argv)
        store.start_master()
        for volume in store.volumes:
            self.assertNotIn("batch_base", store.admin("/admin/health", volume))
        store.run_larder("bench", "--op", "cycle", "--count", "300", "--clients", "32")
        self.assertNotIn(" replicate ", store.master.log_text())
        self.assert_intact(store)


class ShardedUpgradeTest(UpgradeTest):
    EARLIER = "d0d497b"  # It added disk owners, epochs, stored headers, S3 and shards.

    def test_concurrent_requests_with_metadata_to_old_volume_servers(self):
        store = self.old_store()
        store.master.stop()
        store.master.argv = from_release(BIN, store.master.argv)
        store.start_master()
        Objects(self, store).cycle()  # It stores, reads and deletes objects concurrently.

    def test_s3_objects_and_uploads(self):
        store = self.new_store(volumes=2, subvolumes=2, start=False,
                               master_options=["--s3", str(free_port())])
        self.restart_as(store, self.earlier)
        store.wait_master_ready()
        s3, parts = endpoint_of(store.master), [b"a" * (5 << 20), b"end"]
        headers = {"x-amz-meta-owner": "ann", "cache-control": "max-age=7"}
        self.expect(s3.put("/bucket"), 200)
        uploads = {key: text(self.expect(s3.post(key, None, headers, uploads=""), 200), "UploadId")
                   for key in ("/bucket/completed", "/bucket/open")}
        for key, upload in uploads.items():
            for number, part in enumerate(parts, 1):
                self.expect(s3.put(key, part, uploadId=upload, partNumber=number), 200)
        self.expect(s3.complete("/bucket/completed", uploads["/bucket/completed"], parts), 200)

        self.restart_as(store, BIN)
        store.wait_master_ready()
        self.expect(s3.complete("/bucket/open", uploads["/bucket/open"], parts), 200)
        for key in uploads:
            response = self.expect(s3.get(key), 200)
            self.assertTrue(response.body == b"".join(parts), key)
            self.assertLessEqual({**headers, "etag": joined_etag(parts)}.items(), response.headers.items())
            self.assertEqual(self.expect(s3.get(key, partNumber=2), 206).body, b"end")

    def test_shards_and_their_backup(self):
        store = self.old_store()
        shard = store.new_shard()
        shard.argv = from_release(self.earlier, shard.argv)
        shard.start()
        store.wait_settled()
        own_keys = store.own_keys(shard)
        self.assertTrue(own_keys)
        run_larder("backup", "-m", store.url, store.path("backup"), programs=self.earlier)

        # The shards are upgraded one after the other.
        self.restart_as(store, BIN)
        wait_for("the status cannot tell what the old shard survives",
                 lambda: "too old" in store.admin("/admin/status")["survives"]["text"])
        shard.stop()
        shard.argv = from_release(BIN, shard.argv)
        shard.start()
        wait_for("both shards are up", lambda: store.run_larder("status", exit_status=ANY).exit_status == 0)
        self.assertEqual(store.own_keys(shard), own_keys)
        self.assert_intact(store)

        # The second shard is restored from the earlier release's backup.
        store.lose_index(shard)
        store.run_larder("restore", store.path("backup"), "--shard", "2", "--db", shard.dir)
        shard.start()
        store.run_larder("verify", "--repair")
        self.assertEqual(store.own_keys(shard), own_keys)
        self.assert_intact(store)


class VersionedUpgradeTest(EveryRelease, HistoryTest, ShardsTest):
    EARLIER = "d51e1cb"  # It added bucket settings, policies, versions, tags, locks and sidecars.
    # The earlier release gives these extended attributes to a small object with a checksum.
    ATTRIBUTES = ("fields", "info", "type")
    VOLUME_OPTIONS = ()
    SETTINGS = {
        "object-lock": b"<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled>"
                       b"</ObjectLockConfiguration>",
        "lifecycle": b"<LifecycleConfiguration><Rule><ID>old</ID><Status>Enabled</Status><Filter/>"
                     b"<Expiration><Days>90</Days></Expiration></Rule></LifecycleConfiguration>",
        "policy": b'{"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Principal": "*",'
                  b' "Action": "s3:GetObject", "Resource": "arn:aws:s3:::BUCKET/public/*"}]}'}
    PROPERTIES = {
        "tagging": b"<Tagging><TagSet><Tag><Key>owner</Key><Value>ann</Value></Tag></TagSet></Tagging>",
        "legal-hold": b"<LegalHold><Status>ON</Status></LegalHold>",
        "retention": b"<Retention><Mode>COMPLIANCE</Mode>"
                     b"<RetainUntilDate>2140-01-01T00:00:00Z</RetainUntilDate></Retention>"}

    def test_checksums_in_both_forms_of_the_compact_attribute(self):
        """Each release serves the other's replicas, and takes none of them for corrupt."""
        store = self.new_store(**with_endpoint(volumes=1, replicas=1, start=False))
        s3, objects = endpoint_of(store.master), {}

        def put(key):
            """Stores an object with a checksum, and returns the names of its file's attributes."""
            crc = b64(zlib.crc32(key.encode()).to_bytes(4, "big"))
            self.ok(s3.put(key, key.encode(), {"x-amz-checksum-crc32": crc, "content-type": "text/odd"}))
            objects[key] = {"x-amz-checksum-crc32": crc, "content-type": "text/odd"}
            return sorted(os.listxattr(*files_of(store, key)))

        def assert_served():
            store.run_larder("scrub", "--wait")
            store.run_larder("verify", "--deep")
            for key, headers in objects.items():
                response = self.ok(s3.get(key, {"x-amz-checksum-mode": "ENABLED"}))
                self.assertEqual(response.body, key.encode())
                self.assertLessEqual(headers.items(), response.headers.items())

        self.restart_as(store, self.earlier)
        store.settle()
        self.ok(s3.put("/bucket"))
        self.assertEqual(put("/bucket/text"), ["user.larder." + name for name in self.ATTRIBUTES])
        self.restart_as(store, BIN)
        store.settle()
        self.assertEqual(put("/bucket/packed"), ["user.larder.info"])  # This release packs them into one.
        store.lose_index(store.master)
        store.run_larder("rebuild", "--db", store.path("index"), "--volumes", ",".join(store.names()),
                         "--replicas", "1", "--subvolumes", "2")
        store.start_master()
        assert_served()

        # The earlier volume server serves both forms too.
        volume = store.volumes[0]
        volume.stop()
        volume.argv = from_release(self.earlier, volume.argv)
        volume.start()
        store.settle()
        assert_served()

    def test_versions_locks_and_settings(self):
        store = self.new_store(**with_endpoint(volumes=2, subvolumes=2, start=False,
                                               volume_options=self.VOLUME_OPTIONS))
        self.restart_as(store, self.earlier)
        store.settle()
        self.use_new_bucket(store.master)
        key = self.fill()[0]  # fill() writes versions, and notes them for assert_histories().
        documents = [(self.bucket, *item) for item in self.SETTINGS.items()]
        documents += [(key, *item) for item in self.PROPERTIES.items()]
        for path, name, body in documents:
            body = body.replace(b"BUCKET", self.bucket[1:].encode())
            self.expect(self.s3.put(path, body, **{name: ""}), 200, 204)

        def read_documents():
            return [self.ok(self.s3.get(path, **{name: ""})).body for path, name, _ in documents]

        before = read_documents()

        def assert_unchanged():
            store.settle()
            self.assert_histories()
            self.assertEqual(read_documents(), before)

            # The newest version is still locked.
            self.expect(self.s3.delete(key, versionId=list(self.histories[key])[-1]), 403)

        # Everything survives the upgrade, and then a rebuild.
        self.restart_as(store, BIN)
        assert_unchanged()
        store.lose_index(store.master)
        store.run_larder("rebuild", "--db", store.path("index"), "--volumes", ",".join(store.names()),
                         "--replicas", "2", "--subvolumes", "2")
        store.start_master()
        assert_unchanged()


class FailoverUpgradeTest(VersionedUpgradeTest):
    """test_server_upgrade.py covers the directories of this release's `larder server`."""

    EARLIER = "86706ca"  # It added quotas, encryption settings, the packed attribute and the audit position.
    ATTRIBUTES = ("info",)
    VOLUME_OPTIONS = ("--encrypted-disks",)
    SETTINGS = {
        **VersionedUpgradeTest.SETTINGS,
        "quota": b"<BucketQuota><Bytes>1000000000</Bytes></BucketQuota>",
        "encryption": b"<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault>"
                      b"<SSEAlgorithm>AES256</SSEAlgorithm></ApplyServerSideEncryptionByDefault></Rule>"
                      b"</ServerSideEncryptionConfiguration>"}

    @no_stalls
    def test_audit_position(self):
        """The audit resumes a minute after the start, so only `make soak` waits for that."""
        # The paused volume must not count as down, because the audit would skip it and finish.
        store = self.old_store(master_options=["--voltimeout", "60s"])
        store.volumes[0].pause()
        self.expect(fetch("POST", store.url + "/admin/scrub"), 204)
        # "running" is already true while the pass is only requested.
        wait_for("the pass begins", lambda: store.admin("/admin/status")["audit"]["forced"])

        # The earlier release is stopped in the middle of the audit.
        store.master.ask_to_end()
        # The master closes its port and interrupts the audit in one step, later than it logs "stopping".
        wait_for("the master closes its port", lambda: is_closed(store.master.port))
        store.volumes[0].resume()
        store.master.stop()
        self.assertIn("event=interrupted", store.master.log_text())

        self.restart_as(store, BIN)
        self.assert_intact(store)
        if os.environ.get("SOAK"):
            wait_for_log(store.master, "event=resumed")


class NotifyingUpgradeTest(EveryRelease, ShardsTest):
    """test_server_upgrade.py covers this release's versions, settings, notifications and access keys."""

    EARLIER = "48906a19"  # It added notifications, temporary access keys and the list of given-up volumes.

    def test_its_running_volume_is_saved_before_it_is_given_up(self):
        store = self.new_store(volumes=2, replicas=1, start=False)
        self.restart_as(store, self.earlier)
        store.settle()
        self.expect(store.put("/key", b"value"), 201)
        running = store.volume_of(store.places_with("/key")[0])

        # The current command has the earlier servers copy the only replica to the other volume first.
        store.run_larder("remove-volume", "--lost", running.address)
        running.kill()
        self.assertEqual(self.expect(store.get("/key"), 200).body, b"value")

    def test_a_volume_that_it_has_given_up_stays_out(self):
        store = self.new_store(volumes=3, replicas=2, subvolumes=2, start=False)
        self.restart_as(store, self.earlier)
        store.settle()
        names, lost = store.names(), store.volumes[-1]
        for key, value in VALUES.items():
            self.expect(store.put(key, value), 201)

        # The earlier release gives up a volume.
        lists = [pathlib.Path(volume.dir, ".larder/members") for volume in store.volumes]
        wait_for("the volumes have the member list", lambda: all(path.exists() for path in lists))
        lost.kill()
        store.run_larder("remove-volume", "--lost", "--yes", lost.address)
        wait_for("the other volumes know of the loss",
                 lambda: all("given_up" in path.read_text() for path in lists[:-1]))

        # After the upgrade, neither `add-volume` nor a rebuild accepts that volume.
        self.restart_as(store, BIN)
        store.wait_master_ready()
        refusal = store.run_larder("add-volume", lost.address, exit_status=1).stderr
        self.assertIn("has files from before the store", refusal)
        store.lose_index(store.master)
        refusal = store.run_larder("rebuild", "--db", store.path("index"), "--volumes", ",".join(names),
                                   "--replicas", "2", "--subvolumes", "2", exit_status=1).stderr
        self.assertIn("has given up the volume", refusal)


class CodingUpgradeTest(VersionedUpgradeTest):
    """test_coded_release.py covers this release's fragments, and test_server_upgrade.py its key policies."""

    EARLIER = "bcd1197c"
    ATTRIBUTES = FailoverUpgradeTest.ATTRIBUTES
    VOLUME_OPTIONS = FailoverUpgradeTest.VOLUME_OPTIONS
    SETTINGS = FailoverUpgradeTest.SETTINGS


class EncryptingUpgradeTest(CodingUpgradeTest):
    """test_encrypting_release.py covers this release's secrets, groups and sessions."""

    EARLIER = "4fd1e56f"


class OffsiteUpgradeTest(CodingUpgradeTest):
    """test_upgraded_uploads.py covers this release's parts in place."""

    EARLIER = "dd3da6e7"
