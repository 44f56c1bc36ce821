"""Follows larder-secrets(7) on simulated machines, searches their raw disks, and tries leaked secrets.

A test joins shell scripts into one, which fails at the first command that fails. on(HOST, COMMANDS) is a
script for one machine, and $TOP is a directory that all machines share. The scripts use these functions, from
the shell files in support/:

    expect STATUS PATTERN COMMAND  checks the command's exit status and output
    says, refuses                  expect the status 0, or the status 1 and an unchanged machine
    await COMMAND                  repeats the command until it succeeds
    plug IMAGE MOUNT               mounts the disk $TOP/IMAGE.img, which is empty if the name is new
    fill, intact                   store 30 objects, and check that they are unchanged
    set_up_copy, run_night         set up an offsite copy, and check that a run copies new changes
    add_users, describe_users      add a policy and the access keys app, ann and job, and print them
    copy_secrets NAME              copies the machine's secrets to $TOP/NAME, as a thief would
    derive_credentials NAME        adds sessions, a presigned URL and a certificate to that copy
    try_credentials NAME           prints "works" or "refused" for each credential in that copy
    begin_replacing                starts `larder secrets replace --yes` in the background
    end_replacing PATTERN          waits until that command has succeeded, and checks its output

$CA is the store's ca.pem, and $SECURITY is the folder with the machine's secrets.
"""
import base64
import json
import pathlib
import random
import re
import shutil
import tempfile
import unittest
from urllib.parse import quote

import by_hand
from harness import ROOT
from issuer import CLIENT_ID, CLIENT_SECRET, DISCOVERY
from jobs import AWAIT_FAILOVER, CONF, HAS_FAILOVER, VERIFY
from secret_jobs import DONE, SecretsTest
from secret_peers import HOST, ISSUER_PORT, WEBHOOK_PORT
from secret_search import BLOCK, MARKERS, search, secrets_in
from simulated_machines import HOSTS, on, restore_index, runbook

PAGE = "tools/manual/larder-secrets.7.md"

# These are headings of that page.
MOVE_OFF_DATA_DISKS = "Keep the secrets off the data disks"
BACK_UP = "Back up the secrets"
RESTORE_FROM_MACHINE = "Restore the secrets from another machine"
RESTORE_FROM_BACKUP = "Restore the secrets from the backup"
RESTORE_FROM_DISK = "Restore the secrets from a data disk"
RECOVER_WITHOUT_SECRETS = "Recover the objects without the secrets"
LEAK = "A disk, machine or token is lost"
# In the procedure LEAK, one machine runs `larder secrets replace`, and each other machine then joins it.
REPLACE_STEP = 2
JOIN_STEP = 3

ISSUER = f"https://{HOST}:{ISSUER_PORT}"
WEBHOOK = f"http://{HOST}:{WEBHOOK_PORT}/"
WEBHOOK_TOKEN = "the+token/of=the-webhook"
ROOT_PASSWORD = "the+password/of=the-owner"

# The operator has three secrets, and can pass them to the store in files, or in MinIO's variables.
SECRETS_IN_FILES = f"""
cd /etc/larder
echo {ROOT_PASSWORD} >root-password
echo {CLIENT_SECRET} >client-secret
echo hook {WEBHOOK} {WEBHOOK_TOKEN} >webhooks
printf '%s\\n' root-user=owner root-password-file=$PWD/root-password webhooks=$PWD/webhooks \\
    oidc-issuer={ISSUER} oidc-ca=$TOP/issuer.pem oidc-client-id={CLIENT_ID} oidc-policies=readwrite \\
    oidc-client-secret-file=$PWD/client-secret >>server.conf
"""
SECRETS_IN_VARIABLES = f"""
export MINIO_ROOT_USER=owner MINIO_ROOT_PASSWORD={ROOT_PASSWORD}
export MINIO_NOTIFY_WEBHOOK_ENDPOINT_HOOK={WEBHOOK} MINIO_NOTIFY_WEBHOOK_AUTH_TOKEN_HOOK={WEBHOOK_TOKEN}
export MINIO_IDENTITY_OPENID_CONFIG_URL={ISSUER}{DISCOVERY} MINIO_IDENTITY_OPENID_CLIENT_ID={CLIENT_ID}
export MINIO_IDENTITY_OPENID_CLIENT_SECRET={CLIENT_SECRET}
"""
CREDENTIALS_TRIED = 13  # by try_credentials in secrets.sh

