"""`larder watch` leaves a master that responds, but cannot serve a watch."""
import unittest

from harness import ClusterTest, free_port
from masters import Masters, have_etcd
from timing import racing
from waiting import wait_for


@unittest.skipUnless(have_etcd(), "needs etcd")
class WatchFailover(ClusterTest):
    def test_a_master_without_etcd_is_skipped(self):
        cluster = Masters(masters=2, etcds=1)
        self.addCleanup(self._close, cluster)
        leader = cluster.writer()
        [cut_off] = cluster.followers()
        cluster.put_soon(leader, "/photos/cat", b"meow")

        # The follower restarts with an address for etcd at which nothing listens.
        cut_off.stop()
        etcd_position = cut_off.argv.index("--cluster") + 1
        cut_off.argv[etcd_position] = f"http://127.0.0.1:{free_port()}"
        with racing():  # This master can never catch up.
            cut_off.start()

        def was_refused():
            """The watch must always get the event. It skips a slow master without asking, so the test
            repeats it until the follower has been asked."""
            watch = cluster.run_larder("watch", "-m", f"{cut_off.url},{leader.url}", "--since=0", "-n1",
                                       "/photos/")
            self.assertIn("put /photos/cat ", watch.stdout, watch)
            return "waiting to watch" in watch.stderr

        wait_for("the first master refuses the watch", was_refused)


if __name__ == "__main__":
    unittest.main()
