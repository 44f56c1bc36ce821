"""No corrupt byte leaves a volume server, whatever the range, and checksum files look after themselves.

An object of more than 1 MiB has a checksum file, with a hash of each block. The file consists of 512-byte
pages and a trailer. If it is missing or corrupt, the volume server verifies the object against its MD5, and
creates the file again, which is called a backfill. forget_checksums() deletes all checksum files, so that the
objects look like those of an older release. A volume server moves a file to its quarantine folder when it
finds the file corrupt.
"""
import contextlib
import glob
import os
import random
import shutil
import unittest
from concurrent.futures import ThreadPoolExecutor

from command_runner import run_command
from corruption import flip_in_file, forget_checksums, url_of
from harness import Raw, fetch
from layout import file_path
from s3 import MIB, S3Test, files_of
from waiting import wait_for, wait_for_log

BLOCK = 32 * 1024
PAGE = 63 * BLOCK  # bytes of an object that one page of its checksum file covers
DATA = random.Random(7).randbytes(9 * MIB + 77)  # The last block is incomplete.
PAGE_SIZE = 512  # bytes of a page in the checksum file itself


def checksum_files(cluster):
    return sorted(path for volume in cluster.volumes
                  for path in glob.glob(volume.dir + "/*/.larder/checksums/*/*"))


def backfills(volume):
    """Returns how often the volume server has computed the missing checksums of an object."""
    return volume.log_text().count("verified against the MD5")


def file_on_first_volume(cluster, key):
    return next(path for path in files_of(cluster, key) if path.startswith(cluster.volumes[0].dir + "/"))


def read(path):
    with open(path, "rb") as file:
        return file.read()


class ChecksumTest(S3Test):
    def store_with_one_replica(self):
        """Starts a store that has DATA as `key`. The only replica is the file `path`, served at `url`."""
        cluster = self.start_s3_store("--overwrite", volumes=1)
        self.key = self.bucket + "/large"
        self.ok(self.s3.put(self.key, DATA))
        self.path, = files_of(cluster, self.key)
        self.url = url_of(cluster, self.path)
        return cluster

    def get_range(self, start, end):
        return fetch("GET", self.url, None, {"Range": "bytes=%d-%d" % (start, end - 1)})

    def expect_range(self, start, end):
        self.assertTrue(self.expect(self.get_range(start, end), 206).body == DATA[start:end], (start, end))

    def download(self, cluster, path):
        """Reads a file from the first volume. Returns what arrives, even if the response breaks off."""
        volume = cluster.volumes[0]
        with Raw(volume.port) as connection:
            connection.send(b"GET %s HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n"
                            % path[len(volume.dir):].encode())
            body = bytearray()
            try:
                while piece := connection.sock.recv(MIB):
                    body += piece
            except ConnectionResetError:
                pass
        head, _, content = bytes(body).partition(b"\r\n\r\n")
        return content if head.startswith(b"HTTP/1.1 200") else b""


class PageCacheTest(ChecksumTest):
    def evict_from_page_cache(self):
        with open(self.path, "rb") as file:
            os.fsync(file.fileno())
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)

    def test_long_ranges_are_read_correctly_from_the_disk(self):
        self.store_with_one_replica()
        for start in (0, 1, BLOCK + 1):
            for end in (5 * MIB, 8 * MIB + 1, len(DATA)):
                self.evict_from_page_cache()
                self.expect_range(start, end)

    def test_a_read_from_the_disk_stops_before_the_corrupt_block(self):
        cluster = self.store_with_one_replica()
        flip_in_file(self.path, at=5 * MIB)
        self.evict_from_page_cache()
        body = self.download(cluster, self.path)
        self.assertTrue(0 < len(body) <= 5 * MIB, len(body))
        self.assertTrue(body == DATA[:len(body)])


