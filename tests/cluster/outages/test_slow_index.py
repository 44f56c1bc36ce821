"""Once a master has seen that its index is on a slow disk, a cached key does not wait for that disk.

SlowReads delays the master's reads from its index by a number of milliseconds, and release() lets the waiting
reads finish. A native GET or HEAD succeeds with a 302 to a volume server.
"""
import random
from concurrent.futures import ThreadPoolExecutor

from harness import SLOW, ClusterTest, fetch
from s3 import endpoint_of, with_endpoint
from slow_reads import FOREVER_MS, SlowReads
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
        cluster = self.new_cluster(**options, volume_options=["--sync", "none"])
        s3 = endpoint_of(cluster.master)
        self.cluster = cluster
        self.s3 = s3
        self.expect(s3.put("/bucket"), 200)
        self.expect(s3.put(CACHED, b"cached"), 200)
        with ThreadPoolExecutor(max_workers=8) as pool:
            uploads = [pool.submit(s3.put, key, b"old") for key in KEYS]
        for upload in uploads:
            self.expect(upload.result(), 200)

        # Restart the master on a disk whose reads the test can delay.
        cluster.master.stop()
        self.disk = SlowReads(cluster.path("slow"))
        self.disk.apply_to(cluster.master)
        cluster.start_master()
        cluster.settle()
        self.read_cached_key()

        # Every 50th key is in another block of the index, so a request for it must read from the disk.
        uncached_keys = iter(KEYS[50::50])

        # One slow read shows the master that the disk is slow.
        self.disk.delay(milliseconds=500)
        self.expect(self.native_request("GET", next(uncached_keys)), 302)

        # Reads do not hold up the cached key.
        response = self.with_hanging_reads(self.native_request, "GET", next(uncached_keys))
        self.expect(response, 302)
        response = self.with_hanging_reads(s3.get, next(uncached_keys))
        self.assertEqual(response.body, b"old")
        response = self.with_hanging_reads(s3.get, "/bucket/missing")
        self.expect(response, 404)

        # Neither do an overwrite, a failed precondition and a copy.
        overwritten_key = next(uncached_keys)
        response = self.with_hanging_reads(s3.put, overwritten_key, b"new")
        self.expect(response, 200)
        response = self.with_hanging_reads(s3.put, next(uncached_keys), b"new", {"If-Match": '"other"'})
        self.expect(response, 412)
        response = self.with_hanging_reads(s3.copy, next(uncached_keys), next(uncached_keys))
        self.expect(response, 200)

        # Neither do deletes.
        deleted_key = next(uncached_keys)
        response = self.with_hanging_reads(s3.delete, deleted_key)
        self.expect(response, 204)
        response = self.with_hanging_reads(self.native_request, "DELETE", next(uncached_keys))
        self.expect(response, 204)

        # Without --overwrite, the native API refuses to replace an object, which it must look up first.
        response = self.with_hanging_reads(self.native_request, "PUT", next(uncached_keys), b"new")
        self.expect(response, 403)

        # The nine requests have really waited for the disk, and the changes have taken effect.
        self.assertGreaterEqual(self.disk.releases, 9)
        self.assertEqual(s3.get(overwritten_key).body, b"new")
        self.expect(s3.get(deleted_key), 404)
