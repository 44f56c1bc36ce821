"""Machines that return with outdated disks do not undo what the store has done since.

In a takeover, `larder server --sole-master` continues the store from one machine's index. The status calls
that index "restored" until `larder verify --repair` has reconciled it with the disks. A returning volume is
either set aside (renamed to volume.old-TIME) and refilled, or refused, which the status shows as "foreign".

start_cluster() starts three machines, each with the disk "a", and stores /photos/0 to /photos/4. Machine N is
storeN at 10.9.0.N, with its master on port 3000 and its first volume on 3001. `self.stored` has the objects
that the store must have. assert_serves() writes one more object through a machine, and reads them all back.
holds() returns the keys of which a disk has a replica.
"""
import itertools
import json
import shutil
import signal
from functools import partial

from command_runner import ANY
from failover import FailoverTest, status
from harness import file_path
from supervised import objects, snapshot
from timing import real_timeouts
from waiting import wait_for

REFUSAL = "has files from before the store"
FIRST_VOLUME = "10.9.0.1:3001"
SECOND_VOLUME = "10.9.0.2:3001"
LOST_VOLUMES = f"{FIRST_VOLUME},{SECOND_VOLUME}"


def await_volumes_up(machine):
    wait_for("all volumes are up", lambda: all(volume["state"] == "up" for volume in machine.volumes()),
             every=0.1, ignoring=OSError)


def object_files(machine, name="volume"):
    """Returns the content of each object file in the directory `name` of the machine's disk."""
    top = machine / "a" / name
    return {path.relative_to(top): content for path, content in snapshot(top).items()
            if content is not None and ".larder" not in path.parts}


