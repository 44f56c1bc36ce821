"""The base of the tests of commands that change a machine, such as `larder disk` and `larder join`.

A test is a series of shell scripts, each for one simulated machine. It fails at the first command that fails.
The scripts use the functions of jobs.sh, above all these:

    fill, intact                      store 30 objects, and check that they are unchanged
    plug IMAGE MOUNT                  mounts a disk, which is empty if the name IMAGE is new
    expect STATUS PATTERN COMMAND...  checks the command's exit status and output
    says PATTERN COMMAND...           expects the status 0
    refuses PATTERN COMMAND...        expects the status 1, and that the machine is unchanged
    raced SCRIPT COMMAND...           runs a script just before the command restarts the service
    killed POINT COMMAND...           kills the command at a point such as 'before stop'
"""
import collections
import pathlib

from simulated_machines import SimulatedMachinesTest, on
from timing import wants_real_timeouts

CONF = "/etc/larder/server.conf"
NO_JOB_IS_UNFINISHED = "test ! -e /etc/larder/unfinished-jobs"
HAS_FAILOVER = "'Availability: the store stays available if any one machine fails'"
AWAIT_FAILOVER = "await 'larder status | grep \"any one machine fails\"'"
KEEP_OLD_DISK = "Do not erase an old disk yet"
VERIFY = "intact; says 'all is well' larder verify --deep"


class JobsTest(SimulatedMachinesTest):
    def setUp(self):
        super().setUp()
        self.boots = collections.Counter()
        with open(self.home / "machines.sh", "a") as functions:
            functions.write(pathlib.Path(__file__).with_name("jobs.sh").read_text())

    def new_machine(self, host, disks, number=None):
        """Returns a script that boots an empty machine with the package, and mounts /mnt/disk1 and so on.

        The images of the disks have names such as store1-disk2.
        The master tolerates slow volumes, which would fail a script's own `larder repair` or `larder verify`.
        A test that unplugs a machine, or pauses a volume, therefore needs @real_timeouts.
        """
        self.boots[host] += 1
        owner = host if self.boots[host] == 1 else f"{host}-boot{self.boots[host]}"
        plugs = "".join(f"; plug {owner}-disk{i} /mnt/disk{i}" for i in range(1, disks + 1))
        timeout = "" if wants_real_timeouts() else f"; echo 'voltimeout = 60s' >>{CONF}"
        return f"boot {number or host[-1]} {host}\n" + on(host, "apt install larder_.deb" + timeout + plugs)

    def new_store(self, host, disks, settings=()):
        """Returns a script that starts a store on a new machine, with further settings in server.conf."""
        dirs = [f"/mnt/disk{i}/larder" for i in range(1, disks + 1)]
        return self.new_machine(host, disks=disks) + on(host, f"""
            install -d -o larder {' '.join(dirs)}
            sed -i 's|^dir = .*|dir = {','.join(dirs)}|' {CONF}
            for line in {' '.join(settings)}; do echo $line >>{CONF}; done
            systemctl start larder-server""")
