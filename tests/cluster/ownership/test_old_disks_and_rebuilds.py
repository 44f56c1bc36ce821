"""Neither the files of an old disk nor the tombstones of another index can mislead a rebuild.

A rebuild creates the index from the files on the volumes, so an old disk could bring deleted objects back,
and a stray tombstone could hide a live object. A tombstone is a file that records a key's deletion until all
its replicas are gone. To give up a volume (`remove-volume --lost`) is to tell the store that it will not
return. A volume is "foreign" if the master refuses to use it because it is not the disk that the store
expects.

Each test starts with the keys /heal/0 to /heal/2 on all three volumes. wait_healed(..., 3) waits until every
object has three intact replicas, and no other file exists.
"""
import os
import pathlib
import shutil

from harness import file_path
from healing import HealingTest
from http11 import fetch
from waiting import wait_for

REFUSAL = "could bring back deleted or replaced objects"


class OldDisksTest(HealingTest):
    def setUp(self):
        self.cluster = self.new_cluster(volumes=3, subvolumes=1, master_options=["--grace", "0s"])
        self.old = self.cluster.volumes[0]
        self.values = self.fill(self.cluster, 3)
        self.cluster.catch_up()

    def delete(self, key):
        self.soon(lambda: self.cluster.delete(key), 204)
        del self.values[key]
        wait_for("the deletion has left no trace", lambda: not self.cluster.record(key))

    def assert_add_refused(self, *options):
        finished = self.cluster.run_larder("add-volume", *options, self.old.address, exit_status=1)
        self.assertIn(REFUSAL, finished.stderr)

    def assert_rebuilds(self):
        """Rebuilds the index, and checks that it has exactly the keys in `self.values`."""
        cluster = self.cluster
        cluster.client.close()
        cluster.master.stop()
        shutil.rmtree(cluster.path("index"))
        cluster.run_larder("rebuild", "--db", cluster.path("index"), "--subvolumes", "1",
                           "--volumes", ",".join(cluster.names()))
        cluster.start_master()
        self.assertEqual(sorted(cluster.list()["keys"]), sorted(self.values))

    def swap_directory(self, away, back=None):
        """Stops the old volume, renames its directory to `away`, and moves `back` into its place."""
        self.old.stop()
        os.rename(self.old.dir, self.cluster.path(away))
        if back:
            os.rename(self.cluster.path(back), self.old.dir)

    def give_up(self):
        """Gives up the old volume, and then deletes a key of which it still has a replica."""
        self.old.stop()
        self.cluster.run_larder("remove-volume", "--lost", self.old.address)
        self.delete("/heal/0")

    def start_foreign(self, volume):
        """Starts the volume, and checks that it becomes foreign and stays so."""
        volume.start()
        self.wait_state(self.cluster, volume, "foreign")
        self.cluster.catch_up()
        self.assertEqual(self.states(self.cluster)[volume.address], "foreign")

    def test_a_disk_that_was_given_up_is_added_while_it_is_down(self):
        cluster = self.cluster

        # The volume can be added while it is down, but never as a replacement, and it returns as foreign.
        self.give_up()
        self.assert_add_refused("--replace")
        cluster.run_larder("add-volume", self.old.address)
        self.assert_add_refused("--replace")
        self.start_foreign(self.old)
        self.assert_add_refused("--replace")

        # A rebuild refuses it too.
        cluster.client.close()
        cluster.master.stop()
        finished = cluster.run_larder("rebuild", "--db", cluster.path("rebuilt"),
                                      "--volumes", ",".join(cluster.names()), exit_status=1)
        self.assertIn(REFUSAL, finished.stderr)
        cluster.start_master(ready=False)
        self.wait_state(cluster, self.old, "foreign")

        # An empty disk is welcome.
        self.swap_directory("first")
        self.old.start()
        self.wait_healed(cluster, self.values, 3)
        cluster.catch_up()
        self.assert_rebuilds()

    def test_a_disk_that_was_given_up_appears_at_another_address(self):
        self.give_up()
        self.assert_foreign_elsewhere(self.old.dir)

    def test_a_disk_that_was_replaced_appears_at_another_address(self):
        self.swap_directory("first")
        self.old.start()
        self.cluster.run_larder("add-volume", "--replace", self.old.address)
        self.wait_healed(self.cluster, self.values, 3)
        self.delete("/heal/0")
        self.assert_foreign_elsewhere(self.cluster.path("first"))

    def assert_foreign_elsewhere(self, directory):
        """Serves the directory first as a new volume, and then as the replacement of an existing one."""
        cluster = self.cluster
        cluster.volumes[1].stop()
        new_volume = cluster.new_volume(start=False)
        for other, options in (new_volume, []), (cluster.volumes[1], ["--replace"]):
            cluster.run_larder("add-volume", *options, other.address)
            other.argv += ["--dir", directory]
            self.start_foreign(other)
            other.stop()

    def test_a_disk_that_was_replaced_is_put_back_only_if_it_has_missed_nothing(self):
        cluster = self.cluster

        # The first disk is replaced by a second one, and is then put back.
        for away, back in ("first", None), ("second", "first"):
            self.swap_directory(away, back)
            self.old.start()
            cluster.run_larder("add-volume", "--replace", self.old.address)
            self.wait_healed(cluster, self.values, 3)

        # The second disk misses a deletion, so it cannot be put back.
        self.delete("/heal/0")
        self.swap_directory("first", "second")
        self.assert_add_refused("--replace")
        self.start_foreign(self.old)
        self.assert_add_refused("--replace")
        self.assertEqual(len(cluster.files(self.old)), 3)

    def tombstone(self, key):
        return pathlib.Path(self.cluster.volumes[1].dir + "/.larder/tombstones" + file_path(key))

    def test_the_tombstones_of_another_index_are_removed(self):
        cluster = self.cluster

        # A deleted key has a leftover file. Tombstones appear for it, for a live key and for a future key.
        extra = pathlib.Path(self.old.dir + file_path("/heal/1"))
        shutil.copy2(extra, cluster.path("saved"))
        self.delete("/heal/1")
        extra.parent.mkdir(parents=True, exist_ok=True)
        shutil.copy2(cluster.path("saved"), extra)
        for key in "/heal/0", "/heal/1", "/later":
            path = self.tombstone(key)
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text("0\n")  # The object is deleted up to generation 0, its first version.

        # The repair keeps the live key despite its tombstone.
        self.assertIn("tombstone /heal/0",
                      cluster.run_larder("verify", "--settle", "1ms", exit_status=1).stdout)
        finished = cluster.run_larder("verify", "--repair", "--settle", "1ms", exit_status=1)
        self.assertIn("/heal/0: kept", finished.stderr)
        self.assertIn("tombstone /heal/0", finished.stdout)
        self.assertIn("bytes; 2 problems: 1 extra, 1 tombstone", finished.stdout)

        # A rebuild is not misled afterwards.
        self.values["/later"] = b"later"
        self.soon(lambda: cluster.put("/later", b"later"), 201)
        self.assert_rebuilds()

    def test_the_tombstones_of_an_unfinished_deletion_stay(self):
        cluster = self.cluster
        self.old.stop()
        self.soon(lambda: cluster.delete("/heal/0"), 204)

        # The master refuses to remove the tombstone, and also refuses an address that is not a volume's.
        # This request asks it to remove the key's tombstone from the volume at an address.
        url = cluster.url + "/admin/findings?key=/heal/0&tombstone="
        self.patiently(lambda: fetch("POST", url + cluster.volumes[1].address), 409)
        self.expect(fetch("POST", url + cluster.master.address), 400)
        self.assertTrue(self.tombstone("/heal/0").exists())
