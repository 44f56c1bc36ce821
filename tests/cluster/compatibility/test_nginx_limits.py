"""If an nginx volume refuses an object, the client gets an error with the reason."""
import os
import shutil
import subprocess
import unittest

from harness import ClusterTest, curl

MIB = 1024 * 1024


@unittest.skipUnless(shutil.which("nginx") or os.path.exists("/usr/sbin/nginx"), "no nginx here")
class NginxLimitsTest(ClusterTest):
    def limited(self, old, new):
        """Returns a cluster with one nginx, in whose configuration `new` replaces `old`."""
        c = self.new_cluster(volumes=1, nginx=True, start=False)
        conf = c.path("volume1.nginx", "nginx.conf")
        with open(conf) as f:
            text = f.read()
        self.assertIn(old, text)
        with open(conf, "w") as f:
            f.write(text.replace(old, new))
        return c

    def start(self, c):
        c.volumes[0].start()
        c.start_master()

    def refused(self, c, status, *words):
        """Checks that an upload of 3 MiB is refused, both with a Content-Length and in chunks."""
        value = os.urandom(3 * MIB)
        for key, answer in (("/length", c.put("/length", value)),
                            ("/chunked", curl("-T", "-", c.key_url("/chunked"), data=value))):
            self.expect(answer, status)
            for word in words:
                self.assertIn(word, answer.body)
            self.expect(c.get(key), 404)
        self.assertIn("http=%s" % words[-1].decode().split()[-1], c.master.log_text())

    def test_client_max_body_size(self):
        c = self.limited("client_max_body_size 0;", "client_max_body_size 1m;")
        self.start(c)
        self.refused(c, 413, c.volumes[0].address.encode(), b"client_max_body_size", b"HTTP 413")
        self.expect(c.put("/k", os.urandom(MIB)), 201)

    @unittest.skipUnless(os.getuid() == 0, "needs root to mount")
    def test_full_disk(self):
        """Fills the disk for the objects, and then the disk on which nginx buffers request bodies."""
        for what in ("volume1", "volume1.nginx"):
            with self.subTest(disk=what):
                c = self.new_cluster(volumes=0, start=False, replicas=1)
                disk = c.path(what)
                os.makedirs(disk, exist_ok=True)
                done = subprocess.run(["mount", "-t", "tmpfs", "-o", "size=2m", "larder-test", disk],
                                      stderr=subprocess.PIPE)
                if done.returncode:
                    self.skipTest("no mount here: %s" % done.stderr.decode())
                self.addCleanup(subprocess.run, ["umount", "-l", disk], check=True)

                c.new_volume(nginx=True, start=False)
                c.master = c.new_master()
                self.start(c)
                self.refused(c, 507, c.volumes[0].address.encode(), b"disk is full", b"HTTP 50")


if __name__ == "__main__":
    unittest.main()
