"""Trouble at the source of `larder follow` never erases the copy, and never leaves its stamp fresh.

The rclone remote store: is `self.source`, and copy: is `self.target`. put() writes to the source's bucket
photos. The follower's *stamp* is a file whose time says up to when the copy has every change.

The follower saves the source's *history* in ~/.local/state/larder. That record proves that the source still
descends from the store that was copied. If the history is unknown, or has a *break* because the source was
replaced, restored or rolled back, the follower *withholds* deletions and overwrites, and only adds objects.
--allow-deletions N permits up to N deletions and all overwrites, once. If the source is empty, the follower
exits with 2.
"""
import contextlib
import json
import os
import shutil
import time

from command_runner import FAILURE, run_command
from following import SAME_TIME, FollowCase
from harness import build_release, from_release, quote
from kinds import OLD_MS, import_claim
from s3 import endpoint_of
from waiting import wait_for

RELEASE_1_1, RELEASE_1_3 = "48906a19", "bcd1197c"  # These are commits.
SAME_MTIME = 1700000000  # This is the time in the header SAME_TIME.


class DisasterTest(FollowCase):
    def start_copy(self, count, **variables):
        """Starts both stores, writes `count` objects as old/N, and returns a follower that has them all."""
        self.start_stores()
        for number in range(count):
            self.put(f"old/{number}")
        follower = self.follow("store:", "copy:", **variables)
        follower.wait_for_stamp()
        return follower

    def delete(self, numbers):
        for number in numbers:
            self.expect(self.s3.delete(f"/photos/old/{number}"), 204)

    def count_copies(self, prefix=""):
        return len(self.target.list("/photos/" + prefix)["keys"])

    def expect_no_stamp(self, follower, message, since=1):
        """Waits for the end of the comparison that logs the message, and checks that the stamp is older
        than `since`. By default, there must be no stamp at all."""
        follower.wait(message, lambda: follower.stamped() >= since or
                      "event=compar" in follower.log().partition(message)[2])
        self.assertLess(follower.stamped(), since, follower.log())

    def expect_copying(self, follower, name):
        """Writes a new object, and waits for its copy."""
        self.put(name)
        follower.wait("the new object is copied", lambda: self.count_copies(name))

    def replace_with_empty_store(self):
        self.source.lose_index(self.source.master)
        self.source.master = self.source.new_master(volumes=[self.source.new_volume().address])
        self.source.start_master()
        self.s3 = endpoint_of(self.source.master)
        self.source.client.close()

    def downgrade(self):
        """Restarts the source's master from a release that keeps no history."""
        self.source.master.stop()
        self.source.master.argv = from_release(build_release(RELEASE_1_1), self.source.master.argv)
        self.source.start_master()

    def test_a_wiped_source(self):
        self.start_stores()
        for number in range(3):
            self.put(f"old/{number}")
        follower = self.follow("--allow-deletions", "9", "store:", "copy:")  # This covers no later loss.
        follower.wait_for_stamp()
        before = self.contents(self.target, "/photos/old/")

        # The store is replaced while the follower runs. New objects are copied, and nothing is deleted.
        with follower.paused():
            self.replace_with_empty_store()
            moment = time.time()
            for number in range(30):  # The new store passes the watch's position.
                self.expect(self.source.put(f"/photos/new/{number}", b"x"), 201)
            self.put("old/0")
        # The advice counts old/1 and old/2, which only the copy has.
        self.expect_no_stamp(follower, "--allow-deletions 2", moment)
        self.assertEqual(self.count_copies("new/"), 30)
        follower.kill()

        # A restarted follower withholds the changes too, until the old objects are restored.
        follower = self.follow("store:", "copy:")
        self.expect_no_stamp(follower, "--allow-deletions 2")
        self.delete([0])
        self.put("old/1")
        self.expect_copying(follower, "later")
        self.assertEqual(self.contents(self.target, "/photos/old/"), before)
        follower.run_rclone("copy", "--metadata", "--ignore-times", "copy:photos/old", "store:photos/old")
        follower.wait_for_stamp()
        self.delete([0])
        self.expect_equal(follower)
        follower.stop()

    def test_a_new_store_with_the_same_keys(self):
        self.start_copy(1).stop()
        before = self.contents(self.target)
        self.replace_with_empty_store()
        follower = self.follow("--allow-empty", "store:", "copy:")
        # --allow-empty does not apply to a replaced store.
        self.assertEqual(follower.exit_status(), 2, follower.log())
        self.expect(self.source.put("/photos/old/0", b"replaced"), 201)
        follower = self.follow("store:", "copy:")
        self.expect_no_stamp(follower, "overwrites_withheld")
        follower.stop()
        self.assertEqual(self.contents(self.target), before)
        follower = self.follow("--allow-deletions", "1", "store:", "copy:")
        follower.wait_for_stamp()
        self.assertEqual(self.contents(self.target), {"photos/old/0": b"replaced"})
        self.assertEqual(follower.log().count("event=replacing key=/photos/old/0"), 1)
        follower.stop()

    def test_the_manual_brings_withheld_copies_back(self):
        self.start_copy(2).stop()
        before = self.contents(self.target)
        self.replace_with_empty_store()
        self.expect(self.source.put("/photos/old/0", b"outdated"), 201)
        follower = self.follow("store:", "copy:")
        self.expect_no_stamp(follower, "deletions_withheld")
        self.assertIn("event=differs key=/photos/old/0", follower.log())
        self.assertIn("event=only_in_target key=/photos/old/1", follower.log())

        # These are the commands of the manual.
        names, sides = self.source.path("list"), ("--no-unicode-normalization", "copy:", "store:")
        follower.run_rclone("copy", "--metadata", "--ignore-existing", *sides)
        # The check fails because old/0 differs, and writes that name to the file `names`.
        follower.run_rclone("check", "--download", "--differ", names, *sides, exit_status=FAILURE)
        follower.run_rclone("copy", "--metadata", "--ignore-times", "--files-from-raw", names, *sides)
        follower.wait_for_stamp()
        self.assertEqual(self.contents(self.source), before)
        follower.stop()

    def test_unseen_deletions_need_a_history_or_permission(self):
        # The stopped follower does not see these deletions, but the unbroken history vouches for them.
        self.start_copy(120).stop()
        self.delete(range(110))
        self.source.master.kill()
        self.source.start_master()
        follower = self.follow("store:", "copy:")
        follower.wait_for_stamp()
        follower.stop()

        # Without the history, --allow-deletions must cover every deletion.
        self.forget_history()
        self.delete([110, 111])
        for options in [], ["--allow-deletions", "1"]:
            follower = self.follow(*options, "store:", "copy:")
            self.expect_no_stamp(follower, "--allow-deletions 2")
            follower.stop()
            self.assertEqual(self.count_copies(), 10)
        follower = self.follow("--allow-deletions", "2", "store:", "copy:")
        follower.wait_for_stamp()
        self.assertEqual(self.count_copies(), 8)
        self.assertIn("event=deleting key=/photos/old/110", follower.log())
        follower.stop()

    def test_the_history_that_an_earlier_release_has_saved(self):
        self.start_copy(3, programs=build_release(RELEASE_1_3)).stop()
        self.delete([0, 1])
        self.copy_once("store:", "copy:")
        self.assertEqual(self.count_copies(), 1)

    def expect_one_withheld(self, **options):
        """Runs a new follower, and checks that it withholds one deletion and leaves the copy unchanged."""
        before = self.contents(self.target)
        follower = self.follow("store:", "copy:", **options)
        self.expect_no_stamp(follower, "deletions_withheld objects=1 ")
        follower.stop()
        self.assertEqual(self.contents(self.target), before)

    def test_a_source_that_returns_from_a_snapshot(self):
        follower = self.start_copy(2)

        # Take a snapshot of the source.
        servers = self.source.master, self.source.volumes[0]
        directories = self.source.path("index"), self.source.volumes[0].dir
        for server in servers:
            server.stop()
        for directory in directories:
            shutil.copytree(directory, directory + ".snapshot")
        self.source.volumes[0].start()
        self.source.start_master()

        # Copy later changes, and then return to the snapshot.
        self.put("old/0")
        self.catch_up(follower)  # This writes churn/last, which the snapshot lacks.
        follower.stop()
        for server, directory in zip(servers, directories, strict=True):
            server.stop()
            shutil.rmtree(directory)
            os.rename(directory + ".snapshot", directory)
        self.source.volumes[0].start()
        self.source.start_master()
        self.expect_one_withheld()

    def test_a_snapshot_may_include_the_remembered_history(self):
        """A reboot alone casts no doubt. With a restart of the master, it looks like a rollback of both."""
        def reboot():
            """Makes the saved history look like that of an earlier boot."""
            (state,) = (self.home / ".local/state/larder").iterdir()
            state.write_text(json.dumps({**json.loads(state.read_text()), "boot": "earlier"}))

        self.start_copy(3).stop()
        self.delete([0])
        reboot()
        follower = self.follow("store:", "copy:")
        follower.wait_for_stamp()
        follower.stop()
        self.delete([1])
        reboot()
        self.source.master.kill()
        self.source.start_master()
        self.expect_one_withheld()

    def forget_history(self):
        shutil.rmtree(self.home / ".local/state/larder")

    def wait_for_next_second(self):
        """Separates the times of two objects, which the follower compares in seconds."""
        moment = int(time.time()) + 1.1
        wait_for("the next second begins", lambda: time.time() > moment)

    def copy_once(self, *args):
        follower = self.follow(*args)
        follower.wait_for_stamp()
        follower.stop()

    def expect_refusal(self, message, *args):
        """Runs a new follower with these arguments, and checks that it logs the message and sets no stamp."""
        follower = self.follow(*args)
        self.expect_no_stamp(follower, message)
        follower.stop()

    def test_without_a_history_only_a_stale_copy_is_overwritten(self):
        """A copy counts as stale if it was stored after the source began, and before the source's object."""
        self.start_stores()
        targets, file = ["copy:", f"{self.home}/copy"], self.home / "copy/photos/a"
        for value in b"1", b"2":
            self.put("a", value, SAME_TIME)
            for target in targets:
                self.copy_once("store:", target)
            self.wait_for_next_second()
            self.assertEqual([self.target.get("/photos/a").body, file.read_bytes()], [value] * 2)
            self.forget_history()

        # The copies have a later version, as after a rollback.
        self.ok(endpoint_of(self.target.master).put("/photos/a", b"3", SAME_TIME))
        file.write_bytes(b"3")
        os.utime(file, (SAME_MTIME, SAME_MTIME))
        for target in targets:
            self.expect_refusal("overwrites_withheld", "store:", target)

        self.forget_history()
        self.wait_for_next_second()
        self.replace_with_empty_store()
        # The copy is older than the whole source, as after a replacement.
        self.expect(self.source.put("/photos/a", b"4"), 201)
        self.expect_refusal("overwrites_withheld", "store:", "copy:")
        self.assertEqual([self.target.get("/photos/a").body, file.read_bytes()], [b"3"] * 2)

    def test_imported_objects_do_not_make_a_new_store_look_old(self):
        """If the import's time of 2020 counted as the store's beginning, the copy of `a` would seem stale."""
        self.start_stores()
        self.put("a", b"1")
        self.copy_once("store:", "copy:")
        self.forget_history()
        self.wait_for_next_second()

        self.replace_with_empty_store()
        self.ok(self.s3.put("/photos"))
        self.put("imported", b"x", import_claim(OLD_MS))
        self.put("a", b"other")
        self.expect_refusal("overwrites_withheld", "store:", "copy:")
        self.assertEqual(self.target.get("/photos/a").body, b"1")

    def test_permission_for_one_break_does_not_cover_the_next(self):
        self.start_copy(1).stop()
        self.replace_with_empty_store()
        self.expect(self.source.put("/photos/second", b"2"), 201)
        self.copy_once("--allow-deletions", "1", "store:", "copy:")
        self.replace_with_empty_store()
        self.expect(self.source.put("/photos/third", b"3"), 201)
        # The value 1 is used up, so the follower advises 2, although only one deletion is due.
        self.expect_refusal("--allow-deletions 2", "--allow-deletions", "1", "store:", "copy:")
        self.assertEqual(self.count_copies("second"), 1)
        self.copy_once("--allow-deletions", "2", "store:", "copy:")
        self.replace_with_empty_store()
        self.assertEqual(self.follow("--allow-deletions", "1", "store:", "copy:").exit_status(), 2)
        self.assertEqual(self.contents(self.target), {"photos/third": b"3"})

    def test_allow_empty_that_was_left_in_a_service(self):
        """The history is unknown, because the new store has an older master."""
        self.start_stores()
        self.put("a")
        self.copy_once("--allow-empty", "store:", "copy:")
        self.wait_for_next_second()
        self.replace_with_empty_store()
        self.downgrade()
        follower = self.follow("--allow-empty", "store:", "copy:")
        wait_for("the command decides", lambda: follower.stamped() or follower.process.poll())
        self.assertEqual(self.count_copies(), 1)
        self.assertEqual(follower.exit_status(), 2, follower.log())
        self.expect(self.source.put("/photos/a", b"replaced"), 201)
        self.expect_refusal("overwrites_withheld", "--allow-empty", "store:", "copy:")

    def test_a_running_rclone_cannot_read_a_replaced_source(self):
        self.start_stores()
        script, held, done = self.home / "rclone", self.home / "held", self.home / "done"
        # This rclone pauses before an overwrite until the test removes ~/held, and creates ~/done at its end.
        script.write_text('#!/bin/bash\nif [[ "$*" = *--ignore-times* ]]; then\n'
                          'trap "touch ~/done" EXIT; touch ~/held\n'
                          'while [ -e ~/held ]; do sleep 0.1; done; fi\n'
                          f'{shutil.which("rclone")} "$@"\n')
        script.chmod(0o755)
        self.put("a", b"first")
        follower = self.follow("store:", "copy:", PATH=f"{self.home}:{os.environ['PATH']}")
        follower.wait_for_stamp()
        self.put("a", b"second")
        follower.wait("rclone starts", held.exists)
        with follower.paused():
            self.replace_with_empty_store()
            self.expect(self.source.put("/photos/a", b"wrong"), 201)
            held.unlink()
            follower.wait("rclone ends", done.exists)
        self.assertEqual(self.contents(self.target), {"photos/a": b"first"})
        follower.stop()

    def interrupt_overwrite(self, target, **variables):
        """Kills the follower during one slow download, and the source during the next. The old copy must
        survive both. A `target` of None stands for a plain directory."""
        self.start_stores()
        copy, name = self.home / 'the "copy"', "d/a"
        target = target or str(copy)
        variables["RCLONE_CONFIG_VAULT_REMOTE"] = str(copy)
        slow = {"RCLONE_BWLIMIT": "64k", "RCLONE_BUFFER_SIZE": "0"}

        def start(**more):
            return self.follow("store:photos", target, **variables, **more)

        def partial():
            """Returns the downloads in progress, which are the only files above 1000 bytes."""
            with contextlib.suppress(FileNotFoundError):
                return {(file, file.stat().st_mtime) for file in copy.rglob("*")
                        if file.is_file() and file.stat().st_size > 1000}
            return set()

        def read(path):
            return follower.run_rclone("cat", path).stdout_bytes

        self.put(name, b"old")
        follower = start(**slow)
        follower.wait_for_stamp()
        self.put(name, bytes(32 << 20))
        follower.wait("a batch downloads", partial)
        follower.kill()
        self.assertEqual(read(f"{target}/{name}")[:9], b"old")

        follower = start(**slow)
        follower.wait("a comparison downloads", lambda: follower.comparisons() and partial())
        self.source.master.kill()
        follower.stop()
        self.assertEqual(read(f"{target}/{name}")[:9], b"old")

        self.source.start_master()
        self.put(name, b"newer")
        follower = start()
        follower.wait_for_stamp()
        follower.stop()
        self.assertEqual(read(target), b"newer")

    def test_an_interrupted_overwrite_in_a_directory(self):
        self.interrupt_overwrite(None)

    def test_an_interrupted_overwrite_in_an_encrypted_directory(self):
        password = run_command("rclone", "obscure", "secret").stdout.strip()
        self.interrupt_overwrite("vault:", RCLONE_CONFIG_VAULT_TYPE="crypt",
                                 RCLONE_CONFIG_VAULT_PASSWORD=password)

    def test_an_interrupted_rename_is_finished_without_the_source(self):
        """An overwrite downloads to the staging folder, deletes the old file, and renames the new file. So
        a staged file is complete if the copy lacks it, and is discarded otherwise."""
        self.start_stores()
        self.source.master.stop()
        copy = self.home / "copy"
        staging = copy / ".larder-follow-staging"
        staging.mkdir(parents=True)
        for file, text in (staging / "a", "whole"), (staging / "b", "part"), (copy / "b", "old"):
            file.write_text(text)
        follower = self.follow("store:", str(copy))
        follower.wait_for_log("event=watching")
        self.assertEqual({file.name: file.read_text() for file in copy.iterdir()}, {"a": "whole", "b": "old"})

    def test_a_failed_download_holds_up_no_other_overwrite(self):
        """A script cuts one download short, and reports a failure."""
        self.start_stores()
        copy, script, names = self.home / "copy", self.home / "rclone", ["cut", "good", "tab\t"]
        for name in names:
            self.put(name, b"old")
        self.copy_once("store:photos", str(copy))
        # The two new names cannot be copied: one is too long for a file, and one is in the staging folder.
        for name in *names, "x" * 300, ".larder-follow-staging/stray":
            self.put(name, b"newer")
        script.write_text(f'#!/bin/bash\n{shutil.which("rclone")} "$@" || exit\n'
                          'if [[ "$*" = *" copy "*-staging ]]; then '
                          'truncate -s 1 "${@: -1}/cut"; exit 1; fi\n')
        script.chmod(0o755)
        follower = self.follow("store:photos", str(copy), PATH=f"{self.home}:{os.environ['PATH']}")
        follower.wait_for_log("comparison_failed")
        follower.stop()
        self.assertEqual([file.read_text() for file in sorted(copy.iterdir()) if file.is_file()],
                         ["old", "newer", "newer"], follower.log())

    def test_a_download_can_depend_on_the_epoch_of_every_shard(self):
        """An epoch is one run of a master on its index. The follower's rclone sends Larder-If-Epoch, so
        that it cannot read a replaced store. The header must name the epochs of both shards."""
        self.start_stores()
        self.source.join(options=[])  # This adds a second shard.
        self.put("a")
        lineage = json.loads(self.source.request("GET", "/", query="list&lineage").body)["lineage"]
        first, second = (shard["epoch"] for shard in lineage)
        for epochs, status in (f"{first} {second}", 200), (first, 412), (second, 412):
            self.expect(self.s3.request("GET", "/photos/a", None, {"Larder-If-Epoch": epochs}), status)

    def test_another_spelling_of_the_target_has_the_same_history(self):
        self.start_stores()
        self.put("a", b"original")
        follower = self.follow("store:", f"{self.home}/copy")
        follower.wait_for_stamp()
        follower.stop()
        self.replace_with_empty_store()
        self.expect(self.source.put("/photos/a", b"new"), 201)
        (self.home / "link").symlink_to("copy")
        follower = self.follow("store:", f"./{os.path.relpath(self.home)}//link/")
        self.expect_no_stamp(follower, "overwrites_withheld")
        follower.stop()
        self.assertEqual((self.home / "copy/photos/a").read_bytes(), b"original")

    def test_a_reconciliation_of_the_shards_breaks_the_history(self):
        """A reconciliation updates the index from the disks. It stands for a takeover here, which also
        keeps the index's ID and epochs, and ends with a reconciliation."""
        self.start_stores()
        self.source.join(options=[])  # This adds a second shard.
        for number in range(2):
            self.put(f"old/{number}")
        follower = self.follow("store:", "copy:")
        follower.wait_for_stamp()
        follower.stop()
        self.delete([0])
        self.source.run_larder("verify", "--repair", "--adopt")
        self.expect_one_withheld()

    def test_the_history_of_another_store_proves_nothing(self):
        other = self.new_cluster(volumes=1).url
        self.start_copy(2, masters=other).stop()
        self.delete([0])
        self.expect_one_withheld(masters=other)

    def test_an_older_master(self):
        """Without a history from the master, the follower makes only the deletions that it has seen."""
        follower = self.start_copy(3)
        self.downgrade()
        self.catch_up(follower)
        self.delete([0])
        self.put("old/1")
        self.expect_equal(follower)
        follower.stop()
        self.delete([1])
        self.expect_one_withheld()

    def test_a_restored_index(self):
        """The restored index lacks `newer` until a repair, so not even --allow-deletions deletes its copy."""
        follower = self.start_copy(3)
        self.source.run_larder("backup", self.source.path("backup"))
        self.expect_copying(follower, "newer")
        self.source.lose_index(self.source.master)
        self.source.run_larder("restore", self.source.path("backup"), "--db", self.source.path("index"),
                               master=False)
        moment = time.time()
        self.source.start_master(ready=False)
        self.expect_no_stamp(follower, "larder verify --repair", moment)
        follower.kill()
        follower = self.follow("--allow-deletions", "9", "store:", "copy:")
        self.expect_no_stamp(follower, "larder verify --repair")
        self.assertEqual(self.count_copies(), 4)
        self.source.run_larder("verify", "--repair")
        follower.wait_for_stamp()
        self.expect_equal(follower)
        follower.stop()

    def test_an_outage_during_many_deletions(self):
        """rclone 1.60 deadlocks if it fails to look up more than two names per checker."""
        follower = self.start_copy(7, RCLONE_CHECKERS="1")
        self.target.master.stop()
        with follower.paused():
            self.delete(range(6))
        follower.wait("the batches fail", lambda: follower.log().count("failed three times") == 6)
        self.target.start_master()
        self.expect_equal(follower)  # The deletions were seen, so they need no permission.
        follower.stop()

    def test_an_outage_during_many_uploads(self):
        """A script holds rclone back until one side has stopped, and shortens its retries."""
        self.start_stores()
        script, held = self.home / "rclone", self.home / "held"
        script.write_text('#!/bin/bash\n[[ "$*" = *--files-from* && -e ~/hold ]] && mv ~/hold ~/held\n'
                          'while [ -e ~/held ]; do sleep 0.1; done\n'
                          f'exec {shutil.which("rclone")} "${{@/level-retries=3/level-retries=1}}"\n')
        script.chmod(0o755)
        self.put("first")
        follower = self.follow("store:", "copy:", PATH=f"{self.home}:{os.environ['PATH']}",
                               RCLONE_CHECKERS="4")
        follower.wait_for_stamp()
        for side, store in enumerate([self.source, self.target]):
            with follower.paused():
                for number in range(40):
                    self.put(f"new/{side}/{number}")
                (self.home / "hold").touch()
            follower.wait("rclone starts", held.exists)
            store.master.stop()
            start = len(follower.log())
            held.unlink()
            follower.wait("rclone fails", lambda start=start: "[rclone]" in follower.log()[start:])
            store.start_master()
            self.expect_equal(follower)
        self.assertNotIn("no progress", follower.log())
        follower.stop()

    def test_an_rclone_that_hangs_is_ended(self):
        self.start_stores()
        self.put("a")
        script = self.home / "rclone"
        script.write_text('#!/bin/sh\ncase "$*" in *" copy "*) mkdir ~/hung && sleep 200; esac\n'
                          f'RCLONE_TIMEOUT=5m exec {shutil.which("rclone")} "$@"\n')
        script.chmod(0o755)
        follower = self.follow("store:", "copy:", PATH=f"{self.home}:{os.environ['PATH']}",
                               RCLONE_TIMEOUT="5s")
        follower.wait_for_stamp()
        self.assertIn("no progress", follower.log())
        self.assertEqual(self.count_copies(), 1)
        follower.stop()

    def test_a_key_that_cannot_be_copied_ages_the_stamp(self):
        follower = self.start_copy(1)
        moment = time.time()
        self.put("/leading")
        for name in "second", "third":
            self.expect_copying(follower, name)
        self.assertLess(follower.stamped(), moment)
        follower.stop()
        follower = self.follow("store:", "copy:")
        self.expect_no_stamp(follower, "key=/photos//leading")
        self.put("a\u201bb")
        self.expect_copying(follower, "fourth")
        self.assertIn(quote("/photos/a\u201bb") + ' why="rclone cannot copy', follower.log())
        self.assertFalse(follower.stamped())
        self.source.run_larder("mv", "/photos//leading", "/photos/leading")
        self.source.run_larder("mv", "/photos/a\u201bb", "/photos/ab")
        self.expect_equal(follower)
        follower.stop()
