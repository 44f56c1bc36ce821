"""The larder command and the console show versions and bucket settings, and bring objects back.

`self.s3` is an S3 client, and `self.bucket` is the path of a new bucket, such as /bucket-001. Because of that
leading slash, "s3:/" + key is an s3:// URL. The version ID "null" belongs to an object that was written while
versioning was off or suspended.
"""
import base64
import hashlib
import pty
from html import unescape
from typing import NamedTuple

from access import file_with
from console import Console
from console_user import User, text_of
from harness import fetch
from http11 import quote
from http_relay import HttpRelay
from s3 import S3Test, with_endpoint
from sessions import policy
from shards import Shards, ShardsTest
from waiting import wait_for

MARKUP = "<b>'\"&.txt"
CORS_WITH_MARKUP = ("<CORSConfiguration><CORSRule><ID>&lt;b>x</ID><AllowedMethod>GET</AllowedMethod>"
                    "<AllowedOrigin>*</AllowedOrigin></CORSRule></CORSConfiguration>")
VERSIONS_PER_PAGE = 200  # in the console
LEGAL_HOLD_ON = "<LegalHold><Status>ON</Status></LegalHold>"


class History(NamedTuple):
    """A key, and the IDs of its versions. Its oldest version is "null"."""

    key: str
    old: str
    marker: str
    current: str


