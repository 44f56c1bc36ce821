"""A TARGET explains itself, keeps its marker, and is safe from other copies."""
import gzip
import json
import re
import subprocess

from copy_reader import current_objects, lists_of, nights_of, number_of
from copy_target import TargetTest, commands_of
from fixtures import Fixture
from following import Follower
from harness import free_port
from offsite_drill import Host, needs_rclone, new_directory
from supervised import LARDER
from waiting import wait_for

RELEASE_1_7 = "92c5e61c"  # This is a commit.
DAY = 24 * 60 * 60
STREAMED_SIZE = 8 * 1024 * 1024  # A file of this size gets its own run of rclone.
HASH_COMMAND = 'sum", args = "[^"]'  # Without an argument, rclone only asks whether the program exists.


class Directory(TargetTest):
    def test_the_readme_gets_the_latest_version_and_that_of_a_night(self):
        self.fill(self.store, {"/photos/cat.jpg": b"first", "/photos/a%20b": b"space"})
        self.offsite("setup", self.target)
        self.store.run_larder("put", "/photos/cat.jpg", "-", data=b"of the night")
        self.offsite("run", "--once")
        night = number_of(nights_of(self.target)[-1])

        # A continuous job adds changes lists, which know neither of the unchanged objects.
        stamp = self.host.home / "stamp"
        service = Follower(self, [LARDER, "offsite", "run", "--stamp", stamp], self.host.env, stamp)
        service.wait_for_stamp()
        self.store.run_larder("rm", "/photos/0")
        self.store.run_larder("put", "/photos/cat.jpg", "-", data=b"latest")
        service.wait("the change is copied",
                     lambda: current_objects(self.target)["/photos/cat.jpg"] == b"latest")
        service.stop()
        self.assertRegex(lists_of(self.target)[-1].name, "-changes.gz$")

        line_of, file_of, copy_latest, copy_of_night, _ = commands_of(self.target / "README.txt")
        functions = line_of + file_of
        self.run_shell(functions + copy_latest + copy_of_night.replace(" 41)", f" {night})"), self.target)
        self.assertEqual((self.host.home / "cat.jpg").read_bytes(), b"latest")
        self.assertEqual((self.host.home / "cat-of-night-41.jpg").read_bytes(), b"of the night")

        for arguments, content in (("/photos/a%20b", "space"), ("/photos/0", ""), ("/photos/cat", ""),
                                   (f"/photos/0 {night}", self.stored["/photos/0"].decode())):
            with self.subTest(arguments):
                script = f'{functions} name=$(file_of {arguments} || true); [ -z "$name" ] || cat "$name"'
                self.assertEqual(self.run_shell(script, self.target).stdout, content)

    def test_no_action_needs_rclone(self):
        self.host.env["PATH"] = str(new_directory(self))

        self.offsite("setup", self.target, "--nightly")
        for action in ["run", "--once"], ["status"], ["check"]:
            self.offsite(*action)
        self.store.run_larder("rm", "photos/0")
        self.offsite("restore", "--yes")
        self.offsite("remove")

        self.assert_readable(self.store, self.stored)

    def test_a_marker_that_was_cut_off_while_it_was_replaced_returns(self):
        self.offsite("setup", self.target, "--nightly")
        marker, spare = self.target / "@larder/copy.json", self.target / "@larder/copy.json.next"
        text = marker.read_text()
        spare.write_text(text)
        marker.write_text(text[:20])
        (self.target / "README.txt").unlink()

        self.offsite("run", "--once")

        self.assertEqual(marker.read_text(), text)
        self.assertFalse(spare.exists())
        self.assertTrue((self.target / "README.txt").exists())

    def test_a_copy_that_has_lost_its_marker_can_be_taken_over(self):
        self.stored |= self.fill(self.store, {"/greeting": b"outside any bucket"})
        self.offsite("setup", self.target, "--nightly")
        (self.target / "@larder/copy.json").unlink()
        self.assert_refused_unchanged("add --take-over", "setup", self.target)

        output = self.offsite("setup", self.target, "--take-over")

        self.assertIn("0 objects copied", output)
        self.assertEqual(current_objects(self.target), self.stored)

    def test_the_readme_of_a_user_is_not_replaced(self):
        self.target.mkdir()
        (self.target / "README.txt").write_text("mine")

        self.assert_refused_unchanged("such as 'README.txt'", "setup", self.target, "--take-over")

    def test_a_disk_that_windows_has_seen_counts_as_empty(self):
        for folder in "System Volume Information", "$RECYCLE.BIN":
            (self.target / folder).mkdir(parents=True)

        self.offsite("setup", self.target, "--nightly")

        self.assertEqual(current_objects(self.target), self.stored)

    def test_a_directory_inside_another_copy_is_refused(self):
        self.offsite("setup", self.target, "--nightly")

        self.assert_refused_unchanged("inside another copy", "setup", self.target / "photos/second",
                                      host=self.other_machine())

    def test_a_repeated_setup_keeps_the_schedule(self):
        self.offsite("setup", self.target, "--nightly")

        self.assertIn("run every night", self.offsite("setup", self.target))
        self.assertIn("run continuously", self.offsite("setup", self.target, "--continuous"))
        self.assertIn("run continuously", self.offsite("setup", self.target))
        self.assert_refused_unchanged("only one", "setup", self.target, "--nightly", "--continuous",
                                      exit_status=2)

    def test_a_new_machine_keeps_the_nights_that_the_target_has(self):
        self.offsite("setup", self.target, "--nightly")
        (night,) = nights_of(self.target)

        # Release 1.8.0 did not save --keep in its nights.
        lines = gzip.decompress(night.read_bytes())
        night.write_bytes(gzip.compress(re.sub(rb'"keep_seconds":\d+,', b"", lines)))
        old_night = night.rename(night.with_name(re.sub(r"-\d{8}T", "-20200101T", night.name)))

        output = self.offsite("setup", self.target, "--nightly", host=self.other_machine())

        days = int(re.search(r"each night for ([\d,]+) days", output)[1].replace(",", ""))
        self.assertGreater(days, 4 * 365)
        self.assertTrue(old_night.exists())


