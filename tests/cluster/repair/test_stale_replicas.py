"""Readers are not sent to a replica that the master has reason to believe is outdated."""
import shutil
import unittest

import replicas
from command_runner import ANY, run_command
from harness import fetch
from timing import racing
from tool_cases import BackupTest
from waiting import wait_for

VOLUMES = 3


class StaleReplicaTest(BackupTest):
    def wait_for_volumes(self, store, up):
        """Waits until the master regards `up` volumes as up, and the others as down."""
        def has_these_states():
            states = [volume["state"] for volume in store.admin("/admin/volumes")["volumes"]]
            return states.count("down") == VOLUMES - up and "unknown" not in states

        wait_for(f"{up} volumes are up", has_these_states)

    def assert_only_the_unchanged_key_is_served(self, store):
        self.expect(store.get("/changed"), 503)
        unchanged = self.patiently(lambda: store.get("/same"), 200)
        self.assertEqual(unchanged.body, b"old")

    def test_a_rolled_back_volume_serves_only_unchanged_keys(self):
        store = self.new_cluster(volumes=VOLUMES, subvolumes=1)
        first = store.volumes[0]
        for key in "/changed", "/same":
            self.expect(store.put(key, "old"), 201)
        store.wait_idle()
        store.catch_up()

        # The first volume's disk is copied, and one key is then written again.
        first.stop()
        run_command("cp", "-a", first.dir, store.path("copy"))
        first.start()
        self.wait_for_volumes(store, up=3)
        self.soon(lambda: store.delete("/changed"), 204)
        store.wait_idle()
        self.soon(lambda: store.put("/changed", "new"), 201)
        store.wait_idle()
        # A disk's write stamp rises with each write. Once the index has the current stamps, the master can
        # recognize an older copy of the disk.
        replicas.wait_recorded(store, [store.master])

        # All volumes stop, and only the first returns, with the older copy of its disk.
        for volume in store.volumes:
            volume.stop()
        self.wait_for_volumes(store, up=0)
        shutil.rmtree(first.dir)
        shutil.move(store.path("copy"), first.dir)
        with racing():  # The first check must not wait for the sweep.
            first.start()

        def sweep_has_ended():
            sweep = store.admin("/admin/status")["sweep"]
            return sweep["finished"] and not sweep["running"]

        # The changed key is unavailable before and after the sweep, which is the master's scan of its index
        # for keys that need repair.
        self.wait_for_volumes(store, up=1)
        self.assert_only_the_unchanged_key_is_served(store)
        wait_for("the sweep has ended", sweep_has_ended)
        self.wait_for_volumes(store, up=1)
        self.assert_only_the_unchanged_key_is_served(store)

        # The status advises bringing back the volumes, and not deleting the key.
        wait_for("status counts the keys",
                 lambda: "no available replica" in store.run_larder("status", exit_status=ANY).stdout)
        status = store.run_larder("status", exit_status=1).stdout
        self.assertIn("Bring back the volumes", status)
        self.assertNotIn("delete", status)

        # A restarted master still knows that the replica is outdated.
        store.master.stop()
        store.client.close()
        store.start_master(ready=False)
        self.wait_for_volumes(store, up=1)
        self.assert_only_the_unchanged_key_is_served(store)

    def check_that_a_restored_index_heeds_tombstones(self, disks_per_volume):
        """A tombstone on a volume records that a key was deleted, until all its replicas are gone."""
        store = self.new_cluster(volumes=VOLUMES, subvolumes=disks_per_volume)
        for key in "/deleted", "/kept":
            self.expect(store.put(key, "old"), 201)
        store.wait_idle()
        backup_path, _ = self.backup(store)

        # One volume misses the delete, and keeps its replica. The index then returns to the time before it.
        offline_volume = store.volumes[2]
        offline_volume.stop()
        self.soon(lambda: store.delete("/deleted"), 204)
        self.lose_index(store)
        offline_volume.start()
        self.start_restored(store, backup_path)

        # The master neither redirects to that replica nor relays it, because the others have tombstones.
        self.wait_for_volumes(store, up=VOLUMES)
        kept = self.patiently(lambda: store.get("/kept"), 200)
        self.assertEqual(kept.body, b"old")
        self.expect(fetch("GET", store.url + "/deleted"), 503)
        self.expect(fetch("GET", store.url + "/deleted?relay"), 503)

    def test_a_restored_index_serves_no_deleted_key_with_one_disk_per_volume(self):
        self.check_that_a_restored_index_heeds_tombstones(disks_per_volume=1)

    def test_a_restored_index_serves_no_deleted_key_with_two_disks_per_volume(self):
        self.check_that_a_restored_index_heeds_tombstones(disks_per_volume=2)


if __name__ == "__main__":
    unittest.main()
