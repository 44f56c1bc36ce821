"""Conversion waits for the last master's upgrade, and earlier masters then refuse the index.

The first fragment permanently marks the index, which an earlier master then takes for corrupt. Backups of
that index have format 3. The request REBALANCE converts one object, or gives the obstacle in the header
Larder-Unconverted.
"""
import unittest

from coding import PAUSED, CodedTest, content, convert, labels_on_disks
from command_runner import FAILURE, run_command, run_larder
from harness import BIN, build_release, from_release
from masters import Masters, have_etcd
from waiting import wait_for

EARLIER = "48906a19"  # a commit from before erasure coding


class EarlierMasters(CodedTest):
    def test_an_earlier_master_refuses_the_index_and_leaves_it_unharmed(self):
        store = self.coded_store()
        value = self.put_coded(store, "/large")
        store.master.stop()

        self.assert_earlier_master_refuses(store, store.path("index"))

        store.start_master()
        self.assert_reads(store, "/large", value)

    def test_an_earlier_master_refuses_an_index_that_was_restored_from_a_backup(self):
        store = self.coded_store()
        self.put_coded(store, "/large")
        backup = store.path("backup")
        store.run_larder("backup", backup)
        store.run_larder("restore", backup, "--db", store.path("restored"), master=False)
        store.master.stop()

        self.assert_earlier_master_refuses(store, store.path("restored"))

    def test_an_earlier_command_refuses_the_backup(self):
        store = self.coded_store()
        self.put_coded(store, "/large")
        backup = store.path("backup")
        store.run_larder("backup", backup)

        refusal = run_larder("restore", backup, "--db", store.path("old"), programs=build_release(EARLIER),
                             exit_status=FAILURE)

        self.assertIn("format version 3", refusal.stderr)

    def assert_earlier_master_refuses(self, store, index):
        plain_master = store.new_master(options=[])
        argv = from_release(build_release(EARLIER), [*plain_master.argv, "--db", index])
        refusal = run_command(*argv, exit_status=1)
        self.assertIn("corrupt", refusal.stderr)

    @unittest.skipUnless(have_etcd(), "needs etcd 3.4 or later")
    def test_conversion_waits_for_a_master_that_is_down(self):
        store = Masters(masters=1, etcds=1, volumes=3, master_options=["--erasure", "2+1", *PAUSED])
        self.addCleanup(self._close, store)

        # A second master joins, and is downgraded.
        old = store.add_master(options=[])
        old.stop()
        old.argv = from_release(build_release(EARLIER), old.argv)
        old.start()

        def status_gives_the_reason():
            has_reason = "not every master" in str(store.admin("/admin/status")["erasure"])
            return has_reason and len(store.state(store.master)["members"]) == 2
        wait_for("the status gives the reason", status_gives_the_reason, every=0.2)

        # Stopping the old master does not allow the conversion.
        old.stop()
        self.expect(store.put("/large", content(1)), 201)
        refusal = store.request("REBALANCE", "/large")
        self.assertIn("not every master", refusal.headers["larder-unconverted"])
        self.assertEqual(labels_on_disks(store, "/large"), ["replica"] * 3)

        # Upgrading it does.
        old.argv = from_release(BIN, old.argv)
        old.start()
        convert(store, "/large", "2+1")
        self.assert_reads(store, "/large", content(1))


if __name__ == "__main__":
    unittest.main()
