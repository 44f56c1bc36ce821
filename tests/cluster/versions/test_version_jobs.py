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
    def tag(self, key):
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
    @needs_replicas("rebalances a store of two volumes")
    def test_bad_replicas_of_noncurrent_versions(self):
        store = self.start_s3_store(*FAST, volumes=2, replicas=2)
        # This postpones the automatic pass, which would find the problems first.
        self.audit(store, store.master)
        key, missing, stripped, deleted = self.fill()
        for volume in store.volumes:
            wait_for("the volume knows its master",
                     lambda volume=volume: store.admin("/admin/health", volume).get("master"))

        with self.subTest("a volume reports corruption"):
            for version in list(self.histories[key])[:2]:
                path = files_by_version(store, key, store.volumes[:1])[version][0]
                corrupt_start(path)
                url = store.volumes[0].url + path.removeprefix(store.volumes[0].dir)
                # With this header, the volume fails the read instead of redirecting it.
                self.expect(fetch("GET", url, None, {"Larder-Internal": "1"}, follow=False), 404, 500)
            self.wait_replicas(store)

        with self.subTest("a reader finds a replica missing"):
            for version, data in list(self.histories[missing].items())[:2]:
                path = files_by_version(store, missing)[version][0]
                os.unlink(path)

                def repaired(version=version, data=data, path=path):
                    self.assertEqual(self.ok(self.s3.get(missing, versionId=version)).body, data)
                    return os.path.exists(path)
                wait_for("the reads cause a repair", repaired)

        with self.subTest("a volume sends a reader of the current version back"):
            url = store.request("GET", key, follow=False).headers["location"]
            version, data = list(self.histories[key].items())[-1]
            os.unlink(files_by_version(store, key, [store.volume_of(url)])[version][0])
            self.assertEqual(self.ok(fetch("GET", url, follow=True)).body, data)
            self.wait_replicas(store)

        with self.subTest("a volume asks for lost attributes"):
            for version, data in list(self.histories[stripped].items())[:2]:
                path = files_by_version(store, stripped, store.volumes[:1])[version][0]
                for name in os.listxattr(path):
                    os.removexattr(path, name)
                url = store.volumes[0].url + path.removeprefix(store.volumes[0].dir)
                self.assertEqual(self.ok(fetch("GET", url, follow=False)).body, data)
                self.assertTrue(os.listxattr(path), version)

        with self.subTest("the audit finds what is missing, and removes only orphans"):
            self.tag(key)
            files = files_by_version(store, deleted)
            original = files[list(self.histories[deleted])[1]][0]
            orphan = original.rpartition(".")[0] + ".77v"  # The index has no version with this ID.
            shutil.copy2(original, orphan)
            for paths in files.values():
                os.unlink(paths[0])
            second = int(time.time())  # Listings give the files' times in whole seconds.
            wait_for("all files are old enough to be orphans", lambda: time.time() > second + 1.01)
            report = self.audit(store, store.master)
            # "suspects" counts the versions that lack a replica.
            self.assertEqual((report["suspects"], report["orphans"]), (len(files), 1))
            self.wait_replicas(store)
            self.assert_tagged(key)

        with self.subTest("a rebalance replaces what is missing"):
            for paths in files_by_version(store, missing).values():
                os.unlink(paths[0])
            store.run_larder("rebalance", "--all")
            self.wait_replicas(store)
        self.assert_histories()

    def test_a_running_volume_is_given_up(self):
        """No volume is spare, so the command has to read every kind of file."""
        store = self.start_s3_store(*FAST, volumes=2, replicas=2)
        key, *_ = self.fill()
        self.tag(key)
        self.expect(store.put("/unlinked", "x"), 201)
        self.expect(fetch("UNLINK", store.url + "/unlinked"), 204)
        store.run_larder("remove-volume", "--lost", store.volumes[0].address)
        self.assert_tagged(key)

    @needs_replicas("shrinks the store to two volumes")
    def test_a_lost_disk_and_a_drain(self):
        store = self.start_s3_store(*FAST, volumes=4, replicas=2)
        keys = self.fill()
        self.tag(keys[0])
        # With versioning suspended, a delete replaces the null version with a null delete marker.
        self.set_versioning("Suspended")
        self.write(keys[1], None)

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
        (key,) = self.fill(1)

        # Deleting versions while a volume is down leaves tombstones.
        store.volumes[0].stop()
        for version in list(self.histories[key])[1:]:
            self.expect(self.s3.delete(key, versionId=version), 204)
            del self.histories[key][version]
        self.assert_histories()
        tombstones = [name for folder, _, names in os.walk(store.volumes[1].dir)
                      for name in names if "/tombstones/" in folder]
        self.assertEqual(len(tombstones), 3)  # There is one for each deleted version.

        # The null version survives the volume's return.
        store.volumes[0].start()
        store.wait_idle()
        self.wait_replicas(store)
        self.assert_histories()

    @needs_replicas("needs an MD5 that stays pending")
    def test_a_version_with_a_pending_md5_becomes_noncurrent(self):
        store = self.start_s3_store(volumes=2)
        self.set_versioning()
        # The MD5 of a multipart object is computed later. It stays pending while this upload is open.
        unfinished = self.postpone_md5s(store)
        keys, versions = [self.bucket + "/asked", self.bucket + "/left"], []
        for key in keys:
            versions.append(self.note(key, self.put_in_parts(key, PARTS), WHOLE))
            self.assert_pending(store, key)
            self.write(key, b"newer")

        # A request for a noncurrent version gets its MD5.
        response = store.request("GET", keys[0], query="versionId=" + versions[0], follow=False)
        self.assertEqual(response.headers["content-md5"], MD5)

        # The other version's MD5 is completed in the background, on every replica.
        unfinished.close()
        store.wait_idle()
        for path in files_by_version(store, keys[1])[versions[1]]:
            volume = next(volume for volume in store.volumes if path.startswith(volume.dir + "/"))
            response = fetch("HEAD", volume.url + path.removeprefix(volume.dir))
            self.assertEqual(response.headers["etag"], '"%s"' % MD5)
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
        keys = self.fill(2)

        old.stop()
        leader = store.writer()
        store.wait_master_ready()
        self.s3 = endpoint_of(leader)

        # The new leader can add a version and remove a delete marker.
        self.write(keys[0], b"from the new leader")
        marker, _ = self.histories[keys[1]].popitem()
        self.expect(self.s3.delete(keys[1], versionId=marker), 204)
        self.assert_histories()


