"""A copy keeps nights, so it survives ransomware, bit rot, a pulled disk and a store that has lost objects.

`larder offsite` copies a store to a target directory, which has one file for each content. A night is a list
of the whole store. offsite_copies.py has the helpers: run_night() runs the copy job once, and
objects_in_copy() restores into a directory. test_offsite_pruning.py mixes these events at random.
"""
import os
import re
import shutil
import unittest

from block_devices import can_mount, works
from command_runner import FAILURE
from harness import BIN
from kinds import succeeded
from offsite_copies import (CopyTest, OpenCopyTest, UsbDisk, continuous_job, files_in, flip_bit, holds_in,
                            killer, lists_in, rebuild_without, tree_below)
from offsite_drill import ODD_NAMES, Host, configure, needs_rclone, new_directory
from s3 import MIB
from waiting import wait_for


class Nights(CopyTest):
    def test_one_command_undoes_ransomware_after_three_nights(self):
        stored = self.set_up_nightly_copy("a", "b/c", "b/d")

        # An application's key overwrites and deletes objects, and three nights copy that.
        application = self.host.add_key("app", "--bucket", "docs")
        self.s3 = self.host.s3_as(application)
        encrypted = self.put({"a": b"ENCRYPTED", "b/c": b"ENCRYPTED", "ransom": b"PAY"})
        self.delete("b/d")
        for _ in range(3):
            self.age_nights(days=1)
            self.run_night()
        self.assertEqual(self.objects_in_copy(), encrypted)

        # The columns are the objects, their size, and those that were added, changed and deleted.
        rows = re.findall(r"(?m)^  (\S+Z) +(\d+) +(\d+)B +(\d+) +(\d+) +(\d+)$", self.offsite("status"))
        self.assertEqual([row[0] for row in rows], [night.at for night in self.nights()])
        self.assertEqual([" ".join(row[1:]) for row in rows],
                         ["3 40 3 0 0", "3 21 1 2 1", "3 21 0 0 0", "3 21 0 0 0"])

        # Only the oldest night, which is three days old, has the original objects.
        output = self.offsite("restore", "docs/b/d", exit_status=1)
        self.assertIn("use --at " + self.nights()[0].at, output)

        output = self.offsite("restore", "--at", "3d", "--overwrite", "--yes")
        self.assertIn("verified 3 objects", output)
        self.assertEqual(self.objects_in_store(), stored | {"ransom": b"PAY"})

    def test_a_date_means_the_start_of_that_day_and_names_its_night(self):
        self.host.env["TZ"] = "UTC"
        stored = self.set_up_nightly_copy("a")
        self.age_nights(days=2)
        self.put({"a": b"SCRAMBLED"})
        self.run_night()
        damaged = self.nights()[-1].at

        output = self.offsite("restore", "--at", damaged[:10], "--overwrite", "--yes")

        self.assertEqual(self.objects_in_store(), stored)
        self.assertIn("For the night within it, use --at " + damaged, output)

    def test_a_path_works_with_and_without_escapes(self):
        stored = self.set_up_nightly_copy("return 2030.pdf", "50%25.txt", "100%.txt")
        self.delete(*stored)

        for path in "/docs/return%202030.pdf", "docs/50%25.txt", "docs/100%.txt":
            self.assertIn("verified 1 object", self.offsite("restore", path))

        self.assertEqual(self.objects_in_store(), stored)

    def test_objects_outside_buckets_are_copied(self):
        stored = self.fill(self.host.server, {"/greeting": b"hello", "/No_Bucket/x": b"native"})
        self.set_up_nightly_copy()
        for key in stored:
            self.expect(self.host.server.request("DELETE", key), 204)

        self.offsite("restore", "--yes")

        self.assert_readable(self.host.server, stored)

    def test_a_change_of_metadata_leaves_the_earlier_night_alone(self):
        self.put({"a": b"same"}, {"x-amz-meta-mtime": "1000", "x-amz-meta-draft": "1"})
        self.set_up_nightly_copy()
        self.put({"a": b"same"}, {"x-amz-meta-mtime": "2000", "x-amz-meta-draft": "2"})

        # Both nights share the file.
        self.assertIn("0 objects copied", self.run_night())
        self.assertEqual(len(files_in(self.target)), 1)

        for night, expected in zip(self.nights(), [("1000", "1"), ("2000", "2")], strict=True):
            self.delete("a")
            self.offsite("restore", "--at", night.at, "--yes")
            headers = self.s3.head("/docs/a").headers
            self.assertEqual((headers["x-amz-meta-mtime"], headers["x-amz-meta-draft"]), expected)

    def test_a_copy_without_lists_is_explained_and_its_files_are_adopted(self):
        stored = self.set_up_nightly_copy("a", "b")
        self.assertIn("no state that old", self.offsite("restore", "--at", "1d", exit_status=1))
        self.assertIn("is mounted", self.offsite("check", self.target / "no", "--at", "1d", exit_status=1))

        shutil.rmtree(self.target / "@larder/lists")
        self.assertIn("no list yet", self.offsite("check", exit_status=1))

        self.assertIn("0 objects copied", self.run_night())
        self.assertEqual(self.objects_in_copy(), stored)

    def test_a_directory_preserves_the_metadata_of_s3fs(self):
        s3fs = {"uid": "1234", "gid": "0", "mode": "33188", "atime": "1700000000", "larder-uid": "own"}
        self.put({"a": b"x"}, {"x-amz-meta-" + name: value for name, value in s3fs.items()})
        self.set_up_nightly_copy("plain")
        self.assertEqual(self.file_of("a").stat().st_uid, os.getuid())
        self.delete("a", "plain")

        self.offsite("restore", "--yes")

        # The object from s3fs has its metadata back, and the plain object has gained none.
        s3fs_headers = self.s3.head("/docs/a").headers
        plain_headers = self.s3.head("/docs/plain").headers
        for name, value in s3fs.items():
            self.assertEqual(s3fs_headers.get("x-amz-meta-" + name), value)
            self.assertIsNone(plain_headers.get("x-amz-meta-" + name))

    def test_the_nights_of_the_last_seven_days_stay_although_they_have_expired(self):
        self.set_up_nightly_copy()
        for day in range(1, 10):
            self.age_nights(days=100)
            self.put({"a": b"day %d" % day})
            self.run_night()

        restored = [self.objects_in_copy("--at", night.at) for night in self.nights()]
        self.assertEqual(restored, [{"a": b"day %d" % day} for day in range(3, 10)])
        self.assertEqual(len(files_in(self.target)), 7)

    def test_a_very_long_path_leaves_the_night_usable(self):
        self.set_up_nightly_copy("a")
        deep = self.target / "docs"
        while len(str(deep)) < 4080:  # This is just below PATH_MAX.
            deep /= "x" * 10
        deep.mkdir(parents=True)

        self.run_night()

        self.assertIn("Found 1 intact", self.offsite("check"))

    def test_odd_names_are_checked_without_a_store(self):
        # rclone uses such Unicode symbols to stand for special characters in names, and to quote them.
        symbols = ["\u240a", "\u2400\u2421\x7f\t", "\uff0f", "\uff0e", "a\u201b\u201bb", "#a;b\\"]
        # As paths, these would collide, have an empty component, or leave their folder.
        paths = ["report", "report/1", "a//b", "../@larder/up"]
        names = [*ODD_NAMES, *symbols, *paths]
        self.set_up_nightly_copy(*names)
        later = self.put(dict.fromkeys(names, b"later"))
        self.run_night()
        self.assertEqual(list(self.target.glob("@larder/up*")), [])

        self.delete(*names)
        self.offsite("restore", "--yes")
        self.assertEqual({name: self.s3.get("/docs/" + name).body for name in names}, later)

        self.host.server.stop()
        output = Host(self).larder("offsite", "check", self.target)
        self.assertIn(f"Found {2 * len(names)} intact", output)


