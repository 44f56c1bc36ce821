"""Checks that the data of earlier releases opens intact.

Each class names the commit of one earlier release in EARLIER, and repeats the inherited tests with its
fixtures. store.restart_as(BIN) stops all servers, and starts them with the programs under test.
store.run_larder() runs the command of the store's release. The store kind `Shards` can be joined by further
shards, and `Groups` also has several masters in etcd. An unlinked key is hidden, but keeps its files.
"""
import os
import pathlib
import socket
import unittest
import zlib

from command_runner import ANY
from fixtures import Fixture
from harness import BIN, fetch, free_port, start_together
from histories import HistoryTest
from masters import have_etcd
from s3 import b64, endpoint_of, files_of, joined_etag, text, with_endpoint
from shards import Groups, Shards, ShardsTest
from timing import no_stalls
from waiting import wait_for, wait_for_log

VALUES = {
    **{"/k%02d" % number: b"value %d" % number for number in range(20)},
    "/ü /%41?": b"odd",
    "/" + "long" * 200: b"long",
    "/large": bytes(range(256)) * 8000,
}


def is_closed(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) != 0


def lose_and_rebuild_index(store):
    store.lose_index(store.master)
    store.run_larder("rebuild", "--db", store.path("index"), "--volumes", ",".join(store.names()),
                     "--replicas", str(store.replicas), "--subvolumes", str(store.subvolumes))
    store.start_master()


class EveryRelease:
    """The tests that apply to every earlier release, which EARLIER names."""

    def stopped_store(self, kind=Shards, master_options=(), **options):
        return self.new_store(kind, volumes=2, subvolumes=2, start=False,
                              master_options=["--overwrite", *master_options], **options)

    def start_and_fill(self, store, programs):
        """Starts a store with these programs, and gives it VALUES, a deleted key and an unlinked key."""
        store.switch_to(programs)

        # restart_as() would wait for figures that the first release does not report.
        start_together(store.volumes)
        for master in store.all_masters():
            master.start()
            store.wait_master_ready()

        # /k00 is stored twice, so that the store has an overwritten object. soon() repeats a request while
        # the key is busy.
        for key in "/k00", "/deleted", "/unlinked":
            self.expect(store.put(key, "before"), 201)
        for key, value in VALUES.items():
            self.soon(lambda key=key, value=value: store.put(key, value, Content_Type="text/odd"), 201)
        self.soon(lambda: store.delete("/deleted"), 204)
        self.soon(lambda: store.request("UNLINK", "/unlinked"), 204)

    def old_store(self):
        """Returns a stopped store that the earlier release has filled, and backed up to the file "backup"."""
        fixture = Fixture(self, self.EARLIER, "objects")
        store = self.stopped_store()
        if fixture.is_new:
            self.start_and_fill(store, fixture.programs)
            store.run_larder("backup", store.path("backup"))
        fixture.load(store)
        return store

    def assert_intact(self, store):
        store.wait_master_ready()
        for key, value in VALUES.items():
            response = self.expect(store.get(key), 200)
            self.assertEqual(response.body, value, key)
            self.assertEqual(response.headers["content-type"], "text/odd", key)
        tail = self.expect(store.get("/large", Range="bytes=-300"), 206)
        self.assertEqual(tail.body, VALUES["/large"][-300:])

        self.assertEqual(set(store.list()["keys"]), set(VALUES))
        self.assertEqual(store.list(what="unlinked")["keys"], ["/unlinked"])
        store.wait_idle()
        store.run_larder("verify", "--deep")

    def test_its_index_and_volumes_open_and_can_be_sharded(self):
        store = self.old_store()
        store.restart_as(BIN)
        self.assert_intact(store)

        # A new shard joins, and takes over some of the keys.
        shard = store.join()
        self.assertTrue(store.own_keys(shard))
        self.assert_intact(store)

    def test_its_backup_is_restored(self):
        store = self.old_store()

        store.lose_index(store.master)
        store.run_larder("restore", store.path("backup"), "--db", store.path("index"))
        start_together(store.volumes)
        store.start_master(ready=False)
        store.run_larder("verify", "--repair")
        self.assert_intact(store)

    @unittest.skipUnless(have_etcd(), "needs etcd 3.4 or later")
    def test_an_upgraded_master_applies_its_log_in_etcd_and_takes_over(self):
        fixture = Fixture(self, self.EARLIER, "log")
        store = self.stopped_store(Groups, masters=2, etcds=1)
        if fixture.is_new:
            self.start_and_fill(store, fixture.programs)

            # The follower sees a change of /k01, but is stopped when the leader changes it back.
            [follower] = store.followers()
            self.follower_number = store.masters.index(follower)
            self.soon(lambda: store.put("/k01", "meanwhile"), 201)
            self.assertEqual(store.get_at(follower, "/k01").body, b"meanwhile")
            follower.stop()
            self.soon(lambda: store.put("/k01", VALUES["/k01"], Content_Type="text/odd"), 201)
        fixture.load(store, remember=["follower_number"])

        store.upgrade_to_sole_leader(store.masters[self.follower_number])

        self.assert_intact(store)


