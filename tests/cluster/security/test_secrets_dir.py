"""--secrets-dir keeps a machine's secrets off its data disks, and notices when they are lost.

"a" and "b" are the data disks. Without the option, the secrets are in a/security, with a copy in
b/security-copy. `larder server` remembers the option, and an empty value unsets it. The mirror is the
credentials file among the secrets, to which the server copies the stored access keys. account() reads it.

in_force() returns the secrets that a machine uses, and private_files() lists the secret files in directories.
write_secret() writes a new cluster secret to the file "secret". That secret also replaces the CA, unless
prefix="". The last argument of assert_refused() is the exit status.
"""
import shutil

from harness import build_release
from store_secrets import ROOT, VARIABLES, in_force, private_files, write_secret
from supervised import LARDER, ServerTest, objects, snapshot, wipe
from waiting import wait_for

# The server saves this token in the file minio-webhooks, which is one of the secrets.
WEBHOOK = ["MINIO_NOTIFY_WEBHOOK_ENDPOINT=http://127.0.0.1:1/", "MINIO_NOTIFY_WEBHOOK_AUTH_TOKEN=hush"]
RELEASE_1_4 = "7081097b"


class SecretsDir(ServerTest):
    def new_store(self, *options, program=LARDER):
        """Returns a stopped store with two objects, and notes its secrets for assert_unchanged()."""
        store = self.local_machine()
        store.program = program
        store.start("a", "b", "--tls", *options, env=VARIABLES + WEBHOOK)
        self.stored = self.fill(store, objects(2))
        store.stop()
        self.before = in_force(store / "a")
        return store

    def assert_unchanged(self, store):
        self.assertEqual(in_force(store / "a"), self.before)
        self.assertEqual((store / "a/security/ca.pem").read_text(), self.before["ca"])
        self.assert_readable(store, self.stored)

    def test_the_secrets_move_and_return(self):
        store = self.new_store()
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
        self.assert_unchanged(store)

        # They move on to another directory, and leave the disk that has returned.
        store.restart("a", "b", "--secrets-dir", "other")
        self.assertEqual(private_files(store / "a", store / "b", store / "system/keys"), [foreign])
        self.assertEqual((store / "other/security/credentials.refused-1").read_text(), "unique")
        self.assertFalse(any(path.stat().st_mode & 0o077 for path in private_files(store / "other")))
        self.assertNotIn("have moved", store.restart("a", "b"))
        self.assertRegex(store.run_larder("config").stdout, r"secrets-dir +\S+/other")
        self.assert_unchanged(store)

        # Without the setting, they return to the data disks.
        self.assertIn("move back", store.run_larder("config", "unset", "secrets-dir", "--yes").stdout)
        store.await_banner(2)
        self.assertEqual(private_files(store / "other"), [])
        self.assertTrue((store / "b/security-copy/secret").exists())
        self.assert_unchanged(store)

    def test_an_open_store_gets_its_first_access_key(self):
        store = self.local_machine()
        store.start("a", "--secrets-dir", "keys")
        store.run_larder("key", "add", "owner", "--permissions", "keys")
        # The first access key makes the server start again, with a cluster secret.
        store.await_banner(2)
        self.assertTrue((store / "keys/security/secret").exists())
        self.assertEqual(private_files(store / "a"), [])

    def test_refusals(self):
        store = self.new_store()
        (store / "link").symlink_to("b")
        (store / "file").write_text("secrets-dir = keys")

        # The secrets need a directory of their own, outside the data directories.
        self.assert_refused(store, ["a", "b", "--config", "file"], "relative path", 2)
        for options, message in ((["a/keys"], "is in the data directory"),
                                 (["link"], "is in the data directory"),
                                 (["file/keys"], "not a directory"),
                                 (["keys", "--secret", "a/security/secret"], "Put it on the system disk")):
            self.assert_refused(store, ["a", "b", "--secrets-dir", *options], message, 2)

        # A directory with outdated secrets, or one that belongs to another store, is refused.
        shutil.copytree(store / "a/security", store / "outdated/security")
        (store / "a/security/secret").write_text("a secret that was changed in place")
        store.run("a", "b", "--secrets-dir", "keys", "--setup-only")
        self.assert_refused(store, ["a", "b", "--secrets-dir", "outdated"], "cluster secret differs", 2)
        self.assert_refused(store, ["c", "--secrets-dir", "keys"], "secrets of another store", 2)
        self.assert_refused(store, ["c", "--secrets-dir", "b"], "a data directory of a store", 2)

        # So is a move that would delete the file of --secret.
        self.assert_refused(store, ["a", "b", "--secrets-dir", "", "--secret", "keys/security/secret"],
                            "would delete", 2)

    def test_links_and_moves_by_hand(self):
        store = self.new_store()
        # The operator has moved the secrets, and left a link in their place.
        (store / "keys").mkdir()
        (store / "a/security").rename(store / "keys/security")
        (store / "a/security").symlink_to("../keys/security")
        store.start("a", "b", "--secrets-dir", "keys")
        self.assert_unchanged(store)
        store.stop()

        # The directory can also be renamed while the store is stopped.
        (store / "a/security").unlink()
        (store / "keys").rename(store / "moved")
        store.start("a", "b", "--secrets-dir", "moved")
        self.assert_unchanged(store)

    def test_the_directory_is_lost(self):
        store = self.new_store("--secrets-dir", "keys")
        # Without the directory, neither unsetting the option nor an ordinary new secret lets the store start.
        # The token in the backup does.
        (store / "keys").rename(store / "backup")
        write_secret(store, prefix="")
        for options in [], ["--secrets-dir", ""], ["--secret", "secret"]:
            self.assert_refused(store, ["a", "b", *options], "missing or outdated", 2)
        store.start("a", "b", "--token", "backup/security/token")
        wait_for("the mirror is back", lambda: store.account() == ROOT, ignoring=OSError)
        self.assert_unchanged(store)

        # A backup from before a leak does not bring the old secrets back.
        write_secret(store)
        store.restart("a", "b", "--secret", "secret")
        replaced = in_force(store / "a")
        store.stop()
        shutil.rmtree(store / "keys")
        shutil.copytree(store / "backup", store / "keys")
        self.assert_refused(store, ["a", "b", "--secret", ""], "missing or outdated", 2)
        store.run("a", "b", "--setup-only")
        self.assertIsNone(store.account())
        store.start("a", "b")
        wait_for("the mirror is back", store.account, ignoring=OSError)
        self.assertEqual(in_force(store / "a")["ca_key"], replaced["ca_key"])
        self.assert_readable(store, self.stored)

    def test_a_copy_of_the_old_secret_saves_the_access_keys(self):
        """The stored access keys are encrypted with the cluster secret."""
        store = self.new_store("--secrets-dir", "keys")
        shutil.copy(store / "keys/security/secret", store / "old-secret")
        shutil.rmtree(store / "keys")
        write_secret(store)

        store.start("a", "b", "--secret", "secret", "--previous-secret", "old-secret")
        wait_for("the mirror is back", lambda: store.account() == ROOT, ignoring=OSError)

        store.restart("a", "b", "--secret", "secret")
        self.assertNotEqual(in_force(store / "a")["secret"], self.before["secret"])
        self.assertEqual(store.account(), ROOT)
        self.assert_readable(store, self.stored)

    def test_the_first_disk_is_replaced(self):
        store = self.new_store("--secrets-dir", "keys")
        wipe(store / "a")
        store.start("--replace", "a", "b")
        self.assert_unchanged(store)
        self.assertEqual(private_files(store / "a", store / "b"), [])

    def test_an_upgrade_changes_nothing(self):
        earlier = build_release(RELEASE_1_4) + "/larder"
        store = self.new_store(program=earlier)
        files, contents = private_files(store / "a", store / "b"), snapshot(store / "a/security")
        store.program = LARDER
        store.start("a", "b", env=VARIABLES + WEBHOOK)
        self.assertEqual(private_files(store / "a", store / "b"), files)
        for name in "secret", "ca-key.pem", "server.pem":
            path = store / "a/security" / name
            self.assertEqual(path.read_bytes(), contents[path])
        self.assert_unchanged(store)
        store.stop()

        # The earlier release would create other secrets, so it runs only after they have moved back.
        store.run("a", "b", "--secrets-dir", "keys", "--setup-only")
        store.program = earlier
        self.assert_refused(store, ["a", "b"], "newer release")
        store.program = LARDER
        store.run("a", "b", "--secrets-dir", "", "--setup-only")
        store.program = earlier
        store.start("a", "b")
        self.assert_unchanged(store)
