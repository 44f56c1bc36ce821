"""Tests that after a takeover, the disk of a lost machine can supply the fragments that an object lacks.

In a takeover, `--sole-master` makes one surviving machine the only master. Each of the three machines has one
disk, "a", with one fragment of the code 2+1, and an object needs two fragments. assert_serves() reads the
objects in `self.stored`.
"""
import json
import signal

from coding import content
from command_runner import ANY, run_command
from failover import FailoverTest
from timing import real_timeouts
from waiting import wait_for


class Takeover(FailoverTest):
    def found_store(self, first, *options):
        """Founds the cluster with the code 2+1."""
        return super().found_store(first, "--erasure", "2+1", *options)

    @real_timeouts
    def test_an_object_is_lost_until_an_old_disk_is_copied(self):
        machines = self.start_cluster()
        first, second, survivor = machines
        self.stored |= self.fill(first, {"/large": content(1)})

        def survivor_knows_the_fragments():
            first.request("REBALANCE", "/large")  # This converts the object.
            record = self.expect(survivor.request("GET", "/large?record"), 200, 503)
            return record.status == 200 and "labels" in json.loads(record.body)
        wait_for("the object is converted", survivor_knows_the_fragments, every=0.1, ignoring=OSError)

        for machine in machines:
            machine.stop(signal.SIGKILL)

        # The test removes the replicas, which would otherwise stay for the grace period.
        for machine in machines:
            (fragment,) = (machine / "a/volume").rglob("*of2+1")
            replica = fragment.with_suffix("")
            replica.unlink(missing_ok=True)

        # The survivor takes over. With only one fragment, it cannot read the object.
        survivor.start("a", "--sole-master", "--replicas", "1")
        lost_volumes = [f"{first.host}:3001", f"{second.host}:3001"]
        finished = survivor.run_larder("verify", "--repair", "--without", ",".join(lost_volumes),
                                       exit_status=1)
        self.assertRegex(finished.stdout, "lost objects +1 ")
        for volume in lost_volumes:
            survivor.run_larder("remove-volume", "--lost", "--allow-loss", volume)
        self.await_sole(survivor)
        self.expect(survivor.request("GET", "/large"), 503)

        # The missing files are copied from the disk of a lost machine.
        missing = survivor.run_larder("verify", "--missing-files", "--settle", "1ms", exit_status=1).stdout
        run_command("rsync", "-aX", "--ignore-missing-args", "--files-from=-", first / "a/volume",
                    survivor / "a/volume", data=missing)
        survivor.run_larder("scrub", "--wait", "--patience", "1s", exit_status=ANY)
        self.assert_serves(survivor)
