"""Repairs, audits, drains and shard moves keep every version, delete marker and sidecar.

The null version is the one from before versioning. A sidecar is an internal object that holds a version's
changed tags. The audit compares the index with the disks, and removes orphans, which are files that the index
does not know. A tombstone is a file that records a deletion for a volume that has missed it. A shard is a
master that owns a share of the keys.

self.fill() enables versioning, and gives each key a null version, a version, a delete marker and another
version. Every second key ends with a further marker. self.histories records each key's versions, oldest
first. assert_histories() compares the store's responses with that record, and wait_replicas() the files.
"""
import os
import shutil
import threading
import time
import unittest
from concurrent.futures import ThreadPoolExecutor

from coding import needs_replicas
from corruption import url_of
from harness import fetch, free_port
from histories import HistoryTest, files_by_version
from late_md5 import MD5, PARTS, WHOLE, LateTest
from masters import MastersTest, have_etcd
from s3 import corrupt_start, endpoint_of, text, with_endpoint
from shards import ShardsTest, owner
from waiting import wait_for

FAST = ["--grace", "10ms", "--orphan-after", "1ms"]  # Obsolete files may be removed almost at once.
HISTORY_PREFIX = "/admin/s3/h"  # Older versions and sidecars have index keys of the form PREFIX KEY %01 TAIL.
TAGS = b"<Tagging><TagSet><Tag><Key>colour</Key><Value>red</Value></Tag></TagSet></Tagging>"


class JobTest(HistoryTest):
    def tag_null_version(self, key):
        """Gives the key's null version a sidecar."""
        self.ok(self.s3.put(key, TAGS, tagging="", versionId="null"))

    def assert_tagged(self, key):
        response = self.ok(self.s3.get(key, tagging="", versionId="null"))
        self.assertEqual(text(response, "TagSet/Tag/Value"), "red")

    def audit(self, store, master):
        """Returns the report of a new pass. An automatic pass may end before that one begins."""
        rounds = store.admin("/admin/status", master)["audit"]["rounds"]
        self.expect(fetch("POST", master.url + "/admin/scrub"), 204)

        def ended():
            report = store.admin("/admin/status", master)["audit"]
            return report["rounds"] > rounds and not report["running"] and report
        return wait_for("the audit ends", ended)


