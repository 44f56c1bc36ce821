"""`larder secrets replace` refuses what is unsafe, survives being killed, and gives advice that works.

The command replaces the cluster secret, the CA and the secret keys, and writes the new secret keys to the
file that it is given. Its job has three steps. It restarts the service with a new cluster secret, waits until
every other machine has got that secret through `larder join`, and finally replaces the secret keys.

on(HOST, ...) runs shell commands on a simulated machine, and the test fails at the first that fails. All
machines share the directory $TOP, and $CA is the path of the store's current CA certificate. Three imported
constants are pieces of shell:

    DONE            a quoted pattern for the command's message "Done: the store's secrets are replaced."
    AWAIT_FAILOVER  waits until `larder status` says that the store survives the failure of any one machine
    VERIFY          checks the objects of `fill`, and runs `larder verify --deep`

The scripts use these functions, from the shell files in support/:

    fill, intact                     store 30 objects, and check that they are unchanged
    expect STATUS PATTERN COMMAND    checks the command's exit status and output
    says PATTERN COMMAND             expects the status 0 and this output
    harmless STATUS PATTERN COMMAND  expects this status and output, and an unchanged machine
    refuses PATTERN COMMAND          expects the status 1, this output, and an unchanged machine
    answers TEXT COMMAND             types TEXT on the command's terminal
    await COMMAND                    repeats the command until it succeeds
    killed POINT COMMAND             kills it at a call of systemctl ('before stop') or a line of output
    set_up_copy, run_night           set up a nightly offsite copy, and check that it still works
    status_of CURL_ARGUMENT...       prints the HTTP status of a request
    secret_key_of NAME FILE          prints an access key's secret key from that file
    begin_replacing FILE             starts `larder secrets replace` in the background
    join_as_advised                  runs the `larder join` line that it has printed for the other machines
    end_replacing PATTERN            waits until it has succeeded with this output
"""
from jobs import AWAIT_FAILOVER, CONF, VERIFY
from secret_jobs import DONE, SecretsTest
from simulated_machines import HOSTS, on
from timing import real_timeouts

REPLACE = "larder secrets replace"
PASSWORD = "/etc/larder/root-password"
SERVER_LOG = "$TOP/clone/$HOSTNAME-larder-server.log"

# These are quoted patterns for two warnings of `larder status`.
UNFINISHED = "'has not finished replacing'"
KEYS_WORK = "'the old secret keys still work'"

# These are pieces of scripts. The first machine has its secrets on its data disks, so NO_WARNING ignores the
# advice to move them.
NO_WARNING = """
larder status >status 2>&1
sed -i "/data disks have the store's secrets/d" status
expect 1 '' grep -i secret status
"""
KEEP_OLD_SECRETS = f"""
cp {PASSWORD} $TOP/old-password
cp $CA $TOP/old-ca.pem
cp /mnt/disk1/larder/security/secret $TOP/old-secret
larder token >$TOP/old-token
"""
# The new root password works, and the old password, cluster secret and CA do not. curl exits with 60 if it
# does not trust the server's certificate.
OLD_SECRETS_FAIL = """
await 'status_of -u owner:$(secret_key_of owner $TOP/new-keys) https://$HOSTNAME:9000/objects/1 | grep 200'
says 403 status_of -u owner:$(cat $TOP/old-password) https://$HOSTNAME:9000/objects/1
expect 1 '403.*different cluster secret' larder ls --secret $TOP/old-secret
expect 60 '' curl -s --cacert $TOP/old-ca.pem https://$HOSTNAME:9000
"""
RESTART_WITH_OLD_PASSWORD = f"""
cp $TOP/old-password {PASSWORD}
truncate -s 0 {SERVER_LOG}
systemctl restart larder-server
await 'grep "the store has revoked that secret key" {SERVER_LOG}'
"""


