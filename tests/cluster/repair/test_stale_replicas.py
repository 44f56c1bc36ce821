"""Readers are not sent to a replica that the master has reason to believe is outdated."""
import shutil
import unittest

import replicas
from command_runner import ANY, run_command
from harness import fetch
from timing import racing
from tool_cases import BackupTest
from waiting import wait_for


class StaleReplicaTest(BackupTest):
    def wait_for_volumes(self, store, up):
        def settled():
            states = [volume["state"] for volume in store.admin("/admin/volumes")["volumes"]]
            return states.count("down") == 3 - up and "unknown" not in states
        wait_for("%d volumes are up" % up, settled)

    def test_a_rolled_back_volume_serves_only_unchanged_keys(self):
        store = self.new_cluster(volumes=3, subvolumes=1)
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

        def check_reads():
            self.wait_for_volumes(store, up=1)
            self.expect(store.get("/changed"), 503)
            self.assertEqual(self.patiently(lambda: store.get("/same"), 200).body, b"old")

        def swept():
            sweep = store.admin("/admin/status")["sweep"]
            return sweep["finished"] and not sweep["running"]

        # The changed key is unavailable before and after the sweep, which is the master's scan of its index
        # for keys that need repair.
        check_reads()
        wait_for("the sweep has ended", swept)
        check_reads()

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
        check_reads()

    def test_a_restored_index_sees_tombstones(self):
        """A tombstone on a volume records that a key was deleted, until all its replicas are gone."""
        for subvolumes in 1, 2:
            store = self.new_cluster(volumes=3, subvolumes=subvolumes)
            for key in "/deleted", "/kept":
                self.expect(store.put(key, "old"), 201)
            store.wait_idle()
            path, _ = self.backup(store)

            # One volume misses the delete, and keeps its replica.
            store.volumes[2].stop()
            self.soon(lambda store=store: store.delete("/deleted"), 204)
            self.lose_index(store)
            store.volumes[2].start()
            self.start_restored(store, path)

            # The restored index does not serve that replica, because the other volumes have tombstones.
            self.wait_for_volumes(store, up=3)
            self.assertEqual(self.patiently(lambda store=store: store.get("/kept"), 200).body, b"old")
            for query in "", "?relay":
                self.expect(fetch("GET", store.url + "/deleted" + query), 503)


if __name__ == "__main__":
    unittest.main()
