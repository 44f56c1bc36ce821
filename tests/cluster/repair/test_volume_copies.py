"""The volumes copy large objects themselves, and the master relays the bytes only if they cannot.

Each test has an S3 client `self.s3` and a new `self.bucket`. A store's own request() uses the native API.
"""
import contextlib
import os
import random
import shutil
import socket
import unittest

from block_devices import can_mount
from command_runner import ANY, run_command
from corruption import flip_in_file
from harness import Cluster
from replicas import metric
from s3 import MIB, S3Test, etag, files_of, text, with_endpoint
from s3_stores import ShardedS3Test
from waiting import wait_for, wait_for_log

DATA = random.Random(3).randbytes(3 * MIB + 77)
FALLBACK = "event=copy-through-master"  # The master logs this when it relays the bytes of a copy.
LESS_THAN_AN_OBJECT = MIB // 2  # Requests and responses without DATA stay below this many bytes.


def traffic(store, direction):
    """Returns the bytes that all volumes have "sent" or "received" so far."""
    return sum(metric(volume, "larder_volume_%s_bytes_total" % direction) for volume in store.volumes)


class CopyTest(S3Test):
    def put_source(self, data=DATA, headers=None):
        """Stores the object that the test copies, and returns its key."""
        source = self.bucket + "/source"
        self.ok(self.s3.put(source, data, headers))
        return source

    @contextlib.contextmanager
    def assert_not_relayed(self, store):
        """Checks that the master sends the volumes no object during the block."""
        before = traffic(store, "received")
        yield
        self.assertLess(traffic(store, "received") - before, LESS_THAN_AN_OBJECT)

    @contextlib.contextmanager
    def assert_no_fallback(self, store):
        """Like assert_not_relayed(), but only reads the log, because the master may relay a repair."""
        before = store.master.log_text().count(FALLBACK)
        yield
        self.assertEqual(store.master.log_text().count(FALLBACK), before)

    def delete_after_the_test(self, corrupt_key):
        """The repair of a corrupt object would otherwise disturb the next test."""
        self.addCleanup(self.soon, lambda: self.s3.delete(corrupt_key), 204)

    def assert_all_replicas_have(self, store, key, data):
        paths = files_of(store, key)
        self.assertEqual(len(paths), store.replicas)
        for path in paths:
            with open(path, "rb") as file:
                self.assertTrue(file.read() == data, f"{path} has other bytes")


