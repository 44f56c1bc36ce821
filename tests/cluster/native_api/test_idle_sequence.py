"""The index's sequence number stands still while no client writes and nothing is repaired.

The sequence number counts the changes to the index. A disk's stamp is a number that rises at each start and
after writes, so that the master can detect a disk that was restored from an older copy.
"""
import unittest

import replicas
from harness import ClusterTest
from waiting import wait_for


class IdleTest(ClusterTest):
    def test_new_disk_stamps_do_not_advance_the_sequence(self):
        cluster = self.new_cluster(volumes=1, subvolumes=2)
        replicas.fill(cluster, count=20)
        replicas.wait_recorded(cluster, [cluster.master])  # The index now has every disk's stamp.
        sequence = cluster.admin("/admin/status")["sequence"]

        # A restart gives the volume's disks new stamps, which the master records.
        volume = cluster.volumes[0]
        volume.stop()
        before = replicas.stamps(volume)
        volume.start()
        wait_for("the stamps rise", lambda: replicas.stamps(volume) != before)
        replicas.wait_recorded(cluster, [cluster.master])

        self.assertEqual(cluster.admin("/admin/status")["sequence"], sequence)


if __name__ == "__main__":
    unittest.main()
