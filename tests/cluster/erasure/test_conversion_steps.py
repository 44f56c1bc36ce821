"""A crash, a new leader or an older index loses nothing, whichever step a conversion has reached."""
import pathlib
import shutil
import unittest

from converting import ConversionTest
from harness import free_port, start_together
from masters import Masters, have_etcd
from s3 import endpoint_of
from timing import real_timeouts
from waiting import wait_for

EAGER_AUDIT = ("--orphan-after", "1ms")


class InterruptedTest(ConversionTest):
    def test_all_servers_are_killed(self):
        c = self.relayed_store(*EAGER_AUDIT, "--grace", "2s")
        self.stop_after_each_step(c)
        for server in c.servers():
            server.kill()
        self.release_all()
        start_together(c.volumes)
        c.start_master()
        self.assert_nothing_lost(c)

    def finish_and_lose_index(self, c):
        self.release_all()
        self.pool.shutdown()
        self.run_tool(c, 0, "rebalance")
        c.wait_idle()
        self.lose_index(c)

    def test_a_backup_is_restored_after_the_replicas_are_gone(self):
        c = self.relayed_store(*EAGER_AUDIT)
        self.stop_after_each_step(c)
        backup, _ = self.backup(c)
        self.finish_and_lose_index(c)
        self.start_restored(c, backup)
        self.repair(c)
        self.assert_nothing_lost(c)

    def test_a_copy_of_the_index_returns_unnoticed_after_the_replicas_are_gone(self):
        """The disks' owner files would reveal the older index, so they go back in time with it."""
        c = self.relayed_store(*EAGER_AUDIT)
        self.stop_after_each_step(c)

        c.master.pause()
        shutil.copytree(c.path("index"), c.path("saved"))
        owners = {path: path.read_bytes() for path in pathlib.Path(c.dir).glob("volume*/.larder/owner")}
        c.master.resume()

        # The older index and the older owner files return after the conversions have finished.
        self.finish_and_lose_index(c)
        shutil.move(c.path("saved"), c.path("index"))
        for volume in c.volumes:
            volume.stop()
        for path, text in owners.items():
            path.write_bytes(text)
        start_together(c.volumes)
        c.start_master()

        # The master does not notice, and still loses nothing.
        self.assertFalse(c.admin("/admin/status")["restored"])
        c.wait_idle()  # The janitor takes back the fragments of the intents, and the audit the others.
        self.assert_nothing_lost(c)

    @unittest.skipUnless(have_etcd(), "needs etcd 3.4 or later")
    @real_timeouts
    def test_the_leader_is_deposed_and_continues(self):
        c = self.relayed_store(*EAGER_AUDIT, "--voltimeout", "60s", kind=Masters, masters=1, etcds=1)
        deposed, successor = c.master, c.add_master()
        successor.argv[successor.argv.index("--s3") + 1] = str(free_port())
        successor.start()
        c.settle()

        # The leader stalls in the middle of its conversions, and continues them after it has been replaced.
        self.stop_after_each_step(c)
        deposed.pause()
        wait_for("the follower leads", lambda: (c.state(successor) or {}).get("role") == "writer")
        self.release_all()
        deposed.resume()
        self.pool.shutdown()

        c.url, self.s3 = successor.url, endpoint_of(successor)
        c.settle()
        self.assert_nothing_lost(c)
