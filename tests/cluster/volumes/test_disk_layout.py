"""Free space is that of the disks that hold objects, and a mistake in mounting them is reported.

A subvolume is a directory of a volume, such as sv00, on which a disk can be mounted. The "root disk" is the
one that holds the volume's directory itself.
"""
import os
import unittest

import replicas
from command_runner import ANY, run_command
from harness import ClusterTest
from waiting import wait_for_log

DISK_SIZE = 16 << 20


class LayoutTest(ClusterTest):
    def store_with_disks(self, disks, subvolumes):
        """Starts a store of one volume, with a tmpfs mounted on each subvolume that `disks` names."""
        cluster = self.new_cluster(volumes=1, subvolumes=subvolumes, start=False)
        for name in disks:
            path = cluster.path("volume1", name)
            os.makedirs(path)
            mount = run_command("mount", "-t", "tmpfs", "-o", f"size={DISK_SIZE}", "none", path,
                                exit_status=ANY)
            if mount.exit_status != 0:
                self.skipTest("needs mounts, which are not allowed here")
            self.addCleanup(run_command, "umount", "-l", path)

        cluster.volumes[0].start()
        cluster.start_master()
        return cluster

    def assert_warns_once(self, cluster, text):
        wait_for_log(cluster.master, text)
        self.assertEqual(cluster.master.log_text().count(text), 1)
        self.assertIn(text, cluster.run_larder("status").stdout)

    def test_the_reported_space_is_that_of_the_mounted_disks_without_the_root_disk(self):
        cluster = self.store_with_disks(["sv00", "sv01"], subvolumes=2)
        capacity = 2 * DISK_SIZE

        reports = {
            "the master's status": cluster.admin("/admin/status")["room"],
            "the master's list of volumes": cluster.admin("/admin/volumes")["volumes"][0],
            "the volume's health": cluster.admin("/admin/health", cluster.volumes[0]),
        }
        for name, space in reports.items():
            with self.subTest(name):
                self.assertEqual(space["total"], capacity)
                self.assertGreater(space["free"], DISK_SIZE)
                self.assertLessEqual(space["free"], capacity)

        self.assertEqual(replicas.metric(cluster.master, "larder_room_bytes"), capacity)
        self.assertLessEqual(replicas.metric(cluster.master, "larder_free_bytes"), capacity)
        self.assertNotIn("root disk", cluster.run_larder("status").stdout)

    def test_subvolumes_without_a_disk_cause_a_warning(self):
        cluster = self.store_with_disks(["sv00", "sv01", "sv02", "sv03"], subvolumes=10)

        self.assert_warns_once(cluster,
                               "only 4 of its 10 subvolumes (--subvolumes 10), so 60% of its objects "
                               "go to the root disk")

    def test_disks_with_decimal_names_are_reported_as_unused(self):
        # The last two disks are mounted on sv10 and sv11, instead of sv0A and sv0B.
        cluster = self.store_with_disks([f"sv{number:02d}" for number in range(12)], subvolumes=12)

        self.assert_warns_once(cluster, "disks that get no objects (sv10, sv11), because --subvolumes 12 "
                               "uses only sv00 to sv0B")
        self.assert_warns_once(cluster, "names are hexadecimal")


if __name__ == "__main__":
    unittest.main()
