"""`larder init` reopens a store with the root password after its system disk is lost.

on(HOST, ...) runs shell commands on a simulated machine, and the test fails at the first that fails. $CA is
the store's ca.pem, and $SECURITY is the folder with the machine's secrets. The scripts use these functions,
from the shell files in support/:

    fill, intact                     store 30 objects, and check that they are unchanged
    add_users, describe_users        add a policy and the access keys app, ann and job, and print them
    expect STATUS PATTERN COMMAND    checks the command's exit status and output
    says PATTERN COMMAND             expects the status 0 and this output
    harmless STATUS PATTERN COMMAND  expects this status and output, and an unchanged machine
    refuses PATTERN COMMAND          expects the status 1, this output, and an unchanged machine
    await COMMAND                    repeats the command until it succeeds
    killed POINT COMMAND             kills it at a call of systemctl ('before stop') or a line of output
    status_of CURL_ARGUMENT...       prints the HTTP status of a request
    secret_key_of NAME [FILE]        prints an access key's secret key, by default from $SECURITY
"""
from jobs import CONF, VERIFY
from secret_jobs import DONE, SecretsTest
from secret_search import MARKERS, search, secrets_in
from simulated_machines import on, runbook

PAGE = "tools/manual/larder-secrets.7.md"
INIT = "larder init /mnt/disk1/larder /mnt/disk2/larder"
REPLACE = "larder secrets replace --yes"
PASSWORD = "/etc/larder/root-password"
OBJECT = "https://store1:9000/objects/1"
SERVER_LOG = "$TOP/clone/$HOSTNAME-larder-server.log"
WRONG_PASSWORD = "'does not open'"

# These are pieces of scripts. The operator keeps the recorded password in ~/recorded.
REINSTALL = f"""
systemctl stop larder-server
rm -r /etc/larder /var/lib/larder
apt install larder_.deb
echo 'voltimeout = 60s' >>{CONF}
"""
REOPEN = f"says 'will be reopened.*Done.*Record the root password' {INIT} <~/recorded"
STORE_IS_COMPLETE = f"""
{VERIFY}
describe_users | diff - ~/users
says 200 status_of -u owner:$(cat {PASSWORD}) {OBJECT}
says 200 status_of -u app:$(secret_key_of app) {OBJECT}
"""
# After this, the root password also protects the store's key.
ENCRYPT = """
larder bucket safe --create --encrypt
echo 'the plain text of an encrypted object' | larder put safe/object -
"""
DECRYPTS = "says 'the plain text of an encrypted object' larder get safe/object -"


