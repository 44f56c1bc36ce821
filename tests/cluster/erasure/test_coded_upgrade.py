"""Conversion waits for the last master's upgrade, and earlier masters then refuse the index."""
import subprocess
import unittest

from coding import PAUSED, CodedTest, content, convert, labels_on_disks
from harness import BIN, SLOW, build_release, from_release, poll
from masters import Masters, have_etcd

EARLIER = "48906a19"


class EarlierMasters(CodedTest):
    def refuses(self, *argv):
        ended = subprocess.run(from_release(build_release(EARLIER), argv), capture_output=True, text=True,
                               timeout=60 * SLOW)
        self.assertEqual(ended.returncode, 1, ended.stderr)
        return ended.stderr

    def test_the_index_and_its_backup_are_refused(self):
        c = self.coded_store()
        value, backup = self.put_coded(c, "/large"), c.path("backup")
        self.assertEqual(c.larder("backup", backup).returncode, 0)
        self.assertEqual(c.larder("restore", backup, "--db", c.path("restored"), master=False).returncode, 0)
        c.master.stop()
        for index in ("index", "restored"):
            self.assertIn("corrupt", self.refuses(*c.new_master([]).argv, "--db", c.path(index)))
        argv = [build_release(EARLIER) + "/larder", "restore", backup, "--db", c.path("old")]
        restore = subprocess.run(argv, capture_output=True, text=True, timeout=60 * SLOW)
        self.assertIn("format version 3", restore.stderr)
        self.assertNotEqual(restore.returncode, 0)
        c.start_master()
        self.reads(c, "/large", value)

    @unittest.skipUnless(have_etcd(), "needs etcd 3.4 or later")
    def test_conversion_waits_for_a_master_that_is_down(self):
        c = Masters(masters=1, etcds=1, volumes=3, master_options=["--erasure", "2+1", *PAUSED])
        self.addCleanup(self._close, c)
        old = c.add_master(options=[])
        old.stop()
        old.argv = from_release(build_release(EARLIER), old.argv)
        old.start()
        poll("the status gives the reason", 60 * SLOW, every=0.2,
             condition=lambda: "not every master" in str(c.admin("/admin/status")["erasure"])
             and len(c.state(c.master)["members"]) == 2)

        # Stopping the old master does not allow the conversion.
        old.stop()
        self.expect(c.put("/large", content(1)), 201)
        self.assertIn("not every master", c.request("REBALANCE", "/large").headers["larder-unconverted"])
        self.assertEqual(labels_on_disks(c, "/large"), ["replica"] * 3)

        # Upgrading it does.
        old.argv = from_release(BIN, old.argv)
        old.start()
        convert(c, "/large", "2+1")
        self.reads(c, "/large", content(1))


if __name__ == "__main__":
    unittest.main()
