"""`larder server --replace` and `--forget` after the loss of a disk, with or without the index.

--replace refills an empty directory in place of a lost disk, and --forget removes a disk from the store.
Arguments such as "a" and "b" are the directories of disks, and `store / "a"` is such a directory's path. A
string such as "abc" stands for three disks, and "a" has the index. Their volumes have the ports from
`store.port + 1` on. holds() returns those of the keys of which a disk has a replica. record() reads
members.json, in which a machine remembers its store, disks and volumes.
"""
import shutil
import signal

from s3 import texts
from supervised import ServerTest, objects, wipe
from timing import racing
from waiting import wait_for


class ReplaceTest(ServerTest):
    def stopped_store(self, disks):
        """Returns a store with objects, a deleted key, a replaced object and an empty bucket."""
        store = self.local_machine()
        store.start(*disks)
        self.stored = self.fill(store, objects(12))
        self.fill(store, {"/deleted": b"x", "/replaced": b"old"})
        self.expect(store.request("DELETE", "/deleted"), 204)
        self.expect(store.request("PUT", "/replaced", b"new"), 201, 204)
        self.expect(store.s3().put("/empty-bucket"), 200)
        store.stop()
        return store

    def assert_recovered(self, store, disks):
        self.assert_readable(store, {**self.stored, "/replaced": b"new"})
        self.expect(store.request("GET", "/deleted"), 404)
        self.assertIn("empty-bucket", texts(store.s3().get("/"), "Buckets/Bucket/Name"))
        self.await_replicas(store, disks, self.stored)
        self.assertEqual([volume["state"] for volume in store.volumes()], ["up"] * len(disks))
        # The store accepts a write to a new key.
        self.fill(store, {self.key(): b"x"})

    def test_each_of_two_disks(self):
        store = self.stopped_store("ab")
        for disk in "ba":
            wipe(store / disk)
            with racing():  # The objects must be readable while the disk is refilled.
                banner = store.start("a", "b", "--replace", disk)
            self.assertEqual("Rebuilding the index" in banner, disk == "a")  # Only "a" had the index.
            self.assert_recovered(store, "ab")
            store.run_larder("repair", "--wait")
            store.stop()

        # --replace leaves an intact disk alone.
        self.assertIn("has no effect", store.start("a", "b", "--replace", "a"))
        self.assert_recovered(store, "ab")

    def test_two_of_three_disks_at_new_paths(self):
        store = self.stopped_store("abc")
        shutil.rmtree(store / "a")
        shutil.rmtree(store / "c")
        store.run("b", "--replace", "x", "--replace", "y", "--setup-only")
        self.assertIn("3 disks and 3 replicas", store.start("b", "x", "y"))
        self.assert_recovered(store, "bxy")

    def test_at_a_new_address(self):
        store = self.stopped_store("abc")
        for disk in "ba":
            wipe(store / disk)
            store.options = self.local_machine().options  # These have another address and other ports.
            with racing():  # The objects must be readable while the disk is refilled.
                self.assertIn("3 disks and 3 replicas", store.start("a", "b", "c", "--replace", disk))
            self.assert_recovered(store, "abc")
            store.run_larder("repair", "--wait")
            store.stop()

    def test_with_shifted_ports(self):
        """Disks may take each other's addresses, but not while one of them is being replaced."""
        store = self.stopped_store("abc")

        # The ports shift by one, so "a" gets the former port of "b".
        store.start("a", "b", "c", "--volume-port", store.port + 2)
        self.assert_recovered(store, "abc")
        store.stop()
        wipe(store / "a")
        self.assert_refused(store, ["a", "b", "c", "--replace", "a", "--volume-port", store.port + 2],
                            "by which the store knows another disk")
        # No disk has had one of these ports.
        store.start("a", "b", "c", "--replace", "a", "--volume-port", store.port + 6)
        self.assert_recovered(store, "abc")

    def test_forgetting_the_index_disk(self):
        store = self.stopped_store("abc")
        shutil.rmtree(store / "a")
        self.assert_refused(store, ["b", "c", "--forget", "a", "--without", "c"], "needs all other disks")
        self.assertIn("2 disks and 3 replicas", store.start("b", "c", "--forget", "a"))
        self.assert_recovered(store, "bc")
        store.stop()
        shutil.rmtree(store / "b")
        self.assertIn("1 disk and 1 replica", store.start("c", "--forget", "b", "--replicas", "1"))
        self.assert_recovered(store, "c")

    def test_forgetting_a_disk_counts_the_lost_objects(self):
        store = self.local_machine()
        store.start("a", "b", "--replicas", "1")
        stored = self.fill(store, objects(30))
        lost = store.holds("b", stored)
        store.stop()
        with racing():  # The lost objects are never repaired.
            store.start("a", "--forget", "b", "--allow-loss")
        wait_for("the volume is removed", lambda: len(store.volumes()) == 1, every=0.1, ignoring=OSError)
        store.await_output(f" {len(lost)} objects will be lost")

    def store_with_outdated_member_lists(self):
        """Returns a running store that has forgotten the disk c, whose other volumes still list it. That
        state usually lasts for a fraction of a second."""
        store = self.local_machine()
        store.start("a", "b", "c")
        self.stored = self.fill(store, objects(3))
        self.await_replicas(store, "abc", self.stored)
        member_list = store / "b/volume/.larder/members"
        self.forgotten = f"{store.host}:{store.port + 3}"
        wait_for("b has a member list", lambda: self.forgotten in member_list.read_text(), ignoring=OSError)
        store.stop()
        shutil.rmtree(store / "c")
        for disk in "ab":  # A directory in place of the temporary file keeps a volume from updating its list.
            (store / disk / "volume/.larder/members.new").mkdir()
        store.start("a", "b", "--forget", "c", "--replicas", "2")
        self.assertIn(self.forgotten, member_list.read_text())
        return store

    def test_a_second_loss_before_the_volumes_know_of_the_first(self):
        store = self.store_with_outdated_member_lists()
        store.stop()
        (store / "b/volume/.larder/members.new").rmdir()
        shutil.rmtree(store / "a")
        store.start("b", "--forget", "a", "--replicas", "1")
        self.assert_readable(store, self.stored)
        wait_for("the record has one volume", lambda: len(store.record()["volumes"]) == 1, ignoring=OSError)

    def test_a_volume_that_is_added_again_is_not_removed(self):
        store = self.store_with_outdated_member_lists()
        self.expect(store.request("POST", "/admin/add-volume", self.forgotten.encode()), 200)
        entry = {"name": self.forgotten, "address": self.forgotten}
        wait_for("the record has it as a member", lambda: entry in store.record()["volumes"],
                 ignoring=OSError)
        self.assertIn(self.forgotten, [volume["name"] for volume in store.volumes()])

        # After a removal, the record keeps the volume with a mark. An older index would lack a volume in the
        # same way, and a rebuild must not skip such a volume.
        self.expect(store.request("POST", "/admin/remove-volume?lost", self.forgotten.encode()), 200)
        wait_for("the record has changed", lambda: entry not in store.record()["volumes"], ignoring=OSError)
        self.assertIn({**entry, "removed": True}, store.record()["volumes"])

    def test_a_corrupt_index(self):
        """The corrupt index is moved aside, and --replace rebuilds it from the store's only disk."""
        store = self.stopped_store("a")
        (store / "a/index").rename(store / "old-index")
        store.start("--replace", "a")
        self.assert_recovered(store, "a")

    def test_interrupted_and_run_again(self):
        store = self.stopped_store("abc")

        # The replacement is killed as soon as each of these files exists. Only "a" gets an index.
        steps = ("members.json", "volume/.larder/id", "index*", "index/CURRENT")
        for disk, files in (("a", steps), ("b", steps[:2])):
            wipe(store / disk)
            for name in files:
                store.launch("a", "b", "c", "--replace", disk)
                wait_for(f"{name} exists",
                         lambda path=f"{disk}/{name}": any(store.top.glob(path)), every=0.001)
                store.stop(signal.SIGKILL)
            store.start("a", "b", "c", "--replace", disk)
            self.assert_recovered(store, "abc")
            store.run_larder("repair", "--wait")
            store.stop()
