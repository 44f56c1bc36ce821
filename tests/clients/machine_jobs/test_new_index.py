"""`larder rebuild` and `larder restore` replace the index of the package's service.

The index maps keys to their files, and is a LevelDB on the first disk. A rebuild makes it from the disks, and
a restore from a backup. In a store with failover, --take-over confirms that no machine has an index any more.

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
    signalled POINT COMMAND          sends it a hangup and Ctrl-C at a call of systemctl
    set_up_copy, run_night           set up a nightly offsite copy, and check that it still works
"""
import by_hand
from jobs import AWAIT_FAILOVER, CONF, VERIFY, JobsTest
from simulated_machines import HOSTS, START, STOP, on, runbook

FIRST_DISK = "/mnt/disk1/larder"
# These are headings in the manual.
REBUILD = "Rebuild the index from the objects"
RESTORE = "Restore the index from a backup"

# This restarts the machine with an index that LevelDB cannot open. The start may fail.
CORRUPT_INDEX = f"{STOP}; echo corrupt >{FIRST_DISK}/index/CURRENT; {START} || true"
# Sets $advice to the last command `larder rebuild` that the service's log quotes.
READ_ADVICE = """advice=$(journalctl -u larder-server | grep -o "larder rebuild[^']*" | tail -n 1)"""
# `larder status` fails if the store has a problem, which must not fail a pipeline.
STATUS = "{ larder status 2>&1 || true; }"
SERVING = "'Done: the store is serving'"  # a quoted pattern


def move_every_index_aside():
    """Returns a script that stops all three machines, and gives each index a new and unique name."""
    commands = f"""
        {STOP}
        mv {FIRST_DISK}/index {FIRST_DISK}/corrupt-$(date +%s%N)"""
    return "".join(on(host, commands) for host in HOSTS)


