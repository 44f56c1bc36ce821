"""`larder undo` restores folders and unlinked keys, and `larder rm` destroys versions.

`larder unlink` hides an object without deleting it, and PUT /KEY?from=KEY&unlinked brings it back. `self.s3`
is an S3 client, and `self.bucket` is the path of a new bucket, such as /bucket-001.
"""
import base64
import datetime
import hashlib
import os
import pty
import subprocess
import time
from unittest import mock

from access import file_with
from harness import BIN, SLOW, Cluster, fetch, md5
from http11 import quote
from rebuilds import RebuildTest, tagging
from s3 import S3Test, with_endpoint
from shards import Shards, ShardsTest
from waiting import wait_for

# In the index, \x01 separates a key from its version, so the first three names are easy to confuse.
NAMES = ["a", "a\x01", "a\x01g", "sub/<b> '\"%41+ü\\udc80"]
EXISTED_THEN = ["deleted", "overwritten", "both", "retyped", "unchanged"]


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

    def wait_for_new_moment(self):
        """Returns a time after all versions so far, and before all later ones. The time has an offset from
        UTC, which --at must respect."""
        ms = max(version["time"] for version in self.versions()) + 1
        wait_for("the clock passes the moment", lambda: time.time() * 1000 > ms + 1, every=0.002)
        zone = datetime.timezone(datetime.timedelta(hours=-3))
        return datetime.datetime.fromtimestamp(ms / 1000, zone).isoformat(" ", "milliseconds")

    def stored_versions(self):
        """Returns the key and the ID of each version that is not a delete marker."""
        return {(row["key"], row["version"]) for row in self.versions() if not row["marker"]}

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
        self.assertEqual(dry_run.stderr, "")
        self.assertCountEqual(dry_run.stdout.splitlines(),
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

    def test_a_mistyped_folder_is_reported(self):
        self.set_versioning()
        self.write("d/live", b"new")

        refusal = self.cluster.run_larder("undo", "-r", self.bucket + "/typo", exit_status=1)

        self.assertIn("no key begins", refusal.stderr)

    def write_history(self):
        """Returns a time at which the objects in EXISTED_THEN had the content "then". Each object's name
        tells what has happened to it since. "gone" was deleted before that time, and "new" is younger."""
        self.set_versioning()
        for name in [*EXISTED_THEN, "gone"]:
            self.write(name, b"then", {"Content-Type": "text/then"})
        self.cluster.run_larder("rm", self.bucket + "/gone")
        then = self.wait_for_new_moment()

        for name in ("overwritten", "both", "new"):
            self.write(name, b"late", {"Content-Type": "text/then"})
        self.write("retyped", b"then", {"Content-Type": "text/late"})
        self.cluster.run_larder("rm", self.bucket + "/deleted", self.bucket + "/both")
        return then

    def test_a_key_returns_to_a_point_in_time_only_once(self):
        then = self.write_history()

        first = self.cluster.run_larder("undo", self.bucket + "/both", "--at", then)
        second = self.cluster.run_larder("undo", self.bucket + "/both", "--at", then)

        self.assertIn("was copied", first.stdout)
        self.assertIn("already as it was", second.stdout)
        self.assert_object(self.bucket + "/both", b"then", {"content-type": "text/then"})

    def test_a_key_cannot_return_to_a_time_before_it_existed(self):
        then = self.write_history()

        refusal = self.cluster.run_larder("undo", self.bucket + "/new", "--at", then, exit_status=1)

        self.assertIn("no version from that time", refusal.stderr)

    def test_a_folder_returns_to_a_point_in_time(self):
        then = self.write_history()
        before = self.stored_versions()
        restored_by_a_copy = ["overwritten", "both", "retyped"]

        # One key has already been restored singly, and must not get a second copy.
        self.cluster.run_larder("undo", self.bucket + "/both", "--at", then)

        # The newer object is kept, no version is destroyed, and repeating the command adds no copy.
        for _ in range(3):
            finished = self.cluster.run_larder("undo", "-r", self.bucket, "--at", then)

            self.assertIn("Kept 1 object without", finished.stderr)
            for name in EXISTED_THEN:
                self.assert_object(f"{self.bucket}/{name}", b"then", {"content-type": "text/then"})
            self.assert_object(self.bucket + "/new", b"late")
            self.expect(self.s3.get(self.bucket + "/gone"), 404)
            after = self.stored_versions()
            self.assertEqual(before - after, set())
            self.assertEqual(len(after), len(before) + len(restored_by_a_copy))

            self.cluster.run_larder("rm", self.bucket + "/overwritten")  # The next round must undo this.

    def test_a_refused_key_does_not_stop_the_others(self):
        self.set_versioning()
        for name in ("a", "b"):
            self.write(name, b"then")
        then = self.wait_for_new_moment()
        self.cluster.run_larder("rm", self.bucket + "/b")
        self.set_versioning("Suspended")
        # This is the null version, which restoring "a" would destroy while versioning is suspended.
        self.write("a", b"only copy")
        refusal = self.cluster.run_larder("undo", "-r", self.bucket, "--at", then, exit_status=1)
        self.assertRegex(refusal.stderr, "/a: versioning is suspended.*\n1 restored .*1 failed")
        self.assert_object(self.bucket + "/a", b"only copy")
        self.assert_object(self.bucket + "/b", b"then")

    def test_undo_advises_versioning_if_the_bucket_lacks_it(self):
        for name in ("a", "b"):
            self.write(name, b"data")
        self.cluster.run_larder("rm", self.bucket + "/a")
        for args in (["-r", self.bucket], ["-r", self.bucket, "--at", "1h"], [self.bucket + "/a"]):
            refusal = self.cluster.run_larder("undo", *args, exit_status=1)
            self.assertIn(f"'larder bucket {self.bucket[1:]} --versioning on'", refusal.stderr)

    def test_unlinked_keys_come_back_whatever_their_names(self):
        not_utf_8 = b"/no bucket/\xff\xfe"
        with_escapes = b'/no bucket/%41 "+&\\udc80'
        with_emoji = "/no bucket/\u00fc\U0001f600".encode()
        keys = [not_utf_8, with_escapes, with_emoji]
        for key in keys:
            self.expect(self.cluster.put(key, key), 201)
        self.cluster.run_larder("unlink", "-r", "no bucket")

        # A single key comes back, but only once.
        dry_run = self.cluster.run_larder("undo", "-n", quote(not_utf_8))
        self.assertIn("would be brought back", dry_run.stdout)
        finished = self.cluster.run_larder("undo", quote(not_utf_8))
        self.assertIn("the unlinked object is back", finished.stdout)
        refusal = self.cluster.run_larder("undo", quote(not_utf_8), exit_status=1)
        self.assertIn("no earlier version", refusal.stderr)

        # The others come back with their folder.
        self.cluster.run_larder("undo", "-r", "no bucket")
        for key in keys:
            self.assertEqual(self.cluster.get(key).body, key)

    def test_a_live_object_cannot_be_brought_back(self):
        key = self.bucket + "/a"
        self.write("a", b"data")

        self.expect(fetch("PUT", f"{self.cluster.url}{key}?from={key}&unlinked", b""), 404)

    def test_an_unlinked_object_returns_only_to_its_own_key_and_only_on_request(self):
        key = self.bucket + "/a"
        other_key = self.bucket + "/b"
        self.write("a", b"data")
        self.cluster.run_larder("unlink", key)

        self.expect(fetch("PUT", f"{self.cluster.url}{other_key}?from={key}&unlinked", b""), 400)
        self.expect(fetch("PUT", f"{self.cluster.url}{key}?unlinked", b"new"), 400)
        self.expect(fetch("PUT", f"{self.cluster.url}{key}?from={key}", b""), 404)

    def assert_usage_error(self, *args, says):
        refusal = self.cluster.run_larder(*args, exit_status=2)
        self.assertIn(says, refusal.stderr)

    def test_usage_errors_are_explained(self):
        self.assert_usage_error("undo", "-r", "/", says="--all")
        self.assert_usage_error("undo", "a", "--at", "2026", says="not a time")
        self.assert_usage_error("undo", "a", "--at", "9999-01-01", says="future")
        self.assert_usage_error("undo", "a", "--at", "1h", "--version-id", "null", says="only one")
        self.assert_usage_error("undo", "-r", "a", "--version-id", "null", says="single key")
        self.assert_usage_error("rm", "-ry", "--versions", "", says="--all")
        self.assert_usage_error("rm", "a", "--versions", "--old-versions", says="only one")
        self.assert_usage_error("unlink", "a", "--versions", says="--versions")

    def test_version_is_not_taken_for_an_abbreviation(self):
        for command in ("rm", "undo"):
            finished = self.cluster.run_larder(command, "--version")
            self.assertRegex(finished.stdout, r"^larder\b.* \d")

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
            self.wait_for_new_moment()
            self.write("a", b"not counted")
        self.assertIn("4 destroyed (12B)", self.on_terminal(*args, answer=b"Yes\n", at_prompt=write_later))
        # What remains is "a\x01", "ab" and the later version of "a".
        self.assertCountEqual([row["size"] for row in self.versions()],
                              [len("four"), len("four"), len("not counted")])

    def test_destroying_the_versions_of_a_folder_needs_r(self):
        self.set_versioning()
        self.write("a", b"four")

        refusal = self.cluster.run_larder("rm", "-y", "--versions", self.bucket, exit_status=1)
        self.assertIn("needs -r", refusal.stderr)

    def test_the_old_versions_and_then_all_versions_of_a_folder_are_destroyed(self):
        self.set_versioning()
        in_folder = ["d/" + name for name in NAMES]
        for name in [*in_folder, "d/gone", "d2"]:
            self.write(name, b"old")
            self.write(name, b"old")
        self.write("d/a", b"current")
        self.cluster.run_larder("rm", self.bucket + "/d/gone")

        # --old-versions leaves only the current objects, so a second run finds nothing.
        self.cluster.run_larder("rm", "-r", "--old-versions", "--yes", self.bucket + "/d")
        remaining = self.versions("d/")
        self.assertEqual(len(remaining), len(in_folder))
        for row in remaining:
            self.assertTrue(row["latest"], row)
            self.assertFalse(row["marker"], row)
        self.assert_object(self.bucket + "/d/a", b"current")
        finished = self.cluster.run_larder("rm", "-r", "--old-versions", self.bucket + "/d")
        self.assertIn("no old versions", finished.stderr)

        # --versions leaves only the two versions of "d2", which is outside the folder.
        self.cluster.run_larder("rm", "-r", "--versions", "--yes", self.bucket + "/d")
        self.assertEqual([row["key"] for row in self.versions()], [self.bucket + "/d2"] * 2)

    def test_an_object_that_was_current_at_the_prompt_is_kept(self):
        self.set_versioning()
        for name in ("a", "b", "c"):
            self.write(name, name.encode())
            self.write(name, name.encode())

        def delete_a_and_replace_b():
            self.wait_for_new_moment()
            self.cluster.run_larder("rm", self.bucket + "/a")
            self.write("b", b"late")
        screen = self.on_terminal("rm", "-r", "--old-versions", self.bucket, answer=b"y\n",
                                  at_prompt=delete_a_and_replace_b)

        self.assertIn("3 destroyed", screen)
        remaining = [(row["key"].removeprefix(self.bucket), row["size"]) for row in self.versions()]
        self.assertEqual(remaining, [
            ("/a", 0),  # This is the delete marker.
            ("/a", len("a")),
            ("/b", len("late")),
            ("/b", len("b")),
            ("/c", len("c")),
        ])

    def test_locked_versions_are_reported_and_stay_hidden(self):
        self.bucket += "-locked"
        self.ok(self.s3.put(self.bucket, None, {"x-amz-bucket-object-lock-enabled": "true"}))
        held_versions = {}
        for name in "abcdefghijkl":
            held_versions[name] = self.write(name, b"held")
            self.put_document(f"{self.bucket}/{name}", "<LegalHold><Status>ON</Status></LegalHold>",
                              legal_hold="")
            self.write(name, b"free")

        self.cluster.run_larder("rm", "-r", self.bucket)
        # Twelve refusals must not make the command give up. Each held version keeps its delete marker.
        errors = self.cluster.run_larder("rm", "-ry", "--jobs", "1", "--versions", self.bucket,
                                         exit_status=1).stderr
        self.assertRegex(errors, f"version {held_versions['l']} of {self.bucket}/l: .*legal hold")
        self.assertIn("12 destroyed (48B), 12 failed", errors)
        self.assertEqual([row["marker"] for row in self.versions()], [True, False] * 12)

    def test_undo_reads_a_history_of_several_pages(self):
        self.set_versioning()
        self.write("a", b"first")
        then = self.wait_for_new_moment()
        # The delete markers fill more than a page of 1,000 versions.
        for _ in range(1001):
            self.expect(self.s3.delete(self.bucket + "/a"), 204)
        self.write("b", b"")
        self.cluster.run_larder("rm", self.bucket + "/b")

        dry_run = self.cluster.run_larder("undo", "-rn", self.bucket)
        self.assertEqual(dry_run.stdout, f"{self.bucket}/a\n{self.bucket}/b\n")
        self.assertEqual(dry_run.stderr, "")

        # "b" did not exist yet at that time.
        dry_run = self.cluster.run_larder("undo", "-rn", self.bucket, "--at", then)
        self.assertEqual(dry_run.stdout, f"{self.bucket}/a\n")
        self.assertEqual(dry_run.stderr, "")


class UnlinkedTest(FolderTest, RebuildTest):
    def test_the_object_survives_a_failure_and_a_rebuild(self):
        cluster = self.start_s3_store("--min-replicas", "2", volumes=2, replicas=2)
        self.bucket = self.plain_bucket("/plain")
        bodies = {"small": b"data", "large": os.urandom(2 << 20), "empty": b""}
        for name, body in bodies.items():
            self.write(name, body, {"x-amz-meta-a": "b", "Content-Type": "text/css"})
        self.ok(self.s3.put(self.bucket + "/small", tagging("v"), tagging=""))
        cluster.run_larder("unlink", "-r", self.bucket)

        # A restore that fails leaves the object unlinked.
        # With one volume down, the copy cannot get the two replicas that --min-replicas requires.
        cluster.volumes[0].stop()
        key = self.bucket + "/small"
        self.assertGreaterEqual(fetch("PUT", f"{cluster.url}{key}?from={key}&unlinked", b"").status, 502)
        self.expect(self.s3.get(key), 404)

        # A later restore keeps the content, headers and tags, even through a rebuild.
        self.start_volumes(cluster, cluster.volumes[:1])
        cluster.settle()
        cluster.run_larder("undo", "-r", self.bucket)
        self.rebuild(cluster)
        cluster.settle()
        for name, body in bodies.items():
            self.assert_object(f"{self.bucket}/{name}", body,
                               {"x-amz-meta-a": "b", "content-type": "text/css"})
        self.assertEqual(self.tags(key), ["v"])


class AccessTest(FolderTest):
    """The store computes no MD5s. The commands run as root, unless they get other credentials."""

    def setUp(self):
        accounts = file_with("root secret admin\nreader secret read\nwriter secret write\n")
        self.cluster = self.start_s3_store("--credentials", accounts, "--no-md5sum",
                                           account=("root", "secret"), volumes=1)
        # A command uses the first access key of the file.
        self.enterContext(mock.patch.dict(os.environ, LARDER_CREDENTIALS=accounts))

    def test_restoring_an_unlinked_key_needs_both_the_read_and_the_write_permission(self):
        key = self.bucket + "/a"
        self.cluster.run_larder("put", key, "--no-md5", data=b"then")
        self.cluster.run_larder("unlink", key)

        for name in ("reader", "writer"):
            refusal = self.cluster.curl(key, "-X", "PUT", "-d", "", "-u", name + ":secret",
                                        query=f"from={key}&unlinked")
            self.expect(refusal, 403)
        self.cluster.run_larder("undo", key)

    def test_a_version_without_an_md5_is_restored_only_once(self):
        self.set_versioning()
        self.cluster.run_larder("put", self.bucket + "/a2", "--no-md5", data=b"then")
        then = self.wait_for_new_moment()
        self.write("a2", b"late")

        for _ in range(2):
            self.cluster.run_larder("undo", "-r", self.bucket, "--at", then)

            # The restored copy comes first, and the original without an MD5 comes last.
            self.assertEqual([row["md5"] for row in self.versions("a2")], [md5(b"then"), md5(b"late"), ""])

    def test_rm_gives_up_after_ten_refusals(self):
        self.set_versioning()
        for number in range(12):
            self.write(str(number), b"data")

        refusal = self.cluster.run_larder("rm", "-ry", "--versions", "--jobs", "1", self.bucket,
                                          "--credentials", file_with("reader secret\n"), exit_status=1)

        self.assertRegex(refusal.stderr, "10 failed.*\n.*gave up")


class ShardTest(FolderTest, ShardsTest):
    def test_undo_and_rm_cover_the_keys_of_both_shards(self):
        self.cluster = self.new_store(Shards, **with_endpoint(volumes=1))
        self.cluster.join(options=[])  # This starts the second shard.
        self.use_new_bucket(self.cluster.master)
        hidden = [self.cluster.key_of(shard, self.bucket + "/hidden") for shard in self.cluster.shards]
        deleted = [self.cluster.key_of(shard, self.bucket + "/deleted") for shard in self.cluster.shards]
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
