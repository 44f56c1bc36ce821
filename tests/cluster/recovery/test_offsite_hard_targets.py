"""A night is complete only if TARGET has its files, and the job recovers from a full TARGET by itself.

A script in front of the real rclone stands in for the remotes that need an account. offsite_copies.py has the
helpers, and test_offsite_pruning.py mixes such events at random.
"""
import os
import re
import signal
import unittest

from block_devices import can_mount
from clocks import DAY, Clock
from file_servers import needs_newest_rclone, needs_openssh, serve_with_openssh, use_newest_rclone
from harness import BIN, build_release
from kinds import succeeded
from offsite_copies import OpenCopyTest, UsbDisk, continuous_job, files_in, lists_in
from offsite_drill import PREFETCH, SETTINGS, Host, configure, needs_rclone, new_directory
from s3 import MIB
from waiting import wait_for

RELEASE_1_8 = "3ec691d9"  # This is a commit.
STREAMED_SIZE = 8 * MIB  # A file of this size gets its own run of rclone.


def random_objects(prefix, count, size):
    return {f"{prefix}{number}": os.urandom(size) for number in range(count)}


@needs_rclone
class RemoteTest(OpenCopyTest):
    """The remote nas: leads to `target`."""

    def setUp(self):
        super().setUp()
        self.host.run("rclone", "config", "create", "nas", "alias", f"remote={self.target}")

    def set_up_remote_copy(self, *options):
        stored = self.put({"first": b"first"})
        self.offsite("setup", "nas:", "--nightly", *options)
        return stored


class Arrival(RemoteTest):
    def test_a_false_success_of_rclone_makes_the_night_incomplete(self):
        stored = self.set_up_remote_copy()
        stored |= self.put({"small": b"small", "large": bytes(STREAMED_SIZE)})

        self.host.before_rclone(" ", """case " $* " in
            *" copy "*" nas: ") exit;;
            *" rcat "*large*) cat >/dev/null; exit;;
        esac""")
        self.assertIn("lacks 2 objects", self.run_night(exit_status=1))
        self.host.remove_rclone_wrapper()

        self.run_night()
        self.assertEqual(self.objects_in_copy(), stored)

    def test_a_refused_name_stops_no_other_file(self):
        """The disk refuses a folder whose name belongs to a file that no listing shows."""
        stored = self.set_up_remote_copy()
        (self.target / "docs/refused").symlink_to("nowhere/else")
        stored |= self.put(random_objects("others/", 50, 10))
        self.put({"refused/small": b"small", "refused/large": bytes(STREAMED_SIZE)})

        output = self.run_night(exit_status=1)

        self.assertRegex(output, "(?s)could not copy /docs/refused/small.*lacks 2 objects")
        self.assertNotIn("is full", output)
        self.assertEqual(self.objects_in_copy(exit_status=1), stored)

    def test_a_limit_on_the_size_of_a_file_is_no_full_target(self):
        stored = self.set_up_remote_copy()
        stored |= self.put({"small": b"small"})
        self.put({"large": bytes(STREAMED_SIZE)})
        self.host.before_rclone(" rcat ", f"""[[ $* =~ --size=([0-9]+) ]]
            (( BASH_REMATCH[1] < {STREAMED_SIZE // 2} )) || {{ cat >/dev/null; exit 1; }}""")

        self.assertIn("lacks 1 object", self.run_night(exit_status=1))

        self.assertEqual(self.objects_in_copy(exit_status=1), stored)
        self.assertEqual(list(self.target.glob("@larder/unfinished/*")), [])

    def test_parallel_uploads_do_not_each_create_their_folder(self):
        """Google Drive would keep all those folders, and find only one of them."""
        stored = self.set_up_remote_copy()
        stored |= self.put({f"videos/{number}": bytes(STREAMED_SIZE) for number in range(4)})
        self.host.before_rclone(" rcat ", f"""
            file=${{@: -1}}
            [ -d "{self.target}/$(dirname "${{file#nas:}}")" ] || {{ cat >/dev/null; exit; }}""")

        self.run_night()

        self.assertEqual(self.objects_in_copy(), stored)

    def test_encrypted_paths_suit_a_limit_of_400_characters(self):
        stored = self.put({"/".join(["a folder with a long name"] * 7) + "/" + "n" * 200 + ".docx": b"deep"})
        (self.host.home / "passphrase").write_text("a passphrase that is long enough")

        self.offsite("setup", self.target, "--nightly", "--passphrase-file", self.host.home / "passphrase")

        self.assertLess(max(len(str(path.relative_to(self.target))) for path in self.target.rglob("*")), 330)
        self.assertEqual(self.objects_in_copy(), stored)

    def test_rclones_variables_for_logging_change_nothing(self):
        self.host.env |= {"RCLONE_PROGRESS": "true", "RCLONE_VERBOSE": "2", "RCLONE_USE_JSON_LOG": "true"}

        stored = self.set_up_remote_copy()

        self.assertEqual(self.objects_in_copy(), stored)

    def check_bucket_with_a_default_retention(self, *options):
        site = Host(self).start_store()
        configure(site.s3, "copy", {name: SETTINGS["sealed"][name] for name in ("versioning", "object-lock")})
        self.host.trust(site)
        self.host.define_remote("far", site.s3_as(site.add_key("writer", "--bucket", "copy")))
        stored = self.put({"empty": b"", "small": b"small", "large": os.urandom(STREAMED_SIZE)})

        self.offsite("setup", "far:copy", "--nightly", *options)

        self.assertEqual(self.objects_in_copy(), stored)

    def test_a_bucket_with_a_default_retention(self):
        self.check_bucket_with_a_default_retention()

    @needs_newest_rclone
    def test_an_encrypted_copy_in_such_a_bucket_with_the_newest_rclone(self):
        use_newest_rclone(self.host)
        (self.host.home / "passphrase").write_text("a passphrase that is long enough")
        self.check_bucket_with_a_default_retention("--passphrase-file", self.host.home / "passphrase")


