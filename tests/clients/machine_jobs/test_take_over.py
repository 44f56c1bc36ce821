"""`larder take-over` on the package's service, and the commands that larder advises around it.

If two of three machines are lost, the survivor has no quorum. A *takeover* makes it the sole master, so that
the store accepts writes again. The offsite copy then withholds deletions, so run_night gets --no-deletion.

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
from jobs import AWAIT_FAILOVER, CONF, HAS_FAILOVER, VERIFY, JobsTest
from simulated_machines import HOSTS, START, STOP, on, runbook
from timing import real_timeouts

DONE = "'Done: the store accepts writes'"
WRITE = "echo $RANDOM | larder put written-$RANDOM"
# status_says PATTERN waits until the status matches, and `advice VERB` prints the command that it quotes.
# `cut_off N...` drops this machine's packets to each storeN, and `heal N...` undoes that.
FUNCTIONS = """
status() { larder status 2>&1 || true; }
status_says() { await "status | grep -E '$1'"; }
advice() { status | grep -o "'larder $1[^']*'" | head -n 1 | tr -d "'"; }
cut_off() { for other; do ip route add blackhole 192.0.2.$other; done; }
heal() { for other; do ip route del blackhole 192.0.2.$other; done; }
"""


@real_timeouts
class TakeOver(JobsTest):
    def setUp(self):
        super().setUp()
        with open(self.home / "machines.sh", "a") as functions:
            functions.write(FUNCTIONS)

    def filled_store(self, disks, hosts=HOSTS):
        """Returns a script that sets up a store as the manual does, and fills it."""
        dirs = " ".join(f"/mnt/disk{i}/larder" for i in range(1, disks + 1))
        script = self.new_machine("store1", disks=disks) + on("store1", f"larder init {dirs}")
        for host in hosts[1:]:
            script += self.new_machine(host, disks=disks)
            script += on(host, f"ssh store1 larder token | larder join {dirs}")
        return script + on("store1", f"{AWAIT_FAILOVER}; fill; larder repair --wait")

    def test_two_machines_are_lost_and_return(self):
        self.run_isolated(
            self.filled_store(disks=1),
            on("store1", f"""
                set_up_copy
                refuses 'no takeover is needed' larder take-over --yes
                ssh store2 {STOP}
                ssh store3 {STOP}

                # The status advises a takeover, which needs a confirmation.
                status_says 'no quorum'
                status_says 'systemctl start larder-server'
                [[ $(status) != *--down-after* ]]
                [ "$(advice take-over)" = 'larder take-over' ]
                expect 1 'could not look up s3://docs/x: ' larder get s3://docs/x
                expect 1 'larder take-over' larder remove-volume --lost --yes store2
                harmless 0 'store2:3001.*store3:3001.*start it instead.*need only 1' \\
                    larder take-over --dry-run
                refuses 'add --yes' larder take-over
                refuses 'nothing was changed' answers n 'larder take-over'

                # After the takeover, the store accepts writes, even after a restart.
                says {DONE}.*revocations.*'secrets replace' answers y 'larder take-over'
                grep 'The index is reconciled' /var/lib/larder/take-over.log
                intact
                {WRITE}

                systemctl restart larder-server
                {WRITE}
                [[ $(status) != *read-only* ]]
                run_night --no-deletion

                # The other machines return, and the advised command ends the takeover.
                ssh store2 {START}
                ssh store3 {START}
                {AWAIT_FAILOVER}
                status_says 'returned after a takeover'
                $(advice verify)
                [[ $(status) != *takeover* ]]
                larder status --json | grep '"min_replicas":2'
                says 'with 3 replicas' larder status
                {VERIFY}
                run_night --no-deletion"""))

    def test_a_killed_takeover_is_finished_by_the_next(self):
        self.run_isolated(
            self.filled_store(disks=1),
            on("store1", f"""
                ssh store2 {STOP}
                ssh store3 {STOP}
                umask 077
                for point in 'before stop' 'after stop' 'before start' 'after start'; do
                    killed "$point" larder take-over --yes
                done

                status_says 'takeover is unfinished'
                status_says '^store2:3001 +down +- '
                [[ $(status) != *Start* ]]
                status_says 'start no machine that was restored from a snapshot'
                says 'do not start a machine that was restored' larder take-over --dry-run
                expect 2 'restored from a snapshot' larder verify --repair
                says {DONE} $(advice take-over) --yes
                says 'already has.*'{DONE} larder take-over
                intact
                {WRITE}"""))

    def test_a_takeover_by_hand_is_finished(self):
        self.run_isolated(
            self.filled_store(disks=1),
            on("store1", f"""
                ssh store3 {STOP}
                {STOP}
                status_says 'no quorum'
                status_says 'comes from the master at store2:3000'
                refuses 'systemctl start.*take over on store2 instead' larder take-over --yes

                ssh store2 {STOP}
                runuser -u larder -- larder server --setup-only --sole-master --config {CONF}
                {START}
                await larder verify --repair --without store2,store3 --scratch /mnt/disk1/larder
                status_says 'a write needs 2'

                says 'need only 1'.*{DONE} larder take-over --yes
                intact
                {WRITE}"""))

    def test_a_store_without_failover_is_not_called_well(self):
        self.run_isolated(
            self.filled_store(disks=1),
            # This restarts store2. store1 is sure to keep the sole master only if it stays up.
            on("store2", "larder config set --yes failover off"),
            on("store1", f"""
                says 'already has' larder take-over

                ssh store2 {STOP}
                ssh store3 {STOP}
                status_says 'a write needs 2'
                expect 1 'takeover cannot help' larder take-over --yes"""))

    def test_the_writes_of_the_other_side_of_a_partition_can_be_recovered(self):
        """The large objects are erasure-coded, so they too need the files that were set aside."""
        use_code = f"larder config set --yes erasure 2+1; {AWAIT_FAILOVER}; await larder rebalance"
        self.run_isolated(
            self.filled_store(disks=1),
            on("store1", use_code + "; cut_off 2 3"),
            # Otherwise an open connection could still deliver the next write to store1's volume.
            on("store2", "cut_off 1"),
            on("store3", "cut_off 1"),
            on("store2", "await 'echo apart | larder put apart'"),
            on("store1", f"""
                says 'cut.off.*too few fragments' larder take-over --yes
                {WRITE}
                ssh store2 heal 1
                ssh store3 heal 1
                heal 2 3
                status_says 'store2 has set old files aside'
                {AWAIT_FAILOVER}"""),
            on("store2", """
                recover=$(status | grep -A 1 'store2 has set old' | grep -o "larder recover [^']*")
                expect 1 'unknown +/apart' $recover
                $recover --unknown apart || true
                says apart larder get apart
                intact"""))

    def test_a_fourth_machine_is_stopped_but_not_skipped(self):
        self.run_isolated(
            self.filled_store(disks=1, hosts=[*HOSTS, "store5"]),
            on("store1", f"""
                ssh store2 {STOP}
                ssh store3 {STOP}
                await 'ssh store5 status | grep "no quorum"'
                larder take-over --yes >said 2>&1 &
                await "grep 'systemctl stop.*on store5' said"
                kill -KILL $!
                ssh store5 {STOP}

                larder take-over --yes >said 2>&1 &
                await "grep 'systemctl start.*on store5' said"
                ssh store5 {START}
                wait $!
                cat said
                [[ $(<said) != *store5:3001* && $(<{CONF}) != *Unfinished* ]]
                intact
                {WRITE}"""))

    def test_two_wiped_machines_are_replaced(self):
        join = "ssh store1 larder token | says {} larder join --yes /mnt/disk1/larder"
        self.run_isolated(
            self.filled_store(disks=1),
            *(self.unplug(host) + self.new_machine(host, disks=1) for host in HOSTS[1:]),
            runbook("store1", "Take over", **{"take-over": "take-over --yes"}),
            on("store2", join.format("Done")),
            on("store3", join.format(HAS_FAILOVER)),
            on("store1", f"[[ $(status) != *takeover* ]]; {VERIFY}"))

    def test_with_all_disks_the_store_is_read_only_until_the_others_return(self):
        self.run_isolated(
            self.filled_store(disks=1),
            *(on(host, STOP) for host in HOSTS),
            on("store1", f"""
                says 'read-only until' larder take-over --yes --all-disks
                ssh store2 {START}
                ssh store3 {START}
                await larder verify --repair
                {AWAIT_FAILOVER}
                [[ $(status) != *takeover* ]]
                {VERIFY}"""))
