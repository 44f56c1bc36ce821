"""`larder server` with a root access key and buckets from its options or its environment.

The root access key is an administrator's access key that the settings of `larder server` define. An account
is a pair of an access key and its secret key, and None stands for an unsigned request. The mirror is the file
security/credentials, to which the store copies its access keys. Arguments such as "a" and "b" are the
directories of disks, and `store / "a"` is such a directory's path. @races makes start() return as soon as the
banner appears.
"""
import pathlib
from typing import NamedTuple

from access import basic
from failover import FailoverTest
from harness import fetch
from s3 import texts
from store_secrets import ON_DISKS
from supervised import Endpoint, ServerTest, snapshot
from timing import races
from waiting import wait_for

class Account(NamedTuple):
    access_key: str
    secret_key: str


class BadSettings(NamedTuple):
    env: list
    message: str
    args: tuple = ()


S3_OFFSET = 10  # local_machine() puts the S3 endpoint this far above the master's port.
OWNER = Account("ops+s3@example.com", "#p@ss:w/rd+=$&%'\\é")
MINIO_DEFAULT = Account("minioadmin", "minioadmin")


def root_variables(account, buckets="", prefix="LARDER"):
    user, password = account
    return [f"{prefix}_ROOT_USER={user}", f"{prefix}_ROOT_PASSWORD={password}", f"LARDER_BUCKETS={buckets}"]


MANY_BUCKETS = [f"b{number:02}" for number in range(40)]
# These variables name OWNER, MANY_BUCKETS, "one" and "two". The list of buckets has odd separators and a
# duplicate, and each variable has a Windows line ending.
UNTIDY_VARIABLES = [line + "\r"
                    for line in root_variables(OWNER, buckets=" one, two\tone;" + " ".join(MANY_BUCKETS))]

# The word "hidden" marks the values that no message may show.
BAD_ROOT_KEYS = {
    "empty password": BadSettings(
        env=root_variables(("app", "")), message="LARDER_ROOT_PASSWORD is empty or not set"),
    "empty user": BadSettings(
        env=root_variables(("", "hidden")), message="LARDER_ROOT_USER is empty or not set"),
    "MinIO's password without a user": BadSettings(
        env=["MINIO_ROOT_PASSWORD=hidden"], message="MINIO_ROOT_USER is empty or not set"),
    "space in the user": BadSettings(
        env=root_variables(("a b", "hidden")), message="LARDER_ROOT_USER is not valid: a name must"),
    "reserved user": BadSettings(
        env=root_variables(("Anonymous", "hidden")), message="stands for unsigned requests"),
    "user too long": BadSettings(
        env=root_variables(("a" * 600, "hidden")), message="LARDER_ROOT_USER is not valid"),
    "tab in the password": BadSettings(env=root_variables(("app", "hidden\twords")), message="tabs"),
    "separate accent in the password": BadSettings(
        env=root_variables(("app", "hidden-cafe\u0301")), message="has a combining character"),
    "line break in the password": BadSettings(
        env=root_variables(("app", "hidden\nx y admin")), message="line breaks"),
    "quoted password": BadSettings(env=root_variables(("app", '"hidden"')), message="without quotes"),
    "password too long": BadSettings(env=root_variables(("app", "hidden" * 50)), message="at most 256 bytes"),
    "password on the command line": BadSettings(
        env=[], args=("--root-user", "app", "--root-password", "hidden"), message="must name a file"),
    "password instead of its file": BadSettings(
        env=["LARDER_ROOT_USER=app", "LARDER_ROOT_PASSWORD_FILE=hidden"],
        message="LARDER_ROOT_PASSWORD_FILE must name a file"),
    "user instead of its file": BadSettings(
        env=["MINIO_ROOT_USER_FILE=hidden"], message="MINIO_ROOT_USER_FILE must name a file"),
    "empty user file": BadSettings(
        env=["LARDER_ROOT_USER_FILE=/dev/null", "LARDER_ROOT_PASSWORD=hidden"], message="it is empty"),
    # This file has one word, which is a valid name.
    "user file without a password": BadSettings(
        env=["LARDER_ROOT_USER_FILE=/proc/sys/kernel/ostype"],
        message="LARDER_ROOT_USER_FILE is set, but LARDER_ROOT_PASSWORD is empty"),
}


