"""No corrupt byte leaves a volume server, whatever the range, and checksum files look after themselves."""
import contextlib
import glob
import os
import random
import shutil
import subprocess
import unittest
from concurrent.futures import ThreadPoolExecutor

from corruption import flip_in_file, forget_checksums
from harness import SLOW, Raw, fetch
from layout import file_path
from s3 import MIB, S3Test, files_of
from waiting import wait_for

BLOCK = 32 * 1024
PAGE = 63 * BLOCK  # bytes of an object that one page of its checksum file covers
DATA = random.Random(7).randbytes(9 * MIB + 77)


def checksum_files(c):
    return sorted(path for volume in c.volumes for path in glob.glob(volume.dir + "/*/.larder/checksums/*/*"))


def backfills(volume):
    return volume.log_text().count("verified against the MD5")


def read(path):
    with open(path, "rb") as file:
        return file.read()


class ChecksumTest(S3Test):
    def volume_url(self, c, path):
        volume = next(v for v in c.volumes if path.startswith(v.dir + "/"))
        return volume.url + path[len(volume.dir):]

    def one_replica(self):
        c = self.store("--overwrite", volumes=1)
        self.key = self.bucket + "/large"
        self.ok(self.s3.put(self.key, DATA))
        self.path, = files_of(c, self.key)
        self.url = self.volume_url(c, self.path)
        return c

    def range_of(self, start, end):
        return fetch("GET", self.url, None, {"Range": "bytes=%d-%d" % (start, end - 1)})

    def expect_range(self, start, end):
        self.assertTrue(self.expect(self.range_of(start, end), 206).body == DATA[start:end], (start, end))

    def received(self, c):
        """Returns all bytes of the object that arrive, even if the response breaks off."""
        volume = c.volumes[0]
        with Raw(volume.port) as connection:
            connection.send(b"GET %s HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n"
                            % self.path[len(volume.dir):].encode())
            body = bytearray()
            try:
                while piece := connection.sock.recv(MIB):
                    body += piece
            except ConnectionResetError:
                pass
        return bytes(body.partition(b"\r\n\r\n")[2]) if body.startswith(b"HTTP/1.1 200") else b""


class PageCacheTest(ChecksumTest):
    def evict(self):
        with open(self.path, "rb") as file:
            os.fsync(file.fileno())
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)

    def test_long_reads_from_the_disk(self):
        c = self.one_replica()
        for start in (0, 1, BLOCK + 1):
            for end in (5 * MIB, 8 * MIB + 1, len(DATA)):
                self.evict()
                self.expect_range(start, end)
        flip_in_file(self.path, 5 * MIB)
        self.evict()
        body = self.received(c)
        self.assertTrue(0 < len(body) <= 5 * MIB, len(body))
        self.assertTrue(body == DATA[:len(body)])