# These are pieces of scripts.
LOSE_SECRETS = "systemctl stop larder-server; rm -r /var/lib/larder/secrets"
REINSTALL = "systemctl stop larder-server; rm -r /etc/larder /var/lib/larder; apt install larder_.deb"
INIT_WITHOUT_SECRETS_DIRECTORY = f"echo 'secrets-dir =' >>{CONF}; larder init /mnt/disk{{1,2}}/larder"
REFUSES_TO_START = ("expect 1 '' systemctl start larder-server\n"
                    "says 'missing or outdated' journalctl -u larder-server")
USERS_ARE_UNCHANGED = "describe_users | diff - $TOP/users"
READY = "await larder status; says ^ready larder status"
# Waits until the store accepts uploads, although one machine is down.
READY_WITHOUT_ONE = "await 'echo | larder put probe'"
DATA_DISKS_HAVE_ONLY_THE_CA = ("ls /mnt/disk*/larder/security*/* | diff - <(printf '%s/ca.pem\\n' "
                               "/mnt/disk1/larder/security /mnt/disk2/larder/security-copy)")
KEEP_OLD_SECRETS = """
cd /mnt/disk1/larder
# client.conf has the path of the cluster secret, in quotes.
cp "$(awk -F'"' '/^secret =/ {print $2}' client.conf)" ~/old-secret
cp $CA ~/old-ca.pem
"""
# curl exits with 60 if it does not trust the server's certificate.
OLD_SECRETS_FAIL = READY + """
expect 1 '403.*different cluster secret' larder ls --secret ~/old-secret
says 403 status_of -u app:$(secret_key_of app $TOP/old/credentials) https://localhost:9000
expect 60 '' curl -s --cacert ~/old-ca.pem https://localhost:9000
"""


def follow(host, heading, step=None, **replacements):
    """Returns a script that runs one numbered step below a heading of the page, or all steps.

    Each keyword names a text in the page's commands, and its value replaces that text.
    """
    return runbook(host, heading, steps=[step] if step else None, page=PAGE, **replacements)


def begin_replacing_secrets(host):
    """Returns a script that starts `larder secrets replace` in the background, as the page types it."""
    return follow(host, LEAK, REPLACE_STEP, **{"larder secrets replace": "begin_replacing"})


def install_new_secret(hosts, *, new_ca):
    """Returns a script that stops these machines, and starts them with a new cluster secret.

    The prefix "larder-new-ca:" in a secret makes the machines derive a new CA too.
    """
    def step(number, host, **replacements):
        return runbook(host, "Install a new cluster secret", [number], by_hand.PAGE, **replacements)

    first, *others = hosts
    replacements = {"store2 store3": " ".join(others)}
    if not new_ca:
        replacements["larder-new-ca:"] = ""

    stop_all = "".join(step(1, host) for host in hosts)
    create_and_copy_secret = step(2, first, **replacements)
    start_all = "".join(step(3, host) for host in hosts)
    return stop_all + create_and_copy_secret + start_all


def rotate_all(host):
    """Returns a script that gives all access keys new secret keys, and saves those in ~/new-keys."""
    checked_larder = "says 'ended all sessions.*replace them yourself' larder"
    return runbook(host, "Replace the secrets", steps=[3], page=by_hand.PAGE, larder=checked_larder)


