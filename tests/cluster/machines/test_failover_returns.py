"""Machines that return with outdated disks do not undo what the store has done since.

In a takeover, `larder server --sole-master` continues the store from one machine's index. The status calls
that index "restored" until `larder verify --repair` has reconciled it with the disks. A returning volume is
either set aside (renamed to volume.old-TIME) and refilled, or refused, which the status shows as "foreign".

start_cluster() starts three machines, each with the disk "a", and stores /photos/0 to /photos/4. Machine N is
storeN at 10.9.0.N, with its master on port 3000 and its first volume on 3001. `self.stored` has the objects
that the store must have. assert_serves() writes one more object through a machine, and reads them all back.
"""
import itertools
import json
import shutil
import signal

from command_runner import ANY
from failover import FailoverTest, status
from harness import file_path
from supervised import objects, snapshot
from timing import real_timeouts
from waiting import wait_for

REFUSAL = "has files from before the store"


def await_volumes_up(machine):
    wait_for("all volumes are up", lambda: all(volume["state"] == "up" for volume in machine.volumes()),
             every=0.1, ignoring=OSError)


def object_files(machine, name="volume"):
    """Returns the content of each object file in the directory `name` of the machine's disk."""
    top = machine / "a" / name
    return {path.relative_to(top): content for path, content in snapshot(top).items()
            if content is not None and ".larder" not in path.parts}


