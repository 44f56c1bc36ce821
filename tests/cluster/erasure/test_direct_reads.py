"""Tests direct reads, in which the master reads the healthy data fragments of an object itself.

The master also decodes if it shares a machine with a fragment. It leaves other reads to a volume server,
which then gathers the object from its fragments. The tests tell the two apart by the volume servers' count of
gathers. With the code 2+1, an object's three fragments are its first half, its second half, and the parity.
"""
import contextlib
import os
import signal
import tempfile
import time
from pathlib import Path

import http11
from access import Secret
from coding import LARGE, CodedTest, files_of, labels_of, wait_labels
from harness import SLOW, Raw, md5
from healing import wait_state
from replicas import metric
from s3 import MIB
from waiting import wait_for

HUGE = 48 * MIB  # The sockets' buffers cannot hold a fragment of this object.


def flip_bit(path, offset):
    with open(path, "r+b") as file:
        byte = os.pread(file.fileno(), 1, offset)
        os.pwrite(file.fileno(), bytes([byte[0] ^ 1]), offset)


class DirectReads(CodedTest):
    """Each test has one coded object, with the key `self.name` and the bytes `self.value`. Its fragments are
    `self.first_half`, `self.second_half` and `self.parity`."""

    def start_with_object(self, size, *master_options, **options):
        self.cluster = self.coded_store("2+1", *master_options, **options)
        self.put_object(size)

    def put_object(self, size):
        self.name = self.bucket + "/k"
        self.value = self.put_coded(self.cluster, self.name, size)
        self.first_half, self.second_half, self.parity = files_of(self.cluster, self.name)
        self.cluster.wait_idle()

    def gather_count(self, without=None):
        """Returns how many reads the volume servers have gathered. A direct read does not count. `without`
        is a volume server that is left out, because the test kills it."""
        volumes = [volume for volume in self.cluster.volumes if volume is not without]
        return sum(metric(volume, "larder_volume_gathers_total") for volume in volumes)

    def begin_download(self):
        """Returns a connection whose response has begun, but has not been read."""
        connection = Raw(self.s3.port, timeout=60 * SLOW, rcvbuf=65536)
        self.addCleanup(connection.close)
        connection.send(self.s3.request_head("GET", self.name))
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
        self.assert_object(self.name, self.value)

        # The ranges touch both ends of both data fragments.
        end = len(self.value) - 1
        second_half_start = end // 2 + 1
        self.assert_range(0, 0)
        self.assert_range(1, second_half_start - 1)
        self.assert_range(second_half_start - 1, second_half_start)
        self.assert_range(second_half_start, end)
        self.assert_range(end, end)

        copy = self.bucket + "/copy"
        self.ok(self.s3.put(copy, b"", {"x-amz-copy-source": self.name}))
        self.assert_object(copy, self.value)
        return self.gather_count() - before

    def test_fragments_that_are_too_small_for_block_checksums_are_read_directly(self):
        self.start_with_object(LARGE)

        self.assertEqual(self.gathers_caused_by_reads(), 0)

    def test_a_slow_reader_outlasts_the_idle_timeout_and_an_overwrite(self):
        self.start_with_object(HUGE, volume_options=["--download-pause", "1s"])
        before = self.gather_count()
        download = self.begin_download()
        self.overwrite()

        # The client reads slowly, and then pauses for longer than --download-pause.
        for _ in range(20):
            download.buffer += download.sock.recv(65536)
            time.sleep(0.1)
        download.buffer += download.sock.recv(65536)
        time.sleep(3)

        self.assert_download_completes(download)
        self.assertEqual(self.gather_count(), before)

    def test_a_download_stays_direct_if_a_volume_hangs_or_dies(self):
        self.start_with_object(HUGE)
        failing = self.first_half.volume
        before = self.gather_count(without=failing)
        first_download = self.begin_download()
        second_download = self.begin_download()

        # The first download ends while the volume hangs, and the second after it has died.
        os.kill(failing.pid, signal.SIGSTOP)
        try:
            self.assert_download_completes(first_download)
        finally:
            failing.kill()
        self.assert_download_completes(second_download)

        self.assertEqual(self.gather_count(without=failing), before)

    def take_down(self, volume):
        volume.kill()
        wait_state(self.cluster, volume, "down")

    def test_a_volume_server_decodes_only_the_ranges_of_a_volume_that_is_down(self):
        self.start_with_object(LARGE)
        lost = self.first_half.volume
        self.take_down(lost)
        before = self.gather_count(without=lost)
        second_half_start = LARGE // 2 + 1

        # The second half of the object is an intact data fragment.
        self.assert_range(second_half_start, LARGE - 1)
        self.assertEqual(self.gather_count(without=lost), before)

        # One byte more needs decoding.
        self.assert_range(second_half_start - 1, LARGE - 1)
        self.assertEqual(self.gather_count(without=lost), before + 1)

    def test_the_master_decodes_if_a_fragment_is_on_its_machine(self):
        secret = Secret()

        # The servers share a directory of local sockets, as those of one machine do.
        sockets = self.enterContext(tempfile.TemporaryDirectory(prefix="larder-test.", dir="/dev/shm"))
        options = [*secret.options, "--socket-dir", sockets]
        self.cluster = self.coded_store("2+1", *options, volume_options=options)
        for server in self.cluster.servers():
            http11.SIGNERS[server.port] = secret.sign  # The test signs its requests with the cluster secret.
        self.put_object(LARGE)
        lost = self.first_half.volume
        self.take_down(lost)

        def is_direct():
            before = self.gather_count(without=lost)
            self.assert_object(self.name, self.value)
            self.assert_range(7, LARGE // 2 + 7)
            return self.gather_count(without=lost) == before
        wait_for("the master decodes", is_direct, every=0.1)

    def test_a_volume_server_is_asked_before_a_download_is_cut_off(self):
        self.start_with_object(HUGE)
        before = self.gather_count()
        download = self.begin_download()

        # Two of the three fragments are corrupt at the same offset, so nobody can supply those bytes.
        flip_bit(self.second_half.path, offset=20 * MIB)
        flip_bit(self.parity.path, offset=20 * MIB)

        received = bytearray(download.buffer)
        with contextlib.suppress(ConnectionResetError):
            while data := download.sock.recv(MIB):
                received += data

        # The download ends within the second half, and the client gets only correct bytes.
        _, _, body = received.partition(b"\r\n\r\n")
        self.assertGreater(len(body), HUGE // 2)
        self.assertLess(len(body), HUGE)
        self.assertTrue(self.value.startswith(body))

        # A volume server has tried to supply the rest.
        self.assertGreater(self.gather_count(), before)

    def read_until_repaired(self, path, intact_bytes):
        """Checks that reads of the object succeed, until they have caused the repair of this fragment."""
        def is_repaired():
            self.assert_object(self.name, self.value)
            try:
                return path.read_bytes() == intact_bytes
            except FileNotFoundError:
                return False
        wait_for("the fragment is repaired", is_repaired, every=0.5)
        wait_labels(self.cluster, self.name, labels_of("2+1"))

    def test_reads_succeed_without_a_fragment_and_cause_its_repair(self):
        self.start_with_object(LARGE)
        fragment = Path(self.second_half.path)
        intact_bytes = fragment.read_bytes()

        fragment.unlink()

        self.read_until_repaired(fragment, intact_bytes)

    def test_reads_succeed_despite_a_corrupt_block_and_cause_its_repair(self):
        self.start_with_object(8 * MIB)
        fragment = Path(self.second_half.path)
        intact_bytes = fragment.read_bytes()

        flip_bit(fragment, offset=3 * MIB)

        self.read_until_repaired(fragment, intact_bytes)

    def test_downloads_beyond_the_limit_go_through_a_volume_server(self):
        # Direct reads may use a sixteenth of the connections, and need two each, so this allows two.
        self.start_with_object(HUGE, "--max-connections", "64")
        before = self.gather_count()
        abandoned_download = self.begin_download()
        direct_download = self.begin_download()
        gathered_download = self.begin_download()
        self.assertEqual(self.gather_count(), before + 1)

        # Closing a direct download frees its place.
        abandoned_download.close()

        def is_direct():
            count = self.gather_count()
            self.assert_range(0, 0)
            return self.gather_count() == count
        wait_for("the abandoned download has made way", is_direct, every=0.1)

        # Both kinds of download outlast an overwrite.
        self.overwrite()
        self.assert_download_completes(direct_download)
        self.assert_download_completes(gathered_download)
