"""`larder get` resumes a download that has broken off."""
import os
import subprocess
import unittest

from harness import BIN, SLOW, ClusterTest
from timing import racing

SIZE = 24 * 1024 * 1024  # This is more than sockets and pipes can hold.
ESTABLISHED = "01"  # A connection's state in /proc/net/tcp.


def unsent(port):
    """Returns the unsent bytes in the connections of the server at this port."""
    with open("/proc/net/tcp") as table:
        rows = [line.split() for line in table][1:]
    return sum(int(queues.split(":")[0], 16) for _, local_address, _, state, queues, *_ in rows
               if local_address.endswith(":%04X" % port) and state == ESTABLISHED)


class ResumeTest(ClusterTest):
    def begin(self, cluster, key, *args):
        """Starts a download. Returns the process, its first bytes, and the volume that it reads from."""
        download = subprocess.Popen([BIN + "/larder", "get", "-m", cluster.url, key, *args],
                                    stdout=subprocess.PIPE, stderr=subprocess.PIPE)
        self.addCleanup(download.stderr.close)
        self.addCleanup(download.stdout.close)
        first = download.stdout.read(100000)
        # The download now blocks on its full pipe, so the volume that serves it has the most unsent bytes.
        return download, first, max(cluster.volumes, key=lambda volume: unsent(volume.port))

    def test_the_download_continues_from_another_replica(self):
        """Bytes in a pipe cannot be taken back, so the other replica must continue at the right offset."""
        cluster = self.new_cluster(volumes=2)
        value = os.urandom(SIZE)
        self.expect(cluster.put("/k", value), 201)

        download, first, volume = self.begin(cluster, "/k")
        volume.kill()
        rest = download.stdout.read()

        self.assertEqual((download.wait(60 * SLOW), download.stderr.read()), (0, b""))
        self.assertTrue(first + rest == value)

    def test_the_download_continues_when_the_only_volume_returns(self):
        cluster = self.new_cluster(volumes=1)
        value = os.urandom(SIZE)
        self.expect(cluster.put("/k", value), 201)

        download, first, volume = self.begin(cluster, "/k")
        volume.kill()
        with racing():  # The download resumes before the master has checked the volume.
            volume.start()
        rest = download.stdout.read()

        self.assertEqual((download.wait(60 * SLOW), download.stderr.read()), (0, b""))
        self.assertTrue(first + rest == value)

    def test_the_download_does_not_continue_with_a_replaced_object(self):
        """The object is replaced meanwhile. The command must then say that its output is unusable."""
        cluster = self.new_cluster(volumes=1, master_options=["--overwrite"])
        self.expect(cluster.put("/k", os.urandom(SIZE)), 201)

        download, _, volume = self.begin(cluster, "/k")
        self.expect(cluster.put("/k", os.urandom(SIZE)), 201)
        volume.kill()
        volume.start()
        download.stdout.read()

        self.assertEqual(download.wait(60 * SLOW), 1)
        self.assertIn(b"discard it and try again", download.stderr.read())


if __name__ == "__main__":
    unittest.main()
