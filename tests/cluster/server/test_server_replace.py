"""`larder server --replace` and `--forget` after the loss of a disk, with or without the index.

--replace refills an empty directory in place of a lost disk, and --forget removes a disk from the store.
Arguments such as "a" and "b" are the directories of disks, and `store / "a"` is such a directory's path. The
disk "a" has the index. The disks' volumes have the ports from `store.port + 1` on. record() reads
members.json, in which a machine remembers its store, disks and volumes.
"""
import shutil
import signal

from s3 import texts
from supervised import ServerTest, objects, wipe
from timing import racing
from waiting import wait_for

OBJECTS = objects(12)
FEW_OBJECTS = objects(3)


def address_of_c(store):
    return f"{store.host}:{store.port + 3}"


class ReplaceTest(ServerTest):
    def stopped_store(self, *disks):
        """Returns a store with OBJECTS, a deleted key, a replaced object and an empty bucket."""
        store = self.local_machine()
        store.start(*disks)
        self.fill(store, OBJECTS)
        self.fill(store, {"/deleted": b"x", "/replaced": b"old"})
        self.expect(store.request("DELETE", "/deleted"), 204)
        self.expect(store.request("PUT", "/replaced", b"new"), 201, 204)
        self.expect(store.s3().put("/empty-bucket"), 200)
        store.stop()
        return store

    def assert_recovered(self, store, *disks):
        """Checks that the store has all that stopped_store() wrote, and that each disk has OBJECTS."""
        self.assert_readable(store, {**OBJECTS, "/replaced": b"new"})
        self.expect(store.request("GET", "/deleted"), 404)
        self.assertIn("empty-bucket", texts(store.s3().get("/"), "Buckets/Bucket/Name"))
        self.await_replicas(store, disks, OBJECTS)
        self.assertEqual([volume["state"] for volume in store.volumes()], ["up"] * len(disks))
        # The store accepts a write to a new key.
        self.fill(store, {self.key(): b"x"})

    def wipe_and_replace(self, store, lost, *, disks):
        """Replaces a disk of a stopped store, checks the recovery, stops it again, and returns the banner."""
        wipe(store / lost)
        with racing():  # The objects must be readable while the disk is refilled.
            banner = store.start(*disks, "--replace", lost)
        self.assert_recovered(store, *disks)
        store.run_larder("repair", "--wait")
        store.stop()
        return banner

    def test_both_disks_can_be_replaced_in_turn(self):
        store = self.stopped_store("a", "b")

        banner = self.wipe_and_replace(store, "b", disks=["a", "b"])
        self.assertNotIn("Rebuilding the index", banner)

        banner = self.wipe_and_replace(store, "a", disks=["a", "b"])
        self.assertIn("Rebuilding the index", banner)

        # If --replace stays on the command line, it leaves the refilled disk alone.
        banner = store.start("a", "b", "--replace", "a")
        self.assertIn("has no effect", banner)
        self.assert_recovered(store, "a", "b")

    def test_two_of_three_disks_can_be_replaced_at_new_paths(self):
        store = self.stopped_store("a", "b", "c")
        shutil.rmtree(store / "a")
        shutil.rmtree(store / "c")

        store.run("b", "--replace", "x", "--replace", "y", "--setup-only")
        banner = store.start("b", "x", "y")

        self.assertIn("3 disks and 3 replicas", banner)
        self.assert_recovered(store, "b", "x", "y")

    def test_a_disk_can_be_replaced_while_the_machine_gets_a_new_address(self):
        store = self.stopped_store("a", "b", "c")

        for lost in "b", "a":
            store.options = self.local_machine().options  # These have another address and other ports.
            banner = self.wipe_and_replace(store, lost, disks=["a", "b", "c"])
            self.assertIn("3 disks and 3 replicas", banner)

    def test_disks_may_take_each_others_ports_except_during_a_replacement(self):
        store = self.stopped_store("a", "b", "c")
        first_port_of_b = store.port + 2
        unused_port = store.port + 6  # No disk has had this port or the following ones.

        # The ports shift by one, so "a" gets the former port of "b".
        store.start("a", "b", "c", "--volume-port", first_port_of_b)
        self.assert_recovered(store, "a", "b", "c")
        store.stop()

        # A replacement of "a" is refused at that port, and succeeds at another.
        wipe(store / "a")
        self.assert_refused(store, ["a", "b", "c", "--replace", "a", "--volume-port", first_port_of_b],
                            "by which the store knows another disk")
        store.start("a", "b", "c", "--replace", "a", "--volume-port", unused_port)
        self.assert_recovered(store, "a", "b", "c")

    def test_forgetting_the_index_disk_rebuilds_the_index_on_another(self):
        store = self.stopped_store("a", "b", "c")

        shutil.rmtree(store / "a")
        self.assert_refused(store, ["b", "c", "--forget", "a", "--without", "c"], "needs all other disks")
        banner = store.start("b", "c", "--forget", "a")
        self.assertIn("2 disks and 3 replicas", banner)
        self.assert_recovered(store, "b", "c")
        store.stop()

        # The same works again, down to a single disk.
        shutil.rmtree(store / "b")
        banner = store.start("c", "--forget", "b", "--replicas", "1")
        self.assertIn("1 disk and 1 replica", banner)
        self.assert_recovered(store, "c")

    def test_forgetting_a_disk_counts_the_lost_objects(self):
        store = self.local_machine()
        store.start("a", "b", "--replicas", "1")
        stored = self.fill(store, objects(30))
        keys_on_b = store.holds("b", stored)
        store.stop()

        with racing():  # The lost objects are never repaired.
            store.start("a", "--forget", "b", "--allow-loss")

        wait_for("the volume is removed", lambda: len(store.volumes()) == 1, every=0.1, ignoring=OSError)
        store.await_output(f" {len(keys_on_b)} objects will be lost")

    def store_with_outdated_member_lists(self):
        """Returns a running store with FEW_OBJECTS that has forgotten the disk "c", although its other
        volumes still list that disk. This state usually lasts for a fraction of a second."""
        store = self.local_machine()
        store.start("a", "b", "c")
        self.fill(store, FEW_OBJECTS)
        self.await_replicas(store, ["a", "b", "c"], FEW_OBJECTS)
        member_list = store / "b/volume/.larder/members"
        wait_for("b lists c", lambda: address_of_c(store) in member_list.read_text(), ignoring=OSError)
        store.stop()

        shutil.rmtree(store / "c")
        # A directory in place of the temporary file keeps a volume from updating its list.
        for disk in "a", "b":
            (store / disk / "volume/.larder/members.new").mkdir()
        store.start("a", "b", "--forget", "c", "--replicas", "2")
        self.assertIn(address_of_c(store), member_list.read_text())
        return store

    def test_a_second_disk_can_be_forgotten_before_the_volumes_know_of_the_first(self):
        store = self.store_with_outdated_member_lists()
        store.stop()
        (store / "b/volume/.larder/members.new").rmdir()  # The volume can update its list again.
        shutil.rmtree(store / "a")

        store.start("b", "--forget", "a", "--replicas", "1")

        self.assert_readable(store, FEW_OBJECTS)
        wait_for("the record has one volume", lambda: len(store.record()["volumes"]) == 1, ignoring=OSError)

    def test_a_volume_that_is_added_again_is_not_removed(self):
        store = self.store_with_outdated_member_lists()
        forgotten = address_of_c(store)

        self.expect(store.request("POST", "/admin/add-volume", forgotten.encode()), 200)
        entry = {"name": forgotten, "address": forgotten}
        wait_for("the record has it as a member", lambda: entry in store.record()["volumes"],
                 ignoring=OSError)
        self.assertIn(forgotten, [volume["name"] for volume in store.volumes()])

        # After a removal, the record keeps the volume with a mark. An older index would lack a volume in the
        # same way, and a rebuild must not skip such a volume.
        self.expect(store.request("POST", "/admin/remove-volume?lost", forgotten.encode()), 200)
        wait_for("the record has changed", lambda: entry not in store.record()["volumes"], ignoring=OSError)
        self.assertIn({**entry, "removed": True}, store.record()["volumes"])

    def test_a_corrupt_index(self):
        """The corrupt index is moved aside, and --replace rebuilds it from the store's only disk."""
        store = self.stopped_store("a")
        (store / "a/index").rename(store / "old-index")

        store.start("--replace", "a")

        self.assert_recovered(store, "a")

    def kill_replacement_when_file_exists(self, store, disk, pattern):
        store.launch("a", "b", "c", "--replace", disk)
        wait_for(f"{pattern} exists", lambda: any((store / disk).glob(pattern)), every=0.001)
        store.stop(signal.SIGKILL)

    def test_an_interrupted_replacement_can_be_run_again(self):
        store = self.stopped_store("a", "b", "c")
        # These are the files that a replacement creates on each disk, in that order.
        files_by_disk = {"a": ["members.json", "volume/.larder/id", "index*", "index/CURRENT"],
                         "b": ["members.json", "volume/.larder/id"]}

        for disk, patterns in files_by_disk.items():
            wipe(store / disk)
            for pattern in patterns:
                self.kill_replacement_when_file_exists(store, disk, pattern)

            store.start("a", "b", "c", "--replace", disk)
            self.assert_recovered(store, "a", "b", "c")
            store.run_larder("repair", "--wait")
            store.stop()
