"""The cost of S3 requests grows no faster than the work that they ask for."""
import os
import statistics
from concurrent.futures import ThreadPoolExecutor

from s3 import S3Test, text, texts
from timing import has_speed_limit, speed_limit
from waiting import wait_for


def cpu_seconds(server):
    """Returns the CPU time of all threads. The first number in schedstat is that time in nanoseconds."""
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
    def list_buckets(self, page_size, **query):
        names = []
        token = ""
        while token is not None:
            page = self.ok(self.s3.get("/", max_buckets=page_size, continuation_token=token, **query))
            names += texts(page, "Buckets/Bucket/Name")
            token = text(page, "ContinuationToken")
        return names

    def test_pages_of_buckets_are_complete_and_in_order(self):
        cluster = self.start_s3_store(volumes=1)

        # A bucket that S3 creates has a marker, which is an internal object. The others exist only because
        # they have keys. "-" and "." sort before "/", so their keys are in another order than their names.
        marked = ["aaa-c", "aab", "ccc"]
        unmarked = ["aaa", "aaa-b", "aaa-b-1", "aaa-b-2", "aaa-b-3", "aaa-b.4", "aaa.d", "bbb"]
        for name in marked:
            self.ok(self.s3.put("/" + name))
        for name in [*unmarked, "aab"]:
            cluster.put("/%s/k" % name, b"v")
        cluster.put("/aaa-a", b"not in a bucket")

        names = sorted([*marked, *unmarked, self.bucket[1:]])
        with_prefix = [name for name in names if name.startswith("aaa-")]
        for page_size in (1, 2, 3, 5, 100):
            self.assertEqual(self.list_buckets(page_size), names)
            self.assertEqual(self.list_buckets(page_size, prefix="aaa-"), with_prefix)

    def cost_of_100_pages(self, cluster):
        before = cpu_seconds(cluster.master)
        for _ in range(100):
            self.ok(self.s3.get("/", max_buckets=10, continuation_token="many0050"))
        return cpu_seconds(cluster.master) - before

    @has_speed_limit
    def test_a_page_of_buckets_costs_the_same_among_many(self):
        def create_bucket(number):
            self.ok(self.s3.put("/many%04d" % number))

        cluster = self.start_s3_store(volumes=1)
        in_parallel(create_bucket, range(100))
        among_few = self.cost_of_100_pages(cluster)

        in_parallel(create_bucket, range(2000))
        among_many = self.cost_of_100_pages(cluster)

        speed_limit("CPU time of a page among 2,000 buckets, relative to 100", among_many / among_few, 3)

    def cost_of_an_upload(self, cluster):
        """Returns the master's CPU time for one multipart upload, until its part has been removed.

        It polls only the part's own path. Listing all files would take longer among many uploads, and the
        master's periodic work during that time would count as well."""
        key = self.bucket + "/z"
        before = cpu_seconds(cluster.master)
        upload = self.begin_multipart(key, [b"v"])
        part = "/admin/s3/p%s\1%s/00001" % (key, upload)  # This is the internal key of part 1.
        self.assertTrue(cluster.places_with(part))
        self.ok(self.s3.complete(key, upload, [b"v"]))
        wait_for("the part is removed", lambda: not cluster.places_with(part))
        return cpu_seconds(cluster.master) - before

    @has_speed_limit
    def test_a_complete_costs_the_same_among_many_open_uploads(self):
        cluster = self.start_s3_store(volumes=1)
        alone = [self.cost_of_an_upload(cluster) for _ in range(4)]

        open_keys = ["%s/open%d" % (self.bucket, number) for number in range(1500)]
        in_parallel(lambda key: self.begin_multipart(key, [b"v"]), open_keys)
        among_many = [self.cost_of_an_upload(cluster) for _ in range(4)]

        # A round is expensive if the master counts its keys meanwhile, and cheap if the part is removed soon.
        speed_limit("CPU time of an upload among 1,500 open ones, relative to none",
                    min(among_many) / statistics.median(alone), 3)
