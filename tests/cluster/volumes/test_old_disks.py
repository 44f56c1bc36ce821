"""A disk that is put back from an older copy of itself is noticed and refilled; a crash is not.

Each disk has a stamp, a number that rises at each start and after writes. The master records the stamps, and
so notices an older copy. replicas.wait_recorded() waits for that record. replicas.under_replicated() reads
the disks, and returns the keys that have too few intact files.
"""
import shutil
import unittest

import replicas
from command_runner import run_command
from harness import ClusterTest
from timing import racing
from waiting import wait_for


class OlderCopyTest(ClusterTest):
    """Each test has a store with the 40 objects in `self.objects`. `self.volume` is its first volume."""

    def setUp(self):
        self.cluster = self.new_cluster(volumes=3, subvolumes=2)
        self.volume = self.cluster.volumes[0]
        self.objects = replicas.fill(self.cluster, 40)

    def under_replicated(self):
        return replicas.under_replicated(self.cluster, self.objects)

    def save_copy_of(self, directory):
        copy = self.cluster.path("copy")
        run_command("cp", "-a", directory, copy)
        return copy

    def replace_with_copy(self, directory, copy):
        shutil.rmtree(directory)
        shutil.move(copy, directory)

    def start_volume_and_add_objects(self):
        """Starts the volume, adds objects, and waits until the master has recorded the new stamps."""
        self.volume.start()
        for number in range(20):
            key = "/later/%d" % number
            self.objects[key] = key.encode()
            self.soon(lambda key=key: self.cluster.put(key, key), 201)
        self.cluster.wait_idle()
        replicas.wait_recorded(self.cluster, [self.cluster.master])

    def test_one_disk_is_refilled_automatically(self):
        disk = self.volume.dir + "/sv01"
        self.cluster.catch_up()
        self.volume.stop()
        older_copy = self.save_copy_of(disk)
        self.start_volume_and_add_objects()

        self.volume.kill()
        self.replace_with_copy(disk, older_copy)
        self.assertTrue(self.under_replicated())
        self.volume.start()

        wait_for("the disk is refilled", lambda: not self.under_replicated(), every=0.1)
        log = self.cluster.master.log_text()
        self.assertIn("disk=sv01 event=disk-replaced", log)
        self.assertEqual(log.count("event=disk-replaced"), 1)

    def test_a_volume_that_is_put_back_while_the_master_is_down_is_refilled(self):
        self.cluster.catch_up()
        self.volume.stop()
        older_copy = self.save_copy_of(self.volume.dir)
        self.start_volume_and_add_objects()

        self.cluster.master.stop()
        self.volume.stop()
        self.replace_with_copy(self.volume.dir, older_copy)
        self.assertTrue(self.under_replicated())
        self.volume.start()

        with racing():  # The command must wait for the repair itself.
            self.cluster.start_master()
        self.cluster.run_larder("repair", "--wait")
        replicas.assert_healthy(self.cluster, self.objects)

    def test_writes_raise_the_stamp_and_a_crash_is_no_rollback(self):
        replicas.wait_recorded(self.cluster, [self.cluster.master])
        before = replicas.stamps(self.volume)
        self.assertEqual(self.cluster.put("/one-more", "data").status, 201)
        wait_for("a stamp rises", lambda: replicas.stamps(self.volume) != before)

        self.volume.kill()
        self.start_volume_and_add_objects()
        self.assertNotIn("event=disk-replaced", self.cluster.master.log_text())


class DeletedKeysTest(ClusterTest):
    def test_their_files_are_removed_without_a_command(self):
        cluster = self.new_cluster(volumes=3, subvolumes=1, master_options=["--orphan-after", "1ms"])
        volume = cluster.volumes[0]
        objects = replicas.fill(cluster, 10)
        cluster.catch_up()
        volume.stop()
        run_command("cp", "-a", volume.dir, cluster.path("copy"))
        volume.start()
        cluster.settle()

        # After the copy was made, all objects are deleted and a new one is written.
        for key in objects:
            self.soon(lambda key=key: cluster.delete(key), 204)
        self.soon(lambda: cluster.put("/later", "value"), 201)
        cluster.wait_idle()
        replicas.wait_recorded(cluster, [cluster.master])

        # The old copy returns with the files of the deleted objects.
        volume.stop()
        shutil.rmtree(volume.dir)
        shutil.move(cluster.path("copy"), volume.dir)
        self.assertEqual(len(cluster.files(volume)), len(objects))
        volume.start()
        wait_for("only the later object is left", lambda: len(cluster.files(volume)) == 1, every=0.1)


if __name__ == "__main__":
    unittest.main()
