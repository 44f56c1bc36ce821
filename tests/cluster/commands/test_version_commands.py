"""The larder command and the console show versions and bucket settings, and bring objects back.

`self.s3` is an S3 client, and `self.bucket` is the path of a new bucket, such as /bucket-001. Because of that
leading slash, "s3:/" + key is an s3:// URL. The version ID "null" belongs to an object that was written while
versioning was off or suspended.
"""
import base64
import hashlib
import os
import pty
from html import unescape

from access import file_with
from console import Console
from console_user import User, text_of
from harness import fetch
from http11 import quote
from http_relay import HttpRelay
from s3 import S3Test, with_endpoint
from sessions import policy
from shards import Shards, ShardsTest

MARKUP = "<b>'\"&.txt"
CORS_WITH_MARKUP = ("<CORSConfiguration><CORSRule><ID>&lt;b>x</ID><AllowedMethod>GET</AllowedMethod>"
                    "<AllowedOrigin>*</AllowedOrigin></CORSRule></CORSConfiguration>")
VERSIONS_PER_PAGE = 200  # in the console


class VersionCommandTest(S3Test):
    def put_document(self, path, text, **query):
        digest = base64.b64encode(hashlib.md5(text.encode()).digest()).decode()
        response = self.s3.put(path, text.encode(), {"Content-MD5": digest}, **query)
        self.assertIn(response.status, (200, 204), response)

    def set_versioning(self, status="Enabled"):
        setting = f"<VersioningConfiguration><Status>{status}</Status></VersioningConfiguration>"
        self.put_document(self.bucket, setting, versioning="")

    def write(self, key, body, headers=None):
        """Returns the ID of the new version."""
        return self.ok(self.s3.put(key, body, headers)).headers.get("x-amz-version-id", "null")

    def remove(self, key):
        """Returns the ID of the new delete marker."""
        return self.expect(self.s3.delete(key), 204).headers["x-amz-version-id"]

    def content(self, key):
        return self.ok(self.s3.get(key)).body

    def states(self, prefix):
        """Returns the ID and the state of each version, as `larder ls` shows them."""
        listing = self.cluster.run_larder("ls", "--versions", prefix).stdout
        return [tuple(line.split()[:2]) for line in listing.splitlines()]