class OneMachine(JobsTest):
    def test_a_corrupt_index_takes_one_command(self):
        self.run_isolated(
            self.new_store("store1", disks=2, settings=["listen=0.0.0.0"]),
            on("store1", f"""
                fill
                set_up_copy
                {CORRUPT_INDEX}

                # The log and the status advise a rebuild, which needs a confirmation.
                {READ_ADVICE}
                refuses "master is not running.*'larder rebuild'" larder status
                harmless 0 'Nothing was changed' $advice --dry-run
                refuses 'add --yes' $advice
                refuses 'nothing was changed' answers n "$advice"

                # The rebuild keeps the corrupt index under another name.
                says 'keeps any objects.*larder offsite status.*'{SERVING} answers y "$advice"
                grep -qx corrupt {FIRST_DISK}/index.old-*/CURRENT
                {VERIFY}
                run_night"""))

    def test_a_rebuild_that_loses_an_object_fails(self):
        """The test truncates the only file of /corrupt, whose name begins with the base64 of that key."""
        self.run_isolated(
            self.new_store("store1", disks=1),
            on("store1", f"""
                fill
                echo intact | larder put corrupt
                {STOP}
                rm -r {FIRST_DISK}/index

                # The start of the key is cut to six bytes, so that its base64 has no padding.
                truncate -s 1 $(find {FIRST_DISK}/volume -type f -name "$(printf /corru | base64)*")

                # The command and the log report the loss, and the other objects are served.
                expect 1 'need attention.*/corrupt.*could not recover everything' larder rebuild
                grep 'could not recover everything' $TOP/clone/store1-larder-server.log
                intact"""))

    def test_root_restores_a_private_backup(self):
        self.run_isolated(
            self.new_store("store1", disks=2, settings=["listen=0.0.0.0"]),
            on("store1", f"""
                echo early | larder put early
                (umask 077; larder backup backup)
                fill
                set_up_copy

                # A truncated backup is refused.
                head -c 100 backup >part
                refuses 'is incomplete' larder restore --yes part

                # Only root can read the backup, but the restored files belong to the service's user.
                {CORRUPT_INDEX}
                says 'keys written after the backup.*'{SERVING} larder restore --yes backup
                test -z "$(find {FIRST_DISK} ! -user larder)"
                {VERIFY}
                run_night"""))

    def test_a_backup_from_before_two_disks_were_replaced_is_restored(self):
        self.run_isolated(
            self.new_store("store1", disks=3, settings=["listen=0.0.0.0"]),
            on("store1", f"""
                larder backup backup
                fill

                # The first disk has the index, so its replacement also rebuilds that.
                for disk in 2 1; do
                    {STOP}
                    plug new$disk /mnt/disk$disk
                    larder disk replace --yes /mnt/disk$disk/larder
                done

                says {SERVING} larder restore --yes backup
                {VERIFY}
                echo new | larder put new"""))

    def test_the_commands_of_the_manual_replace_a_deleted_index(self):
        delete_index = on("store1", f"{STOP}; rm -r {FIRST_DISK}/index")
        self.run_isolated(
            self.new_store("store1", disks=1),
            on("store1", "larder backup backup"),
            on("store1", "fill"),

            delete_index,
            runbook("store1", RESTORE, BACKUP="backup"),
            on("store1", VERIFY),

            delete_index,
            runbook("store1", REBUILD),
            on("store1", VERIFY))

    def test_a_killed_command_is_finished_by_the_next(self):
        self.run_isolated(
            self.new_store("store1", disks=2),
            on("store1", f"""
                fill
                larder backup backup

                for command in 'rebuild --yes' 'restore --yes backup'; do
                    for point in 'after stop' 'before start' 'after start'; do
                        killed "$point" larder $command
                        says {SERVING} larder $command
                        intact
                    done
                done

                # After a hangup or Ctrl-C, the store comes back without another command.
                signalled 'after stop' larder rebuild --yes
                await intact
                {VERIFY}"""))

    def test_a_rebuild_can_forget_a_disk_that_was_lost_with_the_index(self):
        self.run_isolated(
            self.new_store("store1", disks=3),
            on("store1", f"""
                fill
                larder repair --wait
                {STOP}
                rm -r {FIRST_DISK}/index
                umount /mnt/disk3
                refuses 'larder rebuild --forget /mnt/disk3/larder' larder rebuild

                says 'The index is rebuilt' larder rebuild --forget /mnt/disk3/larder --allow-loss
                expect 1 '' grep disk3 {CONF}
                intact"""))


