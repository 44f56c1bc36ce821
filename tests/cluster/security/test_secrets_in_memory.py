"""A store that begins with a strong root password keeps its secrets in memory, and never locks itself out.

"a" and "b" are the data disks, which have the secrets only in encrypted files.
"""
import base64
import pathlib
import shutil
import signal
import tempfile

from command_runner import ANY
from offsite_drill import Host, new_directory
from orchestrated import OrchestratedTest
from store_keys import AES256, Site, bytes_below
from store_secrets import ON_DISKS, ROOT, VARIABLES, in_force, private_files, write_secret
from supervised import Endpoint, ServerTest, wipe

NEW_PASSWORD = "the-new-password-of-the-owner"
WITH_NEW_PASSWORD = ["LARDER_ROOT_USER=" + ROOT[0], "LARDER_ROOT_PASSWORD=" + NEW_PASSWORD]
WITH_FORMER_PASSWORD = ["LARDER_FORMER_ROOT_PASSWORD=" + ROOT[1]]
CONTENT = b"the content of an encrypted object"


def secrets_directory(machine):
    return pathlib.Path(machine.settings["accounts"]).parent.parent


def block_writes(path):
    """Puts a directory where larder would write the file's next content."""
    path.with_name(path.name + ".new").mkdir()


class MemoryTest(ServerTest):
    def s3(self, machine, password=ROOT[1]):
        return Endpoint(machine.settings["s3"], (ROOT[0], password))

    def store_encrypted(self, machine):
        machine.run_larder("bucket", "safe", "--create", "--encrypt")
        response = self.expect(self.s3(machine).put("/safe/object", CONTENT), 200)
        self.assertLessEqual(AES256.items(), response.headers.items())

    def assert_decrypts(self, machine, password=ROOT[1]):
        response = self.soon(lambda: self.s3(machine, password).get("/safe/object"), 200)
        self.assertEqual(response.body, CONTENT)