class RangeTest(ChecksumTest):
    def test_ranges_are_correct_at_the_boundaries_of_blocks_and_pages(self):
        cluster = self.store_with_one_replica()
        edges = [0, 1, BLOCK - 1, BLOCK, BLOCK + 1, 8 * BLOCK, 8 * BLOCK + 1, PAGE - 1, PAGE, PAGE + 1,
                 9 * MIB, len(DATA) - 1, len(DATA)]
        for start in edges:
            for end in edges:
                if start < end:
                    self.expect_range(start, end)

        # The upload has left the checksums, and they take less than a thousandth of the space.
        self.assertEqual(backfills(cluster.volumes[0]), 0)
        allocated_bytes = os.stat(checksum_files(cluster)[0]).st_blocks * 512
        self.assertLess(allocated_bytes, len(DATA) / 1000)

    def test_a_corrupt_range_is_refused(self):
        self.store_with_one_replica()
        flip_in_file(self.path, 5 * MIB)
        self.expect_range(0, 100)
        # The server may report the replica as missing or unavailable, or redirect the client.
        self.expect(self.get_range(5 * MIB - 10, 5 * MIB + 10), 404, 302, 503)
        wait_for("the replica is in the quarantine", lambda: not os.path.exists(self.path))

    def test_a_whole_read_stops_before_the_corrupt_block(self):
        cluster = self.store_with_one_replica()
        flip_in_file(self.path, 5 * MIB)
        body = self.download(cluster, self.path)
        self.assertTrue(0 < len(body) <= 5 * MIB, len(body))
        self.assertTrue(body == DATA[:len(body)])

    def test_a_corrupt_replica_breaks_off_only_one_download(self):
        """The scrub needs much longer to examine this object than the client needs to try again."""
        cluster = self.start_s3_store(volumes=2)
        # A volume server that knows its master redirects a request for a missing file there.
        missing = cluster.volumes[0].url + file_path("/none")
        wait_for("the volume knows its master", lambda: fetch("GET", missing, follow=False).status == 302)
        key, data = self.bucket + "/large", DATA * 6
        self.ok(self.s3.put(key, data))
        path = file_on_first_volume(cluster, key)

        # The first download ends before the corrupt byte.
        flip_in_file(path, at=MIB // 2)
        self.assertLessEqual(len(self.download(cluster, path)), MIB // 2)

        # The retry is redirected to another replica at once.
        retry = fetch("GET", url_of(cluster, path), headers={"Range": "bytes=0-99"}, follow=False)
        if retry.status == 206:  # on a stalled machine, the repair may have come first
            with contextlib.suppress(FileNotFoundError):  # It was opened just before the quarantine.
                self.assertTrue(read(path) == data, "the corrupt replica is still being served")
        else:
            self.assertIn("?avoid=", self.expect(retry, 302).headers["location"])

    def test_a_volume_without_the_master_option_has_its_replica_repaired(self):
        cluster = self.start_s3_store(volumes=2)
        self.assertNotIn("--master", cluster.volumes[0].argv)
        key = self.bucket + "/large"
        self.ok(self.s3.put(key, DATA))
        path = file_on_first_volume(cluster, key)
        flip_in_file(path, at=5 * MIB)

        self.assertLessEqual(len(self.download(cluster, path)), 5 * MIB)
        wait_for_log(cluster.master, "event=reported")
        wait_for("the replica is repaired", lambda: read(path) == DATA,
                 ignoring=FileNotFoundError, every=0.2)

    def test_an_older_corrupt_object_sends_nothing(self):
        cluster = self.store_with_one_replica()
        forget_checksums(cluster)
        flip_in_file(self.path, len(DATA) - 1)
        self.expect(self.get_range(0, 100), 404, 302, 503)
        self.assertEqual(self.download(cluster, self.path), b"")
        self.assertEqual(checksum_files(cluster), [])


class FileTest(ChecksumTest):
    def expect_one_backfill(self, volume):
        wait_for("the backfill is logged", lambda: backfills(volume))
        self.assertEqual(backfills(volume), 1)

    def test_concurrent_readers_verify_an_older_object_once(self):
        cluster = self.store_with_one_replica()
        written = read(checksum_files(cluster)[0])
        forget_checksums(cluster)

        starts = range(0, 9 * MIB, MIB)
        with ThreadPoolExecutor(len(starts)) as pool:
            readers = [pool.submit(self.expect_range, start, start + 70000) for start in starts]
        for reader in readers:
            reader.result()
        self.expect_range(3, 5)
        self.expect_one_backfill(cluster.volumes[0])
        self.assertEqual([read(path) for path in checksum_files(cluster)], [written])

    def test_corrupt_checksums_are_recreated(self):
        cluster = self.store_with_one_replica()
        [file] = checksum_files(cluster)
        written = read(file)

        corruptions = {
            "a bit in the first page": lambda: flip_in_file(file, at=3),
            "a bit in the fourth page": lambda: flip_in_file(file, at=3 * PAGE_SIZE + 9),
            "a bit in the trailer": lambda: flip_in_file(file, at=len(written) - 20),
            "a truncation in the second page": lambda: os.truncate(file, PAGE_SIZE + 188),
        }
        for name, corrupt in corruptions.items():
            with self.subTest(name):
                corrupt()
                self.assert_object(self.key, DATA)
                self.assertEqual(read(file), written)

        # The replica itself was never quarantined.
        self.assertTrue(os.path.exists(self.path))

    def test_checksums_that_cannot_be_saved_stay_in_memory(self):
        cluster = self.store_with_one_replica()
        folder = os.path.dirname(os.path.dirname(checksum_files(cluster)[0]))
        shutil.rmtree(folder)
        open(folder, "w").close()  # This file keeps the server from creating the directory again.

        for start in range(0, 5 * MIB, MIB):
            self.expect_range(start, start + 10)

        self.expect_one_backfill(cluster.volumes[0])

    def test_the_scrub_adds_missing_files_and_removes_stale_ones(self):
        cluster = self.store_with_one_replica()
        [file] = checksum_files(cluster)
        written = read(file)
        stale = file[:-4] + "0000"  # No object has this checksum file's name.
        os.rename(file, stale)
        os.utime(stale, (1, 1))  # It dates from 1970.

        cluster.run_larder("scrub", "--wait")

        self.assertEqual(checksum_files(cluster), [file])
        self.assertEqual(read(file), written)

    def test_checksum_files_are_removed_with_their_objects(self):
        cluster = self.store_with_one_replica()
        self.ok(self.s3.put(self.key, b"small"))
        self.put_in_parts(self.bucket + "/parts", [DATA[:5 * MIB], DATA[5 * MIB:]])
        wait_for("only the joined object has checksums", lambda: len(checksum_files(cluster)) == 1)
        self.assert_object(self.bucket + "/parts", DATA)
        self.assertEqual(backfills(cluster.volumes[0]), 0)

        self.expect(self.s3.delete(self.bucket + "/parts"), 204)
        wait_for("no checksums are left", lambda: not checksum_files(cluster))

    def test_a_huge_object_spills_its_checksums(self):
        """Above about 250 MiB, the checksums are written in several pieces."""
        cluster = self.start_s3_store(volumes=1, volume_options=["--sync", "none"])
        source = cluster.path("huge")
        with open(source, "wb") as file:
            file.seek(260 * MIB)
            file.write(b"the end")
        run_command("curl", "-sSf", "-T", source, cluster.key_url("/huge"))

        self.assertEqual(cluster.get("/huge", Range="bytes=-7").body, b"the end")
        self.assertEqual(cluster.get("/huge", Range="bytes=0-2").body, bytes(3))
        self.assertEqual(len(checksum_files(cluster)), 1)
        self.assertEqual(backfills(cluster.volumes[0]), 0)


class RelayTest(ChecksumTest):
    def test_s3_continues_from_another_replica(self):
        """Two of three replicas are corrupt, so most reads meet a bad block in the middle."""
        cluster = self.start_s3_store(volumes=3)
        for attempt in range(4):
            key = f"{self.bucket}/{attempt}"
            start = MIB + attempt
            self.ok(self.s3.put(key, DATA))
            first, second, _ = files_of(cluster, key)
            flip_in_file(first, 3 * MIB)
            flip_in_file(second, 7 * MIB)

            response = self.expect(self.s3.get(key, {"Range": f"bytes={start}-"}), 206)
            self.assertTrue(response.body == DATA[start:])


if __name__ == "__main__":
    unittest.main()