class ThreeMachines(JobsTest):
    def three_machines(self):
        """Returns a script that starts and fills a store. store1 has an offsite copy and ~/backup."""
        return "".join([
            *(self.new_machine(host, disks=2) for host in HOSTS),
            by_hand.prepare(HOSTS),
            by_hand.found_cluster(),
            on("store1", f"""
                {AWAIT_FAILOVER}
                fill
                set_up_copy
                larder backup backup""")])

    def test_a_machine_fetches_its_index_from_the_others(self):
        self.run_isolated(
            self.three_machines(),

            # The advised rebuild only fetches the index, because the other masters have it.
            on("store2", f"""
                {CORRUPT_INDEX}
                {READ_ADVICE}
                await '{STATUS} | grep "master is not running.*larder rebuild"'
                refuses 'Leave out --take-over' larder rebuild --yes --take-over
                says 'Done: this machine has the current index' answers y "$advice"
                grep -qx corrupt {FIRST_DISK}/index.old-*/CURRENT"""),

            # A restore does the same, and ignores the backup. So the copy still follows deletions.
            on("store1", f"""
                says 'needs no backup.*Done' larder restore --yes backup
                {AWAIT_FAILOVER}
                says 'all 3 masters have the same index' larder verify --masters
                intact
                run_night"""))

    def test_one_machine_rebuilds_or_restores_the_index_after_every_index_is_lost(self):
        self.run_isolated(
            self.three_machines(),

            # A rebuild needs --take-over, and every volume.
            move_every_index_aside(),
            on("store1", START),
            on("store2", START),
            on("store1", """
                refuses 'add --take-over.*If every index is corrupt.*rename' larder rebuild --yes
                refuses 'store3:3001 is not available' larder rebuild --yes --take-over"""),
            on("store3", START),
            on("store1", f"""
                # With every volume back, the command that the status advises succeeds.
                advice=$({{ larder status || true; }} | grep -o "larder rebuild[^']*")
                says {SERVING} answers y "$advice"
                {AWAIT_FAILOVER}
                {VERIFY}
                run_night"""),

            # A backup works too.
            move_every_index_aside(),
            *(on(host, START) for host in HOSTS),
            on("store1", f"""
                says {SERVING} larder restore --yes --take-over backup
                {AWAIT_FAILOVER}
                {VERIFY}"""))

    def test_the_advice_works_if_every_index_is_corrupt_or_missing(self):
        """store2 can open its index, and finds the corruption only when it reads all entries."""
        self.run_isolated(
            *(self.new_machine(host, disks=1) for host in HOSTS),
            by_hand.prepare(HOSTS),
            by_hand.found_cluster(),
            on("store1", f"""
                {AWAIT_FAILOVER}
                fill

                # Long random keys enlarge the index, so that most of its table is not read at a start.
                mkdir many
                for i in $(seq 150); do echo $i >many/$(openssl rand -hex 50); done
                larder sync many many/"""),

            # Each machine loses its index in another way.
            on("store3", CORRUPT_INDEX),
            # The extra restart makes LevelDB write its log to a table, which the script then corrupts. The
            # table has any events, the objects' metadata, the settings, and then the objects' records. Two
            # fifths of the way is in the metadata, whereas the middle can be in the settings.
            on("store2", f"""
                {STOP}
                {START}
                {STOP}
                largest_table=$(ls -S {FIRST_DISK}/index/*.ldb | head -n 1)
                offset=$(($(stat -c %s $largest_table) * 2 / 5))
                printf corrupt | dd of=$largest_table bs=1 seek=$offset conv=notrunc
                {START}"""),
            on("store1", f"""
                {STOP}
                mv {FIRST_DISK}/index {FIRST_DISK}/first
                {START}

                # store1 has no index, and store2 cannot supply one.
                await '{{ larder rebuild --yes 2>&1 || true; }} | grep "store2:3000.*found corruption"'
                refuses 'If every index is corrupt.*rename' larder rebuild --yes --take-over"""),
            on("store2", "expect 1 'the index has corrupt records' larder status"),

            # As advised, rename every index, and rebuild.
            move_every_index_aside(),
            *(on(host, START) for host in HOSTS),
            on("store1", f"says {SERVING} larder rebuild --yes --take-over"),
            on("store1", "intact"))

    def test_a_separate_store_stays_out_of_the_index(self):
        self.run_isolated(
            self.three_machines(),

            # store1 takes over, and its index becomes corrupt.
            on("store2", STOP),
            on("store3", STOP),
            on("store1", f"""
                {STOP}
                {by_hand.set_up("--sole-master")}
                {START}
                larder verify --repair --without store2,store3
                {CORRUPT_INDEX}"""),

            # The other two machines continue as a separate store.
            on("store2", START),
            on("store3", f"""
                {START}
                await 'echo separate | larder put separate'"""),

            # A new index on store1 would lose their writes, so the commands refuse to make one.
            on("store1", """
                refuses 'separate store.*add --allow-loss' larder rebuild --yes
                refuses 'separate store.*add --allow-loss' larder restore --yes backup
                refuses 'still responds' larder rebuild --yes --allow-loss --forget store2,store3"""),

            # Once they are stopped, store1 rebuilds without their writes.
            on("store2", STOP),
            on("store3", STOP),
            on("store1", """
                larder rebuild --yes --allow-loss --forget store2,store3
                intact
                expect 1 404 larder get separate"""))