class CommandTest(VersionCommandTest):
    SHARED = True

    def test_each_command_acts_on_the_named_version(self):
        key = self.bucket + "/a"
        self.write(key, b"zero", {"Content-Type": "text/zero"})
        self.set_versioning()
        one = self.write(key, b"one")
        marker = self.remove(key)
        two = self.write(key, b"second")

        # `ls` lists all versions, beginning with the newest.
        self.assertEqual(self.states(key),
                         [(two, "current"), (marker, "marker"), (one, "old"), ("null", "old")])
        listed = self.cluster.run_larder("ls", "--versions", "--json", "s3:/" + key).json()["versions"]
        self.assertEqual([(entry["key"], entry["size"], entry["latest"]) for entry in listed[:3]],
                         [(key, 6, True), (key, 0, False), (key, 3, False)])
        finished = self.cluster.run_larder("ls", "--versions", "-l", key)
        self.assertIn(hashlib.md5(b"one").hexdigest(), finished.stdout)

        # `get` and `stat` read the named version.
        objects = [(two, "second", "current"), (one, "one", "old"), ("null", "zero", "old")]
        for version, body, state in objects:
            self.assertEqual(self.cluster.run_larder("get", key, "--version-id", version).stdout, body)
            shown = self.cluster.run_larder("stat", key, "--version-id", version).stdout
            self.assertIn(f"key:        {key}\n", shown)
            self.assertIn(f"there, {len(body)} bytes", shown)
            self.assertIn(f"{version} ({state})", shown)

        # `du` counts old versions only on request.
        usage = self.cluster.run_larder("du", "-b", self.bucket).stdout
        self.assertEqual(usage.split(), ["6", "1", "key", self.bucket + "/"])
        usage = self.cluster.run_larder("du", "-b", "--versions", self.bucket).stdout
        self.assertEqual(usage.split(), ["13", "3", "versions", self.bucket + "/"])

        # A delete marker can be shown, but not downloaded.
        self.assertTrue(self.cluster.run_larder("stat", "-j", key, "--version-id", marker).json()["marker"])
        self.assertIn("(delete marker)", self.cluster.run_larder("stat", key, "--version-id", marker).stdout)
        failed = self.cluster.run_larder("get", key, "--version-id", marker, exit_status=1)
        self.assertIn("delete marker", failed.stderr)

        # `cp` copies the named version with its headers.
        for _ in range(2):
            self.cluster.run_larder("cp", "--version-id", "null", key, self.bucket + "/copy")
        copy = self.ok(self.s3.get(self.bucket + "/copy"))
        self.assertEqual((copy.body, copy.headers["content-type"]), (b"zero", "text/zero"))

        # `rm` destroys only the named version, and every command then reports it as missing.
        self.cluster.run_larder("rm", "--version-id", one, key)
        self.assertEqual([version for version, _ in self.states(key)], [two, marker, "null"])
        for args in (["get", key], ["stat", key], ["rm", key], ["undo", key],
                     ["cp", key, self.bucket + "/x"]):
            failed = self.cluster.run_larder(*args, "--version-id", one, exit_status=1)
            self.assertIn("no such version", failed.stderr, args)

    def test_usage_errors(self):
        key = self.bucket + "/a"
        self.write(key, b"kept")
        # A version ID is "null", or a generation number followed by a letter, such as 12v.
        for version in ("", "12", "latest", "1v&unlink"):
            failed = self.cluster.run_larder("rm", key, "--version-id", version, exit_status=2)
            self.assertIn("not a version ID", failed.stderr)
        # --version-id needs a single key, and neither unlink nor mv has the option.
        for args in (["rm", "-r", self.bucket], ["rm", key, key], ["get", "-r", self.bucket, "x"],
                     ["unlink", key], ["mv", key, key + "2"], ["cp", "-r", self.bucket, "/other/"]):
            failed = self.cluster.run_larder(*args, "--version-id", "null", exit_status=2)
            self.assertIn("version-id", failed.stderr)
        self.assertIn("no earlier version", self.cluster.run_larder("undo", key, exit_status=1).stderr)
        self.assertEqual(self.content(key), b"kept")

    def test_undo(self):
        self.set_versioning()
        key = self.bucket + "/a"
        # These keys begin with the key, and must not be taken for its versions.
        for neighbour in ("\x01", "b"):
            self.write(key + neighbour, b"other")
        one = self.write(key, b"one")
        two = self.write(key, b"two")

        # The first undo reverses the deletes.
        self.remove(key)
        self.remove(key)
        finished = self.cluster.run_larder("undo", "s3:/" + key)
        self.assertEqual(finished.stdout, f"{key}: version {two} is current\n")
        self.assertEqual(self.content(key), b"two")

        # The second undo copies the previous version.
        self.assertIn(f"version {one} was copied", self.cluster.run_larder("undo", key).stdout)
        self.assertEqual(self.content(key), b"one")

        # A named version can be restored too, and no version is lost.
        self.remove(key)
        self.cluster.run_larder("undo", key, "--version-id", two)
        self.assertEqual(self.content(key), b"two")
        self.assertLessEqual({(one, "old"), (two, "old")}, set(self.states(key)))

    def test_undo_does_not_destroy_the_null_version(self):
        self.set_versioning()
        key = self.bucket + "/a"
        self.write(key, b"one")

        # While versioning is suspended, a delete can still be undone.
        self.set_versioning("Suspended")
        self.assertEqual(self.remove(key), "null")
        self.cluster.run_larder("undo", key)
        self.assertEqual(self.content(key), b"one")

        # An overwrite cannot, because the copy would replace the null version.
        self.write(key, b"only copy")
        self.assertIn("versioning is suspended", self.cluster.run_larder("undo", key, exit_status=1).stderr)
        self.assertEqual(self.content(key), b"only copy")

        # With versioning enabled again, the undo keeps the null version.
        self.set_versioning()
        self.cluster.run_larder("undo", key)
        self.assertEqual(self.content(key), b"one")
        self.assertEqual(self.cluster.run_larder("get", key, "--version-id", "null").stdout, "only copy")

    def test_stat_skips_the_legal_hold_without_object_lock(self):
        key, paths = self.bucket + "/a", []
        self.write(key, b"one", {"x-amz-tagging": "team=a"})

        with HttpRelay(self.cluster.master.address, lambda request: paths.append(request.path)) as relay:
            shown = self.cluster.run_larder("stat", "-m", relay.address, key).stdout
        self.assertIn("\ntag:        team=a\n", shown)
        # The response about the retention shows that the bucket has no object lock, so no request for the
        # legal hold follows.
        self.assertEqual([path.partition("?")[2] for path in paths if f"/admin/buckets{key}?" in path],
                         ["retention", "tagging"])

    def undo_with_rival(self, key):
        """Runs `larder undo` through a relay that stores an object just before the first change."""
        def write_rival(request):
            if request.method in ("PUT", "DELETE"):
                self.write(key, b"rival")

        with HttpRelay(self.cluster.master.address, before=write_rival) as relay:
            errors = self.cluster.run_larder("undo", "-m", relay.address, key, exit_status=1).stderr
        self.assertIn("another client has changed", errors)
        self.assertEqual(self.content(key), b"rival")

    def test_undo_keeps_a_concurrent_write(self):
        self.set_versioning()
        overwritten, deleted, null = (self.bucket + "/" + name for name in "abc")
        for key in (overwritten, overwritten, deleted, null):
            self.write(key, os.urandom(8))
        self.remove(deleted)

        self.undo_with_rival(overwritten)
        self.undo_with_rival(deleted)

        self.set_versioning("Suspended")
        self.remove(null)
        self.undo_with_rival(null)

    def stderr_on_terminal(self, *args):
        """Runs a command whose standard error is a terminal, and returns what that shows."""
        ours, theirs = pty.openpty()
        with open(ours, "rb", 0) as screen, open(theirs, "wb", 0) as terminal:
            self.cluster.run_larder(*args, stderr=terminal)
            terminal.write(b"<end>")
            shown = b""
            while not shown.endswith(b"<end>"):
                shown += screen.read(4096)
        return shown.decode()

    def test_deletes_say_that_versions_stay(self):
        for name in "abcd":
            self.write(f"{self.bucket}/{name}", b"data")
        self.assertNotIn("take up space", self.stderr_on_terminal("rm", self.bucket + "/d"))

        self.set_versioning()
        for args in (["rm", self.bucket + "/a"],
                     ["mv", self.bucket + "/b", self.bucket + "/e"],
                     ["rm", "-r", self.bucket]):
            self.assertIn("still take up space", self.stderr_on_terminal(*args))

    def test_a_refusal_names_the_lock(self):
        self.bucket += "-locked"
        self.ok(self.s3.put(self.bucket, None, {"x-amz-bucket-object-lock-enabled": "true"}))
        key = self.bucket + "/a"
        version = self.write(key, b"")
        self.put_document(key, "<LegalHold><Status>ON</Status></LegalHold>", legal_hold="")
        failed = self.cluster.run_larder("rm", key, "--version-id", version, exit_status=1)
        self.assertIn("legal hold", failed.stderr)
        self.cluster.run_larder("rm", key)
        self.cluster.run_larder("undo", key)
        self.assertEqual(self.states(key), [(version, "current")])
        finished = self.cluster.run_larder("bucket", self.bucket)
        self.assertIn("Object lock:\n  ObjectLockEnabled: Enabled\n", finished.stdout)

    def test_stat_shows_the_tags_and_lock_of_each_version(self):
        self.bucket += "-locked"
        self.ok(self.s3.put(self.bucket, None, {"x-amz-bucket-object-lock-enabled": "true"}))
        key, until = self.bucket + "/a", "2099-01-01T00:00:00"
        old = self.write(key, b"one", {"x-amz-tagging": "team=a%20b&empty="})
        self.put_document(key, "<LegalHold><Status>ON</Status></LegalHold>", legal_hold="")
        lock = f"<Retention><Mode>GOVERNANCE</Mode><RetainUntilDate>{until}Z</RetainUntilDate></Retention>"
        self.put_document(key, lock, retention="")

        # The lock and the tags belong to one version, and not to the key.
        lines = (f"\nretention:  GOVERNANCE until {until}.000Z\nlegal hold: ON\n"
                 "tag:        empty=\ntag:        team=a b\ncopies:")
        self.assertIn(lines, self.cluster.run_larder("stat", key).stdout)
        self.write(key, b"two")
        self.assertIn("(current)\ncopies:", self.cluster.run_larder("stat", key).stdout)
        self.assertIn(lines, self.cluster.run_larder("stat", key, "--version-id", old).stdout)

        # The JSON has the same details.
        shown = self.cluster.run_larder("stat", "--json", key, "--version-id", old).json()
        self.assertEqual({(replica["state"], replica["size"]) for replica in shown.pop("replicas")},
                         {("there", 3)})
        self.assertEqual(shown, {
            "key": key, "state": "live", "generation": int(old[:-1]), "md5": hashlib.md5(b"one").hexdigest(),
            "version": old, "marker": False, "retention": {"mode": "GOVERNANCE", "until": until + ".000Z"},
            "legal_hold": "ON", "tags": {"empty": "", "team": "a b"}})

        # Control characters and an "=" in a tag's name are escaped.
        self.write(key, b"three", {"x-amz-tagging": "a=b%3Dc&a%3Db=c&z=%C2%85%C2%9B%E2%80%AE"})
        self.assertIn("tag:        a=b=c\ntag:        a%3Db=c\ntag:        z=%C2%85%C2%9B%E2%80%AE\n",
                      self.cluster.run_larder("stat", key).stdout)

        # `stat` mentions a delete marker only if one hides the key.
        self.remove(key)
        self.assertIn("a delete marker hides", self.cluster.run_larder("stat", key, exit_status=1).stderr)
        failed = self.cluster.run_larder("stat", key + "-absent", exit_status=1)
        self.assertNotIn("delete marker", failed.stderr)

    def test_bucket_settings(self):
        finished = self.cluster.run_larder("bucket", self.bucket[1:])
        self.assertIn("Versioning: not configured\n", finished.stdout)
        self.set_versioning()
        tags = "<Tagging><TagSet><Tag><Key>team</Key><Value>a b</Value></Tag></TagSet></Tagging>"
        self.put_document(self.bucket, tags, tagging="")

        # `stat` prints no lock or tags for an object that has none, even if its bucket has tags.
        for key in (self.bucket + "/", self.bucket + "/plain", self.bucket + "-No_Bucket/a"):
            self.expect(self.cluster.put(key, "x"), 201)
            finished = self.cluster.run_larder("stat", key)
            self.assertRegex(finished.stdout, r"md5: +\w+\n(version:.*\n)?copies:")

        # `bucket` shows the settings as an outline, or as the original documents in JSON.
        shown = self.cluster.run_larder("bucket", "s3:/" + self.bucket).stdout
        self.assertIn("ACL:\n  private\n", shown)
        self.assertIn("Versioning:\n  Status: Enabled\n", shown)
        self.assertIn("Tags:\n  TagSet\n    Tag\n      Key: team\n      Value: a b\n", shown)
        settings = self.cluster.run_larder("bucket", "--json", self.bucket + "/").json()["settings"]
        self.assertEqual(settings["tagging"].encode(), self.ok(self.s3.get(self.bucket, tagging="")).body)
        self.assertIsNone(settings["cors"])

        failed = self.cluster.run_larder("bucket", "missing", exit_status=1)
        self.assertIn("bucket does not exist", failed.stderr)
        failed = self.cluster.run_larder("bucket", self.bucket + "/key", exit_status=2)
        self.assertIn("not the name of a bucket", failed.stderr)

    def test_console(self):
        self.set_versioning()
        key = f"{self.bucket}/folder/{MARKUP}"
        one = self.write(key, b"one")
        two = self.write(key, b"two")
        self.put_document(self.bucket, CORS_WITH_MARKUP, cors="")
        console = self.enterContext(Console(self.cluster))
        user = User(console)

        # The console warns that a delete frees no space, and offers each version for download.
        self.assertIn("no space is freed", text_of(user.get("/delete?key=" + quote(key))))
        page, = console.links(f"/keys?prefix={self.bucket}/folder/", "/object")
        # The object's own link comes first, and then the link of each version.
        self.assertEqual([user.get(link).body for link in console.links(page, "/download")],
                         [b"two", b"two", b"one"])

        # A restore is refused with a wrong token, an invalid version or an outdated page.
        # `token` protects the form against CSRF, and `newest` is the newest version that the page showed.
        page = page.replace("/object", "/versions", 1)
        self.assertEqual(user.post("/restore", key=key, version=one, token="0" * 64).status, 403)
        self.assertEqual(user.post("/restore", key=key, version="one").status, 400)
        marker = self.remove(key)
        self.assertEqual(user.post("/restore", key=key, version=one, newest=two).status, 409)
        self.assertEqual(self.states(self.bucket)[0], (marker, "deleted"))

        # Markup in keys and settings is escaped.
        deleted, = console.links(f"/deleted?prefix={self.bucket}/", "/deleted")
        for path, text in ((page, MARKUP), (deleted, MARKUP), (f"/bucket?prefix={self.bucket}/", "ID: <b>x")):
            body = user.get(path).body.decode()
            self.assertNotIn(text, body)
            self.assertIn(text, unescape(body))

        # A restore from a current page succeeds.
        self.assertEqual(user.post("/restore", key=key, version=one, newest=marker).status, 303)
        self.assertEqual(self.content(key), b"one")

    def test_console_pages_through_a_long_history(self):
        self.set_versioning()
        written = [self.write(self.bucket + "/a", b"x") for _ in range(VERSIONS_PER_PAGE + 1)]
        console = self.enterContext(Console(self.cluster))
        first = f"/versions?key={self.bucket}/a"
        second, = console.links(first, "/versions")
        links = console.links(first, "/download") + console.links(second, "/download")
        self.assertEqual([link.rpartition("=")[2] for link in links], written[::-1])


