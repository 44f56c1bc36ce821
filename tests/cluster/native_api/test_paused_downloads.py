"""A download that its client does not read costs the servers neither CPU time nor memory.

Versions of libcurl differ in how they pause. To try another one, set LD_LIBRARY_PATH.
"""
import random
import re
import unittest
from pathlib import Path

from certificates import Authority
from harness import SANITIZED, ClusterTest, Raw, file_path, md5
from s3 import S3Test
from waiting import wait_for

KIB = 1024
MIB = 1024 * KIB


def is_running(server):
    """Returns whether a thread has a CPU or is waiting for one. That is always true of one that spins."""
    for task in Path(f"/proc/{server.pid}/task").iterdir():
        after_name = (task / "stat").read_text().rpartition(")")[2]
        state = after_name.split()[0]
        if state == "R":
            return True
    return False


def unsent_bytes(port):
    """Returns how many bytes the sockets with this local port have yet to send."""
    total = 0
    _heading, *sockets = Path("/proc/net/tcp").read_text().splitlines()
    for line in sockets:
        _number, local_address, _remote_address, _state, queues, *_ = line.split()
        if local_address.endswith(f":{port:04X}"):
            unsent, _unread = queues.split(":")
            total += int(unsent, 16)
    return total


def held_memory(server):
    """Returns the server's private resident memory, plus the bytes that its sockets have yet to send."""
    status = Path(f"/proc/{server.pid}/status").read_text()
    resident_kib = int(re.search(r"RssAnon:\s*(\d+)", status)[1])
    return resident_kib * KIB + unsent_bytes(server.port)


def receive_until_buffered(connection, size):
    """Reads from the socket until `connection.buffer` has at least `size` bytes."""
    received = bytearray(connection.buffer)
    while len(received) < size:
        piece = connection.sock.recv(MIB)
        assert piece, "the server has closed the connection"
        received += piece
    connection.buffer = bytes(received)


def wait_until_asleep(*servers):
    """Waits until five samples in a row find no server running."""
    idle_samples = 0

    def are_asleep():
        nonlocal idle_samples
        if any(is_running(server) for server in servers):
            idle_samples = 0
        else:
            idle_samples += 1
        return idle_samples >= 5

    wait_for("the servers sleep", are_asleep)


class StalledVolumeDownloadTest(ClusterTest):
    def test_buffers_are_released_and_the_downloads_continue(self):
        """This uses TLS, which must repeat the record that was interrupted by the stall."""
        cluster = self.new_cluster(volumes=1, volume_options=Authority().options(), start=False)
        volume = cluster.volumes[0]
        volume.start()

        data = random.Random(1).randbytes(17 * MIB)
        sizes = [17 * MIB] + [MIB] * 12 + [6 * MIB] * 3
        objects = {file_path(f"/{number}").encode(): data[:size] for number, size in enumerate(sizes)}
        with Raw(volume.port, timeout=60, tls=True) as upload:
            for path, body in objects.items():
                upload.send(b"PUT %s HTTP/1.1\r\nHost: x\r\nContent-Length: %d\r\n\r\n" % (path, len(body)))
                upload.send(body)
                self.expect(upload.answer(), 201)

        volume.stop()
        volume.start()  # A new process has no freed memory to reuse, and has verified nothing.
        memory_before = held_memory(volume)

        # A client requests each object, and stops reading after the response's head.
        range_start = 77
        downloads = []
        for path in objects:
            download = self.enterContext(Raw(volume.port, timeout=60, rcvbuf=64 * KIB, tls=True))
            download.send(b"GET %s HTTP/1.1\r\nHost: x\r\nRange: bytes=%d-\r\n\r\n" % (path, range_start))
            status, _ = download.head()
            self.assertEqual(status, 206)
            downloads.append(download)

        # The largest download must stall after the server's reads have grown to their full size.
        receive_until_buffered(downloads[0], 7 * MIB)

        if not SANITIZED:  # A sanitizer keeps freed memory for a while.
            wait_for("the server holds less than 1 MiB per download",
                     lambda: held_memory(volume) - memory_before < len(downloads) * MIB)

        # Every download then continues with the right bytes. assertEqual() would print megabytes.
        for download, body in zip(downloads, objects.values()):
            expected = body[range_start:]
            receive_until_buffered(download, len(expected))
            self.assertTrue(download.buffer == expected)


class PausedDownloadTest(S3Test):
    def test_the_servers_sleep_and_buffer_little_while_a_client_does_not_read(self):
        cluster = self.start_s3_store(volumes=1)
        key = self.bucket + "/large"
        data = random.Random(1).randbytes(MIB) * 48
        self.ok(self.s3.put(key, data))
        memory_before = cluster.master.peak_memory()

        with Raw(self.s3.port, timeout=60, rcvbuf=256 * KIB) as download:
            download.send(self.s3.request_head("GET", key))
            status, _ = download.head()
            self.assertEqual(status, 200)

            # The client pauses four times, and the servers go to sleep each time.
            for position in (2 * MIB, 8 * MIB, 18 * MIB, len(data)):
                wait_until_asleep(cluster.master, *cluster.volumes)
                receive_until_buffered(download, position)

        self.assertEqual(md5(download.buffer), md5(data))
        if not SANITIZED:  # A sanitizer keeps freed memory for a while.
            self.assertLess(cluster.master.peak_memory() - memory_before, 8 * MIB)


if __name__ == "__main__":
    unittest.main()