@needs_rclone
class Remote(TargetTest):
    def test_an_access_key_that_cannot_create_buckets_is_enough(self):
        site = Host(self).start_store()
        site.larder("bucket", "copy", "--create")
        allowed = ["s3:GetObject", "s3:PutObject", "s3:DeleteObject", "s3:ListBucket"]
        statement = {"Effect": "Allow", "Action": allowed,
                     "Resource": ["arn:aws:s3:::copy", "arn:aws:s3:::copy/*"]}
        (site.home / "policy").write_text(json.dumps({"Version": "2012-10-17", "Statement": [statement]}))
        site.larder("key", "policy", "set", "objects-only", site.home / "policy")
        writer = site.s3_as(site.add_key("writer", "--policy", "objects-only"))
        self.assertEqual(writer.put("/copy").status, 403)
        self.host.trust(site)
        self.host.define_remote("far", writer)

        output = self.offsite("setup", "far:copy/first", "--nightly")

        self.assertIn("each night for 30 days", output)
        site.larder("get", "-r", "copy/first/", self.target)
        self.assertEqual(current_objects(self.target), self.stored)

        with self.subTest("a folder inside that copy is refused"):
            self.offsite("remove")
            output = self.offsite("setup", "far:copy/first/photos/second", exit_status=1)
            self.assertIn("inside another copy", output)

    def start_sftp_server(self):
        """Defines the remote nas: for `self.disk`, and returns the file of the server's debug log."""
        port, log = free_port(), self.host.home / "sftp.log"
        log.touch()
        server = subprocess.Popen(["rclone", "serve", "sftp", f"--addr=127.0.0.1:{port}", "--user=nas",
                                   "--pass=secret", "-vv", f"--log-file={log}", self.disk],
                                  env=self.host.env, stdin=subprocess.DEVNULL)
        self.addCleanup(server.wait)
        self.addCleanup(server.kill)
        wait_for("the SFTP server listens", lambda: "listening on" in log.read_text())
        self.host.run("rclone", "config", "create", "nas", "sftp", "host=127.0.0.1", f"port={port}",
                      "user=nas", "pass=secret", "--obscure")
        return log

    def test_an_sftp_server_is_never_asked_to_hash_a_file(self):
        """A large file would take so long that rclone seems to have stalled."""
        log = self.start_sftp_server()
        self.stored |= self.fill(self.store, {"/photos/large": bytes(STREAMED_SIZE)})

        self.offsite("setup", "nas:copy", "--nightly")

        self.assertEqual(current_objects(self.target), self.stored)
        self.assertNotRegex(log.read_text(), HASH_COMMAND)

        # The log would have shown such a request.
        self.host.run("rclone", "copy", self.target / "README.txt", "nas:control")
        self.assertRegex(log.read_text(), HASH_COMMAND)

    def test_a_kill_while_a_remote_replaces_the_marker_loses_no_marker(self):
        """Like `rclone moveto` on SFTP, this script deletes the old marker first."""
        self.host.run("rclone", "config", "create", "nas", "alias", f"remote={self.disk}")
        self.offsite("setup", "nas:copy", "--nightly")
        marker = self.target / "@larder/copy.json"
        marker.write_text(json.dumps(json.loads(marker.read_text()), indent=1))  # The job rewrites this.

        script = f'case "$*" in *moveto*copy.json) rm {marker}; kill -KILL $PPID; exit; esac'
        with self.script_before_rclone(script):
            self.offsite("run", "--once", exit_status=1)
        self.assertFalse(marker.exists())

        self.offsite("run", "--once")
        self.assertTrue(marker.exists())

    def test_only_a_keep_of_zero_that_the_user_chose_stays_zero(self):
        self.host.run("rclone", "config", "create", "nas", "alias", f"remote={self.disk}")
        self.offsite("setup", "nas:copy", "--nightly", "--keep", "0")
        self.assertIn("only the last two nights", self.offsite("setup", "nas:copy"))

        # Releases 1.6.0 and 1.7.0 saved no format.
        file = self.host.home / "offsite.json"
        configuration = json.loads(file.read_text())
        del configuration["format"]
        file.write_text(json.dumps(configuration))

        self.assertIn("each night for 30 days", self.offsite("setup", "nas:copy"))
        self.assertEqual(json.loads(file.read_text())["keep_seconds"], 30 * DAY)


@needs_rclone
class EarlierRelease(TargetTest):
    def setUp(self):
        self.fixture = Fixture(self, RELEASE_1_7, "mirror-of-open-store")
        self.host = Host(self)
        self.store = self.local_machine(tls=False)
        self.host.env["LARDER_STORE"] = str(self.store / "disk")
        self.target = new_directory(self) / "copy"

    def test_the_readme_finds_the_files_of_a_converted_copy(self):
        if self.fixture.is_new:
            self.store.program = self.fixture.programs + "/larder"
            self.store.start("disk")
            self.fill(self.store, {"/photos/100%25%20cat": b"odd name"})
            self.host.run(self.store.program, "offsite", "setup", self.target, "--nightly")
        self.fixture.load(self.store)
        self.store.start("disk")

        self.offsite("run", "--once")

        line_of, file_of, *_ = commands_of(self.target / "README.txt")
        found = self.run_shell(line_of + file_of + "file_of /photos/100%25%20cat", self.target)
        self.assertEqual(found.stdout, "./photos/100% cat\n")