class PermissionTest(VersionCommandTest):
    def test_a_reader_sees_versions_but_not_the_policy(self):
        accounts = file_with("root secret admin\nreader secret read\nother secret read /other/\n"
                             "cdn secret download\n")
        self.cluster = self.start_s3_store("--credentials", accounts, account=("root", "secret"), volumes=1)
        root, reader, other, cdn = (["--credentials", file_with(name + " secret\n")]
                                    for name in ("root", "reader", "other", "cdn"))
        self.set_versioning()
        key = self.bucket + "/a"
        one = self.write(key, b"one")
        self.write(key, b"two")
        statement = {"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject",
                     "Resource": f"arn:aws:s3:::{self.bucket[1:]}/public/*"}
        self.put_document(self.bucket, policy(statement), policy="")

        # Only the administrator sees the policy, and an access key for another bucket sees nothing.
        self.assertIn("/public/*", self.cluster.run_larder(*root, "bucket", self.bucket).stdout)
        self.assertIn("Policy: this access key may not read it\n",
                      self.cluster.run_larder(*reader, "bucket", self.bucket).stdout)
        finished = self.cluster.run_larder(*reader, "bucket", "-j", self.bucket)
        self.assertNotIn("policy", finished.json()["settings"])
        self.cluster.run_larder(*other, "bucket", self.bucket, exit_status=1)

        # A reader can download an old version, but can neither run `stat` nor restore it.
        self.assertEqual(self.cluster.run_larder(*reader, "get", key, "--version-id", one).stdout, "one")
        for account in (reader, cdn):
            failed = self.cluster.run_larder(*account, "stat", key, "--version-id", one, exit_status=1)
            self.assertIn("admin permission", failed.stderr)
            self.assertNotIn("/admin/", failed.stderr)
        self.assertIn("403", self.cluster.run_larder(*reader, "undo", key, exit_status=1).stderr)
        self.cluster.run_larder(*root, "undo", key)
        self.assertEqual(self.content(key), b"one")

        # The administrative route needs credentials, and `stat` says if a policy hides the tags.
        self.expect(fetch("GET", f"{self.cluster.url}/admin/buckets{key}?tagging"), 403)
        statement.update(Effect="Deny", Action="s3:GetObjectTagging", Resource=f"arn:aws:s3:::{key[1:]}")
        self.put_document(self.bucket, policy(statement), policy="")
        finished = self.cluster.run_larder(*root, "stat", key)
        self.assertRegex(finished.stdout, "tags, lock: not known: .*policy")
        self.assertIn("policy", self.cluster.run_larder(*root, "stat", "-j", key).json()["not_known"])


class ShardTest(VersionCommandTest, ShardsTest):
    def test_keys_of_both_shards(self):
        self.cluster = self.new_store(Shards, **with_endpoint(volumes=1))
        self.cluster.join([])
        self.use_new_bucket(self.cluster.master)
        self.set_versioning()

        for shard in self.cluster.shards:
            key = self.cluster.key_of(shard, self.bucket + "/key")
            one = self.write(key, b"one", {"x-amz-tagging": "n=1"})
            self.write(key, b"two")
            self.assertEqual(self.cluster.run_larder("get", key, "--version-id", one).stdout, "one")
            self.assertRegex(self.cluster.run_larder("stat", key, "--version-id", one).stdout,
                             r"tag: +n=1\n.*\n.*there, 3 bytes")
            self.cluster.run_larder("undo", key)
            self.cluster.run_larder("rm", key)
            self.cluster.run_larder("undo", key)
            self.assertEqual(self.content(key), b"one")
            finished = self.cluster.run_larder("bucket", "-m", shard.url, self.bucket)
            self.assertIn("Status: Enabled", finished.stdout)
