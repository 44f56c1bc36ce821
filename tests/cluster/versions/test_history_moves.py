"""A history that is too long for one batch moves to another shard. The test holds up the move halfway."""
import contextlib
import re
import select
import socket
import socketserver
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor

from harness import SLOW
from histories import HistoryTest
from s3 import text, with_endpoint
from shards import ShardsTest, owner
from timing import racing

VERSIONS = 300  # With this padding, they take more than one batch.
PADDING = {"x-amz-meta-padding": "x" * 1900}
TAGS = "<Tagging><TagSet><Tag><Key>name</Key><Value>%s</Value></Tag></TagSet></Tagging>"


class Gate(socketserver.ThreadingTCPServer):
    """Relays connections to `port`, but holds back a batch that begins within a history until `opened`."""
    daemon_threads = True

    def __init__(self):
        super().__init__(("127.0.0.1", 0), Relay)
        self.port, self.holding, self.opened = None, threading.Event(), threading.Event()
        threading.Thread(target=self.serve_forever, args=(0.02,), daemon=True).start()

    def close(self):
        self.opened.set()
        self.shutdown()
        self.server_close()


class Relay(socketserver.BaseRequestHandler):
    def handle(self):
        gate = self.server
        with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", gate.port)) as upstream:
            other = {self.request: upstream, upstream: self.request}
            for end in other:
                end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while data := (ready := select.select(list(other), [], [])[0][0]).recv(1 << 16):
                if re.search(rb"Larder-Batch: begin=[^&]*%01", data):
                    gate.holding.set()
                    gate.opened.wait()
                other[ready].sendall(data)


class LongHistoryTest(HistoryTest, ShardsTest):
    def assert_tagged(self, key, version):
        response = self.patiently(lambda: self.s3.get(key, tagging="", versionId=version), 200)
        self.assertEqual(text(response, "TagSet/Tag/Value"), version)

    def test_move(self):
        store = self.new_store(**with_endpoint(volumes=1))
        self.enter(store.master)
        key = next(key for n in range(100) if owner(key := "%s/k%d" % (self.bucket, n), [1, 2]) == 2)
        self.write(key, b"null")
        self.set_versioning()
        oldest = self.write(key, b"oldest")
        with ThreadPoolExecutor(8) as pool:
            for response in pool.map(lambda _: self.s3.put(key, b"middle", PADDING), range(VERSIONS)):
                self.note(key, self.ok(response), b"middle")
        self.write(key, None)
        newest = self.write(key, b"newest")
        for version in "null", oldest, newest:
            self.ok(self.s3.put(key, (TAGS % version).encode(), tagging="", versionId=version))

        gate = Gate()
        self.addCleanup(gate.close)
        shard = store.new_shard(["--advertise", "127.0.0.1:%d" % gate.server_address[1]])
        gate.port = shard.port
        with racing():  # The test acts during the move.
            shard.start()
        self.assertTrue(gate.holding.wait(60 * SLOW), "the history was not split")

        # The newest versions have arrived. The others must not be reported as missing, or without their tags.
        self.assertEqual(self.patiently(lambda: self.s3.get(key), 200).body, b"newest")
        self.assert_tagged(key, newest)
        for version in "null", oldest:
            self.expect(self.s3.get(key, versionId=version), 503)

        shard.kill()
        with racing():  # The test acts during the move.
            shard.start()
        gate.opened.set()
        store.wait_settled()
        self.assert_histories()
        for version in "null", oldest, newest:
            self.assert_tagged(key, version)
        self.write(key, b"after the move")


if __name__ == "__main__":
    unittest.main()
