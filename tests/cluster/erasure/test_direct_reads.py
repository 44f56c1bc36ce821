"""The master reads healthy data fragments itself, and decodes if it shares a machine with a fragment. It
leaves other reads to a volume server."""
import contextlib
import os
import signal
import tempfile
import time

import http11
from access import Secret
from coding import LARGE, CodedTest, files_of, labels_of, wait_labels
from harness import SLOW, Raw, build_release, from_release, md5
from replicas import metric
from s3 import MIB
from waiting import wait_for

HUGE = 48 * MIB  # The sockets' buffers cannot hold a fragment of this object.
EARLIER = "bcd1197c"


def corrupt(path, offset):
    with open(path, "r+b") as file:
        byte = os.pread(file.fileno(), 1, offset)
        os.pwrite(file.fileno(), bytes([byte[0] ^ 1]), offset)


class DirectReads(CodedTest):
    def prepare(self, size, *master_options, **options):
        self.cluster = self.coded_store("2+1", *master_options, **options)
        self.fill(size)

    def fill(self, size):
        self.name = self.bucket + "/k"
        self.value = self.put_coded(self.cluster, self.name, size)
        self.files = files_of(self.cluster, self.name)
        self.cluster.wait_idle()

    def gathers(self, files=None):
        return sum(metric(file.volume, "larder_volume_gathers_total") for file in files or self.files)

    def begin_download(self):
        connection = Raw(self.s3.port, 60 * SLOW, rcvbuf=65536).send(self.s3.request_head("GET", self.name))
        self.addCleanup(connection.close)
        connection.buffer = connection.sock.recv(1)
        return connection

    def complete(self, download):
        self.assertEqual(md5(self.ok(download.answer()).body), md5(self.value))

    def overwrite(self):
        self.ok(self.s3.put(self.name, b"new"))
        wait_labels(self.cluster, self.name, ["replica"] * 3)

    def has_range(self, first, last):
        response = self.s3.get(self.name, {"Range": f"bytes={first}-{last}"})
        self.assertEqual(md5(self.expect(response, 206).body), md5(self.value[first:last + 1]))

    def reads_directly(self):
        before, end = self.gathers(), len(self.value) - 1
        width = end // 2 + 1
        self.has(self.name, self.value)
        for first, last in (0, 0), (1, width - 1), (width - 1, width), (width, end), (end, end):
            self.has_range(first, last)
        copy = self.bucket + "/copy"
        self.ok(self.s3.put(copy, b"", {"x-amz-copy-source": self.name}))
        self.has(copy, self.value)
        return self.gathers() - before

    def test_fragments_without_block_checksums(self):
        self.prepare(LARGE)
        self.assertEqual(self.reads_directly(), 0)

    def test_volumes_of_an_earlier_release(self):
        self.prepare(HUGE + 1)
        for volume in self.cluster.volumes:
            volume.stop()
            volume.argv = from_release(build_release(EARLIER), volume.argv)
            volume.start()
        self.cluster.catch_up()
        wait_for("the reads are direct", lambda: self.reads_directly() == 0)

    def test_a_slow_reader_outlasts_the_idle_timeout_and_an_overwrite(self):
        self.prepare(HUGE, volume_options=["--download-pause", "1s"])
        before = self.gathers()
        download = self.begin_download()
        self.overwrite()
        for pause in [0.1] * 20 + [3]:
            download.buffer += download.sock.recv(65536)
            time.sleep(pause)
        self.complete(download)
        self.assertEqual(self.gathers(), before)

    def test_a_volume_that_hangs_or_dies_during_a_download(self):
        self.prepare(HUGE)
        first, second, parity = self.files
        before = self.gathers([second, parity])
        downloads = [self.begin_download() for _ in range(2)]
        os.kill(first.volume.pid, signal.SIGSTOP)
        try:
            self.complete(downloads[0])
        finally:
            first.volume.kill()
        self.complete(downloads[1])
        self.assertEqual(self.gathers([second, parity]), before)

    def lose_the_first_fragment(self):
        lost = self.files.pop(0).volume
        lost.kill()
        wait_for("the volume is down", lambda: any(
            v["name"] == lost.address and v["state"] == "down"
            for v in self.cluster.admin("/admin/volumes")["volumes"]))

    def test_a_volume_server_decodes_only_the_ranges_of_a_volume_that_is_down(self):
        self.prepare(LARGE)
        self.lose_the_first_fragment()

        before = self.gathers()
        self.has_range(LARGE // 2 + 1, LARGE - 1)
        self.assertEqual(self.gathers(), before)
        self.has_range(LARGE // 2, LARGE - 1)
        self.assertEqual(self.gathers(), before + 1)

    def test_the_master_decodes_if_a_fragment_is_on_its_machine(self):
        secret = Secret()
        sockets = self.enterContext(tempfile.TemporaryDirectory(prefix="larder-test.", dir="/dev/shm"))
        options = [*secret.options, "--socket-dir", sockets]
        self.cluster = self.coded_store("2+1", *options, volume_options=options)
        for server in self.cluster.servers():
            http11.SIGNERS[server.port] = secret.sign
        self.fill(LARGE)
        self.lose_the_first_fragment()

        def is_direct():
            before = self.gathers()
            self.has(self.name, self.value)
            self.has_range(7, LARGE // 2 + 7)
            return self.gathers() == before
        wait_for("the master decodes", is_direct, every=0.1)

    def test_a_volume_server_is_asked_before_a_download_is_cut_off(self):
        self.prepare(HUGE)
        before = self.gathers()
        download = self.begin_download()
        for file in self.files[1:]:
            corrupt(file.path, 20 * MIB)
        received = bytearray(download.buffer)
        with contextlib.suppress(ConnectionResetError):
            while data := download.sock.recv(MIB):
                received += data
        body = received.partition(b"\r\n\r\n")[2]
        self.assertTrue(HUGE // 2 < len(body) < HUGE and self.value.startswith(body), len(body))
        self.assertGreater(self.gathers(), before)

    def is_repaired_after_reads(self, file, harm):
        with open(file.path, "rb") as intact:
            expected = intact.read()
        harm(file.path)

        def is_repaired():
            self.has(self.name, self.value)
            try:
                with open(file.path, "rb") as found:
                    return found.read() == expected
            except FileNotFoundError:
                return False
        wait_for("the fragment is repaired", is_repaired, every=0.5)
        wait_labels(self.cluster, self.name, labels_of(self.code))

    def test_a_missing_fragment_is_repaired(self):
        self.prepare(LARGE)
        self.is_repaired_after_reads(self.files[1], os.remove)

    def test_a_corrupt_block_is_bridged_and_repaired(self):
        self.prepare(8 * MIB)
        self.is_repaired_after_reads(self.files[1], lambda path: corrupt(path, 3 * MIB))

    def test_downloads_beyond_the_limit_go_through_a_volume_server(self):
        self.prepare(HUGE, "--max-connections", "64")  # This allows two direct reads.
        before = self.gathers()
        downloads = [self.begin_download() for _ in range(3)]
        self.assertEqual(self.gathers(), before + 1)
        downloads.pop(0).close()

        def is_direct():
            count = self.gathers()
            self.has_range(0, 0)
            return self.gathers() == count
        wait_for("the abandoned download has made way", is_direct, every=0.1)
        self.overwrite()
        for download in downloads:
            self.complete(download)
