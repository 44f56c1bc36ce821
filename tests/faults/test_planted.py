"""Is the suite blind? Each fault that is planted in larder itself (common/base/planted.h) must make the test
that is there for it fail, and the same build without the fault must pass it."""
import os
import sys
import unittest

import means  # first: it says where the harness is
import harness
import secure
import table

sys.path.append(harness.ROOT + "/tests/cluster/recovery")

TRIES = 3  # what is seen only by chance gets so many
# A run sees this fault only if one of its four cuts hits the right moment, as about half of the runs do.
MORE_TRIES = {"skip-write-out": 15}
POWER_LOSS = [("test_power.PowerTest", "test_last_word_ext4"),
              ("test_power.PowerTest", "test_last_word_xfs")]
PRUNING = [("test_offsite_pruning.Pruning", "test_every_kept_state_can_be_restored_and_the_rest_is_pruned")]
WATCHERS = {
    "skip-fsync": POWER_LOSS,
    "skip-dir-fsync": POWER_LOSS,
    "skip-index-sync": POWER_LOSS,
    "skip-write-out": [("test_write_cache.WriteCacheTest", "test_power_cuts_lose_nothing_on_ext4"),
                       ("test_write_cache.WriteCacheTest", "test_power_cuts_lose_nothing_on_xfs")],
    "rename-batch-early": [("test_batches.BatchTest", "test_a_power_cut_tears_no_file_on_ext4"),
                           ("test_batches.BatchTest", "test_a_power_cut_tears_no_file_on_xfs")],
    "skip-md5": [("test_network.FlipTest", "test_flipped_bits")],
    "ack-before-commit": [("test_kill.KillTest", "test_slow_index")],
    "forget-tombstone": [("test_away.AwayTest", "test_rebuild_at_once")],
    "skip-removal-rule": [("test_late_return.LateReturn",
                           "test_a_late_volume_keeps_the_last_available_replicas")],
    "skip-own-commit": [("test_masters.ReadsTest", "test_followers")],
    "take-twice": [("test_shards.ShardsTest", "test_kills")],
    "prefer-bare-replica": [("test_bad_days.BadDaysTest",
                             "test_a_rebuild_copes_with_a_disk_without_attributes")],
    "resend-changes": [("test_bad_days.BadDaysTest", "test_a_lost_response_adds_no_second_delete_marker")],
    "trust-clock": [("test_bad_days.BadDaysTest", "test_locks_hold_while_the_clock_jumps")],
    "close-reserve": [("test_bad_days.BadDaysTest",
                       "test_versions_and_locks_can_be_changed_in_a_full_store")],
    "prune-too-early": PRUNING,
    "prune-revived-file": [("test_offsite_pruning.Pruning", "test_a_file_that_only_a_round_names_is_kept")],
    "prune-held-night": PRUNING,
}


class PlantedTest(unittest.TestCase):
    def setUp(self):
        folder = os.environ.get("LARDER_PLANTED_BIN", "")
        if not os.path.exists(folder + "/larder-master"):
            means.skip("needs the build with planted faults: make PLANTED=1, then LARDER_PLANTED_BIN")
        self.programs, harness.BIN = harness.BIN, folder
        self.table = os.environ.pop("FAULTS_TABLE", None)  # no rows of the planted faults
        self.addCleanup(self.put_back)

    def put_back(self):
        harness.BIN = self.programs
        os.environ.pop("LARDER_PLANTED", None)
        if self.table:
            os.environ["FAULTS_TABLE"] = self.table

    def play(self, watcher, name, fault):
        """The complaints of a test with a planted fault; skipped where the test is."""
        os.environ["LARDER_PLANTED"] = fault
        result = unittest.TestResult()
        unittest.defaultTestLoader.loadTestsFromName(watcher + "." + name).run(result)
        if result.skipped:
            means.skip(result.skipped[0][1])
        self.assertEqual(result.errors, [])
        return "".join(text for _, text in result.failures)

    def watch(self, fault):
        if secure.ON and fault == "skip-md5":
            means.skip("TLS refuses a flipped byte before any MD5 is compared")
        tries = MORE_TRIES.get(fault, TRIES)
        for watcher, name in WATCHERS[fault]:
            with self.subTest(watcher=name):
                caught = any(self.play(watcher, name, fault) for _ in range(tries))
                self.note(fault, name, caught)
                self.assertTrue(caught, "%s did not see that %s was planted" % (name, fault))

    def note(self, fault, name, caught):
        if self.table:
            os.environ["FAULTS_TABLE"] = self.table
        table.add_row("planted: %s, watched by %s" % (fault, name), 1, int(caught),
                      notes="caught" if caught else "NOT caught")
        os.environ.pop("FAULTS_TABLE", None)

    def test_no_fault(self):
        """A name that nothing asks for: the build itself passes."""
        self.assertEqual(self.play("test_kill.KillTest", "test_slow_index", "nothing"), "")
        self.assertEqual(self.play(*PRUNING[0], "nothing"), "")


def _add(fault):
    def test(self):
        self.watch(fault)
    setattr(PlantedTest, "test_" + fault.replace("-", "_"), test)


for _fault in WATCHERS:
    _add(_fault)


if __name__ == "__main__":
    unittest.main()
