"""A history that is too long for one batch moves to another shard. The test holds up the move halfway.

A shard is a master that owns a share of the keys. When a shard joins, it receives its keys in batches. A
history is all versions of one key, and the null version is the one from before versioning. self.write() and
self.note() record each version, and self.assert_histories() compares the store with that record.
"""
import re
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor

from histories import HistoryTest
from s3 import text, with_endpoint
from shards import ShardsTest, owner
from tcp_relay import TcpRelay
from timing import racing
from waiting import wait_for

VERSIONS = 300  # With this padding, they take more than one batch.
PADDING = {"x-amz-meta-padding": "x" * 1900}
TAGS = "<Tagging><TagSet><Tag><Key>name</Key><Value>%s</Value></Tag></TagSet></Tagging>"


class Gate(TcpRelay):
    """Stands in front of a shard, and holds back a batch that begins within a history until `opened`."""

    def __init__(self):
        self.holding = threading.Event()
        self.opened = threading.Event()
        super().__init__()

    def on_request(self, connection, data):
        # This header has the batch's first index key. The key of an older version contains %01.
        if re.search(rb"Larder-Batch: begin=[^&]*%01", data):
            self.holding.set()
            self.opened.wait()
        return data


class LongHistoryTest(HistoryTest, ShardsTest):
    def assert_tagged(self, key, version):
        """Checks that the version has its own ID as a tag. patiently() retries after a 503."""
        response = self.patiently(lambda: self.s3.get(key, tagging="", versionId=version), 200)
        self.assertEqual(text(response, "TagSet/Tag/Value"), version)

    def test_a_history_stays_complete_while_it_moves(self):
        store = self.new_store(**with_endpoint(volumes=1))
        self.use_new_bucket(store.master)

        # The key will belong to the second shard. Three of its versions have their own IDs as tags.
        candidates = (f"{self.bucket}/k{number}" for number in range(100))
        key = next(key for key in candidates if owner(key, names=[1, 2]) == 2)
        self.write(key, b"null")
        self.set_versioning()
        oldest = self.write(key, b"oldest")
        with ThreadPoolExecutor(max_workers=8) as pool:
            uploads = [pool.submit(self.s3.put, key, b"middle", PADDING) for _ in range(VERSIONS)]
        for upload in uploads:
            response = self.ok(upload.result())
            self.note(key, response, b"middle")
        self.write(key, data=None)  # This adds a delete marker.
        newest = self.write(key, b"newest")
        for version in "null", oldest, newest:
            self.ok(self.s3.put(key, (TAGS % version).encode(), tagging="", versionId=version))

        # The second shard joins, and receives only the first batch.
        gate = self.enterContext(Gate())
        self.addCleanup(gate.opened.set)
        shard = store.new_shard(["--advertise", gate.address])
        gate.target_port = shard.port
        with racing():  # The harness must not wait for the end of the move.
            shard.start()
        wait_for("a batch begins within the history", gate.holding.is_set)

        # The newest versions have arrived. The others must not be reported as missing, or without their tags.
        current = self.patiently(lambda: self.s3.get(key), 200)
        self.assertEqual(current.body, b"newest")
        self.assert_tagged(key, newest)
        for version in "null", oldest:
            self.expect(self.s3.get(key, versionId=version), 503)

        # The move survives a crash of the new shard.
        shard.kill()
        with racing():  # The harness must not wait for the end of the move.
            shard.start()
        gate.opened.set()
        store.wait_settled()
        self.assert_histories()
        for version in "null", oldest, newest:
            self.assert_tagged(key, version)
        self.write(key, b"after the move")


if __name__ == "__main__":
    unittest.main()
