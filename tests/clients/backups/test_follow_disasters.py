"""Trouble at the source of `larder follow` never erases the copy, and never leaves its stamp fresh.

start_stores() creates `self.source`, which is the rclone remote store: and has the bucket photos, and
`self.target`, which is copy:. The follower is the process of `larder follow`. Its *stamp* is a file whose
time says up to when the copy has every change.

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
from fixtures import Fixture
from following import SAME_MTIME, SAME_TIME, FollowCase
from harness import BIN, quote
from kinds import OLD_MS, import_claim
from s3 import endpoint_of
from waiting import wait_for

RELEASE_1_3 = "bcd1197c"  # This is a commit.

EXIT_SOURCE_IS_EMPTY = 2


class DisasterTest(FollowCase):
    def start_copy(self, *options, objects, release=None, **how):
        """Starts both stores, writes the objects old/0, old/1 and so on, and returns a running follower
        that has copied them."""
        self.start_stores(release=release)
        for number in range(objects):
            self.put_photo(f"old/{number}")
        return self.follow_until_complete(*options, "store:", "copy:", **how)

    def copy_and_stop(self, *args):
        self.follow_until_complete(*args).stop()

    def count_copies(self, prefix=""):
        return len(self.contents(self.target, "/photos/" + prefix))

    def assert_logs_without_stamp(self, follower, message, since=1):
        """Waits for the end of the comparison that logs the message, and checks that the stamp is older
        than `since`. By default, there must be no stamp at all."""
        def has_decided():
            _, _, log_after_message = follower.log().partition(message)
            # This matches the events comparing, compared and comparison_failed.
            return "event=compar" in log_after_message or follower.stamp_time() >= since

        follower.wait(message, has_decided)
        self.assertLess(follower.stamp_time(), since, follower.log())

    def assert_new_follower_withholds(self, *args, message, **how):
        """Runs a follower with these arguments, and checks that it logs the message and sets no stamp."""
        follower = self.start_follower(*args, **how)
        self.assert_logs_without_stamp(follower, message)
        follower.stop()

    def assert_new_follower_withholds_one_deletion(self, **how):
        before = self.contents(self.target)
        self.assert_new_follower_withholds("store:", "copy:", message="deletions_withheld objects=1 ", **how)
        self.assertEqual(self.contents(self.target), before)

    def put_and_wait_for_copy(self, follower, name):
        self.put_photo(name)
        follower.wait("the new object is copied", lambda: self.count_copies(name))

    def forget_history(self):
        shutil.rmtree(self.home / ".local/state/larder")

    def wait_for_next_second(self):
        """Separates the times of two objects, which the follower compares in seconds."""
        moment = int(time.time()) + 1.1
        wait_for("the next second begins", lambda: time.time() > moment)

    def test_a_wiped_source(self):
        # The permission at the start covers no later loss.
        follower = self.start_copy("--allow-deletions", "9", objects=3)
        before = self.contents(self.target, "/photos/old/")

        # The store is replaced while the follower runs. New objects are copied, and nothing is deleted.
        with follower.paused():
            self.replace_source_with_empty_store()
            replaced_at = time.time()
            for number in range(30):  # The new store passes the watch's position.
                self.expect(self.source.put(f"/photos/new/{number}", b"x"), 201)
            self.put_photo("old/0")
        # The advice counts old/1 and old/2, which only the copy has.
        self.assert_logs_without_stamp(follower, "--allow-deletions 2", since=replaced_at)
        self.assertEqual(self.count_copies("new/"), 30)
        follower.kill()

        # A restarted follower withholds deletions and overwrites too.
        follower = self.start_follower("store:", "copy:")
        self.assert_logs_without_stamp(follower, "--allow-deletions 2")
        self.delete_photo("old/0")
        self.put_photo("old/1")
        self.put_and_wait_for_copy(follower, "later")
        self.assertEqual(self.contents(self.target, "/photos/old/"), before)

        # After the old objects are restored, it copies deletions again.
        follower.run_rclone("copy", "--metadata", "--ignore-times", "copy:photos/old", "store:photos/old")
        follower.wait_for_stamp()
        self.delete_photo("old/0")
        self.assert_copy_catches_up(follower)
        follower.stop()

    def test_a_new_store_with_the_same_keys(self):
        self.start_copy(objects=1).stop()
        before = self.contents(self.target)
        self.replace_source_with_empty_store()

        # --allow-empty does not apply to a replaced store.
        self.start_follower("--allow-empty", "store:", "copy:").assert_exits(EXIT_SOURCE_IS_EMPTY)

        # The new store's object does not overwrite the copy of the same name.
        self.expect(self.source.put("/photos/old/0", b"replaced"), 201)
        self.assert_new_follower_withholds("store:", "copy:", message="overwrites_withheld")
        self.assertEqual(self.contents(self.target), before)

        # With permission it does, and the log names it.
        follower = self.follow_until_complete("--allow-deletions", "1", "store:", "copy:")
        self.assertEqual(self.contents(self.target), {"photos/old/0": b"replaced"})
        self.assertEqual(follower.log().count("event=replacing key=/photos/old/0"), 1)
        follower.stop()

    def test_the_manual_brings_withheld_copies_back(self):
        self.start_copy(objects=2).stop()
        before = self.contents(self.target)
        self.replace_source_with_empty_store()
        self.expect(self.source.put("/photos/old/0", b"outdated"), 201)

        follower = self.start_follower("store:", "copy:")
        self.assert_logs_without_stamp(follower, "deletions_withheld")
        self.assertIn("event=differs key=/photos/old/0", follower.log())
        self.assertIn("event=only_in_target key=/photos/old/1", follower.log())

        # These are the commands of the manual.
        names = self.source.path("list")
        sides = "--no-unicode-normalization", "copy:", "store:"
        follower.run_rclone("copy", "--metadata", "--ignore-existing", *sides)
        # The check fails because old/0 differs, and writes that name to the file `names`.
        follower.run_rclone("check", "--download", "--differ", names, *sides, exit_status=FAILURE)
        follower.run_rclone("copy", "--metadata", "--ignore-times", "--files-from-raw", names, *sides)

        follower.wait_for_stamp()
        self.assertEqual(self.contents(self.source), before)
        follower.stop()

    def test_unseen_deletions_need_a_history_or_permission(self):
        # The stopped follower does not see these deletions, but the unbroken history vouches for them.
        self.start_copy(objects=120).stop()
        for number in range(110):
            self.delete_photo(f"old/{number}")
        self.source.master.kill()
        self.source.start_master()
        self.copy_and_stop("store:", "copy:")
        remaining = 120 - 110

        # Without the history, neither of two deletions is made unless --allow-deletions covers both.
        self.forget_history()
        self.delete_photo("old/110")
        self.delete_photo("old/111")
        for options in [], ["--allow-deletions", "1"]:
            self.assert_new_follower_withholds(*options, "store:", "copy:", message="--allow-deletions 2")
            self.assertEqual(self.count_copies(), remaining)

        follower = self.follow_until_complete("--allow-deletions", "2", "store:", "copy:")
        self.assertEqual(self.count_copies(), remaining - 2)
        self.assertIn("event=removing key=/photos/old/110", follower.log())
        follower.stop()

    def test_the_history_that_an_earlier_release_has_saved(self):
        """That history still vouches for deletions that the follower has not seen."""
        fixture = Fixture(self, RELEASE_1_3, "follower")
        if fixture.is_new:
            self.start_copy(objects=3, release=fixture.programs).stop()
        else:
            self.start_stores()
        fixture.load(self.source, self.target)
        self.source.restart_as(BIN)
        self.target.restart_as(BIN)
        self.delete_photo("old/0")
        self.delete_photo("old/1")

        self.copy_and_stop("store:", "copy:")

        self.assertEqual(self.count_copies(), 1)

    def test_a_source_that_returns_from_a_snapshot(self):
        follower = self.start_copy(objects=2)
        volume = self.source.volumes[0]
        directories = self.source.path("index"), volume.dir

        # Take a snapshot of the source.
        self.source.master.stop()
        volume.stop()
        for directory in directories:
            shutil.copytree(directory, directory + ".snapshot")
        volume.start()
        self.source.start_master()

        # Copy later changes.
        self.put_photo("old/0")
        self.catch_up(follower)  # This writes churn/last, which the snapshot lacks.
        follower.stop()

        # Return to the snapshot.
        self.source.master.stop()
        volume.stop()
        for directory in directories:
            shutil.rmtree(directory)
            os.rename(directory + ".snapshot", directory)
        volume.start()
        self.source.start_master()

        self.assert_new_follower_withholds_one_deletion()

    def test_a_reboot_withholds_deletions_only_if_the_master_has_restarted_too(self):
        self.start_copy(objects=3).stop()

        # After a reboot alone, the follower makes the deletion.
        self.delete_photo("old/0")
        self.simulate_reboot()
        self.copy_and_stop("store:", "copy:")

        # With a restart of the master, both the store and the history may have returned to a snapshot.
        self.delete_photo("old/1")
        self.simulate_reboot()
        self.source.master.kill()
        self.source.start_master()
        self.assert_new_follower_withholds_one_deletion()

    def test_without_a_history_only_a_stale_copy_is_overwritten(self):
        """A copy counts as stale if it was stored after the source began, and before the source's object."""
        self.start_stores()
        targets = ["copy:", f"{self.home}/copy"]
        file = self.home / "copy/photos/a"

        def assert_both_copies_are(value):
            self.assertEqual(self.target.get("/photos/a").body, value)
            self.assertEqual(file.read_bytes(), value)

        # The first round creates the copies, and the second overwrites them without a history.
        for value in b"1", b"2":
            self.put_photo("a", value, SAME_TIME)
            for target in targets:
                self.copy_and_stop("store:", target)
            self.wait_for_next_second()
            assert_both_copies_are(value)
            self.forget_history()

        # The copies have a later version, as after a rollback.
        self.ok(endpoint_of(self.target.master).put("/photos/a", b"3", SAME_TIME))
        file.write_bytes(b"3")
        os.utime(file, (SAME_MTIME, SAME_MTIME))
        for target in targets:
            self.assert_new_follower_withholds("store:", target, message="overwrites_withheld")

        # The copy is older than the whole source, as after a replacement.
        self.forget_history()
        self.wait_for_next_second()
        self.replace_source_with_empty_store()
        self.expect(self.source.put("/photos/a", b"4"), 201)
        self.assert_new_follower_withholds("store:", "copy:", message="overwrites_withheld")
        assert_both_copies_are(b"3")

    def test_imported_objects_do_not_make_a_new_store_look_old(self):
        """If the import's time of 2020 counted as the store's beginning, the copy of `a` would seem stale."""
        self.start_stores()
        self.put_photo("a", b"1")
        self.copy_and_stop("store:", "copy:")
        self.forget_history()
        self.wait_for_next_second()

        self.replace_source_with_empty_store()
        self.ok(self.s3.put("/photos"))
        self.put_photo("imported", b"x", import_claim(OLD_MS))
        self.put_photo("a", b"other")

        self.assert_new_follower_withholds("store:", "copy:", message="overwrites_withheld")
        self.assertEqual(self.target.get("/photos/a").body, b"1")

    def test_permission_for_one_break_does_not_cover_the_next(self):
        self.start_copy(objects=1).stop()
        self.replace_source_with_empty_store()
        self.expect(self.source.put("/photos/second", b"2"), 201)
        self.copy_and_stop("--allow-deletions", "1", "store:", "copy:")

        # The value 1 is used up, so the follower advises 2, although only one deletion is due.
        self.replace_source_with_empty_store()
        self.expect(self.source.put("/photos/third", b"3"), 201)
        self.assert_new_follower_withholds("--allow-deletions", "1", "store:", "copy:",
                                           message="--allow-deletions 2")
        self.assertEqual(self.count_copies("second"), 1)
        self.copy_and_stop("--allow-deletions", "2", "store:", "copy:")

        # The earlier value does not let a third, empty store erase the copy.
        self.replace_source_with_empty_store()
        self.start_follower("--allow-deletions", "1", "store:", "copy:").assert_exits(EXIT_SOURCE_IS_EMPTY)
        self.assertEqual(self.contents(self.target), {"photos/third": b"3"})

    def test_a_running_rclone_cannot_read_a_replaced_source(self):
        self.start_stores()
        held = self.home / "held"
        done = self.home / "done"
        # This rclone pauses before an overwrite until the test removes ~/held, and creates ~/done at its end.
        path = self.path_with_rclone_script("""
            if [[ "$*" = *--ignore-times* ]]; then
                trap "touch ~/done" EXIT
                touch ~/held
                while [ -e ~/held ]; do sleep 0.1; done
            fi
            $rclone "$@"
            """)
        self.put_photo("a", b"first")
        follower = self.follow_until_complete("store:", "copy:", PATH=path)
        self.put_photo("a", b"second")
        follower.wait("rclone starts", held.exists)

        # The pause keeps the follower from noticing the replacement before rclone has run.
        with follower.paused():
            self.replace_source_with_empty_store()
            self.expect(self.source.put("/photos/a", b"wrong"), 201)
            held.unlink()
            follower.wait("rclone ends", done.exists)

        self.assertEqual(self.contents(self.target), {"photos/a": b"first"})
        follower.stop()

    def assert_old_copy_survives_interrupted_overwrites(self, target, directory, **variables):
        """`target` is the follower's argument, and `directory` is where its files end up."""
        slow = {"RCLONE_BWLIMIT": "64k", "RCLONE_BUFFER_SIZE": "0"}

        def is_downloading():
            """A download in progress is the only file above 1000 bytes."""
            with contextlib.suppress(FileNotFoundError):
                return any(file.is_file() and file.stat().st_size > 1000 for file in directory.rglob("*"))
            return False

        def assert_copy_is_old():
            content = follower.run_rclone("cat", f"{target}/d/a").stdout_bytes
            self.assertEqual(content[:9], b"old")  # The slice keeps a failure's message short.

        self.put_photo("d/a", b"old")
        follower = self.follow_until_complete("store:photos", target, **variables, **slow)

        # The follower is killed while it downloads a change.
        self.put_photo("d/a", bytes(32 << 20))
        follower.wait("a batch downloads", is_downloading)
        follower.kill()
        assert_copy_is_old()

        # The source is killed while the next follower's comparison downloads the same object.
        follower = self.start_follower("store:photos", target, **variables, **slow)
        follower.wait("a comparison downloads", lambda: follower.comparison_count() and is_downloading())
        self.source.master.kill()
        follower.stop()
        assert_copy_is_old()

        # After a complete run, the files of the whole target consist of the new object alone.
        self.source.start_master()
        self.put_photo("d/a", b"newer")
        follower = self.follow_until_complete("store:photos", target, **variables)
        follower.stop()
        self.assertEqual(follower.run_rclone("cat", target).stdout_bytes, b"newer")

    def test_an_interrupted_overwrite_keeps_the_old_file_in_a_directory(self):
        self.start_stores()
        directory = self.home / 'the "copy"'

        self.assert_old_copy_survives_interrupted_overwrites(str(directory), directory)

    def test_an_interrupted_overwrite_keeps_the_old_file_in_an_encrypted_directory(self):
        self.start_stores()
        directory = self.home / 'the "copy"'
        password = run_command("rclone", "obscure", "secret").stdout.strip()

        self.assert_old_copy_survives_interrupted_overwrites(
            "vault:", directory, RCLONE_CONFIG_VAULT_TYPE="crypt", RCLONE_CONFIG_VAULT_REMOTE=str(directory),
            RCLONE_CONFIG_VAULT_PASSWORD=password)

    def test_an_interrupted_rename_is_finished_without_the_source(self):
        """An overwrite downloads to the staging folder, deletes the old file, and renames the new file. So
        a staged file is complete if the copy lacks it, and is discarded otherwise."""
        self.start_stores()
        self.source.master.stop()
        copy = self.home / "copy"
        staging = copy / ".larder-follow-staging"
        staging.mkdir(parents=True)
        (staging / "a").write_text("whole")
        (staging / "b").write_text("part")
        (copy / "b").write_text("old")

        follower = self.start_follower("store:", str(copy))
        follower.wait_for_log("event=watching")

        self.assertEqual({file.name: file.read_text() for file in copy.iterdir()}, {"a": "whole", "b": "old"})

    def test_a_failed_download_holds_up_no_other_overwrite(self):
        self.start_stores()
        copy = self.home / "copy"
        names = ["cut", "good", "tab\t"]
        for name in names:
            self.put_photo(name, b"old")
        self.copy_and_stop("store:photos", str(copy))
        # The two new names cannot be copied: one is too long for a file, and one is in the staging folder.
        for name in *names, "x" * 300, ".larder-follow-staging/stray":
            self.put_photo(name, b"newer")
        # After a download to the staging folder, this rclone truncates one file, and reports a failure.
        path = self.path_with_rclone_script("""
            $rclone "$@" || exit
            if [[ "$*" = *" copy "*-staging ]]; then
                truncate -s 1 "${@: -1}/cut"
                exit 1
            fi""")

        follower = self.start_follower("store:photos", str(copy), PATH=path)
        follower.wait_for_log("comparison_failed")
        follower.stop()

        contents = [file.read_text() for file in sorted(copy.iterdir()) if file.is_file()]
        self.assertEqual(contents, ["old", "newer", "newer"], follower.log())  # The order is that of `names`.

    def test_a_download_can_depend_on_the_epoch_of_every_shard(self):
        """An epoch is one run of a master on its index. The follower's rclone sends Larder-If-Epoch, so
        that it cannot read a replaced store. The header must name the epochs of both shards."""
        self.start_stores()
        self.source.join(options=[])  # This adds a second shard.
        self.put_photo("a")
        lineage = json.loads(self.source.request("GET", "/", query="list&lineage").body)["lineage"]
        first, second = (shard["epoch"] for shard in lineage)

        self.expect(self.s3.get("/photos/a", {"Larder-If-Epoch": f"{first} {second}"}), 200)
        self.expect(self.s3.get("/photos/a", {"Larder-If-Epoch": first}), 412)
        self.expect(self.s3.get("/photos/a", {"Larder-If-Epoch": second}), 412)

    def test_another_spelling_of_the_target_has_the_same_history(self):
        self.start_stores()
        self.put_photo("a", b"original")
        self.copy_and_stop("store:", f"{self.home}/copy")
        self.replace_source_with_empty_store()
        self.expect(self.source.put("/photos/a", b"new"), 201)

        (self.home / "link").symlink_to("copy")
        other_spelling = f"./{os.path.relpath(self.home)}//link/"
        self.assert_new_follower_withholds("store:", other_spelling, message="overwrites_withheld")

        self.assertEqual((self.home / "copy/photos/a").read_bytes(), b"original")

    def test_updating_the_index_from_the_disks_breaks_the_history(self):
        """--adopt stands for `larder rebuild --take-over` here. That also keeps the index's ID and epochs,
        and ends by updating the index from the disks."""
        self.start_stores()
        self.source.join(options=[])  # This adds a second shard.
        self.put_photo("old/0")
        self.put_photo("old/1")
        self.copy_and_stop("store:", "copy:")

        self.delete_photo("old/0")
        self.source.run_larder("verify", "--repair", "--adopt")

        self.assert_new_follower_withholds_one_deletion()

    def test_the_history_of_another_store_proves_nothing(self):
        wrong_master = self.new_cluster(volumes=1).url
        self.start_copy(objects=2, masters=wrong_master).stop()

        self.delete_photo("old/0")

        self.assert_new_follower_withholds_one_deletion(masters=wrong_master)

    def test_a_restored_index(self):
        """The restored index lacks `newer` until a repair, so not even --allow-deletions deletes its copy."""
        follower = self.start_copy(objects=3)
        self.source.run_larder("backup", self.source.path("backup"))
        self.put_and_wait_for_copy(follower, "newer")

        # After the restore, the running follower asks for a repair.
        self.source.lose_index(self.source.master)
        self.source.run_larder("restore", self.source.path("backup"), "--db", self.source.path("index"),
                               master=False)
        restored_at = time.time()
        self.source.start_master(ready=False)
        self.assert_logs_without_stamp(follower, "larder verify --repair", since=restored_at)
        follower.kill()

        # A follower with permission does the same, and keeps the three old copies and the new one.
        follower = self.start_follower("--allow-deletions", "9", "store:", "copy:")
        self.assert_logs_without_stamp(follower, "larder verify --repair")
        self.assertEqual(self.count_copies(), 3 + 1)

        # The repair lets it continue.
        self.source.run_larder("verify", "--repair")
        follower.wait_for_stamp()
        self.assert_copy_catches_up(follower)
        follower.stop()

    def test_the_copy_catches_up_after_an_outage_during_many_deletions(self):
        """rclone 1.60 deadlocks if it fails to look up more than two names per checker."""
        deletions = 6
        follower = self.start_copy(objects=deletions + 1, RCLONE_CHECKERS="1")

        self.target.master.stop()
        with follower.paused():
            for number in range(deletions):
                self.delete_photo(f"old/{number}")
        follower.wait("the batches fail", lambda: follower.log().count("failed three times") == deletions)
        self.target.start_master()

        self.assert_copy_catches_up(follower)  # The deletions were seen, so they need no permission.
        follower.stop()

    def test_the_copy_catches_up_after_an_outage_of_either_store_during_many_uploads(self):
        self.start_stores()
        held = self.home / "held"
        # If ~/hold exists, the next batch renames it, and waits until the test removes ~/held.
        # The substitution shortens rclone's retries.
        path = self.path_with_rclone_script("""
            if [[ "$*" = *--files-from* && -e ~/hold ]]; then
                mv ~/hold ~/held
            fi
            while [ -e ~/held ]; do sleep 0.1; done
            exec $rclone "${@/level-retries=3/level-retries=1}"
            """)
        self.put_photo("first")
        follower = self.follow_until_complete("store:", "copy:", PATH=path, RCLONE_CHECKERS="4")

        for folder, store in ("new/0", self.source), ("new/1", self.target):
            with follower.paused():
                for number in range(40):
                    self.put_photo(f"{folder}/{number}")
                (self.home / "hold").touch()
            follower.wait("rclone starts", held.exists)

            store.master.stop()
            earlier_errors = follower.log().count("[rclone]")
            held.unlink()
            follower.wait_for_log("[rclone]", count=earlier_errors + 1)

            store.start_master()
            self.assert_copy_catches_up(follower)

        # The follower never had to end an rclone that hung.
        self.assertNotIn("no progress", follower.log())
        follower.stop()

    def test_an_rclone_that_hangs_is_ended(self):
        self.start_stores()
        self.put_photo("a")
        # Only the first `rclone copy` hangs. The short timeout is for the follower, not for the real rclone.
        path = self.path_with_rclone_script("""
            if [[ "$*" = *" copy "* ]] && mkdir ~/hung; then
                sleep 200
            fi
            RCLONE_TIMEOUT=5m exec $rclone "$@"
            """)

        follower = self.follow_until_complete("store:", "copy:", PATH=path, RCLONE_TIMEOUT="5s")

        self.assertIn("no progress", follower.log())
        self.assertEqual(self.count_copies(), 1)
        follower.stop()

    def test_a_key_that_cannot_be_copied_ages_the_stamp(self):
        follower = self.start_copy(objects=1)

        # rclone cannot address /photos//leading. Later keys are copied, but the stamp does not advance.
        before_failure = time.time()
        self.put_photo("/leading")
        self.put_and_wait_for_copy(follower, "second")
        self.put_and_wait_for_copy(follower, "third")
        self.assertLess(follower.stamp_time(), before_failure)
        follower.stop()

        # A new follower names that key, and also a key with rclone's escape character U+201B.
        follower = self.start_follower("store:", "copy:")
        self.assert_logs_without_stamp(follower, "key=/photos//leading")
        self.put_photo("a\u201bb")
        self.put_and_wait_for_copy(follower, "fourth")
        self.assertIn(quote("/photos/a\u201bb") + ' why="rclone cannot copy', follower.log())
        self.assertFalse(follower.stamp_time())

        # Renaming both keys completes the copy.
        self.source.run_larder("mv", "/photos//leading", "/photos/leading")
        self.source.run_larder("mv", "/photos/a\u201bb", "/photos/ab")
        self.assert_copy_catches_up(follower)
        follower.stop()
