"""A replica that its volume server may not read, such as a file that was copied with the wrong owner."""
import os
import shutil
import unittest

from harness import ClusterTest


@unittest.skipUnless(os.getuid() == 0 and shutil.which("setpriv"), "needs root and setpriv")
class UnreadableTest(ClusterTest):
    def test_a_rebuild_goes_on(self):
        c = self.new_cluster(volumes=1, start=False)
        volume = c.volumes[0]
        # The server runs as root, but without the capability to read every file.
        volume.argv = ["setpriv", "--bounding-set=-all", "--inh-caps=-all"] + volume.argv
        volume.start()
        c.start_master()
        for i in range(5):
            self.expect(c.put("/k%d" % i, "value"), 201)

        # One replica gets another owner. "L2sz" is "/k3" in base64.
        c.master.stop()
        (path,) = [p for p in c.files(volume) if os.path.basename(p) == "L2sz"]
        os.chmod(os.path.join(volume.dir, path), 0o600)
        os.chown(os.path.join(volume.dir, path), 65534, 65534)

        # The rebuild names the file and fails.
        done = c.larder("rebuild", "--db", c.path("index"), "--volumes", volume.address)
        self.assertEqual(done.returncode, 1)  # This does not count as a success.
        self.assertIn(b"unreadable", done.stdout)
        self.assertIn(path.encode() + b" cannot be read", done.stderr)

        # It keeps the key nevertheless, so correcting the owner is enough.
        c.start_master()
        self.assertEqual(c.list("/")["keys"], ["/k%d" % i for i in range(5)])
        os.chown(os.path.join(volume.dir, path), 0, 0)
        self.assertEqual([c.get("/k%d" % i).body for i in range(5)], [b"value"] * 5)


if __name__ == "__main__":
    unittest.main()
