"""Neither the files of an old disk nor the tombstones of another index can mislead a rebuild.

A rebuild creates the index from the files on the volumes, so an old disk could bring deleted objects back,
and a stray tombstone could hide a live object. A tombstone is a file that records a key's deletion until all
its replicas are gone. To give up a volume (`remove-volume --lost`) is to tell the store that it will not
return. A volume is "foreign" if the master refuses to use it because it is not the disk that the store
expects.

Each test starts with the keys /heal/0 to /heal/2 on all three volumes. `self.values` has the objects that
should exist, and `self.volume` is the volume whose disk is changed. wait_healed() waits until every object
has that many intact replicas, and no other file exists.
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
        self.volume = self.cluster.volumes[0]
        self.values = self.fill(self.cluster, count=3)
        self.cluster.catch_up()

    def delete(self, key):
        self.soon(lambda: self.cluster.delete(key), 204)
        del self.values[key]
        wait_for("the deletion has left no trace", lambda: not self.cluster.record(key))

    def assert_add_refused(self, *options):
        finished = self.cluster.run_larder("add-volume", *options, self.volume.address, exit_status=1)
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

    def take_disk_out(self, name):
        """Stops the volume, and moves its directory aside under this name. Returns the new path."""
        self.volume.stop()
        os.rename(self.volume.dir, self.cluster.path(name))
        return self.cluster.path(name)

    def put_disk_in(self, path):
        os.rename(path, self.volume.dir)

    def start_as_replacement(self):
        """Starts the volume, and makes the store accept and fill the disk that it now has."""
        self.volume.start()
        self.cluster.run_larder("add-volume", "--replace", self.volume.address)
        self.wait_healed(self.cluster, self.values, copies=3)

    def give_up_volume(self):
        self.volume.stop()
        self.cluster.run_larder("remove-volume", "--lost", self.volume.address)

    def start_foreign(self, volume):
        """Starts the volume, and checks that it becomes foreign and stays so."""
        volume.start()
        self.wait_state(self.cluster, volume, "foreign")
        self.cluster.catch_up()
        self.assertEqual(self.states(self.cluster)[volume.address], "foreign")

    def test_a_disk_that_was_given_up_and_added_while_down_returns_as_foreign(self):
        cluster = self.cluster

        # The volume can be added while it is down, but never as a replacement, and it returns as foreign.
        self.give_up_volume()
        self.delete("/heal/0")  # The old disk keeps its replica.
        self.assert_add_refused("--replace")
        cluster.run_larder("add-volume", self.volume.address)
        self.assert_add_refused("--replace")
        self.start_foreign(self.volume)
        self.assert_add_refused("--replace")

        # A rebuild refuses it too.
        cluster.client.close()
        cluster.master.stop()
        finished = cluster.run_larder("rebuild", "--db", cluster.path("rebuilt"),
                                      "--volumes", ",".join(cluster.names()), exit_status=1)
        self.assertIn(REFUSAL, finished.stderr)
        cluster.start_master(ready=False)
        self.wait_state(cluster, self.volume, "foreign")

        # An empty disk is welcome.
        self.take_disk_out("first")
        self.volume.start()
        self.wait_healed(cluster, self.values, copies=3)
        cluster.catch_up()
        self.assert_rebuilds()

    def test_a_disk_that_was_given_up_is_foreign_at_another_address(self):
        self.give_up_volume()
        self.delete("/heal/0")  # The old disk keeps its replica.
        self.assert_foreign_elsewhere(self.volume.dir)

    def test_a_disk_that_was_replaced_is_foreign_at_another_address(self):
        first_disk = self.take_disk_out("first")
        self.start_as_replacement()
        self.delete("/heal/0")  # The first disk keeps its replica.
        self.assert_foreign_elsewhere(first_disk)

    def assert_foreign_elsewhere(self, directory):
        """Adds two other addresses while they are down, and then serves the directory from each."""
        existing_volume = self.cluster.volumes[1]
        existing_volume.stop()

        # The directory appears as a new volume.
        new_volume = self.cluster.new_volume(start=False)
        self.cluster.run_larder("add-volume", new_volume.address)
        new_volume.argv += ["--dir", directory]
        self.start_foreign(new_volume)
        new_volume.stop()

        # It appears as the replacement of an existing volume.
        self.cluster.run_larder("add-volume", "--replace", existing_volume.address)
        existing_volume.argv += ["--dir", directory]
        self.start_foreign(existing_volume)
        existing_volume.stop()

    def test_a_disk_that_was_replaced_is_put_back_only_if_it_has_missed_nothing(self):
        # An empty second disk replaces the first.
        first_disk = self.take_disk_out("first")
        self.start_as_replacement()

        # The first disk has missed nothing, so it can be put back.
        second_disk = self.take_disk_out("second")
        self.put_disk_in(first_disk)
        self.start_as_replacement()

        # The second disk misses a deletion, so it cannot be put back. It keeps all three files.
        self.delete("/heal/0")
        self.take_disk_out("first")
        self.put_disk_in(second_disk)
        self.assert_add_refused("--replace")
        self.start_foreign(self.volume)
        self.assert_add_refused("--replace")
        self.assertEqual(len(self.cluster.files(self.volume)), 3)

    def tombstone(self, key):
        """Returns the path of the key's tombstone on the second volume."""
        return pathlib.Path(self.cluster.volumes[1].dir + "/.larder/tombstones" + file_path(key))

    def test_the_tombstones_of_another_index_are_removed(self):
        cluster = self.cluster

        # A deleted key has a leftover file.
        extra = pathlib.Path(self.volume.dir + file_path("/heal/1"))
        shutil.copy2(extra, cluster.path("saved"))
        self.delete("/heal/1")
        extra.parent.mkdir(parents=True, exist_ok=True)
        shutil.copy2(cluster.path("saved"), extra)

        # Tombstones appear for a live key, for the deleted key, and for a key that is written later.
        for key in "/heal/0", "/heal/1", "/later":
            path = self.tombstone(key)
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text("0\n")  # The object is deleted up to generation 0, its first version.

        # The repair keeps the live key despite its tombstone.
        finished = cluster.run_larder("verify", "--settle", "1ms", exit_status=1)
        self.assertIn("tombstone /heal/0", finished.stdout)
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
        self.volume.stop()
        self.soon(lambda: cluster.delete("/heal/0"), 204)

        def ask_to_remove_tombstone_from(server):
            return fetch("POST", f"{cluster.url}/admin/findings?key=/heal/0&tombstone={server.address}")

        # The master refuses, because the stopped volume still has a replica.
        self.patiently(lambda: ask_to_remove_tombstone_from(cluster.volumes[1]), 409)
        # It also refuses an address that is not a volume's.
        self.expect(ask_to_remove_tombstone_from(cluster.master), 400)

        self.assertTrue(self.tombstone("/heal/0").exists())