@needs_rclone
class PreviousRelease(OpenCopyTest):
    """TARGET is an encrypted copy in a bucket of `site`, which release 1.8.0 has begun."""

    def setUp(self):
        super().setUp()
        self.previous = build_release(RELEASE_1_8) + "/larder"
        self.site = Host(self).start_store()
        configure(self.site.s3, "copy", {})
        self.host.trust(self.site)
        self.host.define_remote("far", self.site.s3)

        self.stored = self.put({"a folder with a long name/" * 6 + "deep": b"deep"})
        (self.host.home / "passphrase").write_text("a passphrase that is long enough")
        self.host.run(self.previous, "offsite", "setup", "far:copy", "--nightly", "--keep", "0",
                      "--passphrase-file", self.host.home / "passphrase")

    def count_requests(self, program):
        """Returns how many requests a night sends to the bucket."""
        def total():
            metrics = succeeded(self.site.server.request("GET", "/admin/metrics")).body.decode()
            return sum(map(int, re.findall(r'(?m)^larder_bucket_requests_total.*"copy".* (\d+)$', metrics)))

        before = total()
        self.host.run(program, "offsite", "run", "--once")
        return total() - before

    def test_its_copy_continues_with_no_more_requests(self):
        self.assertIn("0 objects copied", self.run_night())
        self.assertEqual(self.objects_in_copy(), self.stored)

        # Each of these nights prunes another. The previous release can also read this release's lists.
        idle = self.count_requests(self.previous)
        self.assertGreater(idle, 0)
        self.assertLessEqual(self.count_requests(BIN + "/larder"), idle)

    def test_a_nights_requests_do_not_grow_with_the_store(self):
        counts = []
        for size in 1, 300:
            self.put(random_objects("bulk/", size, 10))
            for _ in range(3):
                self.run_night()
            self.put(random_objects(f"changes-{size}/", 5, 10))
            counts.append(self.count_requests(BIN + "/larder"))

        self.assertEqual(counts[0], counts[1])


class Readers(RemoteTest):
    def setUp(self):
        """Leaves two nights, of which the next night would prune the first."""
        super().setUp()
        self.clock = Clock(str(self.host.home / "clock"))
        self.host.env |= self.clock.environment()
        self.stored = self.set_up_remote_copy("--keep", "0")
        self.delete("first")
        self.run_night()
        self.oldest = self.nights()[0]

    def test_pruning_waits_for_a_restore_on_another_machine(self):
        other, directory = Host(self), new_directory(self)
        log = self.host.run_night_before_prefetch()
        other.env["PATH"] = self.host.env["PATH"]

        other.larder("offsite", "restore", "--from", f":local:{self.target}", "--at", self.oldest.at,
                     "--to", directory)

        self.assertEqual((directory / "docs/first").read_bytes(), b"first")
        self.assertIn("Pruning waits", log.read_text())
        self.run_night()
        self.assertEqual(files_in(self.target), {})

    def test_a_dead_reader_stops_pruning_for_a_day(self):
        self.host.before_rclone(PREFETCH, "kill -9 $PPID; exit 1")
        self.offsite("check", exit_status=-signal.SIGKILL)
        self.host.remove_rclone_wrapper()

        for seconds in 0, DAY // 2:
            self.clock.shift(seconds)
            self.assertIn("Pruning waits", self.run_night())
        self.assertEqual(self.nights()[0], self.oldest)

        self.clock.shift(DAY)
        self.run_night()
        self.assertCountEqual(self.target.glob("@larder/lists/*"), [night.path for night in self.nights()])
        self.assertEqual(len(self.nights()), 2)

    def test_an_interrupted_reader_does_not_stop_pruning(self):
        self.host.before_rclone(PREFETCH, "kill -INT $PPID")
        self.assertIn("interrupted", self.offsite("check", exit_status=1))
        self.host.remove_rclone_wrapper()

        self.run_night()

        self.assertNotIn(self.oldest, self.nights())

    def test_a_reader_that_cannot_write_continues_and_says_so(self):
        self.host.before_rclone(" copy ", '[ "${@: -1}" != nas: ] || exit 1')

        self.assertRegex(self.offsite("check"), "(?s)(?=.*pruning will not wait).*Found 1 intact")


