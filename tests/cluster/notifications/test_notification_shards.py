"""A key's sequencer rises across an upgrade, and when the key moves between shards.

The sequencer is the number by which a receiver orders the events of a key. It comes from the index's sequence
number, which counts its changes. A shard is a master that has a part of the keys, and its own index. A shard
that receives keys must skip ahead, so that their sequencers still rise. A long skip is one that needs a
special entry in a cluster's log, which releases before 1.2.0 cannot decode.

join() adds a shard and remove() takes one away, and both wait until the keys have moved. writer() waits for a
cluster's leader, and returns it. client.close() drops the test's connections to a master that has stopped.
"""
import base64
import os
import threading
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

from clocks import Clock
from harness import build_release, from_release
from masters import base64_of
from receivers import Receiver, targets_file
from shards import Groups, ShardsTest
from tool_cases import BackupTest
from waiting import wait_for

KEYS = ["/photos/%d" % number for number in range(12)]
RELEASE_1_1, RELEASE_1_3 = "48906a19", "bcd1197c"  # These are commits.


class SequencerTest(ShardsTest, BackupTest):
    layout = {}

    def setUp(self):
        super().setUp()
        self.receiver, self.rounds = Receiver(self), 0
        options = ["--overwrite", "--webhooks", targets_file(app=self.receiver)]
        self.cluster = self.new_store(volumes=1, subvolumes=1, master_options=options, **self.layout)
        self.cluster.run_larder("bucket", "photos", "--create", "--notify", "app")

    def write_round(self):
        """Overwrites every key. An object's size tells in which round it was written."""
        self.rounds += 1
        for key in KEYS:
            self.soon(lambda key=key: self.cluster.put(key, "v" * self.rounds), 201)

    def write_during(self, move, *args):
        """Writes rounds while move(*args) runs, and one afterwards. Returns the result of the move."""
        moved = threading.Event()

        def keep_writing():
            for _ in range(100):
                if not moved.is_set():
                    self.write_round()
        with ThreadPoolExecutor(1) as thread:
            writing = thread.submit(keep_writing)
            result = move(*args)
            moved.set()
        writing.result()
        self.write_round()
        return result

    def assert_rounds_in_order(self):
        events = self.receiver.wait(self.rounds * len(KEYS))
        events = sorted(events, key=lambda event: event.object["sequencer"])
        # The sequencers have the same length, so their order as text is their order as numbers.
        self.assertEqual({len(event.object["sequencer"]) for event in events}, {16})
        for key in KEYS:
            self.assertEqual([event.object["size"] for event in events if event.key == key],
                             list(range(1, self.rounds + 1)))

    def restart_as_older_release(self, master, release=RELEASE_1_1):
        master.stop()
        self.cluster.client.close()
        master.argv = from_release(build_release(release), master.argv)
        master.start()

    def wait_delivered(self):
        self.receiver.wait(self.rounds * len(KEYS))


class Sequencers(SequencerTest):
    def shifted_clock(self, seconds):
        clock = Clock(self.cluster.path("clock"))
        clock.shift(seconds)
        return clock

    def test_deleted_keys_move_to_a_shard_with_a_slow_clock(self):
        self.cluster.join()
        self.cluster.master.kill()  # After a crash, a master skips a million sequence numbers.
        self.cluster.client.close()
        self.cluster.start_master()
        self.cluster.wait_connected()

        self.write_round()
        for key in KEYS:
            self.expect(self.cluster.delete(key), 204)

        # The new shard's clock is ten minutes slow.
        shard = self.cluster.new_shard()
        self.shifted_clock(-600).apply_to(shard)
        shard.start()
        self.cluster.wait_settled()
        self.write_round()

        # The sequencers still put each key's write, delete and second write in order. A delete has no size.
        events = sorted(self.receiver.wait(3 * len(KEYS)), key=lambda event: event.sequencer)
        for key in KEYS:
            self.assertEqual([event.object.get("size") for event in events if event.key == key], [1, None, 2])

    def test_an_older_release_continues_the_numbers(self):
        self.write_round()
        shard = self.cluster.join()
        self.write_round()
        self.restart_as_older_release(shard)
        self.cluster.wait_connected()
        self.write_round()
        self.assert_rounds_in_order()

    def test_the_clock_goes_back_between_recoveries(self):
        path, _ = self.backup(self.cluster)
        clock = self.shifted_clock(0)

        # The index is restored twice and then rebuilt, each time with an earlier clock.
        for seconds, restores in ((600, True), (300, True), (0, False)):
            clock.shift(seconds)
            self.lose_index(self.cluster)
            with mock.patch.dict(os.environ, clock.environment()):
                if restores:
                    self.restore(self.cluster, path)
                else:
                    self.cluster.run_larder("rebuild", "--db", self.cluster.path("index"),
                                            "--volumes", self.cluster.volumes[0].url)
            self.cluster.start_master(ready=False)
            if restores:
                self.repair(self.cluster)
            self.cluster.wait_master_ready()
            self.write_round()
            self.wait_delivered()

        self.assert_rounds_in_order()

    def test_a_shard_joins_and_leaves(self):
        self.write_round()
        shard = self.write_during(self.cluster.join)
        self.write_during(self.cluster.remove, shard)
        self.assert_rounds_in_order()

    def test_a_shard_joins_a_restored_index(self):
        """Such an index has far higher sequence numbers than a new one."""
        self.write_round()
        path, _ = self.backup(self.cluster)
        self.lose_index(self.cluster)
        self.start_restored(self.cluster, path)
        self.repair(self.cluster)
        self.cluster.wait_master_ready()
        self.write_round()
        self.write_during(self.cluster.join)
        self.assert_rounds_in_order()

    def test_events_that_were_queued_before_an_upgrade(self):
        self.receiver.status = 500
        shard = self.cluster.join()

        # The shard queues one round of events as the older release, and one as the current release.
        for argv in (from_release(build_release(RELEASE_1_1), shard.argv), shard.argv):
            shard.stop()
            self.cluster.client.close()
            shard.argv = argv
            shard.start()
            self.cluster.wait_connected()
            self.write_round()

        self.receiver.status = 200
        self.cluster.remove(shard)
        self.write_round()
        self.assert_rounds_in_order()


