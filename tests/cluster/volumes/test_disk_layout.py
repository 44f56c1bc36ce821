"""Free space is that of the disks that hold objects, and a mistake in mounting them is reported."""
import os
import subprocess
import unittest

import replicas
from harness import ClusterTest
from waiting import wait_for

SIZE = 16 << 20


class LayoutTest(ClusterTest):
    def store(self, disks, subvolumes):
        c = self.new_cluster(volumes=1, subvolumes=subvolumes, start=False)
        for name in disks:
            path = c.path("volume1", name)
            os.makedirs(path)
            if subprocess.run(["mount", "-t", "tmpfs", "-o", "size=%d" % SIZE, "none", path],
                              stderr=subprocess.DEVNULL, check=False).returncode:
                self.skipTest("needs mounts, which are not allowed here")
            self.addCleanup(subprocess.check_call, ["umount", "-l", path])
        c.volumes[0].start()
        c.start_master()
        return c

    def warns(self, cluster, text):
        wait_for("the log says: " + text, lambda: text in cluster.master.log_text(), within=10)
        self.assertEqual(cluster.master.log_text().count(text), 1)
        self.assertIn(text, cluster.larder("status").stdout.decode())

    def test_free_space(self):
        c = self.store(["sv00", "sv01"], 2)
        for space in (c.admin("/admin/status")["room"], c.admin("/admin/volumes")["volumes"][0],
                      c.admin("/admin/health", c.volumes[0])):
            self.assertEqual(space["total"], 2 * SIZE)
            self.assertTrue(SIZE < space["free"] <= 2 * SIZE, space)
        self.assertEqual(replicas.metric(c.master, "larder_room_bytes"), 2 * SIZE)
        self.assertLessEqual(replicas.metric(c.master, "larder_free_bytes"), 2 * SIZE)
        self.assertNotIn(b"root disk", c.larder("status").stdout)

    def test_fewer_disks_than_subvolumes(self):
        c = self.store(["sv00", "sv01", "sv02", "sv03"], 10)
        self.warns(c, "only 4 of its 10 subvolumes (--subvolumes 10), so 60% of its objects "
                      "go to the root disk")

    def test_decimal_names(self):
        c = self.store(["sv%02d" % n for n in range(12)], 12)
        self.warns(c, "disks that get no objects (sv10, sv11), because --subvolumes 12 "
                      "uses only sv00 to sv0B")
        self.warns(c, "names are hexadecimal")


if __name__ == "__main__":
    unittest.main()
