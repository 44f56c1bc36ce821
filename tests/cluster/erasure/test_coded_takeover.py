"""After `--sole-master`, the lost machines' disks complete the objects of which the survivor has a piece.

In a takeover, one surviving machine becomes the sole master. Each of the three machines has one fragment of
the code 2+1, and an object needs two. assert_serves() reads the objects in `self.stored`.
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
        first, _, survivor = machines = self.start_cluster()
        self.stored |= self.fill(first, {"/large": content(1)})

        def is_converted():
            first.request("REBALANCE", "/large")
            response = survivor.request("GET", "/large?record")
            return self.expect(response, 200, 503).status == 200 and "labels" in json.loads(response.body)
        wait_for("the object is converted", is_converted, every=0.1, ignoring=OSError)

        for machine in machines:
            machine.stop(signal.SIGKILL)
        for machine in machines:  # The replicas would stay for the grace period.
            fragment, = (machine / "a/volume").rglob("*of2+1")
            fragment.with_suffix("").unlink(missing_ok=True)  # A replica has the same name without a suffix.

        # The survivor takes over. With only one fragment, it cannot read the object.
        survivor.start("a", "--sole-master", "--replicas", "1")
        lost = ("10.9.0.1:3001", "10.9.0.2:3001")  # These are the volume servers of the other two machines.
        finished = survivor.run_larder("verify", "--repair", "--without", ",".join(lost), exit_status=1)
        self.assertRegex(finished.stdout, "lost objects +1 ")
        for volume in lost:
            survivor.run_larder("remove-volume", "--lost", "--yes", volume)
        self.await_sole(survivor)
        self.expect(survivor.request("GET", "/large"), 503)

        # The missing files are copied from the disk of a lost machine.
        missing = survivor.run_larder("verify", "--missing-files", "--settle", "1ms", exit_status=1).stdout
        run_command("rsync", "-aX", "--ignore-missing-args", "--files-from=-", first / "a/volume",
                    survivor / "a/volume", data=missing)
        survivor.run_larder("scrub", "--wait", "--patience", "1s", exit_status=ANY)
        self.assert_serves(survivor)
