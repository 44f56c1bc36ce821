"""`larder offsite setup --passphrase-file` encrypts a TARGET, and no mistake mixes two kinds of copy."""
from copy_reader import current_objects
from copy_target import TargetTest, commands_of
from harness import build_release
from offsite_drill import Host, needs_rclone, new_directory
from supervised import snapshot

PASSPHRASE = "correct hörse $taple"
RELEASE_1_8 = "3ec691d9"


@needs_rclone
class Encrypted(TargetTest):
    def option_with(self, content):
        """Returns --passphrase-file with a new file."""
        file = new_directory(self) / "passphrase"
        file.write_bytes(content.encode())
        return f"--passphrase-file={file}"

    def test_a_directory_opens_only_with_the_passphrase(self):
        # The names of these folders differ only in their Unicode composition.
        twins = {"/photos/\u00e9/a": b"composed", "/photos/e\u0301/a": b"decomposed"}
        for key, body in twins.items():
            self.host.larder("put", key, "-", data=body.decode())

        arguments = self.host.home / "arguments"
        self.enterContext(self.script_before_rclone(f'echo "$*" >>{arguments}'))
        output = self.offsite("setup", self.target, "--nightly", self.option_with(PASSPHRASE + "\n"))
        self.assertIn("TARGET is encrypted", output)

        with self.subTest("the job remembers the passphrase, and never shows it"):
            self.stored |= self.fill(self.store, {"/photos/late": b"content of the second night"})
            output += self.offsite("setup", self.target) + self.offsite("status") + self.offsite("check")
            self.assertIn("obscure -\n", arguments.read_text())
            self.assertNotIn("hörse", output + arguments.read_text())

        with self.subTest("TARGET reveals no name and no content"):
            self.assertEqual({path.name for path in self.target.glob("[!@]*")}, {"README.txt"})
            self.assertNotRegex(repr(snapshot(self.target / "@encrypted")), "photos|content|copy_of")

        with self.subTest("the README opens it with plain rclone"):
            script = "".join(commands_of(self.target / "README.txt"))
            self.run_shell(script, self.target, data=PASSPHRASE + "\n")
            self.assertEqual(current_objects(self.host.home / "decrypted"), self.stored | twins)
            self.assertTrue((self.host.home / "decrypted/README.txt").exists())

        with self.subTest("a fresh machine restores it, with a file from Notepad"):
            new = Host(self).start_open_store()
            option = self.option_with("\ufeff" + PASSPHRASE + "\r\n")
            self.offsite("check", self.target, option, host=new)
            self.offsite("restore", "--from", self.target, "--yes", option, host=new)
            self.assert_readable(new.server, self.stored)

    def test_a_missing_or_wrong_passphrase_is_named_and_starts_no_second_copy(self):
        self.offsite("setup", self.target, "--nightly", self.option_with(PASSPHRASE))
        wrong, fresh = self.option_with("wrong"), self.other_machine()

        for action in ["setup", self.target, "--take-over"], ["check", self.target], \
                      ["restore", "--from", self.target]:
            with self.subTest(action[0]):
                self.assert_refused_unchanged("passphrase is missing", *action, host=fresh)
                self.assert_refused_unchanged("passphrase is wrong", *action, wrong, host=fresh)

        self.assert_refused_unchanged("has another passphrase", "setup", self.target, wrong)
        self.assert_refused_unchanged("inside another copy", "setup", self.target / "second", host=fresh)
        self.assert_refused_unchanged("it is empty", "setup", self.disk / "new", self.option_with("\n"),
                                      host=fresh, exit_status=2)

    def test_only_a_new_copy_refuses_a_passphrase_that_cannot_be_typed_again(self):
        option = self.option_with("correct\u00a0horse")
        self.assert_refused_unchanged("has an invisible character", "setup", self.target, option)

        self.host.run(build_release(RELEASE_1_8) + "/larder", "offsite", "setup", self.target, "--nightly",
                      option)

        self.offsite("setup", self.target, option)
        self.offsite("check", self.target, option, host=self.other_machine())

    def test_a_job_never_changes_between_plain_and_encrypted(self):
        """Two machines use one path, at which their disks take turns."""
        option, plain_host = self.option_with(PASSPHRASE), self.other_machine()
        self.offsite("setup", self.target, "--nightly", host=plain_host)
        self.assert_refused_unchanged("is not encrypted", "setup", self.target, option, host=plain_host)
        self.assert_refused_unchanged("is not encrypted", "setup", self.target, option)

        self.target.rename(self.disk / "plain")
        self.offsite("setup", self.target, "--nightly", option)
        self.assert_refused_unchanged("TARGET is encrypted", "run", "--once", host=plain_host)

        self.target.rename(self.disk / "encrypted")
        self.assert_refused_unchanged("not mounted", "run", "--once")

        (self.disk / "plain").rename(self.target)
        self.assert_refused_unchanged("is not encrypted", "run", "--once")
        self.assert_refused_unchanged("is not encrypted", "setup", self.target)

    def test_a_bucket_that_does_not_exist_yet(self):
        site, option = Host(self).start_store(), self.option_with(PASSPHRASE)
        self.host.trust(site)
        self.host.define_remote("far", site.s3)

        self.offsite("setup", "far:copy", "--nightly", option)

        self.assertNotIn("photos", site.larder("ls", "copy/"))
        self.assertIn("encrypted backup", site.larder("get", "copy/README.txt"))
        self.assertIn("passphrase is wrong", self.offsite("check", self.option_with("wrong"), exit_status=1))
        self.store.run_larder("rm", "photos/0")
        self.offsite("restore", "--yes")
        self.assert_readable(self.store, self.stored)
