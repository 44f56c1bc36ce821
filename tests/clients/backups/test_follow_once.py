"""`larder follow --once` keeps the guards of the service, and exits with 0 only for a complete copy.

The rclone remote store: is `self.source`, and copy: is `self.target`. put() writes to the source's bucket
photos. The follower's *stamp* is a file whose time says up to when the copy has every change.
"""
import os
import shutil
import time

from following import SAME_TIME, FollowCase
from s3 import endpoint_of


class OnceTest(FollowCase):
    def setUp(self):
        self.start_stores()
        for name in "a", "b":
            self.put(name, fields=SAME_TIME)

    def follow_once(self, *options, exit_status=0, **variables):
        """Returns the log of one run. Only a run that has copied everything may set the stamp."""
        began = time.time()
        job = self.follow("--once", *options, "store:", "copy:", **variables)
        self.assertEqual(job.exit_status(), exit_status, job.log())
        if exit_status:
            self.assertFalse(job.stamped())
        else:
            self.assertGreaterEqual(job.stamped(), began)
            self.assertEqual(self.contents(self.target), self.contents(self.source))
        return job.log()

    def path_with(self, command):
        """Returns a PATH whose rclone runs a shell command before it copies."""
        script = self.home / "bin/rclone"
        script.parent.mkdir(exist_ok=True)
        script.write_text(f'#!/bin/sh\ncase " $* " in *" copy "*) {command}\nesac\n'
                          f'exec {shutil.which("rclone")} "$@"\n')
        script.chmod(0o755)
        return f"{script.parent}:{os.environ['PATH']}"

    def test_each_run_copies_the_changes(self):
        self.follow_once()
        self.put("a", fields=SAME_TIME)
        self.put("c")
        self.expect(self.s3.delete("/photos/b"), 204)
        self.assertEqual(self.follow_once().count("event=comparing"), 1)
        # rclone cannot address a name with an empty component.
        self.put("no//path")
        self.assertRegex(self.follow_once(exit_status=1), "(?s)key=/photos/no//path.*the copy is incomplete")

    def test_a_replaced_store_erases_nothing(self):
        self.follow_once()
        before = self.contents(self.target)

        # An empty store takes the place of the source.
        self.source.lose_index(self.source.master)
        self.source.master = self.source.new_master(volumes=[self.source.new_volume().address])
        self.source.start_master()
        self.source.client.close()
        self.s3 = endpoint_of(self.source.master)
        self.assertIn("SOURCE has no objects", self.follow_once(exit_status=2))

        # Once it has objects, they are copied, but the deletion waits for permission.
        self.ok(self.s3.put("/photos"))
        self.put("a")
        self.put("new", b"new")
        self.assertIn("event=deletions_withheld objects=1", self.follow_once(exit_status=1))
        self.assertEqual(self.contents(self.target), {**before, "photos/new": b"new"})
        self.follow_once("--allow-deletions", "1")

    def test_a_run_tries_three_comparisons_and_fails_if_none_succeeds(self):
        always_fails = self.path_with("exit 1")
        self.assertEqual(self.follow_once(exit_status=1, PATH=always_fails).count("event=comparing"), 3)

        stops_the_run = self.path_with("kill $PPID; exec sleep 60")
        self.assertIn("was stopped", self.follow_once(exit_status=1, PATH=stops_the_run))

        # mkdir succeeds only the first time.
        fails_once = self.path_with("mkdir ~/x && exit 1")
        self.assertEqual(self.follow_once(PATH=fails_once).count("event=comparing"), 2)

        self.source.master.stop()
        self.assertIn("the copy is incomplete", self.follow_once(exit_status=1))
        self.source.start_master()