class LostObjects(OpenCopyTest):
    def test_a_rebuild_holds_the_lost_objects_until_the_user_releases_them(self):
        before = self.set_up_nightly_copy("lost", "also lost", "changed", keep="0")
        [held] = self.nights()
        lost_file = self.file_of("lost")
        rebuild_without(self.host.server, ["/docs/lost", "/docs/also lost"])

        # The user cannot release a hold before seeing it.
        output = self.run_night("--allow-deletions", 100, exit_status=1)
        self.assertIn("The store lacks 2 objects", output)

        # The job continues, and prunes what is not held.
        for content in b"first", b"second", b"third":
            self.put({"changed": content})
            self.run_night()
        self.assertEqual(self.objects_in_copy(exit_status=1), {"changed": b"third"})
        contents = [path.read_bytes() for path in files_in(self.target).values()]
        self.assertCountEqual(contents, [*before.values(), b"second", b"third"])

        # The held state has outlived --keep. The overwritten object now counts as lost too.
        status = self.offsite("status")
        self.assertRegex(status, f"(?s)The state of {held.at} is held.*--allow-deletions 3")
        self.assertEqual(self.objects_in_copy("--at", held.at), before)

        self.run_night("--allow-deletions", 2, exit_status=1)
        self.assertTrue(lost_file.exists())

        self.run_night("--allow-deletions", 3)
        self.assertFalse(lost_file.exists())
        self.assertNotIn("is held", self.offsite("status"))

    def test_a_continuous_job_holds_what_an_older_index_lacks(self):
        """As in a takeover, the store returns to an earlier state, and keeps its identity."""
        machine = self.host.server
        self.put({"a": b"first"})
        self.offsite("setup", self.target, "--keep", "0")
        machine.stop()
        self.host.run("cp", "-a", machine / "disk", machine / "earlier")
        machine.start("disk")

        with continuous_job(self.host):
            before = {"a": b"first"} | self.put({"lost": b"only in a changes list"})
            wait_for("the object is copied", lambda: self.objects_in_copy() == before)
            held = lists_in(self.target)[-1]

            machine.stop()
            shutil.rmtree(machine / "disk")
            (machine / "earlier").rename(machine / "disk")
            machine.start("disk")
            after = self.put({"a": b"later"})
            wait_for("the job has made a night", lambda: self.nights()[-1].number > held.number)
            wait_for("the overwrite is copied", lambda: self.objects_in_copy(exit_status=1) == after)

        for _ in range(2):
            self.run_night()
        self.assertEqual(holds_in(self.target), {held.number})
        self.assertEqual(self.objects_in_copy("--at", held.at), before)

        # The hold ends by itself once the store has all of its objects again.
        self.offsite("restore", "--at", held.at, "--overwrite", "--yes")
        self.run_night()
        self.assertEqual(holds_in(self.target), set())


