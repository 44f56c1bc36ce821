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

    def wrap_rclone_to_shift_the_clock(self, host, seconds):
        """Makes the store's clock jump ahead just before `rclone copy`, and returns the wrapper's path."""
        # A clock's offset is in its file, which the wrapper overwrites with that of another clock.
        later = Clock(str(host.home / "later"))
        later.shift(seconds)
        wrapper = host.home / "rclone"
        wrapper.write_text(f"""#!/bin/bash
            if [[ " $* " == *" copy "* ]]; then
                dd if={later.path} of={self.clock.path} conv=notrunc status=none
            fi
            exec {shutil.which("rclone")} "$@"
        """)
        wrapper.chmod(0o755)
        host.env["PATH"] = f"{host.home}:{os.environ['PATH']}"
        return wrapper

    def test_a_token_lasts_a_day_and_the_next_finishes_its_restore(self):
        host = Host(self).start_store()
        target = new_directory(self)
        (target / "docs").mkdir()
        (target / "docs/x").write_text("saved")

        def restore(token, exit_status):
            return host.larder("offsite", "restore", "--from", target, "--yes", data=token,
                               exit_status=exit_status)

        # The token has ten minutes left, and expires just before rclone uploads.
        old_token = self.token_of_age(host, seconds=DAY - 10 * MINUTE)
        wrapper = self.wrap_rclone_to_shift_the_clock(host, seconds=12 * MINUTE)
        output = restore(old_token, exit_status=1)
        self.assertRegex(output, "(?s)access key has expired.*stays closed")

        # Another attempt with that token says how to get a new one. The unfinished bucket refuses reads.
        output = restore(old_token, exit_status=1)
        self.assertRegex(output, "(?s)access key has expired.*lasts 24 hours.*token --restore")
        self.expect(host.s3.get("/docs/x"), 403)

        # A new token finishes the restore.
        self.clock.shift(0)
        wrapper.unlink()
        new_token = host.token("--restore")
        output = restore(new_token, exit_status=0)
        self.assertIn("in an unfinished bucket", output)
        self.assertEqual(host.s3.get("/docs/x").body, b"saved")


@needs_rclone
class Deletions(ServerTest):
    def photos_in_the_copy(self):
        return sorted(os.listdir(self.target / "photos"))

    def test_a_restore_neither_releases_withheld_deletions_nor_withholds_others(self):
        lost = Host(self).start_store()
        self.target = new_directory(self)
        self.fill(lost.server, objects(3))  # The keys are photos/0, photos/1 and photos/2.
        lost.larder("offsite", "setup", self.target, "--nightly")
        lost.destroy()

        # The new store has not got all objects back, so the copy has the last of each missing object.
        host = Host(self).start_store()
        host.larder("offsite", "restore", "photos/0", "--from", self.target, "--yes")
        host.larder("offsite", "setup", self.target, "--take-over", "--nightly", exit_status=1)
        host.larder("offsite", "restore", "photos/1")
        output = host.larder("offsite", "run", "--once", exit_status=1)
        self.assertRegex(output,
                         "deletions_withheld objects=1.*restore PATH'. Without PATH, deleted objects return")
        self.assertEqual(self.photos_in_the_copy(), ["0", "1", "2"])

        # A complete restore brings back photos/2, so no deletion is left to withhold.
        host.larder("offsite", "restore")
        output = host.larder("offsite", "run", "--once")
        self.assertIn(" 0 deleted", output)

        # A client's deletion reaches the copy, unless the restore has undone it.
        host.larder("rm", "photos/0", "photos/1")
        host.larder("offsite", "restore", "photos/1")
        output = host.larder("offsite", "run", "--once")
        self.assertIn(" 1 deleted", output)
        self.assertEqual(self.photos_in_the_copy(), ["1", "2"])