class UpgradeTest(EveryRelease, ShardsTest):
    EARLIER = "78e279e"  # Its records, backups, volume layout and log entries all have format 1.


class ShardedUpgradeTest(UpgradeTest):
    EARLIER = "d0d497b"  # It added disk owners, epochs, stored headers, S3 and shards.

    def test_its_multipart_objects_and_open_uploads_survive_the_upgrade(self):
        fixture = Fixture(self, self.EARLIER, "uploads")
        store = self.new_store(volumes=2, subvolumes=2, start=False,
                               master_options=["--s3", str(free_port())])
        s3 = endpoint_of(store.master)
        parts = [b"a" * (5 << 20), b"end"]
        headers = {"x-amz-meta-owner": "ann", "cache-control": "max-age=7"}

        def upload_parts(key):
            response = self.expect(s3.post(key, None, headers, uploads=""), 200)
            upload = text(response, "UploadId")
            for number, part in enumerate(parts, start=1):
                self.expect(s3.put(key, part, uploadId=upload, partNumber=number), 200)
            return upload

        # The earlier release completes one upload, and this release completes the other.
        if fixture.is_new:
            store.restart_as(fixture.programs)
            self.expect(s3.put("/bucket"), 200)
            completed_upload = upload_parts("/bucket/completed")
            self.open_upload = upload_parts("/bucket/open")
            self.expect(s3.complete("/bucket/completed", completed_upload, parts), 200)
        fixture.load(store, remember=["open_upload"])
        fixture.turn_back_clock()

        store.restart_as(BIN)
        store.wait_master_ready()
        self.expect(s3.complete("/bucket/open", self.open_upload, parts), 200)

        for key in "/bucket/completed", "/bucket/open":
            response = self.expect(s3.get(key), 200)
            self.assertTrue(response.body == b"".join(parts), key)
            self.assertEqual(response.headers["etag"], joined_etag(parts))
            for name, value in headers.items():
                self.assertEqual(response.headers[name], value)
            self.assertEqual(self.expect(s3.get(key, partNumber=2), 206).body, b"end")

    def test_its_shards_are_upgraded_and_restored_from_its_backup(self):
        fixture = Fixture(self, self.EARLIER, "shards")
        store = self.stopped_store()
        if fixture.is_new:
            self.start_and_fill(store, fixture.programs)
            shard = store.join()
            self.own_keys = store.own_keys(shard)
            store.run_larder("backup", store.path("backup"))
        else:
            shard = store.new_shard()
        fixture.load(store, remember=["own_keys"])
        self.assertTrue(self.own_keys)

        store.restart_as(BIN)
        store.run_larder("confirm-clock")  # The status would warn that the store has been off for long.
        store.run_larder("confirm-clock", master=shard.url)
        wait_for("both shards are up", lambda: store.run_larder("status", exit_status=ANY).exit_status == 0)
        self.assertEqual(store.own_keys(shard), self.own_keys)
        self.assert_intact(store)

        # The second shard is restored from the earlier release's backup.
        store.lose_index(shard)
        store.run_larder("restore", store.path("backup"), "--shard", "2", "--db", shard.dir)
        shard.start()
        store.run_larder("verify", "--repair")
        self.assertEqual(store.own_keys(shard), self.own_keys)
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
                     b"<Expiration><Days>36500</Days></Expiration></Rule></LifecycleConfiguration>",
        "policy": b'{"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Principal": "*",'
                  b' "Action": "s3:GetObject", "Resource": "arn:aws:s3:::BUCKET/public/*"}]}'}
    PROPERTIES = {
        "tagging": b"<Tagging><TagSet><Tag><Key>owner</Key><Value>ann</Value></Tag></TagSet></Tagging>",
        "legal-hold": b"<LegalHold><Status>ON</Status></LegalHold>",
        "retention": b"<Retention><Mode>COMPLIANCE</Mode>"
                     b"<RetainUntilDate>2140-01-01T00:00:00Z</RetainUntilDate></Retention>"}

    def test_the_checksums_in_its_attributes_are_served(self):
        fixture = Fixture(self, self.EARLIER, "checksum")
        store = self.new_store(**with_endpoint(volumes=1, replicas=1, start=False))
        s3 = endpoint_of(store.master)
        old_key = "/bucket/text"
        new_key = "/bucket/packed"

        def headers_of(key):
            """Each object's content is its key."""
            crc = b64(zlib.crc32(key.encode()).to_bytes(4, "big"))
            return {"x-amz-checksum-crc32": crc, "content-type": "text/odd"}

        def attributes_of(key):
            [path] = files_of(store, key)
            return sorted(os.listxattr(path))

        # The earlier release stores an object.
        if fixture.is_new:
            store.restart_as(fixture.programs)
            store.settle()
            self.ok(s3.put("/bucket"))
            self.ok(s3.put(old_key, old_key.encode(), headers_of(old_key)))
        fixture.load(store)
        self.assertEqual(attributes_of(old_key), ["user.larder." + name for name in self.ATTRIBUTES])

        # This release stores another object, and packs everything into one attribute.
        store.restart_as(BIN)
        store.settle()
        self.ok(s3.put(new_key, new_key.encode(), headers_of(new_key)))
        self.assertEqual(attributes_of(new_key), ["user.larder.info"])

        # After a rebuild, the headers can only have come from the attributes.
        lose_and_rebuild_index(store)
        store.run_larder("scrub", "--wait")
        store.run_larder("verify", "--deep")
        for key in old_key, new_key:
            response = self.ok(s3.get(key, {"x-amz-checksum-mode": "ENABLED"}))
            self.assertEqual(response.body, key.encode())
            for name, value in headers_of(key).items():
                self.assertEqual(response.headers[name], value)

    def read_documents(self, path, names):
        return {name: self.ok(self.s3.get(path, **{name: ""})).body for name in names}

    def write_versions_and_documents(self, store):
        """Fills a new bucket. Notes the `locked_key`, and the `settings` and `properties` as they read."""
        self.use_new_bucket(store.master)
        self.locked_key = self.fill()[0]  # fill() writes versions, and notes them for assert_histories().
        self.histories = dict(self.histories)

        # Each document is addressed by its name in the query, as in /bucket?lifecycle.
        for name, body in self.SETTINGS.items():
            body = body.replace(b"BUCKET", self.bucket.removeprefix("/").encode())
            self.expect(self.s3.put(self.bucket, body, **{name: ""}), 200, 204)
        for name, body in self.PROPERTIES.items():
            self.expect(self.s3.put(self.locked_key, body, **{name: ""}), 200, 204)

        self.settings = self.read_documents(self.bucket, self.SETTINGS)
        self.properties = self.read_documents(self.locked_key, self.PROPERTIES)

    def test_its_versions_locks_and_settings_survive_the_upgrade_and_a_rebuild(self):
        fixture = Fixture(self, self.EARLIER, "versions")
        store = self.new_store(**with_endpoint(volumes=2, subvolumes=2, start=False,
                                               volume_options=self.VOLUME_OPTIONS))
        if fixture.is_new:
            store.restart_as(fixture.programs)
            store.settle()
            self.write_versions_and_documents(store)
        fixture.load(store, remember=["bucket", "histories", "locked_key", "settings", "properties"])
        self.s3 = endpoint_of(store.master)
        key = self.locked_key
        newest_version = list(self.histories[key])[-1]

        def assert_unchanged():
            store.settle()
            self.assert_histories()
            self.assertEqual(self.read_documents(self.bucket, self.SETTINGS), self.settings)
            self.assertEqual(self.read_documents(key, self.PROPERTIES), self.properties)
            self.expect(self.s3.delete(key, versionId=newest_version), 403)  # It is still locked.

        store.restart_as(BIN)
        assert_unchanged()

        lose_and_rebuild_index(store)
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
    def test_an_audit_that_it_has_interrupted_resumes_after_the_upgrade(self):
        """The audit resumes a minute after the start, so only `make soak` waits for that."""
        # The paused volume must not count as down, because the audit would skip it and finish.
        fixture = Fixture(self, self.EARLIER, "interrupted-audit")
        store = self.stopped_store(master_options=["--voltimeout", "60s"])
        if fixture.is_new:
            self.start_and_fill(store, fixture.programs)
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
        fixture.load(store)

        store.restart_as(BIN)
        self.assert_intact(store)
        if os.environ.get("SOAK"):
            wait_for_log(store.master, "event=resumed")


