"""`larder get` resumes a download that has broken off."""
import os
import subprocess
import unittest

from harness import BIN, SLOW, ClusterTest
from timing import racing

SIZE = 24 * 1024 * 1024  # This is more than sockets and pipes can hold.
ESTABLISHED = "01"  # A connection's state in /proc/net/tcp.


def unsent_bytes(port):
    """Returns the number of unsent bytes in the connections of the server at this port."""
    with open("/proc/net/tcp") as table:
        _heading, *lines = table

    total = 0
    for line in lines:
        _slot, local_address, _remote_address, state, queues, *_ = line.split()
        if local_address.endswith(f":{port:04X}") and state == ESTABLISHED:
            send_queue, _receive_queue = queues.split(":")
            total += int(send_queue, 16)
    return total


class ResumeTest(ClusterTest):
    def start_download(self, cluster, key):
        """Starts a download. Returns the process, its first bytes, and the volume that it reads from."""
        download = subprocess.Popen([BIN + "/larder", "get", "-m", cluster.url, key],
                                    stdout=subprocess.PIPE, stderr=subprocess.PIPE)
        self.addCleanup(download.stderr.close)
        self.addCleanup(download.stdout.close)
        first = download.stdout.read(100000)
        # The download now blocks on its full pipe, so the volume that serves it has the most unsent bytes.
        source = max(cluster.volumes, key=lambda volume: unsent_bytes(volume.port))
        return download, first, source

    def test_the_download_continues_from_another_replica(self):
        """Bytes in a pipe cannot be taken back, so the other replica must continue at the right offset."""
        cluster = self.new_cluster(volumes=2)
        value = os.urandom(SIZE)
        self.expect(cluster.put("/k", value), 201)

        download, first, volume = self.start_download(cluster, "/k")
        volume.kill()
        rest = download.stdout.read()

        self.assertEqual(download.stderr.read(), b"")
        self.assertEqual(download.wait(60 * SLOW), 0)
        self.assertTrue(first + rest == value)

    def test_the_download_continues_when_the_only_volume_returns(self):
        cluster = self.new_cluster(volumes=1)
        value = os.urandom(SIZE)
        self.expect(cluster.put("/k", value), 201)

        download, first, volume = self.start_download(cluster, "/k")
        volume.kill()
        with racing():  # The download resumes before the master has checked the volume.
            volume.start()
        rest = download.stdout.read()

        self.assertEqual(download.stderr.read(), b"")
        self.assertEqual(download.wait(60 * SLOW), 0)
        self.assertTrue(first + rest == value)

    def test_the_download_does_not_continue_with_a_replaced_object(self):
        """The object is replaced meanwhile. The command must then say that its output is unusable."""
        cluster = self.new_cluster(volumes=1, master_options=["--overwrite"])
        self.expect(cluster.put("/k", os.urandom(SIZE)), 201)

        download, _, volume = self.start_download(cluster, "/k")
        self.expect(cluster.put("/k", os.urandom(SIZE)), 201)
        volume.kill()
        volume.start()
        download.stdout.read()

        self.assertEqual(download.wait(60 * SLOW), 1)
        self.assertIn(b"discard it and try again", download.stderr.read())


if __name__ == "__main__":
    unittest.main()
