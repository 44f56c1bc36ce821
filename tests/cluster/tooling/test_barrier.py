"""After the harness's barrier, a test sees the effects of what it did without waiting for them itself.

The barrier (support/settling.py) waits until the masters have checked every volume, the followers have caught
up, and the repairs are done. The harness calls it within start(), and within run_larder() for a command such
as add-volume. These tests therefore have no wait of their own.
"""
import json
import pathlib

from access import basic, file_with
from harness import ClusterTest, fetch
from masters import MastersTest


class OneMaster(ClusterTest):
    def test_a_returned_volume_is_up_and_repaired_in_a_store_with_credentials(self):
        cluster = self.new_cluster(master_options=["--credentials", file_with("root password admin\n")])
        root = basic("root:password")
        volume = cluster.volumes[0]
        volume.kill()
        self.expect(cluster.put("/key", "data", **root), 201)

        volume.start()

        volumes = json.loads(fetch("GET", cluster.url + "/admin/volumes", None, root).body)["volumes"]
        self.assertEqual([entry["state"] for entry in volumes], ["up"] * 3)
        self.assertEqual(len(cluster.places_with("/key")), 3)

    def test_every_volume_has_the_new_member_list(self):
        cluster = self.new_cluster(volumes=1)

        cluster.run_larder("add-volume", cluster.new_volume().address)

        for volume in cluster.volumes:
            members = json.loads(pathlib.Path(volume.dir, ".larder/members").read_text())
            self.assertCountEqual([entry["name"] for entry in members["volumes"]], cluster.names())


class SeveralMasters(MastersTest):
    def test_a_restarted_follower_has_applied_the_log(self):
        cluster = self.new_masters(masters=2, volumes=1)
        leader = cluster.writer()
        [follower] = cluster.followers()
        follower.stop()
        self.expect(cluster.put_at(leader, "/key", "data"), 201)
        head = cluster.state(leader)["applied"]  # Its position in the masters' shared log of changes.

        follower.start()

        self.assertGreaterEqual(cluster.state(follower)["applied"], head)
