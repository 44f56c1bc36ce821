"""The index loses power while events are queued and delivered."""
import random
import unittest

import means  # The import makes the harness available, so it comes first.
from harness import start_together
from notifying import NotificationTest, Writers, fails_sometimes
from power import disks_for
from receivers import Receiver, rule, targets_file
from s3 import with_endpoint


class NotificationPowerTest(NotificationTest):
    def test_no_event_is_lost_or_invented(self):
        seed = means.seed()
        disks, rng = disks_for(self, "ext4"), random.Random(seed)
        self.receiver = Receiver(self, fails_sometimes())
        c = self.new_cluster(**with_endpoint("--webhooks", targets_file(app=self.receiver), volumes=1,
                                             start=False))
        c.master.argv[c.master.argv.index("--db") + 1] = disks.place("index")
        start_together(c.volumes)
        c.start_master()
        self.enter(c.master)
        self.notify(rule("app"))

        writers = Writers(self, [c.master], seed)
        for _ in range(means.rounds(4, 8)):
            writers.more(rng.randrange(40, 100))
            disks.power_off([c.master], rng)
            c.start_master()
        writers.check(c.master)


if __name__ == "__main__":
    unittest.main()
