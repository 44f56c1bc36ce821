"""Three shards, then a fourth, then any one is removed: that is a round. Clients write, delete, read and
list at any master, and every program is killed meanwhile.

A batch is in flight for milliseconds, so most blows are aimed: its taker is frozen until the giver is
seen waiting for him. Only those are counted as having hit one. FAULTS_ROUNDS sets the rounds."""
import collections
import os
import random
import unittest

import means  # first: it says where the harness is
from harness import poll
from moves import MOMENTS, MovesTest
from power import disks_for
from sharded import KEYS, Sharded


class ShardsTest(MovesTest):
    def play(self, fault, rounds, blow, masters=1, disks=None):
        rounds = int(os.environ.get("FAULTS_ROUNDS") or rounds)
        self.rng, self.blows = random.Random(self.seed), collections.Counter()
        store = self.store = Sharded(disks)
        self.addCleanup(store.close, False)
        try:
            store.fill()
            for _ in range(2):
                store.new_shard(store.master)
                poll("a shard has joined", 60, lambda: store.rests(store.shards))
            with store.workload(self.seed) as self.load:
                self.load.more(len(KEYS))
                for number in range(rounds):
                    self.round(number, blow, masters)
        except AssertionError:
            print(store.check(), [shard.map() for shard in store.shards], store.logs())
            raise
        blows = ", ".join("%d %s" % (self.blows[moment], moment) for moment in MOMENTS)
        self.end(store, "shards join and leave: " + fault, rounds,
                 "%s; %d pages of lists" % (blows, self.load.pages))

    def test_kills(self):
        self.play("kill -9 of masters, volumes, the tool, all", means.rounds(1, 50), self.kill)

    def test_groups(self):
        means.need_tools("etcd")
        self.play("writers of groups killed or frozen", means.rounds(1, 10), self.depose, masters=2)

    def test_syncs(self):
        means.need_strace()
        self.play("syncs of indexes fail", means.rounds(1, 10), self.fail_syncs)

    def test_power(self):
        self.play("power loss of indexes", means.rounds(1, 10), self.cut_power,
                  disks=disks_for(self, "xfs"))


if __name__ == "__main__":
    unittest.main()
