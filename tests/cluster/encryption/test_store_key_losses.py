"""No order of mishaps loses an encrypted object that a plain one survives.

Each seed stores an encrypted object and a plain twin, lets a mishap follow at once, and reads all pairs.
test_reopen.py restores a lost system disk with `larder init`, and replaces leaked secrets.
The fault suite's test_store_key_faults.py has the power cuts and the takeovers.
"""
import os
import random
import shutil
import signal

from offsite_drill import new_directory
from s3 import S3Test
from store_keys import AES256, IN_MEMORY, Site
from store_secrets import write_secret
from supervised import ServerTest, wipe


class Losses(S3Test, ServerTest):
    secrets = "--secrets-dir", "system"

    # --- The mishaps. Each leaves `site` running. ---

    def start(self, *options, env=()):
        self.site.server.start("a", "b", *self.options, *options, env=env)

    def kill(self):
        self.site.server.stop(signal.SIGKILL)
        self.start()

    def lose_the_index_disk(self):
        self.site.server.stop(signal.SIGKILL)
        wipe(self.site.server / "a")
        self.start("--replace", "a")
        self.site.larder("repair", "--wait")

    def lose_the_other_disk(self):
        self.site.server.stop(signal.SIGKILL)
        wipe(self.site.server / "b")
        self.start("--replace", "b")
        self.site.larder("repair", "--wait")

    def change_the_secret(self):
        self.site.server.stop(signal.SIGKILL)
        write_secret(self.site.server, prefix="")
        self.options = ["--secret", "secret"]
        self.start()

    def change_the_password(self):
        self.site.server.stop()
        former = "LARDER_FORMER_ROOT_PASSWORD=" + self.site.password_file.read_text().strip()
        self.site.password_file.write_text(os.urandom(12).hex())
        self.start(env=[former])

    def restore_the_oldest_index(self):
        """The backup is from before the store's first encrypted object, so it has no key ring."""
        self.site.server.stop(signal.SIGKILL)
        shutil.rmtree(self.site.server / "a/index")
        self.site.larder("restore", self.site.server / "backup", "--db", self.site.server / "a/index")
        self.start()
        self.site.larder("verify", "--repair")

    def lose_everything(self):
        target, recorded = new_directory(self) / "copy", new_directory(self) / "password"
        self.site.larder("offsite", "setup", target, "--nightly")
        shutil.copy(self.site.password_file, recorded)
        self.site.destroy()

        self.found_store(os.urandom(12).hex())
        self.site.larder("offsite", "restore", "--from", target, "--yes", "--root-password-file", recorded)

    MISHAPS = (kill, lose_the_index_disk, lose_the_other_disk, change_the_secret, change_the_secret,
               change_the_password, restore_the_oldest_index, lose_everything)

    # --- The test ---

    def put_pair(self, name, content):
        self.soon(lambda: self.site.s3.put("/pairs/plain-" + name, content), 200)
        self.soon(lambda: self.site.s3.put("/pairs/encrypted-" + name, content, AES256), 200)

    def assert_pairs(self, pairs):
        for name, content in pairs.items():
            for twin in "plain-", "encrypted-":
                key = "/pairs/" + twin + name
                self.assertEqual(self.soon(lambda key=key: self.site.s3.get(key), 200).body, content, key)

    def found_store(self, *password):
        self.site, self.options = Site(self, *password, options=self.secrets), []
        self.site.larder("backup", self.site.server / "backup")

    def begin(self):
        self.found_store()
        self.ok(self.site.s3.put("/pairs"))

    def check_mishaps(self, *seeds):
        for seed in seeds:
            chance, pairs = random.Random(seed), {}
            self.begin()
            for number, mishap in enumerate(chance.sample(self.MISHAPS, len(self.MISHAPS))):
                with self.subTest(seed=seed, mishap=mishap.__name__):
                    pairs[str(number)] = chance.randbytes(chance.choice([0, 100, 200_000]))
                    self.put_pair(str(number), pairs[str(number)])
                    mishap(self)
                    self.assert_pairs(pairs)
            self.site.destroy()

    def test_every_object_survives(self):
        self.check_mishaps(1, 2)

    def test_every_object_survives_with_the_secrets_in_memory(self):
        self.secrets = IN_MEMORY
        self.check_mishaps(3, 4)

    def test_the_check_notices_a_lost_key(self):
        """The planted fault removes the former key from everywhere but the lost disk."""
        self.begin()
        self.put_pair("0", b"content")
        self.change_the_secret()
        self.assert_pairs({"0": b"content"})

        self.site.server.stop()
        wipe(self.site.server / "a")
        for path in "b/key-ring", "system/security/previous-secret":
            (self.site.server / path).unlink(missing_ok=True)
        for path in (self.site.server / "b/volume").rglob("*"):
            if path.is_file() and b"key-ring" in path.read_bytes():  # These are the store's settings.
                path.unlink()
        self.start("--replace", "a")

        self.ok(self.site.s3.get("/pairs/plain-0"))
        self.expect(self.site.s3.get("/pairs/encrypted-0"), 503)