class RangeTest(ChecksumTest):
    def test_ranges_at_every_boundary(self):
        c = self.one_replica()
        edges = [0, 1, BLOCK - 1, BLOCK, BLOCK + 1, 8 * BLOCK, 8 * BLOCK + 1, PAGE - 1, PAGE, PAGE + 1,
                 9 * MIB, len(DATA) - 1, len(DATA)]
        for start in edges:
            for end in edges:
                if start < end:
                    self.expect_range(start, end)
        self.assertEqual(backfills(c.volumes[0]), 0)
        self.assertLess(os.stat(checksum_files(c)[0]).st_blocks * 512, len(DATA) / 1000)

    def test_a_corrupt_range_is_refused(self):
        self.one_replica()
        flip_in_file(self.path, 5 * MIB)
        self.expect_range(0, 100)
        self.expect(self.range_of(5 * MIB - 10, 5 * MIB + 10), 404, 302, 503)
        wait_for("the replica is in the quarantine", lambda: not os.path.exists(self.path))

    def test_a_whole_read_stops_before_the_corrupt_block(self):
        c = self.one_replica()
        flip_in_file(self.path, 5 * MIB)
        body = self.received(c)
        self.assertLessEqual(len(body), 5 * MIB)
        self.assertTrue(body == DATA[:len(body)])

    def test_a_corrupt_replica_breaks_off_only_one_download(self):
        """The scrub needs much longer to examine this object than the client needs to try again."""
        c = self.store(volumes=2)
        wait_for("the volume knows its master",
                 lambda: fetch("GET", c.volumes[0].url + file_path("/none"), follow=False).status == 302)
        key, data = self.bucket + "/large", DATA * 6
        self.ok(self.s3.put(key, data))
        self.path = next(path for path in files_of(c, key) if path.startswith(c.volumes[0].dir + "/"))

        # The first download ends before the corrupt byte.
        flip_in_file(self.path, MIB // 2)
        self.assertLessEqual(len(self.received(c)), MIB // 2)

        # The retry is redirected to another replica at once.
        retry = fetch("GET", self.volume_url(c, self.path), None, {"Range": "bytes=0-99"}, follow=False)
        if retry.status == 206:  # on a stalled machine, the repair may have come first
            with contextlib.suppress(FileNotFoundError):  # It was opened just before the quarantine.
                self.assertTrue(read(self.path) == data, "the corrupt replica is still being served")
        else:
            self.assertIn("?avoid=", self.expect(retry, 302).headers["location"])

    def test_a_volume_without_the_master_option_has_its_replica_repaired(self):
        c = self.store(volumes=2)
        self.assertNotIn("--master", c.volumes[0].argv)
        key = self.bucket + "/large"
        self.ok(self.s3.put(key, DATA))
        self.path = next(path for path in files_of(c, key) if path.startswith(c.volumes[0].dir + "/"))
        flip_in_file(self.path, 5 * MIB)

        def intact():
            try:
                return read(self.path) == DATA
            except FileNotFoundError:
                return False
        self.assertLessEqual(len(self.received(c)), 5 * MIB)
        wait_for("the volume reports it", lambda: "event=reported" in c.master.log_text())
        wait_for("the replica is repaired", intact, every=0.2)

    def test_an_older_corrupt_object_sends_nothing(self):
        c = self.one_replica()
        forget_checksums(c)
        flip_in_file(self.path, len(DATA) - 1)
        self.expect(self.range_of(0, 100), 404, 302, 503)
        self.assertEqual(self.received(c), b"")
        self.assertEqual(checksum_files(c), [])


class FileTest(ChecksumTest):
    def expect_one_backfill(self, volume):
        wait_for("the backfill is logged", lambda: backfills(volume))
        self.assertEqual(backfills(volume), 1)

    def test_concurrent_readers_verify_an_older_object_once(self):
        c = self.one_replica()
        written = read(checksum_files(c)[0])
        forget_checksums(c)
        with ThreadPoolExecutor(9) as pool:
            list(pool.map(lambda i: self.expect_range(i * MIB, i * MIB + 70000), range(9)))
        self.expect_range(3, 5)
        self.expect_one_backfill(c.volumes[0])
        self.assertEqual([read(path) for path in checksum_files(c)], [written])

    def test_corrupt_checksums_are_recreated(self):
        c = self.one_replica()
        file, = checksum_files(c)
        written = read(file)
        for spoil in (lambda: flip_in_file(file, 3), lambda: flip_in_file(file, 3 * 512 + 9),
                      lambda: flip_in_file(file, len(written) - 20), lambda: os.truncate(file, 700)):
            spoil()
            self.has(self.key, DATA)
            self.assertEqual(read(file), written)
        self.assertTrue(os.path.exists(self.path))

    def test_checksums_that_cannot_be_saved_stay_in_memory(self):
        c = self.one_replica()
        folder = os.path.dirname(os.path.dirname(checksum_files(c)[0]))
        shutil.rmtree(folder)
        open(folder, "w").close()
        for i in range(5):
            self.expect_range(i * MIB, i * MIB + 10)
        self.expect_one_backfill(c.volumes[0])

    def test_the_scrub_adds_missing_files_and_removes_stale_ones(self):
        c = self.one_replica()
        file, = checksum_files(c)
        written, stale = read(file), file[:-4] + "0000"
        os.rename(file, stale)
        os.utime(stale, (1, 1))
        self.assertEqual(c.larder("scrub", "--wait").returncode, 0)
        self.assertEqual((checksum_files(c), read(file)), ([file], written))

    def test_files_go_with_their_objects(self):
        c = self.one_replica()
        self.ok(self.s3.put(self.key, b"small"))
        self.put_in_parts(self.bucket + "/parts", [DATA[:5 * MIB], DATA[5 * MIB:]])
        wait_for("only the joined object has checksums", lambda: len(checksum_files(c)) == 1)
        self.has(self.bucket + "/parts", DATA)
        self.assertEqual(backfills(c.volumes[0]), 0)
        self.expect(self.s3.delete(self.bucket + "/parts"), 204)
        wait_for("no checksums are left", lambda: not checksum_files(c))

    def test_a_huge_object_spills_its_checksums(self):
        """Above about 250 MiB, the checksums are written in several pieces."""
        c = self.store(volumes=1, volume_options=["--sync", "none"])
        source = c.path("huge")
        with open(source, "wb") as file:
            file.seek(260 * MIB)
            file.write(b"the end")
        subprocess.run(["curl", "-sSf", "-T", source, c.key_url("/huge")], check=True, timeout=120 * SLOW)
        self.assertEqual(c.get("/huge", Range="bytes=-7").body, b"the end")
        self.assertEqual(c.get("/huge", Range="bytes=0-2").body, bytes(3))
        self.assertEqual((len(checksum_files(c)), backfills(c.volumes[0])), (1, 0))


class RelayTest(ChecksumTest):
    def test_s3_continues_from_another_replica(self):
        """Two of three replicas are corrupt, so most reads meet a bad block in the middle."""
        c = self.store(volumes=3)
        for i in range(4):
            key = "%s/%d" % (self.bucket, i)
            self.ok(self.s3.put(key, DATA))
            for n, path in enumerate(files_of(c, key)[:2]):
                flip_in_file(path, (3 + 4 * n) * MIB)
            answer = self.expect(self.s3.get(key, {"Range": "bytes=%d-" % (MIB + i)}), 206)
            self.assertTrue(answer.body == DATA[MIB + i:])


if __name__ == "__main__":
    unittest.main()