class SeveralMasters(SequencerTest):
    """The keys of a shard with high sequence numbers move to a cluster, whose leader then changes."""
    layout = {"kind": Groups, "masters": 2, "etcds": 1}

    def join_rebuilt_shard(self):
        """Returns a stopped shard whose index was rebuilt. Its sequence numbers are then so high that the
        cluster needs a long skip."""
        shard = self.cluster.join()
        self.cluster.lose_index(shard)
        self.cluster.run_larder("rebuild", "--db", shard.dir, "--join", self.cluster.master.url,
                                "--shard", "2")
        return shard

    def move_and_fail_over(self, shard):
        """Starts the shard, moves its keys to the cluster, and changes the leader, with writes after each
        step."""
        self.cluster.client.close()
        shard.start()
        self.cluster.wait_connected()
        # A rebuilt shard asks clients to retry until it has the settings of the buckets again.
        absent = self.cluster.key_of(shard, "/photos/absent")
        wait_for("the shard has the settings", lambda: self.cluster.at(shard, "DELETE", absent).status == 404)

        self.write_round()
        self.cluster.remove(shard)
        self.write_round()

        leader = self.cluster.writer()
        leader.stop()
        self.cluster.writer()
        self.cluster.client.close()
        leader.start()
        self.cluster.wait_master_ready()
        self.write_round()

    def test_an_older_follower_takes_over(self):
        self.restart_as_older_release(self.cluster.followers()[0])
        shard = self.cluster.join()
        shard.kill()
        self.move_and_fail_over(shard)
        self.assert_rounds_in_order()

    def test_a_long_skip(self):
        self.move_and_fail_over(self.join_rebuilt_shard())
        self.assert_rounds_in_order()

    def test_a_long_skip_by_an_earlier_leader(self):
        leader = self.cluster.writer()
        leader.stop()
        new = self.cluster.writer()
        self.restart_as_older_release(leader, RELEASE_1_3)
        new.stop()
        self.assertIs(self.cluster.writer(), leader)
        new.start()
        self.cluster.wait_master_ready()
        self.move_and_fail_over(self.join_rebuilt_shard())
        self.assert_rounds_in_order()

    def test_an_older_follower_is_not_stopped_by_a_long_skip(self):
        follower = self.cluster.followers()[0]
        self.restart_as_older_release(follower)
        # Each master lists its abilities under this key in etcd. "skips" means that it can decode a long
        # skip.
        key = base64_of(b"/larder/positions/" + follower.address.encode())

        def published_position():
            entries = self.cluster.etcd("kv/range", key=key)[1].get("kvs", [])
            return b"".join(base64.b64decode(entry["value"]) for entry in entries)
        wait_for("the follower has published its release", lambda: b"skips" not in published_position())

        # The cluster cannot make the long skip, so only the delivery is checked, and not the order.
        self.move_and_fail_over(self.join_rebuilt_shard())
        self.wait_delivered()
