"""Neither the files of an old disk nor the tombstones of another index can mislead a rebuild."""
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

    def assert_refused(self, *options):
        done = self.run_tool(self.cluster, 1, "add-volume", *options, self.old.address)
        self.assertIn(REFUSAL, done.stderr.decode())

    def assert_rebuilds(self):
        c = self.cluster
        c.client.close()
        c.master.stop()
        shutil.rmtree(c.path("index"))
        self.run_tool(c, 0, "rebuild", "--db", c.path("index"), "--subvolumes", "1",
                      "--volumes", ",".join(c.names()))
        c.start_master()
        self.assertEqual(sorted(c.list()["keys"]), sorted(self.values))

    def swap_directory(self, away, back=None):
        self.old.stop()
        os.rename(self.old.dir, self.cluster.path(away))
        if back:
            os.rename(self.cluster.path(back), self.old.dir)

    def give_up(self):
        self.old.stop()
        self.run_tool(self.cluster, 0, "remove-volume", "--lost", self.old.address)
        self.delete("/heal/0")

    def start_foreign(self, volume):
        volume.start()
        self.wait_state(self.cluster, volume, "foreign")
        self.cluster.catch_up()
        self.assertEqual(self.states(self.cluster)[volume.address], "foreign")

    def test_a_disk_that_was_given_up_is_added_while_it_is_down(self):
        c = self.cluster
        self.give_up()
        self.assert_refused("--replace")
        self.run_tool(c, 0, "add-volume", self.old.address)
        self.assert_refused("--replace")
        self.start_foreign(self.old)
        self.assert_refused("--replace")
        c.client.close()
        c.master.stop()
        done = self.run_tool(c, 1, "rebuild", "--db", c.path("rebuilt"), "--volumes", ",".join(c.names()))
        self.assertIn(REFUSAL, done.stderr.decode())
        c.start_master(ready=False)
        self.wait_state(c, self.old, "foreign")

        # An empty disk is welcome.
        self.swap_directory("first")
        self.old.start()
        self.wait_healed(c, self.values, 3)
        c.catch_up()
        self.assert_rebuilds()

    def test_a_disk_that_was_given_up_appears_at_another_address(self):
        self.give_up()
        self.assert_foreign_elsewhere(self.old.dir)

    def test_a_disk_that_was_replaced_appears_at_another_address(self):
        self.swap_directory("first")
        self.old.start()
        self.run_tool(self.cluster, 0, "add-volume", "--replace", self.old.address)
        self.wait_healed(self.cluster, self.values, 3)
        self.delete("/heal/0")
        self.assert_foreign_elsewhere(self.cluster.path("first"))

    def assert_foreign_elsewhere(self, directory):
        c = self.cluster
        c.volumes[1].stop()
        for other, options in (c.new_volume(start=False), []), (c.volumes[1], ["--replace"]):
            self.run_tool(c, 0, "add-volume", *options, other.address)
            other.argv += ["--dir", directory]
            self.start_foreign(other)
            other.stop()

    def test_a_disk_that_was_replaced_is_put_back_only_if_it_has_missed_nothing(self):
        c = self.cluster
        for away, back in ("first", None), ("second", "first"):
            self.swap_directory(away, back)
            self.old.start()
            self.run_tool(c, 0, "add-volume", "--replace", self.old.address)
            self.wait_healed(c, self.values, 3)
        self.delete("/heal/0")
        self.swap_directory("first", "second")
        self.assert_refused("--replace")
        self.start_foreign(self.old)
        self.assert_refused("--replace")
        self.assertEqual(len(c.files(self.old)), 3)

    def tombstone(self, key):
        return pathlib.Path(self.cluster.volumes[1].dir + "/.larder/tombstones" + file_path(key))

    def test_the_tombstones_of_another_index_are_removed(self):
        c = self.cluster

        # A deleted key has a leftover file. Tombstones appear for it, for a live key and for a future key.
        extra = pathlib.Path(self.old.dir + file_path("/heal/1"))
        shutil.copy2(extra, c.path("saved"))
        self.delete("/heal/1")
        extra.parent.mkdir(parents=True, exist_ok=True)
        shutil.copy2(c.path("saved"), extra)
        for key in "/heal/0", "/heal/1", "/later":
            path = self.tombstone(key)
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text("0\n")

        # The repair keeps the live key despite its tombstone.
        self.assertIn(b"tombstone /heal/0", self.run_tool(c, 1, "verify", "--settle", "1ms").stdout)
        done = self.run_tool(c, 1, "verify", "--repair", "--settle", "1ms")
        self.assertIn(b"/heal/0: kept", done.stderr)
        self.assertIn(b"tombstone /heal/0", done.stdout)
        self.assertIn(b"bytes; 2 problems: 1 extra, 1 tombstone", done.stdout)

        # A rebuild is not misled afterwards.
        self.values["/later"] = b"later"
        self.soon(lambda: c.put("/later", b"later"), 201)
        self.assert_rebuilds()

    def test_the_tombstones_of_an_unfinished_deletion_stay(self):
        c = self.cluster
        self.old.stop()
        self.soon(lambda: c.delete("/heal/0"), 204)
        url = c.url + "/admin/findings?key=/heal/0&tombstone="
        self.patiently(lambda: fetch("POST", url + c.volumes[1].address), 409)
        self.expect(fetch("POST", url + c.master.address), 400)
        self.assertTrue(self.tombstone("/heal/0").exists())
