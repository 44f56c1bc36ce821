"""`larder disk` on the service of one machine: the usual cases and mistakes, and kills at each step.

A new machine has the disks store1-disk1 and so on, at /mnt/disk1 and so on. Their volumes get the ports from
3001 on, and the first disk also has the index. A *job* is one such command, which the same command finishes
after an interruption.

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
    signalled POINT COMMAND          sends it a hangup and Ctrl-C at a call of systemctl
"""
from jobs import CONF, KEEP_OLD_DISK, NO_JOB_IS_UNFINISHED, VERIFY, JobsTest
from simulated_machines import on
from timing import real_timeouts

# A job holds this lock while it changes the service. A test takes the lock to keep a job from getting so far.
SERVICE_LOCK = "/run/larder-command.lock"


class Basics(JobsTest):
    def test_disks_and_a_machine_come_and_go(self):
        """Directories stand in for disks here, so that the first tier needs no tools for file systems."""
        self.run_isolated(
            self.new_machine("store1", disks=0),
            on("store1", f"""
                refuses 'no store yet' larder disk add /mnt/a
                systemctl start larder-server
                fill
                cp {CONF} before

                # Add a disk, and replace it.
                says 'port, 3002.*Done: /mnt/a is up' larder disk add --allow-shared /mnt/a
                larder repair --wait
                mv /mnt/a /mnt/old
                says 'Done: /mnt/a is up.*{KEEP_OLD_DISK}' larder disk replace --allow-shared /mnt/a

                # Another machine can join only if the store listens on the network.
                refuses 'only on loopback.*https.*access key.*9000 for S3.*--listen' larder token

                # The word Welcome stands for a login banner, which `larder join` must skip.
                (echo Welcome; larder token --listen 0.0.0.0) >$TOP/token
                grep 'larder token | larder join' $TOP/clone/store1-larder-server.log"""),

            # A second machine joins with that token, and enables its service.
            self.new_machine("store2", disks=0),
            on("store2", """
                says '3080 for the console.*whole store.*as the volume store2:3001' \
                    larder join /var/lib/larder/store <$TOP/token
                test -e /etc/larder-server.enabled
                larder repair --wait"""),

            on("store1", f"""
                # Without /mnt/a, the store has two disks, and can no longer keep three replicas.
                refuses "add '--replicas 2'" larder disk remove /mnt/a
                says 'is store1.*You may erase that directory on store1' \\
                    larder disk remove --replicas 2 /mnt/a

                # server.conf has gained only one setting since the start.
                says '^replicas +2 +store' eval 'larder config replicas | tail -1'
                echo 'listen = 0.0.0.0' | cat before - | diff - {CONF}
                {VERIFY}"""))

    def test_a_removed_disk_is_added_again(self):
        self.run_isolated(
            self.new_store("store1", disks=2, settings=["replicas=1"]),
            on("store1", f"""
                fill
                larder disk remove /mnt/disk2

                # The directory still has the old volume.
                refuses "run 'larder recover /mnt/disk2/larder'" larder disk add /mnt/disk2/larder
                says 'You may erase /mnt/disk2/larder/volume[.]' larder recover /mnt/disk2/larder
                rm -r /mnt/disk2/larder/volume

                # Even without that volume, the disk needs another directory.
                refuses 'such as /mnt/disk2/larder-2' larder disk add /mnt/disk2/larder
                says 'Done: /mnt/disk2/larder-2 is up' larder disk add /mnt/disk2/larder-2
                {VERIFY}"""))

    def test_a_disk_with_a_file_that_the_index_lacks_must_be_kept(self):
        """A volume names an object's file after the base64 of its key."""
        self.run_isolated(
            self.new_store("store1", disks=2),
            on("store1", f"""
                fill

                # Delete an object, and put its file back on the disk.
                larder put forgotten $TOP/objects/9
                volume=/mnt/disk2/larder/volume
                file=$(find $volume -name $(printf /forgotten | base64))
                cp -a $file ~/saved-file
                larder rm forgotten
                await "test ! -e $file"
                larder repair --wait
                install -d -o larder $(dirname $file)
                cp -a ~/saved-file $file

                # The removal does not call the disk erasable, and `larder verify` names the file.
                says '{KEEP_OLD_DISK}' larder disk remove --replicas 1 --yes /mnt/disk2
                expect 1 'unknown +/forgotten' larder verify --old-disk /mnt/disk2/larder"""))

    def test_a_store_moves_off_the_system_disk(self):
        self.run_isolated(
            self.new_machine("store1", disks=1),
            on("store1", f"""
                systemctl start larder-server
                fill

                # The only disk can be neither replaced nor removed.
                refuses 'objects depend on that disk' larder disk replace /var/lib/larder/store
                refuses 'no working disk left' larder disk remove /var/lib/larder/store

                # Add a disk, make a copy of the store, and remove the first disk.
                larder disk add /mnt/disk1/larder
                larder repair --wait
                export RCLONE_CONFIG_STORE_{{TYPE=s3,PROVIDER=Other,ENDPOINT=http://127.0.0.1:9000}}
                update_copy() {{ larder follow --once -m 127.0.0.1:3000 store:objects ./copy; }}
                update_copy
                says 'moves its index.*You may erase' larder disk remove --replicas 1 /var/lib/larder/store
                rm -r /var/lib/larder/store
                systemctl restart larder-server
                {VERIFY}

                # The copy still follows an overwrite and a deletion.
                echo new | tee $TOP/objects/1 | larder put objects/1
                larder rm objects/2
                rm $TOP/objects/2
                update_copy
                diff -r copy $TOP/objects

                # The new disk is now the only one, so it cannot be replaced either.
                systemctl stop larder-server
                plug new /mnt/disk1
                refuses 'mount the old disk again' larder disk replace /mnt/disk1/larder"""))


