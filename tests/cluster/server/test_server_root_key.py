"""`larder server` with a root access key and buckets from its options or its environment.

The root access key is an administrator's access key that the settings of `larder server` define. An account
is a pair of an access key and its secret key, and None stands for an unsigned request. The mirror is the file
security/credentials, to which the store copies its access keys. Arguments such as "a" and "b" are the
directories of disks, and `store / "a"` is such a directory's path. @races makes start() return as soon as the
banner appears.
"""
import pathlib

from access import basic
from failover import FailoverTest
from harness import fetch
from s3 import texts
from supervised import Endpoint, ServerTest, snapshot
from timing import races
from waiting import wait_for

S3_OFFSET = 10  # local_machine() puts the S3 endpoint this far above the master's port.
OWNER = ("ops+s3@example.com", "#p@ss:w/rd+=$&%'\\é")


def root_variables(account, buckets="", prefix="LARDER"):
    return [f"{prefix}_ROOT_USER={account[0]}", f"{prefix}_ROOT_PASSWORD={account[1]}",
            f"LARDER_BUCKETS={buckets}"]


class AccountChecks:
    def buckets(self, machine, account):
        response = Endpoint(machine.settings["s3"], account).request("GET", "/")
        return texts(self.expect(response, 200), "Buckets/Bucket/Name")

    def assert_rejected(self, machine, account):
        self.expect(Endpoint(machine.settings["s3"], account).request("GET", "/"), 403)

    def access_keys(self, machine):
        return [line.split()[0] for line in machine.run_larder("key", "list").stdout.splitlines()[1:]]


