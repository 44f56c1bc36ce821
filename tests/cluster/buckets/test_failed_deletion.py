"""A DeleteBucket that finds it cannot proceed leaves the bucket's settings as clients have set them."""
import contextlib
import re
import select
import socket
import socketserver
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor

from harness import SLOW
from s3 import S3Test, endpoint_of, with_endpoint
from shards import ShardsTest, owner
from timing import racing

VERSIONING = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
LOOKUP = re.compile(rb"(GET|HEAD|POST) /(?!admin/shards)")


def policy(bucket, prefix=""):
    return ('{"Version":"2012-10-17", "Statement":[{"Effect":"Allow", "Principal":"*", '
            '"Action":"s3:GetObject", "Resource":"arn:aws:s3:::%s/%s*"}]}' % (bucket[1:], prefix)).encode()


class Gate(socketserver.ThreadingTCPServer):
    """Relays connections to a shard's `port`. Once `admit` is set and the shard has received settings
    without versioning, each lookup or listing is refused unless admit() returns true."""
    daemon_threads = True

    def __init__(self):
        super().__init__(("127.0.0.1", 0), Relay)
        self.port, self.admit, self.cleared = None, None, False
        threading.Thread(target=self.serve_forever, args=(0.02,), daemon=True).start()


class Relay(socketserver.BaseRequestHandler):
    def handle(self):
        gate = self.server
        with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", gate.port)) as upstream:
            other = {self.request: upstream, upstream: self.request}
            while data := (ready := select.select(list(other), [], [])[0][0]).recv(1 << 16):
                admit = gate.admit
                if admit and data.startswith(b"PUT /admin/settings-copies") and b'"versioning"' not in data:
                    gate.cleared = True
                if admit and gate.cleared and LOOKUP.match(data) and not admit():
                    self.request.sendall(b"HTTP/1.1 500 Failed\r\nContent-Length: 0\r\n"
                                         b"Connection: close\r\n\r\n")
                    return
                other[ready].sendall(data)


class FailedDeletionTest(S3Test, ShardsTest):
    def start(self, marker_shard):
        """Returns a store, the gate of its shard 2, and a bucket whose policy is stored by shard 1."""
        store = self.new_store(**with_endpoint(volumes=1))
        self.enter(store.master)
        gate = self.enterContext(Gate())
        self.addCleanup(gate.shutdown)
        shard = store.new_shard(["--advertise", "127.0.0.1:%d" % gate.server_address[1]])
        gate.port = shard.port
        with racing():  # The next two lines wait for the shard.
            shard.start()
        store.wait_settled()
        store.wait_connected()
        bucket = next(name for name in map("/kept-{}".format, range(999))
                      if [owner("/admin/s3/" + kind + name, [1, 2]) for kind in "cb"] == [1, marker_shard])
        self.ok(self.s3.put(bucket))
        self.expect(self.s3.put(bucket, policy(bucket), policy=""), 204)
        self.ok(self.s3.put(bucket, VERSIONING, versioning=""))
        return store, gate, bucket

    def test_the_settings_remain_although_the_bucket_cannot_be_looked_up(self):
        _, gate, bucket = self.start(marker_shard=2)
        gate.admit = lambda: False
        self.expect(self.s3.delete(bucket), 503)
        gate.admit = None
        self.assertTrue(gate.cleared)
        self.assertEqual(self.ok(self.s3.get(bucket, policy="")).body, policy(bucket))
        self.assertIn(b"Enabled", self.ok(self.s3.get(bucket, versioning="")).body)

    def test_a_policy_that_was_stored_meanwhile_stays(self):
        bucket = self.interrupt(lambda bucket: self.s3.put(bucket, policy(bucket, "narrower/"), policy=""))
        self.assertEqual(self.ok(self.s3.get(bucket, policy="")).body, policy(bucket, "narrower/"))

    def test_a_policy_that_was_deleted_meanwhile_does_not_return(self):
        bucket = self.interrupt(lambda bucket: self.s3.delete(bucket, policy=""))
        self.refused(self.s3.get(bucket, policy=""), 404, "NoSuchBucketPolicy")

    def interrupt(self, change):
        """Makes the change during the last search of a DeleteBucket, which then fails."""
        store, gate, bucket = self.start(marker_shard=1)
        searching, stored = threading.Event(), threading.Event()

        def refuse_later():
            searching.set()
            stored.wait(60 * SLOW)
            return False
        gate.admit = refuse_later
        with ThreadPoolExecutor() as pool:
            deletion = pool.submit(endpoint_of(store.master).delete, bucket)
            self.assertTrue(searching.wait(60 * SLOW))
            response = change(bucket)
            stored.set()
        self.expect(response, 204)
        self.expect(deletion.result(), 503)
        self.assertIn(b"Enabled", self.ok(self.s3.get(bucket, versioning="")).body)
        return bucket


if __name__ == "__main__":
    unittest.main()