class NotifyingUpgradeTest(EveryRelease, ShardsTest):
    """test_server_upgrade.py covers this release's versions, settings, notifications and access keys."""

    EARLIER = "48906a19"  # It added notifications, temporary access keys and the list of given-up volumes.

    def test_a_volume_that_it_has_given_up_stays_out(self):
        fixture = Fixture(self, self.EARLIER, "given-up-volume")
        store = self.new_store(volumes=3, replicas=2, subvolumes=2, start=False)
        names = store.names()
        lost = store.volumes[-1]
        if fixture.is_new:
            store.restart_as(fixture.programs)
            store.settle()
            for key, value in VALUES.items():
                self.expect(store.put(key, value), 201)

            # The earlier release gives up a volume.
            member_lists = [pathlib.Path(volume.dir, ".larder/members") for volume in store.volumes]
            wait_for("the volumes have the member list",
                     lambda: all(path.exists() for path in member_lists))
            surviving_lists = member_lists[:-1]
            lost.kill()
            store.run_larder("remove-volume", "--lost", "--yes", lost.address)
            wait_for("the other volumes know of the loss",
                     lambda: all("given_up" in path.read_text() for path in surviving_lists))
        fixture.load(store)

        # After the upgrade, neither `add-volume` nor a rebuild accepts that volume.
        store.restart_as(BIN)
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


class NightsUpgradeTest(CodingUpgradeTest):
    EARLIER = "92c5e61c"  # release 1.7.0


class BackupUpgradeTest(CodingUpgradeTest):
    """test_backup_release.py covers this release's offsite copy, links, alerts and secrets."""

    EARLIER = "3ec691d9"  # release 1.8.0
