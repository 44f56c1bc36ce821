"""After the harness's barrier, a test sees the effects of what it did without waiting for them itself."""
import json
import pathlib

from access import basic, file_with
from harness import ClusterTest, fetch
from masters import MastersTest


class OneMaster(ClusterTest):
    def test_a_returned_volume_is_up_and_repaired_in_a_store_with_credentials(self):
        c = self.new_cluster(master_options=["--credentials", file_with("root password admin\n")])
        root, volume = basic("root:password"), c.volumes[0]
        volume.kill()
        self.expect(c.put("/key", "data", **root), 201)
        volume.start()
        volumes = json.loads(fetch("GET", c.url + "/admin/volumes", None, root).body)["volumes"]
        self.assertEqual([entry["state"] for entry in volumes], ["up"] * 3)
        self.assertEqual(len(c.places_with("/key")), 3)

    def test_every_volume_has_the_new_member_list(self):
        c = self.new_cluster(volumes=1)
        c.larder("add-volume", c.new_volume().address).check_returncode()
        for volume in c.volumes:
            members = json.loads(pathlib.Path(volume.dir, ".larder/members").read_text())
            self.assertCountEqual([entry["name"] for entry in members["volumes"]], c.names())


class SeveralMasters(MastersTest):
    def test_a_restarted_follower_has_applied_the_log(self):
        c = self.new_masters(masters=2, volumes=1)
        leader, [follower] = c.writer(), c.followers()
        follower.stop()
        self.expect(c.put_at(leader, "/key", "data"), 201)
        head = c.state(leader)["applied"]
        follower.start()
        self.assertGreaterEqual(c.state(follower)["applied"], head)
