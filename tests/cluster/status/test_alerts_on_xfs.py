"""On XFS, a long setting can be stored, and an alert's advice works after the kernel has shut a disk down, as
it does after a failed write. The disk "a" has the index."""
import os
import shutil

from alert_targets import WebTarget
from block_devices import can_mount, works
from command_runner import run_command
from supervised import ServerTest, objects
from test_alerts import BEGUN, ROOT_KEY, Alerting
from waiting import wait_for

DISKS = ["a", "b", "c"]


class OnXfs(Alerting, ServerTest):
    def start_store(self, *, on_xfs):
        if not can_mount() or not shutil.which("mkfs.xfs"):
            self.skipTest("needs root, mkfs.xfs and loop devices")
        store = self.local_machine()
        store.env = list(ROOT_KEY)
        self.use_clock(store)
        self.image, self.mount_point = store.root / "image", store / on_xfs

        run_command("truncate", "-s", "320M", self.image)
        run_command("mkfs.xfs", "-q", self.image)
        self.mount_point.mkdir()
        self.mount()
        self.addCleanup(works, "umount", "--lazy", self.mount_point)
        store.start(*DISKS)

        self.target = WebTarget(self)
        self.set_alert(store, f"{self.target.url}/".ljust(1024, "x"))
        return store

    def mount(self):
        run_command("mount", "-o", "loop", self.image, self.mount_point)

    def shut_down(self):
        run_command("xfs_io", "-x", "-c", "shutdown -f", self.mount_point)

    def mount_again(self):
        """Another test's mount namespace may keep the file system that was shut down alive for a while."""
        def is_readable():
            run_command("umount", self.mount_point)
            self.mount()
            return os.path.exists(self.mount_point / "members.json")
        wait_for("the disk is mounted again", is_readable, every=0.5)

    def test_a_long_value_can_be_set(self):
        store = self.start_store(on_xfs="a")
        origins = ",".join(f"https://customer-{number}.example.com" for number in range(200))

        store.run_larder("config", "set", "cors", origins)

        self.assertIn(origins, store.run_larder("config", "--json").stdout)
        store.stop()

    def test_a_failed_disk_can_be_mounted_again_while_the_store_runs(self):
        store = self.start_store(on_xfs="b")
        stored = self.fill(store, objects(3))
        master = store.parts()["master"]

        # The machine releases the disk, and interrupts no client.
        self.shut_down()
        store.await_output(f"the disk of {store / 'b'} has failed")
        store.until("its volume server has stopped", lambda: "b" not in store.parts())
        self.assertIn("Mount it", self.await_message(BEGUN))
        stored |= self.fill(store, objects(3, "/later/"))
        self.assertEqual(store.parts()["master"], master)

        self.mount_again()
        store.await_banner(count=2)
        store.until("all volumes are up", lambda: {volume["state"] for volume in store.volumes()} == {"up"})
        self.assert_readable(store, stored)
        store.stop()

    def test_the_advice_for_the_disk_of_the_only_index_stops_larder_first(self):
        store = self.start_store(on_xfs="a")
        stored = self.fill(store, objects(3))

        self.shut_down()
        self.await_message("stop larder on that machine first")
        self.assertEqual(store.output().count('doing="list'), 1)

        store.stop()
        self.mount_again()
        store.start(*DISKS)
        self.assert_readable(store, stored)
        store.stop()
