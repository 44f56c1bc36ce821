"""`larder disk replace` without systemd, where it leaves a request for the next start of `larder server`.

The store has the disks "a", with the index, and "b". They share a file system, so the command needs
--allow-shared. wipe() leaves an empty directory, as a new disk does.
"""
import json
import os
import signal
import unittest
from concurrent.futures import ThreadPoolExecutor

from supervised import ServerTest, objects, wipe

HOUR_MS = 60 * 60 * 1000
NOBODY = 65534


class DiskRequests(ServerTest):
    def setUp(self):
        super().setUp()
        self.store = self.local_machine()
        self.store.start("a", "b")
        self.stored = self.fill(self.store, objects(3))
        self.store.settle()

    def replace(self, disk, *options, **expected):
        return self.store.run_larder("disk", "replace", "--allow-shared", *options, self.store / disk,
                                     **expected)

    def request_first_disk(self):
        """Moves the disk "a" away, and prepares an empty one in its place. Returns the request's path."""
        self.store.stop()
        (self.store / "a").rename(self.store / "old")
        (self.store / "a").mkdir()
        self.assertIn(f"run 'larder disk replace {self.store / 'a'}'", self.store.run("a", "b", status=1))

        self.store.home = self.store / "b"
        self.assertRegex(self.replace("a", exit_status=1).stdout,
                         "(?s)the job is unfinished.*start 'larder server' as usual")
        return self.store / "a/replace.request"

    def assert_filled(self, disk):
        self.assertEqual(self.store.holds(disk, self.stored), set(self.stored))
        self.assertFalse(list(self.store.top.glob("*/*.request")))
        self.assertFalse(list(self.store.top.glob("*/jobs/unfinished-jobs")))
        self.assert_readable(self.store, self.stored)

    def test_a_running_server_replaces_a_disk(self):
        self.store.stop()
        wipe(self.store / "b")

        # The server can run without that disk, and only then can the command count any losses.
        self.assertIn("is not running. Start it as usual", self.replace("b", exit_status=1).stderr)
        self.assertFalse(list((self.store / "b").iterdir()))

        self.store.start("a", "b")
        self.assertIn("Done", self.replace("b").stdout)
        self.assert_filled("b")

    def test_a_working_disk_can_be_named_after_the_command(self):
        self.request_first_disk()
        self.store.home = self.store / "a"
        working = ("--store", self.store / "b")

        replacement = self.replace("a", *working, exit_status=1)
        takeover = self.store.run_larder("take-over", *working, exit_status=1)

        self.assertIn("the job is unfinished", replacement.stdout)
        self.assertIn("the store has no failover", takeover.stderr)

    def test_a_start_replaces_the_first_disk_although_it_is_killed(self):
        self.request_first_disk()
        self.store.launch("a", "b")
        self.store.until("the new disk has its record", (self.store / "a/members.json").exists)
        self.store.stop(signal.SIGKILL)

        self.store.start("a", "b")
        self.assertRegex(self.replace("a").stdout, "(?s)will be continued.*Done")
        self.assert_filled("a")

    def test_a_forgotten_request_gives_up_no_disk(self):
        path = self.request_first_disk()
        request = json.loads(path.read_text())
        path.write_text(json.dumps(request | {"time_ms": request["time_ms"] - 2 * HOUR_MS}))

        self.assertIn("is ignored, because it has expired", self.store.run("a", "b", status=1))

        # The old disk still belongs to the store.
        (self.store / "a").rmdir()
        (self.store / "old").rename(self.store / "a")
        self.store.start("a", "b")
        self.assert_readable(self.store, self.stored)

    def test_a_refusal_reaches_the_command_and_the_server_runs_on(self):
        self.store.stop()
        wipe(self.store / "b")
        self.store.start("a", "b")

        # A start refuses a new disk that is not empty. Only the command's request makes "b" a new disk.
        self.store.server.pause()
        with ThreadPoolExecutor() as pool:
            command = pool.submit(self.replace, "b", exit_status=1)
            self.store.until("the command waits", (self.store / "a/restart.request").exists)
            (self.store / "b/stray").touch()
            self.store.server.resume()

        refusal = command.result().stderr
        self.assertRegex(refusal, "(?s)has refused the change.*is not empty.*was not replaced")
        self.store.await_banner(count=2)
        self.assertFalse(list(self.store.top.glob("*/*.request")))
        self.assert_readable(self.store, self.stored)

    def test_a_disk_that_the_server_leaves_out_is_refused(self):
        self.store.stop()
        wipe(self.store / "b")
        self.store.start("a", "b", "--without", self.store / "b")

        self.assertIn("Start it without that option", self.replace("b", exit_status=1).stderr)

    def test_the_record_cannot_choose_the_directory(self):
        """Root would create that directory for the store's user, who can edit the record."""
        name = self.store.record()["disks"][1]["name"]
        self.store.stop()
        wipe(self.store / "b")

        refusal = self.store.run_larder("disk", "replace", "--allow-shared", "--allow-loss", name,
                                        exit_status=1)

        self.assertIn("is not a disk of this machine", refusal.stderr)
        self.assertFalse(list((self.store / "b").iterdir()))

    @unittest.skipIf(os.geteuid(), "only root can act as another user")
    def test_another_users_link_to_a_record_gets_no_privileges(self):
        self.store.stop()
        wipe(self.store / "b")
        record = self.store / "a/members.json"
        record.symlink_to(record.rename(self.store / "roots-record"))
        os.lchown(record, NOBODY, NOBODY)

        # LeakSanitizer cannot examine a process that has changed its user.
        self.replace("b", "--allow-loss", exit_status=1, variables={"LSAN_OPTIONS": "detect_leaks=0"})

        self.assertFalse((self.store / "a/jobs").exists())
