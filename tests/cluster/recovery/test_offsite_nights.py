"""A copy keeps nights and a list, so it survives ransomware, bit rot and a pulled disk.

`larder offsite` copies a store to a target directory with rclone. A night is a snapshot of that copy, made of
hard links, in @larder/nights/TIME. The list, @larder/list, has each file's MD5 and size. `check` and
`restore` compare the files with it, and call a file "unchecked" if the list cannot vouch for it.

run_night() runs the copy job once. A Host is a home directory with an environment for commands, and perhaps a
store. rclone uses the header x-amz-meta-mtime as a file's modification time.
"""
import datetime
import os
import shlex
import shutil
import subprocess
import time
import unittest

from block_devices import can_mount, works
from command_runner import run_command
from harness import BIN
from kinds import succeeded
from offsite_drill import ODD_NAMES, Host, configure, needs_rclone, new_directory
from s3 import MIB, texts
from supervised import ServerTest
from waiting import wait_for


def files_below(directory):
    """Returns the modification time and the content of each file."""
    return {path: (path.stat().st_mtime_ns, path.read_bytes())
            for path in directory.rglob("*") if path.is_file()}


class CopyTest(ServerTest):
    """Each test has a `host` with a store, its client `s3`, the bucket "docs", and an empty `target`."""

    def setUp(self):
        super().setUp()
        self.host = Host(self).start_store()
        self.s3 = self.host.s3
        self.target = new_directory(self)
        configure(self.s3, "docs", {})

    def offsite(self, *args, **options):
        return self.host.larder("offsite", *args, **options)

    def put(self, objects, headers=None):
        """Stores a dictionary of names and contents in the bucket, and returns that dictionary."""
        for name, body in objects.items():
            succeeded(self.s3.put("/docs/" + name, body, headers or {}))
        return objects

    def delete(self, *names):
        for name in names:
            succeeded(self.s3.delete("/docs/" + name))

    def set_up_nightly_copy(self, *names, **options):
        """Stores "content of NAME" under each name, makes the first copy, and returns the objects."""
        stored = self.put({name: b"content of " + name.encode() for name in names})
        self.offsite("setup", self.target, "--nightly", **options)
        return stored

    def run_night(self, **options):
        return self.offsite("run", "--once", **options)

    def nights(self):
        """Returns the directories of the nights in the copy, oldest first."""
        return sorted((self.target / "@larder/nights").glob("2*"))

    def age_nights(self, days, count=None):
        """Makes the oldest `count` nights, or all of them, that much older."""
        for night in self.nights()[:count]:
            date = datetime.date.fromisoformat(night.name[:10]) - datetime.timedelta(days)
            night.rename(night.with_name(f"{date}{night.name[10:]}"))

    def objects_in_store(self):
        names = texts(succeeded(self.s3.get("/docs")), "Contents/Key")
        return {name: self.s3.get("/docs/" + name).body for name in names}

    def flip_bit(self, name):
        """Corrupts a file in the copy, and keeps its times, as bit rot would."""
        path = self.target / name
        before = path.stat()
        content = bytearray(path.read_bytes())
        content[len(content) // 2] ^= 1
        path.write_bytes(content)
        os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))

    def wrap_rclone(self, script):
        """Makes the host's rclone run a bash script first, and returns the wrapper's path."""
        wrapper = self.host.home / "rclone"
        wrapper.write_text(f'#!/bin/bash\n{script}\nexec {shutil.which("rclone")} "$@"\n')
        wrapper.chmod(0o755)
        self.host.env["PATH"] = f"{self.host.home}:{os.environ['PATH']}"
        return wrapper

    def before_rclone(self, verb, script):
        """Makes the next rclone with this verb run a line of bash first, in the host's environment."""
        pending = self.host.home / "armed"
        pending.write_text(script)
        environment = shlex.join(f"{name}={value}" for name, value in self.host.env.items())
        # Renaming the script makes it run only once.
        self.wrap_rclone(f"""
            if [[ " $* " == *" {verb} "* && -e {pending} ]]; then
                mv {pending} {pending}.sh
                env -i {environment} bash {pending}.sh >&2 || exit
            fi
        """)


