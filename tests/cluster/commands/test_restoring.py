"""`larder undo` restores folders and unlinked keys, and `larder rm` destroys versions.

`larder unlink` hides an object without deleting it, and PUT /KEY?from=KEY&unlinked brings it back. `self.s3`
is an S3 client, and `self.bucket` is the path of a new bucket, such as /bucket-001. assert_object() checks an object's
content and headers.
"""
import base64
import datetime
import hashlib
import os
import pty
import subprocess
import time

from access import file_with
from harness import BIN, SLOW, Cluster, fetch, md5
from http11 import quote
from rebuilds import RebuildTest, tagging
from s3 import S3Test, with_endpoint
from shards import Shards, ShardsTest
from waiting import wait_for

# In the index, \x01 separates a key from its version, so the first three names are easy to confuse.
NAMES = ["a", "a\x01", "a\x01g", "sub/<b> '\"%41+ü\\udc80"]


class FolderTest(S3Test):
    def put_document(self, path, text, **query):
        digest = base64.b64encode(hashlib.md5(text.encode()).digest()).decode()
        self.ok(self.s3.put(path, text.encode(), {"Content-MD5": digest}, **query))

    def set_versioning(self, status="Enabled"):
        document = f"<VersioningConfiguration><Status>{status}</Status></VersioningConfiguration>"
        self.put_document(self.bucket, document, versioning="")

    def write(self, name, body, headers=None):
        return self.ok(self.s3.put(f"{self.bucket}/{name}", body, headers)).headers.get("x-amz-version-id")

    def versions(self, prefix=""):
        listing = self.cluster.run_larder("ls", "--versions", "--json", f"{self.bucket}/{prefix}")
        return listing.json()["versions"]

    def moment(self):
        """Waits for and returns a time after all versions so far, and before all later ones. The time has an
        offset from UTC, which --at must respect."""
        ms = max(version["time"] for version in self.versions()) + 1
        wait_for("the clock passes the moment", lambda: time.time() * 1000 > ms + 1, every=0.002)
        zone = datetime.timezone(datetime.timedelta(hours=-3))
        return datetime.datetime.fromtimestamp(ms / 1000, zone).isoformat(" ", "milliseconds")

    def on_terminal(self, *args, answer=b"", at_prompt=None, status=0):
        """Runs a command on a terminal, and returns the screen. At the command's question, it calls
        at_prompt(), and then types `answer`."""
        ours, theirs = pty.openpty()
        self.addCleanup(os.close, ours)
        self.addCleanup(os.close, theirs)

        def read_until(end, screen=b""):
            while end not in screen:
                screen += os.read(ours, 4096)
            return screen
        with subprocess.Popen([BIN + "/larder", "-m", self.cluster.url, *args], stdin=theirs,
                              stderr=theirs) as process:
            prompt = read_until(b"[y/N]") if answer else b""
            if at_prompt:
                at_prompt()
            os.write(ours, answer)
            self.assertEqual(process.wait(60 * SLOW), status)
        os.write(theirs, b"<end>")
        return read_until(b"<end>", prompt).decode()