class Mistakes(JobsTest):
    def test_wrong_directories_change_nothing(self):
        self.run_isolated(
            self.new_store("store1", disks=2),
            on("store1", f"""
                fill

                # The disk is not mounted.
                mkdir /mnt/disk3
                refuses 'root file system' larder disk add /mnt/disk3/larder
                echo '/dev/none /mnt/disk3 xfs nofail 0 0' >/etc/fstab
                refuses 'is not mounted' larder disk add --allow-shared /mnt/disk3/larder

                # The directory is unsuitable.
                plug new /mnt/disk3
                mkdir /mnt/disk3/photos /mnt/disk3/private
                touch /mnt/disk3/photos/a
                refuses 'not empty' larder disk add /mnt/disk3/photos
                refuses 'same file system as /mnt/disk2/larder' larder disk add /mnt/disk2/more
                refuses 'inside the other' larder disk add --allow-shared /mnt/disk2/larder/more
                refuses 'ReadWritePaths=-/data' larder disk add /data/larder
                refuses 'is a device' larder disk add /dev/null
                refuses 'with spaces' larder disk add /mnt/disk3/a,/mnt/disk3/b

                # The user names a disk by its volume's address, and then declines the removal.
                refuses 'on /mnt/disk1/larder.*moves its index' \\
                    answers n 'larder disk remove --replicas 1 127.0.0.1:3001'

                # The service's user has planted a link.
                runuser -u larder -- ln -s /mnt/disk3/private /var/lib/larder/planted
                refuses 'follows no links' larder disk add /var/lib/larder/planted
                refuses 'follows no links' larder disk add /var/lib/larder/planted/larder

                # The disk is not the store's, or still works.
                refuses 'not a disk of this machine' larder disk replace /mnt/disk3/larder
                refuses 'not a disk of this machine' larder disk remove /mnt/disk3/larder
                refuses 'working disk.*is finished.*can do without' \\
                    larder disk replace /mnt/disk2/larder/volume

                # The command is not run by root, or not for the service's store.
                refuses 'on store1.*sudo' runuser -u nobody -- larder disk add /mnt/disk3/larder
                refuses 'found no store.*--store' env LARDER_CONFIG_DIR= larder disk replace /mnt/disk2/larder
                refuses 'by hand.*--replace DIR' larder --store /mnt/other disk replace /mnt/disk2/larder
                refuses 'by hand.*--forget DIR' larder --store /mnt/other disk remove /mnt/disk2/larder

                # A dry run changes nothing.
                harmless 0 'port, 3003.*--dry-run' larder disk add --dry-run /mnt/disk3/larder/
                harmless 0 'will move.*--dry-run' larder disk remove --dry-run --replicas 1 /mnt/disk2

                # server.conf lacks one of the store's disks.
                sed -i 's|,/mnt/disk2/larder||' {CONF}
                advice="Add the line 'dir = /mnt/disk2/larder'"
                refuses "$advice" larder disk add /mnt/disk3/larder
                refuses "$advice" larder disk replace /mnt/disk2
                refuses "$advice" larder token --listen 0.0.0.0
                echo 'dir = /mnt/disk2/larder' >>{CONF}

                # server.conf puts the secrets into a temporary directory.
                echo 'secrets-dir = /var/tmp/secrets' >>{CONF}
                refuses 'systemd would delete it' larder disk add /mnt/disk3/larder
                sed -i '/^secrets-dir = /d' {CONF}

                # server.conf has a misspelled setting.
                echo 'replica = 2' >>{CONF}
                refuses 'unknown option' larder disk add /mnt/disk3/larder
                sed -i '/^replica = 2/d' {CONF}

                # The console has the port that the new volume needs, so the change is undone.
                echo 'console = 3003' >>{CONF}
                cp {CONF} before
                expect 1 'would use port 3003.*undone' larder disk add /mnt/disk3/larder
                cmp before {CONF}
                intact

                # One of the store's disks is not mounted.
                umount --lazy /mnt/disk2
                refuses 'root file system' larder disk replace /mnt/disk2/larder
                refuses 'larder disk replace /mnt/disk2/larder' larder disk add /mnt/disk3/larder
                plug store1-disk2 /mnt/disk2
                systemctl restart larder-server
                {VERIFY}"""))

    def test_a_second_replacement_comes_too_early(self):
        """The first replacement is killed before its refill, so the test does not depend on speed."""
        self.run_isolated(
            self.new_store("store1", disks=3, settings=["replicas=2"]),
            on("store1", f"""
                fill

                # While disk 2 is dead, disk 3 is needed.
                plug new /mnt/disk2
                refuses 'must stay for now' larder disk remove --replicas 1 /mnt/disk3/larder
                refuses 'must stay for now' larder disk replace /mnt/disk3/larder

                # While disk 2 is not refilled, replacing another disk would lose objects. The setup
                # carries out the job's request like a start, but refills nothing.
                killed 'before start' larder disk replace /mnt/disk2/larder
                runuser -u larder -- larder server --setup-only --config {CONF}

                # That applies to disk 1, while the service is stopped.
                plug early /mnt/disk1
                refuses 'may be lost.*--allow-loss' larder disk replace /mnt/disk1/larder
                plug store1-disk1 /mnt/disk1

                # It also applies to disk 3, while the service runs.
                plug early /mnt/disk3
                systemctl start larder-server
                refuses 'would be lost.*--allow-loss' larder disk replace /mnt/disk3/larder
                refuses 'would be lost.*--allow-loss' larder disk remove /mnt/disk3/larder
                refuses 'accept the loss' answers n 'larder disk replace /mnt/disk3/larder'

                # With the other disks back, the first replacement finishes.
                plug store1-disk3 /mnt/disk3
                systemctl restart larder-server
                says 'continued.*Done' larder disk replace /mnt/disk2/larder
                {VERIFY}"""))

    def test_an_accepted_loss_is_reported_and_can_be_recovered(self):
        self.run_isolated(
            self.new_store("store1", disks=2, settings=["replicas=1"]),
            on("store1", f"""
                fill

                # With one replica, every disk has objects that no other disk has.
                plug new /mnt/disk1
                refuses 'objects would be lost' larder disk replace /mnt/disk1

                # Disk 1 returns, and the user accepts the loss of disk 2.
                plug store1-disk1 /mnt/disk1
                systemctl restart larder-server
                plug new /mnt/disk2
                expect 1 'would be lost.*lack replicas.*{KEEP_OLD_DISK}' \\
                    answers y 'larder disk replace /mnt/disk2'

                # The old disk turns up again.
                plug store1-disk2 /mnt/old
                larder recover /mnt/old
                says Done larder disk replace /mnt/disk2
                {VERIFY}"""))

    def test_a_store_with_three_replicas_recovers_from_two_dead_disks(self):
        self.run_isolated(
            self.new_store("store1", disks=4),
            on("store1", f"""
                fill

                # Disks 1 and 2 must be replaced together.
                systemctl stop larder-server
                plug a /mnt/disk1
                plug b /mnt/disk2
                refuses 'add its directory' larder disk replace /mnt/disk2
                says 'rebuilds its index.*Done' larder disk replace /mnt/disk1 /mnt/disk2
                {VERIFY}

                # Disk 4 is replaced while disk 3 is missing, and then disk 3 is removed.
                umount --lazy /mnt/disk3
                plug c /mnt/disk4
                expect 1 'has accepted the change' larder disk replace /mnt/disk4
                says 'without a drain.*Done.*{KEEP_OLD_DISK}' larder disk remove /mnt/disk3
                {VERIFY}

                # Disk 2 loses only its volume.
                systemctl stop larder-server
                rm -r /mnt/disk2/larder/volume
                says Done larder disk replace /mnt/disk2
                {VERIFY}"""))

    def test_a_removal_needs_free_space_on_the_other_disks(self):
        self.run_isolated(
            self.new_store("store1", disks=3, settings=["replicas=2"]),
            on("store1", f"""
                fill

                # The other two disks are full. fallocate fails, but only after it has taken all free space.
                for i in 1 2; do fallocate -l 512M /mnt/disk$i/ballast || true; done
                await '[ $(larder status | grep -c ":300[12] *full") = 2 ]'
                refuses 'must move.*free' larder disk remove /mnt/disk3

                rm /mnt/disk?/ballast
                systemctl restart larder-server
                {VERIFY}"""))

    def test_an_unfinished_removal_of_a_dead_disk_blocks_the_replacement_of_another(self):
        self.run_isolated(
            self.new_store("store1", disks=3, settings=["replicas=2"]),
            on("store1", f"""
                fill

                # The removal is killed before every object has its two replicas again.
                umount --lazy /mnt/disk3
                killed 'Waiting until every' larder disk remove /mnt/disk3

                # Disk 1 may now have the only replica of an object.
                systemctl stop larder-server
                plug early /mnt/disk1
                refuses 'may be lost' larder disk replace /mnt/disk1

                # With disk 1 back, the removal finishes.
                plug store1-disk1 /mnt/disk1
                says Done larder disk remove /mnt/disk3
                {VERIFY}"""))


