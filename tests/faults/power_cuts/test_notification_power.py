"""The index loses power while events are queued and delivered.

The master queues an event in its index for each change, and delivers it to a webhook, which sometimes
refuses. writers.more() returns while half of its writes are still to come, so each power cut meets writes in
progress. writers.check() expects one event for each change that the bucket's versions show.
"""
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
        disks = disks_for(self, "ext4")
        rng = random.Random(seed)
        self.receiver = Receiver(self, fails_sometimes())
        options = with_endpoint("--webhooks", targets_file(app=self.receiver), volumes=1, start=False)
        cluster = self.new_cluster(**options)
        # Only the index is on the disk that loses power.
        argv = cluster.master.argv
        argv[argv.index("--db") + 1] = disks.place("index")
        start_together(cluster.volumes)
        cluster.start_master()

        self.use_new_bucket(cluster.master)
        self.notify(rule("app"))

        writers = Writers(self, [cluster.master], seed)
        for _ in range(means.rounds(short=4, full=8)):
            writers.more(rng.randrange(40, 100))
            disks.power_off([cluster.master], rng)
            cluster.start_master()
        writers.check(cluster.master)


if __name__ == "__main__":
    unittest.main()
