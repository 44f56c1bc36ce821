"""After `--sole-master`, the lost machines' disks complete the objects of which the survivor has a piece."""
import json
import signal
import subprocess

from coding import content
from failover import FailoverTest
from timing import real_timeouts


class Takeover(FailoverTest):
    def found(self, first, *options):
        return super().found(first, "--erasure", "2+1", *options)

    @real_timeouts
    def test_an_object_is_lost_until_an_old_disk_is_copied(self):
        first, _, survivor = machines = self.start_cluster()
        self.stored |= self.fill(first, {"/large": content(1)})

        def is_converted():
            first.request("REBALANCE", "/large")
            response = survivor.request("GET", "/large?record")
            return self.expect(response, 200, 503).status == 200 and "labels" in json.loads(response.body)
        survivor.until("the object is converted", is_converted)
        for machine in machines:
            machine.stop(signal.SIGKILL)
        for machine in machines:  # The replicas would stay for the grace period.
            fragment, = (machine / "a/volume").rglob("*of2+1")
            fragment.with_suffix("").unlink(missing_ok=True)

        survivor.start("a", "--sole-master", "--replicas", "1")
        lost = ("10.9.0.1:3001", "10.9.0.2:3001")
        self.assertRegex(survivor.larder("verify", "--repair", "--without", ",".join(lost), status=1),
                         "lost objects +1 ")
        for volume in lost:
            survivor.larder("remove-volume", "--lost", "--yes", volume)
        self.await_sole(survivor)
        self.expect(survivor.request("GET", "/large"), 503)

        missing = survivor.larder("verify", "--missing-files", "--settle", "1ms", status=1)
        subprocess.run(["rsync", "-aX", "--ignore-missing-args", "--files-from=-", first / "a/volume",
                        survivor / "a/volume"], input=missing, text=True, check=True)
        survivor.larder("scrub", "--wait", "--patience", "1s", status=None)
        self.assert_serves(survivor)