class MoveTest(JobTest, ShardsTest):
    LONG = 300  # With their metadata, this many versions do not fit in one batch.

    def keep_writing(self, key, stop):
        """Adds, reads and deletes versions. A 503 means that nothing was done."""
        oldest, data = next(iter(self.histories[key].items()))
        count = 0
        while not stop.wait(0.01):
            count += 1
            value = None if count % 4 == 0 else b"%d" % count
            response = self.patiently(
                lambda value=value: self.s3.put(key, value) if value else self.s3.delete(key), 200, 204)
            version = self.note(key, response, value)
            self.assertEqual(self.patiently(lambda: self.s3.get(key, versionId=oldest), 200).body, data)
            if count % 3:
                self.patiently(lambda version=version: self.s3.delete(key, versionId=version), 204)
                del self.histories[key][version]

    def test_a_shard_joins_and_leaves_while_clients_write(self):
        store = self.new_store(**with_endpoint(*FAST, volumes=1))
        self.use_new_bucket(store.master)
        keys = self.fill(8)
        moving = [key for key in keys if owner(key, [1, 2]) == 2]
        self.assertTrue(1 < len(moving) < len(keys))

        # One of the moving keys has a sidecar and a close neighbour, and another has a very long history.
        self.tag(moving[0])
        self.write(moving[0] + "!", b"sorts right after the history of another key")
        padding = {"x-amz-meta-padding": "x" * 1900}
        with ThreadPoolExecutor(8) as pool:
            responses = list(pool.map(lambda _: self.s3.put(moving[1], b"long", padding), range(self.LONG)))
        for response in responses:
            self.note(moving[1], self.ok(response), b"long")

        # Each shard has only its own keys after the join, and nothing is lost when the shard leaves again.
        stop = threading.Event()
        with ThreadPoolExecutor(4) as pool:
            writers = [pool.submit(self.keep_writing, key, stop) for key in {*moving[:2], *keys[:2]}]
            try:
                shard = store.join([])
                self.assertEqual(store.map(store.master)["number"], 2)  # The shard map has changed.
                self.assert_tagged(moving[0])
                for master, name in (store.master, 1), (shard, 2):
                    records = store.admin("/admin/keys?own&limit=10000", master)["records"]
                    names = {record["key"].removeprefix(HISTORY_PREFIX).partition("%01")[0]
                             for record in records}
                    self.assertEqual(names & set(keys), {key for key in keys if owner(key, [1, 2]) == name})
                store.remove(shard)
            finally:
                stop.set()
            for writer in writers:
                writer.result()
        self.assertEqual(self.audit(store, store.master)["orphans"], 0)
        self.assert_histories()
        self.assert_tagged(moving[0])


if __name__ == "__main__":
    unittest.main()
