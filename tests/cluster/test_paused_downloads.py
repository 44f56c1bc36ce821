"""A download that its client does not read costs the master neither CPU time nor memory.

Versions of libcurl differ in how they pause. To try another one, set LD_LIBRARY_PATH.
"""
import hashlib
import random
import unittest
from pathlib import Path

from harness import SANITIZED, SLOW, Raw, poll
from s3 import S3Test

MIB = 1024 * 1024


def is_running(server):
    """Returns whether a thread has a CPU or is waiting for one. That is always true of one that spins."""
    return any((task / "stat").read_text().rpartition(")")[2].split()[0] == "R"
               for task in Path("/proc/%d/task" % server.pid).iterdir())


class PausedDownloadTest(S3Test):
    def wait_asleep(self, *servers):
        states = []

        def asleep():
            states.append(any(map(is_running, servers)))
            return states[-5:] == [False] * 5
        poll("the servers sleep", 10 * SLOW, asleep)

    def test_a_client_stops_reading(self):
        c = self.store(volumes=1)
        data, key = random.Random(1).randbytes(MIB) * 48, self.b + "/large"
        self.ok(self.s3.put(key, data))
        before, digest, left = c.master.peak_memory(), hashlib.md5(), len(data)
        with Raw(self.s3.port, 60, rcvbuf=256 * 1024) as download:
            self.assertEqual(download.send(self.s3.request_head("GET", key)).head()[0], 200)
            digest.update(download.buffer)
            left -= len(download.buffer)
            for stop_at in (46 * MIB, 40 * MIB, 30 * MIB, 0):
                self.wait_asleep(c.master, *c.volumes)
                while left > stop_at:
                    piece = download.sock.recv(MIB)
                    self.assertTrue(piece)
                    digest.update(piece)
                    left -= len(piece)
        self.assertEqual(digest.digest(), hashlib.md5(data).digest())
        if not SANITIZED:  # A sanitizer keeps freed memory for a while.
            self.assertLess(c.master.peak_memory() - before, 8 * MIB)


if __name__ == "__main__":
    unittest.main()
