"""Uploads, deletions and buckets in `larder console`, without a browser.

The page's script begins an upload with a POST, whose response has the upload's ID, and then sends pieces of
up to 1 MiB. The console responds with 202 until the object is stored, and then with 201. user.upload() does
all of this, and "&replace" is the user's consent to overwrite. A form that succeeds gets 303, and the console
reports a denial by the master as 403, and most other refusals as 502.
"""
import os
import unittest

from console import Console
from console_user import User, text_of
from harness import SANITIZED, ClusterTest, fetch
from masters import MastersTest, have_etcd
from s3 import endpoint_of, texts, with_endpoint
from shards import ShardsTest
from waiting import wait_for

MIB = 1 << 20
UPLOADS_MAX = 12  # The console accepts this many uploads at once.


class EditTest(ClusterTest):
    OPTIONS = with_endpoint("--overwrite", "--max-value", "100MiB", volumes=1, subvolumes=1)

    def setUp(self):
        self.console = self.enterContext(Console(self.cluster))
        self.user = User(self.console)

    def buckets(self):
        return texts(endpoint_of(self.cluster.master).get("/"), "Buckets/Bucket/Name")

    def upload_half(self, key):
        """Sends the first of two MiB, and returns the response that has the upload's ID."""
        begun = self.expect(self.user.begin_upload(key, size=2 * MIB), 202)
        self.expect(self.user.send_piece(begun, offset=0, piece=bytes(MIB)), 202)
        return begun

    def test_an_upload_keeps_the_type_that_the_browser_sends(self):
        self.expect(self.user.upload("/t/a.bin", b"a", headers={"Content-Type": "image/png"}), 201)

        stored = self.expect(self.cluster.get("/t/a.bin"), 200)
        self.assertEqual(stored.body, b"a")
        self.assertEqual(stored.headers["content-type"], "image/png")

    def test_an_empty_file_without_a_type_gets_the_type_of_its_extension(self):
        self.expect(self.user.upload("/t/b.jpg", b""), 201)

        stored = self.expect(self.cluster.get("/t/b.jpg"), 200)
        self.assertEqual(stored.body, b"")
        self.assertEqual(stored.headers["content-type"], "image/jpeg")

    def test_replacing_needs_consent(self):
        self.expect(self.user.upload("/once", b"old"), 201)

        self.expect(self.user.begin_upload("/once", size=3), 412)
        self.expect(self.user.upload("/once", bytes(3 * MIB)), 412)
        self.assertEqual(self.cluster.get("/once").body, b"old")

        self.expect(self.user.upload("/once", b"new", "&replace"), 201)
        self.assertEqual(self.cluster.get("/once").body, b"new")

    def test_a_large_upload_is_streamed(self):
        body = os.urandom(MIB + 1) * 64
        self.expect(self.user.upload("/large", body), 201)
        self.assertTrue(self.cluster.get("/large").body == body)

        # Twice the body exceeds --max-value, and the console quotes the master's status.
        refusal = self.expect(self.user.upload("/larger", body * 2), 502)
        self.assertIn("413", text_of(refusal))

        # The console has held neither body in memory.
        if not SANITIZED:
            self.assertLess(self.console.peak_memory(), 40 * MIB)

    def test_a_canceled_upload_stores_nothing(self):
        begun = self.upload_half("/cut")

        self.expect(self.user.post("/cancel-upload", id=begun.body), 200)

        self.expect(self.user.send_piece(begun, offset=MIB, piece=bytes(MIB)), 404)
        wait_for("the key is free again", lambda: self.user.upload("/cut", b"x").status == 201)

    def test_an_upload_in_progress_blocks_no_page_and_ends_with_the_console(self):
        self.upload_half("/stalled")
        self.expect(self.user.get("/keys"), 200)

        self.console.stop()

        self.expect(self.cluster.get("/stalled"), 404)

    def test_only_the_next_piece_is_accepted(self):
        begun = self.expect(self.user.begin_upload("/pieces", size=4), 202)
        self.expect(self.user.send_piece(begun, offset=0, piece=b"ab"), 202)

        wrong_pieces = {"the start of the last piece": dict(offset=0, piece=b"a"),
                        "the end of the last piece": dict(offset=1, piece=b"b"),
                        "after a gap": dict(offset=3, piece=b"d"),
                        "too long": dict(offset=2, piece=b"cde"),
                        "empty": dict(offset=2, piece=b""),
                        "an offset that is no number": dict(offset="x", piece=b"cd")}
        for case, arguments in wrong_pieces.items():
            with self.subTest(case):
                self.expect(self.user.send_piece(begun, **arguments), 400)
        self.expect(self.cluster.get("/pieces"), 404)

        self.expect(self.user.send_piece(begun, offset=2, piece=b"cd"), 201)
        self.assertEqual(self.cluster.get("/pieces").body, b"abcd")

    def test_an_invalid_size_is_refused(self):
        for size in ("", -1, 1 << 63):
            self.expect(self.user.begin_upload("/sized", size), 400)

    def test_each_request_can_be_repeated(self):
        chosen_id = "&id=" + "a" * 64  # The browser may choose the upload's ID, which has 64 digits.
        for _ in range(2):
            begun = self.expect(self.user.begin_upload("/twice", size=4, query=chosen_id), 202)
        for _ in range(2):
            self.expect(self.user.send_piece(begun, offset=0, piece=b"ab"), 202)
        for _ in range(2):
            self.expect(self.user.send_piece(begun, offset=2, piece=b"cd"), 201)
        self.assertEqual(self.cluster.get("/twice").body, b"abcd")

        # Even the first request now reports that the object is stored.
        self.expect(self.user.begin_upload("/twice", size=4, query=chosen_id), 201)

    def test_a_short_upload_id_is_refused(self):
        self.expect(self.user.begin_upload("/short", size=4, query="&id=a"), 400)

    def test_the_number_of_uploads_is_limited(self):
        accepted = []
        for number in range(UPLOADS_MAX):
            begun = self.expect(self.user.begin_upload(f"/many/{number}", size=1), 202)
            accepted.append(begun)

        self.expect(self.user.begin_upload(f"/many/{UPLOADS_MAX}", size=1), 503)

        for begun in accepted:
            self.expect(self.user.send_piece(begun, offset=0, piece=b"x"), 201)

    def test_changes_need_the_token(self):
        """The token guards against forms that another site has forged."""
        self.expect(self.cluster.put("/guarded", "x"), 201)
        self.user.token = "0" * 64

        self.expect(self.user.upload("/guarded", b"y", "&replace"), 403)
        self.expect(self.user.post("/delete", key="/guarded"), 403)
        self.expect(self.user.post("/create-bucket", name="guarded"), 403)

        self.assertEqual(self.cluster.get("/guarded").body, b"x")

    def test_a_deletion_removes_only_the_chosen_object_or_folder(self):
        for key in ("/d/keep", "/d/f", "/d/f/", "/d/fx", "/d/f/sub/a", b"/d/f/\xff\r\n%41"):
            self.expect(self.cluster.put(key, "x"), 201)

        # The folder has the three keys that begin with /d/f/.
        self.assertIn("3 objects", text_of(self.user.get("/delete?prefix=/d/f/")))
        deletion = self.user.delete_folder("/d/f/")
        self.assertEqual(deletion.headers["location"], "/keys?prefix=/d/&done=delete")

        # The object of the same name is still there, until it is deleted too.
        self.expect(self.user.post("/delete", key="/d/f"), 303)
        self.expect(self.user.post("/delete", key="/d/f"), 404)

        # The whole store, a prefix without its last slash, and the reserved prefix cannot be deleted.
        for prefix in ("", "/", "/d", "/admin/"):
            self.expect(self.user.post("/delete", prefix=prefix), 400)
        self.assertEqual(self.cluster.list("/d/")["keys"], ["/d/fx", "/d/keep"])

    def test_an_invalid_bucket_name_gets_the_form_again_with_the_rules(self):
        for name in ("", "ab", "Photos", "a b c", "a/b/c", "a..b", "-abc", "10.0.0.1", "admin",
                     "é" * 4, "a" * 64, "a" * 500, "abc?acl"):
            with self.subTest(name):
                response = self.expect(self.user.post("/create-bucket", name=name), 400)
                self.assertIn("lower-case", text_of(response))
                self.assertRegex(response.body, b"<form[^>]* id=create")

    def test_a_bucket_is_created_listed_and_deleted(self):
        # Spaces around a name are dropped, and an existing name is refused.
        self.expect(self.user.post("/create-bucket", name="photos-2"), 303)
        self.expect(self.user.post("/create-bucket", name=" photos "), 303)
        self.assertIn("photos", self.buckets())
        self.expect(self.user.post("/create-bucket", name="photos"), 409)

        # A bucket is listed once, whether or not it is empty.
        both_links = ["/keys?prefix=/photos-2/", "/keys?prefix=/photos/"]
        self.assertEqual(self.console.links("/keys", beginning="/keys?prefix=/photos"), both_links)
        self.expect(self.user.upload("/photos/a", b"a"), 201)
        self.assertEqual(self.console.links("/keys", beginning="/keys?prefix=/photos"), both_links)

        # Deleting a bucket leaves the bucket with a similar name alone.
        self.assertIn("Delete this bucket?", text_of(self.user.get("/delete?prefix=/photos/")))
        self.expect(self.user.delete_folder("/photos/"), 303)
        self.assertEqual([name for name in self.buckets() if name.startswith("photos")], ["photos-2"])

    def test_the_bucket_route_serves_no_objects(self):
        """The console manages buckets through the master's /admin/buckets/, which needs no S3 port."""
        self.expect(self.cluster.put("/route/a", "x"), 201)

        for method, path in (("GET", "route"), ("GET", "route/a"), ("DELETE", "route/a")):
            self.expect(fetch(method, f"{self.cluster.url}/admin/buckets/{path}"), 501)