class SharedStoreTest(FolderTest):
    SHARED = True

    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(**with_endpoint(volumes=1))

    def test_deleted_objects_come_back(self):
        self.write("d/hidden", b"hidden")
        self.cluster.run_larder("unlink", self.bucket + "/d/hidden")
        self.set_versioning()
        for name in ["d/" + name for name in NAMES] + ["d2/a"]:
            self.write(name, b"old")
            self.write(name, name.encode())
        self.cluster.run_larder("rm", "-r", self.bucket + "/d", self.bucket + "/d2")
        self.write("d/live", b"old")
        self.write("d/live", b"new")

        # A dry run names the deleted and unlinked keys, and changes nothing.
        before = self.versions()
        dry_run = self.cluster.run_larder("undo", "-rn", "--raw", self.bucket + "/d")
        self.assertCountEqual(dry_run.output.splitlines(),
                              [f"{self.bucket}/d/{name}" for name in NAMES + ["hidden"]])
        self.assertEqual(self.versions(), before)

        # The first run restores the four NAMES and "hidden". A second run finds nothing left to restore.
        self.assertIn("5 restored", self.on_terminal("undo", "-r", "s3:/" + self.bucket + "/d"))
        after = self.versions()
        finished = self.cluster.run_larder("undo", "-r", self.bucket + "/d/")
        self.assertIn("Nothing had to be restored", finished.stderr)
        self.assertEqual(self.versions(), after)

        # Live objects and the neighbouring folder are unaffected.
        for name in NAMES:
            self.assert_object(f"{self.bucket}/d/{name}", b"d/" + name.encode())
        self.assert_object(self.bucket + "/d/live", b"new")
        self.assert_object(self.bucket + "/d/hidden", b"hidden")
        self.expect(self.s3.get(self.bucket + "/d2/a"), 404)

        refusal = self.cluster.run_larder("undo", "-r", self.bucket + "/typo", exit_status=1)
        self.assertIn("no key begins", refusal.stderr)

    def test_a_point_in_time(self):
        self.set_versioning()
        names = ["deleted", "overwritten", "both", "retyped", "unchanged"]
        for name in names + ["gone"]:
            self.write(name, b"then", {"Content-Type": "text/then"})
        self.cluster.run_larder("rm", self.bucket + "/gone")
        then = self.moment()

        for name in ("overwritten", "both", "new"):
            self.write(name, b"late", {"Content-Type": "text/then"})
        self.write("retyped", b"then", {"Content-Type": "text/late"})
        self.cluster.run_larder("rm", self.bucket + "/deleted", self.bucket + "/both")
        objects = {row["version"] + row["key"] for row in self.versions() if not row["marker"]}

        # A single key returns to its state at that time, unless it did not exist yet.
        finished = self.cluster.run_larder("undo", self.bucket + "/both", "--at", then)
        self.assertIn("was copied", finished.stdout)
        finished = self.cluster.run_larder("undo", self.bucket + "/both", "--at", then)
        self.assertIn("already as it was", finished.stdout)
        refusal = self.cluster.run_larder("undo", self.bucket + "/new", "--at", then, exit_status=1)
        self.assertIn("no version from that time", refusal.stderr)

        # A folder does too. The newer object is kept, no version is destroyed, and repeating it adds no copy.
        for _ in range(3):
            finished = self.cluster.run_larder("undo", "-r", self.bucket, "--at", then)
            self.assertIn("Kept 1 object without", finished.stderr)
            for name in names:
                self.assert_object(f"{self.bucket}/{name}", b"then", {"content-type": "text/then"})
            self.assert_object(self.bucket + "/new", b"late")
            self.expect(self.s3.get(self.bucket + "/gone"), 404)
            now = {row["version"] + row["key"] for row in self.versions() if not row["marker"]}
            # The three new versions are the copies for "overwritten", "both" and "retyped".
            self.assertEqual((len(now), objects - now), (len(objects) + 3, set()))
            self.cluster.run_larder("rm", self.bucket + "/overwritten")  # The next round must undo this.

    def test_a_refused_key_does_not_stop_the_others(self):
        self.set_versioning()
        for name in "ab":
            self.write(name, b"then")
        then = self.moment()
        self.cluster.run_larder("rm", self.bucket + "/b")
        self.set_versioning("Suspended")
        # This is the null version, which restoring "a" would destroy while versioning is suspended.
        self.write("a", b"only copy")
        refusal = self.cluster.run_larder("undo", "-r", self.bucket, "--at", then, exit_status=1)
        self.assertRegex(refusal.stderr, "/a: versioning is suspended.*\n1 restored .*1 failed")
        self.assert_object(self.bucket + "/a", b"only copy")
        self.assert_object(self.bucket + "/b", b"then")

    def test_without_versioning(self):
        for name in "ab":
            self.write(name, b"data")
        self.cluster.run_larder("rm", self.bucket + "/a")
        for args in (["-r", self.bucket], ["-r", self.bucket, "--at", "1h"], [self.bucket + "/a"]):
            refusal = self.cluster.run_larder("undo", *args, exit_status=1)
            self.assertIn(f"'larder bucket {self.bucket[1:]} --versioning on'", refusal.stderr)

    def test_unlinked_keys_with_any_name(self):
        keys = [b"/no bucket/" + name
                for name in (b"\xff\xfe", b'%41 "+&\\udc80', "\u00fc\U0001f600".encode())]
        for key in keys:
            self.expect(self.cluster.put(key, key), 201)

        self.cluster.run_larder("unlink", "-r", "no bucket")
        self.assertIn("would be brought back", self.cluster.run_larder("undo", "-n", quote(keys[0])).stdout)
        self.assertIn("the unlinked object is back", self.cluster.run_larder("undo", quote(keys[0])).stdout)
        refusal = self.cluster.run_larder("undo", quote(keys[0]), exit_status=1)
        self.assertIn("no earlier version", refusal.stderr)
        self.cluster.run_larder("undo", "-r", "no bucket")
        self.assertEqual([self.cluster.get(key).body for key in keys], keys)

    def test_the_request_for_an_unlinked_key(self):
        key, other = self.bucket + "/a", self.bucket + "/b"
        self.write("a", b"data")
        self.expect(fetch("PUT", f"{self.cluster.url}{key}?from={key}&unlinked", b""), 404)  # It is live.
        self.cluster.run_larder("unlink", key)

        # The object can only return to its own key, and a copy without &unlinked does not see it.
        self.expect(fetch("PUT", f"{self.cluster.url}{other}?from={key}&unlinked", b""), 400)
        self.expect(fetch("PUT", f"{self.cluster.url}{key}?unlinked", b"new"), 400)
        self.expect(fetch("PUT", f"{self.cluster.url}{key}?from={key}", b""), 404)

    def test_usage_errors(self):
        for args, cause in ((["undo", "-r", "/"], "--all"), (["undo", "a", "--at", "2026"], "not a time"),
                            (["undo", "a", "--at", "9999-01-01"], "future"),
                            (["undo", "a", "--at", "1h", "--version-id", "null"], "only one"),
                            (["undo", "-r", "a", "--version-id", "null"], "single key"),
                            (["rm", "-ry", "--versions", ""], "--all"),
                            (["rm", "a", "--versions", "--old-versions"], "only one"),
                            (["unlink", "a", "--versions"], "--versions")):
            self.assertIn(cause, self.cluster.run_larder(*args, exit_status=2).stderr)
        for command in ("rm", "undo"):
            self.assertRegex(self.cluster.run_larder(command, "--version").stdout, r"^larder\b.* \d")

    def test_destroying_needs_a_confirmation(self):
        self.write("a", b"null")
        self.set_versioning()
        for name in ("a", "a", "a\x01", "ab"):
            self.write(name, b"four")
        self.cluster.run_larder("rm", self.bucket + "/a")

        # Nothing is destroyed without a terminal, in a dry run, or without a yes.
        before = self.versions()
        args = ["rm", "--versions", self.bucket + "/a"]
        refusal = self.cluster.run_larder(*args, exit_status=2)
        self.assertRegex(refusal.stderr, r"3 versions \(12B\) and 1 delete marker .*\n.*--yes")
        self.assertIn(f"null {self.bucket}/a\n", self.cluster.run_larder(*args, "--dry-run").stdout)
        self.assertIn("nothing was destroyed", self.on_terminal(*args, answer=b"\n", status=1))
        self.assertEqual(self.versions(), before)

        # A yes destroys only what the question counted, and not a version that was written meanwhile.
        def write_later():
            self.moment()
            self.write("a", b"not counted")
        self.assertIn("4 destroyed (12B)", self.on_terminal(*args, answer=b"Yes\n", at_prompt=write_later))
        # What remains is "a\x01", "ab" and the later version of "a".
        self.assertEqual(sorted(row["size"] for row in self.versions()), [4, 4, 11])

        refusal = self.cluster.run_larder("rm", "-y", "--versions", self.bucket, exit_status=1)
        self.assertIn("needs -r", refusal.stderr)

    def test_destroying_a_folder(self):
        self.set_versioning()
        for name in 2 * (["d/" + name for name in NAMES] + ["d/gone", "d2"]):
            self.write(name, b"old")
        self.write("d/a", b"current")
        self.cluster.run_larder("rm", self.bucket + "/d/gone")

        self.cluster.run_larder("rm", "-r", "--old-versions", "--yes", self.bucket + "/d")
        self.assertEqual([(row["latest"], row["marker"]) for row in self.versions("d/")],
                         [(True, False)] * len(NAMES))
        self.assert_object(self.bucket + "/d/a", b"current")
        finished = self.cluster.run_larder("rm", "-r", "--old-versions", self.bucket + "/d")
        self.assertIn("no old versions", finished.stderr)

        self.cluster.run_larder("rm", "-r", "--versions", "--yes", self.bucket + "/d")
        self.assertEqual([row["key"] for row in self.versions()], [self.bucket + "/d2"] * 2)

    def test_an_object_that_was_current_at_the_prompt_is_kept(self):
        self.set_versioning()
        for name in "aabbcc":
            self.write(name, name.encode())

        def delete_a_and_replace_b():
            self.moment()
            self.cluster.run_larder("rm", self.bucket + "/a")
            self.write("b", b"late")
        screen = self.on_terminal("rm", "-r", "--old-versions", self.bucket, answer=b"y\n",
                                  at_prompt=delete_a_and_replace_b)

        self.assertIn("3 destroyed", screen)
        # What remains is a's marker and last version, b's last two versions, and c's current version.
        self.assertEqual([row["size"] for row in self.versions()], [0, 1, 4, 1, 1])

    def test_locked_versions_are_reported_and_stay_hidden(self):
        self.bucket += "-locked"
        self.ok(self.s3.put(self.bucket, None, {"x-amz-bucket-object-lock-enabled": "true"}))
        for name in "abcdefghijkl":
            version = self.write(name, b"held")
            self.put_document(f"{self.bucket}/{name}", "<LegalHold><Status>ON</Status></LegalHold>",
                              legal_hold="")
            self.write(name, b"free")

        self.cluster.run_larder("rm", "-r", self.bucket)
        # Twelve refusals must not make the command give up. Each held version keeps its delete marker.
        errors = self.cluster.run_larder("rm", "-ry", "--jobs", "1", "--versions", self.bucket,
                                         exit_status=1).stderr
        self.assertRegex(errors, f"version {version} of {self.bucket}/l: .*legal hold")
        self.assertIn("12 destroyed (48B), 12 failed", errors)
        self.assertEqual([row["marker"] for row in self.versions()], [True, False] * 12)

    def test_a_history_of_several_pages(self):
        self.set_versioning()
        self.write("a", b"first")
        then = self.moment()
        # The delete markers fill more than a page of 1,000 versions.
        for _ in range(1001):
            self.expect(self.s3.delete(self.bucket + "/a"), 204)
        self.write("b", b"")
        self.cluster.run_larder("rm", self.bucket + "/b")

        finished = self.cluster.run_larder("undo", "-rn", self.bucket)
        self.assertEqual((finished.stdout, finished.stderr), (f"{self.bucket}/a\n{self.bucket}/b\n", ""))
        finished = self.cluster.run_larder("undo", "-rn", self.bucket, "--at", then)
        self.assertEqual((finished.stdout, finished.stderr), (f"{self.bucket}/a\n", ""))


