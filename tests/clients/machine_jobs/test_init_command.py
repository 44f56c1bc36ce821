"""`larder init` and `larder config set`. test_first_steps and test_production follow their pages.

on(HOST, ...) runs shell commands on a simulated machine, and the test fails at the first that fails. The
scripts use these functions (see support/jobs.py):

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
from jobs import CONF, HAS_FAILOVER, JobsTest
from simulated_machines import on

DIRS = "/mnt/disk1/larder /mnt/disk2/larder"
READY = "'Done: the store is ready'"
JOIN = f"ssh store1 larder token | larder join {DIRS}"


def sign_in(*, user, port):
    """Returns a command that fails unless S3 is on this port, and accepts the user with the root password."""
    return ("curl -fsS --cacert /mnt/disk1/larder/security/ca.pem "
            f'-u "{user}:$(cat /etc/larder/root-password)" https://store1:{port}/')


class Init(JobsTest):
    def test_wrong_arguments_and_a_dry_run_change_nothing(self):
        self.run_isolated(
            self.new_machine("store1", disks=2),
            on("store1", f"""
                # The machine has no store yet.
                refuses 'larder init DIR' larder status
                harmless 0 'created on 2 disks.*--dry-run' larder init --dry-run {DIRS}

                # Each directory needs its own disk, and no disk is mounted at /mnt/disk3.
                refuses 'on the root file system' larder init /mnt/disk1/larder /mnt/disk3/larder
                refuses 'same file system' larder init /mnt/disk1/a /mnt/disk1/b

                # The name to be advertised is mistyped.
                refuses 'stroe1, which this machine cannot resolve' larder init --advertise stroe1 {DIRS}

                # An invalid option has the exit status 2.
                harmless 2 'without a scheme' larder init --advertise https://store1:9000 {DIRS}
                harmless 2 'root-user is not valid' larder init --root-user 'a b' {DIRS}"""))

    def test_an_existing_password_file_must_be_private(self):
        self.run_isolated(
            self.new_machine("store1", disks=2),
            on("store1", f"""
                install -m 644 /dev/stdin /etc/larder/root-password <<<'my own password'
                refuses 'every user of this machine can read' larder init {DIRS}

                # If only root can read the file, the command opens it to the service.
                chmod 600 /etc/larder/root-password
                harmless 0 'created on 2 disks' larder init --dry-run {DIRS}
                says {READY} larder init {DIRS}
                says 'root:larder 640' stat -c '%U:%G %a' /etc/larder/root-password
                says 'my own password' cat /etc/larder/root-password"""))

    def test_it_refuses_a_server_conf_that_contradicts_the_command(self):
        self.run_isolated(
            self.new_machine("store1", disks=2),
            on("store1", f"""
                install -g larder -m 640 /dev/stdin /etc/larder/root-password <<<'my own password'
                cp {CONF} ~/conf

                echo 'dir = /mnt/disk2/mine' >>{CONF}
                refuses 'lists other directories' larder init {DIRS}
                cp ~/conf {CONF}

                echo 'machines = store1,store2,store3' >>{CONF}
                refuses "has the line 'machines'" larder init {DIRS}
                cp ~/conf {CONF}

                echo 'advertise = other' >>{CONF}
                refuses "another value for 'advertise'" larder init --advertise store1 {DIRS}"""))

    def test_a_failed_start_is_undone_and_keeps_an_existing_password_file(self):
        self.run_isolated(
            self.new_machine("store1", disks=2),
            on("store1", f"""
                install -g larder -m 640 /dev/stdin /etc/larder/root-password <<<'my own password'

                # The master needs port 3000, so the start fails.
                echo 's3 = 3000' >>{CONF}
                cp {CONF} ~/conf
                expect 1 'was undone.*was not created' larder init {DIRS}

                cmp {CONF} ~/conf
                says 'my own password' cat /etc/larder/root-password"""))

    def test_a_failed_start_shows_the_end_of_the_log(self):
        self.run_isolated(
            self.new_machine("store1", disks=2),
            on("store1", f"""
                larder init {DIRS}
                systemctl stop larder-server
                seq -f 'line %g' 20 >>$TOP/clone/store1-larder-server.log

                # The master needs port 3000, so the start fails.
                echo 's3 = 3000' >>{CONF}
                expect 1 'line 19.*line 20.*3000.*could not start' larder init {DIRS}"""))

    def test_a_long_wait_names_its_cause(self):
        """No machine has the address 192.0.2.9, but init cannot know that no router translates it."""
        self.run_isolated(
            self.new_machine("store1", disks=2),
            on("store1", f"""
                larder init --advertise 192.0.2.9 {DIRS} &>said &
                await "grep 'advertises 192.0.2.9, which is not one of its addresses' said"
                kill $!
                wait $! || true
                says 'could not ask the store.*192.0.2.9' cat said

                # The advice works.
                larder config set --yes advertise store1
                says {READY} larder init {DIRS}"""))

    def test_it_never_replaces_a_store(self):
        """The file has-store on the system disk records that the machine has had a store."""
        self.run_isolated(
            self.new_machine("store1", disks=2),
            on("store1", f"""
                cp {CONF} ~/conf
                says {READY} larder init {DIRS}
                fill

                # The same command may be repeated, but not with other directories or options.
                harmless 0 'already have the store.*Done' larder init {DIRS}
                refuses 'already has a store.*larder disk add' larder init /mnt/disk1/larder
                harmless 0 'already have the store.*Done' larder init --secrets-on-system-disk {DIRS}
                refuses "another value for 'root-user'" larder init --root-user ann {DIRS}

                # The disks are not mounted.
                systemctl stop larder-server
                umount /mnt/disk1 /mnt/disk2
                refuses 'has had a store' larder init --allow-shared {DIRS}

                # The system is reinstalled, and the disks still have the store.
                plug store1-disk1 /mnt/disk1
                plug store1-disk2 /mnt/disk2
                cp ~/conf {CONF}
                rm /var/lib/larder/has-store
                refuses 'a store with other directories' larder init /mnt/disk1/larder

                # With all its directories, the machine has its objects and its root password again.
                says 'will be reopened.*Done' larder init {DIRS}
                intact
                {sign_in(user="owner", port=9000)}"""))

    def test_an_earlier_store_keeps_its_secrets_until_the_advice_of_its_status_is_followed(self):
        advised_command = "larder config set secrets-dir /var/lib/larder/secrets"
        self.run_isolated(
            self.new_machine("store1", disks=2),
            on("store1", f"""
                # Release 1.7.0 wrote no line for the secrets.
                echo 'secrets-dir =' >>{CONF}
                says 'secrets are on every data disk' larder init {DIRS}
                sed -i /^secrets-dir/d {CONF}

                # Neither a restart nor the same command moves the secrets.
                systemctl restart larder-server
                harmless 0 'already have the store.*Done' larder init {DIRS}
                test -e /mnt/disk1/larder/security/secret
                says "run '{advised_command}'" larder status

                says 'root password' {advised_command} --yes
                says '^$' find /mnt -name secret -o -name token -o -name credentials
                test -e /mnt/disk2/larder/secrets.enc
                larder status &>status
                expect 1 '' grep secrets status"""),

            # A machine that joins has neither the secrets nor their encrypted copy on its data disks.
            on("store1", f"sed -i /^secrets-dir/d {CONF}; systemctl restart larder-server"),
            on("store1", "larder config unset --yes secrets-dir; await ls /mnt/disk1/larder/security/token"),
            on("store1", "await '[ ! -e /mnt/disk2/larder/secrets.enc ] && larder status'"),
            self.new_machine("store2", disks=2),
            on("store2", f"""
                {JOIN}
                says '^$' find /mnt -name 'secret*' -o -name token -o -name credentials"""))

    def test_it_keeps_settings_and_finishes_after_each_kill(self):
        init = f"larder init --root-user ann {DIRS}"
        self.run_isolated(
            self.new_machine("store1", disks=2),
            on("store1", f"""
                # A setting can be saved before the machine has a store.
                says 'Saved in' larder config set s3 9100
                test ! -e /var/lib/larder/store

                # The first run creates the root password. The fourth run finishes the job.
                killed 'before enable' {init}
                cp /etc/larder/root-password ~/first-password
                killed 'before start' {init}
                killed 'after start' {init}
                says 'https://store1:9100.*ann, whose password.*Record the root password' {init}

                # The password is still that of the first run, and only root and the service can read it.
                cmp /etc/larder/root-password ~/first-password
                says '^root:larder 640$' stat -c '%U:%G %a' /etc/larder/root-password

                # The service is enabled, the data disks have no secrets, and S3 has the saved port.
                test -e /etc/larder-server.enabled
                says '^$' find /mnt -name secret -o -name token -o -name credentials
                {sign_in(user="ann", port=9100)}"""))


class ConfigSet(JobsTest):
    def filled_store(self):
        """Returns a script that creates a store with two disks and two replicas, and with S3 on port 9000."""
        return self.new_machine("store1", disks=2) + on("store1", f"larder init {DIRS}; fill")

    def test_a_mistake_changes_nothing(self):
        self.run_isolated(
            self.filled_store(),
            on("store1", """
                # The name is unknown, or has too many or too few values.
                harmless 2 "no setting 'colour'" larder config set colour red
                harmless 2 'Separate the items' larder config set name a.example b.example c.example
                harmless 2 'config set relay on' larder config set relay

                # The value is invalid. A newline would add another setting to server.conf.
                harmless 2 'scrub-days' larder config set scrub-days soon
                harmless 2 'neither a number' larder config set replicas many
                harmless 2 'must be one line' larder config set zone $'a\\nallow-loss'

                # These settings have their own commands.
                harmless 2 'larder disk add' larder config set dir /mnt/disk1/larder
                harmless 2 'larder take-over' larder config set sole-master on

                # This machine lacks the file, or a third disk.
                refuses 'cannot read /root/cert.pem' larder config set tls-cert cert.pem
                refuses 'requires 3 disks' larder config set replicas 3

                # The name has a typo, or the address is not this machine's.
                refuses 'stroe1. does not resolve' larder config set advertise stroe1
                refuses 'not an address of this machine' larder config set --yes listen 192.0.2.99

                # The port belongs to another of larder's servers, or to another program.
                refuses 'the setting port also takes port 3000' larder config set s3 3000
                refuses 'volume-port also takes port 3002' larder config set --dry-run console 3002
                python3 -m http.server --directory "$(mktemp -d)" 9100 &>/dev/null &
                listener=$!
                until curl --silent --output /dev/null http://127.0.0.1:9100/; do sleep 0.1; done
                refuses 'another program listens on port 9100' larder config set s3 9100
                kill $listener

                # The file or the option is there, but the service could not use it.
                echo wrong | install -g larder -m 640 /dev/stdin /etc/larder/wrong
                refuses 'wrong: line 1' larder config set webhooks /etc/larder/wrong
                refuses 'tls-cert' larder config set tls-cert /etc/larder/wrong
                refuses 'oidc-issuer' larder config set oidc-issuer ftp://issuer.example
                intact"""))

    def test_fewer_replicas_need_a_confirmation(self):
        self.run_isolated(
            self.filled_store(),
            on("store1", """
                refuses 'will delete replicas.*add --yes' larder config set replicas 1
                refuses 'add --yes' answers n 'larder config set replicas 1'
                harmless 0 'from 2 .auto. to 1.*--dry-run' larder config set --dry-run replicas 1
                says 'Done: replicas is 1' answers y 'larder config set replicas 1'

                # More replicas need none.
                says 'Done: replicas is 2 .auto.' larder config set replicas auto
                intact"""))

    def test_a_setting_that_prevents_the_restart_is_undone_if_possible(self):
        self.run_isolated(
            self.filled_store(),
            on("store1", f"""
                # The file is spoiled after the command has checked it, so the restart fails.
                hooks=/etc/larder/hooks
                spoil="echo wrong >$hooks"
                install -g larder -m 640 /dev/null $hooks
                cp {CONF} ~/conf
                expect 1 'was undone' raced "$spoil" larder config set webhooks $hooks
                cmp {CONF} ~/conf
                intact

                # After a kill, the former value is unknown, so the user must set it again.
                : >$hooks
                killed 'before restart' larder config set webhooks $hooks
                expect 1 'cannot be undone' raced "$spoil" larder config set webhooks $hooks
                larder config set webhooks ''
                systemctl start larder-server
                {sign_in(user="owner", port=9000)}"""))

    def test_a_second_run_finishes_a_killed_change(self):
        self.run_isolated(
            self.filled_store(),
            on("store1", f"""
                # The command also accepts capitals, underscores and equals signs.
                killed 'before restart' larder config set S3=9100 access_log = all
                says 'Restarting.*s3 is 9100.*access-log is all' larder config set S3=9100 access_log = all

                # A third run has nothing to do.
                harmless 0 'Done: s3 is 9100' larder config set s3 9100
                {sign_in(user="owner", port=9100)}"""))

    def test_a_list_and_a_switch_are_set_and_cleared(self):
        self.run_isolated(
            self.filled_store(),
            on("store1", """
                says 'name is a.example,b.example' larder config set name 'a.example, b.example' relay yes
                says 'name is none.*relay is off' larder config set name '' relay off"""))

    def test_unset_undoes_set(self):
        self.run_isolated(
            self.filled_store(),
            on("store1", f"""
                cp {CONF} ~/conf
                says 'scrub-days is 7.*zone is rack.*protect is on' \\
                    larder config set scrub-days 7 zone rack protect on

                refuses 'add --yes' larder config unset zone
                says 'scrub-days +30 +default' larder config unset --yes scrub-days
                says 'zone +store1 +default' larder config unset --yes zone
                says 'protect is off' larder config unset --yes protect
                cmp {CONF} ~/conf
                intact"""))

    def test_a_stopped_service_stays_stopped(self):
        self.run_isolated(
            self.filled_store(),
            on("store1", f"""
                systemctl stop larder-server
                says 'applies when you run .systemctl start' larder config set s3 9200
                says inactive systemctl show --value -p ActiveState larder-server

                systemctl start larder-server
                {sign_in(user="owner", port=9200)}"""))

    def test_it_drops_a_certificate_that_a_failed_start_has_remembered(self):
        self.run_isolated(
            self.filled_store(),
            on("store1", f"""
                openssl req -x509 -newkey ed25519 -nodes -keyout key.pem -out cert.pem \\
                    -subj /CN=store1 -addext subjectAltName=DNS:store1
                openssl genpkey -algorithm ed25519 -out other-key.pem
                install -g larder -m 640 cert.pem key.pem other-key.pem /etc/larder
                cp {CONF} ~/conf

                # A TLS key that does not belong to the certificate is refused before the restart.
                refuses 'nothing was changed' \\
                    larder config set tls-cert /etc/larder/cert.pem tls-key /etc/larder/other-key.pem

                # If such a key arrives after the check, the service cannot start.
                spoil='cp /etc/larder/other-key.pem /etc/larder/key.pem'
                expect 1 'was undone.*former settings' raced "$spoil" \\
                    larder config set tls-cert /etc/larder/cert.pem tls-key /etc/larder/key.pem

                # The store serves with a certificate of its own CA again.
                cmp {CONF} ~/conf
                intact
                {sign_in(user="owner", port=9000)}"""))

    def test_it_says_which_machines_a_setting_affects(self):
        self.run_isolated(
            self.filled_store(),
            self.new_machine("store2", disks=2),
            self.new_machine("store3", disks=2),

            # In a store of two machines, only the first has a master. The second can change the store too.
            on("store2", f"""
                {JOIN}
                says 'Done: relay is on' larder config set relay on"""),

            # With a third machine, each has a master.
            on("store3", f"""
                says {HAS_FAILOVER} eval '{JOIN}'
                refuses 'other machines depend' larder config set port 4000
                says 'applies only to this machine' larder config set scrub-days 7
                says 'masters will restart in turn' larder config set cors https://app.example"""),
            on("store1", """
                await 'larder config cors | grep app.example'
                says 'relay +on' larder config relay
                await intact"""))

    def test_failover_is_turned_off_and_on_without_a_line_in_server_conf(self):
        self.run_isolated(
            self.filled_store(),
            self.new_machine("store2", disks=2),
            on("store2", JOIN),
            self.new_machine("store3", disks=2),
            on("store3", JOIN),
            on("store2", f"""
                cp {CONF} ~/conf

                # Turning failover off needs a confirmation. A run can be repeated, and waits for the result.
                refuses 'Only one machine will serve' larder config set failover off
                says 'failover is off' larder config set --yes failover off
                larder status | grep 'Failover is turned off'
                says 'failover is off' larder config set --yes failover off

                says 'failover is on' larder config set failover on
                await "larder status | grep -i {HAS_FAILOVER}"
                cmp {CONF} ~/conf
                intact"""))
