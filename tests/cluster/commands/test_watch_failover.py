"""`larder watch` leaves a master that responds, but cannot serve a watch."""
import unittest

from harness import ClusterTest, free_port
from masters import Masters, have_etcd
from timing import racing
from waiting import wait_for


@unittest.skipUnless(have_etcd(), "needs etcd")
class WatchFailover(ClusterTest):
    def test_a_master_without_etcd_is_skipped(self):
        c = Masters(masters=2, etcds=1)
        self.addCleanup(self._close, c)
        leader, (cut_off,) = c.writer(), c.followers()
        c.put_soon(leader, "/photos/cat", b"meow")
        cut_off.stop()
        cut_off.argv[cut_off.argv.index("--cluster") + 1] = f"http://127.0.0.1:{free_port()}"
        with racing():  # This master can never catch up.
            cut_off.start()

        def was_refused():
            """A master that is slow to respond is skipped without being asked."""
            done = c.larder("watch", "-m", f"{cut_off.url},{leader.url}", "--since=0", "-n1", "/photos/")
            self.assertIn(b"put /photos/cat ", done.stdout, done.stderr)
            return b"waiting to watch" in done.stderr
        wait_for("the first master refuses the watch", was_refused)


if __name__ == "__main__":
    unittest.main()
