"""A takeover on a machine that is still refilling keeps the keys that its disk lacks."""
import json
import os
import signal

from failover import FailoverTest, status
from harness import file_path
from supervised import wipe
from timing import racing, real_timeouts

LOST = ("10.9.0.1:3001", "10.9.0.2:3001")


class Refilling(FailoverTest):
    def take_over(self, machine, *options):
        machine.run("a", "--sole-master", "--replicas", "1", "--setup-only", *options)
        machine.start("a")

    def assert_in_doubt(self, machine, keys, *options):
        said = machine.larder("verify", "--repair", *options, status=1)
        self.assertIn("Recover objects from an old disk", said)
        for key in self.stored:
            self.assertEqual(f"{key}: in doubt" in said, key in keys, said)
        for key in keys:
            self.expect(machine.request("GET", key), 503)

    def assert_recovers(self, machine, old):
        said = machine.larder("verify", "--missing-files", "--settle", "1ms", status=1)
        (machine / "missing").write_text("\n".join(line for line in said.splitlines() if " " not in line))
        self.inside(machine, "rsync", "-aXu", "--files-from", machine / "missing", old, machine / "a/volume")
        machine.larder("scrub", "--wait")
        machine.larder("repair", "--wait")
        machine.larder("verify", "--missing-files", "--settle", "1ms")
        self.assert_serves(machine)

    @real_timeouts
    def test_the_keys_are_flagged_but_not_copied_yet(self):
        first, second, third = self.start_cluster()
        lacking = list(self.stored)[1:]

        def is_flagged(key):
            response = third.request("GET", key + "?record")
            return response.status == 200 and json.loads(response.body).get("suspect")

        volume = third.parts()["a"]
        os.kill(volume, signal.SIGSTOP)  # This holds up the refill.
        try:
            for key in lacking:
                os.unlink(f"{third / 'a/volume'}{file_path(key)}")
            with racing():
                first.larder("add-volume", "--replace", "10.9.0.3:3001")
            third.until("the sweep has ended", lambda: all(map(is_flagged, lacking))
                        and status(third).get("sweep", {}).get("running") is False)
            for machine in first, second:
                machine.stop(signal.SIGKILL)
        finally:
            os.kill(volume, signal.SIGCONT)
        third.stop()
        self.take_over(third)
        self.assert_in_doubt(third, lacking, "--without", ",".join(LOST))

        # A returning volume is set aside only if it has seen a change that the survivor missed.
        third.larder("remove-volume", "--lost", "--yes", LOST[1])
        first.start("a")
        third.until("all volumes are up", lambda: all(v["state"] == "up" for v in third.volumes()))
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
        third.until("the empty volume is accepted", lambda: "up" in [v["state"] for v in third.volumes()])
        for volume in LOST:
            third.larder("remove-volume", "--lost", "--yes", volume)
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
        self.assertIn(f"{key}: dropped", third.larder("verify", "--repair", "--without", ",".join(LOST)))
        self.expect(third.request("GET", key + "?record"), 404)  # Nothing is waiting to be erased.

        # Another machine returns with its replica, and the scrub does not remove that file.
        third.larder("remove-volume", "--lost", "--yes", LOST[1])
        first.start("a")
        third.until("all volumes are up", lambda: all(v["state"] == "up" for v in third.volumes()))
        third.larder("scrub", "--wait")
        self.expect(third.request("GET", key), 404)
        [kept] = first.top.glob("a/volume*" + file_path(key))

        # The object can be uploaded again from the file.
        self.fill(third, {key: kept.read_bytes()})
        self.assert_serves(third)