class AccountChecks:
    def buckets(self, machine, account):
        response = Endpoint(machine.settings["s3"], account).request("GET", "/")
        return texts(self.expect(response, 200), "Buckets/Bucket/Name")

    def assert_rejected(self, machine, account):
        self.expect(Endpoint(machine.settings["s3"], account).request("GET", "/"), 403)

    def access_keys(self, machine):
        _heading, *rows = machine.run_larder("key", "list").stdout.splitlines()
        return [row.split()[0] for row in rows]


class RootKeyTest(AccountChecks, ServerTest):
    def await_probe(self, machine):
        """Returns as soon as a health check passes, without waiting for the banner."""
        machine.settings = {"s3": f"http://{machine.host}:{machine.port + S3_OFFSET}"}

        def is_ready():
            assert machine.running(), machine.output()
            return fetch("GET", machine.settings["s3"] + "/minio/health/ready").status == 200

        wait_for("the probe passes", is_ready, ignoring=OSError)

    @races  # The variables must apply as soon as the health check passes.
    def test_the_buckets_exist_when_the_first_health_check_passes(self):
        store = self.local_machine(tls=False)  # The probe begins before the store has a CA.

        store.launch("a", env=UNTIDY_VARIABLES)
        self.await_probe(store)

        self.assertEqual(self.buckets(store, OWNER), [*MANY_BUCKETS, "one", "two"])
        store.await_banner()

    def test_a_separate_accent_still_works_for_minio_and_in_an_existing_store(self):
        store, account = self.local_machine(), Account("app", "cafe\u0301")

        for prefix in "MINIO", "LARDER":
            store.start("a", env=root_variables(account, buckets="one", prefix=prefix))
            self.assertEqual(self.buckets(store, account), ["one"])
            store.stop()

    def test_the_status_reports_settings_that_are_not_confirmed_yet(self):
        store = self.local_machine()
        store.start("a", env=root_variables(OWNER, buckets="one"))

        # This file exists until the root key and the buckets are confirmed.
        (store / "a/pending").touch()

        status = store.run_larder("status", exit_status=1)
        self.assertIn("has yet to confirm", status.stdout)

    @races
    def test_the_root_key_is_the_only_access_key_and_no_process_shows_its_secret(self):
        store = self.local_machine()

        store.start("a", env=UNTIDY_VARIABLES)

        self.assertEqual(self.access_keys(store), [OWNER.access_key])
        self.expect(fetch("GET", store.url + "/admin/accounts", headers=basic(":".join(OWNER))), 200)
        self.expect(fetch("GET", store.url + "/one/key"), 401)
        for child in store.children():
            for name in "environ", "cmdline":
                content = pathlib.Path(f"/proc/{child}/{name}").read_bytes()
                self.assertNotIn(OWNER.secret_key.encode(), content)

    @races  # The variables must apply as soon as the banner appears.
    def test_every_start_applies_the_variables(self):
        """Each start works on the access keys that the previous one has left."""
        store = self.local_machine(tls=False)  # The other tests cover a store with TLS.
        store.start("a", ON_DISKS, env=UNTIDY_VARIABLES)

        # The next start undoes changes to the root key and the buckets, and applies a new secret key.
        self.fill(store, {"/one/key": b"kept"})
        self.expect(store.s3().request("DELETE", "/two"), 204)
        store.run_larder("key", "add", "app", "--bucket", "one", "--expires", "1d")
        store.run_larder("key", "add", OWNER.access_key, "--update", "--permissions", "read", "--force")
        store.stop()
        rotated = Account(OWNER.access_key, "minio123")
        store.start("a", env=root_variables(rotated, buckets="one,two"))
        self.assertIn("two", self.buckets(store, rotated))
        self.assert_rejected(store, OWNER)
        self.assert_readable(store, {"/one/key": b"kept"})
        store.stop()

        # Options override the variables. An old mirror cannot change the store's accounts by itself.
        app = Account("app", "from-a-file")
        (store / "a/security/credentials").write_text("stale secret read\n#revision=1\n")
        (store / "password").write_bytes("from-a-file\r\n".encode("utf-16"))
        output = store.start("a", "--root-user", "app", "--root-password-file", "password",
                             "--buckets", "three", env=root_variables(rotated, buckets="four"))
        self.assertIn("the former root access key was removed", output)
        self.assertIn("--root-user names an existing access key", output)
        self.assertEqual(self.buckets(store, app), [*MANY_BUCKETS, "one", "three", "two"])
        self.assert_rejected(store, rotated)
        store.stop()

        # MinIO's variables do not apply to a store that was created with larder's.
        empty_variables = root_variables(Account("", ""))
        output = store.start("a", env=empty_variables + root_variables(MINIO_DEFAULT, prefix="MINIO"))
        self.assertIn("are ignored, because the store was not created with them", output)
        self.assert_rejected(store, MINIO_DEFAULT)
        self.assertIn("one", self.buckets(store, app))

        # No start has logged a secret key.
        for account in OWNER, rotated, app, MINIO_DEFAULT:
            self.assertNotIn(account.secret_key, store.logs())

    @races
    def test_minios_variables_apply_once_after_setup_only_and_can_change_the_root_key(self):
        store = self.local_machine()
        store.env = [*root_variables(MINIO_DEFAULT, buckets="uploads", prefix="MINIO"),
                     "MINIO_DEFAULT_BUCKETS=other"]
        output = store.run("a", "--setup-only")
        self.assertIn("MINIO_DEFAULT_BUCKETS is ignored", output)

        # The first real start applies what --setup-only has left, without the variables.
        store.env = []
        store.start("a")
        self.assertEqual(self.buckets(store, MINIO_DEFAULT), ["uploads"])
        self.expect(store.s3().request("DELETE", "/uploads"), 204)
        store.stop()

        # MinIO's variables can change the root key of a store that was created with them. The deleted bucket
        # does not return.
        changed = Account("minio", "password")
        output = store.start("a", env=root_variables(changed, prefix="MINIO"))
        self.assertNotIn("ignored", output)
        self.assertEqual(self.buckets(store, changed), [])
        self.assert_rejected(store, MINIO_DEFAULT)
        self.assertNotIn(MINIO_DEFAULT.secret_key, store.logs())

    def check_variables_that_name_files(self, prefix):
        store = self.local_machine()
        (store / "user").write_text(OWNER.access_key + "\n")
        (store / "password").write_text(OWNER.secret_key + "\r\n")
        files = [f"{prefix}_ROOT_USER_FILE=user", f"{prefix}_ROOT_PASSWORD_FILE={store / 'password'}"]

        output = store.start("a", ON_DISKS, env=[*files, "LARDER_BUCKETS=one"])
        self.assertNotIn("ignored", output)
        self.assertEqual(self.buckets(store, OWNER), ["one"])
        self.assert_rejected(store, account=None)
        store.stop()

        # The variable itself overrides its file. MinIO's files are read only if they apply.
        output = store.start("a", env=["MINIO_ROOT_PASSWORD_FILE=missing", *files,
                                       f"{prefix}_ROOT_PASSWORD=another"])
        self.assertIn(f"{prefix}_ROOT_PASSWORD_FILE is ignored, because {prefix}_ROOT_PASSWORD is", output)
        self.assertEqual(self.buckets(store, Account(OWNER.access_key, "another")), ["one"])
        self.assert_rejected(store, OWNER)
        store.stop()
        self.assertNotIn(OWNER.secret_key, store.logs())

    def test_larders_variables_can_name_files(self):
        self.check_variables_that_name_files(prefix="LARDER")

    def test_minios_variables_can_name_files(self):
        self.check_variables_that_name_files(prefix="MINIO")

    @races
    def test_an_open_store_gets_buckets_and_only_larders_variables_secure_it(self):
        store = self.local_machine()
        output = store.start("a", "b", "--buckets", "one two")
        self.assertIn("accepts only you and root", output)
        self.assertEqual(self.buckets(store, account=None), ["one", "two"])
        store.stop()

        output = store.start("a", "b",
                             env=["MINIO_ROOT_USER_FILE=missing", "MINIO_ROOT_PASSWORD_FILE=missing"])
        self.assertIn("MINIO_ROOT_PASSWORD_FILE are ignored, because the store was not created", output)
        store.stop()

        store.start("a", "b", env=root_variables(OWNER))
        self.assert_rejected(store, account=None)
        self.assertEqual(self.buckets(store, OWNER), ["one", "two"])

    @races
    def test_encrypted_disks_applies_at_once_and_is_not_remembered(self):
        store = self.local_machine()

        store.start("a", "b", "--buckets", "one two", "--encrypted-disks")
        self.assertEqual([volume["encrypted"] for volume in store.volumes()], [True, True])
        store.stop()

        store.start("a", "b", env=root_variables(OWNER))
        self.assertEqual([volume["encrypted"] for volume in store.volumes()], [False, False])

    @races
    def test_your_own_credentials_file_is_not_written(self):
        store = self.local_machine()
        (store / "accounts").write_text("mine my-secret admin\n")
        store.options += ["--credentials", "accounts"]

        # The root key cannot have the name of an access key in the file.
        store.env = root_variables(Account("mine", "other"))
        self.assert_refused(store, ["a"], "accounts defines too", status=2)

        # --setup-only has no file to which it could write the root key.
        store.env = root_variables(OWNER, buckets="one")
        self.assert_refused(store, ["a", "--setup-only"], "cannot store the root access key", status=2)

        # A real start accepts both access keys.
        store.start("a")
        for account in OWNER, Account("mine", "my-secret"):
            self.assertEqual(self.buckets(store, account), ["one"])
        self.assertEqual((store / "accounts").read_text(), "mine my-secret admin\n")

    def test_the_key_stays_when_your_own_file_is_added(self):
        store = self.local_machine()
        store.start("a", ON_DISKS, env=root_variables(OWNER, buckets="one"))
        store.stop()
        (store / "accounts").write_text("mine my-secret admin\n")

        # This start has no variables, because they would add a removed root key again.
        store.start("a", "--credentials", "accounts")

        for account in OWNER, Account("mine", "my-secret"):
            self.assertEqual(self.buckets(store, account), ["one"])

    def assert_creates_nothing(self, settings):
        store = self.local_machine()
        store.env = settings.env

        output = store.run("a", *settings.args, status=2)

        self.assertIn(settings.message, output)
        self.assertNotIn("hidden", output)
        self.assertEqual(snapshot(store.top), {})

    def test_a_bad_root_key_is_refused_without_showing_its_secret(self):
        for case, settings in BAD_ROOT_KEYS.items():
            with self.subTest(case):
                self.assert_creates_nothing(settings)

    def test_a_bad_bucket_name_is_refused(self):
        names = {"capital letter": "Uploads", "underscore": "my_files", "reserved": "admin",
                 "too short": "ab", "too long": "x" * 100}
        for case, name in names.items():
            with self.subTest(case):
                shown = name[:64]  # The message cuts a long name.
                self.assert_creates_nothing(BadSettings(
                    env=["LARDER_BUCKETS=good," + name],
                    message=f"LARDER_BUCKETS: '{shown}' cannot be a bucket"))

    def test_an_unknown_bucket_permission_is_refused(self):
        for permission in "custom", "Public", "down", "download:upload":
            with self.subTest(permission):
                self.assert_creates_nothing(BadSettings(
                    env=["LARDER_BUCKETS=good,media:" + permission],
                    message="media has an unknown permission"))


class MachinesTest(AccountChecks, FailoverTest):
    def test_all_machines_share_the_buckets_and_the_root_key(self):
        machines = self.new_hosts(3)
        first, second, third = machines
        first.options.append(ON_DISKS)
        first.env = root_variables(OWNER, buckets="shared bucket0", prefix="MINIO")
        second.env = root_variables(OWNER, buckets="shared bucket1", prefix="MINIO")
        third.env = root_variables(OWNER, buckets="shared bucket2", prefix="MINIO")

        # Each machine adds its buckets to the store.
        self.found_store(first)
        for machine in second, third:
            banner = self.join(machine, first)
            self.assertNotIn("ignored", banner)
        self.await_cluster(*machines)
        self.assertEqual(self.buckets(third, OWNER), ["bucket0", "bucket1", "bucket2", "shared"])

        # A new root user on one machine replaces the old one on all of them.
        renamed = Account("renamed", "another")
        second.env = root_variables(renamed, buckets="later", prefix="MINIO")
        second.restart("a")
        self.await_cluster(*machines)
        for machine in machines:
            self.assertIn("later", self.buckets(machine, renamed))
            self.assert_rejected(machine, OWNER)
        wait_for("the mirror follows", lambda: first.account() == renamed, ignoring=OSError)
