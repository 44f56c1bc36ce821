"""`larder disk replace` and `larder join` on a machine whose volumes the store refuses.

Each test types the command that the journal or the status advises.

The store refuses a volume that it has given up or replaced, or that has writes which the store has lost. The
advised command renames the volume to volume.old-N, creates a new one, and recovers objects from the old one.

on(HOST, ...) runs shell commands on a simulated machine, and the test fails at the first that fails. VERIFY
checks the objects of `fill`, and runs `larder verify --deep`. The scripts use these functions (see
support/jobs.py):

    fill, intact                     store 30 objects, and check that they are unchanged
    plug IMAGE MOUNT                 mounts a disk in place of any other; a new IMAGE is an empty disk
    expect STATUS PATTERN COMMAND    checks the command's exit status and output
    says PATTERN COMMAND             expects the status 0 and this output
    harmless STATUS PATTERN COMMAND  expects this status and output, and an unchanged machine
    refuses PATTERN COMMAND          expects the status 1, this output, and an unchanged machine
    answers TEXT COMMAND             types TEXT on the command's terminal
    await COMMAND                    repeats the command until it succeeds
    killed POINT COMMAND             kills it at a call of systemctl ('before stop') or a line of output
"""
from jobs import CONF, HAS_FAILOVER, NO_JOB_IS_UNFINISHED, VERIFY, JobsTest
from simulated_machines import START, STOP, on
from timing import real_timeouts

DISK1 = "/mnt/disk1/larder"
DISK2 = "/mnt/disk2/larder"
JOURNAL = "cat $TOP/clone/$HOSTNAME-larder-server.log"
# `md5s_in NAME` prints the MD5s of the objects in this machine's volumes with that name, without their paths.
DEFINE_MD5S_IN = """md5s_in() {
    find /mnt/disk?/larder/$1 -name .larder -prune -o -type f -exec md5sum {} + | cut -d ' ' -f 1 | sort
}"""


def read_advice(source):
    """Returns a script that waits until a command's output advises `larder disk replace DIR`, and sets
    $advice to the first such advice."""
    # The advice may be wrapped over several lines, and `larder status` fails while a volume is refused.
    on_one_line = f"{{ {source} || true; }} | tr -s '\\n ' ' '"
    first_advice = f"{on_one_line} | grep -o 'larder disk replace /[a-z0-9/]*' | sed -n 1p"
    return f"until advice=$({first_advice}); do sleep 0.2; done"


