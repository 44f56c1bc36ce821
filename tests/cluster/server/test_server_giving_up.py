"""`larder server` refuses to give up a disk that still works if objects would be lost with it.

--forget gives a disk up for good, and so does --replace with a new directory. Arguments such as "a" and "b"
are the directories of disks, and `store / "a"` is such a directory's path. holds() returns those of the keys
of which a disk has a replica. A disk's "record" is its members.json, which lists the disks of the store.
found_store() creates a store on a machine's disk "a", and join() adds another machine with a disk "a".
Usually, start() ends by waiting for a settled store, and racing() skips that wait.
"""
import os
import shutil
import socket

from failover import FailoverTest, recorded_volumes
from supervised import ServerTest, objects
from timing import racing
from waiting import wait_for

VERSIONING = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
ACCESS_KEYS_OBJECT = "/admin/s3/c/admin"
HASH_FOLDERS = "[0-9a-f][0-9a-f]"  # A volume keeps its files in the folders that match this pattern.


class GivingUpTest(ServerTest):
    def assert_refuses_loss(self, machine, args, message):
        """Checks that a start fails with and without --setup-only, and leaves the records as they are."""
        def records():
            return {path: path.read_bytes() for path in machine.top.glob("*/members.json")}
        before = records()
        for more in (["--setup-only"], []):
            output = machine.run(*args, *more, status=1)
            self.assertIn(message, output)
            self.assertIn("--allow-loss", output)
            self.assertEqual(records(), before)

    def drain(self, machine, disk):
        name = next(entry["name"] for entry in machine.record()["disks"]
                    if entry["path"] == str(machine / disk))
        machine.run_larder("drain", "--wait", name)


class OneMachine(GivingUpTest):
    def test_enough_fragments_of_each_object_must_remain(self):
        store = self.local_machine()
        store.env = ["LARDER_ROOT_USER=root", "LARDER_ROOT_PASSWORD=a-long-password"]
        store.more["master"] = ["--erasure-above=64", "--erasure-pause=0"]
        # Each object is coded into six fragments, one on each disk, of which any four restore it.
        store.start("a", "b", "c", "d", "e", "f", "--erasure", "4+2")
        stored = self.fill(store, {f"/large/{number}": os.urandom(100000) for number in range(4)})
        store.run_larder("rebalance")
        wait_for("the objects are coded",
                 lambda: all(len(recorded_volumes(store, key)) == 6 for key in stored),
                 every=0.1, ignoring=OSError)

        # 4+2 does not survive the loss of three disks.
        store.stop()
        self.assert_refuses_loss(store, ["a", "b", "c", "--forget", "d,e,f"], "would be lost")

        # Two disks may go, but a later command must not take a third.
        store.run("a", "b", "c", "d", "--forget", "e,f", "--setup-only")
        # The stored access keys are an object too, and the ports decide which three disks have it.
        if any(store.holds(disk, [ACCESS_KEYS_OBJECT]) for disk in ("a", "b", "c")):
            lost = len(stored)
        else:
            lost = len(stored) + 1
        self.assert_refuses_loss(store, ["a", "b", "c", "--forget", "d"], f"{lost} objects would be lost")

        # Four fragments are enough to read the objects.
        with racing():  # The fragments cannot be recreated.
            store.start("a", "b", "c", "d")
        self.assert_readable(store, stored)

    def test_a_disk_with_the_only_replicas_must_be_drained_first(self):
        store = self.local_machine()
        store.start("a", "b", "--replicas", "1")
        stored = self.fill(store, objects(30))
        on_a = len(store.holds("a", stored))
        on_b = len(store.holds("b", stored))

        # Each disk has the only replica of some objects.
        store.stop()
        self.assert_refuses_loss(store, ["a", "--forget", "b"], f" {on_b} objects would be lost")
        self.assert_refuses_loss(store, ["b", "--forget", "a"], f" {on_a} objects would be lost")
        self.assert_refuses_loss(store, ["a", "--replace", "c"], f" {on_b} objects would be lost")

        # After a drain, a disk can be given up.
        store.start("a", "b")
        self.drain(store, "b")
        store.restart("a", "--forget", "b")
        self.assert_readable(store, stored)

    def test_an_acknowledged_loss_does_not_count(self):
        store = self.local_machine()
        store.start("a", "b", "--replicas", "1")
        stored = self.fill(store, objects(30))
        lost = sorted(store.holds("b", stored))

        def are_losses_known():
            store.run_larder("verify", exit_status=1)
            return len(store.run_larder("lost").stdout.splitlines()) == len(lost)

        # One disk loses its files, and the losses are acknowledged.
        store.stop()
        for folder in (store / "b/volume").glob(HASH_FOLDERS):
            shutil.rmtree(folder)
        with racing():  # The objects cannot be repaired.
            store.start("a", "b")
            wait_for("the losses are known", are_losses_known, every=0.1)
            store.run_larder("lost", "--acknowledge", "--all")

        # The disk can then be given up.
        self.drain(store, "b")
        store.restart("a", "--forget", "b")
        self.assert_readable(store, {key: stored[key] for key in stored if key not in lost})

    def test_only_replicas_that_are_there_count(self):
        store = self.local_machine()
        store.start("a", "b", "c")

        # The store's only data are two versions of an object, which a delete marker hides.
        self.expect(store.s3().put("/versions"), 200)
        self.expect(store.s3().put("/versions", VERSIONING, versioning=""), 200)
        for body in (b"old", b"new"):
            self.expect(store.s3().put("/versions/key", body), 200)
        self.expect(store.s3().delete("/versions/key"), 204)
        store.settle()

        # The first disk loses its files without the index knowing. It keeps its identity in .larder.
        store.stop()
        (store / "a/volume").rename(store / "old")
        (store / "a/volume").mkdir()
        (store / "old/.larder").rename(store / "a/volume/.larder")

        # Giving up a disk is refused unless another disk with the files is in use.
        self.assert_refuses_loss(store, ["a", "--forget", "b,c"], "would be lost")
        self.assert_refuses_loss(store, ["a", "--without", "b", "--forget", "c"], "would be lost")
        store.run("a", "b", "--forget", "c", "--setup-only")

    def test_without_an_index_no_working_disk_can_be_given_up(self):
        """The lost disk had the index, so nothing can tell which objects only "c" has."""
        store = self.local_machine()
        store.start("a", "b", "c", "--replicas", "1")
        self.fill(store, objects(30))
        store.stop()
        shutil.rmtree(store / "a")
        self.assert_refuses_loss(store, ["b", "--forget", "a,c"], "no usable index")
        store.run("b", "c", "--forget", "a", "--setup-only")