class RootKeyTest(AccountChecks, ServerTest):
    def await_probe(self, machine):
        """Returns as soon as a health check passes, without waiting for the banner."""
        machine.settings = {"s3": f"http://{machine.host}:{machine.port + S3_OFFSET}"}

        def is_ready():
            assert machine.running(), machine.output()
            return fetch("GET", machine.settings["s3"] + "/minio/health/ready").status == 200

        wait_for("the probe passes", is_ready, ignoring=OSError)

    @races  # The variables must apply as soon as the banner appears.
    def test_every_start_applies_the_variables(self):
        store = self.local_machine(tls=False)  # The probe begins before the store has a CA.

        # The buckets exist when the first health check passes, despite odd separators and line endings.
        many = [f"b{number:02}" for number in range(40)]
        store.launch("a",
                     env=[line + "\r" for line in root_variables(OWNER, " one, two\tone;" + " ".join(many))])
        self.await_probe(store)
        self.assertEqual(self.buckets(store, OWNER), [*many, "one", "two"])
        store.await_banner()

        # The file "pending" exists until the root key and the buckets are confirmed. The status reports it.
        (store / "a/pending").touch()
        self.assertIn("has yet to confirm", store.run_larder("status", exit_status=1).stdout)
        (store / "a/pending").unlink()

        # The root key is the only one. No program has its secret key in its environment or its arguments.
        self.assertEqual(self.access_keys(store), [OWNER[0]])
        self.expect(fetch("GET", store.url + "/admin/accounts", None, basic(":".join(OWNER))), 200)
        self.expect(fetch("GET", store.url + "/one/key"), 401)
        for child in store.children():
            for name in "environ", "cmdline":
                self.assertNotIn(OWNER[1].encode(), pathlib.Path(f"/proc/{child}/{name}").read_bytes())

        # The next start undoes changes to the root key and the buckets, and applies a new secret key.
        self.fill(store, {"/one/key": b"kept"})
        self.expect(store.s3().request("DELETE", "/two"), 204)
        store.run_larder("key", "add", "app", "--bucket", "one", "--expires", "1d")
        store.run_larder("key", "add", OWNER[0], "--update", "--permissions", "read", "--force")
        store.stop()
        rotated = (OWNER[0], "minio123")
        store.start("a", env=root_variables(rotated, "one,two"))
        self.assertIn("two", self.buckets(store, rotated))
        self.assert_rejected(store, OWNER)
        self.assert_readable(store, {"/one/key": b"kept"})
        store.stop()

        # Options override the variables. An old mirror cannot change the store's accounts by itself.
        (store / "a/security/credentials").write_text("stale secret read\n#revision=1\n")
        (store / "password").write_bytes("from-a-file\r\n".encode("utf-16"))
        output = store.start("a", "--root-user", "app", "--root-password-file", "password", "--buckets",
                             "three", env=root_variables(rotated, "four"))
        self.assertIn("the former root access key was removed", output)
        self.assertIn("--root-user names an existing access key", output)
        # The buckets b00 to b39 come first, and "four" was not created.
        self.assertEqual(self.buckets(store, ("app", "from-a-file"))[-3:], ["one", "three", "two"])
        self.assert_rejected(store, rotated)
        store.stop()

        # MinIO's variables do not apply to a store that was created with larder's.
        minio_default = ("minioadmin", "minioadmin")
        output = store.start("a",
                             env=root_variables(("", "")) + root_variables(minio_default, prefix="MINIO"))
        self.assertIn("are ignored, because the store was not created with them", output)
        self.assert_rejected(store, minio_default)
        self.assertIn("one", self.buckets(store, ("app", "from-a-file")))
        for secret in OWNER[1], "minio123", "from-a-file", "minioadmin":
            self.assertNotIn(secret, store.logs())

    @races
    def test_minio_variables_and_setup_only(self):
        store = self.local_machine()
        default, changed = ("minioadmin", "minioadmin"), ("minio", "password")
        store.env = [*root_variables(default, "uploads", "MINIO"), "MINIO_DEFAULT_BUCKETS=other"]
        self.assertIn("MINIO_DEFAULT_BUCKETS is ignored", store.run("a", "--setup-only"))

        # The first real start applies what --setup-only has left, without the variables.
        store.env = []
        store.start("a")
        self.assertEqual(self.buckets(store, default), ["uploads"])
        self.expect(store.s3().request("DELETE", "/uploads"), 204)
        store.stop()

        # MinIO's variables can change the root key of a store that was created with them. The deleted bucket
        # does not return.
        self.assertNotIn("ignored", store.start("a", env=root_variables(changed, prefix="MINIO")))
        self.assertEqual(self.buckets(store, changed), [])
        self.assert_rejected(store, default)
        self.assertNotIn("minioadmin", store.logs())

    def test_variables_that_name_files(self):
        for prefix in "LARDER", "MINIO":
            store = self.local_machine()
            (store / "user").write_text(OWNER[0] + "\n")
            (store / "password").write_text(OWNER[1] + "\r\n")
            files = [f"{prefix}_ROOT_USER_FILE=user", f"{prefix}_ROOT_PASSWORD_FILE={store / 'password'}"]
            self.assertNotIn("ignored", store.start("a", env=[*files, "LARDER_BUCKETS=one"]))
            self.assertEqual(self.buckets(store, OWNER), ["one"])
            self.assert_rejected(store, None)
            store.stop()

            # The variable itself overrides its file. MinIO's files are read only if they apply.
            output = store.start("a", env=["MINIO_ROOT_PASSWORD_FILE=missing", *files,
                                           f"{prefix}_ROOT_PASSWORD=another"])
            self.assertIn(f"{prefix}_ROOT_PASSWORD_FILE is ignored, because {prefix}_ROOT_PASSWORD is",
                          output)
            self.assertEqual(self.buckets(store, (OWNER[0], "another")), ["one"])
            self.assert_rejected(store, OWNER)
            store.stop()
            self.assertNotIn(OWNER[1], store.logs())

    @races
    def test_an_open_store_gets_buckets_and_declares_encryption(self):
        store = self.local_machine()
        output = store.start("a", "b", "--buckets", "one two", "--encrypted-disks")
        self.assertIn("open to every user", output)
        self.assertEqual(self.buckets(store, None), ["one", "two"])
        self.assertEqual([volume["encrypted"] for volume in store.volumes()], [True, True])
        store.stop()

        # MinIO's variables do not secure it later, but larder's do. The declaration is not remembered.
        output = store.start("a", "b",
                             env=["MINIO_ROOT_USER_FILE=missing", "MINIO_ROOT_PASSWORD_FILE=missing"])
        self.assertIn("MINIO_ROOT_PASSWORD_FILE are ignored, because the store was not created", output)
        store.stop()
        store.start("a", "b", env=root_variables(OWNER))
        self.assert_rejected(store, None)
        self.assertEqual(self.buckets(store, OWNER), ["one", "two"])
        self.assertEqual([volume["encrypted"] for volume in store.volumes()], [False, False])

    @races
    def test_your_own_credentials_file_is_not_written(self):
        store = self.local_machine()
        (store / "accounts").write_text("mine my-secret admin\n")
        store.options += ["--credentials", "accounts"]
        store.env = root_variables(("mine", "other"))
        self.assert_refused(store, ["a"], "accounts defines too", status=2)
        store.env = root_variables(OWNER, "one")
        self.assert_refused(store, ["a", "--setup-only"], "cannot store the root access key", status=2)
        store.start("a")
        for account in OWNER, ("mine", "my-secret"):
            self.assertEqual(self.buckets(store, account), ["one"])
        self.assertEqual((store / "accounts").read_text(), "mine my-secret admin\n")

    def test_the_key_stays_when_your_own_file_is_added(self):
        store = self.local_machine()
        store.start("a", env=root_variables(OWNER, "one"))
        store.stop()
        (store / "accounts").write_text("mine my-secret admin\n")
        store.start("a", "--credentials", "accounts")  # The variables would add a removed key again.
        for account in OWNER, ("mine", "my-secret"):
            self.assertEqual(self.buckets(store, account), ["one"])

    def test_bad_values_create_nothing(self):
        """The word "hidden" marks the values that no message may show."""
        store = self.local_machine()
        for env, args, message in (
                (root_variables(("app", "")), [], "LARDER_ROOT_PASSWORD is empty or not set"),
                (root_variables(("", "hidden")), [], "LARDER_ROOT_USER is empty or not set"),
                (["MINIO_ROOT_PASSWORD=hidden"], [], "MINIO_ROOT_USER is empty or not set"),
                (root_variables(("a b", "hidden")), [], "LARDER_ROOT_USER is not valid: a name must"),
                (root_variables(("Anonymous", "hidden")), [], "stands for unsigned requests"),
                (root_variables(("app", "hidden\twords")), [], "tabs"),
                (root_variables(("app", "hidden\nx y admin")), [], "line breaks"),
                (root_variables(("app", '"hidden"')), [], "without quotes"),
                (root_variables(("app", "hidden" * 50)), [], "at most 256 bytes"),
                ([], ["--root-user", "app", "--root-password", "hidden"], "must name a file"),
                (["LARDER_ROOT_USER=app", "LARDER_ROOT_PASSWORD_FILE=hidden"], [],
                 "LARDER_ROOT_PASSWORD_FILE must name a file"),
                (["MINIO_ROOT_USER_FILE=hidden"], [], "MINIO_ROOT_USER_FILE must name a file"),
                (["LARDER_ROOT_USER_FILE=/dev/null", "LARDER_ROOT_PASSWORD=hidden"], [], "it is empty"),
                # This file has one word, which is a valid name.
                (["LARDER_ROOT_USER_FILE=/proc/sys/kernel/ostype"], [],
                 "LARDER_ROOT_USER_FILE is set, but LARDER_ROOT_PASSWORD is empty"),
                (root_variables(("a" * 600, "hidden")), [], "LARDER_ROOT_USER is not valid"),
                # The names have a capital letter or an underscore, or are reserved, too short or too long.
                *((["LARDER_BUCKETS=good," + name], [], f"LARDER_BUCKETS: '{name[:64]}' cannot be a bucket")
                  for name in ("Uploads", "my_files", "admin", "ab", "x" * 100)),
                *((["LARDER_BUCKETS=good,media:" + permission], [], "media has an unknown permission")
                  for permission in ("custom", "Public", "down", "download:upload"))):
            store.env = env
            self.assertIn(message, store.run("a", *args, status=2))
            self.assertEqual(snapshot(store.top), {})

        # No message reveals the secret key.
        self.assertNotIn("hidden", store.logs())


class MachinesTest(AccountChecks, FailoverTest):
    def test_machines_that_join_and_restart(self):
        first, second, third = machines = self.new_hosts(3)
        for number, machine in enumerate(machines):
            machine.env = root_variables(OWNER, f"shared bucket{number}", "MINIO")
        self.found_store(first)
        for machine in second, third:
            self.assertNotIn("ignored", self.join(machine, first))
        self.await_cluster(*machines)
        self.assertEqual(self.buckets(third, OWNER), ["bucket0", "bucket1", "bucket2", "shared"])

        # A new root user on one machine replaces the old one on all of them.
        renamed = ("renamed", "another")
        second.env = root_variables(renamed, "later", "MINIO")
        second.restart("a")
        self.await_cluster(*machines)
        for machine in machines:
            self.assertIn("later", self.buckets(machine, renamed))
            self.assert_rejected(machine, OWNER)
        wait_for("the mirror follows", lambda: first.account() == renamed, ignoring=OSError)
