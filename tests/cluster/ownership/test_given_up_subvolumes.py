"""A single disk that was given up brings no deleted key back, and keeps its files.

A subvolume is one disk of a volume server, such as sv01. To give it up (`remove-volume --lost`) is to tell
the store that it will not return. The tests unmount and mount the disk by renaming its directory.

lose_index() kills the master and deletes its index. repair() runs `larder verify --repair`, which reconciles
a restored index with the files on the volumes.
"""
import os
from concurrent.futures import ThreadPoolExecutor

from healing import HealingTest
from http_relay import HttpRelay
from tool_cases import BackupTest
from waiting import wait_for


class GivenUpSubvolume(HealingTest, BackupTest):
    """Each test begins after the disk sv01 of the first volume was unmounted and given up, and a key with a
    replica on it was deleted."""

    def setUp(self):
        super().setUp()
        cluster = self.new_cluster(volumes=3, replicas=2, subvolumes=2, master_options=["--grace", "0s"])
        self.cluster = cluster
        self.volume = cluster.volumes[0]
        self.disk = self.volume.address + "/sv01"
        self.mount_point = self.volume.dir + "/sv01"

        self.values = self.fill(cluster, count=40)
        cluster.catch_up()  # The first writes have created the disks, and the master must have seen them.
        self.backup_before_loss, _ = self.backup(cluster)
        self.files_before_loss = self.disk_files()
        self.deleted_key = next(key for key in self.values if self.disk in cluster.record(key)["volumes"])

        self.unmount()
        cluster.run_larder("remove-volume", "--lost", self.disk)
        self.soon(lambda: cluster.delete(self.deleted_key), 204)
        del self.values[self.deleted_key]
        cluster.settle()

    def disk_files(self):
        return [path for path in self.cluster.files(self.volume) if path.startswith("sv01/")]

    def volume_report(self):
        return next(volume for volume in self.cluster.admin("/admin/volumes")["volumes"]
                    if volume["name"] == self.volume.address)

    def wait_for_disk(self, state):
        wait_for("the disk is " + state, lambda: self.volume_report()["subvolumes"]["sv01"]["state"] == state)

    def unmount(self):
        os.rename(self.mount_point, self.cluster.path("old"))
        self.wait_for_disk("down")

    def mount(self):
        self.volume.stop()
        os.rename(self.cluster.path("old"), self.mount_point)
        self.volume.start()

    def assert_refuses(self, *args, **options):
        """Runs `larder` with the arguments, and checks that it complains about the disk."""
        finished = self.cluster.run_larder(*args, **options)
        self.assertIn("has given up the disk", finished.stderr)

    def assert_stays_out(self):
        """Checks that the mounted disk is refused, keeps its files, and has not changed any object."""
        wait_for("the disk is refused", lambda: "sv01 was given up" in self.volume_report()["why"])
        self.assert_refuses("verify", exit_status=2)
        self.assertEqual(self.disk_files(), self.files_before_loss)
        self.assertNotEqual(self.cluster.get(self.deleted_key).status, 200)
        for key, value in self.values.items():
            self.assertEqual(self.expect(self.cluster.get(key), 200).body, value)

    def test_a_rebuild_must_leave_the_disk_out(self):
        cluster = self.cluster
        self.mount()
        self.lose_index(cluster)

        rebuild = ["rebuild", "--db", cluster.path("index"), "--replicas", "2", "--subvolumes", "2",
                   "--volumes", ",".join(cluster.names())]
        self.assert_refuses(*rebuild, exit_status=1)
        cluster.run_larder(*rebuild, "--without", self.disk)

        cluster.start_master()
        self.assert_stays_out()
        self.expect(cluster.get(self.deleted_key), 404)

    def test_the_disk_stays_out_of_a_backup_from_before_the_loss(self):
        cluster = self.cluster
        self.mount()
        self.lose_index(cluster)
        self.start_restored(cluster, self.backup_before_loss)
        self.assert_refuses("verify", "--repair", exit_status=2)

        # The repair works while the volume is offline, and the disk stays out when it returns.
        self.unmount()
        self.volume.stop()
        self.repair(cluster, "--without", self.volume.address)
        os.rename(cluster.path("old"), self.mount_point)
        self.volume.start()
        self.assert_stays_out()

    def test_a_reconciliation_fails_if_the_disk_is_mounted_meanwhile(self):
        cluster = self.cluster
        self.lose_index(cluster)
        self.start_restored(cluster, self.backup_before_loss)

        # A server is killed when the thread that has started it ends. The relay's threads end with their
        # requests, so a lasting thread must restart the volume.
        lasting_thread = self.enterContext(ThreadPoolExecutor(max_workers=1))

        def mount_once():
            if not os.path.exists(self.mount_point):
                self.mount()

        # The disk appears just when the repair begins to read the index's records.
        def mount_before_records_are_read(request):
            if request.path.startswith("/admin/keys"):
                lasting_thread.submit(mount_once).result()

        relay = self.enterContext(HttpRelay(cluster.master.address, before=mount_before_records_are_read))
        self.assert_refuses("verify", "--repair", "--without", self.disk, "--master", relay.url,
                            exit_status=2)

        # The repair works without the disk, which stays out when it returns.
        self.unmount()
        self.repair(cluster, "--without", self.disk)
        self.mount()
        self.assert_stays_out()

    def test_a_backup_from_before_the_replacement_accepts_the_new_disk(self):
        cluster = self.cluster
        backup, _ = self.backup(cluster, name="later")

        # The disk is replaced after the backup, and the new disk gets replicas.
        self.volume.stop()
        os.remove(self.volume.dir + "/.larder/subvolumes/sv01")  # This has the old disk's ID.
        os.mkdir(self.mount_point)
        self.volume.start()
        self.wait_for_disk("up")
        cluster.run_larder("rebalance")
        cluster.settle()
        self.assertTrue(self.disk_files())

        # The backup is restored and repaired while the volume is offline.
        self.lose_index(cluster)
        self.start_restored(cluster, backup)
        self.volume.stop()
        cluster.master.stop()
        cluster.start_master(ready=False)
        self.repair(cluster, "--without", self.volume.address)

        # The new disk is used again when the volume returns.
        self.volume.start()
        self.wait_state(cluster, self.volume, "up")
        self.wait_for_disk("up")
