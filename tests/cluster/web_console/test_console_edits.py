"""Uploads, deletions and buckets in `larder console`, without a browser.

The page's script begins an upload with a POST, whose response has the upload's ID, and then sends pieces of
up to 1 MiB. The console responds with 202 until the object is stored, and then with 201. user.upload() does
all of this, and "&replace" is the user's consent to overwrite. A form that succeeds gets 303, and the console
reports most refusals by the master as 502.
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
        begun = self.expect(self.user.begin_upload(key, 2 * MIB), 202)
        self.expect(self.user.send_piece(begun, 0, bytes(MIB)), 202)
        return begun

    def test_content_types_and_empty_files(self):
        for key, body, sent, stored in (("/t/a.bin", b"a", {"Content-Type": "image/png"}, "image/png"),
                                        ("/t/b.jpg", b"", {}, "image/jpeg")):
            self.expect(self.user.upload(key, body, headers=sent), 201)
            response = self.expect(self.cluster.get(key), 200)
            self.assertEqual((response.body, response.headers["content-type"]), (body, stored))

    def test_replacing_needs_consent(self):
        self.expect(self.user.upload("/once", b"old"), 201)
        self.expect(self.user.begin_upload("/once", 3), 412)
        self.expect(self.user.upload("/once", bytes(3 * MIB)), 412)
        self.assertEqual(self.cluster.get("/once").body, b"old")
        self.expect(self.user.upload("/once", b"new", "&replace"), 201)
        self.assertEqual(self.cluster.get("/once").body, b"new")

    def test_a_large_upload_is_streamed(self):
        body = os.urandom(MIB + 1) * 64
        self.expect(self.user.upload("/large", body), 201)
        self.assertTrue(self.cluster.get("/large").body == body)
        # Twice the body exceeds --max-value.
        self.assertIn("413", text_of(self.expect(self.user.upload("/larger", body * 2), 502)))
        if not SANITIZED:
            self.assertLess(self.console.peak_memory(), 40 * MIB)

    def test_an_interrupted_upload_stores_nothing(self):
        begun = self.upload_half("/cut")
        self.expect(self.user.post("/cancel-upload", id=begun.body), 200)
        self.expect(self.user.send_piece(begun, MIB, bytes(MIB)), 404)
        wait_for("the key is free again", lambda: self.user.upload("/cut", b"x").status == 201)

        # An upload in progress blocks no page, and ends with the console.
        self.upload_half("/stalled")
        self.expect(self.user.get("/keys"), 200)
        self.console.stop()
        self.expect(self.cluster.get("/stalled"), 404)

    def test_only_the_next_piece_is_accepted(self):
        begun = self.expect(self.user.begin_upload("/pieces", 4), 202)
        self.expect(self.user.send_piece(begun, 0, b"ab"), 202)

        # These pieces have a wrong offset, or are too long or empty.
        for offset, piece in ((0, b"a"), (1, b"b"), (3, b"d"), (2, b"cde"), (2, b""), ("x", b"cd")):
            self.expect(self.user.send_piece(begun, offset, piece), 400)
        self.expect(self.cluster.get("/pieces"), 404)

        self.expect(self.user.send_piece(begun, 2, b"cd"), 201)
        self.assertEqual(self.cluster.get("/pieces").body, b"abcd")

        for size in ("", -1, 1 << 63):
            self.expect(self.user.begin_upload("/sized", size), 400)

    def test_each_request_can_be_repeated(self):
        chosen = "&id=" + "a" * 64  # The browser may choose the upload's ID, which has 64 digits.
        for _ in range(2):
            begun = self.expect(self.user.begin_upload("/twice", 4, chosen), 202)
        for offset, piece, status in (0, b"ab", 202), (0, b"ab", 202), (2, b"cd", 201), (2, b"cd", 201):
            self.expect(self.user.send_piece(begun, offset, piece), status)

        self.assertEqual(self.cluster.get("/twice").body, b"abcd")
        self.expect(self.user.begin_upload("/twice", 4, chosen), 201)
        self.expect(self.user.begin_upload("/short", 4, "&id=a"), 400)

    def test_the_number_of_uploads_is_limited(self):
        # This is one upload more than the limit.
        begun = [self.user.begin_upload(f"/many/{number}", 1) for number in range(13)]
        self.assertEqual([response.status for response in begun], [202] * UPLOADS_MAX + [503])
        for response in begun[:UPLOADS_MAX]:
            self.expect(self.user.send_piece(response, 0, b"x"), 201)

    def test_changes_need_the_token(self):
        self.expect(self.cluster.put("/guarded", "x"), 201)
        self.user.token = "0" * 64
        self.expect(self.user.upload("/guarded", b"y", "&replace"), 403)
        self.expect(self.user.post("/delete", key="/guarded"), 403)
        self.expect(self.user.post("/create-bucket", name="guarded"), 403)
        self.assertEqual(self.cluster.get("/guarded").body, b"x")

    def test_deleting_objects_and_folders(self):
        for key in ("/d/keep", "/d/f", "/d/f/", "/d/fx", "/d/f/sub/a", b"/d/f/\xff\r\n%41"):
            self.expect(self.cluster.put(key, "x"), 201)

        self.assertIn("3 objects", text_of(self.user.get("/delete?prefix=/d/f/")))
        self.assertEqual(self.user.delete_folder("/d/f/").headers["location"], "/keys?prefix=/d/&done=delete")

        self.expect(self.user.post("/delete", key="/d/f"), 303)
        self.expect(self.user.post("/delete", key="/d/f"), 404)

        # The whole store, a prefix without its last slash, and the reserved prefix cannot be deleted.
        for prefix in ("", "/", "/d", "/admin/"):
            self.expect(self.user.post("/delete", prefix=prefix), 400)
        self.assertEqual(self.cluster.list("/d/")["keys"], ["/d/fx", "/d/keep"])

    def test_buckets(self):
        for name in ("photos-2", " photos "):
            self.expect(self.user.post("/create-bucket", name=name), 303)
        self.assertIn("photos", self.buckets())
        self.expect(self.user.post("/create-bucket", name="photos"), 409)

        # An invalid name gets the form again, with the rules.
        for name in ("", "ab", "Photos", "a b c", "a/b/c", "a..b", "-abc", "10.0.0.1", "admin",
                     "é" * 4, "a" * 64, "a" * 500, "abc?acl"):
            response = self.expect(self.user.post("/create-bucket", name=name), 400)
            self.assertIn("lower-case", text_of(response))
            self.assertIn(b"<form id=create", response.body)

        # A bucket is listed once, whether or not it is empty.
        for key in (None, "/photos/a"):
            if key:
                self.expect(self.user.upload(key, b"a"), 201)
            self.assertEqual(self.console.links("/keys", "/keys?prefix=/photos"),
                             ["/keys?prefix=/photos-2/", "/keys?prefix=/photos/"])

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
    def test_a_master_that_protects_objects_and_has_no_s3_port(self):
        store = self.new_cluster(volumes=1, subvolumes=1, master_options=["--protect"])
        user = User(self.enterContext(Console(store)))
        self.expect(user.post("/create-bucket", name="kept"), 303)
        self.expect(user.upload("/kept/a", b"old"), 201)
        for query in ("", "&replace"):
            response = self.expect(user.upload("/kept/a", b"new", query), 409)
            self.assertIn("does not overwrite", text_of(response))
        for response in (user.post("/delete", key="/kept/a"), user.delete_folder("/kept/")):
            self.assertIn("--protect", text_of(self.expect(response, 502)))
            self.assertNotIn("--credentials", text_of(response))
        self.assertEqual(store.get("/kept/a").body, b"old")

        # The status 503 makes the browser repeat the upload.
        store.master.stop()
        for response, status in ((user.upload("/b", b"x"), 503), (user.delete_folder("/kept/"), 502),
                                 (user.post("/create-bucket", name="other"), 502)):
            self.assertIn("does not respond", text_of(self.expect(response, status)))


def fill_and_delete_a_bucket(test, user):
    test.expect(user.post("/create-bucket", name="spread"), 303)
    for number in range(8):
        test.expect(user.upload(f"/spread/{number}", b"x"), 201)
    test.assertIn("8 objects", text_of(user.get("/delete?prefix=/spread/")))
    test.expect(user.delete_folder("/spread/"), 303)
    test.assertNotIn("spread", text_of(test.expect(user.get("/keys"), 200)))


class ShardedTest(ShardsTest):
    def test_edits_reach_every_shard(self):
        store = self.new_store(shards=2, volumes=1)
        fill_and_delete_a_bucket(self, User(self.enterContext(Console(store))))


@unittest.skipUnless(have_etcd(), "needs etcd 3.4 or later")
class FollowerTest(MastersTest):
    def test_edits_reach_the_leader(self):
        store = self.new_masters(masters=2, etcds=1, volumes=1)
        store.writer()
        console = self.enterContext(Console(store, "-m", store.followers()[0].url))
        fill_and_delete_a_bucket(self, User(console))
