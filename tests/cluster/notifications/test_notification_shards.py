"""A key's sequencer rises across an upgrade, and when the key moves between shards.

The sequencer is the number by which a receiver orders the events of a key. It comes from the index's sequence
number, which counts its changes. A shard is a master that has a part of the keys, and its own index. A shard
that receives keys must skip ahead, so that their sequencers still rise. A long skip is one that needs a
special entry in a cluster's log.

Each test starts with one shard, whose bucket "photos" sends its events to `self.receiver`. join() adds a
shard and remove() takes one away, and both wait until the keys have moved. writer() waits for a cluster's
leader, and returns it. client.close() drops the test's connections to a master that has stopped.
"""
import os
import threading
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

from clocks import Clock
from fixtures import Fixture
from harness import BIN
from receivers import Receiver, targets_file
from shards import Groups, ShardsTest
from tool_cases import BackupTest
from waiting import wait_for

KEYS = ["/photos/%d" % number for number in range(12)]
MINUTE = 60

# A commit of each release.
RELEASE_1_1 = "48906a19"
RELEASE_1_3 = "bcd1197c"


def writes_in(events):
    """Returns the sequencer, the key and the size of each event."""
    return [(event.object["sequencer"], event.key, event.object["size"]) for event in events]


class SequencerTest(ShardsTest, BackupTest):
    layout = {}  # further arguments of new_store()
    fixture = None  # A test of an earlier release sets this before setUp().
    earlier_writes = ()  # the result of writes_in() for the events that such a release has delivered

    def setUp(self):
        super().setUp()
        self.receiver = Receiver(self)
        self.rounds = 0  # the number of calls of write_round()
        options = ["--overwrite", "--webhooks", targets_file(app=self.receiver)]
        self.cluster = self.new_store(volumes=1, subvolumes=1, master_options=options,
                                      release=self.fixture and self.fixture.programs, **self.layout)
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

    def wait_for_events_of_all_rounds(self):
        return self.receiver.wait(count=self.rounds * len(KEYS) - len(self.earlier_writes))

    def assert_rounds_in_order(self):
        """Checks that sorting the events by their sequencers puts each key's writes in order."""
        writes = sorted([*self.earlier_writes, *writes_in(self.wait_for_events_of_all_rounds())])

        # All sequencers have 16 digits, so their order as text is their order as numbers.
        self.assertEqual({len(sequencer) for sequencer, _, _ in writes}, {16})
        for key in KEYS:
            rounds = [size for _, written_key, size in writes if written_key == key]
            self.assertEqual(rounds, list(range(1, self.rounds + 1)))

    def stopped_shard_with_rebuilt_index(self):
        """Returns a stopped shard whose index was rebuilt. Its sequence numbers are then so high that the
        cluster needs a long skip."""
        shard = self.cluster.join()
        self.cluster.lose_index(shard)
        self.cluster.run_larder("rebuild", "--db", shard.dir, "--join", self.cluster.master.url,
                                "--shard", "2")
        return shard

    def restart_shard(self, shard):
        self.cluster.client.close()
        shard.start()
        self.cluster.wait_connected()

        # A rebuilt shard asks clients to retry until it has the settings of the buckets again.
        absent = self.cluster.key_of(shard, "/photos/absent")
        wait_for("the shard has the settings", lambda: self.cluster.at(shard, "DELETE", absent).status == 404)


