"""`larder key` edits a credentials file without harming what is already in it.

A line of the file is "NAME SECRET PERMISSIONS [PREFIX...]". Details such as policies follow the mark "#+iam",
and the line "policy#group#NAME" is a group. "hush" stands for a secret key that must not be printed.
"""
import codecs
import os
import re
import shlex
import stat
import tempfile
import unittest
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from command_runner import run_larder
from http11 import temp_root

NOBODY = 65534
needs_root = unittest.skipUnless(os.geteuid() == 0, "only root can give a file to another user")


class KeyCommandTest(unittest.TestCase):
    def setUp(self):
        directory = tempfile.TemporaryDirectory(dir=temp_root())
        self.addCleanup(directory.cleanup)
        self.dir = Path(directory.name)
        self.file = self.dir / "credentials"

    def run_key(self, *args, **options):
        """Runs `larder key` on the test's file."""
        return run_larder("key", *args, "--file", self.file, **options)

    def assert_refused(self, *args, exit_status, says, **options):
        """Checks that the command fails with the message, reveals no secret key, and changes nothing."""
        before = self.file.read_bytes()
        refusal = self.run_key(*args, exit_status=exit_status, **options)
        self.assertIn(says, refusal.stderr)
        self.assertNotIn("hush", refusal.stderr)
        self.assertEqual(refusal.stdout, "")
        self.assertEqual(self.file.read_bytes(), before)

    def test_a_policy_replaces_a_bucket_only_with_force(self):
        self.run_key("add", "app", "--bucket", "photos")
        update = "add", "app", "--update", "--policy", "readonly"

        self.assert_refused(*update, exit_status=1, says="no longer be limited to /photos/")

        self.run_key(*update, "--force")
        self.assertIn("policies=readonly", self.file.read_text())

    def test_a_group_that_would_replace_a_bucket_is_refused(self):
        self.file.write_text("app s read /photos/\npolicy#group#all s download #+iam policies=readonly\n")

        self.assert_refused("add", "app", "--update", "--policy", "none", "--group", "all",
                            exit_status=1, says="no longer be limited to /photos/")

    def test_a_removal_warns_of_a_line_that_may_block_the_reload(self):
        # The line of "ann" has both a prefix and policies, which a master refuses in a new or changed line.
        # It is line 1 after the removal.
        self.file.write_text("app s read\nann s read /photos/ #+iam policies=readonly\n")

        removal = self.run_key("remove", "app")

        self.assertRegex(removal.stderr, "line 1 .* refuses the whole file")

    def test_a_comment_like_the_root_mark_does_not_prevent_a_removal(self):
        # The real mark of the root access key is "#root-user", without a space.
        self.file.write_text("app s read\nann s read # root-user\n")

        self.run_key("remove", "ann")

        self.assertEqual(self.file.read_text(), "app s read\n")

    def test_the_first_access_key_creates_a_private_file(self):
        addition = self.run_key("add", "app")

        name, secret, permissions = self.file.read_text().split()
        self.assertEqual(name, "app")
        self.assertEqual(len(secret), 32)
        self.assertEqual(permissions, "read,write")
        self.assertEqual(addition.stdout.count(secret), 1)
        self.assertIn("no longer open", addition.stderr)
        self.assertEqual(stat.S_IMODE(self.file.stat().st_mode), 0o600)

    def test_loose_spellings_are_accepted_and_listed_in_their_normal_form(self):
        self.run_key("add", "app")

        # The prefix "d/my files/" is in the bucket "d". The refusal shows how to put it into "a".
        command = ("add", "cdn", "--json", "--permissions", "Download, write",
                   "--bucket", "a,s3://b/", "--prefix", "s3://c", "--prefix", "d/my files/")
        self.assert_refused(*command, exit_status=2, says=r" --prefix s3://a/d/my\ files/ ")

        addition = self.run_key(*command, "--force")
        self.run_key("add", "Anonymous", "--bucket", "public")

        self.assertEqual(addition.stderr, "")
        self.assertIn("cdn %s " % addition.json()["secret_key"], self.file.read_text())
        self.assertEqual(self.run_key("list", "--json").json(), [
            {"access_key": "app", "permissions": ["read", "write"], "prefixes": []},
            {"access_key": "cdn", "permissions": ["download", "write"],
             "prefixes": ["/a/", "/b/", "/c/", "/d/my%20files/"]},
            {"access_key": "anonymous", "permissions": ["download"], "prefixes": ["/public/"]}])

        self.run_key("remove", "cdn")
        self.assertEqual(self.run_key("list").stdout,
                         "ACCESS KEY  PERMISSIONS     PREFIXES\n"
                         "app         read,write      (all keys)\n"
                         "anonymous   download        /public/\n")
        # No temporary file is left.
        self.assertEqual(os.listdir(self.dir), ["credentials"])

    def test_an_update_a_rotation_and_an_import_keep_the_rest_of_the_file(self):
        self.file.write_text("app hush read /a/ # the shop\nlast word admin\n")

        update = self.run_key("add", "app", "--update", "--permissions", "write")
        self.assertNotIn("hush", update.output)
        self.assertEqual(self.file.read_text(), "app hush write /a/ # the shop\nlast word admin\n")

        secret = self.run_key("add", "app", "--rotate", "--json").json()["secret_key"]
        imported = self.run_key("add", "minio", "--import-secret", "-", data="old+/key\r\n".encode("utf-16"))
        self.assertNotIn("old+/key", imported.output)
        self.assertEqual(self.file.read_text(),
                         "app %s write /a/ # the shop\nlast word admin\nminio old+/key read,write\n" % secret)

    def test_line_endings_stay_and_utf_16_becomes_utf_8(self):
        kept = ["# Zoë's accounts", "", "  b\ttwo   ADMIN"]

        def check(*, encoding, becomes, newline, byte_order_mark=b""):
            with self.subTest(encoding):
                self.file.write_bytes(byte_order_mark + newline.join(["a one read", *kept]).encode(encoding))
                self.run_key("add", "c", "--import-secret", "-", data=b"three")
                self.run_key("remove", "a")

                expected = newline.join([*kept, "c three read,write", ""])
                self.assertEqual(self.file.read_bytes(), expected.encode(becomes))

        check(encoding="latin-1", becomes="latin-1", newline="\n")
        check(encoding="utf-8", becomes="utf-8", newline="\r\n", byte_order_mark=codecs.BOM_UTF8)
        check(encoding="utf-16-le", becomes="utf-8", newline="\r\n", byte_order_mark=codecs.BOM_UTF16_LE)
        check(encoding="utf-16-be", becomes="utf-8", newline="\r")

    def test_a_taken_unknown_or_invalid_name_is_refused(self):
        self.file.write_text("root hush admin\napp hush read\n")

        self.assert_refused("add", "app", exit_status=1, says="already has the access key")
        for args in (["remove", "ap"], ["add", "ap", "--rotate"], ["add", "ap", "--update", "--bucket", "b"]):
            self.assert_refused(*args, exit_status=1, says="has no access key 'ap'")
        for name in ("", "a b", "a\nb - admin", "#a", "a:b", "a" * 129):
            self.assert_refused("add", name, exit_status=2, says="a name must have")

    def test_invalid_options_secret_keys_and_arguments_are_refused(self):
        self.file.write_text("root hush admin\napp hush read\n")

        self.assert_refused("add", "new", "--prefix", "", exit_status=2, says="is empty")
        self.assert_refused("add", "new", "--prefix", "s3://", exit_status=2, says="not a valid")
        self.assert_refused("add", "new", "--prefix", "a/*", exit_status=2, says="leave out the '*'")
        self.assert_refused("add", "new", "--prefix", "100%", exit_status=2, says="%25")
        self.assert_refused("add", "new", "--bucket", ",", exit_status=2, says="is empty")
        self.assert_refused("add", "new", "--bucket", "/", exit_status=2, says="not a valid")
        self.assert_refused("add", "new", "--bucket", "a/b", exit_status=2, says="--prefix")
        self.assert_refused("add", "new", "--permissions", "rw", exit_status=2, says="not a permission")

        for secret in (b"", b"hush\tadmin", b"hush\nb c admin", b'"hush"', b"hush" * 100):
            self.assert_refused("add", "new", "--import-secret", "-", data=secret,
                                exit_status=2, says="--import-secret")

        self.assert_refused("add", "new", "hush", exit_status=2, says="too many arguments")
        self.assert_refused("add", "anonymous", exit_status=2, says="what becomes public")
        self.assert_refused("remove", "app", "--bucket", "b", exit_status=2, says="only to 'add'")

    def test_a_file_with_a_syntax_error_is_not_edited(self):
        self.file.write_text("root hush admin\napp hush\n")
        self.assert_refused("add", "new", exit_status=1, says="line 2")

    def test_a_file_with_30000_access_keys_can_be_edited(self):
        self.file.write_text("".join("user%d %s read,write /bucket-%d/\n" % (number, "s" * 40, number)
                                     for number in range(30000)))
        self.run_key("add", "last")
        self.assertEqual(len(self.run_key("list", "--json").json()), 30001)

    def test_a_file_of_over_16_mib_is_refused(self):
        self.file.write_text("root hush admin\n#" + "x" * (16 << 20))
        self.assert_refused("add", "new", exit_status=1, says="larger than 16 MiB")

    def test_the_last_admin_needs_force_and_the_last_access_key_stays(self):
        # "partial" is limited to a prefix, so it does not count as an administrator.
        self.file.write_text("root hush admin\npartial hush admin /a/\n")
        self.assert_refused("remove", "root", exit_status=1, says="--force")
        self.assert_refused("add", "root", "--update", "--bucket", "b", exit_status=1, says="--force")
        self.run_key("remove", "root", "--force")
        self.assert_refused("remove", "partial", "--force", exit_status=1, says="is the last access key")

    def test_concurrent_edits_lose_nothing(self):
        names = ["user%d" % number for number in range(12)]
        with ThreadPoolExecutor(len(names)) as pool:
            additions = [pool.submit(self.run_key, "add", name) for name in names]
        for addition in additions:
            addition.result()

        self.assertCountEqual([line.split()[0] for line in self.file.read_text().splitlines()], names)

    def test_a_link_is_followed_and_the_mode_stays(self):
        (self.dir / "real").mkdir()
        self.file.symlink_to("real/accounts")
        self.run_key("add", "a")
        self.file.chmod(0o640)
        self.run_key("add", "b")
        self.assertTrue(self.file.is_symlink())
        self.assertEqual(len((self.dir / "real/accounts").read_text().splitlines()), 2)
        self.assertEqual(stat.S_IMODE(self.file.stat().st_mode), 0o640)

    @needs_root
    def test_root_leaves_the_file_to_the_service(self):
        # A new file gets the owner of its directory, and an existing file keeps its owner and group.
        os.chown(self.dir, NOBODY, NOBODY)
        self.run_key("add", "a")
        self.assertEqual((self.file.stat().st_uid, self.file.stat().st_gid), (NOBODY, NOBODY))
        os.chown(self.file, uid=1, gid=2)
        self.run_key("add", "b")
        self.assertEqual((self.file.stat().st_uid, self.file.stat().st_gid), (1, 2))

    def check_suggested_command(self, option, place):
        """Adds an access key that is no administrator, and runs the command that larder then suggests.
        Returns the messages of the first command."""
        notes = run_larder("key", "add", "app", "--bucket", "photos", option, place).stderr

        command = shlex.split(re.search(r"'larder (key add admin .*)'\.", notes)[1])
        self.assertEqual(command[-2:], [option, str(place)])
        self.assertIn("Added 'admin'", run_larder(*command).stdout)
        return notes

    def test_suggested_commands_name_the_same_store_or_file(self):
        store = self.dir / "Ann's disk"  # This name needs quoting.
        store.mkdir()
        (store / "client.conf").write_text("master = http://127.0.0.1:1\naccounts = %s\n" % self.file)

        notes = self.check_suggested_command("--store", store)
        self.assertIn("--create --store ", notes)

        notes = self.check_suggested_command("--file", store / "other")
        self.assertNotIn("--create --store ", notes)

    def test_store_and_credentials_name_the_file_before_or_after_the_command(self):
        (self.dir / "client.conf").write_text("master = http://127.0.0.1:1\naccounts = %s\n" % self.file)
        run_larder("key", "add", "a", "--store", self.dir)
        # --store takes precedence over this variable.
        own = {"LARDER_CREDENTIALS": str(self.dir / "own")}
        run_larder("--store", self.dir, "key", "add", "b", variables=own)
        run_larder("key", "add", "c", "--credentials", self.file)
        run_larder("--credentials", self.file, "key", "add", "d")
        # This master is not the one in client.conf, so the store's file must not get "e".
        run_larder("-m", "127.0.0.1:2", "key", "add", "e", variables={"LARDER_STORE": str(self.dir)},
                   exit_status=2)

        names = [line.split()[0] for line in self.file.read_text().splitlines()]
        self.assertEqual(names, ["a", "b", "c", "d"])
