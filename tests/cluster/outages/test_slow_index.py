"""Once a master has seen that its index is on a slow disk, a cached key does not wait for that disk.

SlowIndex delays the master's reads from its index by a number of milliseconds, and release() lets the waiting
reads finish. A native GET or HEAD succeeds with a 302 to a volume server.
"""
import random
from concurrent.futures import ThreadPoolExecutor

from harness import SLOW, ClusterTest, fetch
from s3 import endpoint_of, with_endpoint
from slow_index import FOREVER_MS, SlowIndex
from waiting import wait_for

# The keys are long and random, so that they do not fit in the cache, and a block holds only a few.
KEYS = [f"/bucket/{number:03}" + random.Random(number).randbytes(490).hex() for number in range(600)]
CACHED = "/bucket/cached"


class SlowIndexTest(ClusterTest):
    def with_hanging_reads(self, request, *arguments):
        """Returns the response to a request that needs the disk. Each of its reads hangs until the
        master's only event loop has served a cached key through both APIs."""
        self.disk.delay(FOREVER_MS)
        with ThreadPoolExecutor(1) as pool:
            try:
                response = pool.submit(request, *arguments)
                while not response.done():
                    wait_for("a read hangs", lambda: self.disk.waiting() or response.done(), every=0.002)
                    self.read_cached_key()
                    self.disk.release()
            finally:
                self.disk.delay(0)
        return response.result()

    def read_cached_key(self):
        self.expect(self.native_request("HEAD", CACHED), 302)
        self.expect(self.s3.head(CACHED), 200)

    def native_request(self, method, key, body=None):
        return fetch(method, self.cluster.key_url(key), body, follow=False, timeout=30 * SLOW)

    def test_cached_keys_are_served_while_reads_hang(self):
        options = with_endpoint("--threads", "1", "--cache", "1M", "--sync", "none", volumes=1)
        self.cluster = cluster = self.new_cluster(**options, volume_options=["--sync", "none"])
        self.s3 = s3 = endpoint_of(cluster.master)
        self.expect(s3.put("/bucket"), 200)
        self.expect(s3.put(CACHED, b"cached"), 200)
        with ThreadPoolExecutor(8) as pool:
            self.assertEqual(set(pool.map(lambda key: s3.put(key, b"old").status, KEYS)), {200})

        # Restart the master on a disk whose reads the test can delay.
        cluster.master.stop()
        self.disk = SlowIndex(cluster.path("slow"))
        self.disk.apply_to(cluster.master)
        cluster.start_master()
        cluster.settle()
        self.read_cached_key()

        # One slow read shows the master that the disk is slow.
        self.disk.delay(500)
        self.expect(self.native_request("GET", KEYS[50]), 302)

        # Each request has a key in another block of the index, so it must read from the disk.
        self.expect(self.with_hanging_reads(self.native_request, "GET", KEYS[100]), 302)
        self.assertEqual(self.with_hanging_reads(s3.get, KEYS[150]).body, b"old")
        self.expect(self.with_hanging_reads(s3.get, "/bucket/missing"), 404)
        self.expect(self.with_hanging_reads(s3.put, KEYS[200], b"new"), 200)
        self.expect(self.with_hanging_reads(s3.put, KEYS[250], b"new", {"If-Match": '"other"'}), 412)
        self.expect(self.with_hanging_reads(s3.copy, KEYS[300], KEYS[350]), 200)
        self.expect(self.with_hanging_reads(s3.delete, KEYS[400]), 204)
        self.expect(self.with_hanging_reads(self.native_request, "DELETE", KEYS[450]), 204)
        # Without --overwrite, the native API refuses to replace an object.
        self.expect(self.with_hanging_reads(self.native_request, "PUT", KEYS[500], b"new"), 403)

        # The nine requests have really waited for the disk, with at least nine releases in all.
        self.assertGreater(self.disk.releases, 8)
        self.assertEqual(s3.get(KEYS[200]).body, b"new")
        self.expect(s3.get(KEYS[400]), 404)