class Returns(FailoverTest):
    def delete(self, machine, keys):
        for key in keys:
            self.soon(lambda key=key: machine.request("DELETE", key), 204)
            del self.stored[key]

    def assert_has_only_stored(self, machine):
        self.assert_serves(machine)
        self.assertEqual(machine.admin("status")["restored"], False)
        listed = json.loads(self.expect(machine.request("GET", "/?list"), 200).body)["keys"]
        self.assertEqual(sorted(listed), sorted(self.stored))

    def await_refusal(self, machine, volume):
        def is_refused():
            return any(entry["name"] == volume and entry["state"] == "foreign" and REFUSAL in entry["why"]
                       for entry in machine.volumes())

        wait_for(f"{volume} is refused", is_refused, every=0.1, ignoring=OSError)

    def reuse_disk(self, machine):
        """Follows the manual's procedure for a disk that has returned too late."""
        machine.stop()
        (machine / "a/volume").rename(machine / "volume.old")
        machine.run("a", "--setup-only", "--replace", "a")
        machine.start("a")

    @real_timeouts
    def test_the_last_writes_before_a_takeover_are_not_erased(self):
        """The lost volumes are killed before they have saved how far the index had come."""
        machines = self.new_hosts(3)
        for machine in machines:
            # No file is then too young for an audit, which removes the files that the index does not list.
            machine.more["master"].append("--orphan-after=1ms")
        first, second, third = self.start_cluster(*machines)
        third.stop()
        self.assert_serves(first)
        keys = map("/last{}".format, itertools.count())

        def write():
            """Uses a new key each time, because a failed attempt changes the name of the key's next file."""
            key = next(keys)
            return first.request("PUT", key, b"last").status == 201 and key

        # The third machine misses a write, and takes over when the others have died.
        last_key = wait_for("the write is acknowledged", write, every=0.1, ignoring=OSError)
        for machine in (first, second):
            machine.stop(signal.SIGKILL)
        third.run("a", "--sole-master", "--replicas", "1", "--setup-only")
        third.start("a")
        third.run_larder("verify", "--repair", "--without", "10.9.0.1:3001,10.9.0.2:3001", exit_status=ANY)

        # The others return. The index lacks the key, but an audit must not remove its files.
        for machine in (first, second):
            machine.launch("a")
        await_volumes_up(third)
        wait_for("an audit has ended",
                 lambda: "unreferenced" in third.run_larder("scrub", "--wait", exit_status=ANY).stdout,
                 every=0.1)
        for machine in (first, second):
            self.assertTrue(list(machine.top.glob("a/volume*" + file_path(last_key))), machine.host)

    @real_timeouts
    def test_after_a_takeover(self):
        first, second, third = self.start_cluster()

        # The survivor's index misses two deletions, and the others continue without the survivor.
        third.catch_up()
        third.stop()
        for name in ("index", "etcd"):
            shutil.copytree(third / "a" / name, third / name)
        third.start("a")
        self.await_cluster(first, second, third)
        await_volumes_up(first)
        missed = ["/photos/0", "/photos/1"]
        self.delete(first, missed)
        wait_for("the deletions have left no trace",
                 lambda: all(first.request("GET", key + "?record").status == 404 for key in missed),
                 every=0.1, ignoring=OSError)
        self.assertEqual(third.holds("a", missed), set())

        third.stop()
        self.assert_serves(first)
        # assert_serves() has just written a key with "through" in its name, which the survivor never gets.
        self.stored = {key: body for key, body in self.stored.items() if "through" not in key}
        wait_for("the volumes have seen a later change",
                 lambda: first.request("PUT", "/far/side", b"only there").status == 201,
                 every=0.1, ignoring=OSError)
        for machine in (first, second):
            machine.stop()
        for name in ("index", "etcd"):
            shutil.rmtree(third / "a" / name)
            (third / name).rename(third / "a" / name)
        files = {machine: object_files(machine) for machine in (first, second)}

        # After the takeover, the deleted objects stay deleted. The repair reminds the operator to repeat
        # recent revocations of access keys.
        third.run("a", "--sole-master", "--replicas", "1", "--setup-only")
        third.start("a")
        lost = ("10.9.0.1:3001", "10.9.0.2:3001")
        self.assertIn("revocations",
                      third.run_larder("verify", "--repair", "--without", ",".join(lost)).stdout)
        self.assert_has_only_stored(third)

        # One machine is back before its disk is given up, and is there when the master next starts.
        self.delete(third, ["/photos/2", "/photos/3"])
        third.stop()
        first.launch("a")
        wait_for("its volume server runs", lambda: "a" in first.parts(), ignoring=OSError)
        third.start("a")
        third.await_output("before the store went on without it")
        set_aside = wait_for("the volume is set aside", lambda: list(first.top.glob("a/volume.old-*")))
        self.assertEqual(object_files(first, set_aside[0].name), files[first])
        self.assert_has_only_stored(third)

        third.run_larder("remove-volume", "--lost", lost[1])
        await_volumes_up(third)
        third.run_larder("repair", "--wait")
        self.assertRegex(third.run_larder("status").stdout, "^ready")
        self.stored |= self.fill(third, {"/photos/3": b"rewritten"})

        # The other machine returns after its disk was given up. Its volume is refused and left untouched.
        second.launch("a")
        second.await_output(REFUSAL)
        self.assertIn("may also have writes that the store never received", second.output())
        self.assertNotIn("larder add-volume", second.output())
        self.assertIn(REFUSAL, third.run_larder("add-volume", lost[1], exit_status=1).stderr)
        third.restart("a", "--replicas", "auto")
        third.run_larder("verify", "--repair", exit_status=ANY)
        self.assert_has_only_stored(third)
        self.assertEqual(object_files(second), files[second])

        self.reuse_disk(second)
        self.await_cluster(first, second, third)
        self.assert_has_only_stored(first)

    @real_timeouts
    def test_after_the_others_went_on_from_a_snapshot(self):
        first, second, third = self.start_cluster()

        # The third machine stops, and the second gets a snapshot. The changes after that will be abandoned.
        third.catch_up()
        third.stop()
        second.stop()
        shutil.copytree(second / "a", second / "snapshot")
        second.start("a")
        kept = dict(self.stored)
        self.assert_serves(first)
        self.soon(lambda: first.request("DELETE", "/photos/0"), 204)
        self.fill(first, objects(10, "/abandoned/") | {"/photos/0": b"abandoned"})
        first.stop()
        second.stop()
        files = object_files(first)

        # The store continues from the snapshot and the third machine.
        shutil.rmtree(second / "a")
        (second / "snapshot").rename(second / "a")
        second.launch("a")
        third.start("a")
        second.await_banner()
        self.stored = kept
        self.assert_serves(third)
        self.delete(third, ["/photos/0"])
        self.stored |= self.fill(third, objects(20, "/later/"))

        # The first machine returns with those changes. Its index is set aside, and its volume is refused.
        first.launch("a")
        first.await_output("this machine has changes that the store lacks")
        self.await_cluster(first, second, third)
        self.assertTrue((first / "a/index.old/CURRENT").exists())
        self.assert_has_only_stored(first)
        leader = next(machine for machine in (first, second, third)
                      if status(machine)["cluster"]["role"] == "writer")
        self.await_refusal(leader, "10.9.0.1:3001")
        self.assertEqual(object_files(first), files)
        third.run_larder("verify", "--masters")

        self.reuse_disk(first)
        await_volumes_up(third)
        self.await_replicas(first, "a", self.stored)
