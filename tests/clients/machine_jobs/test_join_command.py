"""`larder token`, `larder join` and `larder disk` on the services of several machines.

`larder token` prints what a new machine needs to join the store. Failover begins with the third machine.
storeN has the address 192.0.2.N, and unplug() takes a machine away. An interrupted command leaves a line
in /etc/larder/unfinished-jobs.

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
import by_hand
from jobs import AWAIT_FAILOVER, CONF, HAS_FAILOVER, KEEP_OLD_DISK, NO_JOB_IS_UNFINISHED, VERIFY, JobsTest
from simulated_machines import HOSTS, START, STOP, on
from timing import real_timeouts

ONE_DISK = "/mnt/disk1/larder"
TWO_DISKS = "/mnt/disk1/larder /mnt/disk2/larder"
# This makes store1 the sole master, and updates its index without the disks of the other two machines.
TAKE_OVER = on("store1", f"""
    {STOP}
    {by_hand.set_up("--sole-master")}
    {START}
    await larder verify --repair --without store2,store3""")


class Grown(JobsTest):
    """The store begins on one machine, and keeps replicas."""

    def first_machine(self, *settings):
        """Returns a script that starts and fills a store on store1, which other machines can join."""
        return self.new_store("store1", disks=1, settings=settings) + on("store1", """
            fill
            larder token --listen 0.0.0.0 >token""")

    def joined_machine(self, host):
        """Returns a script in which a new machine with one disk joins the store."""
        return (self.new_machine(host, disks=1)
                + on(host, f"ssh store1 larder token | says Done larder join {ONE_DISK}"))

    @real_timeouts
    def test_killed_commands_still_grow_the_store_and_replace_a_machine(self):
        join = f"larder join --yes --token token {ONE_DISK}"
        self.run_isolated(
            self.new_store("store1", disks=1),
            on("store1", """
                fill

                # The store begins to listen on the network, although the command is killed twice.
                killed 'before restart' larder token --listen 0.0.0.0
                killed 'after restart' larder token --listen 0.0.0.0
                larder token --listen 0.0.0.0 >/dev/null"""),

            # store2 joins, although the command is killed at each step.
            self.new_machine("store2", disks=1),
            on("store2", f"""
                ssh store1 larder token >token
                for verb in stop enable start; do
                    killed "before $verb" {join}
                    killed "after $verb" {join}
                done
                says 'store2:3001.*third machine' {join}"""),

            # store3 brings failover, and then replaces its only disk.
            self.new_machine("store3", disks=1),
            on("store3", f"""
                ssh store2 larder token | says {HAS_FAILOVER} larder join {ONE_DISK}
                larder repair --wait
                plug only /mnt/disk1
                killed 'before start' larder disk replace {ONE_DISK}
                says {HAS_FAILOVER} larder disk replace {ONE_DISK}"""),

            # A new machine replaces store1.
            self.unplug("store1"),
            self.new_machine("store1", disks=1),
            on("store1", f"""
                ssh store2 larder token >token
                refuses 'old disks will be given up.*--yes' larder join {ONE_DISK} <token

                # After the first kill, the machine is not set up yet. After the others, its service starts.
                killed 'after stop' {join}
                for point in 'before enable' 'after start' 'Waiting until every'; do
                    killed "$point" {join}
                    systemctl restart larder-server
                done

                says {HAS_FAILOVER}'.*{KEEP_OLD_DISK}' {join}
                {VERIFY}"""))

    @real_timeouts
    def test_machines_join_by_address_change_their_address_and_return(self):
        self.run_isolated(
            self.first_machine(),
            self.joined_machine("store2"),

            # No other machine can resolve the name store6, so that machine joins under its address.
            self.new_machine("store6", disks=1),
            on("store6", f"""
                echo 127.0.1.1 store6 >>/etc/hosts
                ssh store1 larder token | says 'volume 192.0.2.6:3001' larder join {ONE_DISK}
                larder repair --wait"""),

            # The new store1 has the address 192.0.2.7. Its first attempt to join is killed after it has
            # started the service, and SIGKILL gives the status 137. The second attempt finishes the job.
            self.unplug("store1"),
            self.new_machine("store1", disks=1, number=7),
            on("store1", f"""
                KILL_AT='after start' expect 137 'knows this machine as 192.0.2.1' \\
                    answers y 'ssh store2 larder token | larder join {ONE_DISK}'
                ssh store2 larder token | says 'volume 192.0.2.7:3001.*'{HAS_FAILOVER} larder join {ONE_DISK}
                {NO_JOB_IS_UNFINISHED}"""),

            # store3 is retired, and joins again with a new disk.
            self.joined_machine("store3"),
            on("store3", f"""
                larder retire store3
                systemctl stop larder-server
                plug again /mnt/disk1
                ssh store1 larder token | says 'volume store3:3001' larder join --yes {ONE_DISK}

                # Its system is reinstalled, and it joins with the disk that it has.
                systemctl stop larder-server
                rm /etc/larder/* /var/lib/larder/has-store
                apt install larder_.deb
                echo 'max-value = 1G' >>{CONF}
                ssh store1 larder token | says 'already belong.*volume store3:3001' larder join {ONE_DISK}
                says 'no limit' larder config max-value
                {VERIFY}"""))

    def test_a_restart_that_stops_the_store_is_announced(self):
        add = "larder disk add /mnt/disk2/larder"
        self.run_isolated(
            self.first_machine(),
            self.joined_machine("store2"),
            self.joined_machine("store3"),
            on("store2", f"""
                plug new /mnt/disk2
                {AWAIT_FAILOVER}

                # While all three machines are up, the restart affects only store2.
                harmless 0 'and this machine will be unavailable' {add} --dry-run

                # Without store3, a restart of store2 costs the quorum.
                ssh store3 systemctl stop larder-server
                await 'grep "stops if.*store2" <(larder status)'
                refuses 'and the whole store will be unavailable.*Continue.*--yes' answers n '{add}'

                # The command also asks if it starts in the background, as it does under sudo in a pipeline.
                refuses 'Continue.*--yes' answers n "$(like_sudo '{add}')"

                # Without a terminal, the command only announces the outage.
                says 'and the whole store will be unavailable.*Done' {add}
                intact"""))

    def test_a_machine_returns_with_its_disks(self):
        self.run_isolated(
            self.first_machine("replicas=1"),
            self.joined_machine("store2"),
            on("store2", f"""
                larder rebalance
                ssh store1 larder token >token

                # The system is reinstalled, and at first the disk belongs to another user.
                systemctl stop larder-server
                rm /etc/larder/*
                apt install larder_.deb
                chown -R nobody {ONE_DISK}
                chgrp nogroup {ONE_DISK}
                refuses '{ONE_DISK} has the files of a store' larder join /mnt/disk1 <token
                chown -R larder: {ONE_DISK}

                # The machine must use its old directory, which it finds from the mount point.
                refuses 'is still in {ONE_DISK}' larder join /mnt/disk1/new <token
                says 'already belong.*Done' larder join /mnt/disk1 <token
                grep -x 'advertise = store2' {CONF}
                intact

                # After a retirement, the volume must be added again.
                says 'needs no file from store2:3001' larder retire store2
                {STOP}
                expect 1 'refuses the volume.*larder add-volume store2:3001.*--yes' \\
                    larder join {ONE_DISK} <token
                larder add-volume store2:3001
                says Done larder join {ONE_DISK} <token
                {VERIFY}"""))

    @real_timeouts
    def test_machines_join_a_survivor_one_by_one(self):
        """store2 returns with its disk, and store5 is new. store3 stays offline."""
        self.run_isolated(
            self.first_machine(),
            self.joined_machine("store2"),
            self.joined_machine("store3"),
            on("store3", "larder repair --wait"),

            # Only store1 survives.
            on("store2", STOP),
            on("store3", STOP),
            TAKE_OVER,

            on("store2", "ssh store1 larder token | says 'Done.*store2:3001' larder join"),
            on("store2", "intact"),
            self.joined_machine("store5"),
            on("store5", "intact"))

    def test_a_member_needs_no_directories(self):
        """A machine that has joined can repeat `larder join` without arguments, even if a disk is missing."""
        self.run_isolated(
            self.first_machine(),
            self.new_machine("store2", disks=2),
            on("store2", f"""
                ssh store1 larder token >token
                refuses 'one directory for each disk' larder join <token
                says Done larder join {TWO_DISKS} <token
                harmless 0 'already belong.*Done: {ONE_DISK}.*Done: /mnt/disk2/larder' larder join <token

                # The missing disk stays in server.conf.
                {STOP}
                umount /mnt/disk2
                cp {CONF} before
                says 'Done: {ONE_DISK}' larder join <token
                cmp before {CONF}"""))

    def test_a_missing_etcd_is_announced(self):
        self.run_isolated(
            self.first_machine(),
            self.new_machine("store2", disks=1),
            on("store2", f"""
                ssh store1 larder token >token

                # While etcd is installed, the command does not mention its package.
                larder join --dry-run {ONE_DISK} <token 2>&1 | expect 1 '' grep etcd-server

                # Hide every etcd in the PATH from this machine.
                for program in $(type -Pa etcd); do mount --bind /dev/null $program; done
                harmless 0 'no.* failover.*apt install etcd-server' \\
                    larder join --dry-run {ONE_DISK} <token"""))

    def test_a_retired_machine_with_a_file_that_the_index_lacks_must_be_kept(self):
        """A volume names an object's file after the base64 of its key."""
        self.run_isolated(
            self.first_machine("replicas=1"),
            self.joined_machine("store2"),
            on("store2", f"""
                larder rebalance

                # Delete any one of the objects of `fill`, and put its file back on the disk. The start of
                # their keys is cut to six bytes, so that its base64 has no padding.
                file=$(find {ONE_DISK}/volume -name "$(printf /objec | base64)*" | sed -n 1p)
                key=$(basename $file | cut -d. -f1 | base64 -d)
                cp -a $file ~/saved-file
                larder rm $key
                await "test ! -e $file"
                larder repair --wait
                install -d -o larder $(dirname $file)
                cp -a ~/saved-file $file

                # Only `larder recover` can say that the disk may be erased.
                says 'Do not erase the disks of store2.*larder recover.*is retired' larder retire store2
                {STOP}
                says 'You may erase {ONE_DISK}/volume' larder recover {ONE_DISK}"""))

    def test_a_moved_index_founds_the_cluster(self):
        self.run_isolated(
            self.new_store("store1", disks=2, settings=["replicas=2"]),
            on("store1", f"""
                fill

                # server.conf names a credentials file on disk 1.
                echo 'ann a-long-secret-key read' | install -o larder -m 600 /dev/stdin {ONE_DISK}/users
                echo 'credentials = {ONE_DISK}/users' >>{CONF}
                larder token --listen 0.0.0.0 >token"""),

            # The disk with the index is removed, but must be kept for the files that server.conf names.
            self.joined_machine("store2"),
            on("store1", f"""
                larder rebalance
                larder repair --wait

                # server.conf names a second file on disk 1.
                install -o larder -m 600 /dev/null {ONE_DISK}/more
                echo 'volume-config = {ONE_DISK}/more' >>{CONF}

                # The removal names both files, does not call the disk erasable, and rebuilds no index.
                says 'moves its index.*Keep {ONE_DISK}.*credentials' larder disk remove {ONE_DISK} | tee said
                grep 'Keep {ONE_DISK}.*volume-config' said
                expect 1 '' grep -E 'You may erase|Rebuilding' said $TOP/clone/*.log

                # Once server.conf names no file on the disk, the disk is erased.
                sed -i /^volume-config/d {CONF}
                mv {ONE_DISK}/users /var/lib/larder
                sed -i 's|{ONE_DISK}/users|/var/lib/larder/users|' {CONF}
                systemctl restart larder-server
                rm -r {ONE_DISK}"""),

            # A third machine gets the moved index.
            self.joined_machine("store3"),
            on("store3", f"test -e {ONE_DISK}/index/CURRENT"),
            on("store3", VERIFY))

    @real_timeouts
    def test_a_machine_is_replaced_although_no_new_disk_has_the_port_of_an_old_disk(self):
        """The old store1 keeps only its second volume, on port 3002. The new store1 has only port 3001."""
        self.run_isolated(
            self.new_store("store1", disks=2),
            on("store1", """
                fill
                larder disk remove --replicas 1 /mnt/disk1
                larder token --listen 0.0.0.0 >token"""),

            # The join of store2 says how to get more replicas again.
            self.new_machine("store2", disks=1),
            on("store2", f"""
                ssh store1 larder token | says "fixed at 1.*'larder config set replicas auto'" \\
                    larder join {ONE_DISK}
                larder config set replicas auto"""),
            self.joined_machine("store3"),
            on("store3", "larder repair --wait"),

            # The new store1 gives up the old volume. No message or log says that failover has ended.
            self.unplug("store1"),
            self.new_machine("store1", disks=1),
            on("store1", f"""
                ssh store2 larder token | says 'old volume.*'{HAS_FAILOVER} \\
                    larder join --yes {ONE_DISK} | tee said
                expect 1 '' grep -E '(ends|has no) failover' said $TOP/clone/*.log
                {VERIFY}"""))

    def test_the_machine_with_the_only_index_is_replaced(self):
        self.run_isolated(
            self.first_machine(),
            self.joined_machine("store2"),
            on("store1", f"""
                larder repair --wait
                systemctl stop larder-server
                plug new /mnt/disk1

                # Of two machines, only the first has a master. It must join again, and accept the loss of its
                # index, but the objects survive on store2.
                refuses 'larder token . larder join' larder disk replace {ONE_DISK}
                ssh store2 larder token | refuses 'only index.*--allow-loss' larder join --yes {ONE_DISK}
                ssh store2 larder token | says Done larder join --yes --allow-loss {ONE_DISK}
                {VERIFY}"""))

    def test_wrong_tokens_and_names_change_nothing(self):
        self.run_isolated(
            self.first_machine("replicas=1"),
            self.new_store("store5", disks=1, settings=["listen=0.0.0.0"]),
            self.joined_machine("store2"),
            on("store2", f"""
                larder rebalance

                # store5 has another store.
                ssh store5 larder token | refuses 'different store' larder join --yes {ONE_DISK}

                # With the right token, a member can repeat the command, but cannot add a disk with it.
                ssh store1 larder token | refuses 'larder disk add' larder join {TWO_DISKS}
                ssh store1 larder token | harmless 0 Done larder join {ONE_DISK}

                # The input is empty, or has an error message in place of a token.
                harmless 2 'no token' larder join {ONE_DISK}
                echo 'Permission denied' | refuses 'not a complete token' larder join {ONE_DISK}

                # The disk is not mounted.
                systemctl stop larder-server
                umount /mnt/disk1
                ssh store1 larder token | refuses 'root file system' larder join --yes {ONE_DISK}

                # An empty disk has replaced the only replicas of some objects.
                plug new /mnt/disk1
                ssh store5 larder token | refuses 'wrong token' larder join {ONE_DISK}
                refuses 'would be lost' larder disk replace {ONE_DISK}
                ssh store1 larder token | refuses 'would be lost' larder join --yes {ONE_DISK}
                plug store2-disk1 /mnt/disk1
                systemctl start larder-server"""),

            # A new machine could join under its own host name, but not under that of a running member.
            self.new_machine("store3", disks=1),
            on("store3", f"""
                ssh store1 larder token | harmless 0 'as store3.*--dry-run' larder join --dry-run {ONE_DISK}
                hostname store2
                ssh store1 larder token | refuses 'another host name' \\
                    larder join --yes --allow-loss {ONE_DISK}"""),
            on("store1", VERIFY))


class Founded(JobsTest):
    """The store is founded with the line `machines` in the server.conf of three machines."""

    def founded_store(self, *settings):
        """Returns a script that starts and fills three machines, with further lines in server.conf."""
        script = "".join(self.new_machine(host, disks=2) for host in HOSTS)
        script += by_hand.prepare(HOSTS)
        for setting in settings:
            script += "".join(on(host, f"echo {setting} >>{CONF}") for host in HOSTS)
        script += by_hand.found_cluster()
        return script + on("store1", f"""
            {AWAIT_FAILOVER}
            fill""")

    @real_timeouts
    def test_every_job_keeps_erasure_coded_objects_intact(self):
        self.run_isolated(
            self.founded_store("erasure=4+2"),

            on("store2", f"""
                # The three large objects of `fill` become six fragments each, so they need all six disks.
                for i in 28 29 30; do await "larder stat objects/$i | grep of4+2"; done
                refuses 'fragments cannot be recreated' larder disk remove /mnt/disk2/larder

                # store2 adds, removes and replaces a disk.
                plug third /mnt/disk3
                says 'volume store2:3003' larder disk add /mnt/disk3/larder
                says 'You may erase' larder disk remove /mnt/disk1/larder
                plug second /mnt/disk2
                says {HAS_FAILOVER} larder disk replace /mnt/disk2/larder"""),

            on("store3", f"""
                # Both disks of store3 are dead, and must be replaced together.
                systemctl stop larder-server
                plug a /mnt/disk1
                plug b /mnt/disk2
                refuses 'add its directory' larder disk replace {ONE_DISK}

                # While store1 lacks a disk too, the large objects have only three of the four fragments that
                # they need.
                ssh store1 umount --lazy /mnt/disk2
                ssh store1 'await "larder lost | grep objects"'
                refuses '3 objects would be lost' larder disk replace {TWO_DISKS}

                # With that disk back, the replacement works, and server.conf keeps the line `machines`.
                ssh store1 plug store1-disk2 /mnt/disk2
                ssh store1 await intact
                says {HAS_FAILOVER} larder disk replace {TWO_DISKS}
                grep ^machines {CONF}

                # A recovery from an old disk succeeds too.
                plug store3-disk2 /mnt/old
                larder recover /mnt/old"""),

            # A new machine replaces store2, and a fourth machine joins.
            self.unplug("store2"),
            self.new_machine("store2", disks=2),
            on("store2", f"""
                ssh store3 larder token | says {HAS_FAILOVER} larder join --yes {TWO_DISKS}"""),
            self.new_machine("store5", disks=1),
            on("store5", f"""
                ssh store2 larder token | says 'volume store5:3001' larder join {ONE_DISK}
                {VERIFY}"""))

    @real_timeouts
    def test_two_wiped_machines_are_refilled(self):
        join = f"larder join --yes {TWO_DISKS} < <(ssh store1 larder token)"
        self.run_isolated(
            self.founded_store(),
            self.unplug("store2"),
            self.new_machine("store2", disks=2),
            self.unplug("store3"),
            self.new_machine("store3", disks=2),
            TAKE_OVER,

            on("store2", f"""
                says Done {join} | tee said
                {NO_JOB_IS_UNFINISHED}

                # The join names the missing replicas, unless the repair has already put all three on the
                # four disks that are up.
                grep 'still lack replicas, because store3:300. is down' said ||
                    {{ larder status --json || true; }} | grep -E '"below": ?0\\b'

                # store2 has a replica of all 30 objects, although store3 is still missing.
                # The folder .larder has a volume's own files.
                replicas=$(find /mnt/disk?/larder/volume -name .larder -prune -o -type f -print | wc -l)
                [ $replicas -ge 30 ]"""),

            on("store3", f"says {HAS_FAILOVER} {join}"),
            on("store3", VERIFY))

    @real_timeouts
    def test_the_line_machines_may_drop_a_retired_machine(self):
        restart_without_store3 = f"""
            sed -i s/,store3// {CONF}
            systemctl restart larder-server"""

        self.run_isolated(
            self.founded_store(),
            on("store3", "larder retire store3"),
            self.unplug("store3"),

            on("store1", restart_without_store3),
            on("store2", restart_without_store3),

            on("store2", "await larder status"),
            on("store2", VERIFY))
