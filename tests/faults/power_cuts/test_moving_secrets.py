"""A kill or a power cut before each sync, while a start moves or replaces the secrets.

`larder server` keeps its secrets on its disks, in --secrets-dir, or in memory. in_force() returns the cluster
secret, the CA, the CA's key and the access keys ("accounts") that a disk leads to.
"""
import base64
import itertools
import os
import pathlib
import shutil
import signal

import means  # The import makes the harness available, so it comes first.
from command_runner import run_command
from harness import SLOW
from power import disks_for
from store_secrets import ON_DISKS, ROOT, VARIABLES, in_force, private_files, write_secret
from supervised import ServerTest, objects


class InterruptedStarts(ServerTest):
    def setUp(self):
        means.need_strace()
        self.disks = disks_for(self, "ext4")
        self.first_disk = pathlib.Path(self.disks.place("a"))
        self.second_disk = pathlib.Path(self.disks.place("b"))
        self.secrets_dir = pathlib.Path(self.disks.place("k"))
        self.dirs = [self.first_disk, self.second_disk, self.secrets_dir]
        self.store = self.local_machine()
        self.store.options += [self.first_disk, self.second_disk, "--tls"]
        self.secrets_dir.mkdir()

    def read_secrets(self):
        return in_force(self.first_disk)

    def run_setup_until(self, options, sync):
        """Runs the setup, and kills it at the fsync with this number. Returns False if it finishes first."""
        self.store.prefix = ["strace", "-o", os.devnull, "-e", "trace=fsync",
                             "-e", f"inject=fsync:signal=KILL:when={sync}"]
        self.store.launch(*options, "--setup-only")
        self.store.prefix = []
        status = self.store.server.process.wait(60 * SLOW)
        self.assertIn(status, (0, -signal.SIGKILL), self.store.output())
        return status != 0

    def interruptions(self, *options):
        """Yields the secrets after each interrupted start and its repetition, and then runs the store."""
        copies = {directory: self.store / directory.parent.name for directory in self.dirs}
        for directory, copy in copies.items():
            run_command("cp", "-a", directory, copy)
        for cuts_power in False, True:
            for sync in itertools.count(1):
                # Each attempt begins with the original state of the three disks.
                for directory, copy in copies.items():
                    shutil.rmtree(directory)
                    run_command("cp", "-a", copy, directory)
                run_command("sync", "-f", *self.dirs)
                is_killed = self.run_setup_until(options, sync)
                if cuts_power:
                    for disk in self.disks.disks.values():
                        disk.cut()
                        disk.mount_copy()

                self.store.run(*options, "--setup-only")
                yield self.read_secrets()
                if not is_killed:
                    break
            self.assertGreater(sync, 10)  # The setup was really interrupted at many points.
        self.store.start()
        self.assertIn("Added 'app' to the store", self.store.run_larder("key", "add", "app").stdout)
        self.assert_readable(self.store, self.stored)


class MovingSecrets(InterruptedStarts):
    def create_store(self, *options):
        """Creates a store with two objects, stops it, and returns its secrets."""
        self.store.start(ON_DISKS, *options, env=VARIABLES)
        self.stored = self.fill(self.store, objects(2))
        self.store.stop()
        return in_force(self.first_disk)

    def test_an_interrupted_move_off_the_disks_keeps_the_secrets(self):
        before = self.create_store()
        for now in self.interruptions("--secrets-dir", self.secrets_dir):
            self.assertEqual(now, before)
            self.assertEqual(private_files(self.first_disk, self.second_disk), [])

    def test_an_interrupted_move_back_to_the_disks_keeps_the_secrets(self):
        before = self.create_store("--secrets-dir", self.secrets_dir)
        for now in self.interruptions("--secrets-dir", ""):
            self.assertEqual(now, before)
            self.assertTrue((self.second_disk / "security-copy/secret").exists())

    def check_replacement(self, home, *options):
        """Starts with a new cluster secret, whose prefix also asks for a new CA. Only the access keys may
        stay the same. `home` is the directory that must have the secrets afterwards."""
        before = self.create_store()
        write_secret(self.store)
        for now in self.interruptions("--secret", "secret", *options):
            unchanged = [name for name in now if now[name] == before[name]]
            self.assertEqual(unchanged, ["accounts"])
            # The old cluster secret and the old CA are revoked, and each has a fingerprint of 16 digits.
            self.assertEqual(len(self.store.record()["revoked"]), 2 * 16)
            previous = (home / "security/previous-secret").read_bytes()
            self.assertEqual(previous, base64.b64decode(before["secret"]))
            for path in self.first_disk / "security/ca.pem", self.second_disk / "security-copy/ca.pem":
                self.assertEqual(path.read_text(), now["ca"])

    def test_an_interrupted_replacement_of_the_ca_completes(self):
        self.check_replacement(self.first_disk)

    def test_an_interrupted_replacement_and_move_both_complete(self):
        self.check_replacement(self.secrets_dir, "--secrets-dir", self.secrets_dir)


class SecretsInMemory(InterruptedStarts):
    def setUp(self):
        super().setUp()
        self.store.env = VARIABLES
        self.store.start()
        self.stored = self.fill(self.store, objects(2))
        self.before = in_force(self.first_disk)
        self.store.stop()

    def read_secrets(self):
        """Moves the secrets to a directory, in a start that lacks any former password."""
        env, self.store.env = self.store.env, [line for line in self.store.env if "FORMER" not in line]
        self.store.run("--secrets-dir", self.secrets_dir, "--setup-only")
        self.store.env = env
        return in_force(self.first_disk)

    def unchanged(self, now):
        return [name for name in now if now[name] == self.before[name]]

    def test_an_interrupted_change_of_the_password_completes(self):
        self.store.env = [*VARIABLES, "LARDER_ROOT_PASSWORD=the-new-password-of-the-owner",
                          "LARDER_FORMER_ROOT_PASSWORD=" + ROOT[1]]
        for now in self.interruptions():
            self.assertEqual(self.unchanged(now), ["secret", "ca_key", "ca"])

    def test_an_interrupted_replacement_of_the_secret_completes(self):
        write_secret(self.store)
        for now in self.interruptions("--secret", "secret"):
            self.assertEqual(self.unchanged(now), ["accounts"])
            previous = (self.secrets_dir / "security/previous-secret").read_bytes()
            self.assertEqual(previous, base64.b64decode(self.before["secret"]))

    def test_an_interrupted_move_to_a_directory_keeps_the_secrets(self):
        for now in self.interruptions("--secrets-dir", self.secrets_dir):
            self.assertEqual(now, self.before)
            self.assertEqual(private_files(self.first_disk, self.second_disk), [])