class LocalTest(CopyTest):
    """The tests share a store with three volumes, and every volume has a replica of the source."""
    SHARED = True

    def test_each_volume_copies_its_own_replica_with_the_headers(self):
        store = self.cluster
        copy = self.bucket + "/copy"
        headers = {"content-type": "text/odd", "x-amz-meta-owner": "ann"}
        source = self.put_source(headers=headers)

        # The object does not cross the network.
        sent_before = traffic(store, "sent")
        with self.assert_not_relayed(store):
            response = self.ok(self.s3.copy(source, copy))
        self.assertLess(traffic(store, "sent") - sent_before, LESS_THAN_AN_OBJECT)

        self.assertEqual(text(response, "ETag"), etag(DATA))
        self.assert_object(copy, DATA, headers)
        self.assert_all_replicas_have(store, copy, DATA)

        # No replica of the two objects is a hard link.
        link_counts = [os.stat(path).st_nlink for path in files_of(store, self.bucket + "/")]
        self.assertEqual(link_counts, [1] * (2 * store.replicas))

    def test_new_headers_reach_the_volumes(self):
        store = self.cluster
        source = self.put_source(headers={"content-type": "text/odd", "x-amz-meta-old": "1"})
        new_headers = {"x-amz-meta-n%d" % number: "v" for number in range(40)}
        new_headers["content-type"] = "text/new"

        with self.assert_not_relayed(store):
            self.ok(self.s3.copy(source, source, {"x-amz-metadata-directive": "REPLACE", **new_headers}))

        self.assert_object(source, DATA, {**new_headers, "x-amz-meta-old": None})
        from_volume = self.ok(store.get(source))  # A native GET is redirected to a volume.
        for name, value in new_headers.items():
            self.assertEqual(from_volume.headers.get(name), value, name)
        self.assertNotIn("x-amz-meta-old", from_volume.headers)

    def test_a_native_copy_and_larder_cp_and_mv_are_not_relayed(self):
        store = self.cluster
        source = self.put_source()

        with self.assert_not_relayed(store):
            response = store.request("PUT", self.bucket + "/a", b"", query="from=" + source)
        self.expect(response, 201)
        self.assertEqual(response.headers["content-md5"], etag(DATA).strip('"'))

        with self.assert_not_relayed(store):
            store.run_larder("cp", self.bucket + "/a", self.bucket + "/b")
        with self.assert_not_relayed(store):
            store.run_larder("mv", self.bucket + "/b", self.bucket + "/c")
        self.assert_all_replicas_have(store, self.bucket + "/c", DATA)

    def test_a_wrong_md5_or_a_false_condition_on_the_source_stores_nothing(self):
        source = self.put_source()
        copy = self.bucket + "/copy"

        wrong_md5 = {"Content-MD5": "0" * 32}
        self.expect(self.cluster.request("PUT", copy, b"", wrong_md5, query="from=" + source), 422)
        self.expect(self.s3.copy(source, copy, {"x-amz-copy-source-if-match": etag(b"other")}), 412)

        self.expect(self.s3.get(copy), 404)

    def test_if_none_match_keeps_an_existing_object(self):
        source = self.put_source()
        copy = self.bucket + "/copy"
        self.ok(self.s3.put(copy, b"stays"))

        self.expect(self.s3.copy(source, copy, {"If-None-Match": "*"}), 412)

        self.assert_object(copy, b"stays")

    def test_a_copy_replaces_an_unlinked_object(self):
        store = self.cluster
        source = self.put_source()
        copy = self.bucket + "/copy"
        self.ok(self.s3.put(copy, b"hidden"))
        self.expect(store.request("UNLINK", copy), 204)  # This soft delete leaves the files on the disks.

        self.ok(self.s3.copy(source, copy))

        self.assert_object(copy, DATA)
        self.assertEqual(len(store.places_with(copy)), store.replicas)

    def test_a_copy_is_consistent_if_its_source_is_replaced_meanwhile(self):
        source = self.put_source()
        copy = self.bucket + "/copy"
        new_data = DATA[::-1]

        # An open upload locks the key of the copy. While the copy waits for that key, other bytes take the
        # file name of its source.
        open_upload = self.put_all_but_last_byte(copy, b"unfinished")
        with self.s3.begin("PUT", copy, b"", {"x-amz-copy-source": source}) as connection:
            self.expect(self.s3.delete(source), 204)
            self.put_source(new_data)
            open_upload.close()
            response = connection.answer()

        if response.status == 200:  # The copy came entirely before or after the change.
            data_by_etag = {etag(DATA): DATA, etag(new_data): new_data}
            self.assert_all_replicas_have(self.cluster, copy, data_by_etag[text(response, "ETag")])
        else:
            self.expect(self.s3.get(copy), 404)
        self.assert_object(source, new_data)

    def test_a_volume_with_a_corrupt_or_missing_source_copies_from_another_volume(self):
        store = self.cluster
        source = self.put_source()
        copy = self.bucket + "/copy"
        corrupt, missing, _intact = files_of(store, source)
        flip_in_file(corrupt, at=2 * MIB)
        os.unlink(missing)
        self.delete_after_the_test(source)

        with self.assert_no_fallback(store):
            self.ok(self.s3.copy(source, copy))

        self.assert_all_replicas_have(store, copy, DATA)
        wait_for("the source is repaired", lambda: os.path.exists(missing))

    def test_a_source_without_an_intact_replica_is_not_copied(self):
        source = self.put_source()
        copy = self.bucket + "/copy"
        self.delete_after_the_test(source)
        for path in files_of(self.cluster, source):
            flip_in_file(path, at=2 * MIB)

        response = self.s3.copy(source, copy)

        self.assertGreaterEqual(response.status, 500)
        self.expect(self.s3.get(copy), 404)
        self.assertEqual(files_of(self.cluster, copy), [])


class RemoteTest(CopyTest):
    """With two replicas on four volumes, a volume that stores a copy often has no replica of the source."""
    SHARED = True

    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(**with_endpoint(volumes=4, replicas=2))

    def test_a_copy_goes_where_its_key_belongs(self):
        store = self.cluster
        source = self.put_source(headers={"x-amz-meta-old": "1"})
        copies = [f"{self.bucket}/copy{number}" for number in range(5)]
        new_metadata = {"x-amz-metadata-directive": "REPLACE", "x-amz-meta-new": "2"}
        sent_before = traffic(store, "sent")

        # Each copy replaces a small object, and must end up on the same volumes.
        for copy in copies:
            self.ok(self.s3.put(copy, b"small"))
            places = store.record(copy)["volumes"]

            with self.assert_not_relayed(store):
                self.ok(self.s3.copy(source, copy, new_metadata))

            self.assertEqual(store.record(copy)["volumes"], places)
            headers = self.ok(store.request("HEAD", copy)).headers
            self.assertNotIn("x-amz-meta-old", headers)
            self.assertEqual(headers.get("x-amz-meta-new"), "2")

        # Some of the bytes came from other volumes.
        self.assertGreater(traffic(store, "sent") - sent_before, len(DATA))
        store.wait_idle()
        for copy in copies:
            self.assert_all_replicas_have(store, copy, DATA)

    def test_ranges_become_parts_although_one_replica_of_the_source_is_corrupt(self):
        store = self.cluster
        data = DATA * 3
        source = self.put_source(data)
        key = self.bucket + "/copy"
        flip_in_file(files_of(store, source)[0], at=2 * MIB)
        self.delete_after_the_test(source)

        # Each range becomes a part with the right MD5. The first range includes the corrupt byte.
        upload = self.begin_multipart(key)
        ranges = [(7, 5 * MIB + 9), (6 * MIB, len(data))]
        for number, (start, end) in enumerate(ranges, 1):
            headers = {"x-amz-copy-source-range": "bytes=%d-%d" % (start, end - 1)}
            with self.assert_no_fallback(store):
                response = self.ok(self.s3.copy(source, key, headers, uploadId=upload, partNumber=number))
            self.assertEqual(text(response, "ETag"), etag(data[start:end]))

        # The parts form an object that can itself be copied.
        parts = [data[start:end] for start, end in ranges]
        joined = b"".join(parts)
        self.ok(self.s3.complete(key, upload, parts))
        self.assert_object(key, joined)
        response = self.ok(self.s3.copy(key, key + "2"))
        self.assertEqual(text(response, "ETag"), etag(joined))


