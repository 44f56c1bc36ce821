"""A crash, a new leader or an older index loses nothing, whichever step a conversion has reached.

A conversion cuts the data fragments from a replica, encodes the parity, proves that the fragments yield the
object, and seals each fragment with their MD5s. Before that, its intent lists the new files as garbage, which
the master's janitor removes unless the conversion commits. The audit removes orphans, which are files that no
record lists.

stop_after_each_step() stores locked versions, and holds one conversion at each step until release_all().
assert_nothing_lost() finishes the conversions, destroys a disk, and checks every version and its lock.
"""
import pathlib
import shutil
import unittest

from converting import ConversionTest
from harness import free_port, start_together
from masters import Masters, have_etcd
from s3 import endpoint_of
from timing import real_timeouts
from waiting import wait_for

EAGER_AUDIT = ("--orphan-after", "1ms")  # The audit may remove an orphan at once.


class InterruptedTest(ConversionTest):
    def test_nothing_is_lost_if_all_servers_are_killed(self):
        store = self.relayed_store(*EAGER_AUDIT, "--grace", "2s")
        self.stop_after_each_step(store)

        for server in store.servers():
            server.kill()
        self.release_all()
        start_together(store.volumes)
        store.start_master()

        self.assert_nothing_lost(store)

    def finish_conversions_and_lose_index(self, store):
        self.release_all()
        self.pool.shutdown()  # This waits for the REBALANCE requests that were held.
        store.run_larder("rebalance")
        store.wait_idle()
        self.lose_index(store)

    def test_nothing_is_lost_if_a_backup_is_restored_after_the_replicas_are_gone(self):
        store = self.relayed_store(*EAGER_AUDIT)
        self.stop_after_each_step(store)
        backup, _ = self.backup(store)
        self.finish_conversions_and_lose_index(store)

        self.start_restored(store, backup)
        self.repair(store)  # This runs `larder verify --repair`.

        self.assert_nothing_lost(store)

    def test_nothing_is_lost_if_an_older_index_returns_unnoticed_after_the_replicas_are_gone(self):
        """Each disk's owner file records the master's last run. Those files would reveal the older index,
        so they go back in time with it."""
        store = self.relayed_store(*EAGER_AUDIT)
        self.stop_after_each_step(store)

        store.master.pause()
        shutil.copytree(store.path("index"), store.path("saved"))
        owners = {path: path.read_bytes() for path in pathlib.Path(store.dir).glob("volume*/.larder/owner")}
        store.master.resume()

        # The older index and the older owner files return after the conversions have finished.
        self.finish_conversions_and_lose_index(store)
        shutil.move(store.path("saved"), store.path("index"))
        for volume in store.volumes:
            volume.stop()
        for path, text in owners.items():
            path.write_bytes(text)
        start_together(store.volumes)
        store.start_master()

        # The master does not notice, and still loses nothing.
        self.assertFalse(store.admin("/admin/status")["restored"])
        store.wait_idle()  # The janitor takes back the fragments of the intents, and the audit the others.
        self.assert_nothing_lost(store)

    @unittest.skipUnless(have_etcd(), "needs etcd 3.4 or later")
    @real_timeouts
    def test_nothing_is_lost_if_a_replaced_leader_continues_its_conversions(self):
        store = self.relayed_store(*EAGER_AUDIT, "--voltimeout", "60s", kind=Masters, masters=1, etcds=1)
        deposed = store.master
        successor = store.add_master()
        successor.argv[successor.argv.index("--s3") + 1] = str(free_port())  # It needs a port of its own.
        successor.start()
        store.settle()

        # The leader stalls in the middle of its conversions, and continues them after it has been replaced.
        self.stop_after_each_step(store)
        deposed.pause()

        def successor_leads():
            state = store.state(successor)
            return state is not None and state["role"] == "writer"
        wait_for("the follower leads", successor_leads)
        self.release_all()
        deposed.resume()
        self.pool.shutdown()  # This waits for the REBALANCE requests that were held.

        # The checks go to the new leader.
        store.url = successor.url
        self.s3 = endpoint_of(successor)
        store.settle()
        self.assert_nothing_lost(store)