class StoreTest(SecretsTest):
    def first_machine(self):
        """Returns a script that starts a store with a root access key, and its secrets on its data disks.

        The store has the objects of `fill` and an offsite copy. Copies of its secrets are in $TOP/old-*.
        """
        store = self.new_store("store1", disks=1, settings=["listen=0.0.0.0", "advertise=store1"])
        add_root_key_and_data = on("store1", f"""
            openssl rand -hex 20 | install -g larder -m 640 /dev/stdin {PASSWORD}
            echo root-user=owner >>{CONF}
            echo root-password-file={PASSWORD} >>{CONF}
            systemctl restart larder-server

            fill
            set_up_copy
            {KEEP_OLD_SECRETS}""")
        return store + add_root_key_and_data


class OneMachine(StoreTest):
    def test_a_killed_job_is_finished_with_the_same_secret(self):
        self.run_isolated(
            self.first_machine(),
            on("store1", f"""
                # The first run saves a new cluster secret, and is killed before it restarts the service.
                killed 'before restart' {REPLACE} --yes $TOP/new-keys
                cp /etc/larder/secret first-secret
                says {UNFINISHED} larder status

                # Configuration management rewrites server.conf without its comments.
                sed -i '/^#/d' {CONF}
                says {UNFINISHED} larder status

                # The second run restarts the service, and is killed before it replaces the secret keys.
                killed 'after restart' {REPLACE} $TOP/new-keys
                await "grep {KEYS_WORK} <(larder status)"
                says 200 status_of -u owner:$(cat $TOP/old-password) https://store1:9000/objects/1

                # The third run finishes. It renews the offsite copy's access key, tells the operator to skip
                # that access key, and does not report the expected refusal of the old secret key.
                says "Continuing.*offsite copy has the new secrets.*"{DONE} {REPLACE} $TOP/new-keys | tee said
                grep 'Skip offsite-' said
                expect 1 '' grep 'had refused' said

                # Another job must not overwrite the file with the new secret keys.
                refuses 'name a new file' {REPLACE} --yes $TOP/new-keys

                # The cluster secret is still that of the first run, and the root password's file is current.
                cmp first-secret /etc/larder/secret
                [ $(cat {PASSWORD}) = $(secret_key_of owner $TOP/new-keys) ]

                # Only the new secrets work, and the offsite copy and the objects are intact.
                {NO_WARNING}
                {OLD_SECRETS_FAIL}
                run_night
                {VERIFY}"""),

            # Neither a restart nor the old password file brings an old secret back.
            on("store1", f"""
                systemctl restart larder-server
                await larder status
                {OLD_SECRETS_FAIL}"""),
            on("store1", f"""
                {RESTART_WITH_OLD_PASSWORD}
                {OLD_SECRETS_FAIL}"""),

            # A new job makes a new secret.
            on("store1", f"""
                says {DONE} {REPLACE} --yes newer
                expect 1 differ cmp first-secret /etc/larder/secret"""))

    def test_a_refusal_changes_nothing(self):
        security = "/mnt/disk1/larder/security"
        advised_command = "chgrp larder /etc/larder/secret; chmod 640 /etc/larder/secret"
        self.run_isolated(
            self.new_store("store1", disks=1),
            on("store1", f"""
                # The store has no secrets until `larder token` creates them.
                refuses 'no secrets to replace' {REPLACE} --yes keys
                larder token --listen 0.0.0.0 >/dev/null

                # These runs lack a confirmation, or a suitable file for the new secret keys.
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
                grep -F "First run '{advised_command}'" said
                {advised_command}

                # The command refuses without the token, which has its copy of the old cluster secret.
                mv {security}/token .
                refuses 'lost its copy' {REPLACE} --yes keys
                mv token {security}

                # Now it succeeds, and only the owner can read the new secret keys.
                says {DONE} answers y '{REPLACE} keys'
                says ^600 stat -c %a keys"""))

    def test_it_warns_about_a_volume_that_no_service_of_the_store_runs(self):
        self.run_isolated(
            self.new_machine("store1", disks=2),
            on("store1", f"""
                larder init /mnt/disk1/larder

                # The service runs the only volume, so there is no warning.
                {REPLACE} --dry-run keys &>said
                expect 1 '' grep 'runs the volume' said

                # A volume that was started by hand would continue to accept the old cluster secret.
                security=$SECURITY
                mkdir /mnt/disk2/volume
                larder-volume --dir /mnt/disk2/volume --listen 0.0.0.0 --port 3010 \\
                    --secret $security/secret \\
                    --tls-cert $security/server.pem --tls-key $security/server.pem --tls-ca $CA &>volume.log &
                volume=$!
                await larder add-volume store1:3010
                await "{REPLACE} --dry-run keys 2>&1 | grep 'volume store1:3010, so it accepts the old'"
                kill $volume"""))

    def test_a_replacement_by_hand_is_not_taken_for_finished(self):
        advised_command = "larder key rotate-all ~/new-keys"
        self.run_isolated(
            self.first_machine(),
            on("store1", f"""
                # The operator replaces the cluster secret and the CA by hand, but not the secret keys.
                echo larder-new-ca:$(openssl rand -hex 32) >secret
                install -g larder -m 640 secret /etc/larder
                echo secret=/etc/larder/secret >>{CONF}
                systemctl restart larder-server
                await "grep {KEYS_WORK} <(larder status)"

                # The command starts no second job. Its advice finishes the first.
                refuses 'earlier replacement is unfinished' {REPLACE} --yes keys | tee said
                grep -F "finish it with '{advised_command}'" said
                {advised_command}
                {NO_WARNING}"""))


