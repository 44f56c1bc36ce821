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
        self.holding, self.opened = threading.Event(), threading.Event()
        super().__init__()

    def on_request(self, connection, data):
        # This header has the batch's first index key. The key of an older version contains %01.
        if re.search(rb"Larder-Batch: begin=[^&]*%01", data):
            self.holding.set()
            self.opened.wait()
        return data


class LongHistoryTest(HistoryTest, ShardsTest):
    def assert_tagged(self, key, version):
        response = self.patiently(lambda: self.s3.get(key, tagging="", versionId=version), 200)
        self.assertEqual(text(response, "TagSet/Tag/Value"), version)

    def test_a_history_stays_complete_while_it_moves(self):
        store = self.new_store(**with_endpoint(volumes=1))
        self.use_new_bucket(store.master)

        # The key will belong to the second shard. Three of its versions have their own IDs as tags.
        candidates = (f"{self.bucket}/k{number}" for number in range(100))
        key = next(key for key in candidates if owner(key, [1, 2]) == 2)  # The shards are 1 and 2.
        self.write(key, b"null")
        self.set_versioning()
        oldest = self.write(key, b"oldest")
        with ThreadPoolExecutor(8) as pool:
            for response in pool.map(lambda _: self.s3.put(key, b"middle", PADDING), range(VERSIONS)):
                self.note(key, self.ok(response), b"middle")
        self.write(key, None)  # This adds a delete marker.
        newest = self.write(key, b"newest")
        for version in "null", oldest, newest:
            self.ok(self.s3.put(key, (TAGS % version).encode(), tagging="", versionId=version))

        # The second shard joins, and receives only the first batch.
        gate = self.enterContext(Gate())
        self.addCleanup(gate.opened.set)
        shard = store.new_shard(["--advertise", gate.address])
        gate.target_port = shard.port
        with racing():  # The test acts during the move.
            shard.start()
        wait_for("a batch begins within the history", gate.holding.is_set)

        # The newest versions have arrived. The others must not be reported as missing, or without their tags.
        self.assertEqual(self.patiently(lambda: self.s3.get(key), 200).body, b"newest")
        self.assert_tagged(key, newest)
        for version in "null", oldest:
            self.expect(self.s3.get(key, versionId=version), 503)

        # The move survives a crash of the new shard.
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