class RepairTest(JobTest, LateTest):
    def two_oldest_versions(self, key):
        """Returns the data of the key's null version and of the next one, by ID. Both are noncurrent."""
        return dict(list(self.histories[key].items())[:2])

    def check_repair_of_corrupt_replicas(self, store, key):
        for version in self.two_oldest_versions(key):
            [path] = files_by_version(store, key, volumes=[store.volumes[0]])[version]
            corrupt_start(path)
            # With this header, the volume fails the read instead of redirecting it.
            response = fetch("GET", url_of(store, path), headers={"Larder-Internal": "1"}, follow=False)
            self.expect(response, 404, 500)

        self.wait_replicas(store)

    def check_repair_after_reads(self, store, key):
        for version, data in self.two_oldest_versions(key).items():
            path = files_by_version(store, key)[version][0]
            os.unlink(path)

            def read_and_find_repaired(version=version, data=data, path=path):
                response = self.ok(self.s3.get(key, versionId=version))
                self.assertEqual(response.body, data)
                return os.path.exists(path)
            wait_for("the reads cause a repair", read_and_find_repaired)

    def check_redirect_to_a_missing_replica(self, store, key):
        url = store.request("GET", key, follow=False).headers["location"]
        current, data = list(self.histories[key].items())[-1]
        [path] = files_by_version(store, key, volumes=[store.volume_of(url)])[current]
        os.unlink(path)

        response = self.ok(fetch("GET", url, follow=True))

        self.assertEqual(response.body, data)
        self.wait_replicas(store)

    def check_recovery_of_attributes(self, store, key):
        for version, data in self.two_oldest_versions(key).items():
            [path] = files_by_version(store, key, volumes=[store.volumes[0]])[version]
            for name in os.listxattr(path):
                os.removexattr(path, name)

            response = self.ok(fetch("GET", url_of(store, path), follow=False))

            self.assertEqual(response.body, data)
            self.assertTrue(os.listxattr(path), version)

    def check_audit(self, store, key):
        """Gives the key an orphan, and removes one replica of each of its versions."""
        files = files_by_version(store, key)
        _null, first_version = self.two_oldest_versions(key)
        original = files[first_version][0]
        orphan = original.rpartition(".")[0] + ".77v"  # The index has no version with this ID.
        shutil.copy2(original, orphan)
        for paths in files.values():
            os.unlink(paths[0])
        second = int(time.time())  # Listings give the files' times in whole seconds.
        wait_for("all files are old enough to be orphans", lambda: time.time() > second + 1.01)

        report = self.audit(store, store.master)

        self.assertEqual(report["suspects"], len(files))  # These are the versions that lack a replica.
        self.assertEqual(report["orphans"], 1)
        self.wait_replicas(store)

    def check_rebalance(self, store, key):
        for paths in files_by_version(store, key).values():
            os.unlink(paths[0])

        store.run_larder("rebalance", "--all")

        self.wait_replicas(store)

    @needs_replicas("rebalances a store of two volumes")
    def test_every_kind_of_repair_reaches_noncurrent_versions(self):
        """The steps share a store, so that the audit also meets the replicas that earlier steps repaired."""
        store = self.start_s3_store(*FAST, volumes=2, replicas=2)
        # This postpones the automatic pass, which would find the problems first.
        self.audit(store, store.master)
        first_key, second_key, third_key, fourth_key = self.fill(count=4)
        for volume in store.volumes:
            wait_for("the volume knows its master",
                     lambda volume=volume: store.admin("/admin/health", volume).get("master"))

        with self.subTest("a volume reports corruption"):
            self.check_repair_of_corrupt_replicas(store, first_key)

        with self.subTest("a reader finds a replica missing"):
            self.check_repair_after_reads(store, second_key)

        with self.subTest("a volume sends a reader of the current version back"):
            self.check_redirect_to_a_missing_replica(store, first_key)

        with self.subTest("a volume asks for lost attributes"):
            self.check_recovery_of_attributes(store, third_key)

        with self.subTest("the audit finds what is missing, and removes only orphans"):
            self.tag_null_version(first_key)  # The sidecar must not be mistaken for an orphan.
            self.check_audit(store, fourth_key)
            self.assert_tagged(first_key)

        with self.subTest("a rebalance replaces what is missing"):
            self.check_rebalance(store, second_key)

        self.assert_histories()

    def test_a_running_volume_with_every_kind_of_file_can_be_given_up(self):
        """No volume is spare, so the command has to read every kind of file."""
        store = self.start_s3_store(*FAST, volumes=2, replicas=2)
        key, *_ = self.fill()
        self.tag_null_version(key)
        self.expect(store.put("/unlinked", "x"), 201)
        self.expect(fetch("UNLINK", store.url + "/unlinked"), 204)

        store.run_larder("remove-volume", "--lost", store.volumes[0].address)

        self.assert_tagged(key)

    @needs_replicas("shrinks the store to two volumes")
    def test_histories_survive_a_lost_volume_and_a_drain(self):
        store = self.start_s3_store(*FAST, volumes=4, replicas=2)
        keys = self.fill()
        self.tag_null_version(keys[0])
        # With versioning suspended, a delete replaces the null version with a null delete marker.
        self.set_versioning("Suspended")
        self.write(keys[1], data=None)

        # One volume is lost, and another is drained.
        lost, drained, *others = store.volumes
        lost.kill()
        store.run_larder("remove-volume", "--lost", lost.address)
        self.wait_replicas(store, [drained, *others])
        store.run_larder("drain", drained.address)

        def remove_drained_volume():
            return fetch("POST", store.url + "/admin/remove-volume", drained.url.encode()).status == 200
        wait_for("the volume can be removed", remove_drained_volume, every=0.2)
        self.assertEqual(store.files(drained), [])
        drained.stop()

        # The remaining volumes have every version and the tags.
        self.wait_replicas(store, others)
        self.assert_histories()
        self.assert_tagged(keys[0])

    def test_the_tombstone_of_a_version_spares_the_null_version(self):
        store = self.start_s3_store(*FAST, volumes=2, replicas=2)
        [key] = self.fill(count=1)

        # Deleting versions while a volume is down leaves tombstones.
        store.volumes[0].stop()
        _null, *later_versions = self.histories[key]
        for version in later_versions:
            self.expect(self.s3.delete(key, versionId=version), 204)
            del self.histories[key][version]
        self.assert_histories()
        tombstones = [name for folder, _, names in os.walk(store.volumes[1].dir)
                      for name in names if "/tombstones/" in folder]
        self.assertEqual(len(tombstones), len(later_versions))

        # The null version survives the volume's return.
        store.volumes[0].start()
        store.wait_idle()
        self.wait_replicas(store)
        self.assert_histories()

    def put_noncurrent_version_with_pending_md5(self, store, key):
        """Uploads PARTS, whose concatenation is WHOLE, and overwrites them. Returns the older ID."""
        response = self.put_in_parts(key, PARTS)
        version = self.note(key, response, WHOLE)
        self.assert_pending(store, key)
        self.write(key, b"newer")
        return version

    @needs_replicas("needs an MD5 that stays pending")
    def test_a_pending_md5_is_completed_after_its_version_has_become_noncurrent(self):
        store = self.start_s3_store(volumes=2)
        self.set_versioning()
        # The MD5 of a multipart object is computed later. It stays pending while this upload is open.
        unfinished = self.postpone_md5s(store)
        read_key = self.bucket + "/asked"
        read_version = self.put_noncurrent_version_with_pending_md5(store, read_key)
        unread_key = self.bucket + "/left"
        unread_version = self.put_noncurrent_version_with_pending_md5(store, unread_key)

        # A request for a noncurrent version gets its MD5.
        response = store.request("GET", read_key, query="versionId=" + read_version, follow=False)
        self.assertEqual(response.headers["content-md5"], MD5)

        # The other version's MD5 is completed in the background, on every replica.
        unfinished.close()
        store.wait_idle()
        paths = files_by_version(store, unread_key)[unread_version]
        self.assertEqual(len(paths), store.replicas)
        for path in paths:
            response = fetch("HEAD", url_of(store, path))
            self.assertEqual(response.headers["etag"], f'"{MD5}"')
        self.assert_histories()


