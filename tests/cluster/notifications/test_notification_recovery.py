"""No event is lost when a master is killed or replaced, and a backup carries the queue.

A target is a named webhook in the master's --webhooks file, and a Receiver is the test's HTTP server behind
it. notifying_store() starts a store whose bucket sends all events to `self.receiver`, the target "app".
all_events() returns the bucket's events in order, once no more can arrive. A restored index is reconciled
when `larder verify --repair` has compared it with the disks.

Writers are clients that write and delete keys. more(N) allows N further changes, and returns when half are
done, so that a kill interrupts them. check() compares the events with all changes that happened.
fails_sometimes() refuses the first POST of every tenth event. cluster.writer() waits for a leader, and
returns it.
"""
import shutil
import time

from harness import seed
from masters import MastersTest
from notifying import NotificationTest, Writers, fails_sometimes
from receivers import Receiver, rule, targets_file, wait_queue, write_targets
from s3_stores import S3Masters
from timing import racing, real_timeouts
from tool_cases import BackupTest


class OneMaster(NotificationTest, BackupTest):
    def test_no_event_is_lost_when_the_master_is_killed(self):
        cluster = self.notifying_store(status=fails_sometimes())
        writers = Writers(self, [cluster.master], seed(1))
        for _ in range(4):
            writers.more(80)
            cluster.master.kill()
            with racing():  # The next kill must not wait for the recovery.
                cluster.start_master()
        writers.check(cluster.master)

    def test_a_restored_index_sends_its_queue_once_it_is_reconciled(self):
        cluster = self.notifying_store(status=503)
        for name in "abc":
            self.put(name)
        path, _ = self.backup(cluster)
        self.put("after-the-backup")

        # The restored index sends nothing before it has been reconciled.
        self.lose_index(cluster)
        receiver = Receiver(self)
        write_targets(self.targets, app=receiver)
        self.start_restored(cluster, path)
        time.sleep(1)  # A sender that was running would post in this time.
        self.assertEqual(receiver.posts, [])

        # It then sends the backup's queue and the new event. The event after the backup is lost with the
        # index.
        self.repair(cluster)
        cluster.wait_master_ready()
        self.assert_object(self.bucket + "/after-the-backup", b"v")
        self.put("new")
        self.assertEqual([event.key[len(self.bucket) + 1:]
                          for event in self.all_events(cluster.master, receiver)],
                         ["a", "b", "c", "new"])


class SeveralMasters(NotificationTest, MastersTest):
    cluster_class = S3Masters

    @real_timeouts
    def test_leaders_are_replaced_with_their_indexes(self):
        self.receiver = Receiver(self, fails_sometimes())
        cluster = self.new_masters(volumes=1, master_options=["--webhooks", targets_file(app=self.receiver)])
        self.use_new_bucket(cluster.writer())
        self.notify(rule("app"))
        writers = Writers(self, cluster.masters, seed(2))

        # The leader twice loses its process and its index while clients write.
        for _ in range(2):
            leader = cluster.writer()
            writers.more(100)
            leader.kill()
            shutil.rmtree(leader.dir)
            cluster.writer()
            with racing():  # The next kill must not wait for the recovery.
                leader.start()
            cluster.wait_master_ready()
        writers.more(20)

        # No event is lost, and the followers show no waiting event.
        writers.check(cluster.writer())
        for follower in cluster.followers():
            wait_queue(follower, "app", oldest_seconds=0, backlog=None)
        self.wait_same(cluster)

    def test_masters_whose_targets_differ(self):
        receiver = Receiver(self)
        cluster = self.new_masters(masters=2, volumes=1,
                                   master_options=["--webhooks", targets_file(app=receiver)])
        (follower,), other = cluster.followers(), targets_file(app=receiver, more=receiver)
        follower.stop()
        follower.argv += ["--webhooks", other]
        follower.start()

        # The leader's status reports the difference until the follower's file has the same targets.
        self.wait_problem(cluster.writer(), "--webhooks=app,more")
        write_targets(other, app=receiver)
        self.wait_problem(cluster.writer(), "options differ", is_reported=False)
