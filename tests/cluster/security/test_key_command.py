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

    def assert_refused(self, exit_status, message, *args, **options):
        """Checks that the command fails with the message, reveals no secret key, and changes nothing."""
        before = self.file.read_bytes()
        refusal = self.run_key(*args, exit_status=exit_status, **options)
        self.assertIn(message, refusal.stderr)
        self.assertNotIn("hush", refusal.stderr)
        self.assertEqual((refusal.stdout, self.file.read_bytes()), ("", before))

    def test_a_policy_that_replaces_a_bucket_gets_a_warning(self):
        self.run_key("add", "app", "--bucket", "photos")

        update = self.run_key("add", "app", "--update", "--policy", "readonly")

        self.assertIn("no longer limited to /photos/", update.stderr)

    def test_a_group_that_replaces_a_bucket_gets_a_warning(self):
        self.file.write_text("app s read /photos/\npolicy#group#all s download #+iam policies=readonly\n")

        update = self.run_key("add", "app", "--update", "--policy", "none", "--group", "all")

        self.assertIn("no longer limited to /photos/", update.stderr)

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

    def test_add_list_and_remove(self):
        first = self.run_key("add", "app")
        name, secret, permissions = self.file.read_text().split()
        self.assertEqual((name, len(secret), permissions), ("app", 32, "read,write"))
        self.assertEqual(first.stdout.count(secret), 1)
        self.assertIn("no longer open", first.stderr)
        self.assertEqual(stat.S_IMODE(self.file.stat().st_mode), 0o600)

        # The options accept loose spellings. The prefix "d/my files/" is in the bucket "d", and the warning
        # shows how to put it into the bucket "a" instead.
        second = self.run_key("add", "cdn", "--json", "--permissions", "Download, write",
                              "--bucket", "a,s3://b/", "--prefix", "s3://c", "--prefix", "d/my files/")
        self.assertRegex(second.stderr, r"\Alarder: warning: .* --prefix s3://a/d/my\\ files/, .*\n\Z")
        self.assertIn("cdn %s " % second.json()["secret_key"], self.file.read_text())
        self.run_key("add", "Anonymous", "--bucket", "public")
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

    def test_change_import_and_rotate(self):
        self.file.write_text("app hush read /a/ # the shop\nlast word admin\n")
        update = self.run_key("add", "app", "--update", "--permissions", "write")
        self.assertNotIn("hush", update.output)
        self.assertEqual(self.file.read_text(), "app hush write /a/ # the shop\nlast word admin\n")

        secret = self.run_key("add", "app", "--rotate", "--json").json()["secret_key"]
        imported = self.run_key("add", "minio", "--import-secret", "-", data="old+/key\r\n".encode("utf-16"))
        self.assertNotIn("old+/key", imported.output)
        self.assertEqual(self.file.read_text(),
                         "app %s write /a/ # the shop\nlast word admin\nminio old+/key read,write\n" % secret)

    def test_encodings_and_line_endings_stay(self):
        for mark, encoding, end in ((b"", "latin-1", "\n"), (codecs.BOM_UTF8, "utf-8", "\r\n"),
                                    (codecs.BOM_UTF16_LE, "utf-16-le", "\r\n"), (b"", "utf-16-be", "\r")):
            with self.subTest(encoding):
                kept = ["# Zoë's accounts", "", "  b\ttwo   ADMIN"]
                self.file.write_bytes(mark + end.join(["a one read", *kept]).encode(encoding))
                self.run_key("add", "c", "--import-secret", "-", data=b"three")
                self.run_key("remove", "a")
                self.assertEqual(self.file.read_bytes(),
                                 mark + end.join([*kept, "c three read,write", ""]).encode(encoding))

    def test_mistakes_change_nothing(self):
        self.file.write_text("root hush admin\napp hush read\n")

        # The name must be valid, and must be new or known as the command requires.
        self.assert_refused(1, "already has the access key", "add", "app")
        for args in (["remove", "ap"], ["add", "ap", "--rotate"], ["add", "ap", "--update", "--bucket", "b"]):
            self.assert_refused(1, "has no access key 'ap'", *args)
        for name in ("", "a b", "a\nb - admin", "#a", "a:b", "a" * 129):
            self.assert_refused(2, "a name must have", "add", name)

        # Invalid options, secret keys and arguments are refused.
        for option, value, message in (
                ("--prefix", "", "is empty"), ("--bucket", ",", "is empty"),
                ("--bucket", "/", "not a valid"),
                ("--prefix", "s3://", "not a valid"), ("--prefix", "a/*", "leave out the '*'"),
                ("--prefix", "100%", "%25"), ("--bucket", "a/b", "--prefix"),
                ("--permissions", "rw", "not a permission")):
            self.assert_refused(2, message, "add", "new", option, value)
        for secret in (b"", b"hush\tadmin", b"hush\nb c admin", b'"hush"', b"hush" * 100):
            self.assert_refused(2, "--import-secret", "add", "new", "--import-secret", "-", data=secret)
        self.assert_refused(2, "too many arguments", "add", "new", "hush")
        self.assert_refused(2, "what becomes public", "add", "anonymous")
        self.assert_refused(2, "only to 'add'", "remove", "app", "--bucket", "b")

        # A file with a syntax error is not edited.
        self.file.write_text("root hush admin\napp hush\n")
        self.assert_refused(1, "line 2", "add", "new")

    def test_a_large_file(self):
        self.file.write_text("".join("user%d %s read,write /bucket-%d/\n" % (number, "s" * 40, number)
                                     for number in range(30000)))
        self.run_key("add", "last")
        self.assertEqual(len(self.run_key("list", "--json").json()), 30001)

        self.file.write_text("root hush admin\n#" + "x" * (16 << 20))
        self.assert_refused(1, "larger than 16 MiB", "add", "new")

    def test_the_last_admin_needs_force_and_the_last_access_key_stays(self):
        # "partial" is limited to a prefix, so it does not count as an administrator.
        self.file.write_text("root hush admin\npartial hush admin /a/\n")
        self.assert_refused(1, "--force", "remove", "root")
        self.assert_refused(1, "--force", "add", "root", "--update", "--bucket", "b")
        self.run_key("remove", "root", "--force")
        self.assert_refused(1, "is the last access key", "remove", "partial", "--force")

    def test_concurrent_edits_lose_nothing(self):
        names = ["user%d" % number for number in range(12)]
        with ThreadPoolExecutor(len(names)) as pool:
            list(pool.map(lambda name: self.run_key("add", name), names))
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
        os.chown(self.file, 1, 2)
        self.run_key("add", "b")
        self.assertEqual((self.file.stat().st_uid, self.file.stat().st_gid), (1, 2))

    def test_suggested_commands_name_the_same_store(self):
        store = self.dir / "Ann's disk"
        store.mkdir()
        (store / "client.conf").write_text("master = http://127.0.0.1:1\naccounts = %s\n" % self.file)
        for option, place in (("--store", store), ("--file", store / "other")):
            notes = run_larder("key", "add", "app", "--bucket", "photos", option, place).stderr
            command = shlex.split(re.search(r"'larder (key add admin .*)'\.", notes)[1])
            self.assertEqual(command[-2:], [option, str(place)])
            self.assertIn("Added 'admin'", run_larder(*command).stdout)
            self.assertEqual("--create --store " in notes, option == "--store")

    def test_ways_to_name_the_file(self):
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
        self.assertEqual([line[0] for line in self.file.read_text().splitlines()], list("abcd"))