class Faults(OpenCopyTest):
    def test_faults_are_named_and_replace_nothing(self):
        stored = self.set_up_nightly_copy("flipped", "short", "missing", "intact")
        flip_bit(self.file_of("flipped"))
        os.truncate(self.file_of("short"), 3)
        self.file_of("missing").unlink()
        self.delete("short", "intact")

        faults = re.findall(r"(\w+) in the copy: /docs/(\w+)", self.offsite("check", exit_status=1))
        self.assertCountEqual(faults,
                              [("changed", "flipped"), ("truncated", "short"), ("missing", "missing")])

        # Of the two deleted objects, only the intact one returns. No object is replaced.
        output = self.offsite("restore", "--overwrite", "--yes", exit_status=1)
        self.assertIn("in the copy: /docs/short", output)
        del stored["short"]
        self.assertEqual(self.objects_in_store(), stored)

        output = self.offsite("restore", "--to", new_directory(self), exit_status=1)
        named = re.findall(r"in the copy: /docs/(\w+)", output)
        self.assertCountEqual(named, ["flipped", "short", "missing"])

        # --salvage restores the three bytes that are left of the truncated file.
        output = self.offsite("restore", "docs/short", "--salvage", exit_status=1)
        self.assertNotIn("verified", output)
        self.assertEqual(self.objects_in_store()["short"], b"con")

    def test_the_next_night_replaces_a_missing_truncated_or_longer_file(self):
        stored = self.set_up_nightly_copy("missing", "short", "edited", "intact")
        self.file_of("missing").unlink()
        os.truncate(self.file_of("short"), 3)
        self.file_of("edited").write_text("Someone has edited this file.")

        self.assertIn("3 objects copied", self.run_night())

        self.assertEqual(self.objects_in_copy("--at", self.nights()[0].at), stored)

    def test_the_nights_of_thirty_days_check_and_repair_every_file(self):
        stored = self.set_up_nightly_copy(*map(str, range(60)))
        for path in files_in(self.target).values():
            flip_bit(path)

        repairs = []
        for _ in range(30):
            self.age_nights(days=1)
            repairs.append(int(re.search(r"(\d+) objects? copied", self.run_night())[1]))

        self.assertLess(max(repairs), 10)
        self.assertEqual(self.objects_in_copy(), stored)

    def test_the_next_night_repairs_what_a_check_has_found(self):
        stored = self.set_up_nightly_copy("a", "b", "c")
        flip_bit(self.file_of("c"))
        self.offsite("check", exit_status=1)
        self.assertIn("has found corrupt files", self.offsite("status", exit_status=1))

        self.assertIn("1 object copied", self.run_night())

        self.assertEqual(self.objects_in_copy(), stored)
        self.offsite("status")

    def lose_the_file_of_an_earlier_night(self, damage):
        self.set_up_nightly_copy("old", "current")
        self.delete("old")
        self.run_night()
        damage(self.file_of("old"))

    def test_a_missing_file_of_an_earlier_night_is_reported_until_that_night_expires(self):
        self.lose_the_file_of_an_earlier_night(os.unlink)

        # The night notices this by itself, and so does each later one.
        fault = f"missing in the copy: /docs/old (last needed by the night of {self.nights()[0].at}"
        for _ in range(2):
            self.assertIn(fault, self.run_night())
            self.assertIn("or missing ones", self.offsite("status", exit_status=1))
        self.assertEqual(self.offsite("check", exit_status=1).count(fault), 1)
        self.offsite("check", "--at", self.nights()[-1].at)

        self.offsite("setup", self.target, "--keep", "0")
        self.run_night()
        self.assertIn("No check has passed", self.offsite("status"))
        self.offsite("check")
        self.assertIn("last passed at", self.offsite("status"))

    def test_the_nights_of_thirty_days_find_a_corrupt_file_of_an_earlier_night(self):
        self.lose_the_file_of_an_earlier_night(flip_bit)
        self.offsite("setup", self.target, "--keep", "1y")

        for _ in range(30):
            self.age_nights(days=1)
            if "changed in the copy: /docs/old" in self.run_night():
                break

        self.assertIn("has found corrupt files", self.offsite("status", exit_status=1))

    def test_a_corrupt_list_is_refused_and_replaced(self):
        self.set_up_nightly_copy("a")
        flip_bit(self.nights()[0].path)
        for command in "check", "restore":
            self.assertIn("lists are corrupt", self.offsite(command, exit_status=1))

        self.assertIn("0 objects copied", self.run_night())

        # The lost night is reported until it expires, or the user deletes its list.
        self.assertRegex(self.offsite("check", exit_status=1), "(?s)Found 1 intact.*delete")
        self.nights()[0].path.unlink()
        self.assertIn("Found 1 intact", self.offsite("check"))

    def test_a_file_that_no_list_names_is_read_before_it_is_adopted(self):
        """The job has written three files, but neither synced them nor saved its list."""
        listed = self.set_up_nightly_copy("listed")
        stored = listed | self.put(dict.fromkeys(["short", "zeroed", "sound"], b"complete content"))
        self.run_night()
        self.nights()[-1].path.unlink()
        os.truncate(self.file_of("short"), 4)
        self.file_of("zeroed").write_bytes(bytes(len(stored["zeroed"])))
        self.assertEqual(self.objects_in_copy(), listed)

        self.assertIn("2 objects copied", self.run_night())

        self.assertEqual(self.objects_in_copy(), stored)

    def test_a_continuous_copy_hides_no_fault_and_invents_none(self):
        first = self.put(dict.fromkeys(["a", "b", "c", "d"], b"first"))
        self.offsite("setup", self.target)

        with continuous_job(self.host):
            # Changes that are newer than the night are no faults, and leave the nights alone.
            self.delete("b")
            self.put({"a": b"later"})
            wait_for("the changes are copied", lambda: self.objects_in_copy() == self.objects_in_store())
            self.assertIn("Found 5 intact", self.offsite("check"))
            self.assertEqual(self.objects_in_copy("--at", self.nights()[1].at), first)

            # Real faults are still found.
            flip_bit(self.file_of("c"))
            self.file_of("d").unlink()
            faults = re.findall(r"(\w+) in the copy: /docs/(\w+)", self.offsite("check", exit_status=1))
            self.assertCountEqual(faults, [("changed", "c"), ("missing", "d")])


