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

FIRST_VOLUME = "10.9.0.1:3001"
SECOND_VOLUME = "10.9.0.2:3001"
THIRD_VOLUME = "10.9.0.3:3001"
LOST_VOLUMES = f"{FIRST_VOLUME},{SECOND_VOLUME}"


def remove_replica(machine, key):
    os.unlink(f"{machine / 'a/volume'}{file_path(key)}")


def files_set_aside(machine, key):
    """Returns the key's files that were set aside, either alone or with their whole volume."""
    folders = "a/volume/.larder/set-aside/*", "a/volume.old-*"
    return [file for folder in folders for file in machine.top.glob(folder + file_path(key))]


def volume_states(machine):
    return [volume["state"] for volume in machine.volumes()]


def await_volumes_up(machine):
    wait_for("all volumes are up", lambda: set(volume_states(machine)) == {"up"}, every=0.1, ignoring=OSError)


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

    def assert_recovers(self, machine, *, old_volume):
        """Copies the missing files from the old volume's directory, as the manual says."""
        report = machine.run_larder("verify", "--missing-files", "--settle", "1ms", exit_status=1).stdout
        paths = [line for line in report.splitlines() if " " not in line]  # A path has no space.
        path_list = machine / "missing"
        path_list.write_text("\n".join(paths))
        self.inside(machine, "rsync", "-aXu", "--files-from", path_list, old_volume, machine / "a/volume")

        machine.run_larder("scrub", "--wait")
        machine.run_larder("repair", "--wait")
        machine.run_larder("verify", "--missing-files", "--settle", "1ms", exit_status=0)
        self.assert_serves(machine)

    @real_timeouts
    def test_the_keys_are_flagged_but_not_copied_yet(self):
        first, second, third = self.start_cluster()
        lacking = ["/photos/1", "/photos/2", "/photos/3", "/photos/4"]

        def is_flagged(key):
            response = third.request("GET", key + "?record")
            return response.status == 200 and json.loads(response.body).get("suspect")

        def sweep_has_ended():
            return all(map(is_flagged, lacking)) and status(third).get("sweep", {}).get("running") is False

        # The third machine is to be refilled, but the others die before any file is copied.
        volume_server = third.parts()["a"]
        os.kill(volume_server, signal.SIGSTOP)  # This holds up the refill.
        try:
            for key in lacking:
                remove_replica(third, key)
            with racing():  # The harness must not wait for the refill.
                first.run_larder("add-volume", "--replace", THIRD_VOLUME)
            wait_for("the sweep has ended", sweep_has_ended, every=0.1, ignoring=OSError)
            for machine in first, second:
                machine.stop(signal.SIGKILL)
        finally:
            os.kill(volume_server, signal.SIGCONT)

        # It takes over, and keeps the keys that it lacks.
        third.stop()
        self.take_over(third)
        self.assert_in_doubt(third, lacking, "--without", LOST_VOLUMES)

        # The first machine returns. Its volume is set aside only if it has seen a change that the survivor
        # missed, and its files must then be copied by hand. Either way, no object is lost.
        third.run_larder("remove-volume", "--lost", "--allow-loss", SECOND_VOLUME)
        first.start("a")
        await_volumes_up(third)
        for set_aside in first.top.glob("a/volume.old-*"):
            self.assert_recovers(third, old_volume=set_aside)
        self.assert_serves(third)

    @real_timeouts
    def test_a_takeover_with_an_empty_volume_keeps_all_keys_although_the_others_are_given_up(self):
        first, second, third = self.start_cluster()
        for machine in third, first, second:
            machine.stop(signal.SIGKILL)
        wipe(third / "a/volume")

        # The other volumes are given up before the repair, and no key was flagged before the takeover.
        self.take_over(third, "--replace", "a")
        wait_for("the empty volume is accepted", lambda: "up" in volume_states(third),
                 every=0.1, ignoring=OSError)
        third.run_larder("remove-volume", "--lost", "--allow-loss", FIRST_VOLUME)
        third.run_larder("remove-volume", "--lost", "--allow-loss", SECOND_VOLUME)

        self.assert_in_doubt(third, keys=self.stored)
        self.assert_recovers(third, old_volume=second / "a/volume")

    @real_timeouts
    def test_a_key_whose_file_has_vanished_is_dropped_but_its_other_replica_is_kept(self):
        first, second, third = self.start_cluster()
        key = "/photos/0"
        for machine in first, second, third:
            machine.stop(signal.SIGKILL)
        remove_replica(third, key)

        # The repair drops the key whose only available file is gone.
        self.take_over(third)
        repair = third.run_larder("verify", "--repair", "--without", LOST_VOLUMES)
        self.assertIn(f"{key}: dropped", repair.stderr)
        self.expect(third.request("GET", key + "?record"), 404)  # Nothing is waiting to be erased.

        # Another machine returns, and its replica is set aside. The scrub does not remove that file.
        third.run_larder("remove-volume", "--lost", "--allow-loss", SECOND_VOLUME)
        first.start("a")
        await_volumes_up(third)
        [kept] = wait_for("the replica is set aside", lambda: files_set_aside(first, key), every=0.1)
        third.run_larder("scrub", "--wait")
        self.expect(third.request("GET", key), 404)

        # The object can be uploaded again from the file.
        self.fill(third, {key: kept.read_bytes()})
        self.assert_serves(third)
