"""Versions and locks under wrong clocks, failed writes, lost responses and attributes, and full disks.

The store's ledger records what the clients were told about each version. end() checks that the store holds
what it acknowledged, and that a rebuild of its index gives the same versions. begin() starts the store, and
returns the number of rounds, which is `full` in the soak. work() waits for a random number of changes.
"""
import os
import shutil
import unittest

import means  # The import makes the harness available, so it comes first.
from clocks import DAY, YEAR, Clock
from lossy_relay import LossyRelay

import secure
from command_runner import run_command
from ledger import COMPLIANCE, DONE, Version
from power import disks_for
from versioned import VersionedStore
from versioned_test import VersionedTest
from versioned_workload import BUCKET, VersionWorker
from waiting import wait_for


class BadDaysTest(VersionedTest):
    def test_locks_hold_while_the_clock_jumps(self):
        """The workload's locks end in about 75 years."""
        if secure.ON:
            means.skip("certificates and signatures are refused under these clocks")
        store = VersionedStore()
        clock = Clock(store.path("clock"))
        clock.apply_to(*store.servers())
        rounds = self.begin(store, short=1, full=10)

        def is_locked_for_good(version):
            if not version.id or version.may_be_gone or version.deleted:
                return False
            retention = version.acknowledged["retention"]
            return retention and retention[0] == COMPLIANCE

        def locked_for_good():
            return next(filter(is_locked_for_good, store.ledger), None)

        with store.workload(self.seed) as load:
            self.work(load)
            locked = wait_for("a version is in compliance mode", locked_for_good)
            store.back_up()  # The final check then also restores this backup of the index.
            for _ in range(rounds):
                for shift in self.rng.sample((150 * YEAR, 2 * YEAR, -400 * DAY, -600), 4):
                    clock.shift(shift)
                    self.work(load)
                    if self.rng.random() < 0.5:
                        store.master.kill()
                        store.start_again()
                    self.work(load)
                    # The lock must hold, even if the clock is beyond its end.
                    store.ask("DELETE", locked.key, statuses=(403,), versionId=locked.id)
            clock.shift(0)
            self.work(load)
        self.end(store, "the clock jumps ahead and back", rounds)

    def test_a_rebuild_copes_with_writes_that_reached_only_one_volume(self):
        """Writes reach one volume and fail. That volume returns only for the rebuild."""
        store = VersionedStore()
        rounds = self.begin(store, short=1, full=10)
        for number in range(rounds):
            lone_volume, *others = self.rng.sample(store.volumes, 3)
            with store.workload(self.seed + number) as load:
                self.work(load, most=100)

                # Two volumes are paused, so that a write can reach only the third.
                before = set(store.files(lone_volume))
                for volume in others:
                    volume.pause()
                try:  # The limit is short, because such a write may never come.
                    wait_for("a write has reached only one volume",
                             lambda before=before, volume=lone_volume: set(store.files(volume)) - before,
                             within=0.2)
                except AssertionError:
                    pass  # Every client is waiting for a paused volume.

                # The work continues without that volume.
                for volume in lone_volume, *others:
                    volume.kill()
                for volume in others:
                    volume.start()
                self.work(load, most=150)

            store.master.kill()
            lone_volume.start()
            store.replace_index()
        self.end(store, "writes fail after reaching one volume", rounds)

    def test_a_lost_response_adds_no_second_delete_marker(self):
        """`larder rm` loses its response after the key has been stored again. If it sent the request a
        second time, it would add a second delete marker."""
        if secure.ON:
            means.skip("the relay cannot find a request in TLS")
        store = VersionedStore(volumes=1, replicas=1)
        rounds = self.begin(store, short=10, full=50)
        relay = self.enterContext(LossyRelay(store.port))
        load = store.workload(self.seed)
        client = VersionWorker(load, number=load.size)  # This is one more client beside the workload's.
        key = BUCKET + "/k00"
        load.hot = [key]
        load.mix = {"put": 40, "add_marker": 25, "read": 10}
        stored = []

        def store_key():
            """A native PUT gets 409 while another client writes the key."""
            stored.append(wait_for("the key is stored", lambda: client.put(key) == DONE))

        with load:
            for number in range(1, rounds + 1):
                self.work(load, most=15)
                store_key()
                relay.lose_response(f"DELETE {key} ", meanwhile=store_key)
                delete_marker = Version(key, value=None)
                outcome, response = client.cli("rm", key, url=relay.address)
                client.create(delete_marker, outcome, response)
                wait_for("the relay has stored the key", lambda number=number: len(stored) == 2 * number)
        self.end(store, "responses to deletes are lost", rounds)

    def test_a_rebuild_copes_with_a_disk_without_attributes(self):
        store = VersionedStore()
        rounds = self.begin(store, short=1, full=1)
        volume = self.rng.choice(store.volumes)

        def copy_without_attributes():
            volume.stop()
            run_command("cp", "-r", volume.dir, volume.dir + ".copy")
            shutil.rmtree(volume.dir)
            os.rename(volume.dir + ".copy", volume.dir)
            volume.start()

        store.while_index_is_lost = copy_without_attributes
        # The rounds have no fault. The attributes are lost in the final check, together with the index.
        self.play("a disk loses its extended attributes", rounds, lambda: None)

    def test_versions_and_locks_can_be_changed_in_a_full_store(self):
        """The index shares a disk with the only volume, and both have only their reserve left."""
        disks = disks_for(self, "xfs")
        folder = disks.place("shared")
        os.makedirs(folder)
        store = VersionedStore(volumes=1, replicas=1, place=lambda name: os.path.join(folder, name))
        rounds = self.begin(store, short=1, full=10)
        filler = os.path.join(folder, "filler")

        def fill():
            """The clients' deletes free some space again and again."""
            disk = os.statvfs(folder)
            with open(filler, "ab") as file:
                excess = disk.f_bavail * disk.f_frsize - (15 << 20)
                os.posix_fallocate(file.fileno(), file.tell(), max(1, excess))
            return any(part["state"] == "full" for part in store.states()[0]["subvolumes"].values())

        with store.workload(self.seed) as load:
            for _ in range(rounds):
                self.work(load, most=150)
                wait_for("the store is full", fill, every=0.1)
                self.work(load)
                os.remove(filler)
                store.wait_master_ready()
            self.work(load)
        self.end(store, "the store is full", rounds)


if __name__ == "__main__":
    unittest.main()
