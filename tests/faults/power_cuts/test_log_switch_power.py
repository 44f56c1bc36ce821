"""All machines lose power after etcd's log has been trimmed, while the changes are only in LevelDB's logs.

The master writes each change to a log in etcd, and applies it to its index in LevelDB. It may trim etcd's log
only as far as the index has been synced, or a power cut would lose the changes in between.
"""
import glob
import itertools
import os
import random
import unittest

import means  # The import makes the harness available, so it comes first.
from power import disks_for
from several import SeveralTest
from waiting import wait_for


class LogSwitchTest(SeveralTest):
    """The store has one master, so no checkpoint can replace what its index has lost."""

    def start_store(self, kind):
        self.disks = disks_for(self, kind)
        self.keys = []
        self.store = self.new_several(masters=1, etcds=1, volumes=1, replicas=1, place=self.disks.place,
                                      master_options=["--session-ttl", "60s"],
                                      etcd_folders={"etcd1": self.disks.place("etcd1", "512M")})
        self.master = self.store.writer()

    def index_files(self, pattern):
        return sorted(glob.glob(self.master.dir + "/" + pattern))

    def put_long_key(self):
        """Long keys fill LevelDB's log quickly."""
        key = "/%05d" % len(self.keys) + "k" * 1000
        self.assertEqual(self.store.put_at(self.master, key, b"x").status, 201)
        self.keys.append(key)

    def switch_logs(self):
        """Makes LevelDB begin a second log, and keeps it from moving the first into a table. It blocks
        when it opens the table, whose name belongs to a named pipe."""
        newest = max(int(os.path.basename(name).split(".")[0]) for name in self.index_files("[0-9]*"))
        for number in range(newest + 1, newest + 5):
            os.mkfifo("%s/%06d.ldb" % (self.master.dir, number))

        for puts in itertools.count():
            self.assertLess(puts, 5000, "LevelDB has not begun a second log")
            self.put_long_key()
            if len(self.index_files("*.log")) == 2:
                break
        self.put_long_key()

    def wait_trimmed(self):
        wait_for("etcd's log is empty", lambda: self.store.log_keys() == 0)

    def cut_power_and_check_keys(self, logs):
        """Cuts the power while LevelDB has this many logs, and checks that the index still has every key."""
        self.assertEqual(len(self.index_files("*.log")), logs)
        self.disks.power_off(self.store.servers(), random.Random(means.seed()))
        for name in self.index_files("*.ldb"):
            if not os.path.isfile(name):  # This is a named pipe of switch_logs().
                os.unlink(name)

        self.store.start_etcds()
        self.store.end_lease(self.master)
        self.store.start_again()
        self.store.writer(60)
        self.store.wait_master_ready()

        # The master responds with a redirect if its index has the key.
        lost = [key[:6] for key in self.keys
                if self.store.get_at(self.master, key, follow=False).status != 302]
        self.assertEqual(lost, [])

    def lose_power(self, kind):
        self.start_store(kind)

        # The first cut comes while LevelDB has a single log.
        self.put_long_key()
        self.wait_trimmed()
        self.cut_power_and_check_keys(logs=1)

        # The record of the sync is in the second log, and covers the end of the first.
        self.switch_logs()
        self.wait_trimmed()
        self.cut_power_and_check_keys(logs=2)

        # The end of the first log has usually not been synced yet, and must come from etcd again.
        self.switch_logs()
        self.cut_power_and_check_keys(logs=2)

    def test_ext4(self):
        self.lose_power("ext4")

    def test_xfs(self):
        self.lose_power("xfs")


if __name__ == "__main__":
    unittest.main()
