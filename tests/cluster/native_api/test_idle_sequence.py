"""The index's sequence number stands still while no client writes and nothing is repaired."""
import unittest

import replicas
from harness import ClusterTest
from waiting import wait_for


class IdleTest(ClusterTest):
    def test_new_disk_stamps_do_not_advance_the_sequence(self):
        c = self.new_cluster(volumes=1, subvolumes=2)
        replicas.fill(c, 20)
        replicas.wait_recorded(c, [c.master])
        sequence = c.admin("/admin/status")["sequence"]
        volume = c.volumes[0]
        volume.stop()
        before = replicas.stamps(volume)
        volume.start()
        wait_for("the stamps rise", lambda: replicas.stamps(volume) != before)
        replicas.wait_recorded(c, [c.master])
        self.assertEqual(c.admin("/admin/status")["sequence"], sequence)


if __name__ == "__main__":
    unittest.main()