@needs_rclone
class Remotes(OpenCopyTest):
    def set_up_remote_copy(self, *definition):
        """Copies two objects to an rclone remote in front of the target directory, and returns them."""
        self.host.run("rclone", "config", "create", "usb-vault", *definition, f"remote={self.target}")
        stored = self.put({"a": b"first", "b": b"other"})
        self.offsite("setup", "usb-vault:", "--nightly")
        return stored

    def test_a_night_of_an_encrypted_copy_stays_unchanged_and_can_be_restored(self):
        stored = self.set_up_remote_copy("crypt", "password=phrase", "--obscure")
        first_night = re.search(r"(?m)^  (\S+Z) ", self.offsite("status"))[1]
        files = tree_below(self.target)
        self.put({"a": b"later"})
        self.delete("b")

        self.assertIn("1 object copied, 1 deleted", self.run_night())
        self.assertLess(files.items(), tree_below(self.target).items())

        output = self.offsite("restore", "--at", first_night, "--overwrite", "--yes")
        self.assertIn("verified 2 objects", output)
        self.assertEqual(self.objects_in_store(), stored)

    def test_a_failed_upload_keeps_the_earlier_content_and_stays_due(self):
        stored = self.set_up_remote_copy("alias")
        self.put({"a": b"later"})

        self.host.before_rclone(" copy ", "exit 1")
        self.assertIn("lacks 1 object", self.run_night(exit_status=1))
        self.host.remove_rclone_wrapper()
        self.assertEqual(self.objects_in_copy("--at", self.nights()[0].at), stored)

        self.assertIn("1 object copied", self.run_night())

    def test_a_night_during_the_check_causes_no_finding(self):
        self.set_up_remote_copy("alias")
        self.put({"a": b"later"})
        self.delete("b")
        log = self.host.run_night_before_prefetch()

        self.assertIn("Found 2 intact", self.offsite("check"))

        self.assertIn("1 object copied, 1 deleted", log.read_text())

    def test_a_copy_in_a_bucket_is_checked(self):
        site = Host(self).start_store()
        configure(site.s3, "copy", {})
        self.host.trust(site)
        self.host.define_remote("far", site.s3)
        self.put(dict.fromkeys(["a", "b", "c"], b"first"))
        self.offsite("setup", "far:copy", "--nightly")

        [name] = self.host.run("rclone", "lsf", "--include", "b~*", "far:copy/docs").split()
        succeeded(site.s3.put("/copy/docs/" + name, b"wrong"))
        output = self.offsite("check", exit_status=1)
        self.assertRegex(output, "changed in the copy: /docs/b.*\nFound 2 intact")

        self.assertIn("1 object copied", self.run_night())
        self.assertIn("Found 3 intact", self.offsite("check"))