class Refused(JobsTest):
    def first_machine(self):
        """Returns a script that starts and fills a store on store1, which other machines can join."""
        return self.new_store("store1", disks=1) + on("store1", """
            fill
            larder token --listen 0.0.0.0 >token""")

    def joined_machine(self, host, *dirs):
        """Returns a script in which a new machine joins the store, with one disk for each directory."""
        return (self.new_machine(host, disks=len(dirs))
                + on(host, f"ssh store1 larder token | says Done larder join {' '.join(dirs)}"))

    def given_up_machine(self):
        """Returns a script in which store2 returns with the only replicas of some objects."""
        return "".join([
            self.new_store("store1", disks=1, settings=["replicas=1", "listen=0.0.0.0"]),
            self.joined_machine("store2", DISK1, DISK2),
            on("store2", "fill"),
            on("store2", STOP),

            # The store gives up store2, and continues to accept writes.
            on("store1", """
                larder remove-volume --lost --allow-loss store2
                await 'echo short-lived | larder put later'
                larder rm later"""),
            on("store2", START)])

    def test_a_machine_that_was_given_up_returns(self):
        # Both disks log their advice, in any order. The job reports first on the disk that it is given.
        journal_of_disk1 = f"{JOURNAL} | grep 'replace {DISK1}'"
        self.run_isolated(
            self.given_up_machine(),
            on("store2", f"""
                {DEFINE_MD5S_IN}
                md5s_in volume >before

                # The journal and the status advise the same command, which needs a confirmation.
                {read_advice(journal_of_disk1)}
                grep "does not use.*'$advice'" <(larder status 2>&1)
                refuses 'refuses the volumes.*{DISK1}.*{DISK2}.*Nothing will be deleted.*--yes' $advice
                harmless 0 'will be renamed.*--dry-run' $advice --dry-run
                ssh store1 larder token | harmless 0 'will be renamed.*--dry-run' larder join --dry-run

                # The new volume needs free space beside the old one. fallocate fails after filling the disk.
                fallocate -l 512M /mnt/disk2/ballast || true
                refuses 'new volume in {DISK2} needs up to.*larder recover' $advice --yes
                rm /mnt/disk2/ballast

                # The job recovers the objects, and leaves the old files unchanged.
                says 'Recovered [0-9]+ objects.*You may erase.*Done: {DISK1} is up.*Done: {DISK2} is up' \\
                    answers y "$advice"
                md5s_in 'volume.old-*' | diff - before
                {NO_JOB_IS_UNFINISHED}
                {VERIFY}

                # While a disk has an old volume, later jobs for that disk mention `larder recover`.
                refuses 'working disk.*larder recover {DISK1}' $advice
                says 'larder recover {DISK2}.*Do not erase' larder disk remove --yes {DISK2}"""))

    def test_a_disk_that_the_store_cannot_check_is_not_called_working(self):
        block_volume = "to 192.0.2.2 dport 3001 prohibit"
        self.run_isolated(
            self.given_up_machine(),
            on("store2", f"""
                # A dry run does not start the service.
                {STOP}
                refuses 'could not check.*{DISK1}.*is stopped' larder disk replace --dry-run {DISK1}

                # The master is stopped too.
                ssh store1 {STOP}
                refuses '{DISK1} is readable.*store has not said' larder disk replace --dry-run {DISK1}
                ssh store1 {START}

                # The master cannot reach the first volume server. No job may plan without that disk.
                ssh store1 ip rule add {block_volume}
                {START}
                for disk in {DISK1} {DISK2}; do
                    refuses 'could not check.*{DISK1}.*no response from store2:3001' \\
                        larder disk replace --yes $disk
                done

                # The job continues if the fault ends while it waits.
                unblock_while_waiting() {{
                    "$@" 2>&1 | while read -r line; do
                        echo "$line"
                        [[ $line != Waiting* ]] || ssh store1 ip rule del {block_volume} </dev/null
                    done
                }}
                harmless 0 'Waiting.*refuses the volumes.*{DISK1}.*will be renamed' \\
                    unblock_while_waiting larder disk replace --dry-run {DISK1}"""))

    def test_a_disk_that_is_left_out_does_not_block_the_other_disk(self):
        self.run_isolated(
            self.given_up_machine(),
            on("store2", f"""
                {STOP}
                echo 'without = {DISK2}' >>{CONF}
                {START}

                harmless 0 'refuses the volume in:.*{DISK1}.*will be renamed' \\
                    larder disk replace --dry-run {DISK1}"""))

    def kill_and_finish(self, command):
        """Kills the command at several points, and checks that a last run finishes the job."""
        self.run_isolated(
            self.given_up_machine(),
            on("store2", f"""
                {DEFINE_MD5S_IN}
                md5s_in volume >before
                ssh store1 larder token >token

                # The second run finds the volumes renamed, as after a kill just before the setup.
                killed 'after stop' {command}
                mv {DISK1}/volume {DISK1}/volume.old-1
                mv {DISK2}/volume {DISK2}/volume.old-1
                killed 'before start' {command}
                killed 'Searching the old disk' {command}

                # A run that cannot read an old volume must leave the job unfinished.
                chmod 0 {DISK2}/volume.old-1
                expect 1 "Permission denied.*'larder recover' did not finish.*Keep the dir" {command}
                chmod 750 {DISK2}/volume.old-1

                # The last run recovers the objects, and leaves the old files unchanged.
                says 'You may erase.*Done: {DISK1} is up.*Done: {DISK2} is up' {command}
                md5s_in 'volume.old-*' | diff - before
                {NO_JOB_IS_UNFINISHED}
                {VERIFY}"""))

    def test_a_killed_replacement_is_finished(self):
        self.kill_and_finish(f"larder disk replace --yes {DISK1}")

    def test_a_killed_join_is_finished(self):
        self.kill_and_finish("larder join --yes --token token")

    def test_the_only_disk_is_put_back_after_its_replacement(self):
        self.run_isolated(
            self.first_machine(),
            self.new_machine("store2", disks=1),
            on("store2", f"""
                # This machine keeps its secrets on its disk, as machines did that joined with release 1.7.0.
                echo 'secrets-dir =' >>{CONF}
                ssh store1 larder token | says Done larder join {DISK1}
                sed -i /^secrets-dir/d {CONF}
                larder repair --wait

                # A new disk replaces the only disk of store2.
                {STOP}
                plug new /mnt/disk1
                says "old disk also has the store's secrets.*larder secrets replace" \\
                    larder disk replace {DISK1}

                # The old disk is put back, and the store refuses it.
                {STOP}
                plug store2-disk1 /mnt/disk1
                {START}
                {read_advice(JOURNAL)}
                ssh store1 larder token | refuses 'has replaced this disk.*--yes' larder join

                # The advised command gives up the new disk, and uses the old disk again.
                says 'has replaced it will be given up.*You may erase.*Done' answers y "$advice"
                {VERIFY}"""))

    @real_timeouts
    def test_writes_that_the_others_have_lost_to_a_snapshot_are_recovered(self):
        self.run_isolated(
            self.first_machine(),
            self.joined_machine("store2", DISK1),
            self.joined_machine("store3", DISK1),
            on("store3", "larder repair --wait"),
            on("store3", STOP),

            # store2 takes a snapshot. Then only store1 and store2 get a write.
            on("store2", f"""
                {STOP}
                cp -a {DISK1} /mnt/disk1/snapshot
                {START}"""),
            on("store1", "await 'echo abandoned | larder put abandoned'"),
            on("store1", STOP),

            # store2 returns to the snapshot. It starts together with store3, and both continue without that
            # write.
            on("store2", f"""
                {STOP}
                rm -r {DISK1}
                mv /mnt/disk1/snapshot {DISK1}
                ssh store3 {START} &
                {START}
                wait $!
                for i in {{1..20}}; do await "echo $i | larder put later/$i"; done"""),

            # store1 returns, and its advice leads to the abandoned write.
            on("store1", f"""
                {START}
                {read_advice("larder status 2>&1")}
                says 'never received.*unknown +/abandoned.*'{HAS_FAILOVER} answers y "$advice" | tee said
                grep "use 'larder recover {DISK1}'" said
                says 'You may erase' larder recover --unknown abandoned {DISK1}
                says '^abandoned$' larder get abandoned -
                {VERIFY}"""))
