"""`larder take-over` on the package's service, and the commands that larder advises around it.

If two of three machines are lost, the survivor has no quorum. A *takeover* makes it the sole master, so that
the store accepts writes again.

on(HOST, ...) runs shell commands on a simulated machine, and the test fails at the first that fails. VERIFY
checks the objects of `fill`, and runs `larder verify --deep`. The scripts use these functions (see
support/jobs.py):

    fill, intact                     store 30 objects, and check that they are unchanged
    expect STATUS PATTERN COMMAND    checks the command's exit status and output
    says PATTERN COMMAND             expects the status 0 and this output
    harmless STATUS PATTERN COMMAND  expects this status and output, and an unchanged machine
    refuses PATTERN COMMAND          expects the status 1, this output, and an unchanged machine
    answers TEXT COMMAND             types TEXT on the command's terminal
    await COMMAND                    repeats the command until it succeeds
    killed POINT COMMAND             kills it at a call of systemctl ('before stop') or a line of output
    set_up_copy, run_night           set up a nightly offsite copy, and check that it still works
"""
from jobs import AWAIT_FAILOVER, CONF, HAS_FAILOVER, NO_JOB_IS_UNFINISHED, VERIFY, JobsTest
from simulated_machines import HOSTS, START, STOP, on, runbook
from timing import real_timeouts

DONE = "'Done: the store accepts writes'"
WRITE_AN_OBJECT = "echo $RANDOM | larder put written-$RANDOM"
# The scripts also use these functions.
FUNCTIONS = """
# Prints the status, and succeeds even if the store has a problem.
status() { larder status 2>&1 || true; }

# await_status PATTERN waits until a line of the status matches.
await_status() { await "status | grep -E '$1'"; }

# status_lacks TEXT fails if the status has this text.
status_lacks() { [[ $(status) != *"$1"* ]]; }

# advice VERB prints the first command 'larder VERB ...' that the status quotes.
advice() { status | grep -o "'larder $1[^']*'" | head -n 1 | tr -d "'"; }

# cut_off HOST... drops this machine's packets to those machines, and heal HOST... undoes that.
# storeN has the address 192.0.2.N.
cut_off() { for host; do ip route add blackhole 192.0.2.${host#store}; done; }
heal() { for host; do ip route del blackhole 192.0.2.${host#store}; done; }
"""