@unittest.skipUnless(can_mount(), "needs root and loop devices")
class Disk(OpenCopyTest):
    def setUp(self):
        super().setUp()
        self.disk = UsbDisk(self)
        self.target = self.disk.point / "copy"

    def test_a_full_disk_keeps_its_nights(self):
        stored = self.set_up_nightly_copy("a", "b", "c")
        self.put({name: os.urandom(6 * MIB) for name in stored})  # The disk has only 16 MiB.
        self.assertIn("removes no night", self.run_night(exit_status=1))

        # The advice is the same if the disk has no free space at all.
        works("dd", "if=/dev/zero", f"of={self.disk.point}/rest", "bs=1k", "count=16k")
        self.assertIn("removes no night", self.run_night(exit_status=1))
        self.assertIn("removes no night", self.offsite("status", exit_status=1))
        self.assertIn("last attempt failed", self.host.larder("status"))

        # The first night still has the original objects.
        self.offsite("restore", "--at", self.nights()[0].at, "--overwrite", "--yes")
        self.assertEqual(self.objects_in_store(), stored)

    def test_two_disks_take_turns(self):
        """Each disk catches up on what it has missed, and keeps its own nights."""
        spare = UsbDisk(self)
        first = self.set_up_nightly_copy("a", "b")

        self.disk.swap_with(spare)
        self.assertIn("not mounted", self.run_night(exit_status=1))
        second = first | self.put({"a": b"second", "c": b"new"})
        self.assertIn("3 objects copied", self.offsite("setup", self.target, "--nightly"))

        self.disk.swap_with(spare)
        self.delete("b")
        self.assertIn("2 objects copied, 1 deleted", self.run_night())
        self.assertEqual([self.objects_in_copy("--at", night.at) for night in self.nights()],
                         [first, self.objects_in_store()])

        self.disk.swap_with(spare)
        self.assertIn("0 objects copied, 1 deleted", self.run_night())
        self.assertEqual([self.objects_in_copy("--at", night.at) for night in self.nights()],
                         [second, self.objects_in_store()])
        self.assertEqual(holds_in(self.target), set())

    @unittest.skipUnless(shutil.which("strace"), "needs strace")
    def test_a_power_cut_leaves_every_finished_night(self):
        first = self.set_up_nightly_copy("a", "b", keep="0")
        second = first | self.put({"a": b"later", "c": b"new"})

        # The power fails when the two new files have their names, but their data is only in the cache.
        self.host.run(*killer("syncfs", 1), f"{BIN}/larder", "offsite", "run", "--once", exit_status=FAILURE)
        self.disk.commit_journal()
        self.disk.cut_power()
        self.assertEqual(len(files_in(self.target)), 4)
        self.assertEqual(self.objects_in_copy(), first)

        # A disk that is pulled just after the next night has both nights.
        self.run_night()
        self.disk.cut_power()
        self.assertEqual([self.objects_in_copy("--at", night.at) for night in self.nights()], [first, second])
