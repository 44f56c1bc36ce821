"""The changes that a takeover has abandoned stay abandoned, also in a later rebuild of the index.

One of three machines fails. The other two accept changes, and fail before their disks have saved how far the
index had come, so those disks look as if nothing had happened. The first machine then takes over.

Each machine has the directory "a". `self.stored` has the objects that must exist, at first /photos/0 to
/photos/4. assert_serves() adds one through a machine, and reads them all.
"""
import json
import shutil
import signal
from functools import partial

from command_runner import ANY
from failover import FailoverTest, status
from harness import file_path
from timing import real_timeouts
from waiting import wait_for

ABANDONED = b"abandoned"


def is_checking(machine):
    return any(volume.get("unverified") for volume in machine.volumes())


def set_aside(machine, key):
    """Returns the key's files that the machine's disk has set aside."""
    return list(machine.top.glob("a/volume/.larder/set-aside/*" + file_path(key)))


@real_timeouts
class AbandonedChanges(FailoverTest):
    def setUp(self):
        super().setUp()
        self.machines = self.start_cluster()

        # The survivor is a follower, so that no new leader's claim changes the other disks.
        self.survivor = next(machine for machine in self.machines
                             if status(machine)["cluster"]["role"] == "follower")
        self.lost = [machine for machine in self.machines if machine is not self.survivor]

    def change(self, machine, method, key, body=None):
        self.soon(partial(machine.request, method, key, body), 201, 204)

    def abandon_changes(self):
        """Makes the changes that only the lost machines receive, and kills those machines."""
        owner_files = [machine / "a/volume/.larder/owner" for machine in self.lost]
        saved_positions = [file.read_bytes() for file in owner_files]
        self.survivor.stop()

        writer = self.lost[0]
        for key in "/photos/0", "/photos/1", "/created-twice", "/never-seen":
            self.change(writer, "PUT", key, ABANDONED)
        self.change(writer, "DELETE", "/photos/2")
        self.change(writer, "UNLINK", "/photos/3")

        # However long that took, the disks end with the position that they had saved before.
        for machine in self.lost:
            machine.stop(signal.SIGKILL)
        for file, position in zip(owner_files, saved_positions, strict=True):
            file.write_bytes(position)

    def take_over(self):
        """Continues on the survivor, which deletes one of the abandoned keys, and creates another."""
        survivor = self.survivor
        (survivor / "a/min-replicas").write_text("1\n")
        survivor.run("a", "--setup-only", "--sole-master")
        survivor.start("a")
        skipped = ",".join(f"{machine.host}:3001" for machine in self.lost)
        survivor.run_larder("verify", "--repair", "--without", skipped)

        self.change(survivor, "DELETE", "/photos/1")
        del self.stored["/photos/1"]
        self.stored |= self.fill(survivor, {"/created-twice": b"acknowledged later"})
        survivor.catch_up()

    def lose_every_index(self):
        for machine in self.machines:
            if machine.running():
                machine.stop()
            shutil.rmtree(machine / "a/index")

    def start_lost_machines_without_quorum(self):
        for machine in self.lost:
            machine.launch("a")
            wait_for("the master runs", lambda machine=machine: "master" in machine.parts(), ignoring=OSError)

    def assert_has_only_stored(self):
        self.assert_serves(self.survivor)
        listing = self.expect(self.survivor.request("GET", "/?list"), 200)
        self.assertEqual(sorted(json.loads(listing.body)["keys"]), sorted(self.stored))

    def await_checked(self):
        self.await_cluster(*self.machines)
        wait_for("the returned volumes are checked", lambda: not is_checking(self.survivor),
                 ignoring=OSError, every=0.1)

    def test_returned_disks_are_cleaned_without_being_asked(self):
        self.abandon_changes()
        self.take_over()
        for machine in self.lost:
            machine.start("a")
        self.await_checked()

        # The disks stay in use, and keep what the index contradicts in a separate directory.
        for machine in self.lost:
            self.assertEqual(list(machine.top.glob("a/volume.old-*")), [])
            [kept] = set_aside(machine, "/never-seen")
            self.assertEqual(kept.read_bytes(), ABANDONED)

        # A rebuild changes nothing that clients have been reading.
        self.lose_every_index()
        self.start_lost_machines_without_quorum()
        self.assertIn("Rebuilding the index", self.survivor.start("a", "--sole-master"))
        for machine in self.lost:
            machine.await_banner()
        self.await_cluster(*self.machines)
        self.assert_has_only_stored()

        # An abandoned upload returns if the operator asks for it.
        returned = self.lost[0]
        returned.run_larder("recover", "--unknown", "/never-seen", returned / "a/volume/.larder/set-aside",
                            exit_status=ANY)
        self.stored["/never-seen"] = ABANDONED
        self.assert_has_only_stored()

    def test_a_rebuild_does_not_trust_disks_that_were_never_checked(self):
        self.abandon_changes()
        self.take_over()

        # The index is lost before the machines return.
        self.lose_every_index()
        self.start_lost_machines_without_quorum()
        self.survivor.run_larder("rebuild", "--yes", "--allow-loss")
        self.assertIn("Rebuilding the index", self.survivor.start("a"))
        self.assert_has_only_stored()

        # The new index has the disks checked, after which they agree with it.
        for machine in self.lost:
            machine.await_banner()
        self.await_checked()
        self.survivor.run_larder("repair", "--wait")
        self.survivor.run_larder("verify")
        self.assert_has_only_stored()

    def test_a_backup_from_before_the_takeover_does_not_trust_them_either(self):
        backup = self.survivor.root / "index.backup"
        self.survivor.run_larder("backup", backup)
        self.abandon_changes()
        self.take_over()

        self.lose_every_index()
        self.start_lost_machines_without_quorum()
        self.survivor.run_larder("restore", "--yes", "--allow-loss", backup)
        self.survivor.start("a")
        repair = self.survivor.run_larder("verify", "--repair", exit_status=1)
        self.assertIn("/never-seen: left out", repair.stderr)
        self.assert_has_only_stored()

        # The restored index has learned that the disks need a check.
        wait_for("the abandoned upload is set aside", partial(set_aside, self.lost[0], "/never-seen"),
                 every=0.1)