class RefusalTest(ClusterTest):
    """The master has --protect and no S3 port. The console has stored the object /kept/a."""

    def setUp(self):
        self.store = self.new_cluster(volumes=1, subvolumes=1, master_options=["--protect"])
        self.user = User(self.enterContext(Console(self.store)))
        self.expect(self.user.post("/create-bucket", name="kept"), 303)
        self.expect(self.user.upload("/kept/a", b"old"), 201)

    def test_a_protected_object_is_neither_replaced_nor_deleted(self):
        for query in ("", "&replace"):
            refusal = self.expect(self.user.upload("/kept/a", b"new", query), 409)
            self.assertIn("does not overwrite", text_of(refusal))

        object_deletion = self.user.post("/delete", key="/kept/a")
        folder_deletion = self.user.delete_folder("/kept/")
        for refusal in object_deletion, folder_deletion:
            self.expect(refusal, 403)
            self.assertIn("--protect", text_of(refusal))
            self.assertNotIn("--credentials", text_of(refusal))

        self.assertEqual(self.store.get("/kept/a").body, b"old")

    def test_each_change_reports_a_stopped_master(self):
        self.store.master.stop()

        upload = self.expect(self.user.upload("/b", b"x"), 503)  # 503 makes the browser repeat the upload.
        deletion = self.expect(self.user.delete_folder("/kept/"), 502)
        creation = self.expect(self.user.post("/create-bucket", name="other"), 502)

        for response in upload, deletion, creation:
            self.assertIn("does not respond", text_of(response))


def fill_and_delete_a_bucket(test, user):
    test.expect(user.post("/create-bucket", name="spread"), 303)
    for number in range(8):
        test.expect(user.upload(f"/spread/{number}", b"x"), 201)

    test.assertIn("8 objects", text_of(user.get("/delete?prefix=/spread/")))
    test.expect(user.delete_folder("/spread/"), 303)

    listing = test.expect(user.get("/keys"), 200)
    test.assertNotIn("spread", text_of(listing))


class ShardedTest(ShardsTest):
    def test_edits_reach_every_shard(self):
        store = self.new_store(shards=2, volumes=1)
        console = self.enterContext(Console(store))

        fill_and_delete_a_bucket(self, User(console))


@unittest.skipUnless(have_etcd(), "needs etcd 3.4 or later")
class FollowerTest(MastersTest):
    def test_edits_reach_the_leader(self):
        store = self.new_masters(masters=2, etcds=1, volumes=1)
        store.writer()  # This waits until there is a leader.
        console = self.enterContext(Console(store, "-m", store.followers()[0].url))

        fill_and_delete_a_bucket(self, User(console))
