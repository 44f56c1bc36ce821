"""The totals of buckets: in the status, in `larder du`, over shards, on followers, and who may see them.

The totals are the numbers of objects and bytes per bucket and folder, which a master counts in the
background. A page of totals is "current" if a listing would give the same figures, and "whole" is false if
there are no totals. `du --quick` uses the totals instead of a listing.
"""
import json

from access import basic, file_with
from harness import fetch
from masters import MastersTest
from s3 import S3Test
from shards import ShardsTest
from waiting import wait_for

VERSIONING = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"


def wait_until_current(get):
    """Waits until the page of totals that `get` returns is current."""
    def page_if_current():
        page = get()
        return page.get("current") and page
    return wait_for("the totals are current", page_if_current)


class BucketTest(S3Test):
    def test_figures_and_permissions(self):
        accounts = file_with("root secret admin\nreader secret read\nother secret read /other/\n")
        store = self.start_s3_store("--credentials", accounts, account=("root", "secret"), volumes=1)

        def ask(name, path):
            return fetch("GET", store.url + path, None, basic(name + ":secret"))

        def table_of(*args):
            """Runs a command as root, and returns the words of each line."""
            finished = store.run_larder("--credentials", file_with("root secret\n"), *args)
            return [line.split() for line in finished.stdout.splitlines()]

        self.ok(self.s3.put(self.bucket, VERSIONING, versioning=""))
        for key, body in (("/a/x", b"old"), ("/a/x", b"newer"), ("/gone/x", b"deleted")):
            self.ok(self.s3.put(self.bucket + key, body))
        self.expect(self.s3.delete(self.bucket + "/gone/x"), 204)
        self.begin_multipart(self.bucket + "/open/x", [b"part"])

        # An administrator sees objects, old versions and uploads.
        # The object is "newer", and the old versions are "old" and "deleted".
        objects = {"objects": 1, "bytes": 5}
        versions = {**objects, "versions": 2, "version_bytes": 10}
        page = wait_until_current(lambda: json.loads(ask("root", "/admin/status").body)["buckets"])
        self.assertEqual(page["folders"],
                         [{"prefix": self.bucket + "/", **versions, "parts": 1, "part_bytes": 4,
                           "uploads": 1}])
        # The row has the bucket, its objects, and the bytes of its objects, old versions and parts.
        self.assertIn([self.bucket + "/", "1", "5B", "10B", "4B"], table_of("status"))
        self.assertEqual(table_of("du", "--versions", "--quick", self.bucket),
                         table_of("du", "--versions", self.bucket))

        # A reader sees the totals of what it may list, and of nothing else.
        page = json.loads(self.ok(ask("reader", self.bucket + "/?list&totals")).body)
        self.assertEqual((page["total"], page["folders"]),
                         (objects, [{"prefix": self.bucket + "/a/", **objects}]))
        self.assertEqual(json.loads(ask("reader", self.bucket + "/?list&totals&versions").body)["total"],
                         versions)
        for name, path in (("other", self.bucket + "/?list&totals"), ("other", "/?list&totals"),
                           ("reader", "/admin/totals")):
            self.expect(ask(name, path), 403)

        # Totals exist only for the store and for whole buckets, without a delimiter. They have ten figures.
        for path in (self.bucket + "?list&totals", self.bucket + "/a/?list&totals",
                     "/?list&totals&delimiter=/", "/admin/totals?figures=11", "/admin/totals?prefix=a/"):
            self.expect(ask("root", path), 400)

        # `du` includes an object that was just written.
        self.ok(self.s3.put(self.bucket + "/a/y", b"12"))
        self.assertEqual(table_of("du", "-b")[-1], ["7", "2", "keys", "/"])


class ShardTest(ShardsTest):
    def test_pages_are_summed_over_shards(self):
        store = self.new_store(shards=2, volumes=1)
        # The status shows only 100 buckets. Each shard adds an object of two bytes to the first bucket.
        names = ["/b %03d/" % number for number in range(105)]
        for name in names:
            self.expect(store.put(name + "x", "1"), 201)
        for server in store.shards:
            self.expect(store.put(store.key_of(server, names[0] + "f/"), "22"), 201)
        expected = [{"prefix": name.replace(" ", "%20"), "objects": 1, "bytes": 1} for name in names]
        expected[0].update(objects=3, bytes=5)

        page = wait_until_current(lambda: store.admin("/admin/status")["buckets"])
        self.assertEqual((page["folders"], page["next"]), (expected[:100], expected[100]["prefix"]))
        self.assertEqual(page["total"], {"objects": 107, "bytes": 109})
        self.assertEqual(store.admin("/admin/totals?start=" + page["next"])["folders"], expected[100:])

        # `du` gets the same figures from the totals as from a listing.
        for prefix in ("/", "/b%20000/"):  # Without --quick, --versions always lists the keys.
            listed = store.run_larder("du", "--versions", prefix).stdout.replace(" version", " key")
            for quick in ([], ["--quick"]):
                self.assertEqual(store.run_larder("du", *quick, prefix).stdout, listed)
        # --quick is refused for a folder within a bucket.
        store.run_larder("du", "--quick", "/b%20000/f/", exit_status=2)

        # No totals are shown while a shard is down.
        store.shards[1].stop()
        self.assertEqual(store.admin("/admin/status")["buckets"], {"whole": False})
        self.assertEqual(store.run_larder("du", "--quick", exit_status=1).stdout, "")


class FollowerTest(MastersTest):
    def test_du_sees_what_the_leader_has_just_stored(self):
        store = self.new_masters(masters=2, etcds=1, volumes=1)
        leader, follower = store.writer(), store.followers()[0]
        self.expect(store.put_at(leader, "/bucket/a", b"123"), 201)

        def counted_bytes():
            page = wait_until_current(lambda: store.admin("/admin/status", follower)["buckets"])
            return page["total"]["bytes"]

        wait_for("the follower has counted the object", lambda: counted_bytes() == 3)

        self.expect(store.put_at(leader, "/bucket/b", b"45"), 201)
        usage = store.run_larder("-m", follower.url, "du", "-b", "bucket")
        self.assertEqual(usage.stdout.split(), ["5", "2", "keys", "/bucket/"])
