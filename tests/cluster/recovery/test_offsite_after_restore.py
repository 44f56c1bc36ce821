"""A restore's access key expires, and the objects that a new store has not got back stay restorable.

`larder offsite` keeps a copy of a store in a target directory. A token contains the access key for a restore.
The job *holds* the last state of a store that was lost. A Host is a home directory with an environment for
commands, and perhaps a store.
"""
import re
import time

from clocks import DAY, Clock
from offsite_drill import PREFETCH, Host, needs_rclone, new_directory
from supervised import ServerTest, objects

MINUTE = 60


@needs_rclone
class Clocks(ServerTest):
    start_seconds = 0

    def local_machine(self):
        """Host.start_store() calls this, so the store runs on `self.clock`."""
        machine = super().local_machine()
        self.clock = Clock(str(machine.root / "clock"))
        self.clock.shift(self.start_seconds)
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

    def shift_the_clock_before_uploads(self, host, seconds):
        """Makes the store's clock jump ahead when rclone fetches the files of a remote."""
        # A clock's offset is in its file, which the script overwrites with that of another clock.
        later = Clock(str(host.home / "later"))
        later.shift(seconds)
        host.before_rclone(PREFETCH, f"dd if={later.path} of={self.clock.path} conv=notrunc status=none")

    def test_a_token_lasts_a_day_and_the_next_finishes_its_restore(self):
        host = Host(self).start_store()
        target = new_directory(self)
        host.larder("put", "docs/x", "-", data="saved")
        host.larder("offsite", "setup", target, "--nightly")
        host.larder("rm", "docs/x")
        host.s3.delete("/docs")

        def restore(token, exit_status):
            return host.larder("offsite", "restore", "--from", f":local:{target}", "--yes", data=token,
                               exit_status=exit_status)

        # The token has ten minutes left, and expires just before the uploads.
        old_token = self.token_of_age(host, seconds=DAY - 10 * MINUTE)
        self.shift_the_clock_before_uploads(host, seconds=12 * MINUTE)
        output = restore(old_token, exit_status=1)
        self.assertRegex(output, "(?s)not restored: /docs/x.*access key has expired.*stays closed")

        # Another attempt with that token says how to get a new one. The unfinished bucket refuses reads.
        output = restore(old_token, exit_status=1)
        self.assertRegex(output, "(?s)access key has expired.*lasts 24 hours.*token --restore")
        self.expect(host.s3.get("/docs/x"), 403)

        # A new token finishes the restore.
        self.clock.shift(0)
        host.remove_rclone_wrapper()
        new_token = host.token("--restore")
        output = restore(new_token, exit_status=0)
        self.assertIn("in an unfinished bucket", output)
        self.assertEqual(host.s3.get("/docs/x").body, b"saved")

    def test_a_job_with_another_time_gets_advice_about_the_clock(self):
        host, site = Host(self).start_store(), Host(self)
        host.larder("put", "docs/x", "-", data="saved")
        site.larder("offsite", "setup", new_directory(self), "--nightly", data=host.token())

        self.clock.shift(20 * MINUTE)
        output = site.larder("offsite", "run", "--once", exit_status=1)

        self.assertIn("correct the wrong clock", output)
        self.assertNotIn("access key", output)

    def test_a_time_that_the_store_does_not_keep_is_reported(self):
        original, target = Host(self).start_store(), new_directory(self)
        original.larder("put", "docs/x", "-", data="saved")
        original.larder("offsite", "setup", target, "--nightly")

        # Like a leader of release 1.7.0, a store to which that time is in the future ignores the claim.
        self.start_seconds = -12 * MINUTE
        host = Host(self).start_store()
        output = host.larder("offsite", "restore", "docs", "--from", target, "--yes", exit_status=1)
        self.assertIn("restored without its time: /docs/x", output)
        self.assertEqual(host.s3.get("/docs/x").body, b"saved")


class LostObjects(ServerTest):
    def test_what_a_new_store_lacks_is_restored_from_the_held_state(self):
        lost = Host(self).start_store()
        target = new_directory(self)
        self.fill(lost.server, objects(3))  # The keys are photos/0, photos/1 and photos/2.
        lost.larder("offsite", "setup", target, "--nightly")
        lost.destroy()

        # The new store gets only one object back before it continues the copy.
        host = Host(self).start_store()
        host.larder("offsite", "restore", "photos/0", "--from", target, "--yes")
        time.sleep(1)  # The times of lists have whole seconds.
        host.larder("offsite", "setup", target, "--take-over", "--nightly")

        # A restore of the latest state points to the held one.
        host.larder("offsite", "restore", "photos/0")
        output = host.larder("offsite", "restore", exit_status=1)
        held = re.search(r"has lost objects.*--at (\S+)\.", output)[1]
        self.assertEqual(host.larder("ls", "photos/").split(), ["/photos/0"])

        output = host.larder("offsite", "restore", "--at", held)
        self.assertIn("Restored and verified 2 objects", output)
        host.larder("offsite", "restore")

        # The next night finds that nothing is lost any more.
        host.larder("offsite", "run", "--once")
        self.assertNotIn("has lost objects", host.larder("offsite", "restore"))