class ThreeMachines(SecretsTest):
    def used_store(self, configure):
        """Returns a script that sets up a store, uses each kind of secret, and copies them to $TOP/old.

        Each machine runs the script `configure` before it starts. $TOP/before gets the verdicts of
        try_credentials for the copy.

        The disks write synchronously, so that even a temporary file leaves its content in the image.
        """
        modules = self.clone / "tests"  # A machine's own /root may hide the repository.
        patterns = "support/*.py", "cluster/*.py", "cluster/support/*.py", "clients/manual/secret_peers.py"
        for pattern in patterns:
            for path in pathlib.Path(ROOT, "tests").glob(pattern):
                shutil.copy(path, modules)

        return "".join([
            # store5 is not part of the store. It runs an OpenID Connect issuer and a webhook target.
            *(self.new_machine(host, disks=2) for host in [*HOSTS, "store5"]),
            on("store5", f"python3 {modules}/secret_peers.py &>$TOP/peers.out &\n"
                         "until [ -s $TOP/job-token ]; do kill -0 $!; sleep 0.05; done"),

            by_hand.prepare(HOSTS),
            *(on(host, "for disk in /mnt/*; do mount -o remount,sync $disk; done\n" + configure)
              for host in HOSTS),
            by_hand.found_cluster(),
            on("store2", f"""
                {AWAIT_FAILOVER}

                # Store objects, and wait until the webhook target has got an event with its token.
                larder bucket objects --create --notify hook
                mkdir $TOP/objects
                for i in {{1..9}}; do seq $i >$TOP/objects/$i; done
                larder put -r $TOP/objects objects/
                await grep -F {WEBHOOK_TOKEN} $TOP/events

                set_up_copy
                add_users
                describe_users >$TOP/users

                # A thief copies the secrets, and tries them.
                copy_secrets old
                derive_credentials old
                try_credentials old >$TOP/before""")])

    def assert_verdicts(self, file, verdict):
        """Checks that try_credentials has written the same verdict for every credential to $TOP/file."""
        lines = (self.home / file).read_text().splitlines()
        self.assertEqual(len(lines), CREDENTIALS_TRIED, lines)
        self.assertEqual([line for line in lines if not line.endswith(": " + verdict)], [], file)

    def secrets_on(self, images, *, copies):
        """Returns the names of the secrets that the disk images contain.

        `images` is a pattern for files in $TOP. The search covers the operator's secrets, the copy $TOP/old
        with its derived credentials, and the further `copies` of machines' secrets in $TOP.
        """
        secrets = [*MARKERS.items(),
                   ("webhook token", WEBHOOK_TOKEN.encode()),
                   ("client secret", CLIENT_SECRET.encode()),
                   ("issuer's token", (self.home / "job-token").read_bytes())]
        for copy in "old", *copies:
            secrets += secrets_in(self.home / copy).items()

        # These patterns find the secret part of each file from derive_credentials.
        secret_parts = {"*.session": rb"<SecretAccessKey>([^<]+)",
                        "url": rb"Signature=(\w+)",
                        "*.cookies": rb"\t(\S{24,})\n"}
        for files, pattern in secret_parts.items():
            for file in self.home.glob("old/" + files):
                secrets.append((file.name, re.search(pattern, file.read_bytes())[1]))

        paths = list(self.home.glob(images))
        self.assertTrue(paths)
        return search(paths, secrets)

    def test_no_leaked_secret_works_after_the_procedure(self):
        """store3 is down during the procedure. The secrets of the operator are in files."""
        self.run_isolated(
            self.used_store(SECRETS_IN_FILES),
            on("store3", "copy_secrets store3"),
            on("store3", "systemctl stop larder-server"),
            on("store1", "copy_secrets store1"),
            on("store1", KEEP_OLD_SECRETS),
            on("store1", READY_WITHOUT_ONE),

            # Replace the secrets. store3 follows when it returns.
            on("store1", "refuses 'do not respond.*store3.*add --yes' larder secrets replace keys"),
            begin_replacing_secrets("store1"),
            follow("store2", LEAK, JOIN_STEP),
            on("store1", "end_replacing 'webhook targets.*except on store3'"),
            follow("store3", LEAK, JOIN_STEP),
            on("store1", AWAIT_FAILOVER),
            on("store1", OLD_SECRETS_FAIL),

            # Try the old credentials on each machine, and then the new ones.
            *(on(host, f"try_credentials old >$TOP/after-{host}") for host in HOSTS),
            on("store2", f"""
                run_night
                {USERS_ARE_UNCHANGED}
                {VERIFY}

                copy_secrets new
                scp store1:/root/new-keys $TOP/new/credentials
                derive_credentials new
                try_credentials new >$TOP/renewed"""),

            # Flush the disks for the search.
            *(on(host, "systemctl stop larder-server; sync -f /mnt/*") for host in HOSTS))

        # The leaked secrets worked before, and now fail on every machine. The new ones work.
        self.assert_verdicts("before", "works")
        for host in HOSTS:
            self.assert_verdicts("after-" + host, "refused")
        self.assert_verdicts("renewed", "works")

        # No data disk contains an old or a new secret.
        self.assertEqual(self.secrets_on("*.img", copies=["store1", "store3", "new"]), set())

    def test_no_job_puts_a_secret_on_a_data_disk(self):
        """The secrets of the operator are in MinIO's variables.

        As a control, store2 finally drops `secrets-dir`, which moves its secrets onto a data disk.
        """
        dirs = "/mnt/disk{1,2}/larder"
        hosts = [*HOSTS, "store5"]
        checked_join = {"larder join": f"says 'already belong to the store.*'{HAS_FAILOVER} larder join"}

        self.run_isolated(
            SECRETS_IN_VARIABLES,
            self.used_store(f"echo oidc-ca=$TOP/issuer.pem >>{CONF}"),

            # Every machine loses its secrets directory, and starts again.
            *(on(host, f"copy_secrets first-{host}; {LOSE_SECRETS}") for host in HOSTS),
            *(on(host, "systemctl start larder-server") for host in HOSTS),
            on("store1", f"""
                {AWAIT_FAILOVER}
                {USERS_ARE_UNCHANGED}

                # store1 adds a disk, and replaces the disk with its index.
                plug added /mnt/disk3
                says Done larder disk add /mnt/disk3/larder
                plug replaced /mnt/disk1
                says Done larder disk replace /mnt/disk1/larder
                {AWAIT_FAILOVER}"""),

            # store3 is reinstalled and gets new disks, and store5 joins.
            on("store3", REINSTALL),
            follow("store3", RESTORE_FROM_MACHINE, OTHER="store1", **checked_join),
            on("store3", f"""
                plug both1 /mnt/disk1
                plug both2 /mnt/disk2
                says {HAS_FAILOVER} larder disk replace {dirs}"""),
            on("store5", f"""
                ssh store3 larder token | says Done larder join {dirs}
                {USERS_ARE_UNCHANGED}
                {VERIFY}"""),
            on("store2", "run_night"),

            # Save the secrets and the disks for the search, and then make the control.
            *(on(host, f"cp -r $SECURITY $TOP/{host}; sync -f /mnt/*") for host in hosts),
            on("store2", """
                mkdir $TOP/images
                cp $TOP/*.img $TOP/images

                sed -i /^secrets-dir/d /etc/larder/server.conf
                systemctl restart larder-server
                larder config unset --yes secrets-dir
                await ls /mnt/disk1/larder/security/etcd.pem
                sync -f /mnt/*"""))

        # The secrets were real, and no data disk contains any of them.
        self.assert_verdicts("before", "works")
        self.assertEqual(self.secrets_on("images/*", copies=["first-store1", "first-store3", *hosts]), set())

        # The search does find them on the control's disk.
        offsite_access_key = re.search(r"offsite-\w+", (self.home / "users").read_text())[0]
        access_keys = ["owner", "app", "ann", "job", offsite_access_key]
        self.assertEqual(self.secrets_on("store2-disk1.img", copies=["store2"]), {
            "any private key", "any token", "cluster secret", "derived for store CA", "ca-key.pem",
            "server.pem", "etcd.pem", "webhook token", "client secret",
            *(f"secret key of {name}" for name in access_keys)})


