"""The larder command and the console show versions and bucket settings, and bring objects back."""
import base64
import contextlib
import hashlib
import json
import os
import pty
import subprocess
import threading
from html import unescape
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from access import file_with
from console import Console
from console_user import User, text_of
from harness import BIN, SLOW, fetch
from http11 import quote
from s3 import S3Test, with_endpoint
from shards import Shards, ShardsTest

MARKUP = "<b>'\"&.txt"


class VersionCommandTest(S3Test):
    def document(self, path, text, **query):
        digest = base64.b64encode(hashlib.md5(text.encode()).digest()).decode()
        response = self.s3.put(path, text.encode(), {"Content-MD5": digest}, **query)
        self.assertIn(response.status, (200, 204), response)

    def versioning(self, status="Enabled"):
        self.document(self.bucket,
                      f"<VersioningConfiguration><Status>{status}</Status></VersioningConfiguration>",
                      versioning="")

    def write(self, key, body, headers=None):
        return self.ok(self.s3.put(key, body, headers)).headers.get("x-amz-version-id", "null")

    def remove(self, key):
        return self.expect(self.s3.delete(key), 204).headers["x-amz-version-id"]

    def content(self, key):
        return self.ok(self.s3.get(key)).body

    def larder(self, *args, status=0):
        """Returns the standard output, or the errors if the command is expected to fail."""
        done = self.cluster.larder(*args)
        self.assertEqual(done.returncode, status, done)
        return (done.stderr if status else done.stdout).decode()

    def states(self, prefix):
        return [tuple(line.split()[:2]) for line in self.larder("ls", "--versions", prefix).splitlines()]


