"""A takeover on a machine that is still refilling keeps the keys that its disk lacks.

In a takeover, `larder server --sole-master` continues the store from one machine's index, which `larder
verify --repair` then reconciles with the disks. A key is "in doubt" if its files were not found, but the
index keeps it. It is "dropped" if the index forgets it.

Refilling copies the replicas back to a replaced disk. It begins with a sweep, a scan of the index that flags
the affected keys as "suspect". A returning volume is set aside by renaming it to volume.old-TIME.

start_cluster() starts three machines, each with the disk "a", and stores /photos/0 to /photos/4.
`self.stored` has the objects that the store must have. assert_serves() writes one more object through a
machine, and reads them all back.
"""
import json
import os
import signal

from failover import FailoverTest, status
from harness import file_path
from supervised import wipe
from timing import racing, real_timeouts
from waiting import wait_for

# The volumes of the first two machines.
LOST = ("10.9.0.1:3001", "10.9.0.2:3001")


class Refilling(FailoverTest):
    def take_over(self, machine, *options):
        machine.run("a", "--sole-master", "--replicas", "1", "--setup-only", *options)
        machine.start("a")

    def assert_in_doubt(self, machine, keys, *options):
        """Checks that a repair keeps exactly these keys as "in doubt", and that reading them gets 503."""
        repair = machine.run_larder("verify", "--repair", *options, exit_status=1)
        self.assertIn("Recover objects from an old disk", repair.stdout)
        for key in self.stored:
            if key in keys:
                self.assertIn(f"{key}: in doubt", repair.stderr)
            else:
                self.assertNotIn(f"{key}: in doubt", repair.output)
        for key in keys:
            self.expect(machine.request("GET", key), 503)

    def assert_recovers(self, machine, old):
        """Copies the missing files from the old volume's directory, as the manual says."""
        report = machine.run_larder("verify", "--missing-files", "--settle", "1ms", exit_status=1).stdout
        paths = [line for line in report.splitlines() if " " not in line]
        (machine / "missing").write_text("\n".join(paths))
        self.inside(machine, "rsync", "-aXu", "--files-from", machine / "missing", old, machine / "a/volume")

        machine.run_larder("scrub", "--wait")
        machine.run_larder("repair", "--wait")
        machine.run_larder("verify", "--missing-files", "--settle", "1ms")
        self.assert_serves(machine)

    @real_timeouts
    def test_the_keys_are_flagged_but_not_copied_yet(self):
        first, second, third = self.start_cluster()
        lacking = list(self.stored)[1:]

        def is_flagged(key):
            response = third.request("GET", key + "?record")
            return response.status == 200 and json.loads(response.body).get("suspect")

        # The third machine is to be refilled, but the others die before any file is copied.
        volume = third.parts()["a"]
        os.kill(volume, signal.SIGSTOP)  # This holds up the refill.
        try:
            for key in lacking:
                os.unlink(f"{third / 'a/volume'}{file_path(key)}")
            with racing():
                first.run_larder("add-volume", "--replace", "10.9.0.3:3001")
            wait_for("the sweep has ended",
                     lambda: all(map(is_flagged, lacking))
                     and status(third).get("sweep", {}).get("running") is False, every=0.1, ignoring=OSError)
            for machine in first, second:
                machine.stop(signal.SIGKILL)
        finally:
            os.kill(volume, signal.SIGCONT)

        third.stop()
        self.take_over(third)
        self.assert_in_doubt(third, lacking, "--without", ",".join(LOST))

        # A returning volume is set aside only if it has seen a change that the survivor missed.
        third.run_larder("remove-volume", "--lost", "--yes", LOST[1])
        first.start("a")
        wait_for("all volumes are up", lambda: all(volume["state"] == "up" for volume in third.volumes()),
                 every=0.1, ignoring=OSError)
        for old in first.top.glob("a/volume.old-*"):
            self.assert_recovers(third, old)
        self.assert_serves(third)

    @real_timeouts
    def test_the_keys_are_not_flagged_yet_and_the_others_are_given_up_first(self):
        first, second, third = self.start_cluster()
        for machine in third, first, second:
            machine.stop(signal.SIGKILL)
        wipe(third / "a/volume")

        self.take_over(third, "--replace", "a")
        wait_for("the empty volume is accepted",
                 lambda: "up" in [volume["state"] for volume in third.volumes()], every=0.1, ignoring=OSError)
        for volume in LOST:
            third.run_larder("remove-volume", "--lost", "--yes", volume)
        self.assert_in_doubt(third, self.stored)
        self.assert_recovers(third, second / "a/volume")

    @real_timeouts
    def test_a_file_has_vanished_unnoticed(self):
        first, second, third = self.start_cluster()
        key = next(iter(self.stored))
        for machine in first, second, third:
            machine.stop(signal.SIGKILL)
        os.unlink(f"{third / 'a/volume'}{file_path(key)}")

        # The repair drops the key whose only available file is gone.
        self.take_over(third)
        self.assertIn(f"{key}: dropped",
                      third.run_larder("verify", "--repair", "--without", ",".join(LOST)).stderr)
        self.expect(third.request("GET", key + "?record"), 404)  # Nothing is waiting to be erased.

        # Another machine returns with its replica, and the scrub does not remove that file.
        third.run_larder("remove-volume", "--lost", "--yes", LOST[1])
        first.start("a")
        wait_for("all volumes are up", lambda: all(volume["state"] == "up" for volume in third.volumes()),
                 every=0.1, ignoring=OSError)
        third.run_larder("scrub", "--wait")
        self.expect(third.request("GET", key), 404)
        [kept] = first.top.glob("a/volume*" + file_path(key))

        # The object can be uploaded again from the file.
        self.fill(third, {key: kept.read_bytes()})
        self.assert_serves(third)