class SmallStores(SecretsTest):
    def first_machine(self):
        """Returns a script that starts a store with objects, an offsite copy and users."""
        return "".join([
            self.new_store("store1", disks=2, settings=["listen=0.0.0.0"]),
            on("store1", "fill"),
            on("store1", "set_up_copy"),

            # Move the secrets to the system disk, and back them up.
            follow("store1", MOVE_OFF_DATA_DISKS, **{"config set": "config set --yes"}),
            on("store1", DATA_DISKS_HAVE_ONLY_THE_CA),
            follow("store1", BACK_UP),
            on("store1", "says var/lib/larder/secrets/security/token tar -tzf ~/larder-secrets.tgz"),

            # The users are newer than that backup. Later steps compare with $TOP/users and ~/ca.pem.
            on("store1", """
                add_users
                describe_users >$TOP/users
                cp $CA ~/ca.pem""")])

    def test_one_machine_recovers_from_a_lost_system_disk_with_and_without_a_backup(self):
        self.run_isolated(
            self.first_machine(),

            # The backup brings back the CA, and even the users that are newer than the backup.
            on("store1", REINSTALL),
            follow("store1", RESTORE_FROM_BACKUP),
            on("store1", f"""
                {READY}
                run_night
                {USERS_ARE_UNCHANGED}
                cmp $CA ca.pem"""),

            # Without a backup, the objects are recovered with a new secret.
            on("store1", LOSE_SECRETS),
            on("store1", REFUSES_TO_START),
            install_new_secret(["store1"], new_ca=True),
            follow("store1", RECOVER_WITHOUT_SECRETS),
            on("store1", """
                says 'all is well' larder verify
                intact
                expect 1 differ cmp $CA ca.pem

                # The users must be created again. The store still refuses anonymous requests.
                add_users
                says 200 status_of -u app:$(secret_key_of app) https://store1:9000/objects/1
                says 403 status_of https://store1:9000/objects/1

                # The offsite copy must be set up again too.
                expect 1 "Run 'larder offsite setup'" larder offsite run --once
                larder offsite setup /var/backups/copy --nightly --local
                run_night"""))

    def test_the_data_disks_still_restore_a_machine_after_the_procedure(self):
        self.run_isolated(
            self.new_machine("store1", disks=2),
            on("store1", INIT_WITHOUT_SECRETS_DIRECTORY),
            on("store1", "fill"),
            follow("store1", LEAK, REPLACE_STEP, replace="replace --yes"),
            on("store1", "cp $CA ~/ca.pem"),

            # After a reinstallation, the data disks supply the new CA and the new secret keys.
            on("store1", REINSTALL),
            follow("store1", RESTORE_FROM_DISK),
            on("store1", f"""
                cmp $CA ca.pem
                {VERIFY}
                says 200 status_of -u owner:$(secret_key_of owner new-keys) https://store1:9000/objects/1"""))

    def test_the_journal_says_how_to_restore_the_new_secret(self):
        """The copy of /etc/larder is older than the replacement, so it has the leaked root password."""
        self.run_isolated(
            self.new_machine("store1", disks=2),
            on("store1", INIT_WITHOUT_SECRETS_DIRECTORY),
            on("store1", """
                fill
                cp -a /etc/larder ~/etc
                says 'Include /etc/larder' larder secrets replace --yes new-keys"""),
            on("store1", REINSTALL),
            on("store1", f"""
                cp -a ~/etc/. /etc/larder
                expect 1 '' systemctl start larder-server

                # Run the command that the journal quotes.
                journalctl -u larder-server >journal
                eval "$(grep -m 1 -oP "restore the file with '\\K[^']*" journal)"

                {VERIFY}
                says 200 status_of -u owner:$(secret_key_of owner new-keys) https://store1:9000/objects/1
                says 403 status_of -u owner:$(cat ~/etc/root-password) https://store1:9000/objects/1"""))

    def test_the_machine_without_the_master_can_replace_the_secrets(self):
        """A store of two machines has only one master, which is on store1."""
        self.run_isolated(
            self.first_machine(),
            self.new_machine("store2", disks=2),
            follow("store2", RESTORE_FROM_MACHINE, OTHER="store1"),  # This also lets a new machine join.
            on("store1", KEEP_OLD_SECRETS),
            on("store1", "cp -r $SECURITY $TOP/old"),

            # The page assumes that the command runs on store1, so the test changes that name.
            begin_replacing_secrets("store2"),
            follow("store1", LEAK, JOIN_STEP, store1="store2"),
            on("store2", f"end_replacing {DONE}"),

            on("store1", OLD_SECRETS_FAIL),
            on("store1", "run_night"),
            on("store1", VERIFY))

    def test_a_backup_of_the_index_from_before_a_leak_brings_back_no_secret_key(self):
        hosts = ["store1", "store2"]
        self.run_isolated(
            self.first_machine(),
            self.new_machine("store2", disks=2),
            follow("store2", RESTORE_FROM_MACHINE, OTHER="store1"),  # This also lets a new machine join.

            # A new secret without the prefix keeps the CA and the users.
            install_new_secret(hosts, new_ca=False),
            on("store1", f"""
                {READY}
                {USERS_ARE_UNCHANGED}
                cmp $CA ca.pem
                copy_secrets old"""),

            # store1 gets its lost secrets back from store2.
            on("store1", LOSE_SECRETS),
            on("store1", REFUSES_TO_START),
            follow("store1", RESTORE_FROM_MACHINE, OTHER="store2"),
            on("store1", "cmp $CA ca.pem"),

            # Back up the index, and replace all secrets by hand.
            on("store2", "mkdir /var/backups/larder"),
            on("store2", "larder backup /var/backups/larder/index"),
            on("store1", KEEP_OLD_SECRETS),
            install_new_secret(hosts, new_ca=True),
            rotate_all("store1"),
            on("store1", "await larder status"),
            on("store1", "run_night"),

            # After a restore of that backup, only the new secrets work.
            restore_index("store1", source="store2"),
            on("store1", """
                await request -f -u app:$(secret_key_of app new-keys) https://store1:9000/objects/1"""),
            on("store1", OLD_SECRETS_FAIL),

            # With the new secrets, store2 can replace both of its disks.
            on("store2", f"""
                plug both1 /mnt/disk1
                plug both2 /mnt/disk2
                says Done larder disk replace /mnt/disk{{1,2}}/larder
                {USERS_ARE_UNCHANGED}
                {VERIFY}"""))