class FallbackTest(CopyTest):
    def test_a_volume_that_refuses_to_copy_gets_the_bytes_from_the_master(self):
        other_master = socket.socket()
        self.addCleanup(other_master.close)
        other_master.bind(("127.0.0.2", 0))

        # The first volume is configured for another master, so it refuses to copy.
        store = self.new_cluster(**with_endpoint(volumes=2, start=False))
        store.volumes[0].argv += ["--master", "%s:%d" % other_master.getsockname()]
        for volume in store.volumes:
            volume.start()
        store.start_master()
        self.use_new_bucket(store.master)

        source = self.put_source()
        self.ok(self.s3.copy(source, self.bucket + "/copy"))

        wait_for_log(store.master, FALLBACK)
        store.wait_idle()
        self.assert_all_replicas_have(store, self.bucket + "/copy", DATA)


class ShardTest(ShardedS3Test, CopyTest):
    def test_a_copy_from_another_shard_is_not_relayed(self):
        store = self.sharded(shards=2)
        shards = [1, 2]
        source = next(self.keys_at(2, shards))  # This key belongs to shard 2.
        copy = next(self.keys_at(1, shards))
        self.ok(self.s3.put(source, DATA))

        with self.assert_not_relayed(store):
            self.ok(self.s3.copy(source, copy))
        self.assert_object(copy, DATA)


class ReflinkTest(CopyTest):
    def start_on_xfs(self, *master_options, **options):
        """Starts a store whose first volume can share blocks."""
        if not can_mount() or not shutil.which("mkfs.xfs"):
            self.skipTest("needs root, mkfs.xfs and loop devices")
        options.update(start=False, volume_options=["--reserve", "1M"])
        store = self.new_cluster(**with_endpoint(*master_options, **options))
        volume = store.volumes[0]
        image = store.path("image")

        os.makedirs(volume.dir, exist_ok=True)
        run_command("truncate", "-s", "320M", image)
        run_command("mkfs.xfs", "-q", image)
        mount = run_command("mount", "-o", "loop", image, volume.dir, exit_status=ANY)
        if mount.exit_status != 0:
            self.skipTest("cannot mount XFS")
        self.addCleanup(run_command, "umount", "-l", volume.dir, exit_status=ANY)

        for volume in store.volumes:
            volume.start()
        store.start_master()
        self.use_new_bucket(store.master)
        return store

    def test_the_only_replica_of_a_copy_is_verified(self):
        """A move would otherwise replace an intact replica with a corrupt one."""
        store = self.start_on_xfs("--min-replicas", "1", volumes=2, replicas=2)
        source = self.put_source()
        copy = self.bucket + "/copy"
        [on_xfs] = [path for path in files_of(store, source) if path.startswith(store.volumes[0].dir + "/")]
        flip_in_file(on_xfs, at=2 * MIB)
        store.volumes[1].kill()

        response = self.s3.copy(source, copy)

        self.assertGreaterEqual(response.status, 500)
        self.expect(self.s3.get(copy), 404)

    def test_a_copy_shares_blocks_but_not_its_inode(self):
        store = self.start_on_xfs(volumes=1)
        [volume] = store.volumes
        data = DATA * 4
        source = self.put_source(data)
        copy = self.bucket + "/copy"

        # The copy takes only a fraction of its size.
        free = shutil.disk_usage(volume.dir).free
        self.ok(self.s3.copy(source, copy))
        self.assertLess(free - shutil.disk_usage(volume.dir).free, len(data) // 4)

        # Corrupting the source leaves the copy intact.
        flip_in_file(files_of(store, source)[0], MIB)
        self.assert_object(copy, data)


if __name__ == "__main__":
    unittest.main()