@unittest.skipUnless(have_etcd(), "needs etcd 3.4 or later")
class LeaderTest(JobTest, MastersTest):
    def test_a_new_leader_continues_the_histories(self):
        store = self.new_masters(masters=2, etcds=1, volumes=2, master_options=FAST, start=False)
        for master in store.masters:
            master.argv += ["--s3", str(free_port())]
        for server in store.volumes:
            server.start()
        store.start_master()
        old = store.writer()
        self.use_new_bucket(old)
        live_key, deleted_key = self.fill(count=2)

        old.stop()
        leader = store.writer()
        store.wait_master_ready()
        self.s3 = endpoint_of(leader)

        # The new leader can add a version and remove a delete marker.
        self.write(live_key, b"from the new leader")
        marker, _ = self.histories[deleted_key].popitem()
        self.expect(self.s3.delete(deleted_key, versionId=marker), 204)
        self.assert_histories()


class MoveTest(JobTest, ShardsTest):
    LONG = 300  # With their metadata, this many versions do not fit in one batch.

    def keep_writing(self, key, stop):
        """Adds, reads and deletes versions until `stop` is set. patiently() retries after a 503, which means
        that nothing was done."""
        oldest, oldest_data = next(iter(self.histories[key].items()))
        count = 0
        while not stop.wait(0.01):
            count += 1

            # Every fourth new version is a delete marker.
            if count % 4 == 0:
                data = None
                response = self.patiently(lambda: self.s3.delete(key), 204)
            else:
                data = b"%d" % count
                response = self.patiently(lambda data=data: self.s3.put(key, data), 200)
            version = self.note(key, response, data)

            response = self.patiently(lambda: self.s3.get(key, versionId=oldest), 200)
            self.assertEqual(response.body, oldest_data)

            # Only every third new version remains.
            if count % 3 != 0:
                self.patiently(lambda version=version: self.s3.delete(key, versionId=version), 204)
                del self.histories[key][version]

    def keys_in_index(self, store, master):
        """Returns the keys of which this shard's own index has any version or sidecar."""
        records = store.admin("/admin/keys?own&limit=10000", master)["records"]
        return {record["key"].removeprefix(HISTORY_PREFIX).partition("%01")[0] for record in records}

    def test_nothing_is_lost_if_a_shard_joins_and_leaves_while_clients_write(self):
        store = self.new_store(**with_endpoint(*FAST, volumes=1))
        self.use_new_bucket(store.master)
        keys = self.fill(count=8)
        moving = [key for key in keys if owner(key, names=[1, 2]) == 2]
        staying = set(keys) - set(moving)
        self.assertGreaterEqual(len(moving), 2)
        self.assertTrue(staying)

        # One of the moving keys has a sidecar and a close neighbour, and another has a very long history.
        tagged_key, long_key, *_ = moving
        self.tag_null_version(tagged_key)
        self.write(tagged_key + "!", b"sorts right after the history of another key")
        padding = {"x-amz-meta-padding": "x" * 1900}
        with ThreadPoolExecutor(max_workers=8) as pool:
            uploads = [pool.submit(self.s3.put, long_key, b"long", padding) for _ in range(self.LONG)]
        for upload in uploads:
            self.note(long_key, self.ok(upload.result()), b"long")

        stop = threading.Event()
        busy_keys = {tagged_key, long_key, keys[0], keys[1]}
        with ThreadPoolExecutor(max_workers=len(busy_keys)) as pool:
            writers = [pool.submit(self.keep_writing, key, stop) for key in busy_keys]
            try:
                # After the join, each shard has only its own keys.
                shard = store.join(options=[])
                self.assertEqual(store.map(store.master)["number"], 2)  # The shard map has changed.
                self.assert_tagged(tagged_key)
                self.assertEqual(self.keys_in_index(store, store.master) & set(keys), staying)
                self.assertEqual(self.keys_in_index(store, shard) & set(keys), set(moving))

                store.remove(shard)
            finally:
                stop.set()
            for writer in writers:
                writer.result()  # This raises the writer's failure, if it had one.

        report = self.audit(store, store.master)
        self.assertEqual(report["orphans"], 0)
        self.assert_histories()
        self.assert_tagged(tagged_key)


if __name__ == "__main__":
    unittest.main()