class OneMachine(MemoryTest):
    def start_store(self):
        """Starts `self.store`, with one encrypted object, and a further access key."""
        self.store = store = self.local_machine()
        store.env = VARIABLES
        store.start("a", "b")
        self.store_encrypted(store)
        self.app_secret = store.run_larder("key", "add", "app", "--json").json()["secret_key"]
        store.until("the disks have the key ring", (store / "b/key-ring").exists)
        return store

    def rotate_root(self):
        self.store.run_larder("key", "add", ROOT[0], "--rotate", "--import-secret", "-", data=NEW_PASSWORD)

    def test_no_disk_has_a_secret_and_a_restart_keeps_them_all(self):
        store = self.start_store()
        secrets, directory = in_force(store / "a"), secrets_directory(store)
        self.assertEqual(directory.stat().st_mode & 0o777, 0o700)
        self.assertEqual(store.settings["tls-ca"], str(store / "a/security/ca.pem"))

        store.stop()
        self.assertFalse(directory.exists())
        self.assertEqual(private_files(store / "a", store / "b"), [])
        on_disks = bytes_below(store / "a", store / "b")
        for secret in (CONTENT, ROOT[1].encode(), self.app_secret.encode(), b"PRIVATE KEY",
                       base64.b64decode(secrets["secret"]).strip()):
            self.assertNotIn(secret, on_disks)
        self.assertIn("is stopped", store.run_larder("key", "list", exit_status=2).stderr)

        store.start("a", "b")
        self.assertEqual(in_force(store / "a"), secrets)
        self.assert_decrypts(store)

        # The second disk and the password are enough.
        store.stop(signal.SIGKILL)
        wipe(store / "a")
        store.start("--replace", "a", "b")
        self.assertEqual(in_force(store / "a"), secrets)
        self.assert_decrypts(store)

    def test_a_changed_password_needs_the_former_one_once(self):
        store = self.start_store()
        store.stop()

        for variables, message in (
                (WITH_NEW_PASSWORD, "start once with the former one in LARDER_FORMER_ROOT_PASSWORD"),
                (WITH_NEW_PASSWORD + ["LARDER_FORMER_ROOT_PASSWORD=wrong"], "nor the former one"),
                (VARIABLES + ["LARDER_ROOT_PASSWORD=short"] + WITH_FORMER_PASSWORD, "at least 16 characters"),
                ([], "this start was given none")):
            store.env = variables
            self.assert_refused(store, ["a", "b"], message, status=2)
        store.env = WITH_NEW_PASSWORD
        self.assert_refused(store, ["a", "b", "--allow-loss"], "'--setup-only --allow-loss'", status=2)

        store.start("a", "b", env=WITH_FORMER_PASSWORD)
        store.restart("a", "b")
        self.assert_decrypts(store, NEW_PASSWORD)

        store.stop()
        store.env = VARIABLES
        self.assert_refused(store, ["a", "b"], "does not open the store's secrets", status=2)

    def test_the_variable_may_keep_a_password_that_was_rotated(self):
        store = self.start_store()
        self.rotate_root()

        for _ in range(2):
            self.assertIn("the store has revoked that secret key", store.restart("a", "b"))
        self.assert_decrypts(store, NEW_PASSWORD)
        self.expect(self.s3(store).get("/safe/object"), 403)

    def test_a_rotated_password_opens_the_disks_at_once_and_ends_the_former_one(self):
        store = self.start_store()
        self.rotate_root()
        store.stop(signal.SIGKILL)

        store.env = WITH_NEW_PASSWORD
        store.start("a", "b")
        self.assert_decrypts(store, NEW_PASSWORD)

        store.stop()
        store.env = VARIABLES
        self.assert_refused(store, ["a", "b"], "does not open the store's secrets", status=2)

    def test_a_disk_that_cannot_be_written_does_not_hold_up_a_rotation(self):
        store = self.start_store()
        block_writes(store / "b/secrets.enc.former")

        self.rotate_root()

        store.stop(signal.SIGKILL)
        store.env = WITH_NEW_PASSWORD
        store.start("a", "b")
        self.assert_decrypts(store, NEW_PASSWORD)

    def test_a_new_password_that_no_disk_can_save_is_refused(self):
        store = self.start_store()
        store.stop()
        for path in store.top.glob("*/secrets*.enc"):
            block_writes(path)

        store.env = WITH_NEW_PASSWORD + WITH_FORMER_PASSWORD
        self.assertIn("put the former password back", store.run("a", "b", status=1))

        store.env = VARIABLES
        store.start("a", "b")
        self.assert_decrypts(store)

    def test_the_secrets_are_replaced_although_a_thief_has_rotated_the_password(self):
        store = self.start_store()
        write_secret(store, prefix="")
        store.restart("a", "b", "--secret", "secret")
        self.rotate_root()

        write_secret(store)
        store.restart("a", "b")
        keys = self.file_in_memory()
        self.assertIn("still opens the data disks", store.run_larder("key", "rotate-all", keys).stderr)

        password = dict(line.split()[:2] for line in keys.read_text().splitlines())[ROOT[0]]
        store.env = [*VARIABLES, "LARDER_ROOT_PASSWORD=" + password]
        store.restart("a", "b")
        self.assert_decrypts(store, password)
        self.assertEqual(list(store.top.glob("*/secrets.enc.former")), [])

    def file_in_memory(self):
        return pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(dir="/dev/shm")), "new-keys")

    def test_new_secret_keys_are_not_written_beside_the_data(self):
        disk = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(dir="/var/tmp")))
        store = self.local_machine()
        store.start(disk / "store", env=VARIABLES)

        refusal = store.run_larder("key", "rotate-all", disk / "new-keys", exit_status=1)

        self.assertIn("is on the store's data disk", refusal.stderr)
        self.assertFalse((disk / "new-keys").exists())
        store.stop()

    def test_a_password_in_a_data_directory_is_refused(self):
        store = self.start_store()
        store.stop()
        store.env = ["LARDER_ROOT_USER=" + ROOT[0], "LARDER_ROOT_PASSWORD_FILE=b/password"]
        (store / "b/password").write_text(ROOT[1])
        self.assert_refused(store, ["a", "b"], "b/password is in a data directory", status=2)

    def test_a_start_with_only_a_token_survives_its_own_restart(self):
        store = self.start_store()
        shutil.copy(secrets_directory(store) / "security/token", store / "token")
        store.stop()
        store.env = []
        store.start("a", "b", "--token", "token")

        shutil.rmtree(secrets_directory(store))

        store.await_banner(count=2)
        self.assert_decrypts(store)

    def test_a_lost_password_loses_only_what_the_message_names(self):
        self.check_lost_password(lacks_ring=False)

    def test_that_also_holds_before_the_disks_have_the_key_ring(self):
        self.check_lost_password(lacks_ring=True)

    def check_lost_password(self, lacks_ring):
        store = self.start_store()
        self.fill(store, plain := {"/plain/object": b"plain"})
        store.stop()

        # A stop just after the first encrypted upload leaves the key ring only in the index.
        for path in store.top.glob("*/key-ring") if lacks_ring else []:
            path.unlink()

        store.env = WITH_NEW_PASSWORD
        self.assertIn("larder key discard --force", store.run("a", "b", "--setup-only", "--allow-loss"))
        store.launch("a", "b")
        store.until("the access keys are discarded",
                    lambda: not store.run_larder("key", "discard", "--force", exit_status=ANY).exit_status)
        store.await_banner()
        self.assert_readable(store, plain)
        self.expect(self.s3(store, NEW_PASSWORD).get("/safe/object"), 503)

        # The encrypted objects return if the password turns up.
        store.stop()
        store.start("a", "b", env=WITH_FORMER_PASSWORD)
        self.assert_decrypts(store, NEW_PASSWORD)

    def test_a_lost_file_with_the_cluster_secret_can_be_dropped(self):
        store = self.start_store()
        write_secret(store, prefix="")
        store.restart("a", "b", "--secret", "secret")
        store.stop()
        (store / "secret").unlink()

        self.assert_refused(store, ["a", "b"], "by giving --secret '' once", status=2)
        store.start("a", "b", "--secret=")
        self.assert_decrypts(store)

    def test_the_secrets_outlast_their_archive_and_their_directory(self):
        store = self.start_store()
        secrets = in_force(store / "a")

        shutil.rmtree(secrets_directory(store))
        self.assertIn("has been deleted", store.await_banner(count=2))
        self.assertEqual(in_force(store / "a"), secrets)

        store.stop()
        for disk in "ab":
            (store / disk / "secrets-dir.enc").write_text("corrupt")
        self.assertIn("no disk has an intact secrets-dir.enc", store.start("a", "b"))
        self.assertEqual(in_force(store / "a")["ca_key"], secrets["ca_key"])
        self.assert_decrypts(store)

    def test_the_secrets_move_to_a_directory_but_not_to_the_disks(self):
        store = self.start_store()
        secrets = in_force(store / "a")
        store.stop()
        self.assert_refused(store, ["a", "b", ON_DISKS], "would then reveal the key", status=2)

        store.start("a", "b", "--secrets-dir", "system")
        store.env = []
        store.restart("a", "b")

        self.assertEqual(secrets_directory(store), store / "system")
        self.assertEqual(in_force(store / "a"), secrets)
        self.assertEqual(list(store.top.glob("*/secrets-dir.enc")), [])
        self.assert_decrypts(store)

    def test_the_password_restores_a_directory_that_was_lost_with_its_container(self):
        store = self.start_store()
        store.restart("a", "b", "--secrets-dir", "system")
        secrets = in_force(store / "a")
        store.stop()

        shutil.rmtree(store / "system")

        self.assertIn("restored with the root password", store.start("a", "b"))
        self.assertEqual(in_force(store / "a")["ca_key"], secrets["ca_key"])
        self.assert_decrypts(store)

    def test_secrets_that_have_touched_the_disks_do_not_encrypt(self):
        store = self.local_machine()
        store.env = VARIABLES
        store.start("a")
        store.stop()

        # The move fails after it has copied some of the files.
        block_writes(store / "a/security/token")
        self.assertIn("they remain in secrets-dir.enc", store.run("a", ON_DISKS, status=1))
        (store / "a/security/token.new").rmdir()
        store.start("a")

        refusal = store.run_larder("bucket", "safe", "--create", "--encrypt", exit_status=1)
        self.assertIn("has had the store's present secrets on its data disks", refusal.stderr)

    def test_the_secrets_of_a_store_that_has_encrypted_nothing_move_to_the_disks(self):
        store = self.local_machine()
        store.start("a", env=VARIABLES)
        secrets = in_force(store / "a")
        store.stop()

        store.start("a", ON_DISKS, env=VARIABLES)
        store.restart("a")

        self.assertEqual(in_force(store / "a"), secrets)
        self.assertEqual(list(store.top.glob("a/*.enc")), [])

    def test_the_backup_continues_after_a_kill(self):
        store = self.start_store()
        host = Host(self)
        host.env["LARDER_STORE"] = str(store.home)
        del host.env["LARDER_CONFIG_DIR"]
        host.larder("offsite", "setup", new_directory(self) / "copy", "--nightly")
        config = secrets_directory(store) / "offsite/offsite.json"
        saved = config.read_text()

        store.stop(signal.SIGKILL)
        self.assertEqual(list(store.top.glob("*/offsite/offsite.json")), [])
        store.start("a", "b")

        self.assertEqual((secrets_directory(store) / "offsite/offsite.json").read_text(), saved)
        self.assertRegex(host.larder("offsite", "status"), r"Result: +complete")

    def test_a_start_that_lacks_a_key_saves_no_option(self):
        store = Site(self).server
        store.run_larder("bucket", "safe", "--create", "--encrypt")
        store.until("the disks have the key ring", (store / "b/key-ring").exists)
        store.stop()
        wipe(store / "system")
        write_secret(store)
        (store / "password").write_text(NEW_PASSWORD)

        self.assert_refused(store, ["a", "b", "--secret", "secret"], "only a former cluster secret")

    def test_an_edit_of_the_mirror_does_not_shorten_the_password(self):
        store = self.start_store()
        mirror = pathlib.Path(store.settings["accounts"])
        edited = mirror.with_name("edited.new")

        edited.write_text(mirror.read_text().replace(ROOT[1], "short-password"))
        edited.rename(mirror)

        store.await_output("shortens the root password")
        self.assert_decrypts(store)
        self.expect(self.s3(store, "short-password").get("/safe/object"), 403)