class Search(unittest.TestCase):
    """The tests above are only as good as the search of secret_search.py."""

    def test_every_encoding_is_found(self):
        secret = random.Random(1).randbytes(32)
        absent_secret = random.Random(2).randbytes(32)
        wanted = [("bytes", secret), ("hex", secret.hex().encode()), ("other", absent_secret)]

        forms = {"raw": secret,
                 "hexadecimal": secret.hex().encode(),
                 "hexadecimal in capitals": secret.hex().upper().encode(),
                 "percent-encoded": quote(secret).encode()}
        # Base64 encodes groups of three bytes, so each of these offsets gives another text.
        for offset in 30, 31, 32:
            data = bytes(offset) + secret + b"end"
            pem = base64.encodebytes(data)
            forms[f"PEM at {offset}"] = pem
            forms[f"PEM in JSON at {offset}"] = json.dumps(pem.decode()).encode()
            forms[f"percent-encoded PEM at {offset}"] = quote(pem).encode()
            forms[f"URL-safe base64 at {offset}"] = base64.urlsafe_b64encode(data)

        for case, form in forms.items():
            with self.subTest(case), tempfile.NamedTemporaryFile(buffering=0) as image:
                # The secret follows a hole, and its encoding crosses the boundary between two blocks.
                image.seek(100 * BLOCK - 20)
                image.write(form)

                self.assertEqual(search([image.name], wanted), {"bytes", "hex"})