class CommandTest(VersionCommandTest):
    SHARED = True

    def test_each_command_acts_on_the_named_version(self):
        key = self.bucket + "/a"
        self.write(key, b"zero", {"Content-Type": "text/zero"})
        self.versioning()
        one, marker, two = self.write(key, b"one"), self.remove(key), self.write(key, b"second")

        # `ls` lists all versions, beginning with the newest.
        self.assertEqual(self.states(key),
                         [(two, "current"), (marker, "marker"), (one, "old"), ("null", "old")])
        listed = json.loads(self.larder("ls", "--versions", "--json", "s3:/" + key))["versions"]
        self.assertEqual([(v["key"], v["size"], v["latest"]) for v in listed[:3]],
                         [(key, 6, True), (key, 0, False), (key, 3, False)])
        self.assertIn(hashlib.md5(b"one").hexdigest(), self.larder("ls", "--versions", "-l", key))

        # `get` and `stat` read the named version.
        objects = [(two, "second", "current"), (one, "one", "old"), ("null", "zero", "old")]
        for version, body, state in objects:
            self.assertEqual(self.larder("get", key, "--version-id", version), body)
            shown = self.larder("stat", key, "--version-id", version)
            self.assertIn(f"key:        {key}\n", shown)
            self.assertIn(f"there, {len(body)} bytes", shown)
            self.assertIn(f"{version} ({state})", shown)

        # `du` counts old versions only on request.
        self.assertEqual(self.larder("du", "-b", self.bucket).split(), ["6", "1", "key", self.bucket + "/"])
        self.assertEqual(self.larder("du", "-b", "--versions", self.bucket).split(),
                         ["13", "3", "versions", self.bucket + "/"])

        # A delete marker can be shown, but not downloaded.
        self.assertTrue(json.loads(self.larder("stat", "-j", key, "--version-id", marker))["marker"])
        self.assertIn("(delete marker)", self.larder("stat", key, "--version-id", marker))
        self.assertIn("delete marker", self.larder("get", key, "--version-id", marker, status=1))

        # `cp` copies the named version with its headers.
        for _ in range(2):
            self.larder("cp", "--version-id", "null", key, self.bucket + "/copy")
        copy = self.ok(self.s3.get(self.bucket + "/copy"))
        self.assertEqual((copy.body, copy.headers["content-type"]), (b"zero", "text/zero"))

        # `rm` destroys only the named version, and every command then reports it as missing.
        self.larder("rm", "--version-id", one, key)
        self.assertEqual([version for version, _ in self.states(key)], [two, marker, "null"])
        for args in (["get", key], ["stat", key], ["rm", key], ["undo", key],
                     ["cp", key, self.bucket + "/x"]):
            self.assertIn("no such version", self.larder(*args, "--version-id", one, status=1), args)

    def test_usage_errors(self):
        key = self.bucket + "/a"
        self.write(key, b"kept")
        for version in ("", "12", "latest", "1v&unlink"):
            self.assertIn("not a version ID", self.larder("rm", key, "--version-id", version, status=2))
        for args in (["rm", "-r", self.bucket], ["rm", key, key], ["get", "-r", self.bucket, "x"],
                     ["unlink", key],
                     ["mv", key, key + "2"], ["cp", "-r", self.bucket, "/other/"]):
            self.assertIn("version-id", self.larder(*args, "--version-id", "null", status=2))
        self.assertIn("no earlier version", self.larder("undo", key, status=1))
        self.assertEqual(self.content(key), b"kept")

    def test_undo(self):
        self.versioning()
        key = self.bucket + "/a"
        for neighbour in ("\x01", "b"):
            self.write(key + neighbour, b"other")
        one, two = self.write(key, b"one"), self.write(key, b"two")

        # The first undo reverses the deletes.
        self.remove(key)
        self.remove(key)
        self.assertEqual(self.larder("undo", "s3:/" + key), f"{key}: version {two} is current\n")
        self.assertEqual(self.content(key), b"two")

        # The second undo copies the previous version.
        self.assertIn(f"version {one} was copied", self.larder("undo", key))
        self.assertEqual(self.content(key), b"one")

        # A named version can be restored too, and no version is lost.
        self.remove(key)
        self.larder("undo", key, "--version-id", two)
        self.assertEqual(self.content(key), b"two")
        self.assertLessEqual({(one, "old"), (two, "old")}, set(self.states(key)))

    def test_undo_does_not_destroy_the_null_version(self):
        self.versioning()
        key = self.bucket + "/a"
        self.write(key, b"one")

        # While versioning is suspended, a delete can still be undone.
        self.versioning("Suspended")
        self.assertEqual(self.remove(key), "null")
        self.larder("undo", key)
        self.assertEqual(self.content(key), b"one")

        # An overwrite cannot, because the copy would replace the null version.
        self.write(key, b"only copy")
        self.assertIn("versioning is suspended", self.larder("undo", key, status=1))
        self.assertEqual(self.content(key), b"only copy")

        # With versioning enabled again, the undo keeps the null version.
        self.versioning()
        self.larder("undo", key)
        self.assertEqual(self.content(key), b"one")
        self.assertEqual(self.larder("get", key, "--version-id", "null"), "only copy")

    @contextlib.contextmanager
    def relay(self, before):
        """Yields the address of a relay to the master, which calls `before` with each request."""
        test = self

        class Relay(BaseHTTPRequestHandler):
            def relay(self):
                before(self)
                conditions = {name: value for name, value in self.headers.items() if name.startswith("If-")}
                response = fetch(self.command, test.cluster.url + self.path,
                                 b"" if self.command == "PUT" else None, conditions)
                self.send_response_only(response.status)
                for name, value in {**response.headers, "connection": "close"}.items():
                    self.send_header(name, value)
                self.end_headers()
                self.wfile.write(response.body)

            do_GET = do_HEAD = do_PUT = do_DELETE = relay

        with ThreadingHTTPServer(("127.0.0.1", 0), Relay) as server:
            threading.Thread(target=server.serve_forever, args=(0.01,)).start()
            try:
                yield f"127.0.0.1:{server.server_port}"
            finally:
                server.shutdown()

    def test_stat_skips_the_legal_hold_without_object_lock(self):
        key, paths = self.bucket + "/a", []
        self.write(key, b"one", {"x-amz-tagging": "team=a"})
        with self.relay(lambda request: paths.append(request.path)) as address:
            self.assertIn("\ntag:        team=a\n", self.larder("stat", "-m", address, key))
        self.assertEqual([path.partition("?")[2] for path in paths if f"/admin/buckets{key}?" in path],
                         ["retention", "tagging"])

    def undo_with_rival(self, key):
        """Runs `larder undo` through a relay that stores an object just before the first change."""
        def write_rival(request):
            if request.command in ("PUT", "DELETE"):
                self.write(key, b"rival")

        with self.relay(write_rival) as address:
            errors = self.larder("undo", "-m", address, key, status=1)
        self.assertIn("another client has changed", errors)
        self.assertEqual(self.content(key), b"rival")

    def test_undo_keeps_a_concurrent_write(self):
        self.versioning()
        overwritten, deleted, null = (self.bucket + "/" + name for name in "abc")
        for key in (overwritten, overwritten, deleted, null):
            self.write(key, os.urandom(8))
        self.remove(deleted)
        self.undo_with_rival(overwritten)
        self.undo_with_rival(deleted)
        self.versioning("Suspended")
        self.remove(null)
        self.undo_with_rival(null)

    def on_terminal(self, *args):
        ours, theirs = pty.openpty()
        try:
            subprocess.run([BIN + "/larder", "-m", self.cluster.url, *args], stderr=theirs, check=True,
                           timeout=60 * SLOW)
            os.write(theirs, b"<end>")
            screen = b""
            while not screen.endswith(b"<end>"):
                screen += os.read(ours, 4096)
            return screen
        finally:
            os.close(ours)
            os.close(theirs)

    def test_deletes_say_that_versions_stay(self):
        for name in "abcd":
            self.write(f"{self.bucket}/{name}", b"data")
        self.assertNotIn(b"take up space", self.on_terminal("rm", self.bucket + "/d"))
        self.versioning()
        for args in (["rm", self.bucket + "/a"], ["mv", self.bucket + "/b", self.bucket + "/e"],
                     ["rm", "-r", self.bucket]):
            self.assertIn(b"still take up space", self.on_terminal(*args))

    def test_a_refusal_names_the_lock(self):
        self.bucket += "-locked"
        self.ok(self.s3.put(self.bucket, None, {"x-amz-bucket-object-lock-enabled": "true"}))
        key = self.bucket + "/a"
        version = self.write(key, b"")
        self.document(key, "<LegalHold><Status>ON</Status></LegalHold>", legal_hold="")
        self.assertIn("legal hold", self.larder("rm", key, "--version-id", version, status=1))
        self.larder("rm", key)
        self.larder("undo", key)
        self.assertEqual(self.states(key), [(version, "current")])
        self.assertIn("Object lock:\n  ObjectLockEnabled: Enabled\n", self.larder("bucket", self.bucket))

    def test_stat_shows_the_tags_and_lock_of_each_version(self):
        self.bucket += "-locked"
        self.ok(self.s3.put(self.bucket, None, {"x-amz-bucket-object-lock-enabled": "true"}))
        key, until = self.bucket + "/a", "2099-01-01T00:00:00"
        old = self.write(key, b"one", {"x-amz-tagging": "team=a%20b&empty="})
        self.document(key, "<LegalHold><Status>ON</Status></LegalHold>", legal_hold="")
        self.document(key, f"<Retention><Mode>GOVERNANCE</Mode><RetainUntilDate>{until}Z</RetainUntilDate>"
                           "</Retention>", retention="")

        # The lock and the tags belong to one version, and not to the key.
        lines = (f"\nretention:  GOVERNANCE until {until}.000Z\nlegal hold: ON\n"
                 "tag:        empty=\ntag:        team=a b\ncopies:")
        self.assertIn(lines, self.larder("stat", key))
        self.write(key, b"two")
        self.assertIn("(current)\ncopies:", self.larder("stat", key))
        self.assertIn(lines, self.larder("stat", key, "--version-id", old))

        # The JSON has the same details.
        shown = json.loads(self.larder("stat", "--json", key, "--version-id", old))
        self.assertEqual({(replica["state"], replica["size"]) for replica in shown.pop("replicas")},
                         {("there", 3)})
        self.assertEqual(shown, {
            "key": key, "state": "live", "generation": int(old[:-1]), "md5": hashlib.md5(b"one").hexdigest(),
            "version": old, "marker": False, "retention": {"mode": "GOVERNANCE", "until": until + ".000Z"},
            "legal_hold": "ON", "tags": {"empty": "", "team": "a b"}})

        # Control characters and an "=" in a tag's name are escaped.
        self.write(key, b"three", {"x-amz-tagging": "a=b%3Dc&a%3Db=c&z=%C2%85%C2%9B%E2%80%AE"})
        self.assertIn("tag:        a=b=c\ntag:        a%3Db=c\ntag:        z=%C2%85%C2%9B%E2%80%AE\n",
                      self.larder("stat", key))

        # `stat` mentions a delete marker only if one hides the key.
        self.remove(key)
        self.assertIn("a delete marker hides", self.larder("stat", key, status=1))
        self.assertNotIn("delete marker", self.larder("stat", key + "-absent", status=1))

    def test_bucket_settings(self):
        self.assertIn("Versioning: not configured\n", self.larder("bucket", self.bucket[1:]))
        self.versioning()
        self.document(self.bucket, "<Tagging><TagSet><Tag><Key>team</Key><Value>a b</Value></Tag>"
                              "</TagSet></Tagging>", tagging="")

        # `stat` prints no lock or tags for an object that has none.
        shown = self.larder("bucket", "s3:/" + self.bucket)
        for key in (self.bucket + "/", self.bucket + "/plain", self.bucket + "-No_Bucket/a"):
            self.expect(self.cluster.put(key, "x"), 201)
            self.assertRegex(self.larder("stat", key), r"md5: +\w+\n(version:.*\n)?copies:")

        # `bucket` shows the settings as an outline, or as the original documents in JSON.
        self.assertIn("ACL:\n  private\n", shown)
        self.assertIn("Versioning:\n  Status: Enabled\n", shown)
        self.assertIn("Tags:\n  TagSet\n    Tag\n      Key: team\n      Value: a b\n", shown)
        settings = json.loads(self.larder("bucket", "--json", self.bucket + "/"))["settings"]
        self.assertEqual(settings["tagging"].encode(), self.ok(self.s3.get(self.bucket, tagging="")).body)
        self.assertIsNone(settings["cors"])

        self.assertIn("bucket does not exist", self.larder("bucket", "missing", status=1))
        self.assertIn("not the name of a bucket", self.larder("bucket", self.bucket + "/key", status=2))

    def test_console(self):
        self.versioning()
        key = f"{self.bucket}/folder/{MARKUP}"
        one, two = self.write(key, b"one"), self.write(key, b"two")
        self.document(self.bucket, "<CORSConfiguration><CORSRule><ID>&lt;b>x</ID>"
                              "<AllowedMethod>GET</AllowedMethod>"
                              "<AllowedOrigin>*</AllowedOrigin></CORSRule></CORSConfiguration>", cors="")
        console = self.enterContext(Console(self.cluster))
        user = User(console)

        # The console warns that a delete frees no space, and offers each version for download.
        self.assertIn("no space is freed", text_of(user.get("/delete?key=" + quote(key))))
        page, = console.links(f"/keys?prefix={self.bucket}/folder/", "/object")
        self.assertEqual([user.get(link).body for link in console.links(page, "/download")],
                         [b"two", b"two", b"one"])

        # A restore is refused with a wrong token, an invalid version or an outdated page.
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
        self.versioning()
        written = [self.write(self.bucket + "/a", b"x") for _ in range(201)]
        console = self.enterContext(Console(self.cluster))
        first = f"/versions?key={self.bucket}/a"
        second, = console.links(first, "/versions")
        links = console.links(first, "/download") + console.links(second, "/download")
        self.assertEqual([link.rpartition("=")[2] for link in links], written[::-1])


