"""What the metrics count, and what a browser gets at the master's port.

start_s3_store() provides the S3 client self.s3, and has created self.bucket with one S3 PUT. The census is
the master's count of its keys. "Own keys" are the store's internal ones, such as the marker of a bucket.
"""
import pathlib
import re
import time
import unittest

from harness import ClusterTest, fetch
from s3 import S3Test, endpoint_of
from timing import no_stalls
from waiting import wait_for

BROWSER = {"Accept": "text/html,application/xhtml+xml,*/*;q=0.8"}


def metrics(server):
    """Returns the value of each series, by its name with the labels."""
    values = {}
    for line in fetch("GET", server.url + "/admin/metrics").body.decode().splitlines():
        if not line.startswith("#"):
            series, value = line.split()
            values[series] = float(value)
    return values


def requests_by_kind(server, api=None):
    """Returns the number of requests of each kind, except those for /admin/. Only a master has the label
    `api`, which is "s3", or "plain" for the native API."""
    api_label = f'api="{api}",' if api else ""
    counts = {}
    for series, count in metrics(server).items():
        match = re.search(r'_count{%skind="(?!admin)(\w+)"' % api_label, series)
        if match and count:
            counts[match[1]] = count
    return counts


class MetricsTest(S3Test):
    def wait_metrics(self, cluster, **wanted):
        """Waits until the master's metrics have these values. The names lack the prefix "larder_"."""
        series = {"larder_" + name: value for name, value in wanted.items()}
        wait_for(str(wanted), lambda: series.items() <= metrics(cluster.master).items(), every=0.1)

    def test_the_numbers_of_keys_and_bytes_leave_out_internal_keys(self):
        cluster = self.start_s3_store(volumes=2)

        # Each object is named after its size. One is overwritten, and two are removed.
        for size in range(101):
            self.ok(self.s3.put(f"{self.bucket}/{size}", b"x" * size))
        self.ok(self.s3.put(self.bucket + "/1", b"x" * 1001))
        self.expect(cluster.delete(self.bucket + "/20"), 204)
        self.expect(cluster.request("UNLINK", self.bucket + "/30"), 204)
        objects = 101 - 2
        total_size = sum(range(101)) + (1001 - 1) - 20 - 30

        self.begin_multipart(self.bucket + "/open", [b"a part"])
        own_keys = 3  # The bucket, the upload and its part.

        # The restarted master counts all keys, and census_whole says that this count is complete.
        cluster.master.stop()
        cluster.start_master()
        self.wait_metrics(cluster, keys=objects, values_bytes=total_size, keys_unsized=0, own_keys=own_keys,
                          census_whole=1)
        self.assertTrue(cluster.admin("/admin/status")["room"]["exact"])

        # Without one volume, the keys of both kinds are under-replicated ("below").
        cluster.volumes[0].kill()
        self.wait_metrics(cluster, keys=objects, values_bytes=total_size, keys_below=objects + own_keys,
                          census_whole=1)
        status = cluster.admin("/admin/status")
        self.assertEqual(status["census"]["below"], objects)
        self.assertEqual(status["census"]["own_below"], own_keys)
        self.assertIn("3 of 3 buckets, upload parts and old versions have fewer than 2 available replicas",
                      str(status["problems"]))

    def test_requests_are_counted_and_timed_by_api_and_kind(self):
        cluster = self.start_s3_store("--s3-domain", "s3.example", volumes=1)
        key = self.bucket + "/key"
        bucket_in_host = endpoint_of(cluster.master, host=self.bucket.removeprefix("/") + ".s3.example")

        # One upload takes longer than 0.1 s, because its last byte is held back.
        slow = self.put_all_but_last_byte(key, b"value")
        time.sleep(0.15)
        slow.send(b"e")
        self.ok(slow.answer())

        # S3 gets two GETs, a HEAD and three listings.
        self.ok(self.s3.get(key))
        self.ok(bucket_in_host.get("/key"))
        self.ok(self.s3.head(key))
        self.ok(self.s3.get(self.bucket))
        self.ok(self.s3.get(self.bucket + "/"))
        self.ok(bucket_in_host.get("/"))

        # The native API gets a GET, a listing and a DELETE, and the volume server gets a listing.
        self.ok(cluster.get(key))
        cluster.list()
        self.expect(cluster.delete(key), 204)
        self.ok(fetch("GET", cluster.volumes[0].url + "/"))

        # The second S3 PUT is the one that has created the bucket.
        self.assertEqual(requests_by_kind(cluster.master, api="s3"),
                         {"put": 2, "get": 2, "head": 1, "list": 3})
        self.assertEqual(requests_by_kind(cluster.master, api="plain"), {"get": 1, "list": 1, "delete": 1})
        self.assertGreaterEqual(set(requests_by_kind(cluster.volumes[0])), {"put", "get", "list", "delete"})

        # The histogram of the two PUTs shows the slow upload.
        values = metrics(cluster.master)
        self.assertLess(values['larder_request_duration_seconds_bucket{api="s3",kind="put",le="0.1"}'], 2)
        self.assertEqual(values['larder_request_duration_seconds_bucket{api="s3",kind="put",le="60"}'], 2)
        self.assertGreater(values['larder_request_duration_seconds_sum{api="s3",kind="put"}'], 0.1)


class BrowserTest(ClusterTest):
    def assert_only_browsers_get_the_page(self, cluster, refusal):
        """Only a browser's plain GET of "/" gets the page. Similar requests get the status `refusal`."""
        page = self.expect(cluster.get("/", **BROWSER), 200)
        self.assertEqual(page.headers["content-type"], "text/html; charset=utf-8")
        self.assertIn(b"larder console", page.body)

        self.expect(cluster.get("/"), refusal)
        self.expect(cluster.get("/", Accept="*/*"), refusal)
        self.expect(cluster.request("GET", "/", headers=BROWSER, query="x"), refusal)
        self.expect(cluster.request("DELETE", "/", headers=BROWSER), refusal)

    @no_stalls  # A master without volumes waits 1.5 seconds for them to register.
    def test_only_browsers_get_the_page_whether_or_not_the_store_has_credentials(self):
        cluster = self.new_cluster(volumes=0, replicas=1, start=False)
        cluster.master.start()

        self.assert_only_browsers_get_the_page(cluster, refusal=400)
        self.expect(cluster.get("/key", **BROWSER), 404)

        # The master restarts with credentials, which the browser does not send.
        cluster.master.stop()
        credentials = pathlib.Path(cluster.path("credentials"))
        credentials.touch(mode=0o600)
        credentials.write_text("tester only-for-this-test admin\n")
        cluster.master.argv += ["--credentials", str(credentials)]
        cluster.master.start()

        self.assert_only_browsers_get_the_page(cluster, refusal=401)
        self.expect(cluster.get("/key", **BROWSER), 401)


if __name__ == "__main__":
    unittest.main()