class Interruptions(JobsTest):
    """release/test_apt_upgrade.py sends the signals at every step."""

    def test_a_hangup_leaves_the_service_running(self):
        self.run_isolated(
            self.new_store("store1", disks=2),
            on("store1", f"""
                fill
                plug new /mnt/disk2

                # The job has just stopped the service when the signals arrive.
                signalled 'after stop' larder disk replace /mnt/disk2
                is_running larder-server
                intact

                says 'continued.*Done' larder disk replace /mnt/disk2
                {VERIFY}"""))

    @real_timeouts
    def test_a_volume_pauses_during_the_wait(self):
        """The volume stays stopped until the repair has failed because of it."""
        self.run_isolated(
            self.new_store("store1", disks=3),
            on("store1", f"""
                fill
                plug new /mnt/disk2
                touch job.log

                # Pause the job's repair as soon as it starts.
                larder disk replace /mnt/disk2 2>job.log &
                job=$!
                repair=$(until pgrep -P $job -f 'repair --wait'; do sleep 0.02; done)
                kill -STOP $repair

                # Let the repair continue while another volume is down.
                volume=$(pgrep -P $(cat /run/larder-server.pid) -f /mnt/disk3/larder/volume)
                kill -STOP $volume
                await 'grep ":3003 *down" <(larder status)'
                kill -CONT $repair
                await 'grep under-replicated job.log'
                kill -CONT $volume

                # The job has reported the pause, and still succeeds.
                wait $job
                grep 'has paused' job.log
                {VERIFY}"""))

    def test_the_advice_of_an_interrupted_removal_brings_the_disk_back(self):
        self.run_isolated(
            self.new_store("store1", disks=2, settings=["replicas=1"]),
            on("store1", f"""
                fill
                larder drain --no-wait /mnt/disk2/larder

                # Interrupt the removal during its drain.
                touch job.log
                larder disk remove /mnt/disk2 2>job.log &
                job=$!
                await 'grep Checking job.log'
                flock {SERVICE_LOCK} bash -c "await 'grep Moving job.log'; kill -INT $job"
                wait $job || true

                # The disk cannot be added again until the advised command has stopped the drain.
                advice=$(grep -o 'larder drain --stop [0-9.:]*' job.log)
                refuses "being drained.*$advice" larder disk add /mnt/disk2
                $advice
                says 'Done: /mnt/disk2/larder is up' larder disk add /mnt/disk2
                {VERIFY}"""))

    def test_the_advice_of_an_interrupted_removal_restores_the_number_of_replicas(self):
        self.run_isolated(
            self.new_store("store1", disks=2),
            on("store1", f"""
                fill

                # Interrupt the removal during its drain.
                touch job.log
                larder disk remove --replicas 1 /mnt/disk2 2>job.log &
                job=$!
                await 'grep Checking job.log'
                flock {SERVICE_LOCK} bash -c "await 'larder status | grep draining'; kill -INT $job"
                wait $job || true

                # Its advice has two steps: stop the drain, and restore the setting.
                stop_drain=$(grep -o 'larder drain --stop [0-9.:]*' job.log)
                restore=$(grep -o 'larder config set replicas auto' job.log)
                $stop_drain
                $restore

                await 'larder repair --wait && larder status | grep "survives: any one"'
                {VERIFY}"""))

    def test_jobs_that_release_1_5_0_left_unfinished_are_continued(self):
        """That release noted an unfinished job in a comment in server.conf."""
        comment = "# Unfinished, so run it again: larder disk"
        self.run_isolated(
            self.new_store("store1", disks=3, settings=["replicas=2"]),
            on("store1", f"""
                fill

                # A replacement is unfinished.
                echo '{comment} replace /mnt/disk2/larder' >>{CONF}
                says 'continued.*Done' larder disk replace /mnt/disk2/larder

                # A removal is unfinished. It has drained the disk, and has changed server.conf.
                larder drain --wait /mnt/disk3/larder
                sed -i 's|,/mnt/disk3/larder||' {CONF}
                cp {CONF} expected.conf
                echo 'forget = /mnt/disk3/larder' >>{CONF}
                echo '{comment} remove /mnt/disk3/larder' >>{CONF}
                systemctl restart larder-server
                says 'continued.*Done' larder disk remove /mnt/disk3/larder

                # The job has removed its comments and the line `forget`.
                cmp expected.conf {CONF}
                {NO_JOB_IS_UNFINISHED}
                {VERIFY}"""))


