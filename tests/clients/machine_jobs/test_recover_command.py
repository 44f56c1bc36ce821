"""`larder recover` with the package's service, on one machine with replicas and on three with erasure coding.

`larder recover` copies objects that the store lacks from an old disk. runbook() runs the commands of a
section of the manual.

on(HOST, ...) runs shell commands on a simulated machine, and the test fails at the first that fails. VERIFY
checks the objects of `fill`, and runs `larder verify --deep`. The scripts use these functions (see
support/jobs.py):

    fill, intact                     store 30 objects, and check that they are unchanged
    plug IMAGE MOUNT                 mounts a disk in place of any other; a new IMAGE is an empty disk
    expect STATUS PATTERN COMMAND    checks the command's exit status and output
    says PATTERN COMMAND             expects the status 0 and this output
    harmless STATUS PATTERN COMMAND  expects this status and output, and an unchanged machine
    await COMMAND                    repeats the command until it succeeds
"""
import by_hand
import procedures
from jobs import VERIFY, JobsTest
from simulated_machines import HOSTS, on, runbook

PAGE, HEADING = "tools/manual/larder-recovery.7.md", "Before you erase an old disk"


class Recover(JobsTest):
    def test_one_machine(self):
        """The manual's commands recover the only replicas from a disk that has been replaced."""
        said = self.run_isolated(
            self.new_store("store1", disks=2, settings=["replicas=1"]),
            on("store1", """
                fill
                systemctl stop larder-server
                plug new /mnt/disk2
                expect 1 'larder recover' larder disk replace --allow-loss /mnt/disk2
                mkdir /mnt/old
                harmless 2 'disk is mounted' larder recover /mnt/old
                harmless 2 'running store' larder recover /mnt/disk2
                mount -o loop,ro $TOP/store1-disk2.img /mnt/old
                for dir in /mnt/old/{,larder,larder/volume}; do
                    says 'would copy [1-9]' larder recover --dry-run $dir
                done"""),
            runbook("store1", HEADING, DIRS="/mnt/old"),
            on("store1", f"""
                test -z "$(find /mnt/disk?/larder/volume ! -user larder)"
                {VERIFY}""")).stdout
        procedures.assert_shown(PAGE, HEADING, said)

    def test_three_machines(self):
        """Two machines lose their fragments. All three have the same paths, and at most one is the leader."""
        fragments = "find /mnt/disk?/larder/volume/?? -type f -name '*of2+1'"
        self.run_isolated(
            *(self.new_machine(host, disks=2) for host in HOSTS),
            by_hand.prepare(HOSTS),
            # With `grace = 0`, the master does not delay the removal of the replicas that fragments replace.
            *(on(host, "printf 'erasure = 2+1\\nmaster-config = /etc/m\\n' >>/etc/larder/server.conf; "
                       "echo 'grace = 0' >/etc/m") for host in HOSTS),
            by_hand.found_cluster(),
            on("store1", "await larder status '| grep any.one.machine.fails'; fill; larder rebalance"),

            # Wait until the three large objects, of 1500000 bytes each, have only fragments.
            *(on(host, "await '! find /mnt/*/larder/volume/?? -size 1500000c | grep .'") for host in HOSTS),

            # store2 keeps a copy of its volumes, and then two machines lose their fragments.
            on("store2", "for n in 1 2; do cp -a /mnt/disk$n/larder/volume{,.old-1}; done"),
            *(on(host, fragments + " -delete") for host in HOSTS[1:]),
            on("store2", "says 'Recovered 3 objects.*You may erase /mnt/disk1/larder/volume.old-1, ' "
                         f"larder recover /mnt/disk1 /mnt/disk2; {VERIFY}"))
