"""Partitions of one drive count as one disk, both in the status and for placement."""
import shutil

from block_devices import can_mount, partitioned_drive
from harness import ClusterTest, start_together
from waiting import wait_for


class SharedDrives(ClusterTest):
    def setUp(self):
        super().setUp()
        if not can_mount() or not shutil.which("addpart"):
            self.skipTest("needs root, loop devices, addpart and mkfs.ext4")
        self.store = self.new_cluster(volumes=0, replicas=3, subvolumes=1, start=False,
                                      master_options=["--grace", "0"])
        self.drives = {}  # The name of each volume's drive, by the volume's address.

    def add_drive(self, name, partitions):
        """Starts a volume server on each partition of a new drive, and returns the servers."""
        mount_points = [self.store.path(f"{name}{number}") for number in range(partitions)]
        self.enterContext(partitioned_drive(self.store.path(name + ".image"), mount_points))

        options = ["--zone", "machine", "--sync", "none"]
        volumes = [self.store.new_volume(start=False, directory=path + "/volume", options=options)
                   for path in mount_points]
        for volume in volumes:
            self.drives[volume.address] = name
            self.addCleanup(volume.stop)  # The server must stop before its partition is unmounted.
        start_together(volumes)
        return volumes

    def put_objects(self):
        keys = [self.key() for _ in range(20)]
        for key in keys:
            self.expect(self.store.put(key, key), 201)
        return keys

    def drives_of(self, keys):
        """Returns the combinations of drives that have the keys' files, such as {"aab", "abc"}."""
        return {"".join(sorted(self.drives[place] for place in self.store.places_with(key))) for key in keys}

    def await_statement(self, text):
        def statement():
            return self.store.admin("/admin/status")["survives"]["text"]
        wait_for("the store survives " + text, lambda: statement() == text, every=0.1, explain=statement)

    def test_a_store_grows_from_one_drive_to_three(self):
        # Three partitions accept writes, but survive no failure of their drive.
        self.add_drive("a", partitions=3)
        self.store.master = self.store.new_master()
        self.store.start_master()
        keys = self.put_objects()
        self.await_statement(
            "any two volumes, but not the loss of a drive: several volumes are on the same drive")

        # The repair gives a second drive a replica of every object.
        [second] = self.add_drive("b", partitions=1)
        self.store.run_larder("add-volume", second.address)
        wait_for("the replicas move by themselves", lambda: self.drives_of(keys) == {"aab"}, every=0.2)
        self.await_statement("any one disk, but not the loss of the zone")

        # With a third drive, old and new objects have one replica on each.
        for volume in self.add_drive("c", partitions=2):
            self.store.run_larder("add-volume", volume.address)
        wait_for("the replicas move by themselves", lambda: self.drives_of(keys) == {"abc"}, every=0.2)
        new_keys = self.put_objects()
        self.assertEqual(self.drives_of(new_keys), {"abc"})
        self.await_statement("any two disks, but not the loss of the zone")

        # Reads agree that the objects are where they belong.
        self.store.run_larder("rebalance")
        for key in keys + new_keys:
            redirect = self.store.request("GET", key, follow=False)
            self.assertEqual(redirect.headers["key-balance"], "balanced")