@needs_rclone
class Nights(CopyTest):
    def test_one_command_undoes_ransomware_after_three_nights(self):
        stored = self.set_up_nightly_copy("a", "b/c", "b/d")

        # An application's key overwrites and deletes objects, and three nights copy that.
        application = self.host.add_key("app", "--bucket", "docs")
        self.s3 = self.host.s3_as(application)
        self.put({name: body.upper() for name, body in stored.items()})
        self.delete("b/d")
        for _ in range(3):
            self.run_night()
        self.assertEqual((self.target / "docs/a").read_bytes(), b"CONTENT OF A")

        # The four nights become 3, 2, 1 and 0 days old. Only the oldest has the original objects.
        for count in 1, 2, 3:
            self.age_nights(days=1, count=count)
        output = self.offsite("restore", "docs/b/d", exit_status=1)
        self.assertIn("use --at " + self.nights()[0].name, output)

        output = self.offsite("restore", "--at", "3d", "--overwrite", "--yes")
        self.assertIn("verified 3 objects", output)
        self.assertEqual(self.objects_in_store(), stored)

    def test_a_change_of_metadata_leaves_the_earlier_night_alone(self):
        self.put({"a": b"same"}, {"x-amz-meta-mtime": "1000", "x-amz-meta-draft": "1"})
        self.set_up_nightly_copy("b")
        self.put({"a": b"same"}, {"x-amz-meta-mtime": "2000", "x-amz-meta-draft": "2"})
        self.host.env["RCLONE_INPLACE"] = "true"  # This asks rclone to overwrite files in place.
        output = self.run_night()
        self.assertIn("1 object copied", output)

        first_night, second_night = self.nights()
        self.assertEqual((first_night / "docs/a").stat().st_mtime, 1000)
        self.assertEqual(os.getxattr(first_night / "docs/a", "user.draft"), b"1")
        self.assertEqual((second_night / "docs/a").stat().st_mtime, 2000)
        self.assertEqual(os.getxattr(second_night / "docs/a", "user.draft"), b"2")

        # The copy and both nights share the unchanged file.
        self.assertEqual((self.target / "docs/b").stat().st_nlink, 3)

    def set_up_copy_without_list_or_nights(self):
        """Returns the two objects that the copy has."""
        stored = self.put({"a": b"first", "b": b"other"})
        self.offsite("setup", self.target, "--nightly", "--keep", "0")
        (self.target / "@larder/list").unlink()
        return stored

    def test_the_commands_explain_a_missing_list_night_or_directory(self):
        self.set_up_copy_without_list_or_nights()

        output = self.offsite("check", exit_status=1)
        self.assertIn("no list yet", output)

        output = self.offsite("restore", "--at", "1d", exit_status=1)
        self.assertIn("keeps no old versions", output)

        output = self.offsite("check", self.target / "no", "--at", "1d", exit_status=1)
        self.assertIn("is mounted", output)

    def test_a_copy_without_a_list_is_linked_before_its_first_change(self):
        stored = self.set_up_copy_without_list_or_nights()

        # Without a history, the job overwrites only a file that is older than its object. The link
        # comes in a later second than the object, and must not make the file seem newer.
        shutil.rmtree(self.host.home / ".local/state")
        self.put({"a": b"later"})
        time.sleep(1)
        output = self.offsite("setup", self.target, "--nightly", "--keep", "30d")
        self.assertIn("1 object copied", output)

        output = self.offsite("restore", "--at", self.nights()[0].name, "--overwrite", "--yes")
        self.assertIn("2 files unchecked", output)
        self.assertEqual(self.objects_in_store(), stored)

    def test_a_directory_preserves_the_metadata_of_s3fs(self):
        s3fs = {"uid": "1234", "gid": "0", "mode": "33188", "atime": "1700000000", "larder-uid": "own"}
        self.put({"a": b"x"}, {"x-amz-meta-" + name: value for name, value in s3fs.items()})
        self.set_up_nightly_copy("plain")
        self.assertEqual((self.target / "docs/a").stat().st_uid, os.getuid())
        self.delete("a", "plain")

        self.offsite("restore")

        # The object from s3fs has its metadata back, and the plain object has gained none.
        s3fs_headers = self.s3.head("/docs/a").headers
        plain_headers = self.s3.head("/docs/plain").headers
        for name, value in s3fs.items():
            self.assertEqual(s3fs_headers.get("x-amz-meta-" + name), value)
            self.assertIsNone(plain_headers.get("x-amz-meta-" + name))

    def test_the_nights_of_the_last_seven_days_stay_although_they_have_expired(self):
        """The nights of the last seven days that have any never expire. Here, those are today and 4 to 9
        January 2001."""
        self.set_up_nightly_copy("a")
        [first] = self.nights()
        for day in range(1, 10):
            shutil.copytree(first, first.with_name(f"2001-01-0{day}T03:00:00Z"))
        shutil.rmtree(first)

        self.run_night()

        old_nights = [night.name for night in self.nights() if night.name.startswith("2001")]
        self.assertEqual(old_nights, [f"2001-01-0{day}T03:00:00Z" for day in (4, 5, 6, 7, 8, 9)])

    @unittest.skipUnless(shutil.which("strace"), "needs strace")
    def test_setup_promises_no_nights_without_hard_links(self):
        # strace makes every hard link fail, as exFAT does.
        like_exfat = ("strace", "-o", os.devnull, "-e", "inject=link,linkat:error=EPERM",
                      "-E", "LSAN_OPTIONS=detect_leaks=0")  # LeakSanitizer cannot run under strace.
        command = *like_exfat, f"{BIN}/larder", "offsite", "setup", self.target, "--nightly"
        output = self.host.run(*command, "--keep", "30d", exit_status=1)
        self.assertIn("cannot keep nights", output)

        output = self.host.run(*command)
        self.assertIn("keeps no old versions", output)

    def test_a_night_of_an_encrypted_copy_stays_unchanged_and_can_be_restored(self):
        """The target is an rclone remote of the type crypt, which encrypts names and contents."""
        self.host.run("rclone", "config", "create", "usb-vault", "crypt", f"remote={self.target}",
                      "password=phrase", "--obscure")
        stored = self.put({"a": b"first", "b": b"other"}, {"x-amz-meta-mtime": "1000"})
        self.offsite("setup", "usb-vault:", "--nightly")
        self.put({"a": b"later"}, {"x-amz-meta-mtime": "1000"})
        self.delete("b")
        [first] = self.nights()
        linked = files_below(first)

        output = self.run_night()
        self.assertIn("1 object copied, 1 deleted", output)
        self.assertEqual(files_below(first), linked)

        output = self.offsite("restore", "--at", self.nights()[0].name, "--overwrite", "--yes")
        self.assertIn("verified 2 objects", output)
        self.assertEqual(self.objects_in_store(), stored)

    def test_a_very_long_path_leaves_the_night_usable(self):
        self.set_up_nightly_copy("a")
        deep = self.target / "docs"
        # The path is just below PATH_MAX, 4096 bytes, and would exceed it inside a night.
        while len(str(deep)) < 4080:
            deep /= "x" * 10
        deep.mkdir(parents=True)

        self.run_night()
        output = self.offsite("check", self.nights()[-1])
        self.assertIn("Found 1 intact", output)


