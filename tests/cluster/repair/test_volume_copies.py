"""The volumes copy large objects themselves, and the master relays the bytes only if they cannot."""
import os
import random
import shutil
import socket
import subprocess
import unittest

from block_devices import can_mount
from corruption import flip_in_file
from harness import Cluster
from replicas import metric
from s3 import MIB, S3Test, etag, files_of, text, with_endpoint
from s3_stores import ShardedS3Test
from waiting import wait_for

DATA = random.Random(3).randbytes(3 * MIB + 77)
FALLBACK = "event=copy-through-master"


def read(path):
    with open(path, "rb") as file:
        return file.read()


def traffic(c, direction):
    return sum(metric(volume, "larder_volume_%s_bytes_total" % direction) for volume in c.volumes)


class CopyTest(S3Test):
    def source(self, data=DATA, fields=None, name="source"):
        self.ok(self.s3.put("%s/%s" % (self.bucket, name), data, fields))
        return "%s/%s" % (self.bucket, name)

    def on_volumes(self, c, action):
        """Runs `action`, and checks that the master sent the volumes no object meanwhile."""
        before = traffic(c, "received")
        result = action()
        self.assertLess(traffic(c, "received") - before, MIB // 2)
        return result

    def despite_bad_replicas(self, c, action):
        """Like on_volumes(), but only reads the log, because the master may relay a repair meanwhile."""
        before = c.master.log_text().count(FALLBACK)
        result = action()
        self.assertEqual(c.master.log_text().count(FALLBACK), before)
        return result

    def end_repairs(self, c, key):
        self.soon(lambda: self.s3.delete(key), 204)

    def expect_replicas(self, c, key, data=DATA):
        self.assertEqual([read(path) == data for path in files_of(c, key)], [True] * c.replicas)


class LocalTest(CopyTest):
    """Every volume has a replica of the source."""
    SHARED = True

    def test_an_object_with_its_headers(self):
        c, copy = self.cluster, self.bucket + "/copy"
        fields = {"content-type": "text/odd", "x-amz-meta-owner": "ann"}
        source = self.source(fields=fields)
        sent = traffic(c, "sent")
        answer = self.on_volumes(c, lambda: self.ok(self.s3.copy(source, copy)))
        self.assertLess(traffic(c, "sent") - sent, MIB // 2)
        self.assertEqual(text(answer, "ETag"), etag(DATA))
        self.has(copy, DATA, fields)
        self.expect_replicas(c, copy)
        self.assertEqual([os.stat(path).st_nlink for path in files_of(c, self.bucket + "/")], [1] * 6)

    def test_new_headers_reach_the_volumes(self):
        c, source = self.cluster, self.source(fields={"content-type": "text/odd", "x-amz-meta-old": "1"})
        fields = {"content-type": "text/new", **{"x-amz-meta-n%d" % i: "v" for i in range(40)}}
        self.on_volumes(c, lambda: self.ok(
            self.s3.copy(source, source, {"x-amz-metadata-directive": "REPLACE", **fields})))
        self.has(source, DATA, {**fields, "x-amz-meta-old": None})
        headers = self.expect(c.get(source), 200).headers  # This is redirected to a volume.
        self.assertEqual({name: headers.get(name) for name in fields}, fields)
        self.assertNotIn("x-amz-meta-old", headers)

    def test_the_native_api_and_the_command(self):
        c, source = self.cluster, self.source()
        answer = self.on_volumes(c, lambda: c.request("PUT", self.bucket + "/a", b"", query="from=" + source))
        self.assertEqual(self.expect(answer, 201).headers["content-md5"], etag(DATA).strip('"'))
        for command, old, new in ("cp", "/a", "/b"), ("mv", "/b", "/c"):
            done = self.on_volumes(c, lambda a=(command, self.bucket + old, self.bucket + new): c.larder(*a))
            self.assertEqual(done.returncode, 0, done.stderr)
        self.expect_replicas(c, self.bucket + "/c")

    def test_conditions_and_a_wrong_md5(self):
        c, source, copy = self.cluster, self.source(), self.bucket + "/copy"
        self.expect(c.request("PUT", copy, b"", {"Content-MD5": "0" * 32}, "from=" + source), 422)
        self.expect(self.s3.copy(source, copy, {"x-amz-copy-source-if-match": etag(b"other")}), 412)
        self.expect(self.s3.get(copy), 404)
        self.ok(self.s3.put(copy, b"stays"))
        self.expect(self.s3.copy(source, copy, {"If-None-Match": "*"}), 412)
        self.has(copy, b"stays")

    def test_a_copy_replaces_an_unlinked_object(self):
        c, source, copy = self.cluster, self.source(), self.source(b"hidden", name="copy")
        self.expect(c.request("UNLINK", copy), 204)
        self.ok(self.s3.copy(source, copy))
        self.has(copy, DATA)
        self.assertEqual(len(c.places_with(copy)), 3)

    def test_a_source_that_is_replaced_meanwhile(self):
        """The copy waits for its key, while other bytes take the file name of its source."""
        c, source, copy, other = self.cluster, self.source(), self.bucket + "/copy", DATA[::-1]
        blocker = self.held(copy, b"unfinished")
        with self.s3.begin("PUT", copy, b"", {"x-amz-copy-source": source}) as connection:
            self.expect(self.s3.delete(source), 204)
            self.source(other)
            blocker.close()
            answer = connection.answer()
        if answer.status == 200:  # The copy came entirely before or after the change.
            self.expect_replicas(c, copy, {etag(DATA): DATA, etag(other): other}[text(answer, "ETag")])
        else:
            self.expect(self.s3.get(copy), 404)
        self.has(source, other)

    def test_a_corrupt_or_missing_replica_is_replaced_by_another(self):
        c, source, copy = self.cluster, self.source(), self.bucket + "/copy"
        corrupt, missing, _ = files_of(c, source)
        flip_in_file(corrupt, 2 * MIB)
        os.unlink(missing)
        self.addCleanup(self.end_repairs, c, source)
        self.despite_bad_replicas(c, lambda: self.ok(self.s3.copy(source, copy)))
        self.expect_replicas(c, copy)
        wait_for("the source is repaired", lambda: os.path.exists(missing))

    def test_a_source_without_an_intact_replica_is_not_copied(self):
        c, source, copy = self.cluster, self.source(), self.bucket + "/copy"
        self.addCleanup(self.end_repairs, c, source)
        for path in files_of(c, source):
            flip_in_file(path, 2 * MIB)
        self.assertGreaterEqual(self.s3.copy(source, copy).status, 500)
        self.expect(self.s3.get(copy), 404)
        self.assertEqual(files_of(c, copy), [])


class RemoteTest(CopyTest):
    """Most candidates have no replica of the source."""
    SHARED = True

    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(**with_endpoint(volumes=4, replicas=2))

    def test_a_copy_goes_where_its_key_belongs(self):
        c, source = self.cluster, self.source(fields={"x-amz-meta-old": "1"})
        sent = traffic(c, "sent")
        for key in map((self.bucket + "/copy{}").format, range(5)):
            self.ok(self.s3.put(key, b"small"))
            places = c.record(key)["volumes"]
            fields = {"x-amz-metadata-directive": "REPLACE", "x-amz-meta-new": "2"}
            self.on_volumes(c, lambda key=key, fields=fields: self.ok(self.s3.copy(source, key, fields)))
            self.assertEqual(c.record(key)["volumes"], places)
            headers = self.expect(c.request("HEAD", key), 200).headers
            self.assertEqual((headers.get("x-amz-meta-old"), headers.get("x-amz-meta-new")), (None, "2"))
        self.assertGreater(traffic(c, "sent") - sent, len(DATA))
        c.wait_idle()
        self.assertEqual([read(path) == DATA for path in files_of(c, self.bucket + "/copy")], [True] * 10)

    def test_ranges_become_parts(self):
        c, data = self.cluster, DATA * 3
        source, key = self.source(data), self.bucket + "/copy"
        flip_in_file(files_of(c, source)[0], 2 * MIB)
        self.addCleanup(self.end_repairs, c, source)

        # Each range becomes a part with the right MD5, although one replica of the source is corrupt.
        upload, ranges = self.upload(key), [(7, 5 * MIB + 9), (6 * MIB, len(data))]
        for number, (start, end) in enumerate(ranges, 1):
            fields = {"x-amz-copy-source-range": "bytes=%d-%d" % (start, end - 1)}
            answer = self.despite_bad_replicas(c, lambda number=number, fields=fields: self.ok(
                self.s3.copy(source, key, fields, uploadId=upload, partNumber=number)))
            self.assertEqual(text(answer, "ETag"), etag(data[start:end]))

        # The parts form an object that can itself be copied.
        parts = [data[start:end] for start, end in ranges]
        self.ok(self.s3.complete(key, upload, parts))
        self.has(key, b"".join(parts))
        self.assertEqual(text(self.ok(self.s3.copy(key, key + "2")), "ETag"), etag(b"".join(parts)))


class FallbackTest(CopyTest):
    def test_a_volume_that_refuses_to_copy_gets_the_bytes_from_the_master(self):
        other_master = socket.socket()
        self.addCleanup(other_master.close)
        other_master.bind(("127.0.0.2", 0))
        c = self.new_cluster(**with_endpoint(volumes=2, start=False))
        c.volumes[0].argv += ["--master", "%s:%d" % other_master.getsockname()]
        for volume in c.volumes:
            volume.start()
        c.start_master()
        self.enter(c.master)
        self.ok(self.s3.copy(self.source(), self.bucket + "/copy"))
        wait_for("the fallback is logged", lambda: FALLBACK in c.master.log_text())
        c.wait_idle()
        self.expect_replicas(c, self.bucket + "/copy")


class ShardTest(ShardedS3Test, CopyTest):
    def test_a_source_on_another_shard(self):
        store = self.sharded(2)
        source, copy = next(self.keys_at(2, [1, 2])), next(self.keys_at(1, [1, 2]))
        self.ok(self.s3.put(source, DATA))
        self.on_volumes(store, lambda: self.ok(self.s3.copy(source, copy)))
        self.has(copy, DATA)


class ReflinkTest(CopyTest):
    def start_on_xfs(self, *master_options, **options):
        """Starts a store whose first volume can share blocks."""
        if not can_mount() or not shutil.which("mkfs.xfs"):
            self.skipTest("needs root, mkfs.xfs and loop devices")
        options.update(start=False, volume_options=["--reserve", "1M"])
        c = self.new_cluster(**with_endpoint(*master_options, **options))
        volume, image = c.volumes[0], c.path("image")
        os.makedirs(volume.dir, exist_ok=True)
        subprocess.run(["truncate", "-s", "320M", image], check=True)
        subprocess.run(["mkfs.xfs", "-q", image], check=True)
        if subprocess.run(["mount", "-o", "loop", image, volume.dir], check=False).returncode:
            self.skipTest("cannot mount XFS")
        self.addCleanup(subprocess.run, ["umount", "-l", volume.dir], check=False)
        for volume in c.volumes:
            volume.start()
        c.start_master()
        self.enter(c.master)
        return c

    def test_the_only_replica_of_a_copy_is_verified(self):
        """A move would otherwise replace an intact replica with a corrupt one."""
        c = self.start_on_xfs("--min-replicas", "1", volumes=2, replicas=2)
        source, copy = self.source(), self.bucket + "/copy"
        shared, = [path for path in files_of(c, source) if path.startswith(c.volumes[0].dir + "/")]
        flip_in_file(shared, 2 * MIB)
        c.volumes[1].kill()
        self.assertGreaterEqual(self.s3.copy(source, copy).status, 500)
        self.expect(self.s3.get(copy), 404)

    def test_a_copy_shares_blocks_but_not_its_inode(self):
        c = self.start_on_xfs(volumes=1)
        volume, data = c.volumes[0], DATA * 4
        source, copy = self.source(data), self.bucket + "/copy"
        free = shutil.disk_usage(volume.dir).free
        self.ok(self.s3.copy(source, copy))
        self.assertLess(free - shutil.disk_usage(volume.dir).free, len(data) // 4)
        flip_in_file(files_of(c, source)[0], MIB)
        self.has(copy, data)


if __name__ == "__main__":
    unittest.main()