class SeveralMachines(MemoryTest, OrchestratedTest):
    """These machines start as the chart's pods do."""

    def restart_all(self, machines):
        for machine in machines:
            machine.stop()
        self.install(machines)

    def test_the_cluster_secret_and_the_password_open_the_secrets_for_each_other(self):
        machines = self.new_pods(3)
        for machine in machines:
            machine.env = VARIABLES
        first, _, last = self.install(machines)
        first.settle()
        self.store_encrypted(first)

        write_secret(*machines)
        self.restart_all(machines)
        self.assert_decrypts(last)

        for machine in machines:
            machine.env = WITH_NEW_PASSWORD
        self.restart_all(machines)
        self.assert_decrypts(last, NEW_PASSWORD)

        # A machine that has lost its disk keeps the secrets off the new one too.
        first.settle()
        self.restart_with_empty_disks(last)
        last.await_banner()
        self.assert_decrypts(last, NEW_PASSWORD)
        self.assertEqual(private_files(*(machine / "a" for machine in machines)), [])

    def test_a_token_brings_back_a_machine_that_has_missed_a_replacement_and_lost_its_password(self):
        machines = self.new_pods(3)
        for machine in machines:
            machine.env = VARIABLES
        first, second, last = self.install(machines)
        first.settle()
        self.store_encrypted(first)
        last.stop()

        write_secret(*machines)
        self.restart_all([first, second])
        last.env = WITH_NEW_PASSWORD
        shutil.copy(secrets_directory(first) / "security/token", last / "token")
        last.options += ["--token", "token"]
        self.install([last])

        self.assertIn("it replaces the machine's secrets", last.output())
        self.assert_decrypts(last, NEW_PASSWORD)
