"""`larder get` resumes a download that has broken off."""
import os
import subprocess
import unittest

from harness import BIN, SLOW, ClusterTest
from timing import racing

SIZE = 24 * 1024 * 1024  # This is more than sockets and pipes can hold.


def unsent(port):
    """Returns the unsent bytes in the connections of the server at this port."""
    with open("/proc/net/tcp") as table:
        rows = [line.split() for line in table][1:]
    return sum(int(row[4].split(":")[0], 16) for row in rows
               if row[1].endswith(":%04X" % port) and row[3] == "01")


class ResumeTest(ClusterTest):
    def begin(self, c, key, *args):
        """Starts a download. Returns the process, its first bytes, and the volume that it reads from."""
        tool = subprocess.Popen([BIN + "/larder", "get", "-m", c.url, key, *args],
                                stdout=subprocess.PIPE, stderr=subprocess.PIPE)
        self.addCleanup(tool.stderr.close)
        self.addCleanup(tool.stdout.close)
        first = tool.stdout.read(100000)
        return tool, first, max(c.volumes, key=lambda v: unsent(v.port))

    def test_another_copy_goes_on(self):
        """Bytes in a pipe cannot be taken back, so the other replica must continue at the right offset."""
        c = self.new_cluster(volumes=2)
        value = os.urandom(SIZE)
        self.expect(c.put("/k", value), 201)
        tool, first, volume = self.begin(c, "/k")
        volume.kill()
        rest = tool.stdout.read()
        self.assertEqual((tool.wait(60 * SLOW), tool.stderr.read()), (0, b""))
        self.assertTrue(first + rest == value)

    def test_the_only_copy_comes_back(self):
        c = self.new_cluster(volumes=1)
        value = os.urandom(SIZE)
        self.expect(c.put("/k", value), 201)
        tool, first, volume = self.begin(c, "/k")
        volume.kill()
        with racing():  # The download resumes before the master has checked the volume.
            volume.start()
        rest = tool.stdout.read()
        self.assertEqual((tool.wait(60 * SLOW), tool.stderr.read()), (0, b""))
        self.assertTrue(first + rest == value)

    def test_another_value_is_not_joined(self):
        """The object is replaced meanwhile. The command must then say that its output is unusable."""
        c = self.new_cluster(volumes=1, master_options=["--overwrite"])
        self.expect(c.put("/k", os.urandom(SIZE)), 201)
        tool, _, volume = self.begin(c, "/k")
        self.expect(c.put("/k", os.urandom(SIZE)), 201)
        volume.kill()
        volume.start()
        tool.stdout.read()
        self.assertEqual(tool.wait(60 * SLOW), 1)
        self.assertIn(b"discard it and try again", tool.stderr.read())


if __name__ == "__main__":
    unittest.main()