@needs_rclone
class List(CopyTest):
    def test_faults_are_named_and_replace_nothing(self):
        stored = self.set_up_nightly_copy("flipped", "short", "missing", "intact")
        self.flip_bit("docs/flipped")
        os.truncate(self.target / "docs/short", 3)
        (self.target / "docs/missing").unlink()
        self.delete("short", "intact")

        # Both commands name the three faults.
        for command in ["check"], ["restore", "--overwrite", "--yes"]:
            output = self.offsite(*command, exit_status=1)
            faults = [line for line in output.splitlines() if "in the copy: " in line]
            self.assertCountEqual(faults, [
                "changed in the copy: /docs/flipped",
                "truncated in the copy: /docs/short",
                "missing in the copy: /docs/missing",
            ])

        # Of the two deleted objects, only the intact one has returned. No object was replaced.
        del stored["short"]
        self.assertEqual(self.objects_in_store(), stored)

        # The restore has paused the copy job, and its failure leaves the job paused.
        output = self.run_night(exit_status=1)
        self.assertIn("paused", output)

        output = self.host.larder("status")
        self.assertIn("last attempt failed", output)

        # --salvage restores the three bytes that are left of the truncated file.
        output = self.offsite("restore", "docs/short", "--salvage", exit_status=1)
        self.assertNotIn("verified", output)
        self.assertEqual(self.objects_in_store()["short"], b"con")

    def test_a_file_that_a_power_cut_has_truncated_replaces_nothing(self):
        """The job has copied two objects, but neither synced their files nor saved its list."""
        stored = self.set_up_nightly_copy("listed")
        earlier_list = (self.target / "@larder/list").read_bytes()
        stored |= self.put({"torn": b"complete content", "sound": b"original"}, {"x-amz-meta-mtime": "1000"})
        self.run_night()
        (self.target / "@larder/list").unlink()
        (self.target / "@larder/list").write_bytes(earlier_list)

        # The truncated file has its object's time, as a finished file would.
        os.truncate(self.target / "docs/torn", 4)
        os.utime(self.target / "docs/torn", (1000, 1000))
        self.put({"sound": b"a later and longer content"})

        output = self.offsite("restore", "--overwrite", "--yes", exit_status=1)
        self.assertIn("incomplete in the copy: /docs/torn", output)
        self.assertEqual(self.objects_in_store(), stored)

    def test_odd_names_are_checked_without_a_store(self):
        # rclone uses such Unicode symbols to stand for special characters in names, and to quote them.
        names = [*ODD_NAMES, "\u240a", "\u2400\u2421\x7f\t", "\uff0f", "\uff0e", "a\u201b\u201bb", "#a;b\\"]
        self.set_up_nightly_copy(*names)
        self.put(dict.fromkeys(names, b"later"))
        self.run_night()

        self.host.server.stop()
        output = Host(self).larder("offsite", "check", self.target)
        self.assertIn(f"Found {len(names)} intact", output)

    def test_a_restore_names_what_was_never_copied(self):
        self.set_up_nightly_copy("report")
        # Only "new" can be a file in the copy. The others collide with the file "report", have an empty path
        # component, or would leave their folder.
        self.put({"report/1": b"1", "a//b": b"2", "../@larder/up": b"4", "new": b"3"})
        output = self.run_night(exit_status=1)
        self.assertIn("both the object /docs/report and the folder", output)
        self.assertTrue(self.nights()[-1].name.endswith("-incomplete"))
        self.assertFalse((self.target / "@larder/up").exists())
        self.delete("report", "report/1", "new")

        output = self.offsite("restore", exit_status=1)
        self.assertIn("is from 2", output)  # This is the beginning of the copy's date.
        self.assertIn("never copied: /docs/report/1", output)
        self.assertIn("never copied: /docs/a//b", output)
        self.assertIn("verified 2", output)

    def test_each_night_checks_and_repairs_other_files(self):
        self.set_up_nightly_copy("a", "b")
        self.flip_bit("docs/a")
        self.flip_bit("docs/b")

        first_output = self.run_night()
        second_output = self.run_night()

        self.assertRegex(first_output, "(?s)1 object copied.*corrupt in the copy: /docs/a")
        self.assertRegex(second_output, "(?s)1 object copied.*corrupt in the copy: /docs/b")

        output = self.offsite("check")
        self.assertIn("Found 2 intact", output)

    def test_the_next_night_repairs_what_a_check_has_found(self):
        self.set_up_nightly_copy("a", "b", "c")
        self.flip_bit("docs/c")
        self.offsite("check", exit_status=1)
        output = self.offsite("status", exit_status=1)
        self.assertIn("such as /docs/c", output)

        output = self.run_night()
        self.assertIn("1 object copied", output)
        self.assertEqual((self.target / "docs/c").read_bytes(), b"content of c")
        self.offsite("status")

    def test_the_next_night_replaces_a_file_that_someone_has_edited(self):
        self.set_up_nightly_copy("a", "b", "c")
        (self.target / "docs/c").write_text("CONTENT OF C")
        output = self.run_night()
        self.assertIn("1 object copied", output)
        self.assertEqual((self.target / "docs/c").read_bytes(), b"content of c")

    def test_a_corrupt_list_is_refused_and_replaced(self):
        self.set_up_nightly_copy("a")
        self.flip_bit("@larder/list")
        for command in "check", "restore":
            output = self.offsite(command, exit_status=1)
            self.assertIn("list in TARGET is corrupt", output)

        output = self.run_night()
        self.assertIn("0 objects copied", output)

        output = self.offsite("check")
        self.assertIn("Found 1 intact", output)

    def test_a_write_during_the_copy_is_unchecked_until_the_next_night(self):
        self.set_up_nightly_copy("a", "b")
        self.put({"a": b"second", "gone": b"soon"})
        self.before_rclone("copy", f"echo third | {BIN}/larder put docs/a - && {BIN}/larder rm docs/gone")
        self.run_night()
        output = self.offsite("check")
        self.assertIn("unchecked: /docs/a\nLeft 1 file unchecked", output)

        self.run_night()
        output = self.offsite("check")
        self.assertIn("Found 2 intact", output)

    def test_a_night_during_the_check_causes_no_finding(self):
        self.set_up_nightly_copy("a", "b", "c")
        self.put({"a": b"CONTENT OF A"})
        self.delete("b")
        self.before_rclone("md5sum", f"{BIN}/larder offsite run --once")
        output = self.offsite("check")
        self.assertIn("2 files unchecked", output)

    def test_unfinished_files_that_are_newer_than_the_list_are_named(self):
        """Old rclones leave such files on a full disk. The job had deleted "a" before it came back."""
        stored = self.set_up_nightly_copy("a")
        # The job notes a listed file in @larder/changes before it overwrites or deletes the file.
        (self.target / "@larder/changes").mkdir()
        (self.target / "@larder/changes/1").write_text("docs/a\n")
        (self.target / "docs/a").unlink()
        for name in "a", "new":
            (self.target / "docs" / name).write_text("unfin")

        for command in ["check"], ["restore", "--overwrite", "--yes"]:
            output = self.offsite(*command, exit_status=1)
            self.assertIn("incomplete in the copy: /docs/a\nincomplete in the copy: /docs/new\n", output)
        self.assertEqual(self.objects_in_store(), stored)

    def test_a_failed_overwrite_keeps_its_entry_and_stays_due(self):
        self.set_up_nightly_copy("a")
        self.put({"a": b"CONTENT OF A"})

        # While every `rclone copy` fails, the list still vouches for the earlier file.
        wrapper = self.wrap_rclone('if [[ " $* " == *" copy "* ]]; then exit 1; fi')
        self.run_night(exit_status=1)
        output = self.offsite("check")
        self.assertRegex(output, "(?s)may be outdated.*Found 1 intact")

        # The next night catches up on the overwrite.
        wrapper.unlink()
        output = self.run_night()
        self.assertIn("1 object copied", output)

    def test_a_continuous_copy_hides_no_fault_and_invents_none(self):
        self.put(dict.fromkeys(["a", "b", "c", "d"], b"first"))
        self.offsite("setup", self.target)
        self.age_nights(days=1)

        # Without --once, the job keeps running. It creates the stamp file after its first comparison.
        stamp = self.host.home / "stamp"
        job = subprocess.Popen([f"{BIN}/larder", "offsite", "run", "--stamp", stamp], env=self.host.env,
                               stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        self.addCleanup(job.wait)
        self.addCleanup(job.terminate)
        wait_for("the job has compared", stamp.exists)

        # Changes that are newer than the list are no faults, and leave the nights alone.
        self.delete("b")
        self.put({"a": b"later"})
        file = self.target / "docs/a"
        wait_for("the changes are copied", lambda: works("grep", "later", file))
        output = self.offsite("check")
        self.assertRegex(output, "(?s)1 newer file.*1 file unchecked")
        self.assertEqual([(night / "docs/a").read_bytes() for night in self.nights()], [b"first"] * 2)

        # Real faults are still found.
        self.flip_bit("docs/c")
        (self.target / "docs/d").unlink()
        output = self.offsite("check", exit_status=1)
        self.assertRegex(output, "missing.*/docs/d\nchanged.*/docs/c\n")

    def test_a_copy_in_a_bucket_is_checked(self):
        site = Host(self).start_store()
        configure(site.s3, "copy", {})
        self.host.trust(site)
        self.host.define_remote("far", site.s3)
        self.put(dict.fromkeys(["a", "b", "c"], b"first"))
        self.offsite("setup", "far:copy", "--nightly")
        self.put({"a": b"later"})
        self.run_night()

        succeeded(site.s3.put("/copy/docs/b", b"wrong"))
        output = self.offsite("check", exit_status=1)
        self.assertIn("changed in the copy: /docs/b\nFound 2 intact", output)

        output = self.run_night()
        self.assertIn("1 object copied", output)

        output = self.offsite("check")
        self.assertIn("Found 3 intact", output)


@needs_rclone
@unittest.skipUnless(can_mount(), "needs root and loop devices")
class Disk(CopyTest):
    def setUp(self):
        super().setUp()
        self.image = self.host.home / "image"
        run_command("mkfs.ext4", "-q", "-m0", self.image, "16M")
        self.target = self.mount(self.image)

    def mount(self, image):
        point = new_directory(self)
        # The journal commits only every 10 minutes, or on a sync.
        run_command("mount", "-o", "loop,commit=600", image, point)
        self.addCleanup(works, "umount", point)
        return point / "copy"

    def test_a_full_disk_keeps_its_nights(self):
        stored = self.set_up_nightly_copy("a", "b", "c")
        self.put({name: os.urandom(6 * MIB) for name in stored})  # The disk has only 16 MiB.
        output = self.run_night(exit_status=1)
        self.assertIn("removes no night", output)

        # The advice is the same if the disk has no free space at all.
        works("dd", "if=/dev/zero", f"of={self.target.parent}/rest", "bs=1k", "count=16k")
        output = self.run_night(exit_status=1)
        self.assertIn("removes no night", output)
        status = self.offsite("status", exit_status=1)
        self.assertIn("removes no night", status)
        lines_from_rclone = [line for line in status.splitlines() if "rclone" in line]
        self.assertLessEqual(len(lines_from_rclone), 3, status)

        # The first night still has the original objects.
        self.offsite("restore", "--at", self.nights()[0].name, "--overwrite", "--yes")
        self.assertEqual(self.objects_in_store(), stored)

    def test_a_pulled_disk_has_every_finished_night(self):
        """A copy of the image lacks what is only in the file system's cache."""
        self.set_up_nightly_copy("a", "b")
        self.put({"a": b"later", "c": b"new"})
        self.before_rclone("delete", f"cp {self.image} {self.image}.during")
        self.run_night()
        shutil.copy(self.image, f"{self.image}.after")

        # A disk that was pulled during the second night has only the first.
        self.target = self.mount(f"{self.image}.during")
        self.offsite("check", self.target)
        [first_night] = self.nights()
        output = self.offsite("check", first_night)
        self.assertIn("Found 2 intact", output)

        # A disk that was pulled just afterwards has both.
        self.target = self.mount(f"{self.image}.after")
        self.offsite("check", self.target)
        first_night, second_night = self.nights()
        output = self.offsite("check", first_night)
        self.assertIn("Found 2 intact", output)

        output = self.offsite("check", second_night)
        self.assertIn("Found 3 intact", output)
