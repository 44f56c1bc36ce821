"""Shards join and leave a store under load, while its programs are killed.

A shard is a master, or a group of masters with a leader (`writer`), that has a share of the index. In each
round, a fourth shard joins three others, and then one of them is removed. Their keys move in batches, while
clients write, delete, read and list at any master. For each fault, the base class calls aim() to wait
for its moment, and victims() to choose its servers. At the moment TAKEN, the receiver has stored a batch, but
the sender does not know that yet. The ballast consists of keys that the clients do not write.

A batch is in flight for only milliseconds, so most faults are aimed: the receiving shard is frozen until the
sender is seen waiting for it. Only such faults count as having hit a batch. FAULTS_ROUNDS sets the number of
rounds.
"""
import collections
import contextlib
import os
import random
import unittest

import means  # The import makes the harness available, so it comes first.
from moves import MOMENTS, TAKEN, MovesTest
from power import disks_for
from sharded import BALLAST, KEYS, Sharded, between
from shards import owner
from waiting import wait_for


class ShardsTest(MovesTest):
    """While `wants_repeat` is set, each fault is aimed at making a shard send a stored batch again. The
    clients alone seldom change a key between the two deliveries, which would reveal a second import."""

    wants_repeat = False
    must_repeat = False  # A stored batch has been changed, so the next fault must hit only its sender.

    def aim(self, moment, senders, receiver):
        if not self.wants_repeat:
            return super().aim(moment, senders, receiver)

        aimed = super().aim(TAKEN, senders, receiver)
        if aimed:
            reached, sender = aimed
            if reached == TAKEN and self.overwrite_in_batch(sender, receiver):
                self.must_repeat = True
                self.wants_repeat = False
        return aimed

    def overwrite_in_batch(self, sender, receiver):
        """Overwrites ballast, because no later write hides its loss. Returns whether that succeeded."""
        before = [shard.name for shard in self.store.shards if self.removal or shard is not receiver]
        after = [shard.name for shard in self.after]
        keys = [key for key in between(BALLAST, *self.batch)
                if (owner(key, before), owner(key, after)) == (sender.name, receiver.name)]

        client_name = f"batch{self.fault_counts.total()}"
        with contextlib.closing(self.store.new_client(client_name, timeout=5)) as client:
            client.entry = receiver.writer
            return bool(keys) and client.put(keys[0], 200) in (201, 204)

    def victims(self, sender, receiver):
        if self.must_repeat:
            self.must_repeat = False
            return [sender]
        return super().victims(sender, receiver)

    def play(self, fault, rounds, inject_fault, masters=1, disks=None):
        rounds = int(os.environ.get("FAULTS_ROUNDS") or rounds)
        self.rng = random.Random(self.seed)
        self.fault_counts = collections.Counter()
        store = Sharded(disks)
        self.store = store
        self.addCleanup(store.close, False)
        try:
            store.fill()
            for _ in range(2):
                store.new_shard(store.master)
                wait_for("a shard has joined", lambda: store.rests(store.shards))
            with store.workload(self.seed) as self.load:
                self.load.more(len(KEYS))
                for number in range(rounds):
                    self.add_and_remove_a_shard(number, inject_fault, masters)
        except AssertionError:
            print(store.check(), [shard.map() for shard in store.shards], store.logs())
            raise
        fault_counts = ", ".join("%d %s" % (self.fault_counts[moment], moment) for moment in MOMENTS)
        self.end(store, "shards join and leave: " + fault, rounds,
                 "%s; %d pages of lists" % (fault_counts, self.load.pages))

    def test_kills(self):
        self.wants_repeat = True
        self.play("kill -9 of masters, volumes, the tool, all",
                  rounds=means.rounds(short=1, full=50), inject_fault=self.kill)

    def test_moves_survive_the_failover_of_a_shard(self):
        means.need_tools("etcd")
        self.play("writers of groups killed or frozen",
                  rounds=means.rounds(short=1, full=10), inject_fault=self.replace_leaders, masters=2)

    def test_moves_survive_failed_syncs(self):
        means.need_strace()
        self.play("syncs of indexes fail",
                  rounds=means.rounds(short=1, full=10), inject_fault=self.fail_syncs)

    def test_moves_survive_power_losses(self):
        self.play("power loss of indexes",
                  rounds=means.rounds(short=1, full=10), inject_fault=self.cut_power,
                  disks=disks_for(self, "xfs"))


if __name__ == "__main__":
    unittest.main()