class UnlinkedTest(FolderTest, RebuildTest):
    def test_the_object_survives_a_failure_and_a_rebuild(self):
        cluster = self.cluster = self.start_s3_store("--min-replicas", "2", volumes=2, replicas=2)
        self.bucket = self.plain_bucket("/plain")
        bodies = {"small": b"data", "large": os.urandom(2 << 20), "empty": b""}
        for name, body in bodies.items():
            self.write(name, body, {"x-amz-meta-a": "b", "Content-Type": "text/css"})
        self.ok(self.s3.put(self.bucket + "/small", tagging("v"), tagging=""))
        self.cluster.run_larder("unlink", "-r", self.bucket)

        # A restore that fails leaves the object unlinked.
        # With one volume down, the copy cannot get the two replicas that --min-replicas requires.
        cluster.volumes[0].stop()
        key = self.bucket + "/small"
        self.assertGreaterEqual(fetch("PUT", f"{cluster.url}{key}?from={key}&unlinked", b"").status, 502)
        self.expect(self.s3.get(key), 404)

        # A later restore keeps the content, headers and tags, even through a rebuild.
        self.start_volumes(cluster, cluster.volumes[:1])
        cluster.settle()
        self.cluster.run_larder("undo", "-r", self.bucket)
        self.rebuild(cluster)
        cluster.settle()
        for name, body in bodies.items():
            self.assert_object(f"{self.bucket}/{name}", body, {"x-amz-meta-a": "b", "content-type": "text/css"})
        self.assertEqual(self.tags(key), ["v"])


