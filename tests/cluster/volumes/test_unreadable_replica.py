"""A replica that its volume server may not read, such as a file that was copied with the wrong owner."""
import os
import shutil
import unittest

from harness import ClusterTest

ROOT = 0
NOBODY = 65534


@unittest.skipUnless(os.getuid() == 0 and shutil.which("setpriv"), "needs root and setpriv")
class UnreadableTest(ClusterTest):
    def test_a_rebuild_reports_the_file_and_keeps_its_key(self):
        store = self.new_cluster(volumes=1, start=False)
        volume = store.volumes[0]
        # The server runs as root, but without the capability to read every file.
        volume.argv = ["setpriv", "--bounding-set=-all", "--inh-caps=-all"] + volume.argv
        volume.start()
        store.start_master()
        keys = ["/k0", "/k1", "/k2", "/k3", "/k4"]
        for key in keys:
            self.expect(store.put(key, "value"), 201)

        # One replica gets another owner. "L2sz" is "/k3" in base64.
        store.master.stop()
        (path,) = [name for name in store.files(volume) if os.path.basename(name) == "L2sz"]
        os.chmod(os.path.join(volume.dir, path), 0o600)
        os.chown(os.path.join(volume.dir, path), NOBODY, NOBODY)

        # The rebuild names the file and fails.
        rebuild = store.run_larder("rebuild", "--db", store.path("index"), "--volumes", volume.address,
                                   exit_status=1)
        self.assertIn("unreadable", rebuild.stdout)
        self.assertIn(path + " cannot be read", rebuild.stderr)

        # It keeps the key nevertheless, so correcting the owner is enough.
        store.start_master()
        self.assertEqual(store.list("/")["keys"], keys)
        os.chown(os.path.join(volume.dir, path), ROOT, ROOT)
        for key in keys:
            self.assertEqual(store.get(key).body, b"value")


if __name__ == "__main__":
    unittest.main()
