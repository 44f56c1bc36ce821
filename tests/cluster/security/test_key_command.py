"""`larder key` edits a credentials file without harming what is already in it."""
import codecs
import json
import os
import re
import shlex
import stat
import subprocess
import tempfile
import unittest
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from harness import BIN
from http11 import temp_root

NOBODY = 65534
needs_root = unittest.skipUnless(os.geteuid() == 0, "only root can give a file to another user")


class KeyCommandTest(unittest.TestCase):
    def setUp(self):
        directory = tempfile.TemporaryDirectory(dir=temp_root())
        self.addCleanup(directory.cleanup)
        self.dir = Path(directory.name)
        self.file = self.dir / "credentials"

    def larder(self, *args, status=0, data=b"", env=None):
        done = subprocess.run([BIN + "/larder", *args], input=data, capture_output=True, timeout=60,
                              env={**os.environ, **(env or {})})
        self.assertEqual(done.returncode, status, done)
        return done.stdout.decode(), done.stderr.decode()

    def key(self, *args, **options):
        return self.larder("key", *args, "--file", self.file, **options)

    def refused(self, status, message, *args, **options):
        before = self.file.read_bytes()
        out, err = self.key(*args, status=status, **options)
        self.assertIn(message, err)
        self.assertNotIn("hush", err)
        self.assertEqual((out, self.file.read_bytes()), ("", before))

    def test_a_policy_that_replaces_a_bucket_gets_a_warning(self):
        self.key("add", "app", "--bucket", "photos")

        _, err = self.key("add", "app", "--update", "--policy", "readonly")

        self.assertIn("no longer limited to /photos/", err)

    def test_a_group_that_replaces_a_bucket_gets_a_warning(self):
        self.file.write_text("app s read /photos/\npolicy#group#all s download #+iam policies=readonly\n")

        _, err = self.key("add", "app", "--update", "--policy", "none", "--group", "all")

        self.assertIn("no longer limited to /photos/", err)

    def test_a_removal_warns_of_a_line_that_may_block_the_reload(self):
        self.file.write_text("app s read\nann s read /photos/ #+iam policies=readonly\n")

        _, err = self.key("remove", "app")

        self.assertRegex(err, "line 1 .* refuses the whole file")

    def test_a_comment_like_the_root_mark_does_not_prevent_a_removal(self):
        self.file.write_text("app s read\nann s read # root-user\n")

        self.key("remove", "ann")

        self.assertEqual(self.file.read_text(), "app s read\n")

    def test_add_list_and_remove(self):
        out, err = self.key("add", "app")
        name, secret, permissions = self.file.read_text().split()
        self.assertEqual((name, len(secret), permissions), ("app", 32, "read,write"))
        self.assertEqual(out.count(secret), 1)
        self.assertIn("no longer open", err)
        self.assertEqual(stat.S_IMODE(self.file.stat().st_mode), 0o600)

        out, err = self.key("add", "cdn", "--json", "--permissions", "Download, write",
                            "--bucket", "a,s3://b/", "--prefix", "s3://c", "--prefix", "d/my files/")
        added = json.loads(out)
        self.assertRegex(err, r"\Alarder: warning: .* --prefix s3://a/d/my\\ files/, .*\n\Z")
        self.assertIn("cdn %s " % added["secret_key"], self.file.read_text())
        self.key("add", "Anonymous", "--bucket", "public")
        self.assertEqual(json.loads(self.key("list", "--json")[0]), [
            {"access_key": "app", "permissions": ["read", "write"], "prefixes": []},
            {"access_key": "cdn", "permissions": ["download", "write"],
             "prefixes": ["/a/", "/b/", "/c/", "/d/my%20files/"]},
            {"access_key": "anonymous", "permissions": ["download"], "prefixes": ["/public/"]}])

        self.key("remove", "cdn")
        self.assertEqual(self.key("list")[0], "ACCESS KEY  PERMISSIONS     PREFIXES\n"
                                              "app         read,write      (all keys)\n"
                                              "anonymous   download        /public/\n")
        self.assertEqual(os.listdir(self.dir), ["credentials"])

    def test_change_import_and_rotate(self):
        self.file.write_text("app hush read /a/ # the shop\nlast word admin\n")
        out, _ = self.key("add", "app", "--update", "--permissions", "write")
        self.assertNotIn("hush", out)
        self.assertEqual(self.file.read_text(), "app hush write /a/ # the shop\nlast word admin\n")
        secret = json.loads(self.key("add", "app", "--rotate", "--json")[0])["secret_key"]
        out, _ = self.key("add", "minio", "--import-secret", "-", data="old+/key\r\n".encode("utf-16"))
        self.assertNotIn("old+/key", out)
        self.assertEqual(self.file.read_text(),
                         "app %s write /a/ # the shop\nlast word admin\nminio old+/key read,write\n" % secret)

    def test_encodings_and_line_endings_stay(self):
        for mark, encoding, end in ((b"", "latin-1", "\n"), (codecs.BOM_UTF8, "utf-8", "\r\n"),
                                    (codecs.BOM_UTF16_LE, "utf-16-le", "\r\n"), (b"", "utf-16-be", "\r")):
            with self.subTest(encoding):
                kept = ["# Zoë's accounts", "", "  b\ttwo   ADMIN"]
                self.file.write_bytes(mark + end.join(["a one read", *kept]).encode(encoding))
                self.key("add", "c", "--import-secret", "-", data=b"three")
                self.key("remove", "a")
                self.assertEqual(self.file.read_bytes(),
                                 mark + end.join([*kept, "c three read,write", ""]).encode(encoding))

    def test_mistakes_change_nothing(self):
        self.file.write_text("root hush admin\napp hush read\n")

        # The name must be valid, and must be new or known as the command requires.
        self.refused(1, "already has the access key", "add", "app")
        for args in (["remove", "ap"], ["add", "ap", "--rotate"], ["add", "ap", "--update", "--bucket", "b"]):
            self.refused(1, "has no access key 'ap'", *args)
        for name in ("", "a b", "a\nb - admin", "#a", "a:b", "a" * 129):
            self.refused(2, "a name must have", "add", name)

        # Invalid options, secret keys and arguments are refused.
        for option, value, message in (
                ("--prefix", "", "is empty"), ("--bucket", ",", "is empty"),
                ("--bucket", "/", "not a valid"),
                ("--prefix", "s3://", "not a valid"), ("--prefix", "a/*", "leave out the '*'"),
                ("--prefix", "100%", "%25"), ("--bucket", "a/b", "--prefix"),
                ("--permissions", "rw", "not a permission")):
            self.refused(2, message, "add", "new", option, value)
        for secret in (b"", b"hush\tadmin", b"hush\nb c admin", b'"hush"', b"hush" * 100):
            self.refused(2, "--import-secret", "add", "new", "--import-secret", "-", data=secret)
        self.refused(2, "too many arguments", "add", "new", "hush")
        self.refused(2, "what becomes public", "add", "anonymous")
        self.refused(2, "only to 'add'", "remove", "app", "--bucket", "b")

        # A file with a syntax error is not edited.
        self.file.write_text("root hush admin\napp hush\n")
        self.refused(1, "line 2", "add", "new")

    def test_a_large_file(self):
        self.file.write_text("".join("user%d %s read,write /bucket-%d/\n" % (i, "s" * 40, i)
                                     for i in range(30000)))
        self.key("add", "last")
        self.assertEqual(len(json.loads(self.key("list", "--json")[0])), 30001)
        self.file.write_text("root hush admin\n#" + "x" * (16 << 20))
        self.refused(1, "larger than 16 MiB", "add", "new")

    def test_the_last_admin_and_the_last_account(self):
        self.file.write_text("root hush admin\npartial hush admin /a/\n")
        self.refused(1, "--force", "remove", "root")
        self.refused(1, "--force", "add", "root", "--update", "--bucket", "b")
        self.key("remove", "root", "--force")
        self.refused(1, "is the last access key", "remove", "partial", "--force")

    def test_concurrent_edits_lose_nothing(self):
        names = ["user%d" % i for i in range(12)]
        with ThreadPoolExecutor(len(names)) as pool:
            list(pool.map(lambda name: self.key("add", name), names))
        self.assertCountEqual([line.split()[0] for line in self.file.read_text().splitlines()], names)

    def test_a_link_is_followed_and_the_mode_stays(self):
        (self.dir / "real").mkdir()
        self.file.symlink_to("real/accounts")
        self.key("add", "a")
        self.file.chmod(0o640)
        self.key("add", "b")
        self.assertTrue(self.file.is_symlink())
        self.assertEqual(len((self.dir / "real/accounts").read_text().splitlines()), 2)
        self.assertEqual(stat.S_IMODE(self.file.stat().st_mode), 0o640)

    @needs_root
    def test_root_leaves_the_file_to_the_service(self):
        os.chown(self.dir, NOBODY, NOBODY)
        self.key("add", "a")
        self.assertEqual((self.file.stat().st_uid, self.file.stat().st_gid), (NOBODY, NOBODY))
        os.chown(self.file, 1, 2)
        self.key("add", "b")
        self.assertEqual((self.file.stat().st_uid, self.file.stat().st_gid), (1, 2))

    def test_suggested_commands_name_the_same_store(self):
        store = self.dir / "Ann's disk"
        store.mkdir()
        (store / "client.conf").write_text("master = http://127.0.0.1:1\naccounts = %s\n" % self.file)
        for option, place in (("--store", store), ("--file", store / "other")):
            notes = self.larder("key", "add", "app", "--bucket", "photos", option, place)[1]
            command = shlex.split(re.search(r"'larder (key add admin .*)'\.", notes)[1])
            self.assertEqual(command[-2:], [option, str(place)])
            self.assertIn("Added 'admin'", self.larder(*command)[0])
            self.assertEqual("--create --store " in notes, option == "--store")

    def test_ways_to_name_the_file(self):
        (self.dir / "client.conf").write_text("master = http://127.0.0.1:1\naccounts = %s\n" % self.file)
        self.larder("key", "add", "a", "--store", self.dir)
        own = {"LARDER_CREDENTIALS": str(self.dir / "own")}
        self.larder("--store", self.dir, "key", "add", "b", env=own)
        self.larder("key", "add", "c", "--credentials", self.file)
        self.larder("--credentials", self.file, "key", "add", "d")
        self.larder("-m", "127.0.0.1:2", "key", "add", "e", status=2, env={"LARDER_STORE": str(self.dir)})
        self.assertEqual([line[0] for line in self.file.read_text().splitlines()], list("abcd"))