class ThreeMachines(StoreTest):
    @real_timeouts
    def test_the_job_runs_on_a_machine_that_has_joined(self):
        """store1 has founded the store, and keeps its old root password."""
        advised_command = "ssh store2 larder token | larder join"
        self.run_isolated(
            self.first_machine(),
            *(self.new_machine(host, disks=1) for host in HOSTS[1:]),
            *(on(host, "ssh store1 larder token | larder join /mnt/disk1/larder") for host in HOSTS[1:]),

            # store2 restarts with the new cluster secret. Its job then waits for store1 and store3, which
            # still have the old secret and can no longer talk to it.
            on("store2", f"""
                {AWAIT_FAILOVER}
                killed 'after restart' {REPLACE} --yes $TOP/new-keys
                cp /etc/larder/secret first-secret
                begin_replacing $TOP/new-keys
                expect 1 {UNFINISHED} larder status
                await "grep 'If the secrets are being replaced' <(larder status)"
                refuses 'half replaced.*larder join' larder take-over --yes"""),

            # store3 starts no job of its own, and gets the new cluster secret by following the advice.
            # The secret keys are not replaced yet, because store1 still has the old cluster secret.
            on("store3", f"""
                refuses 'running with other secrets' {REPLACE} --yes keys | tee said
                grep -F "replaced there, run '{advised_command}'" said
                {advised_command}
                await "grep {KEYS_WORK} <(larder status)"
                [ ! -e $TOP/new-keys ]"""),

            # An old token does not help store1.
            on("store1", "refuses 'running with other secrets' larder join --token $TOP/old-token"),

            # store1 gets the new cluster secret last, and the job on store2 then finishes.
            on("store1", "join_as_advised"),
            on("store2", f"""
                end_replacing 'root password.*'{DONE}
                cmp first-secret /etc/larder/secret"""),

            # The old secrets fail everywhere, even after an old token or password returns.
            *(on(host, AWAIT_FAILOVER + NO_WARNING + OLD_SECRETS_FAIL) for host in HOSTS),
            on("store1", f"""
                larder join --token $TOP/old-token || true
                {OLD_SECRETS_FAIL}"""),
            on("store1", f"""
                {RESTART_WITH_OLD_PASSWORD}
                {AWAIT_FAILOVER}
                {OLD_SECRETS_FAIL}"""),
            on("store1", "run_night"),
            on("store1", VERIFY))
