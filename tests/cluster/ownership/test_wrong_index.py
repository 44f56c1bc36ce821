"""If a master's index does not match its volumes, the operator gets an explanation and a remedy.

The master learns of the mismatch from the owner file on each disk. Its status shows an outdated index as
"restored", like an index from a backup, until `larder verify --repair` has reconciled it with the volumes.

The last test covers `larder rebuild`, which is the remedy for a lost index. A tombstone is a file that
records a key's deletion until all its replicas are gone.
"""
import os
import shutil
import unittest

from harness import ClusterTest, fetch, file_path
from timing import racing
from waiting import wait_for


class WrongIndexTest(ClusterTest):
    def advice(self, store):
        """Returns the line of `larder status` that says what to do."""
        return store.run_larder("status", exit_status=1).stdout.splitlines()[1]

    def store_with_outdated_index(self):
        """Returns a store with an outdated index, which has the deleted key /before, and lacks /after."""
        store = self.new_cluster(volumes=2, replicas=1)
        self.expect(store.put("/before", "x"), 201)
        store.catch_up()
        store.master.stop()

        shutil.copytree(store.path("index"), store.path("copy"))
        store.client.close()
        store.start_master()
        self.expect(store.put("/after", "x"), 201)
        self.soon(lambda: store.delete("/before"), 204)

        store.master.stop()
        shutil.rmtree(store.path("index"))
        os.rename(store.path("copy"), store.path("index"))
        store.client.close()
        store.start_master(ready=False)
        wait_for("it counts as restored", lambda: store.admin("/admin/status")["restored"])
        return store

    def test_commands_do_not_wait_for_a_master_with_an_outdated_index(self):
        store = self.store_with_outdated_index()
        for command in ["repair"], ["scrub", "--master-only"]:
            finished = store.run_larder(*command, "--wait", exit_status=1)
            self.assertIn("index is restored or outdated", finished.stderr)

    def test_the_status_and_a_read_blame_an_outdated_index(self):
        store = self.store_with_outdated_index()
        self.assertIn("newer index", self.advice(store))
        wait_for("a read blames the index", lambda: b"outdated copy" in store.get("/before").body)

    def test_writes_are_accepted_as_soon_as_the_repair_says_so(self):
        store = self.store_with_outdated_index()

        with racing():  # The harness must not wait for the master, because the command itself must.
            finished = store.run_larder("verify", "--repair")

        self.assertIn("writes are accepted", finished.stdout)
        self.expect(fetch("GET", store.url + "/admin/ready"), 200)

    def assert_empty_index_is_questioned(self, store, volumes_on_command_line):
        self.expect(store.put("/k", "x"), 201)
        store.master.stop()
        shutil.rmtree(store.path("index"))

        store.master = store.new_master(volumes=volumes_on_command_line)
        store.start_master(ready=False)

        wait_for("the status asks for the right index", lambda: "is --db right?" in self.advice(store))
        self.assertEqual(len(store.places_with("/k")), 1)  # The object's file is still there.

    def test_the_status_questions_an_empty_index_without_volumes(self):
        store = self.new_cluster(volumes=1)
        self.assert_empty_index_is_questioned(store, volumes_on_command_line=[])

    def test_the_status_questions_an_empty_index_on_used_volumes(self):
        store = self.new_cluster(volumes=1)
        self.assert_empty_index_is_questioned(store, volumes_on_command_line=store.names())

    def test_a_rebuild_obeys_every_tombstone_of_a_long_list(self):
        """The list of tombstones takes many reads, and no tombstone may be lost between two reads."""
        store = self.new_cluster(volumes=2, replicas=1, subvolumes=1, volume_options=["--sync", "none"])
        self.expect(store.put("/kept", "x"), 201)
        store.master.stop()

        # Each of the 400 files on one volume has a tombstone on the other.
        with_files, with_tombstones = store.volumes
        tombstone = {"Larder-Tombstone": "1"}  # A DELETE with this header leaves a tombstone.
        for number in range(400):
            path = file_path("/%s/%d" % ("k" * 150, number))  # Long keys make the list long.
            self.expect(store.client.request("PUT", with_files.url + path, b"x"), 201)
            self.expect(store.client.request("DELETE", with_tombstones.url + path, headers=tombstone), 204)

        # The rebuild brings none of them back.
        shutil.rmtree(store.path("index"))
        store.run_larder("rebuild", "--db", store.path("index"), "--volumes", ",".join(store.names()),
                         "--replicas", "1", "--subvolumes", "1")
        store.client.close()
        store.start_master()
        self.assertEqual(store.list()["keys"], ["/kept"])


if __name__ == "__main__":
    unittest.main()
