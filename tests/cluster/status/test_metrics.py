"""What the metrics count, and what a browser gets at the master's port."""
import pathlib
import re
import time
import unittest

from harness import ClusterTest, fetch
from s3 import S3Test, endpoint_of
from timing import no_stalls
from waiting import wait_for


def metrics(server):
    lines = fetch("GET", server.url + "/admin/metrics").body.decode().splitlines()
    return {line.split()[0]: float(line.split()[1]) for line in lines if not line.startswith("#")}


def requests_by_kind(server, labels=""):
    """Returns the number of requests of each kind, except those for /admin/."""
    return {found[1]: count for name, count in metrics(server).items()
            if count and (found := re.search(r'_count{%skind="(?!admin)(\w+)"' % labels, name))}


class MetricsTest(S3Test):
    def wait_metrics(self, cluster, **wanted):
        """Waits until the master's metrics have these values. The names lack the prefix "larder_"."""
        series = {"larder_" + name: value for name, value in wanted.items()}
        wait_for(str(wanted), lambda: series.items() <= metrics(cluster.master).items(), every=0.1)

    def test_keys_and_bytes_are_the_clients(self):
        cluster = self.start_s3_store(volumes=2)

        # The clients end up with 99 objects of 6000 bytes in all: 0 + 1 + ... + 100 = 5050, plus 1000, minus
        # 20 and 30. The bucket, the upload and its part are the store's own three keys.
        for size in range(101):
            self.ok(self.s3.put("%s/%d" % (self.bucket, size), b"x" * size))
        self.ok(self.s3.put(self.bucket + "/1", b"x" * 1001))
        self.expect(cluster.delete(self.bucket + "/20"), 204)
        self.expect(cluster.request("UNLINK", self.bucket + "/30"), 204)
        self.begin_multipart(self.bucket + "/open", [b"a part"])

        # The restarted master counts all keys, and census_whole says that this count is complete.
        cluster.master.stop()
        cluster.start_master()
        self.wait_metrics(cluster, keys=99, values_bytes=6000, keys_unsized=0, own_keys=3, census_whole=1)
        self.assertTrue(cluster.admin("/admin/status")["room"]["exact"])

        # Without one volume, the keys of both kinds are under-replicated.
        cluster.volumes[0].kill()
        self.wait_metrics(cluster, keys=99, values_bytes=6000, keys_below=102, census_whole=1)
        status = cluster.admin("/admin/status")
        self.assertEqual((status["census"]["below"], status["census"]["own_below"]), (99, 3))
        self.assertIn("3 of 3 buckets, upload parts and old versions have fewer than 2 available replicas",
                      str(status["problems"]))

    def test_latencies_by_kind(self):
        cluster = self.start_s3_store("--s3-domain", "s3.example", volumes=1)
        key = self.bucket + "/key"

        # One upload takes longer than 0.1 s, because its last byte is held back.
        slow = self.put_all_but_last_byte(key, b"value")
        time.sleep(0.15)
        self.ok(slow.send(b"e").answer())

        by_host = endpoint_of(cluster.master, host=self.bucket[1:] + ".s3.example")
        for response in (self.s3.get(key), by_host.get("/key"), self.s3.head(key), self.s3.get(self.bucket),
                         self.s3.get(self.bucket + "/"), by_host.get("/"), cluster.get(key)):
            self.ok(response)
        cluster.list()
        self.expect(cluster.delete(key), 204)
        self.ok(fetch("GET", cluster.volumes[0].url + "/"))

        # The other S3 PUT has created the bucket. "plain" is the native API.
        self.assertEqual(requests_by_kind(cluster.master, 'api="s3",'),
                         {"put": 2, "get": 2, "head": 1, "list": 3})
        self.assertEqual(requests_by_kind(cluster.master, 'api="plain",'), {"get": 1, "list": 1, "delete": 1})
        self.assertGreaterEqual(set(requests_by_kind(cluster.volumes[0])), {"put", "get", "list", "delete"})

        # The histogram of the two PUTs shows the slow upload.
        values = metrics(cluster.master)
        duration, puts = "larder_request_duration_seconds", 'api="s3",kind="put"'
        self.assertLess(values[f'{duration}_bucket{{{puts},le="0.1"}}'], 2)
        self.assertEqual(values[f'{duration}_bucket{{{puts},le="60"}}'], 2)
        self.assertGreater(values[f"{duration}_sum{{{puts}}}"], 0.1)


class BrowserTest(ClusterTest):
    @no_stalls  # A master without volumes waits 1.5 seconds for them to register.
    def test_only_browsers_get_the_page(self):
        browser = {"Accept": "text/html,application/xhtml+xml,*/*;q=0.8"}
        cluster = self.new_cluster(volumes=0, replicas=1, start=False)
        credentials = pathlib.Path(cluster.path("credentials"))
        credentials.touch(0o600)
        credentials.write_text("tester only-for-this-test admin\n")

        # A browser gets the page with or without credentials, but only for a plain GET of "/".
        for options, refusal in (([], 400), (["--credentials", str(credentials)], 401)):
            cluster.master.argv += options
            cluster.master.start()
            page = self.expect(cluster.get("/", **browser), 200)
            self.assertEqual(page.headers["content-type"], "text/html; charset=utf-8")
            self.assertIn(b"larder console", page.body)
            self.expect(cluster.get("/"), refusal)
            self.expect(cluster.get("/", Accept="*/*"), refusal)
            self.expect(cluster.request("GET", "/", None, browser, query="x"), refusal)
            self.expect(cluster.request("DELETE", "/", None, browser), refusal)
            self.expect(cluster.get("/key", **browser), 401 if options else 404)
            cluster.master.stop()


if __name__ == "__main__":
    unittest.main()
