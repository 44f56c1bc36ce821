"""In a direct read, the master reads the healthy data fragments of an object itself.

The master also decodes if it shares a machine with a fragment. It leaves other reads to a volume server,
which then gathers the object from its fragments. The tests tell the two apart by the volume servers' count of
gathers. With the code 2+1, `self.files` has the first half of the object, its second half, and the parity.
"""
import contextlib
import os
import signal
import tempfile
import time

import http11
from access import Secret
from coding import LARGE, CodedTest, files_of, labels_of, wait_labels
from harness import SLOW, Raw, build_release, from_release, md5
from healing import wait_state
from replicas import metric
from s3 import MIB
from waiting import wait_for

HUGE = 48 * MIB  # The sockets' buffers cannot hold a fragment of this object.
EARLIER = "bcd1197c"  # a commit of an earlier release


def flip_bit(path, offset):
    with open(path, "r+b") as file:
        byte = os.pread(file.fileno(), 1, offset)
        os.pwrite(file.fileno(), bytes([byte[0] ^ 1]), offset)


class DirectReads(CodedTest):
    def start_with_object(self, size, *master_options, **options):
        self.cluster = self.coded_store("2+1", *master_options, **options)
        self.put_object(size)

    def put_object(self, size):
        self.name = self.bucket + "/k"
        self.value = self.put_coded(self.cluster, self.name, size)
        self.files = files_of(self.cluster, self.name)
        self.cluster.wait_idle()

    def gather_count(self, files=None):
        """Returns how many reads the volume servers have gathered. A direct read does not count."""
        return sum(metric(file.volume, "larder_volume_gathers_total") for file in files or self.files)

    def begin_download(self):
        """Returns a connection whose response has begun, but has not been read."""
        connection = Raw(self.s3.port, 60 * SLOW, rcvbuf=65536).send(self.s3.request_head("GET", self.name))
        self.addCleanup(connection.close)
        connection.buffer = connection.sock.recv(1)
        return connection

    def assert_download_completes(self, download):
        self.assertEqual(md5(self.ok(download.answer()).body), md5(self.value))

    def overwrite(self):
        self.ok(self.s3.put(self.name, b"new"))
        wait_labels(self.cluster, self.name, ["replica"] * 3)

    def assert_range(self, first, last):
        response = self.s3.get(self.name, {"Range": f"bytes={first}-{last}"})
        self.assertEqual(md5(self.expect(response, 206).body), md5(self.value[first:last + 1]))

    def gathers_caused_by_reads(self):
        """Reads the object, its ranges and a copy, and returns how many gathers that took."""
        before = self.gather_count()
        end = len(self.value) - 1
        width = end // 2 + 1
        self.assert_object(self.name, self.value)
        for first, last in (0, 0), (1, width - 1), (width - 1, width), (width, end), (end, end):
            self.assert_range(first, last)
        copy = self.bucket + "/copy"
        self.ok(self.s3.put(copy, b"", {"x-amz-copy-source": self.name}))
        self.assert_object(copy, self.value)
        return self.gather_count() - before

    def test_fragments_without_block_checksums(self):
        self.start_with_object(LARGE)
        self.assertEqual(self.gathers_caused_by_reads(), 0)

    def test_volumes_of_an_earlier_release(self):
        self.start_with_object(HUGE + 1)
        for volume in self.cluster.volumes:
            volume.stop()
            volume.argv = from_release(build_release(EARLIER), volume.argv)
            volume.start()
        self.cluster.catch_up()
        wait_for("the reads are direct", lambda: self.gathers_caused_by_reads() == 0)

    def test_a_slow_reader_outlasts_the_idle_timeout_and_an_overwrite(self):
        self.start_with_object(HUGE, volume_options=["--download-pause", "1s"])
        before = self.gather_count()
        download = self.begin_download()
        self.overwrite()

        # The client reads slowly, and then pauses for longer than --download-pause.
        for pause in [0.1] * 20 + [3]:
            download.buffer += download.sock.recv(65536)
            time.sleep(pause)
        self.assert_download_completes(download)
        self.assertEqual(self.gather_count(), before)

    def test_a_volume_that_hangs_or_dies_during_a_download(self):
        self.start_with_object(HUGE)
        first, second, parity = self.files
        before = self.gather_count([second, parity])
        downloads = [self.begin_download() for _ in range(2)]

        # The first download ends while the volume hangs, and the second after it has died.
        os.kill(first.volume.pid, signal.SIGSTOP)
        try:
            self.assert_download_completes(downloads[0])
        finally:
            first.volume.kill()
        self.assert_download_completes(downloads[1])
        self.assertEqual(self.gather_count([second, parity]), before)

    def lose_the_first_fragment(self):
        lost = self.files.pop(0).volume
        lost.kill()
        wait_state(self.cluster, lost, "down")

    def test_a_volume_server_decodes_only_the_ranges_of_a_volume_that_is_down(self):
        self.start_with_object(LARGE)
        self.lose_the_first_fragment()

        # The second half of the object is an intact data fragment. One byte more needs decoding.
        before = self.gather_count()
        self.assert_range(LARGE // 2 + 1, LARGE - 1)
        self.assertEqual(self.gather_count(), before)
        self.assert_range(LARGE // 2, LARGE - 1)
        self.assertEqual(self.gather_count(), before + 1)

    def test_the_master_decodes_if_a_fragment_is_on_its_machine(self):
        secret = Secret()

        # The servers share a directory of local sockets, as those of one machine do.
        sockets = self.enterContext(tempfile.TemporaryDirectory(prefix="larder-test.", dir="/dev/shm"))
        options = [*secret.options, "--socket-dir", sockets]
        self.cluster = self.coded_store("2+1", *options, volume_options=options)
        for server in self.cluster.servers():
            http11.SIGNERS[server.port] = secret.sign
        self.put_object(LARGE)
        self.lose_the_first_fragment()

        def is_direct():
            before = self.gather_count()
            self.assert_object(self.name, self.value)
            self.assert_range(7, LARGE // 2 + 7)
            return self.gather_count() == before
        wait_for("the master decodes", is_direct, every=0.1)

    def test_a_volume_server_is_asked_before_a_download_is_cut_off(self):
        self.start_with_object(HUGE)
        before = self.gather_count()
        download = self.begin_download()

        # The second data fragment and the parity are corrupt at the same offset.
        for file in self.files[1:]:
            flip_bit(file.path, 20 * MIB)

        received = bytearray(download.buffer)
        with contextlib.suppress(ConnectionResetError):
            while data := download.sock.recv(MIB):
                received += data

        # The client gets only correct bytes, and a volume server has tried to supply the rest.
        body = received.partition(b"\r\n\r\n")[2]
        self.assertTrue(HUGE // 2 < len(body) < HUGE and self.value.startswith(body), len(body))
        self.assertGreater(self.gather_count(), before)

    def assert_reads_repair(self, file, harm):
        """Calls harm() on a fragment's path, and checks that reads succeed and cause its repair."""
        with open(file.path, "rb") as intact:
            expected = intact.read()
        harm(file.path)

        def is_repaired():
            self.assert_object(self.name, self.value)
            try:
                with open(file.path, "rb") as found:
                    return found.read() == expected
            except FileNotFoundError:
                return False
        wait_for("the fragment is repaired", is_repaired, every=0.5)
        wait_labels(self.cluster, self.name, labels_of(self.code))

    def test_a_missing_fragment_is_repaired(self):
        self.start_with_object(LARGE)
        self.assert_reads_repair(self.files[1], os.remove)

    def test_a_corrupt_block_is_bridged_and_repaired(self):
        self.start_with_object(8 * MIB)
        self.assert_reads_repair(self.files[1], lambda path: flip_bit(path, 3 * MIB))

    def test_downloads_beyond_the_limit_go_through_a_volume_server(self):
        # Direct reads may use a sixteenth of the connections, and need two each, so this allows two.
        self.start_with_object(HUGE, "--max-connections", "64")
        before = self.gather_count()
        downloads = [self.begin_download() for _ in range(3)]
        self.assertEqual(self.gather_count(), before + 1)

        # Closing a direct download frees its place.
        downloads.pop(0).close()

        def is_direct():
            count = self.gather_count()
            self.assert_range(0, 0)
            return self.gather_count() == count
        wait_for("the abandoned download has made way", is_direct, every=0.1)

        self.overwrite()
        for download in downloads:
            self.assert_download_completes(download)
