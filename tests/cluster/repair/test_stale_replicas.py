"""Readers are not sent to a replica that the master has reason to believe is outdated."""
import shutil
import subprocess
import unittest

import replicas
from harness import fetch
from timing import racing
from tool_cases import BackupTest
from waiting import wait_for


class StaleReplicaTest(BackupTest):
    def wait_for_volumes(self, c, up):
        def settled():
            states = [volume["state"] for volume in c.admin("/admin/volumes")["volumes"]]
            return states.count("down") == 3 - up and "unknown" not in states
        wait_for("%d volumes are up" % up, settled)

    def test_only_a_rolled_back_volume_is_up(self):
        c = self.new_cluster(volumes=3, subvolumes=1)
        first = c.volumes[0]
        for key in "/changed", "/same":
            self.expect(c.put(key, "old"), 201)
        c.wait_idle()
        c.catch_up()
        first.stop()
        subprocess.run(["cp", "-a", first.dir, c.path("copy")], check=True)
        first.start()
        self.wait_for_volumes(c, 3)
        self.soon(lambda: c.delete("/changed"), 204)
        c.wait_idle()
        self.soon(lambda: c.put("/changed", "new"), 201)
        c.wait_idle()
        replicas.wait_recorded(c, [c.master])
        for volume in c.volumes:
            volume.stop()
        self.wait_for_volumes(c, 0)
        shutil.rmtree(first.dir)
        shutil.move(c.path("copy"), first.dir)
        with racing():  # The first check must not wait for the sweep.
            first.start()

        def check():
            self.wait_for_volumes(c, 1)
            self.expect(c.get("/changed"), 503)
            self.assertEqual(self.patiently(lambda: c.get("/same"), 200).body, b"old")

        def swept():
            sweep = c.admin("/admin/status")["sweep"]
            return sweep["finished"] and not sweep["running"]

        check()
        wait_for("the sweep has ended", swept)
        check()
        wait_for("status counts the keys", lambda: b"no available replica" in c.larder("status").stdout)
        status = c.larder("status").stdout
        self.assertIn(b"Bring back the volumes", status)
        self.assertNotIn(b"delete", status)
        c.master.stop()
        c.client.close()
        c.start_master(ready=False)
        check()

    def test_a_restored_index_sees_tombstones(self):
        for subvolumes in 1, 2:
            c = self.new_cluster(volumes=3, subvolumes=subvolumes)
            for key in "/deleted", "/kept":
                self.expect(c.put(key, "old"), 201)
            c.wait_idle()
            path, _ = self.backup(c)

            # One volume misses the delete, and keeps its replica.
            c.volumes[2].stop()
            self.soon(lambda c=c: c.delete("/deleted"), 204)
            self.lose_index(c)
            c.volumes[2].start()
            self.start_restored(c, path)

            # The restored index does not serve that replica, because the other volumes have tombstones.
            self.wait_for_volumes(c, 3)
            self.assertEqual(self.patiently(lambda c=c: c.get("/kept"), 200).body, b"old")
            for query in "", "?relay":
                self.expect(fetch("GET", c.url + "/deleted" + query), 503)


if __name__ == "__main__":
    unittest.main()
