"""The volumes copy large objects themselves, and the master relays the bytes only if they cannot."""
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


def read(path):
    with open(path, "rb") as file:
        return file.read()


def traffic(store, direction):
    """Returns the bytes that all volumes have "sent" or "received" so far."""
    return sum(metric(volume, "larder_volume_%s_bytes_total" % direction) for volume in store.volumes)


class CopyTest(S3Test):
    def put_source(self, data=DATA, fields=None, name="source"):
        self.ok(self.s3.put("%s/%s" % (self.bucket, name), data, fields))
        return "%s/%s" % (self.bucket, name)

    @contextlib.contextmanager
    def assert_not_relayed(self, store):
        """Checks that the master sends the volumes no object during the block."""
        before = traffic(store, "received")
        yield
        self.assertLess(traffic(store, "received") - before, MIB // 2)

    @contextlib.contextmanager
    def assert_no_fallback(self, store):
        """Like assert_not_relayed(), but only reads the log, because the master may relay a repair."""
        before = store.master.log_text().count(FALLBACK)
        yield
        self.assertEqual(store.master.log_text().count(FALLBACK), before)

    def end_repairs(self, store, key):
        """Deletes a corrupt object, so that its repair does not disturb the next test."""
        self.soon(lambda: self.s3.delete(key), 204)

    def expect_replicas(self, store, key, data=DATA):
        self.assertEqual([read(path) == data for path in files_of(store, key)], [True] * store.replicas)


class LocalTest(CopyTest):
    """Every volume has a replica of the source."""
    SHARED = True

    def test_an_object_with_its_headers(self):
        store = self.cluster
        copy = self.bucket + "/copy"
        fields = {"content-type": "text/odd", "x-amz-meta-owner": "ann"}
        source = self.put_source(fields=fields)

        # Each volume copies its own replica, so no bytes cross the network.
        sent = traffic(store, "sent")
        with self.assert_not_relayed(store):
            answer = self.ok(self.s3.copy(source, copy))
        self.assertLess(traffic(store, "sent") - sent, MIB // 2)

        # The copy is complete. None of the six files (three replicas of each object) is a hard link.
        self.assertEqual(text(answer, "ETag"), etag(DATA))
        self.assert_object(copy, DATA, fields)
        self.expect_replicas(store, copy)
        self.assertEqual([os.stat(path).st_nlink for path in files_of(store, self.bucket + "/")], [1] * 6)

    def test_new_headers_reach_the_volumes(self):
        store = self.cluster
        source = self.put_source(fields={"content-type": "text/odd", "x-amz-meta-old": "1"})
        fields = {"content-type": "text/new", **{"x-amz-meta-n%d" % i: "v" for i in range(40)}}
        with self.assert_not_relayed(store):
            self.ok(self.s3.copy(source, source, {"x-amz-metadata-directive": "REPLACE", **fields}))

        self.assert_object(source, DATA, {**fields, "x-amz-meta-old": None})
        headers = self.expect(store.get(source), 200).headers  # This is redirected to a volume.
        self.assertEqual({name: headers.get(name) for name in fields}, fields)
        self.assertNotIn("x-amz-meta-old", headers)

    def test_the_native_api_and_the_command(self):
        store = self.cluster
        source = self.put_source()
        with self.assert_not_relayed(store):
            answer = store.request("PUT", self.bucket + "/a", b"", query="from=" + source)
        self.assertEqual(self.expect(answer, 201).headers["content-md5"], etag(DATA).strip('"'))

        for command, old, new in ("cp", "/a", "/b"), ("mv", "/b", "/c"):
            with self.assert_not_relayed(store):
                store.run_larder(command, self.bucket + old, self.bucket + new)
        self.expect_replicas(store, self.bucket + "/c")

    def test_conditions_and_a_wrong_md5(self):
        store = self.cluster
        source = self.put_source()
        copy = self.bucket + "/copy"
        self.expect(store.request("PUT", copy, b"", {"Content-MD5": "0" * 32}, "from=" + source), 422)
        self.expect(self.s3.copy(source, copy, {"x-amz-copy-source-if-match": etag(b"other")}), 412)
        self.expect(self.s3.get(copy), 404)

        self.ok(self.s3.put(copy, b"stays"))
        self.expect(self.s3.copy(source, copy, {"If-None-Match": "*"}), 412)
        self.assert_object(copy, b"stays")

    def test_a_copy_replaces_an_unlinked_object(self):
        store = self.cluster
        source = self.put_source()
        copy = self.put_source(b"hidden", name="copy")
        self.expect(store.request("UNLINK", copy), 204)  # This soft delete leaves the files on the disks.
        self.ok(self.s3.copy(source, copy))
        self.assert_object(copy, DATA)
        self.assertEqual(len(store.places_with(copy)), 3)

    def test_a_source_that_is_replaced_meanwhile(self):
        """The copy waits for its key, while other bytes take the file name of its source."""
        store = self.cluster
        source = self.put_source()
        copy = self.bucket + "/copy"
        other = DATA[::-1]

        blocker = self.put_all_but_last_byte(copy, b"unfinished")  # This open upload locks the key of the copy.
        with self.s3.begin("PUT", copy, b"", {"x-amz-copy-source": source}) as connection:
            self.expect(self.s3.delete(source), 204)
            self.put_source(other)
            blocker.close()
            answer = connection.answer()

        if answer.status == 200:  # The copy came entirely before or after the change.
            self.expect_replicas(store, copy, {etag(DATA): DATA, etag(other): other}[text(answer, "ETag")])
        else:
            self.expect(self.s3.get(copy), 404)
        self.assert_object(source, other)

    def test_a_corrupt_or_missing_replica_is_replaced_by_another(self):
        store = self.cluster
        source = self.put_source()
        copy = self.bucket + "/copy"
        corrupt, missing, _ = files_of(store, source)
        flip_in_file(corrupt, 2 * MIB)
        os.unlink(missing)
        self.addCleanup(self.end_repairs, store, source)

        with self.assert_no_fallback(store):
            self.ok(self.s3.copy(source, copy))
        self.expect_replicas(store, copy)
        wait_for("the source is repaired", lambda: os.path.exists(missing))

    def test_a_source_without_an_intact_replica_is_not_copied(self):
        store = self.cluster
        source = self.put_source()
        copy = self.bucket + "/copy"
        self.addCleanup(self.end_repairs, store, source)
        for path in files_of(store, source):
            flip_in_file(path, 2 * MIB)
        self.assertGreaterEqual(self.s3.copy(source, copy).status, 500)
        self.expect(self.s3.get(copy), 404)
        self.assertEqual(files_of(store, copy), [])


class RemoteTest(CopyTest):
    """With two replicas on four volumes, a volume that stores a copy often has no replica of the source."""
    SHARED = True

    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(**with_endpoint(volumes=4, replicas=2))

    def test_a_copy_goes_where_its_key_belongs(self):
        store = self.cluster
        source = self.put_source(fields={"x-amz-meta-old": "1"})
        sent = traffic(store, "sent")

        # Each copy replaces a small object, and must end up on the same volumes.
        for key in map((self.bucket + "/copy{}").format, range(5)):
            self.ok(self.s3.put(key, b"small"))
            places = store.record(key)["volumes"]
            fields = {"x-amz-metadata-directive": "REPLACE", "x-amz-meta-new": "2"}
            with self.assert_not_relayed(store):
                self.ok(self.s3.copy(source, key, fields))
            self.assertEqual(store.record(key)["volumes"], places)
            headers = self.expect(store.request("HEAD", key), 200).headers
            self.assertEqual((headers.get("x-amz-meta-old"), headers.get("x-amz-meta-new")), (None, "2"))

        # Some of the bytes came from other volumes.
        self.assertGreater(traffic(store, "sent") - sent, len(DATA))
        store.wait_idle()
        # Each of the five copies has two replicas.
        self.assertEqual([read(path) == DATA for path in files_of(store, self.bucket + "/copy")], [True] * 10)

    def test_ranges_become_parts(self):
        store = self.cluster
        data = DATA * 3
        source = self.put_source(data)
        key = self.bucket + "/copy"
        flip_in_file(files_of(store, source)[0], 2 * MIB)
        self.addCleanup(self.end_repairs, store, source)

        # Each range becomes a part with the right MD5, although one replica of the source is corrupt.
        upload = self.begin_multipart(key)
        ranges = [(7, 5 * MIB + 9), (6 * MIB, len(data))]
        for number, (start, end) in enumerate(ranges, 1):
            fields = {"x-amz-copy-source-range": "bytes=%d-%d" % (start, end - 1)}
            with self.assert_no_fallback(store):
                answer = self.ok(self.s3.copy(source, key, fields, uploadId=upload, partNumber=number))
            self.assertEqual(text(answer, "ETag"), etag(data[start:end]))

        # The parts form an object that can itself be copied.
        parts = [data[start:end] for start, end in ranges]
        self.ok(self.s3.complete(key, upload, parts))
        self.assert_object(key, b"".join(parts))
        self.assertEqual(text(self.ok(self.s3.copy(key, key + "2")), "ETag"), etag(b"".join(parts)))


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

        self.ok(self.s3.copy(self.put_source(), self.bucket + "/copy"))
        wait_for_log(store.master, FALLBACK)
        store.wait_idle()
        self.expect_replicas(store, self.bucket + "/copy")


class ShardTest(ShardedS3Test, CopyTest):
    def test_a_source_on_another_shard(self):
        store = self.sharded(2)
        # Of the shards 1 and 2, the second owns the source and the first owns the copy.
        source, copy = next(self.keys_at(2, [1, 2])), next(self.keys_at(1, [1, 2]))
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
        if run_command("mount", "-o", "loop", image, volume.dir, exit_status=ANY).exit_status:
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
        shared, = [path for path in files_of(store, source) if path.startswith(store.volumes[0].dir + "/")]
        flip_in_file(shared, 2 * MIB)
        store.volumes[1].kill()

        self.assertGreaterEqual(self.s3.copy(source, copy).status, 500)
        self.expect(self.s3.get(copy), 404)

    def test_a_copy_shares_blocks_but_not_its_inode(self):
        store = self.start_on_xfs(volumes=1)
        volume, data = store.volumes[0], DATA * 4
        source = self.put_source(data)
        copy = self.bucket + "/copy"

        free = shutil.disk_usage(volume.dir).free
        self.ok(self.s3.copy(source, copy))
        self.assertLess(free - shutil.disk_usage(volume.dir).free, len(data) // 4)

        # Corrupting the source leaves the copy intact.
        flip_in_file(files_of(store, source)[0], MIB)
        self.assert_object(copy, data)


if __name__ == "__main__":
    unittest.main()