class PermissionTest(VersionCommandTest):
    def test_a_reader_sees_versions_but_not_the_policy(self):
        accounts = file_with("root secret admin\nreader secret read\nother secret read /other/\n"
                             "cdn secret download\n")
        self.cluster = self.store("--credentials", accounts, account=("root", "secret"), volumes=1)
        root, reader, other, cdn = (["--credentials", file_with(name + " secret\n")]
                                    for name in ("root", "reader", "other", "cdn"))
        self.versioning()
        key = self.bucket + "/a"
        one = self.write(key, b"one")
        self.write(key, b"two")
        statement = {"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject",
                     "Resource": f"arn:aws:s3:::{self.bucket[1:]}/public/*"}
        self.document(self.bucket, json.dumps({"Version": "2012-10-17", "Statement": [statement]}), policy="")

        # Only the administrator sees the policy, and an access key for another bucket sees nothing.
        self.assertIn("/public/*", self.larder(*root, "bucket", self.bucket))
        self.assertIn("Policy: this access key may not read it\n",
                      self.larder(*reader, "bucket", self.bucket))
        self.assertNotIn("policy", json.loads(self.larder(*reader, "bucket", "-j", self.bucket))["settings"])
        self.larder(*other, "bucket", self.bucket, status=1)

        # A reader can download an old version, but can neither run `stat` nor restore it.
        self.assertEqual(self.larder(*reader, "get", key, "--version-id", one), "one")
        for account in (reader, cdn):
            refusal = self.larder(*account, "stat", key, "--version-id", one, status=1)
            self.assertIn("admin permission", refusal)
            self.assertNotIn("/admin/", refusal)
        self.assertIn("403", self.larder(*reader, "undo", key, status=1))
        self.larder(*root, "undo", key)
        self.assertEqual(self.content(key), b"one")

        # The administrative route needs credentials, and `stat` says if a policy hides the tags.
        self.expect(fetch("GET", f"{self.cluster.url}/admin/buckets{key}?tagging"), 403)
        statement.update(Effect="Deny", Action="s3:GetObjectTagging", Resource=f"arn:aws:s3:::{key[1:]}")
        self.document(self.bucket, json.dumps({"Version": "2012-10-17", "Statement": [statement]}), policy="")
        self.assertRegex(self.larder(*root, "stat", key), "tags, lock: not known: .*policy")
        self.assertIn("policy", json.loads(self.larder(*root, "stat", "-j", key))["not_known"])


class ShardTest(VersionCommandTest, ShardsTest):
    def test_keys_of_both_shards(self):
        self.cluster = self.new_store(Shards, **with_endpoint(volumes=1))
        self.cluster.join([])
        self.enter(self.cluster.master)
        self.versioning()

        for shard in self.cluster.shards:
            key = self.cluster.key_of(shard, self.bucket + "/key")
            one = self.write(key, b"one", {"x-amz-tagging": "n=1"})
            self.write(key, b"two")
            self.assertEqual(self.larder("get", key, "--version-id", one), "one")
            self.assertRegex(self.larder("stat", key, "--version-id", one),
                             r"tag: +n=1\n.*\n.*there, 3 bytes")
            self.larder("undo", key)
            self.larder("rm", key)
            self.larder("undo", key)
            self.assertEqual(self.content(key), b"one")
            self.assertIn("Status: Enabled", self.larder("bucket", "-m", shard.url, self.bucket))
