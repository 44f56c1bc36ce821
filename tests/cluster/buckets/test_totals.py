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

BUCKETS_IN_STATUS = 100
VERSIONING = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"


def wait_until_current(get):
    """Waits until the page of totals that `get` returns is current."""
    def page_if_current():
        page = get()
        return page.get("current") and page
    return wait_for("the totals are current", page_if_current)


class BucketTest(S3Test):
    """Each test has a versioned bucket with one object, two old versions and an open multipart upload."""

    OBJECTS = {"objects": 1, "bytes": len("newer")}
    VERSIONS = {"versions": 2, "version_bytes": len("old") + len("deleted")}
    UPLOADS = {"uploads": 1, "parts": 1, "part_bytes": len("part")}

    def setUp(self):
        accounts = file_with("root secret admin\nreader secret read\nother secret read /other/\n")
        self.store = self.start_s3_store("--credentials", accounts, account=("root", "secret"), volumes=1)
        self.ok(self.s3.put(self.bucket, VERSIONING, versioning=""))
        self.ok(self.s3.put(self.bucket + "/a/x", b"old"))
        self.ok(self.s3.put(self.bucket + "/a/x", b"newer"))
        self.ok(self.s3.put(self.bucket + "/gone/x", b"deleted"))
        self.expect(self.s3.delete(self.bucket + "/gone/x"), 204)
        self.begin_multipart(self.bucket + "/open/x", [b"part"])

        self.totals_in_status = wait_until_current(lambda: self.json_as("root", "/admin/status")["buckets"])

    def get_as(self, name, path):
        return fetch("GET", self.store.url + path, None, basic(name + ":secret"))

    def json_as(self, name, path):
        return json.loads(self.get_as(name, path).body)

    def printed_rows(self, *args):
        """Runs a command as root, and returns the words of each line."""
        finished = self.store.run_larder("--credentials", file_with("root secret\n"), *args)
        return [line.split() for line in finished.stdout.splitlines()]

    def test_the_status_counts_objects_old_versions_and_uploads(self):
        expected = {"prefix": self.bucket + "/", **self.OBJECTS, **self.VERSIONS, **self.UPLOADS}
        self.assertEqual(self.totals_in_status["folders"], [expected])

        # The row has the bucket, its objects, and the bytes of its objects, old versions and parts.
        self.assertIn([self.bucket + "/", "1", "5B", "10B", "4B"], self.printed_rows("status"))

    def test_du_gets_the_same_figures_from_the_totals_as_from_a_listing(self):
        from_totals = self.printed_rows("du", "--versions", "--quick", self.bucket)
        from_listing = self.printed_rows("du", "--versions", self.bucket)

        self.assertEqual(from_totals, from_listing)

    def test_a_reader_sees_the_totals_of_what_it_may_list(self):
        response = self.ok(self.get_as("reader", self.bucket + "/?list&totals"))
        page = json.loads(response.body)
        self.assertEqual(page["total"], self.OBJECTS)
        self.assertEqual(page["folders"], [{"prefix": self.bucket + "/a/", **self.OBJECTS}])

        page = self.json_as("reader", self.bucket + "/?list&totals&versions")
        self.assertEqual(page["total"], self.OBJECTS | self.VERSIONS)

    def test_other_totals_are_forbidden(self):
        self.expect(self.get_as("other", self.bucket + "/?list&totals"), 403)
        self.expect(self.get_as("other", "/?list&totals"), 403)
        self.expect(self.get_as("reader", "/admin/totals"), 403)

    def test_totals_exist_only_for_the_store_and_for_entire_buckets(self):
        paths = {
            "a bucket without its slash": self.bucket + "?list&totals",
            "a folder": self.bucket + "/a/?list&totals",
            "a delimiter": "/?list&totals&delimiter=/",
            "more than the ten figures that exist": "/admin/totals?figures=11",
            "a prefix without the leading slash": "/admin/totals?prefix=a/",
        }
        for case, path in paths.items():
            with self.subTest(case):
                self.expect(self.get_as("root", path), 400)

    def test_du_includes_an_object_that_was_just_written(self):
        self.ok(self.s3.put(self.bucket + "/a/y", b"12"))

        total_row = self.printed_rows("du", "-b")[-1]

        total_bytes = len("newer") + len("12")
        self.assertEqual(total_row, [str(total_bytes), "2", "keys", "/"])


class ShardTest(ShardsTest):
    def test_pages_are_summed_over_shards(self):
        store = self.new_store(shards=2, volumes=1)
        # Each bucket has an object of one byte. Each shard adds an object of two bytes to the first bucket.
        bucket_count = BUCKETS_IN_STATUS + 5
        names = [f"/b {number:03}/" for number in range(bucket_count)]
        for name in names:
            self.expect(store.put(name + "x", "1"), 201)
        for server in store.shards:
            self.expect(store.put(store.key_of(server, names[0] + "f/"), "22"), 201)
        expected = [{"prefix": name.replace(" ", "%20"), "objects": 1, "bytes": 1} for name in names]
        expected[0].update(objects=1 + 2, bytes=1 + 2 * 2)

        # The status has the first page of buckets, and the total of all buckets.
        page = wait_until_current(lambda: store.admin("/admin/status")["buckets"])
        self.assertEqual(page["folders"], expected[:BUCKETS_IN_STATUS])
        self.assertEqual(page["next"], expected[BUCKETS_IN_STATUS]["prefix"])
        self.assertEqual(page["total"], {"objects": bucket_count + 2, "bytes": bucket_count + 2 * 2})

        second_page = store.admin("/admin/totals?start=" + page["next"])
        self.assertEqual(second_page["folders"], expected[BUCKETS_IN_STATUS:])

        # `du` gets the same figures from the totals as from a listing.
        for prefix in ("/", "/b%20000/"):  # Without --quick, --versions always lists the keys.
            listed = store.run_larder("du", "--versions", prefix).stdout.replace(" version", " key")
            self.assertEqual(store.run_larder("du", prefix).stdout, listed)
            self.assertEqual(store.run_larder("du", "--quick", prefix).stdout, listed)
        # --quick is refused for a folder within a bucket.
        store.run_larder("du", "--quick", "/b%20000/f/", exit_status=2)

        # No totals are shown while a shard is down.
        store.shards[1].stop()
        self.assertEqual(store.admin("/admin/status")["buckets"], {"whole": False})
        self.assertEqual(store.run_larder("du", "--quick", exit_status=1).stdout, "")


class FollowerTest(MastersTest):
    def test_du_sees_what_the_leader_has_just_stored(self):
        store = self.new_masters(masters=2, etcds=1, volumes=1)
        leader = store.writer()
        follower = store.followers()[0]
        self.expect(store.put_at(leader, "/bucket/a", b"123"), 201)

        def counted_bytes():
            page = wait_until_current(lambda: store.admin("/admin/status", follower)["buckets"])
            return page["total"]["bytes"]

        wait_for("the follower has counted the object", lambda: counted_bytes() == 3)

        self.expect(store.put_at(leader, "/bucket/b", b"45"), 201)
        usage = store.run_larder("-m", follower.url, "du", "-b", "bucket")
        # The row has the bytes of both objects, the number of keys, and the bucket.
        self.assertEqual(usage.stdout.split(), ["5", "2", "keys", "/bucket/"])
