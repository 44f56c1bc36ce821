"""`larder watch` leaves a master that responds, but cannot serve a watch."""
import unittest

from harness import ClusterTest, free_port
from masters import Masters, have_etcd


@unittest.skipUnless(have_etcd(), "needs etcd")
class WatchFailover(ClusterTest):
    def test_a_master_without_etcd_is_skipped(self):
        c = Masters(masters=2, etcds=1)
        self.addCleanup(self._close, c)
        leader, (cut_off,) = c.writer(), c.followers()
        c.put_soon(leader, "/photos/cat", b"meow")
        cut_off.stop()
        cut_off.argv[cut_off.argv.index("--cluster") + 1] = f"http://127.0.0.1:{free_port()}"
        cut_off.start()
        done = c.larder("watch", "-m", f"{cut_off.url},{leader.url}", "--since", "0", "-n", "1", "/photos/",
                        timeout=40)
        self.assertIn(b"waiting to watch", done.stderr)
        self.assertIn(b"put /photos/cat ", done.stdout)


if __name__ == "__main__":
    unittest.main()
