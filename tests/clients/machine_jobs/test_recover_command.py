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
from jobs import AWAIT_FAILOVER, CONF, VERIFY, JobsTest
from simulated_machines import HOSTS, on, runbook

PAGE = "tools/manual/larder-recovery.7.md"
HEADING = "Before you erase an old disk"
LARGE_SIZE = 1500000  # `fill` stores three objects of this size. Only those get erasure coding.


class Recover(JobsTest):
    def test_the_manual_recovers_the_only_replicas_from_a_replaced_disk(self):
        output = self.run_isolated(
            self.new_store("store1", disks=2, settings=["replicas=1"]),
            on("store1", """
                fill

                # Replacing disk 2 loses objects, and the command advises a recovery.
                systemctl stop larder-server
                plug new /mnt/disk2
                expect 1 'larder recover' larder disk replace --allow-loss /mnt/disk2

                # Neither an empty mount point nor a disk in use is an old disk.
                mkdir /mnt/old
                harmless 2 'disk is mounted' larder recover /mnt/old
                harmless 2 'running store' larder recover /mnt/disk2

                # The old disk may be read-only, and the command accepts any of its three directories.
                mount -o loop,ro $TOP/store1-disk2.img /mnt/old
                says 'would copy [1-9]' larder recover --dry-run /mnt/old/
                says 'would copy [1-9]' larder recover --dry-run /mnt/old/larder
                says 'would copy [1-9]' larder recover --dry-run /mnt/old/larder/volume"""),

            runbook("store1", HEADING, DIRS="/mnt/old"),
            on("store1", f"""
                # Although root has run the command, all files belong to the service's user.
                test -z "$(find /mnt/disk?/larder/volume ! -user larder)"
                {VERIFY}""")).stdout

        procedures.assert_shown(PAGE, HEADING, output)

    def test_old_fragments_recover_objects_that_two_machines_have_lost(self):
        """All three machines have the same paths, and at most one is the leader."""
        use_erasure_coding = f"""
            echo 'erasure = 2+1' >>{CONF}

            # With `grace = 0`, the master does not delay the removal of the replicas that fragments replace.
            echo 'master-config = /etc/more.conf' >>{CONF}
            echo 'grace = 0' >/etc/more.conf"""
        await_no_large_replica = f"await '! find /mnt/*/larder/volume/?? -size {LARGE_SIZE}c | grep .'"
        delete_fragments = "find /mnt/disk?/larder/volume/?? -type f -name '*of2+1' -delete"

        self.run_isolated(
            *(self.new_machine(host, disks=2) for host in HOSTS),
            by_hand.prepare(HOSTS),
            *(on(host, use_erasure_coding) for host in HOSTS),
            by_hand.found_cluster(),

            # Each large object ends up as three fragments, of which any two suffice.
            on("store1", f"""
                {AWAIT_FAILOVER}
                fill
                larder rebalance"""),
            *(on(host, await_no_large_replica) for host in HOSTS),

            # store2 keeps a copy of its volumes, and then two machines lose their fragments.
            on("store2", """
                cp -a /mnt/disk1/larder/volume /mnt/disk1/larder/volume.old-1
                cp -a /mnt/disk2/larder/volume /mnt/disk2/larder/volume.old-1"""),
            on("store2", delete_fragments),
            on("store3", delete_fragments),

            on("store2", f"""
                says 'Recovered 3 objects.*You may erase /mnt/disk1/larder/volume.old-1, ' \\
                    larder recover /mnt/disk1 /mnt/disk2
                {VERIFY}"""))