class AccessTest(FolderTest):
    def test_permissions_and_unknown_md5s(self):
        accounts = file_with("root secret admin\nreader secret read\nwriter secret write\n")
        cluster = self.cluster = self.start_s3_store("--credentials", accounts, "--no-md5sum",
                                                     account=("root", "secret"), volumes=1)
        os.environ["LARDER_CREDENTIALS"] = accounts  # The commands use the first access key, root.
        self.addCleanup(os.environ.pop, "LARDER_CREDENTIALS")

        # Restoring an unlinked key needs both the read and the write permission.
        key = self.bucket + "/a"
        cluster.run_larder("put", key, "--no-md5", data=b"then")
        self.cluster.run_larder("unlink", key)
        for name in ("reader", "writer"):
            self.expect(cluster.curl(key, "-X", "PUT", "-d", "", "-u", name + ":secret",
                                     query=f"from={key}&unlinked"), 403)
        self.cluster.run_larder("undo", key)

        # A version without an MD5 is restored only once.
        self.set_versioning()
        cluster.run_larder("put", key + "2", "--no-md5", data=b"then")
        then = self.moment()
        self.write("a2", b"late")
        for _ in range(2):
            self.cluster.run_larder("undo", "-r", self.bucket, "--at", then)
            self.assertEqual([row["md5"] for row in self.versions("a2")], [md5(b"then"), md5(b"late"), ""])

        # A command that is refused again and again gives up after ten failures.
        for number in range(12):
            self.write(str(number), b"data")
        refusal = self.cluster.run_larder("rm", "-ry", "--versions", "--jobs", "1", self.bucket,
                                          "--credentials", file_with("reader secret\n"), exit_status=1)
        self.assertRegex(refusal.stderr, "10 failed.*\n.*gave up")


class ShardTest(FolderTest, ShardsTest):
    def test_keys_of_both_shards(self):
        self.cluster = self.new_store(Shards, **with_endpoint(volumes=1))
        self.cluster.join([])
        self.use_new_bucket(self.cluster.master)
        hidden, deleted = ([self.cluster.key_of(shard, self.bucket + name) for shard in self.cluster.shards]
                           for name in ("/hidden", "/deleted"))
        for key in hidden + deleted:
            self.ok(self.s3.put(key, b"data"))
        self.cluster.run_larder("unlink", *hidden)
        self.set_versioning()
        self.cluster.run_larder("rm", *deleted)

        # One command restores the unlinked and the deleted keys of both shards.
        self.cluster.run_larder("undo", "-r", self.bucket)
        for key in hidden + deleted:
            self.assert_object(key, b"data")
            url = self.cluster.run_larder("share", key).stdout.strip()
            self.assertEqual(fetch("GET", url).body, b"data")

        # One command also destroys all of their versions.
        self.cluster.run_larder("rm", "-ry", "--versions", self.bucket)
        self.assertEqual(self.versions(), [])