def credentials_of(access_key):
    return ["--credentials", file_with(access_key + " secret\n")]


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

    def write_history(self):
        """Writes "zero" without versioning, then "one", a delete marker, and "second"."""
        key = self.bucket + "/a"
        self.write(key, b"zero", {"Content-Type": "text/zero"})
        self.set_versioning()
        old = self.write(key, b"one")
        marker = self.remove(key)
        current = self.write(key, b"second")
        return History(key, old, marker, current)

    def test_ls_lists_all_versions_beginning_with_the_newest(self):
        key, old, marker, current = self.write_history()

        self.assertEqual(self.states(key),
                         [(current, "current"), (marker, "marker"), (old, "old"), ("null", "old")])

        listed = self.cluster.run_larder("ls", "--versions", "--json", "s3:/" + key).json()["versions"]
        newest = listed[:3]
        self.assertEqual([entry["key"] for entry in newest], [key] * 3)
        self.assertEqual([entry["size"] for entry in newest], [len("second"), 0, len("one")])
        self.assertEqual([entry["latest"] for entry in newest], [True, False, False])

        long_listing = self.cluster.run_larder("ls", "--versions", "-l", key).stdout
        self.assertIn(hashlib.md5(b"one").hexdigest(), long_listing)

    def test_get_and_stat_read_the_named_version(self):
        history = self.write_history()
        key = history.key

        def assert_reads(version, *, body, state):
            self.assertEqual(self.cluster.run_larder("get", key, "--version-id", version).stdout, body)
            shown = self.cluster.run_larder("stat", key, "--version-id", version).stdout
            self.assertIn(f"key:        {key}\n", shown)
            self.assertIn(f"there, {len(body)} bytes", shown)
            self.assertIn(f"{version} ({state})", shown)

        assert_reads(history.current, body="second", state="current")
        assert_reads(history.old, body="one", state="old")
        assert_reads("null", body="zero", state="old")

    def test_du_counts_old_versions_only_on_request(self):
        self.write_history()

        usage = self.cluster.run_larder("du", "-b", self.bucket).stdout
        self.assertEqual(usage.split(), [str(len("second")), "1", "key", self.bucket + "/"])

        usage = self.cluster.run_larder("du", "-b", "--versions", self.bucket).stdout
        total = len("zero") + len("one") + len("second")
        self.assertEqual(usage.split(), [str(total), "3", "versions", self.bucket + "/"])

    def test_verify_counts_the_same_keys_as_status(self):
        self.write_history()
        self.write(self.bucket + "/deleted", b"old")
        self.remove(self.bucket + "/deleted")
        self.expect(self.cluster.put("/unlinked", b"hidden"), 201)
        self.cluster.run_larder("unlink", "unlinked")

        keys = self.cluster.run_larder("verify", "--json").json()["keys"]

        self.assertEqual(keys, len(self.cluster.list()["keys"]))
        wait_for("the status agrees", lambda: self.cluster.admin("/admin/status")["census"]["keys"] == keys)

    def test_a_delete_marker_can_be_shown_but_not_downloaded(self):
        history = self.write_history()
        marker = [history.key, "--version-id", history.marker]

        self.assertTrue(self.cluster.run_larder("stat", "-j", *marker).json()["marker"])
        self.assertIn("(delete marker)", self.cluster.run_larder("stat", *marker).stdout)
        failed = self.cluster.run_larder("get", *marker, exit_status=1)
        self.assertIn("delete marker", failed.stderr)

    def test_cp_copies_the_named_version_with_its_headers(self):
        history = self.write_history()

        for _ in range(2):  # The second run finds the destination in place.
            self.cluster.run_larder("cp", "--version-id", "null", history.key, self.bucket + "/copy")

        copy = self.ok(self.s3.get(self.bucket + "/copy"))
        self.assertEqual(copy.body, b"zero")
        self.assertEqual(copy.headers["content-type"], "text/zero")

    def test_rm_destroys_only_the_named_version(self):
        key, old, marker, current = self.write_history()

        self.cluster.run_larder("rm", "--version-id", old, key)

        self.assertEqual([version for version, _ in self.states(key)], [current, marker, "null"])
        for args in (["get", key], ["stat", key], ["rm", key], ["undo", key],
                     ["cp", key, self.bucket + "/x"]):
            failed = self.cluster.run_larder(*args, "--version-id", old, exit_status=1)
            self.assertIn("no such version", failed.stderr, args)

    def test_an_invalid_version_id_is_a_usage_error(self):
        key = self.bucket + "/a"
        self.write(key, b"kept")

        # A version ID is "null", or a generation number followed by a letter, such as 12v.
        for version in ("", "12", "latest", "1v&unlink"):
            failed = self.cluster.run_larder("rm", key, "--version-id", version, exit_status=2)
            self.assertIn("not a version ID", failed.stderr)

        self.assertEqual(self.content(key), b"kept")

    def test_a_version_id_needs_a_single_key_and_a_command_with_that_option(self):
        key = self.bucket + "/a"
        self.write(key, b"kept")
        with_several_keys = [["rm", "-r", self.bucket], ["rm", key, key], ["get", "-r", self.bucket, "x"],
                             ["cp", "-r", self.bucket, "/other/"]]
        without_the_option = [["unlink", key], ["mv", key, key + "2"]]

        for args in with_several_keys + without_the_option:
            failed = self.cluster.run_larder(*args, "--version-id", "null", exit_status=2)
            self.assertIn("version-id", failed.stderr)

        self.assertEqual(self.content(key), b"kept")

    def test_undo_needs_an_earlier_version(self):
        key = self.bucket + "/a"
        self.write(key, b"kept")

        failed = self.cluster.run_larder("undo", key, exit_status=1)

        self.assertIn("no earlier version", failed.stderr)
        self.assertEqual(self.content(key), b"kept")

    def test_undo_steps_back_through_the_history(self):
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
        key = self.bucket + "/a"
        paths = []
        self.write(key, b"one", {"x-amz-tagging": "team=a"})

        with HttpRelay(self.cluster.master.address, lambda request: paths.append(request.path)) as relay:
            shown = self.cluster.run_larder("stat", "-m", relay.address, key).stdout
        self.assertIn("\ntag:        team=a\n", shown)
        # The response about the retention shows that the bucket has no object lock, so no request for the
        # legal hold follows.
        queries = [path.partition("?")[2] for path in paths if f"/admin/buckets{key}?" in path]
        self.assertEqual(queries, ["retention", "tagging"])

    def assert_undo_yields_to_a_rival(self, key):
        """Runs `larder undo` through a relay that stores an object just before the first change."""
        def write_rival(request):
            if request.method in ("PUT", "DELETE"):
                self.write(key, b"rival")

        with HttpRelay(self.cluster.master.address, before=write_rival) as relay:
            errors = self.cluster.run_larder("undo", "-m", relay.address, key, exit_status=1).stderr
        self.assertIn("another client has changed", errors)
        self.assertEqual(self.content(key), b"rival")

    def test_undoing_an_overwrite_keeps_a_concurrent_write(self):
        key = self.bucket + "/a"
        self.set_versioning()
        self.write(key, b"one")
        self.write(key, b"two")

        self.assert_undo_yields_to_a_rival(key)

    def test_undoing_a_delete_keeps_a_concurrent_write(self):
        key = self.bucket + "/a"
        self.set_versioning()
        self.write(key, b"one")
        self.remove(key)

        self.assert_undo_yields_to_a_rival(key)

    def test_undoing_a_delete_keeps_a_concurrent_write_while_versioning_is_suspended(self):
        """The delete marker and the rival object then both have the ID "null"."""
        key = self.bucket + "/a"
        self.set_versioning()
        self.write(key, b"one")
        self.set_versioning("Suspended")
        self.remove(key)

        self.assert_undo_yields_to_a_rival(key)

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

    def use_bucket_with_object_lock(self):
        self.bucket += "-locked"
        self.ok(self.s3.put(self.bucket, None, {"x-amz-bucket-object-lock-enabled": "true"}))

    def test_a_legal_hold_prevents_only_the_destruction_of_its_version(self):
        self.use_bucket_with_object_lock()
        key = self.bucket + "/a"
        version = self.write(key, b"")
        self.put_document(key, LEGAL_HOLD_ON, legal_hold="")

        failed = self.cluster.run_larder("rm", key, "--version-id", version, exit_status=1)
        self.assertIn("legal hold", failed.stderr)

        # A delete marker can still be added and removed.
        self.cluster.run_larder("rm", key)
        self.cluster.run_larder("undo", key)
        self.assertEqual(self.states(key), [(version, "current")])

    def test_bucket_shows_the_object_lock(self):
        self.use_bucket_with_object_lock()
        key = self.bucket + "/a"
        self.write(key, b"")
        self.put_document(key, LEGAL_HOLD_ON, legal_hold="")

        shown = self.cluster.run_larder("bucket", self.bucket).stdout

        self.assertIn("Object lock:\n  ObjectLockEnabled: Enabled\n", shown)

    def test_stat_shows_the_tags_and_lock_of_each_version(self):
        self.use_bucket_with_object_lock()
        key = self.bucket + "/a"
        until = "2099-01-01T00:00:00"
        old = self.write(key, b"one", {"x-amz-tagging": "team=a%20b&empty="})
        self.put_document(key, LEGAL_HOLD_ON, legal_hold="")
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
        replicas = shown.pop("replicas")
        self.assertEqual({replica["state"] for replica in replicas}, {"there"})
        self.assertEqual({replica["size"] for replica in replicas}, {len("one")})
        generation = int(old[:-1])  # A version ID is the generation followed by a letter.
        self.assertEqual(shown, {
            "key": key, "state": "live", "generation": generation, "md5": hashlib.md5(b"one").hexdigest(),
            "version": old, "marker": False, "retention": {"mode": "GOVERNANCE", "until": until + ".000Z"},
            "legal_hold": "ON", "tags": {"empty": "", "team": "a b"}})

    def test_stat_escapes_control_characters_and_an_equals_sign_in_the_name_of_a_tag(self):
        self.use_bucket_with_object_lock()
        key = self.bucket + "/a"
        self.write(key, b"three", {"x-amz-tagging": "a=b%3Dc&a%3Db=c&z=%C2%85%C2%9B%E2%80%AE"})
        self.assertIn("tag:        a=b=c\ntag:        a%3Db=c\ntag:        z=%C2%85%C2%9B%E2%80%AE\n",
                      self.cluster.run_larder("stat", key).stdout)

    def test_stat_mentions_a_delete_marker_only_if_one_hides_the_key(self):
        self.use_bucket_with_object_lock()
        key = self.bucket + "/a"
        self.write(key, b"one")
        self.remove(key)

        self.assertIn("a delete marker hides", self.cluster.run_larder("stat", key, exit_status=1).stderr)
        failed = self.cluster.run_larder("stat", key + "-absent", exit_status=1)
        self.assertNotIn("delete marker", failed.stderr)

    def enable_versioning_and_tag_the_bucket(self):
        self.set_versioning()
        tags = "<Tagging><TagSet><Tag><Key>team</Key><Value>a b</Value></Tag></TagSet></Tagging>"
        self.put_document(self.bucket, tags, tagging="")

    def test_bucket_says_that_versioning_is_not_configured(self):
        shown = self.cluster.run_larder("bucket", self.bucket.removeprefix("/")).stdout

        self.assertIn("Versioning: not configured\n", shown)

    def test_stat_shows_no_lock_or_tags_for_an_object_that_has_none(self):
        self.enable_versioning_and_tag_the_bucket()

        # The first key resembles the bucket itself, and the last key is in no valid bucket.
        for key in (self.bucket + "/", self.bucket + "/plain", self.bucket + "-No_Bucket/a"):
            self.expect(self.cluster.put(key, "x"), 201)
            shown = self.cluster.run_larder("stat", key).stdout
            self.assertRegex(shown, r"md5: +\w+\n(version:.*\n)?copies:")

    def test_bucket_shows_the_settings_as_an_outline(self):
        self.enable_versioning_and_tag_the_bucket()

        shown = self.cluster.run_larder("bucket", "s3:/" + self.bucket).stdout

        self.assertIn("ACL:\n  private\n", shown)
        self.assertIn("Versioning:\n  Status: Enabled\n", shown)
        self.assertIn("Tags:\n  TagSet\n    Tag\n      Key: team\n      Value: a b\n", shown)

    def test_bucket_shows_the_original_documents_in_json(self):
        self.enable_versioning_and_tag_the_bucket()

        settings = self.cluster.run_larder("bucket", "--json", self.bucket + "/").json()["settings"]

        self.assertEqual(settings["tagging"].encode(), self.ok(self.s3.get(self.bucket, tagging="")).body)
        self.assertIsNone(settings["cors"])

    def test_bucket_refuses_a_missing_bucket_and_a_key(self):
        failed = self.cluster.run_larder("bucket", "missing", exit_status=1)
        self.assertIn("bucket does not exist", failed.stderr)

        failed = self.cluster.run_larder("bucket", self.bucket + "/key", exit_status=2)
        self.assertIn("not the name of a bucket", failed.stderr)

    def test_the_console_warns_that_a_delete_frees_no_space(self):
        self.set_versioning()
        key = f"{self.bucket}/folder/{MARKUP}"
        self.write(key, b"one")
        user = User(self.enterContext(Console(self.cluster)))

        page = user.get("/delete?key=" + quote(key))

        self.assertIn("no space is freed", text_of(page))

    def test_the_console_offers_each_version_for_download(self):
        self.set_versioning()
        key = f"{self.bucket}/folder/{MARKUP}"
        self.write(key, b"one")
        self.write(key, b"two")
        console = self.enterContext(Console(self.cluster))
        user = User(console)

        [object_page] = console.links(f"/keys?prefix={self.bucket}/folder/", "/object")
        downloads = [user.get(link).body for link in console.links(object_page, "/download")]

        # The object's own link comes first, and then the link of each version.
        self.assertEqual(downloads, [b"two", b"two", b"one"])

    def test_the_console_restores_only_from_a_valid_and_current_form(self):
        self.set_versioning()
        key = f"{self.bucket}/folder/{MARKUP}"
        one = self.write(key, b"one")
        two = self.write(key, b"two")
        user = User(self.enterContext(Console(self.cluster)))

        # `token` protects the form against CSRF.
        self.expect(user.post("/restore", key=key, version=one, token="0" * 64), 403)
        self.expect(user.post("/restore", key=key, version="one"), 400)

        # `newest` is the newest version that the page showed, so a delete makes the page outdated.
        marker = self.remove(key)
        self.expect(user.post("/restore", key=key, version=one, newest=two), 409)
        self.assertEqual(self.states(self.bucket)[0], (marker, "deleted"))

        self.expect(user.post("/restore", key=key, version=one, newest=marker), 303)
        self.assertEqual(self.content(key), b"one")

    def test_the_console_escapes_markup_in_keys_and_settings(self):
        self.set_versioning()
        key = f"{self.bucket}/folder/{MARKUP}"
        self.write(key, b"one")
        self.write(key, b"two")
        self.put_document(self.bucket, CORS_WITH_MARKUP, cors="")
        console = self.enterContext(Console(self.cluster))
        user = User(console)
        [object_page] = console.links(f"/keys?prefix={self.bucket}/folder/", "/object")
        self.remove(key)
        [deleted_page] = console.links(f"/deleted?prefix={self.bucket}/", "/deleted")

        markup_on_page = {
            object_page.replace("/object", "/versions", 1): MARKUP,
            deleted_page: MARKUP,
            f"/bucket?prefix={self.bucket}/": "ID: <b>x",
        }
        for page, markup in markup_on_page.items():
            body = user.get(page).body.decode()
            self.assertNotIn(markup, body)
            self.assertIn(markup, unescape(body))

    def test_console_pages_through_a_long_history(self):
        self.set_versioning()
        written = [self.write(self.bucket + "/a", b"x") for _ in range(VERSIONS_PER_PAGE + 1)]
        console = self.enterContext(Console(self.cluster))
        first = f"/versions?key={self.bucket}/a"
        [second] = console.links(first, "/versions")

        links = console.links(first, "/download") + console.links(second, "/download")

        # Each link ends with its version's ID, and the newest version comes first.
        self.assertEqual([link.rpartition("=")[2] for link in links], written[::-1])


