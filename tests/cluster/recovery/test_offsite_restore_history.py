"""`larder offsite restore` brings back versions, times, tags, locks and ACLs, or names what is missing.

Each test fills a store, makes a real copy of it in `target`, and restores that. A bucket that is missing or
empty is *closed* during the restore, and only such a bucket gets its history back. facts() returns what the
backup's own listing says about a store, without the version IDs.
"""
import gzip
import json
import os
import re
import signal
import subprocess
import time
from urllib.parse import unquote

import kinds
from backup_requests import account_of, versions
from harness import BIN
from kinds import GOVERNED, OLD_DATE, OLD_MS, import_claim, succeeded
from locks import versioning
from offsite_drill import (PREFETCH, SETTINGS, VERSIONING, Host, configure, needs_rclone, new_directory,
                           policy, statement)
from s3 import MIB, text
from supervised import Endpoint, ServerTest

PUBLIC = {"x-amz-acl": "public-read"}
ACLS_ON = {"ownershipControls": SETTINGS["empty"]["ownershipControls"]}


def native_of(host):
    return Endpoint(host.server.url, host.s3.account)


def facts_of(entry):
    if entry["marker"]:
        return entry["key"], "marker"

    headers = dict(entry["headers"])
    headers.setdefault("Larder-Modified", str(entry["time"] // 1000 * 1000))
    if "Larder-Joined" in headers:
        etag, _, *runs = headers["Larder-Joined"].split()
        headers["Larder-Joined"] = etag, runs
    if "Larder-Joined" in headers or "Larder-Encrypted" in headers:
        headers.pop("Larder-Checksum", None)
    return entry["key"], entry["md5"], entry["size"], headers


def facts(host):
    return [facts_of(entry) for entry in versions(Endpoint(host.server.url, account_of(host.token())))]


class CopyTest(ServerTest):
    def setUp(self):
        super().setUp()
        self.host = Host(self).start_store()
        self.s3 = self.host.s3
        self.target = new_directory(self)

    def put(self, key, *contents, headers=None):
        for content in contents:
            succeeded(self.s3.put(key, content, headers))

    def make_copy(self):
        self.host.larder("offsite", "setup", self.target, "--nightly")

    def restore(self, host, *args, remote="", **how):
        return host.larder("offsite", "restore", "--from", f"{remote}{self.target}", "--yes",
                           "--without-keys", *args, **how)

    def file_with(self, content):
        return next(path for path in self.target.glob("[a-z]*/*") if path.read_bytes() == content)

    def last_list(self):
        return max((self.target / "@larder/lists").glob("*.gz"))


class History(CopyTest):
    def test_every_kind_of_object_comes_back(self):
        kinds.create_buckets(self.s3)
        for sample in kinds.samples_of([kind for kind in kinds.KINDS if kind.name != "maximum size"]):
            sample.store(self.s3)

        # This bucket has a null version between two others, and a lone delete marker.
        configure(self.s3, "paused", {"versioning": VERSIONING})
        self.put("/paused/x", b"first")
        succeeded(self.s3.delete("/paused/lone"))
        for status, content in ("Suspended", b"null"), ("Enabled", b"last"), ("Suspended", None):
            succeeded(self.s3.put("/paused", versioning(status), versioning=""))
            if content:
                self.put("/paused/x", content)

        # S3 cannot address some of these keys, or cannot create their buckets.
        for key in "/greeting", "//x", "/a b/x", "/.snapshot/x", "/folder/", "/folder/../x", "/folder/a//b":
            self.expect(native_of(self.host).put(key, key.encode(), {"content-type": "text/odd"}), 201)
        self.expect(native_of(self.host).put(b"/folder/\xff\x01", b"not UTF-8"), 201)
        for key in "/unversioned/page", "/page":
            self.expect(native_of(self.host).put(key, b"<p>", {"content-type": "text/html"}), 201)
        self.expect(native_of(self.host).put("/nothing", b"", {"Larder-Empty": "1"}), 201)
        self.make_copy()

        new = Host(self).start_store()
        self.assertRegex(self.restore(new), r"/\.snapshot/: add 1 object .* in a new bucket")
        self.assertEqual(facts(new), facts(self.host))
        self.assertEqual(text(new.s3.get("/paused", versioning=""), "Status"), "Suspended")

        # A repeated restore changes nothing.
        output = self.restore(new)
        self.assertIn("Restored and verified 0 objects", output)
        self.assertNotIn("differs", output)
        self.assertEqual(facts(new), facts(self.host))

    @needs_rclone
    def test_a_killed_restore_exposes_nothing_and_is_finished_by_the_next(self):
        configure(self.s3, "docs", {"versioning": VERSIONING, **ACLS_ON})
        self.put("/docs/x", b"same", b"same", headers=PUBLIC)
        self.put("/docs/x", bytes(8 * MIB), b"same")
        self.make_copy()

        # `rclone copy` fetches the small files, and `rclone cat` later reads the large version.
        new = Host(self).start_store()
        new.before_rclone(" ", f"""case " $* " in
            *"{PREFETCH}"*) touch ~/fetched;;
            *" cat "*) [ -e ~/fetched ] && kill -9 $PPID && exit 1;;
        esac""")
        self.restore(new, remote=":local:", exit_status=-signal.SIGKILL)
        self.expect(new.s3_as(None).get("/docs/x"), 403)
        refusal = self.expect(new.s3_as(new.add_key("app")).get("/docs/x"), 403)
        self.assertIn("run it again", text(refusal, "Message"))

        # The restore could also have been killed just before it set the newest version's ACL.
        restorer = new.s3_as(account_of(new.token("--restore")))
        succeeded(restorer.put("/docs/x", None, {"x-amz-acl": "private"}, acl=""))

        output = self.restore(new)
        self.assertIn("add 1 object and 1 old version", output)
        self.assertEqual(facts(new), facts(self.host))

    @needs_rclone
    def test_an_interrupted_restore_says_why_its_buckets_stay_closed(self):
        configure(self.s3, "docs", {})
        configure(self.s3, "empty", {})
        self.put("/docs/x", b"saved")
        self.make_copy()

        # The signal arrives when rclone fetches the objects, after the buckets have been created.
        new = Host(self).start_store()
        new.before_rclone(PREFETCH, f"{BIN}/larder bucket 2>&1 | grep -q empty && kill -INT $PPID")
        output = self.restore(new, remote=":local:", exit_status=1)
        self.assertIn("/empty/ stays closed to clients, because the restore was interrupted", output)

    def test_an_open_bucket_gets_only_current_objects(self):
        succeeded(self.s3.put("/docs", None, {"x-amz-bucket-object-lock-enabled": "true"}))
        configure(self.s3, "docs", ACLS_ON)
        self.put("/docs/x", b"old")
        self.put("/docs/x", b"saved", headers=import_claim(OLD_MS) | GOVERNED | PUBLIC | kinds.TAGS)
        self.put("/docs/tagged", b"saved")
        succeeded(kinds.set_tags(self.s3, "/docs/tagged", kinds.LARGEST_TAGS))
        self.expect(native_of(self.host).put("/greeting", b"saved"), 201)
        self.make_copy()

        # The Deny keeps the restore from listing all keys, so it meets /greeting only in its upload.
        new = Host(self).start_store()
        configure(new.s3, "docs", {})
        configure(new.s3, "other", {"policy": policy(statement("Deny", "ListBucketVersions", "other"))})
        succeeded(new.s3.put("/docs/new", b"new"))
        self.expect(native_of(new).put("/greeting", b"newer"), 201)

        output = self.restore(new, exit_status=1)
        self.assertIn("does not get back 1 old version, 1 lock and 1 ACL", output)
        self.assertIn("not restored: /docs/tagged: its tags are too long", output)
        self.assertIn("kept, although it differs: /greeting", output)
        self.assertEqual(native_of(new).get("/greeting", relay="").body, b"newer")

        read = succeeded(new.s3.get("/docs/x"))
        self.assertEqual((read.body, read.headers["last-modified"], read.headers["x-amz-tagging-count"]),
                         (b"saved", OLD_DATE, "2"))
        self.expect(new.s3_as(None).get("/docs/x"), 403)

    def test_history_is_given_up_only_on_request_and_is_then_no_success(self):
        configure(self.s3, "docs", {"versioning": VERSIONING})
        self.put("/docs/one/x", b"saved")
        for name in "y", "z":
            self.put("/docs/two/" + name, b"old", b"saved")
        self.make_copy()

        new = Host(self).start_store()
        part = "offsite", "restore", "docs/one/", "--from", self.target, "--yes"
        self.assertRegex(new.larder(*part, exit_status=1), "(?s)leaves out 2 keys.*add --without-history")
        self.expect(new.s3.get("/docs"), 404)
        configure(new.s3, "docs", {"versioning": VERSIONING})
        self.assertRegex(new.larder(*part, exit_status=1), "(?s)leaves out 2 keys.*add --without-history")

        new.larder(*part, "--without-history")
        self.restore(new, "docs/two/z", "--without-settings")
        output = self.restore(new, "docs", exit_status=1)
        self.assertEqual(re.findall("without its old versions: (.*)", output), ["/docs/two/y"])

        output = self.restore(new, "docs/two/y", "--dry-run")
        file = re.search(r"old version not in the store: /docs/two/y \(.*, file (.*)\)", output)[1]
        self.assertEqual((self.target / file).read_bytes(), b"old")

        # The old versions that other objects lack do not concern an everyday undo.
        succeeded(new.s3.delete("/docs/one/x"))
        self.assertIn("Restored and verified 1 object", self.restore(new, "docs"))

    def test_the_same_bytes_with_other_headers_differ(self):
        configure(self.s3, "docs", {})
        saved = {"content-type": "text/plain", "x-amz-meta-a": "1", "x-amz-meta-b": "2"}
        later = {"added": saved | {"cache-control": "no-store"}, "removed": {"content-type": "text/plain"},
                 "reordered": dict(reversed(saved.items())), "type": saved | {"content-type": "text/html"}}
        for name in later:
            self.put("/docs/" + name, b"saved", headers=saved)
        self.make_copy()
        for name, headers in later.items():
            self.put("/docs/" + name, b"saved", headers=headers)

        differing = ["added", "removed", "type"]
        for options in ["--dry-run"], []:
            output = self.restore(self.host, *options)
            self.assertCountEqual(re.findall("(?:in the store|differs): /docs/(.*)", output), differing)

        self.assertIn("Restored and verified 3 objects", self.restore(self.host, "--overwrite"))
        for name in later:
            headers = succeeded(self.s3.head("/docs/" + name)).headers
            self.assertEqual({header: headers.get(header) for header in [*saved, "cache-control"]},
                             saved | {"cache-control": None})

    def test_an_object_that_would_expire_at_once_gets_the_present_time(self):
        configure(self.s3, "docs", {})
        for key in "/docs/tmp/x", "/docs/y":
            self.put(key, b"saved", headers=import_claim(OLD_MS))
        self.make_copy()
        succeeded(self.s3.delete("/docs/tmp/x"))
        succeeded(self.s3.delete("/docs/y"))
        configure(self.s3, "docs", {"lifecycle": SETTINGS["site"]["lifecycle"]})

        self.assertIn("restored with the present time: /docs/tmp/x", self.restore(self.host))
        self.assertNotEqual(succeeded(self.s3.head("/docs/tmp/x")).headers["last-modified"], OLD_DATE)
        self.assertEqual(self.s3.head("/docs/y").headers["last-modified"], OLD_DATE)

    def test_a_closed_pipe_leaves_no_access_key_behind(self):
        configure(self.s3, "docs", {})
        self.make_copy()

        reader, writer = os.pipe()
        os.close(reader)
        with open(writer, "wb") as pipe:
            ended = subprocess.run([BIN + "/larder", "offsite", "restore", "--dry-run"], env=self.host.env,
                                   stdin=subprocess.DEVNULL, stdout=pipe, stderr=subprocess.PIPE, timeout=120)

        self.assertEqual(ended.returncode, 1, ended.stderr)
        self.assertNotIn("restore-", self.host.larder("key", "list"))

    def test_a_dry_run_names_what_differs_and_what_is_newer(self):
        configure(self.s3, "docs", {})
        for name in "same", "deleted", "changed":
            self.put("/docs/" + name, b"saved")
        self.make_copy()
        succeeded(self.s3.delete("/docs/deleted"))
        self.put("/docs/changed", b"newer")
        for key in "/docs/created", "/later/x", "/outside":
            self.expect(native_of(self.host).put(key, b"new"), 201)
        before = facts(self.host)

        output = self.restore(self.host, "--dry-run", "--overwrite")
        self.assertEqual(re.findall("^([a-z ]+): (/.*)", output, re.M), [
            ("newer in the store", "/docs/changed"), ("only in the store", "/docs/created"),
            ("not in the store", "/docs/deleted"), ("only in the store", "/later/x"),
            ("only in the store", "/outside")])
        self.assertEqual(facts(self.host), before)

        # After the next night, a restore of the deleted object names the night that has it.
        time.sleep(1)  # The times of lists have whole seconds.
        self.host.larder("offsite", "run", "--once")
        output = self.restore(self.host, "docs/deleted", exit_status=1)
        self.restore(self.host, "docs/deleted", "--at", re.search(r"that has it, use --at (\S+)", output)[1])
        self.assertEqual(self.s3.get("/docs/deleted").body, b"saved")


class Faults(CopyTest):
    def change_lines(self, **changes):
        """Updates the night's lines of the objects in /docs/ that the keywords name."""
        head, *lines = map(json.loads, gzip.decompress(self.last_list().read_bytes()).splitlines())
        for line in lines:
            line |= changes.get(unquote(line["key"]).removeprefix("/docs/"), {})
        text = "".join(json.dumps(line) + "\n" for line in [head, *lines])
        self.last_list().write_bytes(gzip.compress(text.encode()))

    def test_each_fault_is_named_and_the_rest_is_restored(self):
        configure(self.s3, "docs", {"versioning": VERSIONING})
        for name in "flipped", "cut", "missing", "lacking", "bare", "forged":
            self.put("/docs/" + name, name.encode())
        self.make_copy()

        self.file_with(b"flipped").write_bytes(b"flopped")
        self.file_with(b"cut").write_bytes(b"")
        self.file_with(b"missing").unlink()
        self.change_lines(lacking={"lacks": True}, bare={"state": "unavailable"},
                          forged={"headers": "x-amz-copy-source: /docs/flipped%0Ax-amz-acl: public-read%0A"})

        new = Host(self).start_store()
        for mode in [], ["--to", new_directory(self)]:
            output = self.restore(new, "--dry-run", *mode, exit_status=1)
            self.assertIn("missing in the copy: /docs/missing", output)

        # None of these keys has old versions, a lock or an ACL, so the bucket is opened.
        output = self.restore(new, exit_status=1)
        self.assertEqual(set(re.findall("^([a-z ]+): /docs/(.*)", output, re.M)), {
            ("corrupt in the copy", "flipped"), ("corrupt in the copy", "cut"),
            ("missing in the copy", "missing"), ("never copied", "lacking"),
            ("without headers in the copy", "bare")})
        self.assertEqual(new.s3.get("/docs/forged").body, b"forged")
        self.expect(new.s3_as(None).get("/docs/forged"), 403)

        self.assertIn("Salvaged 3 objects", self.restore(new, "--salvage", exit_status=1))
        salvaged = [succeeded(new.s3.get("/docs/" + name)).body for name in ("flipped", "cut", "bare")]
        self.assertEqual(salvaged, [b"flopped", b"", b"bare"])

    def test_a_bucket_stays_closed_for_what_another_disk_could_not_add_later(self):
        configure(self.s3, "docs", {"versioning": VERSIONING})
        self.put("/docs/x", b"first", b"second", b"third")
        configure(self.s3, "shared", ACLS_ON)
        self.put("/shared/x", b"public", headers=PUBLIC)
        succeeded(self.s3.put("/locked", None, {"x-amz-bucket-object-lock-enabled": "true"}))
        self.put("/locked/x", b"retained", headers=GOVERNED)
        self.make_copy()

        intact = {self.file_with(content): content for content in (b"second", b"public", b"retained")}
        self.file_with(b"second").write_bytes(b"secant")
        self.file_with(b"public").unlink()
        self.file_with(b"retained").write_bytes(b"")

        new = Host(self).start_store()
        output = self.restore(new, exit_status=1)
        self.assertCountEqual(re.findall(r"/(\w+)/ stays closed.*another disk.*--salvage", output),
                              ["docs", "shared", "locked"])
        self.expect(new.s3.get("/docs/x"), 403)

        output = new.larder("offsite", "restore", "docs", "--from", self.target, "--settings-only",
                            exit_status=1)
        self.assertRegex(output, "(?s)opens unfinished.*not confirmed")

        for path, content in intact.items():
            path.write_bytes(content)
        self.restore(new)
        self.assertEqual(facts(new), facts(self.host))

    def test_a_corrupt_file_outside_buckets_is_named_and_can_be_salvaged(self):
        self.expect(native_of(self.host).put("/greeting", b"saved"), 201)
        self.make_copy()
        next(self.target.glob("greeting~*")).write_bytes(b"sawed")

        new = Host(self).start_store()
        output = self.restore(new, exit_status=1)
        self.assertIn("corrupt in the copy: /greeting", output)
        self.assertNotIn("not finished", output)

        self.restore(new, "--salvage", exit_status=1)
        self.assertEqual(native_of(new).get("/greeting", relay="").body, b"sawed")

    def test_the_job_copies_a_file_again_that_a_restore_has_found_corrupt(self):
        configure(self.s3, "docs", {})
        self.put("/docs/x", b"saved")
        self.make_copy()
        self.file_with(b"saved").write_bytes(b"sawed")
        files = new_directory(self)

        output = self.host.larder("offsite", "restore", "--to", files, exit_status=1)
        self.assertRegex(output, "(?s)corrupt in the copy: /docs/x.*copies the corrupt files again")
        self.assertEqual(list((files / "docs").iterdir()), [])

        self.host.larder("offsite", "run", "--once")
        self.host.larder("offsite", "restore", "--to", files)
        self.assertEqual((files / "docs/x").read_bytes(), b"saved")

    def test_a_state_that_may_lack_objects_is_no_success(self):
        configure(self.s3, "docs", {})
        self.put("/docs/x", b"saved")
        self.make_copy()
        succeeded(self.s3.delete("/docs/x"))
        night = self.last_list()

        # The list after the night is corrupt.
        later = night.with_name("00000099" + night.name[8:].replace(".gz", "-changes.gz"))
        later.write_bytes(b"corrupt")
        self.assertIn("a list of this state is missing or corrupt", self.restore(self.host, exit_status=1))
        self.assertEqual(self.s3.get("/docs/x").body, b"saved")

        # A first copy that was interrupted has only changes lists.
        later.unlink()
        night.rename(night.with_name(night.name.replace(".gz", "-changes.gz")))
        self.assertIn("first copy may not have finished", self.restore(self.host, exit_status=1))


class PlainTree(CopyTest):
    def test_objects_become_files_without_a_store(self):
        configure(self.s3, "docs", {"versioning": VERSIONING})
        self.put("/docs/a/x", b"old", b"saved", headers=import_claim(OLD_MS))
        self.put("/docs/folder/", b"")
        self.put("/docs/deleted", b"old")
        succeeded(self.s3.delete("/docs/deleted"))
        for key in "/greeting", "/docs/../../escaped", "/docs/a//b", "/linked/x", "/docs/link":
            self.expect(native_of(self.host).put(key, b"saved"), 201)
        self.make_copy()
        self.host.destroy()

        spare, elsewhere = Host(self), new_directory(self)
        files = spare.home / "files"
        (files / "docs").mkdir(parents=True)
        (files / "linked").symlink_to(elsewhere)
        (files / "docs/link").symlink_to(elsewhere / "x")
        (files / "greeting").write_bytes(b"newer")

        def restore(*args, **how):
            return spare.larder("offsite", "restore", "--from", self.target, "--to", files, *args, **how)

        restore("--dry-run", exit_status=1)
        self.assertFalse((files / "docs/a").exists())

        output = restore(exit_status=1)
        self.assertEqual(set(re.findall("^not restored: (.*?): ", output, re.M)),
                         {"/docs/../../escaped", "/docs/a//b", "/linked/x", "/docs/link"})
        self.assertEqual({path.name for path in (files / "docs").iterdir()}, {"a", "folder", "link"})
        self.assertEqual((files / "docs/a/x").read_bytes(), b"saved")
        self.assertEqual((files / "docs/a/x").stat().st_mtime_ns, OLD_MS * 1000 * 1000)
        self.assertEqual((files / "greeting").read_bytes(), b"newer")

        # Even --overwrite replaces only regular files.
        self.assertIn("Found 1 identical object", restore("--overwrite", exit_status=1))
        self.assertEqual((files / "greeting").read_bytes(), b"saved")
        self.assertEqual([*elsewhere.iterdir(), *spare.home.glob("escaped")], [])