@real_timeouts
class TakeOver(JobsTest):
    def setUp(self):
        super().setUp()
        with open(self.home / "machines.sh", "a") as functions:
            functions.write(FUNCTIONS)

    def filled_store(self, hosts=HOSTS):
        """Returns a script that sets up machines with one disk each as the manual does, and fills them."""
        script = self.new_machine("store1", disks=1)
        script += on("store1", "larder init /mnt/disk1/larder")
        for host in hosts[1:]:
            script += self.new_machine(host, disks=1)
            script += on(host, "ssh store1 larder token | larder join /mnt/disk1/larder")
        return script + on("store1", f"""
            {AWAIT_FAILOVER}
            fill
            larder repair --wait""")

    def test_two_machines_are_lost_and_return(self):
        self.run_isolated(
            self.filled_store(),
            on("store1", f"""
                set_up_copy
                refuses 'no takeover is needed' larder take-over --yes
                ssh store2 {STOP}
                ssh store3 {STOP}

                # The status advises starting the machines, or a takeover.
                await_status 'larder take-over'  # A leader needs a moment to notice that it has no quorum.
                await_status 'no quorum'
                await_status 'systemctl start larder-server'
                status_lacks --down-after
                [ "$(advice take-over)" = 'larder take-over' ]

                # Without a quorum, neither a read nor giving up a machine works.
                expect 1 'could not look up s3://docs/x: ' larder get s3://docs/x
                expect 1 'larder take-over' larder remove-volume --lost --yes store2

                # The takeover explains itself, and needs a confirmation.
                harmless 0 'store2:3001.*store3:3001.*start it instead.*need only 1' \\
                    larder take-over --dry-run
                refuses 'add --yes' larder take-over
                refuses 'nothing was changed' answers n 'larder take-over'

                # After the takeover, the store accepts writes, even after a restart.
                says {DONE}.*revocations.*'secrets replace' answers y 'larder take-over'
                grep 'The index is reconciled' /var/lib/larder/take-over.log
                intact
                {WRITE_AN_OBJECT}

                systemctl restart larder-server
                {WRITE_AN_OBJECT}
                status_lacks read-only
                run_night

                # The other machines return, and the takeover ends once their disks have been checked.
                ssh store2 {START}
                ssh store3 {START}
                {AWAIT_FAILOVER}
                await 'status_lacks takeover'
                larder status --json | grep '"min_replicas":2'
                says 'with 3 replicas' larder status
                {VERIFY}
                run_night"""))

    def test_a_killed_takeover_is_finished_by_the_next(self):
        self.run_isolated(
            self.filled_store(),
            on("store1", f"""
                ssh store2 {STOP}
                ssh store3 {STOP}

                # The takeover must work even if root's umask hides new files from the service's user.
                umask 077
                for point in 'before restart' 'after restart'; do
                    killed "$point" larder take-over --yes
                done

                # The status does not advise starting the other machines. Like the other commands, it warns
                # against a machine that was restored from a snapshot.
                await_status 'takeover is unfinished'
                await_status '^store2:3001 +down +- '
                status_lacks Start
                await_status 'start no machine that was restored from a snapshot'
                says 'do not start a machine that was restored' larder take-over --dry-run
                expect 2 'restored from a snapshot' larder verify --repair

                # The advised command finishes the takeover, and may then be repeated.
                says {DONE} $(advice take-over) --yes
                says 'already has.*'{DONE} larder take-over
                intact
                {WRITE_AN_OBJECT}"""))

    def test_a_takeover_by_hand_is_finished(self):
        self.run_isolated(
            self.filled_store(),
            on("store1", f"""
                # Only store2 runs, so store1 refers the user to that machine.
                ssh store3 {STOP}
                {STOP}
                await_status 'no quorum'
                await_status 'comes from the master at store2:3000'
                refuses 'systemctl start.*take over on store2 instead' larder take-over --yes

                # The steps by hand make store1 the sole master, but a write still needs two replicas.
                ssh store2 {STOP}
                runuser -u larder -- larder server --setup-only --sole-master --config {CONF}
                {START}
                await larder verify --repair --without store2,store3 --scratch /mnt/disk1/larder
                await_status 'a write needs 2'

                # The command does the rest.
                says 'need only 1'.*{DONE} larder take-over --yes
                intact
                {WRITE_AN_OBJECT}"""))

    def test_a_takeover_cannot_help_a_store_without_failover(self):
        self.run_isolated(
            self.filled_store(),
            # This restarts store2. store1 is sure to keep the sole master only if it stays up.
            on("store2", "larder config set --yes failover off"),
            on("store1", f"""
                says 'already has' larder take-over

                # store1 already has the sole master, and lacks only volumes.
                ssh store2 {STOP}
                ssh store3 {STOP}
                await_status 'a write needs 2'
                expect 1 'takeover cannot help' larder take-over --yes"""))

    def test_the_writes_of_the_other_side_of_a_partition_can_be_recovered(self):
        """The large objects are erasure-coded, so they too need the files that were set aside."""
        self.run_isolated(
            self.filled_store(),
            on("store1", f"""
                larder config set --yes erasure 2+1
                {AWAIT_FAILOVER}
                await larder rebalance"""),

            # Both sides drop their packets. Otherwise an open connection could still deliver the next write
            # to store1's volume.
            on("store1", "cut_off store2 store3"),
            on("store2", "cut_off store1"),
            on("store3", "cut_off store1"),

            # The majority accepts a write, and store1 takes over without it.
            on("store2", "await 'echo apart | larder put apart'"),
            on("store1", f"""
                says 'cut.off.*too few fragments' larder take-over --yes
                {WRITE_AN_OBJECT}

                # After the partition, store2 follows store1, and sets its own files aside.
                ssh store2 heal store1
                ssh store3 heal store1
                heal store2 store3
                await_status 'store2 has set old files aside'

                # Failover returns, but the store cannot promise availability while it lacks fragments.
                await_status 'too few fragments to be read'
                await_status 'another master can take over'"""),
            on("store2", f"""
                # The advised recovery reports the object that the index lacks, and --unknown restores it.
                recover=$(status | grep -A 1 'store2 has set old' | grep -o "larder recover [^']*")
                expect 1 'unknown +/apart' $recover
                $recover --unknown apart || true
                says apart larder get apart
                intact
                {AWAIT_FAILOVER}"""))

    def test_a_fourth_machine_is_stopped_but_not_skipped(self):
        self.run_isolated(
            self.filled_store(hosts=[*HOSTS, "store5"]),
            on("store1", f"""
                ssh store2 {STOP}
                ssh store3 {STOP}
                await 'ssh store5 status | grep "no quorum"'

                # The takeover waits until the user stops store5, which still runs. This run is killed.
                larder take-over --yes >said 2>&1 &
                await "grep 'systemctl stop.*on store5' said"
                kill -KILL $!
                ssh store5 {STOP}

                # The next run waits until the user starts store5 again.
                larder take-over --yes >said 2>&1 &
                await "grep 'systemctl start.*on store5' said"
                ssh store5 {START}
                wait $!
                cat said

                # The takeover has not skipped the volume of store5, and has finished.
                expect 1 '' grep store5:3001 said
                {NO_JOB_IS_UNFINISHED}
                intact
                {WRITE_AN_OBJECT}"""))

    def test_two_wiped_machines_are_replaced(self):
        join = "larder join --yes /mnt/disk1/larder"
        self.run_isolated(
            self.filled_store(),
            self.unplug("store2"),
            self.new_machine("store2", disks=1),
            self.unplug("store3"),
            self.new_machine("store3", disks=1),

            # This runs the manual's section, with --yes in place of a confirmation.
            runbook("store1", "Take over", **{"take-over": "take-over --yes"}),

            # The takeover ends when both new machines have joined.
            on("store2", f"ssh store1 larder token | says Done {join}"),
            on("store3", f"ssh store1 larder token | says {HAS_FAILOVER} {join}"),
            on("store1", "status_lacks takeover"),
            on("store1", VERIFY))

    def test_with_all_disks_the_store_is_read_only_until_the_others_return(self):
        self.run_isolated(
            self.filled_store(),
            *(on(host, STOP) for host in HOSTS),
            on("store1", f"""
                says 'read-only until' larder take-over --yes --all-disks
                ssh store2 {START}
                ssh store3 {START}
                await larder verify --repair
                {AWAIT_FAILOVER}
                status_lacks takeover
                {VERIFY}"""))