class Returns(FailoverTest):
    def delete_stored(self, machine, keys):
        """Deletes the objects from the store and from `self.stored`."""
        for key in keys:
            self.soon(partial(machine.request, "DELETE", key), 204)
            del self.stored[key]

    def assert_has_only_stored(self, machine):
        self.assert_serves(machine)
        self.assertIs(machine.admin("status")["restored"], False)
        listing = self.expect(machine.request("GET", "/?list"), 200)
        listed = json.loads(listing.body)["keys"]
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

        def try_to_write():
            """Uses a new key each time, because a failed attempt changes the name of the key's next file."""
            key = f"/last{next(attempts)}"
            response = first.request("PUT", key, b"last")
            return key if response.status == 201 else None

        # The third machine misses a write, and takes over when the others have died.
        attempts = itertools.count()
        last_key = wait_for("the write is acknowledged", try_to_write, every=0.1, ignoring=OSError)
        for machine in (first, second):
            machine.stop(signal.SIGKILL)
        third.run("a", "--sole-master", "--replicas", "1", "--setup-only")
        third.start("a")
        third.run_larder("verify", "--repair", "--without", LOST_VOLUMES, exit_status=ANY)

        # The others return. The index lacks the key, but an audit must not remove its files.
        for machine in (first, second):
            machine.launch("a")
        await_volumes_up(third)
        wait_for("an audit has ended",
                 lambda: "unreferenced" in third.run_larder("scrub", "--wait", exit_status=ANY).stdout,
                 every=0.1)
        for machine in (first, second):
            # The file, or its whole volume, may have been set aside.
            files = list(machine.top.glob("a/volume*/**" + file_path(last_key)))
            self.assertTrue(files, machine.host)

    @real_timeouts
    def test_machines_that_return_after_a_takeover_bring_no_object_back(self):
        first, second, third = self.start_cluster()

        # The index of the third machine, which will be the survivor, is saved for later.
        third.catch_up()
        third.stop()
        for name in ("index", "etcd"):
            shutil.copytree(third / "a" / name, third / name)
        third.start("a")
        self.await_cluster(first, second, third)
        await_volumes_up(first)

        # Two deletions reach the survivor's disk, but not its saved index.
        missed = ["/photos/0", "/photos/1"]
        self.delete_stored(first, missed)
        wait_for("the deletions have left no trace",
                 lambda: all(first.request("GET", key + "?record").status == 404 for key in missed),
                 every=0.1, ignoring=OSError)
        self.assertEqual(third.holds("a", missed), set())

        # The others continue without the survivor, which never gets the objects that they write.
        third.stop()
        known_to_survivor = dict(self.stored)
        self.assert_serves(first)
        wait_for("the volumes have seen a later change",
                 lambda: first.request("PUT", "/far/side", b"only there").status == 201,
                 every=0.1, ignoring=OSError)
        self.stored = known_to_survivor

        # The others stop, and the survivor is left with its saved index.
        for machine in (first, second):
            machine.stop()
        for name in ("index", "etcd"):
            shutil.rmtree(third / "a" / name)
            (third / name).rename(third / "a" / name)
        files_of_first = object_files(first)
        files_of_second = object_files(second)

        # After the takeover, the deleted objects stay deleted. The repair reminds the operator to repeat
        # recent revocations of access keys.
        third.run("a", "--sole-master", "--replicas", "1", "--setup-only")
        third.start("a")
        repair = third.run_larder("verify", "--repair", "--without", LOST_VOLUMES)
        self.assertIn("revocations", repair.stdout)
        self.assert_has_only_stored(third)

        # One machine is back before its disk is given up, and is there when the master next starts. Its
        # volume is set aside with all its files, and the objects that were deleted meanwhile stay deleted.
        self.delete_stored(third, ["/photos/2", "/photos/3"])
        third.stop()
        first.launch("a")
        wait_for("its volume server runs", lambda: "a" in first.parts(), ignoring=OSError)
        third.start("a")
        third.await_output("before the store went on without it")
        set_aside = wait_for("the volume is set aside", lambda: list(first.top.glob("a/volume.old-*")))
        self.assertEqual(object_files(first, set_aside[0].name), files_of_first)
        self.assert_has_only_stored(third)

        # The other machine's disk is given up. The store becomes healthy, and reuses a deleted key.
        third.run_larder("remove-volume", "--lost", SECOND_VOLUME)
        await_volumes_up(third)
        third.run_larder("repair", "--wait")
        self.assertRegex(third.run_larder("status").stdout, "^ready")
        self.stored |= self.fill(third, {"/photos/3": b"rewritten"})

        # The other machine returns after its disk was given up. Its volume is refused and left untouched.
        second.launch("a")
        second.await_output(REFUSAL)
        self.assertIn("may also have writes that the store never received", second.output())
        self.assertNotIn("larder add-volume", second.output())
        refusal = third.run_larder("add-volume", SECOND_VOLUME, exit_status=1)
        self.assertIn(REFUSAL, refusal.stderr)
        third.restart("a", "--replicas", "auto")
        third.run_larder("verify", "--repair", exit_status=ANY)
        self.assert_has_only_stored(third)
        self.assertEqual(object_files(second), files_of_second)

        # With an empty volume, that machine completes the cluster again.
        self.reuse_disk(second)
        self.await_cluster(first, second, third)
        self.assert_has_only_stored(first)

    @real_timeouts
    def test_a_machine_with_abandoned_changes_does_not_impose_them(self):
        first, second, third = self.start_cluster()

        # The third machine stops, and the second gets a snapshot. The changes after that will be abandoned.
        third.catch_up()
        third.stop()
        second.stop()
        shutil.copytree(second / "a", second / "snapshot")
        second.start("a")
        stored_at_snapshot = dict(self.stored)
        self.assert_serves(first)
        self.soon(lambda: first.request("DELETE", "/photos/0"), 204)
        self.fill(first, objects(10, "/abandoned/") | {"/photos/0": b"abandoned"})
        first.stop()
        second.stop()
        abandoned_files = object_files(first)

        # The store continues from the snapshot and the third machine.
        shutil.rmtree(second / "a")
        (second / "snapshot").rename(second / "a")
        second.launch("a")
        third.start("a")
        second.await_banner()
        self.stored = stored_at_snapshot
        self.assert_serves(third)
        self.delete_stored(third, ["/photos/0"])
        self.stored |= self.fill(third, objects(20, "/later/"))

        # The first machine returns with those changes. Its index is set aside, and its volume is refused.
        first.launch("a")
        first.await_output("this machine has changes that the store lacks")
        self.await_cluster(first, second, third)
        self.assertTrue((first / "a/index.old/CURRENT").exists())
        self.assert_has_only_stored(first)
        leader = next(machine for machine in (first, second, third)
                      if status(machine)["cluster"]["role"] == "writer")
        self.await_refusal(leader, FIRST_VOLUME)
        self.assertEqual(object_files(first), abandoned_files)
        third.run_larder("verify", "--masters")  # This fails unless all masters have the same index.

        # With an empty volume, the machine is refilled.
        self.reuse_disk(first)
        await_volumes_up(third)
        self.await_replicas(first, disks=["a"], keys=self.stored)
