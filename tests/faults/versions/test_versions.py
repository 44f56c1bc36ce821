"""Object versions and their locks survive faults of servers, disks and shards.

The store's ledger records what the clients were told about each version. After each run, the store must hold
what it acknowledged, and a rebuild of its index must give the same versions.

begin() starts the store, and returns the number of rounds, which is `full` in the soak, or
FAULTS_ROUNDS if that is set. play() calls a fault in each round, under load, and restarts what has died.
"""
import collections
import os
import time
import unittest

import means  # noqa: F401  The import makes the harness available, so it comes first.

import ledger
from moves import MovesTest
from power import disks_for
from several import need_etcd
from versioned import VersionedCluster, VersionedShards, VersionedStore, name_of
from versioned_test import VersionedTest
from waiting import wait_for


class VersionsTest(VersionedTest, MovesTest):
    def test_kills(self):
        store = VersionedStore(volumes=4)
        rounds = self.begin(store, short=6, full=100)

        def kill_some_servers():
            the_master = [store.master]
            one_volume = [self.rng.choice(store.volumes)]
            all_servers = store.servers()
            any_two = self.rng.sample(store.servers(), 2)
            self.kill(self.rng.choice((the_master, one_volume, all_servers, any_two)))
        self.play("kill -9 of master and volumes", rounds, kill_some_servers)

    def test_power(self):
        disks = disks_for(self, "xfs")
        store = VersionedStore(place=disks.place)
        rounds = self.begin(store, short=3, full=30)

        self.play("power loss", rounds, lambda: disks.power_off(store.servers(), self.rng))

    def test_a_rebuild_after_a_volume_was_offline(self):
        """The index is lost before the volume returns, so only the volumes know what it has missed."""
        store = VersionedStore(replicas=2)
        # The killed volume may have stored a replica without confirming it, so that another volume took its
        # place. Only the lost index knew that the file was garbage, and a rebuild keeps every intact replica.
        store.surplus = 1

        rounds = self.begin(store, short=1, full=10)
        for number in range(rounds):
            with store.workload(self.seed + number) as load:
                self.work(load, most=150)
                self.kill([self.rng.choice(store.volumes)])
                self.work(load, most=150)

            store.master.kill()
            for volume in store.volumes:
                if not volume.running():
                    volume.start()
            store.replace_index()
        self.end(store, "the index is lost while a volume is away", rounds)

    def test_versions_survive_a_failover(self):
        need_etcd()
        store = VersionedCluster()
        rounds = self.begin(store, short=1, full=20)

        def await_successor(leader):
            others = [master for master in store.masters if master is not leader]
            wait_for("another master leads",
                     lambda: any((store.state(master) or {}).get("role") == "writer" for master in others))

        def freeze_or_kill_the_leader():
            leader = store.writer(60)
            if self.rng.random() < 0.5:
                leader.pause()
                await_successor(leader)
                time.sleep(self.rng.random() * 0.5)
                leader.resume()
            else:
                self.kill([leader])
                await_successor(leader)
        self.play("the leader is killed or frozen", rounds, freeze_or_kill_the_leader)

    def test_versions_survive_kills_while_they_move_between_shards(self):
        store = VersionedShards()
        self.fault_counts = collections.Counter()
        rounds = self.begin(store, short=1, full=15)
        store.new_shard(store.master)
        wait_for("a shard has joined", lambda: store.rests(store.shards))
        with store.workload(self.seed) as self.load:
            self.work(self.load)
            for number in range(rounds):
                # A shard with one master joins, and then a shard leaves. Servers are killed while the keys
                # move.
                self.add_and_remove_a_shard(number, inject_fault=self.kill, masters=1)
        self.end(store, "kill -9 while shards join and leave", rounds)

    def test_losses_are_noticed(self):
        """Removes versions behind the ledger's back, and expects a complaint about exactly those."""
        store = VersionedStore(volumes=1, replicas=1)
        self.begin(store, short=1, full=1)

        def candidates(locked):
            """Returns existing versions with or without a lock. An ID ends with "v" unless it is a delete
            marker's, or "null"."""
            return [v for v in store.ledger if v.id and v.id.endswith("v") and v.locks() == {locked}
                    and not v.deleted and not v.open_deletes]
        with store.workload(self.seed):
            wait_for("there are versions to lose",
                     lambda: len(candidates(locked=True)) > 8 and len(candidates(locked=False)) > 8)
        plain = candidates(locked=False)[0]
        locked, bypassed = candidates(locked=True)[:2]

        # So far, the check has no complaint.
        versions, _ = store.contents()
        self.assertEqual(ledger.check(store.ledger, store.nulls, versions), [])

        # The ledger does not learn of the first deletion. It is told that a locked version was deleted, and
        # the files of both locked versions vanish before the index is rebuilt.
        store.ask("DELETE", plain.key, statuses=(204,), versionId=plain.id)
        bypassed.delete_ended("a route that ignores locks", ledger.DONE)
        store.master.kill()
        volume, = store.volumes
        for path in store.files(volume):
            if name_of(path) in [(version.key, version.id) for version in (locked, bypassed)]:
                os.remove(os.path.join(volume.dir, path))
        store.replace_index()
        self.assertCountEqual(store.judge(), ["an acknowledged version is lost: %r" % plain,
                                              "a locked version is lost: %r" % locked,
                                              "a locked version was deleted: %r" % bypassed])


if __name__ == "__main__":
    unittest.main()