@unittest.skipUnless(can_mount(), "needs root and loop devices")
class FullTarget(OpenCopyTest):
    """The disk has 16 MiB."""

    def setUp(self):
        super().setUp()
        self.disk = UsbDisk(self)
        self.target = self.disk.point / "copy"
        self.typed = self.target

    def overflow(self):
        """Stores more than the disk can hold, lets a night fail, and returns those objects."""
        mistake = self.put(random_objects("mistake/", 60, MIB // 3))
        self.assertIn("TARGET is full", self.run_night(exit_status=1))
        return mistake

    def check_mistaken_upload(self):
        first = self.put({"first": b"first"})
        self.offsite("setup", self.typed, "--nightly")
        self.delete(*self.overflow())
        second = first | self.put(random_objects("ordinary/", 8, MIB))

        self.run_night()

        self.assertEqual([self.objects_in_copy("--at", night.at) for night in self.nights()], [first, second])
        self.offsite("check")

    def check_shorter_keep(self):
        self.put(random_objects("old/", 10, MIB))
        self.offsite("setup", self.typed, "--nightly")
        self.delete(*random_objects("old/", 10, 0))
        for _ in range(2):
            self.run_night()
        stored = self.put(random_objects("new/", 10, MIB))
        self.assertIn("TARGET is full", self.run_night(exit_status=1))

        self.offsite("setup", self.typed, "--keep", "0")

        self.assertEqual(self.objects_in_copy(), stored)

    def use_openssh(self):
        """Its only message for a full disk is "Failure"."""
        serve_with_openssh(self.host, self.disk.point)
        self.typed = "nas:copy"

    def test_the_next_night_frees_a_mistaken_upload(self):
        self.check_mistaken_upload()

    def test_a_shorter_keep_frees_space_at_once(self):
        self.check_shorter_keep()

    @needs_openssh
    def test_the_next_night_frees_a_mistaken_upload_on_an_openssh_server(self):
        self.use_openssh()
        self.check_mistaken_upload()

    @needs_openssh
    def test_a_full_openssh_server_is_recognized_although_a_large_file_leaves_free_space(self):
        self.use_openssh()
        self.offsite("setup", self.typed, "--nightly")
        self.put({"video": os.urandom(20 * MIB)})

        self.assertIn("TARGET is full", self.run_night(exit_status=1))

        self.assertEqual(len(self.nights()), 1)

    @needs_openssh
    def test_a_shorter_keep_frees_space_on_an_openssh_server(self):
        self.use_openssh()
        self.check_shorter_keep()

    def test_a_file_that_only_an_old_night_needs_is_never_freed(self):
        """The file is no longer retired, because a listing once lacked it."""
        old = self.set_up_nightly_copy("old")
        self.delete("old")
        file = self.file_of("old")
        file.unlink()
        for _ in range(8):
            self.run_night()
        file.parent.mkdir(exist_ok=True)
        file.write_bytes(old["old"])

        self.delete(*self.overflow())
        self.put(random_objects("ordinary/", 8, MIB))
        self.run_night()

        self.assertEqual(self.objects_in_copy("--at", self.nights()[0].at), old)

    def test_a_first_copy_keeps_the_files_that_the_store_still_has(self):
        stored = self.put(random_objects("wanted/", 10, MIB))
        filler = self.disk.fill(spare=5 * MIB)
        self.put(random_objects("a small one/", 5, 10))
        self.offsite("setup", self.target, "--nightly", exit_status=1)
        copied = len(files_in(self.target))

        filler.unlink()

        self.assertIn(f"{len(stored) + 5 - copied} objects copied", self.run_night())
        self.assertGreaterEqual(copied, 5)

    def test_only_the_user_gives_up_what_a_continuous_copy_has_completed(self):
        """Ransomware could have deleted those objects."""
        first = self.put({"first": b"first"})
        self.offsite("setup", self.target)
        with continuous_job(self.host):
            short_lived = self.put(random_objects("short-lived/", 10, MIB))
            wait_for("the objects are copied", lambda: self.objects_in_copy() == first | short_lived)
        last_round = lists_in(self.target)[-1]
        self.delete(*short_lived)
        stored = first | self.put(random_objects("new/", 10, MIB))

        self.assertIn("--allow-deletions 10", self.run_night(exit_status=1))
        self.assertIn("--allow-deletions 10", self.offsite("status", exit_status=1))
        self.offsite("run", "--allow-deletions", 9, exit_status=1)
        self.assertEqual(self.objects_in_copy("--at", last_round.at), first | short_lived)

        self.offsite("run", "--allow-deletions", 10)
        self.assertEqual(self.objects_in_copy(), stored)
        self.offsite("check")
