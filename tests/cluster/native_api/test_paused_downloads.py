"""A download that its client does not read costs the servers neither CPU time nor memory.

Versions of libcurl differ in how they pause. To try another one, set LD_LIBRARY_PATH.
"""
import contextlib
import hashlib
import random
import re
import unittest
from pathlib import Path

from certificates import Authority
from harness import SANITIZED, ClusterTest, Raw, file_path
from s3 import S3Test
from waiting import wait_for

MIB = 1024 * 1024
RANGE_START = 77  # The downloads from the volume server begin here, as their Range header says.


def is_running(server):
    """Returns whether a thread has a CPU or is waiting for one. That is always true of one that spins."""
    return any((task / "stat").read_text().rpartition(")")[2].split()[0] == "R"
               for task in Path("/proc/%d/task" % server.pid).iterdir())


def held_memory(server):
    """Returns the server's private resident memory, plus the bytes that its sockets have yet to send."""
    resident = re.search(r"RssAnon:\s*(\d+)", Path("/proc/%d/status" % server.pid).read_text())
    sockets = [line.split() for line in Path("/proc/net/tcp").read_text().splitlines()[1:]]
    # In /proc/net/tcp, field 1 is the local address, and field 4 is "UNSENT:UNREAD", all in hexadecimal.
    return 1024 * int(resident[1]) + sum(int(fields[4].partition(":")[0], 16) for fields in sockets
                                         if fields[1].endswith(":%04X" % server.port))


class StalledVolumeDownloadTest(ClusterTest):
    def test_buffers_are_released_and_the_downloads_continue(self):
        """This uses TLS, which must repeat the record that was interrupted by the stall."""
        volume = self.new_cluster(volumes=1, volume_options=Authority().options(), start=False).volumes[0]
        volume.start()
        data = random.Random(1).randbytes(17 * MIB)
        sizes = [len(data)] + [MIB] * 12 + [6 * MIB] * 3
        objects = {file_path("/%d" % number).encode(): data[:size] for number, size in enumerate(sizes)}
        with Raw(volume.port, 60, tls=True) as upload:
            for path, body in objects.items():
                upload.send(b"PUT %s HTTP/1.1\r\nHost: x\r\nContent-Length: %d\r\n\r\n" % (path, len(body)))
                upload.send(body)
                self.expect(upload.answer(), 201)

        volume.stop()
        volume.start()  # A new process has no freed memory to reuse, and has verified nothing.
        before = held_memory(volume)

        # The volume server holds less than 1 MiB per stalled download.
        with contextlib.ExitStack() as stack:
            downloads = [stack.enter_context(Raw(volume.port, 60, rcvbuf=64 * 1024, tls=True))
                         for _ in objects]
            for download, path in zip(downloads, objects):
                download.send(b"GET %s HTTP/1.1\r\nHost: x\r\nRange: bytes=77-\r\n\r\n" % path)
                self.assertEqual(download.head()[0], 206)
            first = downloads[0]  # It must stall after its reads have grown to their full size.
            while len(first.buffer) < 7 * MIB:
                piece = first.sock.recv(MIB)
                self.assertTrue(piece)
                first.buffer += piece
            if not SANITIZED:
                wait_for("the buffers are released",
                         lambda: held_memory(volume) - before < len(objects) * MIB)

            # Every download then continues with the right bytes.
            for download, body in zip(downloads, objects.values()):
                received = bytearray(download.buffer)
                while len(received) < len(body) - RANGE_START:
                    piece = download.sock.recv(MIB)
                    self.assertTrue(piece)
                    received += piece
                self.assertTrue(received == body[RANGE_START:])


class PausedDownloadTest(S3Test):
    def wait_asleep(self, *servers):
        """Waits until five samples in a row find no server running."""
        states = []

        def asleep():
            states.append(any(map(is_running, servers)))
            return states[-5:] == [False] * 5
        wait_for("the servers sleep", asleep)

    def test_a_client_stops_reading(self):
        cluster = self.start_s3_store(volumes=1)
        data, key = random.Random(1).randbytes(MIB) * 48, self.bucket + "/large"
        self.ok(self.s3.put(key, data))

        # The servers go to sleep whenever the client stops reading.
        before, digest, left = cluster.master.peak_memory(), hashlib.md5(), len(data)
        with Raw(self.s3.port, 60, rcvbuf=256 * 1024) as download:
            self.assertEqual(download.send(self.s3.request_head("GET", key)).head()[0], 200)
            digest.update(download.buffer)
            left -= len(download.buffer)
            for stop_at in (46 * MIB, 40 * MIB, 30 * MIB, 0):  # These are the bytes left at each stop.
                self.wait_asleep(cluster.master, *cluster.volumes)
                while left > stop_at:
                    piece = download.sock.recv(MIB)
                    self.assertTrue(piece)
                    digest.update(piece)
                    left -= len(piece)

        # The object arrives intact, and the master has buffered little of it.
        self.assertEqual(digest.digest(), hashlib.md5(data).digest())
        if not SANITIZED:  # A sanitizer keeps freed memory for a while.
            self.assertLess(cluster.master.peak_memory() - before, 8 * MIB)


if __name__ == "__main__":
    unittest.main()