class Kills(JobsTest):
    """After each kill, the service must start with all objects, and the same command must finish the job."""

    def test_adding_and_removing(self):
        self.run_isolated(
            self.new_store("store1", disks=2, settings=["replicas=2"]),
            on("store1", f"""
                fill
                cp {CONF} before
                disk=/mnt/disk3/larder

                # Moves objects to the added disk, kills its removal at the point $1, and finishes that job.
                kill_and_finish_removal() {{
                    larder rebalance
                    killed "$1" larder disk remove $disk
                    systemctl restart larder-server
                    intact
                    says "Done: $disk is removed" larder disk remove $disk
                    cmp before {CONF}
                }}

                # Both jobs are killed around their restart. The service restarts before the second attempt.
                for point in 'before restart' 'after restart'; do
                    plug "new disk for $point" /mnt/disk3
                    killed "$point" larder disk add $disk
                    systemctl restart larder-server
                    says Done larder disk add $disk
                    kill_and_finish_removal "$point"
                done

                # A removal is also killed at two of its messages.
                for point in 'Moving the' 'Waiting until every'; do
                    plug "new disk for $point" /mnt/disk3
                    says Done larder disk add $disk
                    kill_and_finish_removal "$point"
                done

                # The second attempt to add the disk follows without a restart.
                plug last /mnt/disk3
                killed 'before restart' larder disk add $disk
                says Done larder disk add $disk

                # So does the second attempt to remove it. Meanwhile, the disk cannot be added.
                killed 'before restart' larder disk remove $disk
                refuses 'being removed' larder disk add $disk
                says Done larder disk remove $disk

                cmp before {CONF}
                {VERIFY}"""))

    def test_a_killed_replacement_is_finished(self):
        self.run_isolated(
            self.new_store("store1", disks=2),
            on("store1", f"""
                fill
                cp {CONF} before

                # Puts a new disk at /mnt/$1, and kills its replacement at the point $2.
                kill_replacement() {{
                    plug "new $1 for $2" /mnt/$1
                    killed "$2" larder disk replace /mnt/$1/larder
                }}
                restart_and_check() {{
                    systemctl restart larder-server
                    intact
                }}

                # At these points, the job has not yet set up the new disk.
                for point in 'before stop' 'after stop'; do
                    kill_replacement disk2 "$point"
                    restart_and_check
                    says Done larder disk replace /mnt/disk2/larder

                    # Disk 1 has the index, so the service cannot start before that disk is set up.
                    kill_replacement disk1 "$point"
                    says Done larder disk replace /mnt/disk1/larder
                done

                # At these points, the new disk is set up.
                for point in 'before start' 'after start' 'Waiting until every'; do
                    for disk in disk2 disk1; do
                        kill_replacement $disk "$point"
                        restart_and_check
                        says Done larder disk replace /mnt/$disk/larder
                    done
                done

                cmp before {CONF}
                {VERIFY}"""))
