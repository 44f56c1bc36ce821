"""The totals of buckets: in the status, in `larder du`, over shards, on followers, and who may see them."""
import json

from access import basic, file_with
from harness import fetch
from masters import MastersTest
from s3 import S3Test
from shards import ShardsTest
from waiting import wait_for

VERSIONING = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"


def current(get):
    """Waits until the page of totals that `get` returns is current."""
    def look():
        page = get()
        return page.get("current") and page
    return wait_for("the totals are current", look)


class BucketTest(S3Test):
    def test_figures_and_permissions(self):
        accounts = file_with("root secret admin\nreader secret read\nother secret read /other/\n")
        c = self.store("--credentials", accounts, account=("root", "secret"), volumes=1)

        def ask(name, path):
            return fetch("GET", c.url + path, None, basic(name + ":secret"))

        def larder(*args):
            done = c.larder("--credentials", file_with("root secret\n"), *args)
            self.assertEqual(done.returncode, 0, done)
            return [line.split() for line in done.stdout.decode().splitlines()]

        self.ok(self.s3.put(self.bucket, VERSIONING, versioning=""))
        for key, body in (("/a/x", b"old"), ("/a/x", b"newer"), ("/gone/x", b"deleted")):
            self.ok(self.s3.put(self.bucket + key, body))
        self.expect(self.s3.delete(self.bucket + "/gone/x"), 204)
        self.upload(self.bucket + "/open/x", [b"part"])
        objects = {"objects": 1, "bytes": 5}
        versions = {**objects, "versions": 2, "version_bytes": 10}
        page = current(lambda: json.loads(ask("root", "/admin/status").body)["buckets"])
        self.assertEqual(page["folders"],
                         [{"prefix": self.bucket + "/", **versions, "parts": 1, "part_bytes": 4,
                           "uploads": 1}])
        self.assertIn([self.bucket + "/", "1", "5B", "10B", "4B"], larder("status"))
        self.assertEqual(larder("du", "--versions", "--quick", self.bucket),
                         larder("du", "--versions", self.bucket))

        page = json.loads(self.ok(ask("reader", self.bucket + "/?list&totals")).body)
        self.assertEqual((page["total"], page["folders"]),
                         (objects, [{"prefix": self.bucket + "/a/", **objects}]))
        self.assertEqual(json.loads(ask("reader", self.bucket + "/?list&totals&versions").body)["total"],
                         versions)
        for name, path in (("other", self.bucket + "/?list&totals"), ("other", "/?list&totals"),
                           ("reader", "/admin/totals")):
            self.expect(ask(name, path), 403)
        for path in (self.bucket + "?list&totals", self.bucket + "/a/?list&totals",
                     "/?list&totals&delimiter=/",
                     "/admin/totals?figures=11", "/admin/totals?prefix=a/"):
            self.expect(ask("root", path), 400)

        self.ok(self.s3.put(self.bucket + "/a/y", b"12"))
        self.assertEqual(larder("du", "-b")[-1], ["7", "2", "keys", "/"])


class ShardTest(ShardsTest):
    def test_pages_are_summed_over_shards(self):
        store = self.new_store(shards=2, volumes=1)
        names = ["/b %03d/" % n for n in range(105)]
        for name in names:
            self.expect(store.put(name + "x", "1"), 201)
        for server in store.shards:
            self.expect(store.put(store.key_of(server, names[0] + "f/"), "22"), 201)
        expected = [{"prefix": name.replace(" ", "%20"), "objects": 1, "bytes": 1} for name in names]
        expected[0].update(objects=3, bytes=5)

        page = current(lambda: store.admin("/admin/status")["buckets"])
        self.assertEqual((page["folders"], page["next"]), (expected[:100], expected[100]["prefix"]))
        self.assertEqual(page["total"], {"objects": 107, "bytes": 109})
        self.assertEqual(store.admin("/admin/totals?start=" + page["next"])["folders"], expected[100:])
        for prefix in ("/", "/b%20000/"):  # Without --quick, --versions always lists the keys.
            listed = store.larder("du", "--versions", prefix).stdout.replace(b" version", b" key")
            for quick in ([], ["--quick"]):
                done = store.larder("du", *quick, prefix)
                self.assertEqual((done.returncode, done.stdout), (0, listed), done)
        self.assertEqual(store.larder("du", "--quick", "/b%20000/f/").returncode, 2)

        store.shards[1].stop()
        self.assertEqual(store.admin("/admin/status")["buckets"], {"whole": False})
        done = store.larder("du", "--quick")
        self.assertEqual((done.returncode, done.stdout), (1, b""), done)


class FollowerTest(MastersTest):
    def test_du_sees_what_the_leader_has_just_stored(self):
        c = self.new_masters(masters=2, etcds=1, volumes=1)
        leader, follower = c.writer(), c.followers()[0]
        self.expect(c.put_at(leader, "/bucket/a", b"123"), 201)
        wait_for("the follower has counted the object",
                 lambda: current(lambda: c.admin("/admin/status", follower)["buckets"])["total"]["bytes"]
                         == 3)
        self.expect(c.put_at(leader, "/bucket/b", b"45"), 201)
        done = c.larder("-m", follower.url, "du", "-b", "bucket")
        self.assertEqual(done.stdout.split(), [b"5", b"2", b"keys", b"/bucket/"], done)