class Reopen(SecretsTest):
    def used_store(self, options=""):
        """Returns a script that creates a store with objects and users, and records its password.

        The disks write synchronously, so that even a temporary file leaves its content in the image.
        """
        return self.new_machine("store1", disks=2) + on("store1", f"""
            for disk in /mnt/*; do mount -o remount,sync $disk; done
            says 'Record the root password' {INIT} {options}
            cp {PASSWORD} ~/recorded
            cp $CA ~/ca.pem

            fill
            add_users
            describe_users >~/users
            secret_key_of app >~/app""")

    def test_the_root_password_restores_everything_and_no_data_disk_has_a_secret(self):
        self.run_isolated(
            self.used_store(),
            on("store1", f"{ENCRYPT}\ncp -r $SECURITY $TOP/secrets"),
            on("store1", REINSTALL),
            on("store1", f"""
                refuses 'no password was given' {INIT} </dev/null
                refuses {WRONG_PASSWORD} {INIT} <<<'another password'

                # A terminal is asked for the password, and does not show it.
                type_password() {{ await 'grep "Root password:" ~/screen'; cat ~/recorded; }}
                type_password | harmless 0 'because of --dry-run' script -qefc '{INIT} --dry-run' ~/screen
                expect 1 '' grep -f ~/recorded ~/screen

                # One disk's copy is enough.
                truncate -s 100 /mnt/disk1/larder/secrets.enc"""),
            runbook("store1", "Restore the secrets with the root password", page=PAGE,
                    **{"larder init": "<~/recorded larder init"}),
            on("store1", f"""
                {STORE_IS_COMPLETE}
                cmp $CA ~/ca.pem
                cmp {PASSWORD} ~/recorded
                says 200 status_of -u app:$(cat ~/app) {OBJECT}
                {DECRYPTS}
                cmp /mnt/disk[12]/larder/secrets.enc"""),

            # If only the secrets directory is lost, the command finds the password in its file.
            on("store1", f"""
                systemctl stop larder-server
                rm -r /var/lib/larder/secrets
                expect 1 '' systemctl start larder-server
                says "run 'larder init'" journalctl -u larder-server
                {INIT} </dev/null
                {STORE_IS_COMPLETE}
                systemctl stop larder-server"""))

        secrets = [*MARKERS.items(), *secrets_in(self.home / "secrets").items(),
                   ("an encrypted object", b"plain text of an encrypted")]
        images = list(self.home.glob("store1-disk*.img"))
        self.assertEqual(len(images), 2)
        self.assertEqual(search(images, secrets), set())

    def test_a_killed_reopening_is_finished_with_the_former_name_of_the_root_access_key(self):
        self.run_isolated(
            self.used_store("--root-user ann2"),
            on("store1", REINSTALL),
            on("store1", f"""
                install -g larder -m 640 ~/recorded {PASSWORD}
                killed 'before enable' {INIT}
                killed 'after start' {INIT}
                says Done {INIT}
                says 200 status_of -u ann2:$(cat ~/recorded) {OBJECT}
                describe_users | diff - ~/users"""))

    def test_only_the_latest_password_opens_the_copy(self):
        def await_new_copy(change):
            return f"""
                cp /mnt/disk2/larder/secrets.enc ~/copy
                mv ~/recorded ~/former
                {change}
                await '! cmp ~/copy /mnt/disk2/larder/secrets.enc'
                {REINSTALL}
                refuses {WRONG_PASSWORD} {INIT} <~/former
                {REOPEN}
                {STORE_IS_COMPLETE}"""

        self.run_isolated(
            self.used_store(),
            on("store1", await_new_copy(f"""
                echo an-edited-password | tee ~/recorded >{PASSWORD}
                systemctl restart larder-server
                await 'grep "Record it outside this machine" {SERVER_LOG}'""")),
            on("store1", await_new_copy("""
                says 'Record it outside' larder key add owner --rotate
                await '[ $(secret_key_of owner) != an-edited-password ]'
                secret_key_of owner >~/recorded""")))

    def test_the_new_password_opens_the_copy_after_the_secrets_were_replaced(self):
        self.run_isolated(
            self.used_store(),
            on("store1", f"""
                {ENCRYPT}
                cp -a /etc/larder ~/old-etc
                cp -a /mnt/disk2/larder/secrets.enc ~/old-copy
                says 'Record the new root password.*'{DONE} {REPLACE} new-keys
                mv ~/recorded ~/leaked
                cp {PASSWORD} ~/recorded
                cp $CA ~/ca.pem
                {REINSTALL}

                # The leaked password opens nothing, even if one disk has missed the replacement.
                cp -a ~/old-copy /mnt/disk2/larder/secrets.enc
                refuses {WRONG_PASSWORD} {INIT} <~/leaked

                # An outdated copy of the configuration does no harm.
                cp -a ~/old-etc/. /etc/larder
                {REOPEN}
                {STORE_IS_COMPLETE}
                cmp $CA ~/ca.pem
                {DECRYPTS}
                says 200 status_of -u app:$(secret_key_of app new-keys) {OBJECT}
                says 403 status_of -u owner:$(cat ~/leaked) {OBJECT}"""))

    def test_the_recorded_password_opens_the_copy_wherever_a_replacement_was_killed(self):
        # In the first two cases, the secret keys are not rotated yet.
        interruptions = [
            f"killed 'before restart' {REPLACE} first-keys",

            # The start saves the new secrets, but no master encrypts the access keys with them.
            f"""
            killed 'before restart' {REPLACE} second-keys
            systemctl stop larder-server
            runuser -u larder -- larder server --setup-only --config {CONF}""",

            # The job has rotated the secret keys, and waits for the paused service to encrypt its copy.
            f"""
            larder key rotate-all rotated-keys
            secret_key_of owner rotated-keys | tee ~/recorded >{PASSWORD}
            killed 'after restart' {REPLACE} third-keys
            await 'larder status | grep "old secret keys still work"'
            kill -STOP $(cat /run/larder-server.pid)
            killed 'The new password' sh -c 'exec {REPLACE} third-keys >&2'
            cp /mnt/disk2/larder/secrets.enc ~/copy
            kill -CONT $(cat /run/larder-server.pid)
            await '! cmp ~/copy /mnt/disk2/larder/secrets.enc'"""]

        self.run_isolated(
            self.used_store(),
            *(on("store1", f"{interruption}\n{REINSTALL}\n{REOPEN}\n{STORE_IS_COMPLETE}")
              for interruption in interruptions),

            # The command has saved the rotated password, and the former one opens nothing any more.
            on("store1", f"""
                [ $(cat {PASSWORD}) = $(secret_key_of owner third-keys) ]
                {REINSTALL}
                refuses {WRONG_PASSWORD} {INIT} <~/recorded"""))

    def test_a_removed_root_access_key_does_not_bring_its_leaked_password_back(self):
        self.run_isolated(
            self.used_store(),
            on("store1", """
                cp /mnt/disk2/larder/secrets.enc ~/copy
                larder key add owner --rotate
                await '! cmp ~/copy /mnt/disk2/larder/secrets.enc'
                cp /mnt/disk2/larder/secrets.enc ~/copy

                # The service follows the store's access keys in order.
                larder key add successor --permissions admin,keys
                larder key remove owner
                larder key add later --bucket photos
                await 'grep ^later $SECURITY/credentials'
                systemctl stop larder-server

                cmp ~/copy /mnt/disk2/larder/secrets.enc"""))

    def test_the_copy_follows_the_password_beside_the_operators_credentials_file(self):
        self.run_isolated(
            self.new_machine("store1", disks=2),
            on("store1", f"""
                {INIT}
                echo 'filed a-secret-key read' | install -g larder -m 640 /dev/stdin /etc/larder/keys
                larder config set --yes credentials /etc/larder/keys
                cp {PASSWORD} ~/former

                says 'Record the new root password' {REPLACE} new-keys
                cp {PASSWORD} ~/recorded

                systemctl stop larder-server
                rm -r /var/lib/larder/secrets {PASSWORD}
                refuses {WRONG_PASSWORD} {INIT} <~/former
                {REOPEN}"""))

    def test_the_package_takes_over_disks_whose_secrets_were_in_memory(self):
        self.run_isolated(
            self.new_machine("store1", disks=2),
            on("store1", f"""
                openssl rand -hex 20 >~/recorded
                install -d -o larder -g larder /mnt/disk{{1,2}}/larder
                LARDER_ROOT_USER=owner LARDER_ROOT_PASSWORD=$(cat ~/recorded) \\
                    setpriv --reuid larder --regid larder --clear-groups \\
                    larder server --listen 0.0.0.0 --advertise store1 /mnt/disk{{1,2}}/larder >~/log 2>&1 &
                await 'grep "Try it" ~/log'
                (export LARDER_STORE=/mnt/disk1/larder; {ENCRYPT})
                kill $!
                wait

                {REOPEN}
                {DECRYPTS}
                test -e $SECURITY/token -a ! -e /mnt/disk1/larder/secrets-dir.enc"""))

    def test_every_machine_of_a_store_that_encrypts_has_a_copy(self):
        self.run_isolated(
            self.used_store(),
            self.new_machine("store2", disks=2),
            on("store2", "ssh store1 larder token | larder join /mnt/disk{1,2}/larder"),
            on("store1", ENCRYPT),
            on("store2", f"""
                ssh store1 cat recorded >~/recorded
                await 'test -e /mnt/disk2/larder/secrets.enc -a -e /mnt/disk2/larder/key-ring'
                {REINSTALL}
                {REOPEN}
                {DECRYPTS}"""))

    def test_a_machine_that_has_joined_gets_a_copy_when_it_is_left_alone(self):
        self.run_isolated(
            self.used_store(),
            self.new_machine("store2", disks=2),
            self.new_machine("store3", disks=2),
            on("store2", "ssh store1 larder token | larder join /mnt/disk{1,2}/larder"),
            on("store3", "ssh store1 larder token | larder join /mnt/disk{1,2}/larder"),
            on("store2", """
                ssh store1 cat recorded >~/recorded
                ssh store1 cat users >~/users
                test ! -e /mnt/disk2/larder/secrets.enc"""),

            # The first machine reopens its disks as a member of the cluster.
            on("store1", f"{REINSTALL}\n{REOPEN}\n{STORE_IS_COMPLETE}"),

            # The masters restart after each of these changes.
            on("store2", "larder config set --yes replicas 2"),
            on("store1", "await 'larder retire --yes store1' && systemctl stop larder-server"),
            on("store3", "await 'larder retire --yes store3' && systemctl stop larder-server"),
            on("store2", "await 'test -e /mnt/disk2/larder/secrets.enc'"),
            on("store2", f"{REINSTALL}\n{REOPEN}\n{STORE_IS_COMPLETE.replace('store1', 'store2')}"))
