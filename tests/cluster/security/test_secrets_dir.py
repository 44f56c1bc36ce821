"""--secrets-dir keeps a machine's secrets off its data disks, and notices when they are lost.

"a" and "b" are the data disks. Without the option, the secrets are in a/security, with a copy in
b/security-copy. `larder server` remembers the option, and an empty value unsets it. The mirror is the
credentials file among the secrets, to which the server copies the stored access keys. account() reads it.

in_force() returns the secrets that a machine uses, and private_files() lists the secret files in directories.
write_secret() writes a new cluster secret to the file "secret". That secret also replaces the CA, unless
prefix="".
"""
import shutil

from command_runner import ANY, run_command
from fixtures import Fixture
from harness import UNSHARE
from store_secrets import ON_DISKS, ROOT, VARIABLES, in_force, private_files, write_secret
from supervised import LARDER, ServerTest, objects, snapshot, wipe
from waiting import wait_for

# The server saves this token in the file minio-webhooks, which is one of the secrets.
WEBHOOK = ["MINIO_NOTIFY_WEBHOOK_ENDPOINT=http://127.0.0.1:1/", "MINIO_NOTIFY_WEBHOOK_AUTH_TOKEN=hush"]
RELEASE_1_4 = "7081097b"


class SecretsDir(ServerTest):
    def new_stopped_store(self, *options, program=LARDER):
        """Returns a store with two objects. Saves them in `self.stored`, and its secrets in
        `self.secrets_at_start`."""
        store = self.local_machine()
        store.program = program
        if program == LARDER and not options:
            options = [ON_DISKS]
        store.start("a", "b", "--tls", *options, env=VARIABLES + WEBHOOK)
        self.stored = self.fill(store, objects(2))
        store.stop()
        self.secrets_at_start = in_force(store / "a")
        return store

    def assert_same_secrets_and_objects(self, store):
        self.assertEqual(in_force(store / "a"), self.secrets_at_start)
        self.assertEqual((store / "a/security/ca.pem").read_text(), self.secrets_at_start["ca"])
        self.assert_readable(store, self.stored)

    def test_the_secrets_move_and_return(self):
        store = self.new_stopped_store()
        # Only disk "b" has this saved mirror, so it must be moved and not deleted. "old" is not larder's.
        (store / "b/security-copy/credentials.refused-1").write_text("unique")
        (store / "a/security/old").mkdir()

        # The secrets leave the disks that are present, and a stranger's files stay where they are.
        printed = store.start("a", "b", "--without", "b", "--secrets-dir", "system/keys/", env=WEBHOOK)
        for text in "free space still has", "keeps its secrets until it returns", "on the same disk":
            self.assertIn(text, printed)
        self.assertIn("old is not a file of larder", printed)
        (store / "a/security/old").rename(store / "old")
        foreign = store / "system/keys/security/limits.conf"
        foreign.touch()
        self.assertEqual(private_files(store / "a"), [])
        self.assertIn("hush", (store / "system/keys/minio-webhooks").read_text())
        self.assert_same_secrets_and_objects(store)

        # They move on to another directory, and leave the disk that has returned.
        store.restart("a", "b", "--secrets-dir", "other")
        self.assertEqual(private_files(store / "a", store / "b", store / "system/keys"), [foreign])
        self.assertEqual((store / "other/security/credentials.refused-1").read_text(), "unique")
        for path in private_files(store / "other"):
            self.assertEqual(path.stat().st_mode & 0o077, 0, path)
        self.assertNotIn("have moved", store.restart("a", "b"))
        self.assertRegex(store.run_larder("config").stdout, r"secrets-dir +\S+/other")
        self.assert_same_secrets_and_objects(store)

        # Without the setting, they return to the data disks.
        self.assertIn("move back", store.run_larder("config", "unset", "secrets-dir", "--yes").stdout)
        store.await_banner(count=2)
        self.assertEqual(private_files(store / "other"), [])
        self.assertTrue((store / "b/security-copy/secret").exists())
        self.assert_same_secrets_and_objects(store)

    def test_an_open_store_gets_its_first_access_key(self):
        store = self.local_machine()
        store.start("a", "--secrets-dir", "keys")
        store.run_larder("key", "add", "owner", "--permissions", "keys")
        # The first access key makes the server start again, with a cluster secret.
        store.await_banner(count=2)
        self.assertTrue((store / "keys/security/secret").exists())
        self.assertEqual(private_files(store / "a"), [])

    def test_the_secrets_need_a_directory_outside_the_data_directories(self):
        store = self.new_stopped_store()
        (store / "link").symlink_to("b")
        (store / "file").write_text("secrets-dir = keys")

        def check(*options, says):
            self.assert_refused(store, ["a", "b", *options], says, status=2)

        check("--config", "file", says="relative path")
        check("--secrets-dir", "a/keys", says="is in the data directory")
        check("--secrets-dir", "link", says="is in the data directory")
        check("--secrets-dir", "file/keys", says="not a directory")
        check("--secrets-dir", "keys", "--secret", "a/security/secret", says="Put it on the system disk")

    def test_a_move_that_would_mix_up_or_lose_secrets_is_refused(self):
        store = self.new_stopped_store()

        # A directory with outdated secrets, or one that belongs to another store, is refused.
        shutil.copytree(store / "a/security", store / "outdated/security")
        (store / "a/security/secret").write_text("a secret that was changed in place")
        store.run("a", "b", "--secrets-dir", "keys", "--setup-only")
        self.assert_refused(store, ["a", "b", "--secrets-dir", "outdated"], "cluster secret differs",
                            status=2)
        self.assert_refused(store, ["c", "--secrets-dir", "keys"], "secrets of another store", status=2)
        self.assert_refused(store, ["c", "--secrets-dir", "b"], "a data directory of a store", status=2)

        # So is a move that would delete the file of --secret.
        self.assert_refused(store, ["a", "b", "--secrets-dir", "", "--secret", "keys/security/secret"],
                            "would delete", status=2)

    def test_the_secrets_can_be_moved_by_hand(self):
        store = self.new_stopped_store()
        # The operator has moved the secrets, and left a link in their place.
        (store / "keys").mkdir()
        (store / "a/security").rename(store / "keys/security")
        (store / "a/security").symlink_to("../keys/security")
        store.start("a", "b", "--secrets-dir", "keys")
        self.assert_same_secrets_and_objects(store)
        store.stop()

        # The directory can also be renamed while the store is stopped.
        (store / "a/security").unlink()
        (store / "keys").rename(store / "moved")
        store.start("a", "b", "--secrets-dir", "moved")
        self.assert_same_secrets_and_objects(store)

    def test_a_lost_directory_needs_a_backup_and_an_old_backup_revives_nothing(self):
        store = self.new_stopped_store("--secrets-dir", "keys")
        # Without the directory, neither unsetting the option nor an ordinary new secret lets the store start.
        # The token in the backup does.
        (store / "keys").rename(store / "backup")
        write_secret(store, prefix="")
        for options in [], ["--secrets-dir", ""], ["--secret", "secret"]:
            self.assert_refused(store, ["a", "b", *options], "missing or outdated", status=2)
        store.start("a", "b", "--token", "backup/security/token")
        wait_for("the mirror is back", lambda: store.account() == ROOT, ignoring=OSError)
        self.assert_same_secrets_and_objects(store)

        # A backup from before a leak does not bring the old secrets back.
        write_secret(store)
        store.restart("a", "b", "--secret", "secret")
        replaced = in_force(store / "a")
        store.stop()
        shutil.rmtree(store / "keys")
        shutil.copytree(store / "backup", store / "keys")
        self.assert_refused(store, ["a", "b", "--secret", ""], "missing or outdated", status=2)

        # The remembered --secret still names the new cluster secret. With it, the outdated mirror is dropped.
        store.run("a", "b", "--setup-only")
        self.assertIsNone(store.account())
        store.start("a", "b")
        wait_for("the mirror is back", store.account, ignoring=OSError)
        self.assertEqual(in_force(store / "a")["ca_key"], replaced["ca_key"])
        self.assert_readable(store, self.stored)

    def test_a_copy_of_the_old_secret_saves_the_access_keys(self):
        """The stored access keys are encrypted with the cluster secret."""
        store = self.new_stopped_store("--secrets-dir", "keys")
        shutil.copy(store / "keys/security/secret", store / "old-secret")
        shutil.rmtree(store / "keys")
        write_secret(store)

        store.start("a", "b", "--secret", "secret", "--previous-secret", "old-secret")
        wait_for("the mirror is back", lambda: store.account() == ROOT, ignoring=OSError)

        store.restart("a", "b", "--secret", "secret")
        self.assertNotEqual(in_force(store / "a")["secret"], self.secrets_at_start["secret"])
        self.assertEqual(store.account(), ROOT)
        self.assert_readable(store, self.stored)

    def test_the_secrets_survive_the_replacement_of_the_first_disk(self):
        store = self.new_stopped_store("--secrets-dir", "keys")
        wipe(store / "a")
        store.start("--replace", "a", "b")
        self.assert_same_secrets_and_objects(store)
        self.assertEqual(private_files(store / "a", store / "b"), [])

    def stopped_store_of_release_1_4(self):
        self.fixture = Fixture(self, RELEASE_1_4, "secrets-on-disks")
        store = self.new_stopped_store(program=self.fixture.programs + "/larder")
        self.fixture.load(store, remember=["secrets_at_start"])
        return store

    def test_an_upgrade_keeps_the_certificate(self):
        """A certificate is replaced if it is old or lacks the host's name, so the store gets the time and
        the name that it had."""
        store = self.stopped_store_of_release_1_4()
        store.prefix = [*UNSHARE, "--uts", "sh", "-c", 'hostname store && exec "$@"', "sh"]
        if run_command(*store.prefix, "true", exit_status=ANY).exit_status:
            self.skipTest("needs namespaces, which are not allowed here")
        certificate = store / "a/security/server.pem"
        before = certificate.read_bytes()
        self.fixture.turn_back_clock()

        store.launch("a", "b", env=VARIABLES + WEBHOOK)
        store.await_banner()

        self.assertEqual(certificate.read_bytes(), before)

    def test_an_upgrade_changes_nothing(self):
        store = self.stopped_store_of_release_1_4()
        files = private_files(store / "a", store / "b")
        contents = snapshot(store / "a/security")

        store.start("a", "b", env=VARIABLES + WEBHOOK)
        self.assertEqual(private_files(store / "a", store / "b"), files)
        for name in "secret", "ca-key.pem":
            path = store / "a/security" / name
            self.assertEqual(path.read_bytes(), contents[path])
        self.assert_same_secrets_and_objects(store)
