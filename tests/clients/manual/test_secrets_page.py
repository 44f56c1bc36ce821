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

$CA is the store's ca.pem, and $SECURITY is the folder with the machine's secrets. In the procedure LEAK, step
2 runs `larder secrets replace` on one machine, and step 3 gives another machine the new secrets.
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
TURN_ON, BACK_UP = "Keep the secrets off the data disks", "Back up the secrets"
FROM_MACHINE, FROM_BACKUP = "Restore the secrets from another machine", "Restore the secrets from the backup"
WITHOUT, LEAK = "Recover the objects without the secrets", "A disk, machine or token is lost"
FROM_DISK = "Restore the secrets from a data disk"
INSTALL, BY_HAND = "Install a new cluster secret", "Replace the secrets"

ISSUER, WEBHOOK = f"https://{HOST}:{ISSUER_PORT}", f"http://{HOST}:{WEBHOOK_PORT}/"
WEBHOOK_TOKEN, ROOT_PASSWORD = "the+token/of=the-webhook", "the+password/of=the-owner"
SECRETS_IN_FILES = f"""
cd /etc/larder
echo {ROOT_PASSWORD} >root-password; echo {CLIENT_SECRET} >client-secret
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
LOSE_SECRETS = "systemctl stop larder-server; rm -r /var/lib/larder/secrets"
REINSTALL = "systemctl stop larder-server; rm -r /etc/larder /var/lib/larder; apt install larder_.deb"
REFUSES_TO_START = ("expect 1 '' systemctl start larder-server\n"
                    "says 'missing or outdated' journalctl -u larder-server")
SAME_USERS = "describe_users | diff - $TOP/users"
READY = "await larder status; says ^ready larder status"
# Waits until the store accepts uploads, although one machine is down.
READY_WITHOUT_ONE = "await 'echo | larder put probe'"
ONLY_THE_CA = ("ls /mnt/disk*/larder/security*/* | diff - <(printf '%s/ca.pem\\n' "
               "/mnt/disk1/larder/security /mnt/disk2/larder/security-copy)")
KEEP_OLD_SECRETS = """
cd /mnt/disk1/larder
cp "$(awk -F'"' '/^secret =/ {print $2}' client.conf)" ~/old-secret; cp $CA ~/old-ca.pem
"""
# curl exits with 60 if it does not trust the server's certificate.
OLD_SECRETS_FAIL = READY + """
expect 1 '403.*different cluster secret' larder ls --secret ~/old-secret
says 403 status_of -u app:$(secret_key_of app $TOP/old/credentials) https://localhost:9000
expect 60 '' curl -s --cacert ~/old-ca.pem https://localhost:9000
"""


def follow(hosts, heading, *steps, **fill):
    """Returns a script that runs the numbered steps below a heading, or all of them, on each machine.

    Each keyword names a text in the page's commands, and its value replaces that text.
    """
    page = by_hand.PAGE if heading in (INSTALL, BY_HAND) else PAGE
    return "".join(runbook(host, heading, steps, page, **fill) for host in hosts)


def new_secret(hosts, prefix="larder-new-ca:"):
    """Returns a script that stops these machines, and starts them with a new cluster secret.

    The default prefix of the secret makes the machines derive a new CA too.
    """
    fill = {"store2 store3": " ".join(hosts[1:]), "larder-new-ca:": prefix}
    return follow(hosts, INSTALL, 1) + follow(hosts[:1], INSTALL, 2, **fill) + follow(hosts, INSTALL, 3)


def rotate_all(host):
    """Returns a script that gives all access keys new secret keys, and saves those in ~/new-keys."""
    return follow([host], BY_HAND, 3, larder="says 'ended all sessions.*replace them yourself' larder")


class ThreeMachines(SecretsTest):
    def used_store(self, configure):
        """Returns a script that sets up a store, uses each kind of secret, and copies them to $TOP/old.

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
                {AWAIT_FAILOVER}; larder bucket objects --create --notify hook
                mkdir $TOP/objects; for i in {{1..9}}; do seq $i >$TOP/objects/$i; done
                larder put -r $TOP/objects objects/; await grep -F {WEBHOOK_TOKEN} $TOP/events
                set_up_copy; add_users; describe_users >$TOP/users
                copy_secrets old; derive_credentials old; try_credentials old >$TOP/before""")])

    def assert_verdicts(self, file, verdict):
        lines = (self.home / file).read_text().splitlines()
        self.assertEqual(len(lines), CREDENTIALS_TRIED, lines)
        self.assertEqual([line for line in lines if not line.endswith(": " + verdict)], [], file)

    def secrets_on(self, images, *copies):
        """Returns the names of the secrets that the images have, from $TOP/old and these further copies."""
        secrets = [*MARKERS.items(), ("webhook token", WEBHOOK_TOKEN.encode()),
                   ("client secret", CLIENT_SECRET.encode()),
                   ("issuer's token", (self.home / "job-token").read_bytes())]
        for copy in "old", *copies:
            secrets += secrets_in(self.home / copy).items()
        for files, pattern in [("*.session", rb"<SecretAccessKey>([^<]+)"), ("url", rb"Signature=(\w+)"),
                               ("*.cookies", rb"\t(\S{24,})\n")]:
            secrets += [(file.name, re.search(pattern, file.read_bytes())[1])
                        for file in self.home.glob("old/" + files)]
        self.assertTrue(list(self.home.glob(images)))
        return search(self.home.glob(images), secrets)

    def test_no_leaked_secret_works_after_the_procedure(self):
        """store3 is down during the procedure. The secrets of the operator are in files."""
        self.run_isolated(
            self.used_store(SECRETS_IN_FILES),
            on("store3", "copy_secrets store3; systemctl stop larder-server"),
            on("store1", "copy_secrets store1" + KEEP_OLD_SECRETS + READY_WITHOUT_ONE),

            # Replace the secrets. store3 follows when it returns.
            on("store1", "refuses 'do not respond.*store3.*add --yes' larder secrets replace keys"),
            follow(["store1"], LEAK, 2, **{"larder secrets replace": "begin_replacing"}),
            follow(["store2"], LEAK, 3),
            on("store1", "end_replacing 'webhook targets.*except on store3'"),
            follow(["store3"], LEAK, 3),
            on("store1", AWAIT_FAILOVER),
            on("store1", OLD_SECRETS_FAIL),

            # Try the old credentials on each machine, and then the new ones.
            *(on(host, f"try_credentials old >$TOP/after-{host}") for host in HOSTS),
            on("store2", f"""
                run_night
                {SAME_USERS}
                {VERIFY}
                copy_secrets new
                scp store1:/root/new-keys $TOP/new/credentials
                derive_credentials new
                try_credentials new >$TOP/renewed"""),
            *(on(host, "systemctl stop larder-server; sync -f /mnt/*") for host in HOSTS))

        # The leaked secrets worked before, and now fail on every machine. The new ones work.
        self.assert_verdicts("before", "works")
        for host in HOSTS:
            self.assert_verdicts("after-" + host, "refused")
        self.assert_verdicts("renewed", "works")

        # No data disk contains an old or a new secret.
        self.assertEqual(self.secrets_on("*.img", "store1", "store3", "new"), set())

    def test_no_job_puts_a_secret_on_a_data_disk(self):
        """The secrets of the operator are in MinIO's variables.

        As a control, store2 finally drops `secrets-dir`, which moves its secrets onto a data disk.
        """
        dirs, hosts = "/mnt/disk{1,2}/larder", [*HOSTS, "store5"]
        self.run_isolated(
            SECRETS_IN_VARIABLES,
            self.used_store(f"echo oidc-ca=$TOP/issuer.pem >>{CONF}"),

            # Every machine loses its secrets directory, and starts again.
            *(on(host, f"copy_secrets first-{host}; {LOSE_SECRETS}") for host in HOSTS),
            *(on(host, "systemctl start larder-server") for host in HOSTS),
            on("store1", f"""
                {AWAIT_FAILOVER}
                {SAME_USERS}
                plug added /mnt/disk3
                says Done larder disk add /mnt/disk3/larder
                plug replaced /mnt/disk1
                says Done larder disk replace /mnt/disk1/larder
                {AWAIT_FAILOVER}"""),

            # store3 is reinstalled and gets new disks, and store5 joins.
            on("store3", REINSTALL),
            follow(["store3"], FROM_MACHINE, OTHER="store1",
                   **{"larder join": f"says 'already belong to the store.*'{HAS_FAILOVER} larder join"}),
            on("store3", f"""
                plug both1 /mnt/disk1
                plug both2 /mnt/disk2
                says {HAS_FAILOVER} larder disk replace {dirs}"""),
            on("store5", f"ssh store3 larder token | says Done larder join {dirs}; {SAME_USERS}; {VERIFY}"),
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

        # No data disk contains a secret, but the search does find them all on the control's disk.
        self.assert_verdicts("before", "works")
        self.assertEqual(self.secrets_on("images/*", "first-store1", "first-store3", *hosts), set())
        copy_key = re.search(r"offsite-\w+", (self.home / "users").read_text())[0]
        self.assertEqual(self.secrets_on("store2-disk1.img", "store2"), {
            "any private key", "any token", "cluster secret", "derived for store CA", "ca-key.pem",
            "server.pem", "etcd.pem", "webhook token", "client secret",
            *(f"secret key of {name}" for name in ("owner", "app", "ann", "job", copy_key))})


class SmallStores(SecretsTest):
    def first_machine(self):
        """Returns a script that starts a store, moves its secrets off the data disks, backs them up, and then
        adds users."""
        return (self.new_store("store1", disks=2, settings=["listen=0.0.0.0"])
                + on("store1", "fill; set_up_copy")
                + follow(["store1"], TURN_ON, **{"config set": "config set --yes"})
                + on("store1", ONLY_THE_CA) + follow(["store1"], BACK_UP)
                + on("store1", "says var/lib/larder/secrets/security/token tar -tzf ~/larder-secrets.tgz")
                + on("store1", "add_users; describe_users >$TOP/users; cp $CA ~"))

    def test_one_machine_loses_its_system_disk(self):
        """The backup is older than the users."""
        self.run_isolated(
            self.first_machine(),
            on("store1", REINSTALL),
            follow(["store1"], FROM_BACKUP),
            on("store1", READY + "; run_night"),

            # Without a backup, the objects are recovered with a new secret.
            on("store1", f"{SAME_USERS}; cmp $CA ca.pem; {LOSE_SECRETS}; {REFUSES_TO_START}"),
            new_secret(["store1"]),
            follow(["store1"], WITHOUT),
            on("store1", """
                says 'all is well' larder verify
                intact
                expect 1 differ cmp $CA ca.pem
                add_users
                says 200 status_of -u app:$(secret_key_of app) https://store1:9000/objects/1
                says 403 status_of https://store1:9000/objects/1
                expect 1 "Run 'larder offsite setup'" larder offsite run --once
                larder offsite setup /var/backups/copy --nightly --local
                run_night"""))

    def test_the_data_disks_still_restore_a_machine_after_the_procedure(self):
        self.run_isolated(
            self.new_machine("store1", disks=2),
            on("store1", "larder init /mnt/disk{1,2}/larder; fill"),
            follow(["store1"], LEAK, 2, replace="replace --yes"),
            on("store1", "cp $CA ~; " + REINSTALL),
            follow(["store1"], FROM_DISK),
            on("store1", f"""
                cmp $CA ca.pem
                {VERIFY}
                says 200 status_of -u owner:$(secret_key_of owner new-keys) https://store1:9000/objects/1"""))

    def test_the_journal_says_how_to_restore_the_new_secret(self):
        """The copy of /etc/larder is older than the replacement, so it has the leaked root password."""
        self.run_isolated(
            self.new_machine("store1", disks=2),
            on("store1", """
                larder init /mnt/disk{1,2}/larder
                fill
                cp -a /etc/larder ~/etc
                says 'Include /etc/larder' larder secrets replace --yes new-keys"""),
            on("store1", REINSTALL),
            on("store1", f"""
                cp -a ~/etc/. /etc/larder
                expect 1 '' systemctl start larder-server
                journalctl -u larder-server >journal
                eval "$(grep -m 1 -oP "restore the file with '\\K[^']*" journal)"

                {VERIFY}
                says 200 status_of -u owner:$(secret_key_of owner new-keys) https://store1:9000/objects/1
                says 403 status_of -u owner:$(cat ~/etc/root-password) https://store1:9000/objects/1"""))

    def test_two_machines_have_one_master(self):
        """The command runs on the machine without the master."""
        self.run_isolated(
            self.first_machine(),
            self.new_machine("store2", disks=2),
            follow(["store2"], FROM_MACHINE, OTHER="store1"),
            on("store1", KEEP_OLD_SECRETS + "cp -r $SECURITY $TOP/old"),
            follow(["store2"], LEAK, 2, **{"larder secrets replace": "begin_replacing"}),
            follow(["store1"], LEAK, 3, store1="store2"),
            on("store2", f"end_replacing {DONE}"),
            on("store1", OLD_SECRETS_FAIL),
            on("store1", f"run_night; {VERIFY}"))

    def test_two_machines_that_joined_with_a_token(self):
        """A backup of the index from before the leak brings back no secret key."""
        hosts = HOSTS[:2]
        self.run_isolated(
            self.first_machine(),
            self.new_machine("store2", disks=2),
            follow(["store2"], FROM_MACHINE, OTHER="store1"),

            # A new secret without the prefix keeps the CA and the users.
            new_secret(hosts, prefix=""),
            on("store1", READY),
            on("store1", f"{SAME_USERS}; cmp $CA ca.pem; copy_secrets old"),

            # store1 gets its lost secrets back from store2.
            on("store1", f"{LOSE_SECRETS}; {REFUSES_TO_START}"),
            follow(["store1"], FROM_MACHINE, OTHER="store2"),
            on("store1", "cmp $CA ca.pem"),

            # Back up the index, replace all secrets, and restore that backup.
            on("store2", "mkdir /var/backups/larder; larder backup /var/backups/larder/index"),
            on("store1", KEEP_OLD_SECRETS),
            new_secret(hosts),
            rotate_all("store1"),
            on("store1", "await larder status; run_night --no-deletion"),
            restore_index("store1", "store2"),
            on("store1", """
                await request -f -u app:$(secret_key_of app new-keys) https://store1:9000/objects/1"""),
            on("store1", OLD_SECRETS_FAIL),
            on("store2", f"""
                plug both1 /mnt/disk1
                plug both2 /mnt/disk2
                says Done larder disk replace /mnt/disk{{1,2}}/larder
                {SAME_USERS}
                {VERIFY}"""))


class Search(unittest.TestCase):
    def test_every_encoding_is_found(self):
        secret, other = random.Random(1).randbytes(32), random.Random(2).randbytes(32)
        forms = [secret, secret.hex().encode(), secret.hex().upper().encode(), quote(secret).encode()]
        # Base64 encodes groups of three bytes, so each of these offsets gives another text.
        for offset in 30, 31, 32:
            data = bytes(offset) + secret + b"end"
            pem = base64.encodebytes(data)
            forms += [pem, json.dumps(pem.decode()).encode(), quote(pem).encode(),
                      base64.urlsafe_b64encode(data)]
        for form in forms:
            with self.subTest(form), tempfile.NamedTemporaryFile(buffering=0) as image:
                # The secret follows a hole, and its encoding crosses the boundary between two blocks.
                image.seek(100 * BLOCK - 20)
                image.write(form)
                self.assertEqual(search([image.name], [("bytes", secret), ("hex", secret.hex().encode()),
                                                       ("other", other)]), {"bytes", "hex"})