class SeveralMachines(GivingUpTest, FailoverTest):
    def test_a_machine_without_a_master_needs_the_count_of_another(self):
        first, second = self.new_hosts(2)
        self.found_store(first, "--replicas", "1")
        self.copy_token(first, second)
        second.start("--token", "token", "a", "b")
        stored = self.fill(first, objects(60))
        count = len(second.holds("b", stored))

        # The master's count of the objects makes the other machine refuse.
        second.stop()
        self.assert_refuses_loss(second, ["a", "--forget", "b"], f" {count} objects would be lost")

        # After a drain, the disk can be given up, but only while a master can confirm that.
        second.start("a", "b")
        self.drain(second, "b")
        for machine in (second, first):
            machine.stop()
        self.assert_refuses_loss(second, ["a", "--forget", "b"], "no master has counted them")
        with racing():  # The other machine is down.
            first.start("a")
        second.start("a", "--forget", "b")
        self.assert_readable(first, stored)

    def start_without_master(self, machine):
        """Starts a machine while the master is down, and waits only for its volume server."""
        def accepts_connections():
            with socket.create_connection((machine.host, 3001), timeout=10):
                return True

        machine.launch("a")
        wait_for("the volume server listens", accepts_connections, ignoring=OSError)

    def test_only_files_that_another_machine_confirms_count(self):
        first, second = self.new_hosts(2)
        first.start("a", "b", "--listen", "0.0.0.0", "--replicas", "2")
        self.join(second, first)
        stored = self.fill(first, objects(30))
        self.await_replicas(second, "a", stored)
        first.settle()

        # A replica on a machine that is down does not count.
        for machine in (second, first):
            machine.stop()
        self.assert_refuses_loss(first, ["a", "--forget", "b"], "would be lost")

        # The volume runs, but lacks files that the index lists as present.
        folders = list((second / "a/volume").glob(HASH_FOLDERS))
        for folder in folders:
            folder.rename(second / ("hidden-" + folder.name))
        self.start_without_master(second)
        on_b = len(first.holds("b", stored))
        self.assert_refuses_loss(first, ["a", "--forget", "b"], f" {on_b} objects would be lost")

        # With its files back, it confirms them, and the disk may go.
        second.stop()
        for folder in folders:
            (second / ("hidden-" + folder.name)).rename(folder)
        self.start_without_master(second)
        first.start("a", "--forget", "b")
        self.assert_readable(first, stored)

    def test_a_rebuild_saves_the_objects_of_a_forgotten_volume_that_runs(self):
        first, second = self.new_hosts(2)
        self.found_store(first, "--replicas", "1")
        self.join(second, first)
        stored = self.fill(first, objects(30))
        self.assertTrue(second.holds("a", stored))

        # The rebuild forgets the second machine's volume, which still has the only replica of some objects.
        first.stop()
        shutil.rmtree(first / "a/index")
        first.run("--replace", "a", "--forget", f"{second.host}:3001", "--setup-only")
        first.start("a", "--listen", "0.0.0.0")
        wait_for("the volume is removed", lambda: len(first.volumes()) == 1, every=0.1, ignoring=OSError)
        self.assert_readable(first, stored)