class Sequencers(SequencerTest):
    def shifted_clock(self, seconds):
        """Returns a fake system clock that is this far ahead of the real one."""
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

        # A third shard joins with a slow clock, and the deleted keys are written again.
        shard = self.cluster.new_shard()
        self.shifted_clock(-10 * MINUTE).apply_to(shard)
        shard.start()
        self.cluster.wait_settled()
        self.write_round()

        # The sequencers still put each key's write, delete and second write in order. A delete has no size.
        expected_sizes = [1, None, 2]
        events = self.receiver.wait(count=len(expected_sizes) * len(KEYS))
        events.sort(key=lambda event: event.sequencer)
        for key in KEYS:
            sizes = [event.object.get("size") for event in events if event.key == key]
            self.assertEqual(sizes, expected_sizes)

    def restore_and_reconcile(self, backup, clock):
        """Replaces the index with the backup. Only `larder restore` runs with `clock`."""
        self.lose_index(self.cluster)
        with mock.patch.dict(os.environ, clock.environment()):
            self.restore(self.cluster, backup)
        self.cluster.start_master(ready=False)
        self.repair(self.cluster)
        self.cluster.wait_master_ready()

    def test_sequencers_rise_although_the_clock_goes_back_between_recoveries(self):
        backup, _ = self.backup(self.cluster)

        # The index is restored with a fast clock. The events must arrive before the index is lost again.
        clock = self.shifted_clock(10 * MINUTE)
        self.restore_and_reconcile(backup, clock)
        self.write_round()
        self.wait_for_events_of_all_rounds()

        # It is restored again with an earlier clock.
        clock.shift(5 * MINUTE)
        self.restore_and_reconcile(backup, clock)
        self.write_round()
        self.wait_for_events_of_all_rounds()

        # It is rebuilt with the real time, which is earlier still.
        clock.shift(0)
        self.lose_index(self.cluster)
        self.cluster.run_larder("rebuild", "--db", self.cluster.path("index"),
                                "--volumes", self.cluster.volumes[0].url, variables=clock.environment())
        self.cluster.start_master(ready=False)
        self.cluster.wait_master_ready()
        self.write_round()

        self.assert_rounds_in_order()

    def test_sequencers_rise_while_a_shard_joins_and_leaves(self):
        self.write_round()

        shard = self.write_during(self.cluster.join)
        self.write_during(self.cluster.remove, shard)

        self.assert_rounds_in_order()

    def test_sequencers_rise_when_a_shard_joins_a_restored_index(self):
        """Such an index has far higher sequence numbers than a new one."""
        self.write_round()
        backup, _ = self.backup(self.cluster)
        self.lose_index(self.cluster)
        self.start_restored(self.cluster, backup)
        self.repair(self.cluster)
        self.cluster.wait_master_ready()
        self.write_round()

        self.write_during(self.cluster.join)

        self.assert_rounds_in_order()


class SeveralMasters(SequencerTest):
    """The keys of a shard with high sequence numbers move to a cluster, whose leader then changes."""
    layout = {"kind": Groups, "masters": 2, "etcds": 1}

    def move_and_fail_over(self, shard):
        """Starts the shard, moves its keys to the cluster, and changes the leader, with writes after each
        step."""
        self.restart_shard(shard)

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

    def test_a_long_skip_outlasts_a_failover(self):
        shard = self.stopped_shard_with_rebuilt_index()

        self.move_and_fail_over(shard)

        self.assert_rounds_in_order()


class QueuesOfAnEarlierRelease(SequencerTest):
    def setUp(self):
        self.fixture = Fixture(self, RELEASE_1_1, "queues-of-shards")
        super().setUp()

    def test_its_events_keep_their_place_before_those_that_are_queued_after_the_upgrade(self):
        self.receiver.status = 500  # The events stay in the queues.
        if self.fixture.is_new:
            shard = self.cluster.join()
            self.write_round()
        else:
            shard = self.cluster.new_shard()
        self.fixture.load(self.cluster, remember=["rounds"])
        self.fixture.turn_back_clock()

        self.cluster.restart_as(BIN)
        self.cluster.wait_connected()
        self.write_round()

        self.receiver.status = 200
        self.cluster.remove(shard)
        self.write_round()

        self.assert_rounds_in_order()


class LogOfAnEarlierRelease(SequencerTest):
    layout = SeveralMasters.layout

    def setUp(self):
        self.fixture = Fixture(self, RELEASE_1_3, "long-skip")
        super().setUp()

    def test_its_long_skip_is_applied_after_the_upgrade(self):
        # The earlier leader makes a long skip while its follower is stopped.
        if self.fixture.is_new:
            (follower,) = self.cluster.followers()
            self.follower_number = self.cluster.masters.index(follower)
            follower.stop()
            shard = self.stopped_shard_with_rebuilt_index()
            self.restart_shard(shard)
            self.write_round()
            self.cluster.remove(shard)
            self.write_round()
            self.earlier_writes = writes_in(self.wait_for_events_of_all_rounds())
        self.fixture.load(self.cluster, remember=["follower_number", "rounds", "earlier_writes"])
        self.receiver.accepted.clear()  # The recipe's events are in `earlier_writes`.

        # The upgraded follower can learn of the skip only from the log.
        self.cluster.upgrade_to_sole_leader(self.cluster.masters[self.follower_number])
        self.write_round()

        self.assert_rounds_in_order()
