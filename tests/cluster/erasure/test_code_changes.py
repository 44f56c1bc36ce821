"""--erasure changes while old files remain, and across shards that restart one at a time.

The erasure code K+M replaces the replicas of an object with K data and M parity fragments, of which any K
suffice. A file's label is "replica", or names a fragment, as in "1of2+1". PAUSED stops the background
conversion, and the request REBALANCE converts one object. restart_with() restarts the first master with the
given options in place of its --erasure. --grace is how long replaced files stay on the disks.
"""
import os

from coding import PAUSED, content, files_of, labels_in_record, labels_of, labels_on_disks
from converting import ConversionTest
from harness import BIN, build_release, from_release
from shards import Shards, owner
from timing import racing
from waiting import wait_for, wait_for_log

EARLIER = "48906a19"  # a commit from before erasure coding
REPLICAS = ["replica"] * 3

# One key for each of two shards.
KEYS = [next(key for key in map("/key{}".format, range(100)) if owner(key, [1, 2]) == shard)
        for shard in (1, 2)]


class ChangeTest(ConversionTest):
    def test_files_in_their_grace_period_are_not_in_the_way(self):
        store = self.coded_store("2+1", "--grace", "1h")
        parts = [content(1, 5 << 20), content(2)]
        self.put_in_parts(self.object_key, parts)
        self.expect(store.put("/plain", content(3)), 201)

        # Each change of the code meets the files that the previous change has left.
        for code in "2+1", "off", "2+1":
            self.restart_with(store, "--erasure", code)
            for key, value in (self.object_key, b"".join(parts)), ("/plain", content(3)):
                self.expect(store.request("REBALANCE", key), 204)
                self.assertEqual(labels_in_record(store, key), REPLICAS if code == "off" else labels_of(code))
                self.assert_reads(store, key, value)


class ShardTest(ConversionTest):
    def sharded_store(self, *options):
        store = Shards(volumes=4, subvolumes=1, master_options=["--grace", "0", *PAUSED, *options])
        self.addCleanup(self._close, store)
        for key in KEYS:
            self.expect(store.put(key, content(key)), 201)
        return store

    def restart_shard(self, store, shard, release):
        store.client.close()
        shard.stop()
        shard.argv = from_release(release, shard.argv)
        shard.start()
        store.wait_connected()
        store.wait_ready(shard)

    def rebalance_and_expect(self, store, labels):
        """Rebalances, and checks that both objects end up in files with these labels."""
        store.run_larder("rebalance")
        for key in KEYS:
            wait_for("only these files are left", lambda key=key: labels_on_disks(store, key) == labels)
            self.assert_reads(store, key, content(key))

    def test_rolling_restarts_set_change_and_forget_the_code(self):
        store = self.sharded_store()
        shard = store.join(["--grace", "0"])

        # A shard that runs an earlier release holds up the conversion.
        self.restart_with(store, "--erasure", "2+1")
        self.restart_shard(store, shard, build_release(EARLIER))
        self.assertIn("shard 2", store.request("REBALANCE", KEYS[0]).headers["larder-unconverted"])
        self.assert_reads(store, KEYS[1], content(KEYS[1]))

        # The code is set and then changed. It stays in force when the option is omitted.
        stages = [
            # The master's options, and the code that is then in force.
            (["--erasure", "2+1"], "2+1"),
            (["--erasure", "3+1"], "3+1"),
            ([], "3+1"),
        ]
        for options, code in stages:
            self.restart_with(store, *options)
            self.restart_shard(store, shard, BIN)
            self.assertEqual("--erasure" in store.report(shard)["settings"], bool(options))
            self.rebalance_and_expect(store, labels_of(code))

        # The remembered code also survives a repair and the removal of a shard.
        os.remove(files_of(store, KEYS[1])[0].path)
        store.catch_up()
        store.run_larder("scrub", "--wait")
        self.rebalance_and_expect(store, labels_of("3+1"))
        store.remove(shard)
        self.rebalance_and_expect(store, labels_of("3+1"))

    def test_an_earlier_master_joins_a_coded_store_only_after_its_upgrade(self):
        store = self.sharded_store("--erasure", "2+1")
        self.rebalance_and_expect(store, labels_of("2+1"))
        self.restart_with(store)  # The store has fragments, although the option is now omitted.

        # A shard of the earlier release may not join.
        shard = store.new_shard([])
        shard.argv = from_release(build_release(EARLIER), shard.argv)
        shard.start()
        wait_for_log(shard, "erasure coding")
        self.assertFalse(store.map(store.master)["joins"])

        # After its upgrade, it joins and takes over its key.
        with racing():
            self.restart_shard(store, shard, BIN)
        store.wait_settled()
        self.assertEqual(store.own_keys(shard), KEYS[1:])
        self.rebalance_and_expect(store, labels_of("2+1"))
