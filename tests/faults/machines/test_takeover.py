"""One of three machines takes over, with the steps that `larder take-over` runs.

A takeover makes the survivor the sole master, which needs no quorum. It gives nothing up, so the other two
rejoin. No file that a client has written on either side may be destroyed: a machine whose disk has changed
apart from the store keeps its files in volume.old-TIME.

Each machine has the directory "a", and its volume server has port 3001. `self.stored` has the objects that
must exist, at first /photos/0 to /photos/4. assert_serves() adds one through a machine, and reads them all.
`self.survivor` is the first machine and `self.lost` has the other two, unless a test chooses differently.
"""
import shutil
import unittest

import means  # noqa: F401  The import makes the harness available, so it comes first.
from failover import recorded_volumes, status
from harness import file_path
from supervised import objects
from timing import real_timeouts

from command_runner import ANY
from faulty_machines import FaultyMachinesTest
from waiting import wait_for


def problems(machine):
    return " ".join(f"{found['problem']} {found['advice']}" for found in status(machine).get("problems", []))


def unverified(machine):
    """Returns the volumes that have missed a takeover, and have not been checked since."""
    return {volume["name"] for volume in machine.volumes() if volume.get("unverified")}


def old_volumes(machine):
    """Returns the directories in which a machine has set its files aside."""
    return list((machine / "a").glob("volume.old-*"))


def contents_set_aside(machine, key):
    files = (machine / "a").glob("volume.old-*" + file_path(key) + "*")
    return [file.read_bytes() for file in files]


def tombstones(machine):
    """Returns the files in which a machine's disk records deletions."""
    return list((machine / "a/volume").glob(".larder/tombstones/*/*/*"))


