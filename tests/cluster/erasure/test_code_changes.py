"""Tests changes of --erasure while old files remain, and across shards that restart one at a time.

The erasure code K+M replaces the replicas of an object with K data and M parity fragments, of which any K
suffice. A file's label is "replica", or names a fragment, as in "1of2+1". The background conversion is
paused, and the request REBALANCE converts one object. restart_with() restarts the first master with the given
options in place of its --erasure. --grace is how long replaced files stay on the disks.
"""
import os

from coding import PAUSED, content, files_of, labels_in_record, labels_of, labels_on_disks
from converting import ConversionTest
from s3 import MIB
from shards import Shards, owner
from waiting import wait_for

REPLICAS = ["replica"] * 3


def key_of_shard(number):
    """Returns a key that belongs to this shard once the store has the shards 1 and 2."""
    candidates = (f"/key{n}" for n in range(100))
    return next(key for key in candidates if owner(key, [1, 2]) == number)


FIRST_SHARD_KEY = key_of_shard(1)
SECOND_SHARD_KEY = key_of_shard(2)


class ChangeTest(ConversionTest):
    def test_files_in_their_grace_period_do_not_block_the_next_conversion(self):
        store = self.coded_store("2+1", "--grace", "1h")
        parts = [content("first part", 5 * MIB), content("last part")]
        self.put_in_parts(self.object_key, parts)
        self.expect(store.put("/plain", content("plain")), 201)
        objects = {self.object_key: b"".join(parts), "/plain": content("plain")}

        def change_code(code, expected_labels):
            self.restart_with(store, "--erasure", code)
            for key, value in objects.items():
                self.expect(store.request("REBALANCE", key), 204)
                self.assertEqual(labels_in_record(store, key), expected_labels)
                self.assert_reads(store, key, value)

        # Each conversion leaves its old files on the disks, where the next conversion needs their names.
        change_code("2+1", expected_labels=labels_of("2+1"))
        change_code("off", expected_labels=REPLICAS)
        change_code("2+1", expected_labels=labels_of("2+1"))


class ShardTest(ConversionTest):
    def one_shard_with_both_keys(self):
        """Starts a store with one shard so far, and stores FIRST_SHARD_KEY and SECOND_SHARD_KEY."""
        store = Shards(volumes=4, subvolumes=1, master_options=["--grace", "0", *PAUSED])
        self.addCleanup(self._close, store)
        for key in FIRST_SHARD_KEY, SECOND_SHARD_KEY:
            self.expect(store.put(key, content(key)), 201)
        return store

    def restart_shard(self, store, shard):
        store.client.close()
        shard.stop()
        shard.start()
        store.wait_connected()
        store.wait_ready(shard)

    def rebalance_and_expect(self, store, labels):
        """Rebalances, and checks that both objects end up in files with these labels."""
        store.run_larder("rebalance")
        for key in FIRST_SHARD_KEY, SECOND_SHARD_KEY:
            wait_for("only these files are left", lambda key=key: labels_on_disks(store, key) == labels)
            self.assert_reads(store, key, content(key))

    def test_rolling_restarts_set_change_and_remember_the_code(self):
        store = self.one_shard_with_both_keys()
        second_shard = store.join(["--grace", "0"])

        # The second shard gets the option from the first, and both convert.
        self.restart_with(store, "--erasure", "2+1")
        self.restart_shard(store, second_shard)
        self.assertIn("--erasure", store.report(second_shard)["settings"])
        self.rebalance_and_expect(store, labels_of("2+1"))

        # Both shards follow a change of the code.
        self.restart_with(store, "--erasure", "3+1")
        self.restart_shard(store, second_shard)
        self.assertIn("--erasure", store.report(second_shard)["settings"])
        self.rebalance_and_expect(store, labels_of("3+1"))

        # The objects keep their code when the option is omitted.
        self.restart_with(store)
        self.restart_shard(store, second_shard)
        self.assertNotIn("--erasure", store.report(second_shard)["settings"])
        self.rebalance_and_expect(store, labels_of("3+1"))

        # They keep it through the repair of a lost fragment.
        os.remove(files_of(store, SECOND_SHARD_KEY)[0].path)
        store.catch_up()
        store.run_larder("scrub", "--wait")
        self.rebalance_and_expect(store, labels_of("3+1"))

        # They also keep it through the removal of a shard.
        store.remove(second_shard)
        self.rebalance_and_expect(store, labels_of("3+1"))
