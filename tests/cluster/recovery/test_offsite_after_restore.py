"""After `larder offsite restore`, its access key expires, and the copy deletes only what clients deleted.

`larder offsite` keeps a copy of a store in a target directory, with rclone. A token contains the access key
for a restore. The copy job withholds a deletion if the store may merely have lost the object. A Host is a
home directory with an environment for commands, and perhaps a store.
"""
import os
import shutil

from clocks import DAY, Clock
from offsite_drill import Host, needs_rclone, new_directory
from supervised import ServerTest, objects

MINUTE = 60


@needs_rclone
class Expiry(ServerTest):
    def local_machine(self):
        """Host.start_store() calls this, so the store runs on `self.clock`."""
        machine = super().local_machine()
        self.clock = Clock(str(machine.root / "clock"))
        machine.env = [f"{name}={value}" for name, value in self.clock.environment().items()]
        return machine

    def token_of_age(self, host, seconds):
        """Returns a restore token that was issued this many seconds ago."""
        issuer = Host(self)
        issuer.env = host.env | self.clock.environment()
        self.clock.shift(-seconds)
        token = issuer.token("--restore")
        self.clock.shift(0)
        return token

    def test_a_token_lasts_a_day_and_the_next_finishes_its_restore(self):
        host = Host(self).start_store()
        target = new_directory(self)
        (target / "docs").mkdir()
        (target / "docs/x").write_text("saved")
        restore = "offsite", "restore", "--from", target, "--yes"
        token = self.token_of_age(host, DAY - 10 * MINUTE)

        # The store's clock passes the expiry just before rclone uploads. A clock's offset is in its file,
        # which a wrapper for rclone overwrites.
        later = Clock(str(host.home / "later"))
        later.shift(12 * MINUTE)
        wrapper = host.home / "rclone"
        wrapper.write_text(f'#!/bin/sh\ncase " $* " in *" copy "*)\n'
                           f'dd if={later.path} of={self.clock.path} conv=notrunc status=none;; esac\n'
                           f'exec {shutil.which("rclone")} "$@"\n')
        wrapper.chmod(0o755)
        host.env["PATH"] = f"{host.home}:{os.environ['PATH']}"
        output = host.larder(*restore, data=token, exit_status=1)
        self.assertRegex(output, "(?s)access key has expired.*stays closed")

        # Another attempt with that token says how to get a new one. The unfinished bucket refuses reads.
        output = host.larder(*restore, data=token, exit_status=1)
        self.assertRegex(output, "(?s)access key has expired.*lasts 24 hours.*token --restore")
        self.expect(host.s3.get("/docs/x"), 403)

        self.clock.shift(0)
        wrapper.unlink()
        self.assertIn("in an unfinished bucket", host.larder(*restore, data=host.token("--restore")))
        self.assertEqual(host.s3.get("/docs/x").body, b"saved")


@needs_rclone
class Deletions(ServerTest):
    def copied(self):
        return sorted(os.listdir(self.target / "photos"))

    def test_a_restore_neither_releases_withheld_deletions_nor_withholds_others(self):
        lost = Host(self).start_store()
        self.target = new_directory(self)
        self.fill(lost.server, objects(3))
        lost.larder("offsite", "setup", self.target, "--nightly")
        lost.destroy()

        # The new store has not got all objects back, so the copy has the last of each missing object.
        host = Host(self).start_store()
        host.larder("offsite", "restore", "photos/0", "--from", self.target, "--yes")
        host.larder("offsite", "setup", self.target, "--take-over", "--nightly", exit_status=1)
        host.larder("offsite", "restore", "photos/1")
        self.assertRegex(host.larder("offsite", "run", "--once", exit_status=1),
                         "deletions_withheld objects=1.*restore PATH'. Without PATH, deleted objects return")
        self.assertEqual(self.copied(), ["0", "1", "2"])

        # A complete restore brings back photos/2, so no deletion is left to withhold.
        host.larder("offsite", "restore")
        self.assertIn(" 0 deleted", host.larder("offsite", "run", "--once"))

        # A client's deletion reaches the copy, unless the restore has undone it.
        host.larder("rm", "photos/0", "photos/1")
        host.larder("offsite", "restore", "photos/1")
        self.assertIn(" 1 deleted", host.larder("offsite", "run", "--once"))
        self.assertEqual(self.copied(), ["1", "2"])