@real_timeouts
class Takeover(FaultyMachinesTest):
    def setUp(self):
        super().setUp()
        self.start_cluster(*self.machines)
        self.survivor, *self.lost = self.machines

    def take_over(self):
        self.survivor.stop()
        self.take_over_while_stopped()

    def take_over_while_stopped(self):
        survivor = self.survivor
        (survivor / "a/min-replicas").write_text("1\n")  # One replica now suffices for a write.
        survivor.run("a", "--setup-only", "--sole-master")
        survivor.start("a")

        skipped = ",".join(f"{machine.host}:3001" for machine in self.lost)
        survivor.run_larder("verify", "--repair", "--without", skipped)
        self.assert_serves(survivor)

    def add_objects_and_delete_photo_0(self):
        self.stored |= self.fill(self.survivor, objects(3, "/later/"))
        self.soon(lambda: self.survivor.request("DELETE", "/photos/0"), 204)
        del self.stored["/photos/0"]

    def assert_restarts_keep_it_writable(self):
        """The lost volumes would stop counting after ten minutes, which is longer than the test waits."""
        for fault in self.killed, self.without_power:
            with fault(self.survivor):
                pass
            self.assert_serves(self.survivor)

    def assert_reunited(self):
        """All three machines must serve the survivor's objects, with three replicas and the usual minimum."""
        self.await_recovery()
        self.survivor.run_larder("repair", "--wait")
        for machine in self.machines:
            self.assert_serves(machine)
            self.soon(lambda machine=machine: machine.request("GET", "/photos/0"), 404)
            self.assertEqual(status(machine)["min_replicas"], 2)

        self.survivor.run_larder("repair", "--wait")
        for key in self.stored:
            self.assertEqual(len(recorded_volumes(self.survivor, key)), 3, key)

    def await_checked(self, machines):
        volumes = {f"{machine.host}:3001" for machine in machines}
        self.survivor.until("the volumes are checked", lambda: volumes.isdisjoint(unverified(self.survivor)))

    def rebuild_every_index(self):
        for machine in self.machines:
            machine.stop()
            shutil.rmtree(machine / "a/index")

        for machine in self.lost:
            machine.launch("a")
            machine.until("the master runs", lambda machine=machine: "master" in machine.parts())
        self.assertIn("Rebuilding the index", self.survivor.start("a", "--sole-master"))

        for machine in self.lost:
            machine.await_banner()
        self.await_cluster(*self.machines)

    def test_the_survivor_restarts_and_the_others_return(self):
        for machine in self.lost:
            self.kill_processes(machine, self.stop_processes(machine))
        self.take_over()
        self.add_objects_and_delete_photo_0()
        self.assert_restarts_keep_it_writable()

        for machine in self.lost:
            machine.start("a")
        self.assert_reunited()

        # The returned volumes are checked, despite the restarts in which the masters form their cluster.
        self.await_checked(self.machines)
        self.survivor.run_larder("verify", "--repair")
        self.assertNotIn("after a takeover", problems(self.survivor))

    def test_a_machine_is_checked_while_another_is_still_down(self):
        returning, absent = self.lost
        for machine in self.lost:
            machine.stop()
        self.take_over()
        self.add_objects_and_delete_photo_0()

        returning.start("a")
        self.await_checked([returning])
        self.assertEqual(unverified(self.survivor), {f"{absent.host}:3001"})
        self.assert_serves(self.survivor)

        absent.start("a")
        self.assert_reunited()
        self.await_checked([absent])

    def test_a_rebuild_ignores_the_deletions_that_the_survivor_missed(self):
        # The survivor is a follower, so that no new leader's claim changes the other disks.
        self.survivor = self.choose_follower()
        self.lost = self.others(self.survivor)

        # The other two machines record a deletion on their disks, while the survivor is down.
        other = self.lost[0]
        self.survivor.stop()
        other.until("the object is deleted", lambda: other.request("DELETE", "/photos/1").status == 204)
        wait_for("the deletion is on a disk", lambda: any(map(tombstones, self.lost)), every=0.1)
        for machine in self.lost:
            machine.stop()

        # The survivor still serves the object, so the store must not use those disks as they are.
        self.take_over_while_stopped()
        for machine in self.lost:
            machine.start("a")
        self.await_recovery()
        self.survivor.run_larder("repair", "--wait")

        # Nobody has run 'larder verify --repair' since the return.
        self.rebuild_every_index()
        self.assert_serves(self.survivor)

    def test_the_later_of_two_takeovers_keeps_the_files_of_the_earlier(self):
        earlier, later, absent = self.machines
        for machine in self.lost:
            machine.stop()

        with self.cut_off(earlier):
            common = dict(self.stored)
            self.take_over()
            self.soon(lambda: earlier.request("PUT", "/apart", b"apart"), 201)

            # The second machine takes over too, and knows nothing of the first one's writes.
            self.survivor = later
            self.lost = [earlier, absent]
            self.stored = common
            self.take_over_while_stopped()
            self.add_objects_and_delete_photo_0()

        absent.start("a")
        earlier.await_output("was used apart from the store")
        self.assert_reunited()

        self.assertIn(b"apart", contents_set_aside(earlier, "/apart"))

    def test_both_sides_of_a_partition_accept_writes(self):
        other = self.lost[0]
        with self.cut_off(self.survivor):
            self.take_over()
            other.until("the other side accepts a write",
                        lambda: other.request("PUT", "/apart", b"apart").status in (201, 204))
            self.soon(lambda: other.request("DELETE", "/photos/1"), 204)
            self.add_objects_and_delete_photo_0()
            self.assert_restarts_keep_it_writable()

        for machine in self.lost:
            machine.await_output("was used apart from the store")
        self.assert_reunited()
        self.survivor.run_larder("verify", "--repair")
        self.survivor.run_larder("scrub", "--wait")

        for machine in self.lost:
            self.assertIn(b"apart", contents_set_aside(machine, "/apart"))
            notice = f"{machine.host} has set old files aside"
            self.survivor.until(f"the status names the files on {machine.host}",
                                lambda notice=notice: notice in problems(self.survivor))

        # The object that only the other side had accepted can be recovered from the files that it set aside.
        other.run_larder("recover", "--unknown", "/apart", *old_volumes(other), exit_status=ANY)
        self.stored["/apart"] = b"apart"
        self.assert_serves(self.survivor)


if __name__ == "__main__":
    unittest.main()
