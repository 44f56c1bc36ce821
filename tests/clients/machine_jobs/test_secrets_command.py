"""`larder secrets replace` refuses what is unsafe, survives being killed, and gives advice that works.

The command replaces the cluster secret, the CA and the secret keys, and writes the new secret keys to the
file that it is given. support/secrets.sh adds status_of, which prints the HTTP status of a request, and
secret_key_of NAME FILE. begin_replacing starts the command in the background, join_as_advised runs the line
that it prints for the other machines, and end_replacing PATTERN awaits its success.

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
from jobs import AWAIT_FAILOVER, CONF, VERIFY
from secret_jobs import DONE, SecretsTest
from simulated_machines import HOSTS, on
from timing import real_timeouts

REPLACE = "larder secrets replace"
PASSWORD = "/etc/larder/root-password"
ROOT_KEY = f"root-user=owner root-password-file={PASSWORD}"
UNFINISHED, KEYS_WORK = "'has not finished replacing'", "'the old secret keys still work'"
NO_WARNING = "larder status >status 2>&1; expect 1 '' grep -i secret status"
KEEP_OLD_SECRETS = f"""
cp {PASSWORD} $TOP/old-password; cp $CA $TOP/old-ca.pem; cp /mnt/disk1/larder/security/secret $TOP/old-secret
larder token >$TOP/old-token"""
# The new root password works, and the old password, cluster secret and CA do not. curl exits with 60 if it
# does not trust the server's certificate.
OLD_SECRETS_FAIL = """
await 'status_of -u owner:$(secret_key_of owner $TOP/new-keys) https://$HOSTNAME:9000/objects/1 | grep 200'
says 403 status_of -u owner:$(cat $TOP/old-password) https://$HOSTNAME:9000/objects/1
expect 1 '403.*different cluster secret' larder ls --secret $TOP/old-secret
expect 60 '' curl -s --cacert $TOP/old-ca.pem https://$HOSTNAME:9000
"""
RESTART_WITH_OLD_PASSWORD = f"""
cp $TOP/old-password {PASSWORD}; : >$TOP/clone/$HOSTNAME-larder-server.log; systemctl restart larder-server
await 'grep "the store has revoked that secret key" $TOP/clone/$HOSTNAME-larder-server.log'
"""


class StoreTest(SecretsTest):
    def first_machine(self):
        """Returns a script that starts a store with a root access key, and its secrets on its data disks."""
        store = self.new_store("store1", disks=1, settings=["listen=0.0.0.0", "advertise=store1"])
        return store + on("store1", f"""
            openssl rand -hex 20 | install -g larder -m 640 /dev/stdin {PASSWORD}
            printf '%s\\n' {ROOT_KEY} >>{CONF}; systemctl restart larder-server
            fill; set_up_copy; {KEEP_OLD_SECRETS}""")


class OneMachine(StoreTest):
    def test_a_killed_job_is_finished_with_the_same_secret(self):
        self.run_isolated(
            self.first_machine(),
            on("store1", f"""
                killed 'before restart' {REPLACE} --yes $TOP/new-keys
                cp /etc/larder/secret first
                says {UNFINISHED} larder status

                killed 'after restart' {REPLACE} $TOP/new-keys
                await "grep {KEYS_WORK} <(larder status)"
                says 200 status_of -u owner:$(cat $TOP/old-password) https://store1:9000/objects/1

                says "Continuing.*offsite copy has the new secrets.*"{DONE} {REPLACE} $TOP/new-keys | tee said
                grep 'Skip offsite-' said
                expect 1 '' grep 'had refused' said
                refuses 'name a new file' {REPLACE} --yes $TOP/new-keys
                cmp first /etc/larder/secret
                [ $(cat {PASSWORD}) = $(secret_key_of owner $TOP/new-keys) ]
                {NO_WARNING}
                {OLD_SECRETS_FAIL}
                run_night
                {VERIFY}"""),

            # Neither a restart nor the old password file brings an old secret back.
            on("store1", "systemctl restart larder-server; await larder status" + OLD_SECRETS_FAIL),
            on("store1", RESTART_WITH_OLD_PASSWORD + OLD_SECRETS_FAIL),

            # A new job makes a new secret.
            on("store1", f"says {DONE} {REPLACE} --yes newer; expect 1 differ cmp first /etc/larder/secret"))

    def test_a_refusal_changes_nothing(self):
        security = "/mnt/disk1/larder/security"
        self.run_isolated(
            self.new_store("store1", disks=1),
            on("store1", f"""
                refuses 'no secrets to replace' {REPLACE} --yes keys
                larder token --listen 0.0.0.0 >/dev/null

                harmless 2 "give 'replace' and a file" {REPLACE}
                harmless 0 'firewall.*because of --dry-run' {REPLACE} --dry-run keys
                refuses 'add --yes' {REPLACE} keys
                refuses 'Continue.*nothing was changed' answers n '{REPLACE} keys'
                refuses 'is in the data directory' {REPLACE} --yes /mnt/disk1/larder/keys
                refuses 'has not written it' {REPLACE} --yes {CONF}
                [ ! -e keys ]

                # The new secret would be readable. The advice in the refusal repairs that.
                chmod 755 /etc/larder
                install -m 644 /dev/null /etc/larder/secret
                refuses 'every user could read' {REPLACE} --yes keys | tee said
                eval "$(grep -oP "First run '\\K[^']*" said)"

                mv {security}/token .
                refuses 'lost its copy' {REPLACE} --yes keys
                mv token {security}
                says {DONE} answers y '{REPLACE} keys'
                says ^600 stat -c %a keys"""))

    def test_a_separate_volume_is_named(self):
        self.run_isolated(
            self.new_machine("store1", disks=2),
            on("store1", f"""
                larder init /mnt/disk1/larder
                {REPLACE} --dry-run keys &>said
                expect 1 '' grep 'runs the volume' said

                security=/mnt/disk1/larder/security
                mkdir /mnt/disk2/volume
                larder-volume --dir /mnt/disk2/volume --listen 0.0.0.0 --port 3010 \\
                    --secret $security/secret \\
                    --tls-cert $security/server.pem --tls-key $security/server.pem --tls-ca $CA &>volume.log &
                volume=$!
                await larder add-volume store1:3010
                await "{REPLACE} --dry-run keys 2>&1 | grep 'volume store1:3010, so it accepts the old'"
                kill $volume"""))

    def test_a_replacement_by_hand_is_not_taken_for_finished(self):
        self.run_isolated(
            self.first_machine(),
            on("store1", f"""
                echo larder-new-ca:$(openssl rand -hex 32) >secret
                install -g larder -m 640 secret /etc/larder
                echo secret=/etc/larder/secret >>{CONF}
                systemctl restart larder-server
                await "grep {KEYS_WORK} <(larder status)"

                refuses 'earlier replacement is unfinished' {REPLACE} --yes keys | tee said
                eval "$(grep -oP "finish it with '\\K[^']*" said)"
                {NO_WARNING}"""))


class ThreeMachines(StoreTest):
    @real_timeouts
    def test_the_job_runs_on_a_machine_that_has_joined(self):
        """store1 has founded the store, and keeps its old root password."""
        self.run_isolated(
            self.first_machine(),
            *(self.new_machine(host, disks=1) for host in HOSTS[1:]),
            *(on(host, "ssh store1 larder token | larder join /mnt/disk1/larder") for host in HOSTS[1:]),

            # The advice names store2 by its address, so the simulated ssh must know that.
            "cp $TOP/store2.pid $TOP/192.0.2.2.pid\n",
            on("store2", f"""
                {AWAIT_FAILOVER}
                killed 'after restart' {REPLACE} --yes $TOP/new-keys
                cp /etc/larder/secret first
                begin_replacing $TOP/new-keys
                expect 1 {UNFINISHED} larder status
                await "grep 'If the secrets are being replaced' <(larder status)"
                refuses 'half replaced.*larder join' larder take-over --yes"""),
            on("store3", f"""
                refuses 'running with other secrets' {REPLACE} --yes keys | tee said
                eval "$(grep -oP "replaced there, run '\\K[^']*" said)"
                await "grep {KEYS_WORK} <(larder status)"
                [ ! -e $TOP/new-keys ]"""),
            on("store1", "join_as_advised"),
            on("store2", f"end_replacing 'root password.*'{DONE}; cmp first /etc/larder/secret"),

            # The old secrets fail everywhere, even after an old token or password returns.
            *(on(host, f"{AWAIT_FAILOVER}; {NO_WARNING}; {OLD_SECRETS_FAIL}") for host in HOSTS),
            on("store1", "larder join --token $TOP/old-token || true" + OLD_SECRETS_FAIL),
            on("store1", RESTART_WITH_OLD_PASSWORD + AWAIT_FAILOVER + OLD_SECRETS_FAIL),
            on("store1", f"run_night; {VERIFY}"))
