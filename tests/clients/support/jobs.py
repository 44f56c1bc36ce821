"""The base of the tests of `larder disk`, `larder token` and `larder join`. Their scripts use jobs.sh."""
import os
import pathlib

from simulated_machines import SimulatedMachinesTest, on
from timing import wants_real_timeouts

CONF = "/etc/larder/server.conf"
FAILOVER = "'Availability: the store stays available if any one machine fails'"
KEEP = "Do not erase an old disk yet"
VERIFY = "intact; says 'all is well' larder verify --deep"


class JobsTest(SimulatedMachinesTest):
    SCRIPT_SECONDS = 600

    def setUp(self):
        super().setUp()
        self.boots = 0
        with open(self.home / "machines.sh", "a") as functions:
            functions.write(pathlib.Path(__file__).with_name("jobs.sh").read_text())

    def installed(self, host, disks, number=None):
        """Returns a script that boots an empty machine with the package, and mounts /mnt/disk1 and so on.

        Its master tolerates slow volumes, which would fail a script's own `larder repair` or `larder verify`.
        A test that unplugs a machine, or pauses a volume, therefore needs @real_timeouts.
        """
        self.boots += 1
        plugs = "".join(f"; plug boot{self.boots}-{i} /mnt/disk{i}" for i in range(1, disks + 1))
        timeout = "" if wants_real_timeouts() else f"; echo 'voltimeout = 60s' >>{CONF}"
        return f"boot {number or host[-1]} {host}\n" + on(host, "apt install larder_.deb" + timeout + plugs)

    def alone(self, host, disks, *lines):
        """Returns a script that starts a store on a new machine, with further lines in server.conf."""
        dirs = [f"/mnt/disk{i}/larder" for i in range(1, disks + 1)]
        return self.installed(host, disks) + on(host, f"""
            install -d -o larder {' '.join(dirs)}
            sed -i 's|^dir = .*|dir = {','.join(dirs)}|' {CONF}
            for line in {' '.join(lines)}; do echo $line >>{CONF}; done
            systemctl start larder-server""")

    def check(self, *scripts):
        said = self.apart("".join(scripts))
        if os.environ.get("CLUSTER_VERBOSE"):
            print(said)
