"""The cost of S3 requests grows no faster than the work that they ask for."""
import os
import statistics
from concurrent.futures import ThreadPoolExecutor

from s3 import S3Test, text, texts
from timing import has_speed_limit, speed_limit
from waiting import wait_for


def cpu_seconds(server):
    folder = "/proc/%d/task" % server.pid
    total = 0
    for thread in os.listdir(folder):
        with open("%s/%s/schedstat" % (folder, thread)) as file:
            total += int(file.read().split()[0])
    return total / 1e9


def in_parallel(function, items):
    with ThreadPoolExecutor(8) as pool:
        return list(pool.map(function, items))


class GrowthTest(S3Test):
    def buckets(self, size, **query):
        names, token = [], ""
        while token is not None:
            page = self.ok(self.s3.get("/", max_buckets=size, continuation_token=token, **query))
            names += texts(page, "Buckets/Bucket/Name")
            token = text(page, "ContinuationToken")
        return names

    def test_pages_of_buckets_are_complete_and_in_order(self):
        c = self.store(volumes=1)
        marked = ["aaa-c", "aab", "ccc"]
        unmarked = ["aaa", "aaa-b", "aaa-b-1", "aaa-b-2", "aaa-b-3", "aaa-b.4", "aaa.d", "bbb"]
        for name in marked:
            self.ok(self.s3.put("/" + name))
        for name in [*unmarked, "aab"]:
            c.put("/%s/k" % name, b"v")
        c.put("/aaa-a", b"not in a bucket")
        names = sorted([*marked, *unmarked, self.bucket[1:]])
        for size in (1, 2, 3, 5, 100):
            self.assertEqual(self.buckets(size), names)
            self.assertEqual(self.buckets(size, prefix="aaa-"), names[1:7])

    @has_speed_limit
    def test_a_page_of_buckets_costs_the_same_among_many(self):
        c = self.store(volumes=1)
        costs = []
        for count in (100, 2000):
            in_parallel(lambda i: self.ok(self.s3.put("/many%04d" % i)), range(count))
            before = cpu_seconds(c.master)
            for _ in range(100):
                self.ok(self.s3.get("/", max_buckets=10, continuation_token="many0050"))
            costs.append(cpu_seconds(c.master) - before)
        speed_limit("CPU time of a page among 2,000 buckets, relative to 100", costs[1] / costs[0], 3)

    def cost_of_an_upload(self, c):
        """Polls only the part's own path. Listing all files would take longer among many uploads, and the
        master's periodic work during that time would count as well."""
        key, before = self.bucket + "/z", cpu_seconds(c.master)
        upload = self.upload(key, [b"v"])
        part = "/admin/s3/p%s\1%s/00001" % (key, upload)
        self.assertTrue(c.places_with(part))
        self.ok(self.s3.complete(key, upload, [b"v"]))
        wait_for("the part is removed", lambda: not c.places_with(part))
        return cpu_seconds(c.master) - before

    @has_speed_limit
    def test_a_complete_costs_the_same_among_many_open_uploads(self):
        c = self.store(volumes=1)
        costs = []
        for count in (0, 1500):
            in_parallel(lambda i: self.upload("%s/open%d" % (self.bucket, i), [b"v"]), range(count))
            costs.append([self.cost_of_an_upload(c) for _ in range(4)])
        # A round is expensive if the master counts its keys meanwhile, and cheap if the part is removed soon.
        speed_limit("CPU time of an upload among 1,500 open ones, relative to none",
                    min(costs[1]) / statistics.median(costs[0]), 3)
