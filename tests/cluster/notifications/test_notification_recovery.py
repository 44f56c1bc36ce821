"""No event is lost when a master is killed or replaced, and a backup carries the queue of events.

A target is a named webhook in the master's --webhooks file, and a Receiver is the test's HTTP server behind
it. notifying_store() starts a store whose bucket sends all events to `self.receiver`, the target "app".
all_events() returns the bucket's events in order, once no more can arrive.

Writers are clients that write and delete keys in the background. more(N) allows N further changes, and
returns when half are done. check() requires one event for each change, in the order of each key's changes.
With fails_sometimes(), a receiver refuses the first POST of every tenth event.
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


def wait_for_leader(cluster):
    return cluster.writer()


class OneMaster(NotificationTest, BackupTest):
    def test_no_event_is_lost_when_the_master_is_killed(self):
        cluster = self.notifying_store(status=fails_sometimes())
        writers = Writers(self, [cluster.master], seed=seed(1))

        for _ in range(4):
            writers.more(count=80)  # The kill interrupts the second half of these changes.
            cluster.master.kill()
            with racing():  # The next kill must not wait for the recovery.
                cluster.start_master()

        writers.check(cluster.master)

    def test_a_restored_index_sends_its_queue_once_it_is_reconciled(self):
        # The receiver refuses all events, so the backup has three of them in its queue.
        cluster = self.notifying_store(status=503)
        for name in "a", "b", "c":
            self.put(name)
        backup, _ = self.backup(cluster)
        self.put("after-the-backup")

        # At first, the restored index sends nothing, even to a receiver that would accept the events.
        self.lose_index(cluster)
        willing_receiver = Receiver(self)
        write_targets(self.targets, app=willing_receiver)
        self.start_restored(cluster, backup)
        time.sleep(1)  # A sender that was running would post in this time.
        self.assertEqual(willing_receiver.posts, [])

        # `larder verify --repair` reconciles the index with the disks, and finds the later object there.
        self.repair(cluster)
        cluster.wait_master_ready()
        self.assert_object(self.bucket + "/after-the-backup", b"v")

        # The master now sends the backup's queue and new events. The later object's event was only in the
        # index that was lost.
        self.put("new")
        events = self.all_events(cluster.master, willing_receiver)
        names = [event.key.removeprefix(self.bucket + "/") for event in events]
        self.assertEqual(names, ["a", "b", "c", "new"])


class SeveralMasters(NotificationTest, MastersTest):
    cluster_class = S3Masters

    @real_timeouts
    def test_no_event_is_lost_when_leaders_lose_their_indexes(self):
        self.receiver = Receiver(self, status=fails_sometimes())
        cluster = self.new_masters(volumes=1, master_options=["--webhooks", targets_file(app=self.receiver)])
        self.use_new_bucket(wait_for_leader(cluster))
        self.notify(rule("app"))
        writers = Writers(self, cluster.masters, seed=seed(2))

        # The leader twice loses its process and its index while clients write.
        for _ in range(2):
            old_leader = wait_for_leader(cluster)
            writers.more(count=100)
            old_leader.kill()
            shutil.rmtree(old_leader.dir)

            wait_for_leader(cluster)
            with racing():  # The next kill must not wait for the recovery.
                old_leader.start()
            cluster.wait_master_ready()
        writers.more(count=20)

        writers.check(wait_for_leader(cluster))

        # The followers' statuses show no waiting event, and all masters have the same index.
        for follower in cluster.followers():
            wait_queue(follower, "app", oldest_seconds=0, backlog=None)
        self.wait_same(cluster)

    def test_the_leader_reports_a_follower_with_other_targets(self):
        receiver = Receiver(self)
        cluster = self.new_masters(masters=2, volumes=1,
                                   master_options=["--webhooks", targets_file(app=receiver)])
        (follower,) = cluster.followers()

        follower_targets = targets_file(app=receiver, more=receiver)
        follower.stop()
        follower.argv += ["--webhooks", follower_targets]
        follower.start()
        self.wait_problem(wait_for_leader(cluster), "--webhooks=app,more")

        # The report ends when the follower has reloaded a file with the leader's targets.
        write_targets(follower_targets, app=receiver)
        self.wait_problem(wait_for_leader(cluster), "options differ", is_reported=False)