class PermissionTest(VersionCommandTest):
    """Each test has a store with four access keys, and `self.object_key` with the versions "one" and "two".
    The bucket has a policy that concerns only other keys."""

    def setUp(self):
        accounts = file_with("root secret admin\nreader secret read\nother secret read /other/\n"
                             "cdn secret download\n")
        self.cluster = self.start_s3_store("--credentials", accounts, account=("root", "secret"), volumes=1)
        self.set_versioning()
        self.object_key = self.bucket + "/a"
        self.old_version = self.write(self.object_key, b"one")
        self.write(self.object_key, b"two")
        self.set_policy(effect="Allow", action="s3:GetObject", path=self.bucket + "/public/*")

    def set_policy(self, *, effect, action, path):
        statement = {"Effect": effect, "Principal": "*", "Action": action,
                     "Resource": "arn:aws:s3:::" + path.removeprefix("/")}
        self.put_document(self.bucket, policy(statement), policy="")

    def run_as(self, access_key, *args, **options):
        return self.cluster.run_larder(*credentials_of(access_key), *args, **options)

    def test_only_the_administrator_sees_the_policy(self):
        self.assertIn("/public/*", self.run_as("root", "bucket", self.bucket).stdout)

        shown = self.run_as("reader", "bucket", self.bucket).stdout
        self.assertIn("Policy: this access key may not read it\n", shown)
        settings = self.run_as("reader", "bucket", "-j", self.bucket).json()["settings"]
        self.assertNotIn("policy", settings)

        # An access key for another bucket sees no setting at all.
        self.run_as("other", "bucket", self.bucket, exit_status=1)

    def test_a_reader_can_download_an_old_version_but_not_restore_it(self):
        download = self.run_as("reader", "get", self.object_key, "--version-id", self.old_version)
        self.assertEqual(download.stdout, "one")

        failed = self.run_as("reader", "undo", self.object_key, exit_status=1)
        self.assertIn("403", failed.stderr)

        self.run_as("root", "undo", self.object_key)
        self.assertEqual(self.content(self.object_key), b"one")

    def test_stat_needs_the_admin_permission(self):
        for access_key in ("reader", "cdn"):
            failed = self.run_as(access_key, "stat", self.object_key, "--version-id", self.old_version,
                                 exit_status=1)
            self.assertIn("admin permission", failed.stderr)
            self.assertNotIn("/admin/", failed.stderr)

    def test_the_administrative_route_to_the_tags_needs_credentials(self):
        self.expect(fetch("GET", f"{self.cluster.url}/admin/buckets{self.object_key}?tagging"), 403)

    def test_stat_says_if_a_policy_hides_the_tags(self):
        self.set_policy(effect="Deny", action="s3:GetObjectTagging", path=self.object_key)

        shown = self.run_as("root", "stat", self.object_key).stdout
        self.assertRegex(shown, "tags, lock: not known: .*policy")
        details = self.run_as("root", "stat", "-j", self.object_key).json()
        self.assertIn("policy", details["not_known"])


class ShardTest(VersionCommandTest, ShardsTest):
    def test_the_commands_work_for_the_keys_of_both_shards(self):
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

            # The first undo reverses the overwrite, and the second reverses the delete.
            self.cluster.run_larder("undo", key)
            self.cluster.run_larder("rm", key)
            self.cluster.run_larder("undo", key)
            self.assertEqual(self.content(key), b"one")

            finished = self.cluster.run_larder("bucket", "-m", shard.url, self.bucket)
            self.assertIn("Status: Enabled", finished.stdout)
