"""Receivers that misbehave, the limits on a queue, and changes to the file of targets.

A target is a named webhook in the master's --webhooks file, and a Receiver is the test's HTTP server behind
it. A Receiver's second argument is its HTTP status, or a function that chooses one. With HANG, it never
responds, and with ENDLESS, it sends a 200 whose body never ends. notifying_store() starts a store whose
bucket sends all events to `self.receiver`, the target "app".

write_targets() replaces the file, which the master reloads. wait_queue() waits until a target's queue has the
given figures in the status. The backlog is the number of undelivered events. An event's sequencer is a number
that rises with each change of its key.
"""
import re
import threading

from harness import SANITIZED, SLOW, fetch, free_port
from notifying import NotificationTest
from receivers import ENDLESS, HANG, Receiver, rule, targets_file, wait_queue, write_targets
from s3 import MIB
from shards import ShardsTest
from waiting import wait_for, wait_for_log

UNSYNCED = ["--sync", "none"]


class Targets(NotificationTest, ShardsTest):
    def test_bad_receivers_delay_nothing_else(self):
        def hang_once_on_some_keys(event):
            is_selected = event.key.startswith(self.bucket + "/3")
            return HANG if is_selected and event.key not in {post.key for post in hanging.posts} else 200

        good, endless, redirecting = Receiver(self), Receiver(self, ENDLESS), Receiver(self, 307)
        hanging = Receiver(self, hang_once_on_some_keys)
        choosy = Receiver(self, lambda event: 400 if event.key.endswith("/bad") else 204)
        targets = {"good": good, "endless": endless, "redirecting": redirecting, "hanging": hanging,
                   "choosy": choosy, "closed": "http://127.0.0.1:%d/" % free_port()}
        cluster = self.start_s3_store("--webhooks", targets_file(**targets), volumes=1)
        # The endless receiver gets only the event of the key "00".
        self.notify(*(rule(name, prefix="00" if name == "endless" else "") for name in targets))

        # The good receiver gets every event.
        names = ["bad", "bad", *("%02d" % number for number in range(40))]
        for name in names:
            self.put(name)
        good.wait(len(names))
        memory = cluster.master.peak_memory()

        # A refused event holds back only the later events of its own key.
        self.assertIn("HTTP 400", wait_queue(cluster.master, "choosy", backlog=2, delivered=40)["error"])
        self.assertEqual(len({post.sequencer for post in choosy.posts if post.key.endswith("/bad")}), 1)
        choosy.status = 200
        first, second = choosy.wait(2, self.bucket + "/bad")
        self.assertLess(first.sequencer, second.sequencer)
        wait_queue(cluster.master, "choosy", backlog=0, error=None)

        # The status and the metrics show which queues are stuck.
        wait_queue(cluster.master, "closed", backlog=len(names), error="the connection was refused")
        wait_queue(cluster.master, "redirecting", backlog=len(names), delivered=0,
                   error="it responded with HTTP 307, and larder follows no redirect")
        self.assertEqual({event.path for event in redirecting.posts}, {"/hook"})
        metrics = fetch("GET", cluster.url + "/admin/metrics").body.decode()
        for line in ('backlog{target="closed"} 42', 'failing{target="closed"} 1',
                     'failing{target="choosy"} 0'):
            self.assertIn("\nlarder_webhook_%s\n" % line, metrics)

        # The timeout ends both kinds of POST. The endless response has a status, which counts.
        wait_queue(cluster.master, "hanging", backlog=0, delivered=len(names), dropped=0)
        self.assertRegex(cluster.master.log_text(), "target=hanging .*did not respond in 10 seconds")
        wait_queue(cluster.master, "endless", backlog=0, delivered=1)
        if not SANITIZED:
            self.assertLess(cluster.master.peak_memory() - memory, 32 * MIB)
        self.expect(fetch("GET", cluster.url + "/admin/ready"), 200)

        # The master must stop cleanly with a POST in progress.
        self.put("3-last")
        wait_for("the POST hangs", lambda: hanging.posts[-1].key.endswith("-last"))

    def test_a_receiver_that_hangs_from_the_start(self):
        hanging = Receiver(self,
                           lambda event: 200 if event.key in {post.key for post in hanging.posts} else HANG)
        cluster = self.start_s3_store("--webhooks", targets_file(hanging=hanging), volumes=1)
        self.notify(rule("hanging"))
        for number in range(10):
            self.put(str(number))
        # After a timeout, the master sends fewer POSTs at once, so up to seven timeouts follow each other.
        # The test therefore waits in two steps.
        hanging.wait(5)
        wait_queue(cluster.master, "hanging", backlog=0, delivered=10, dropped=0)

    def test_a_receiver_that_serves_one_connection_at_a_time(self):
        """A connection that is kept alive blocks the others until their POSTs time out. After a timeout, the
        master must ask for each connection to be closed."""
        is_queued = threading.Event()
        receiver = Receiver(self, lambda event: is_queued.wait(600) and 200, connections=1)
        self.start_s3_store("--webhooks", targets_file(single=receiver), volumes=1)
        self.notify(rule("single"))
        for number in range(10):
            self.put(str(number))
        is_queued.set()
        receiver.wait(10)
        self.put("later")
        self.assertEqual(receiver.wait(1, self.bucket + "/later")[0].headers.get("connection"), "close")

    def test_many_refused_events_delay_no_other(self):
        cluster = self.notifying_store(*UNSYNCED, volume_options=UNSYNCED,
                                       status=lambda event: 400 if "/bad" in event.key else 200)
        # The 1,100 refused events are more than the sender holds in memory.
        cluster.run_larder("bench", "--op", "put", "--size", "1", "--keys", "1100",
                           "--prefix", self.bucket + "/bad")
        self.put("good")
        wait_queue(cluster.master, "app", backlog=1100, delivered=1, dropped=0)

        willing = Receiver(self)
        write_targets(self.targets, app=willing)
        wait_queue(cluster.master, "app", backlog=0, dropped=0)
        self.assertEqual(len(willing.keys()), 1100)

    def assert_dropped(self, master, count, cause):
        wait_queue(master, "app", dropped=count)
        pattern = r'target=app event=dropped count=(\d+) cause="[^"]*' + cause
        wait_for("%d drops are logged" % count,
                 lambda: sum(map(int, re.findall(pattern, master.log_text()))) == count)
        self.assertIn(b'\nlarder_webhook_dropped_total{target="app"} %d\n' % count,
                      fetch("GET", master.url + "/admin/metrics").body)

    def test_the_oldest_events_are_dropped_from_a_long_backlog(self):
        limit, excess = 1100, 150  # The limit is more than the sender holds in memory.
        cluster = self.notifying_store("--webhook-backlog", str(limit), *UNSYNCED, volume_options=UNSYNCED)
        write_targets(self.targets)
        wait_for_log(cluster.master, "webhooks-read", count=2)  # The first was at the start.

        # While the target is not configured, the queue stops growing at its limit.
        keys = ["%s/%04d" % (self.bucket, number) for number in range(limit + excess)]
        for key in keys:
            self.expect(cluster.put(key, "v"), 201)
        wait_queue(cluster.master, "app", backlog=limit, dropped=excess)
        self.assert_dropped(cluster.master, excess, "--webhook-backlog")

        # When the target returns, it receives the newest events.
        cluster.master.stop()
        write_targets(self.targets, app=self.receiver)
        cluster.start_master()
        wait_queue(cluster.master, "app", backlog=0, delivered=limit, dropped=0)
        self.assertEqual(self.receiver.keys(), set(keys[excess:]))

    def test_old_events_are_dropped(self):
        cluster = self.notifying_store("--webhook-max-age", "1s", status=503)
        for name in "aabcd":
            self.put(name)
        self.assert_dropped(cluster.master, 5, "--webhook-max-age")

        # The dropped events do not return with a higher limit.
        cluster.master.stop()
        cluster.master.argv += ["--webhook-max-age", "1h"]
        self.receiver.status = 200
        cluster.start_master()
        self.assertEqual(self.all_events(cluster.master), [])

    def test_reloading(self):
        cluster, moved = self.notifying_store(status=503), Receiver(self)

        # A waiting event goes to the target's new URL.
        self.put("waiting")
        wait_queue(cluster.master, "app", backlog=1, error="it responded with HTTP 503")
        write_targets(self.targets, app=moved.url + " token", second=moved)
        self.assertEqual(moved.wait(1)[0].headers["authorization"], "Bearer token")

        # An invalid file is reported, and the old targets stay in use.
        write_targets(self.targets, app=self.receiver, second="app.example")
        self.wait_problem(cluster.master, "--webhooks file could not be reloaded")
        wait_for_log(cluster.master, "line 2: the URL must begin with http")
        self.put("after-a-mistake")
        moved.wait(2)

        # The events for a removed target wait, even across a restart.
        write_targets(self.targets, second=moved)
        self.wait_problem(cluster.master, "--webhooks file could not be reloaded", is_reported=False)
        wait_queue(cluster.master, "second", configured=True)
        wait_for("the target is gone", lambda: len(cluster.admin("/admin/status")["webhooks"]) == 1)
        self.notify(rule("app"), rule("second", prefix="other"))  # A rule may keep a removed target.
        self.put("without-a-target")
        cluster.master.stop()
        cluster.start_master()
        wait_queue(cluster.master, "app", configured=False, backlog=1)
        self.wait_problem(cluster.master, "events wait for the webhook target 'app'")

        # They are delivered when the target returns.
        write_targets(self.targets, app=moved)
        wait_queue(cluster.master, "app", configured=True)
        self.assertEqual([event.key[len(self.bucket) + 1:]
                          for event in self.all_events(cluster.master, moved)],
                         ["waiting", "after-a-mistake", "without-a-target"])
        self.wait_problem(cluster.master, "events wait for", is_reported=False)

        # An invalid file prevents a start.
        cluster.master.stop()
        write_targets(self.targets, app="")
        cluster.master.start(wait=False)
        self.assertNotEqual(cluster.master.process.wait(20 * SLOW), 0)
        cluster.master.process = None
        self.assertIn("line 1: the URL is missing", cluster.master.log_text())

    def test_shards_whose_targets_differ(self):
        receiver = Receiver(self)
        cluster = self.new_store(volumes=1, subvolumes=1,
                                 master_options=["--webhooks", targets_file(app=receiver)])
        other = targets_file()
        cluster.join(["--webhooks", other])
        self.wait_problem(cluster.master, "shard 1 has the webhook target 'app', but shard 2 does not")
        write_targets(other, app=receiver)
        self.wait_problem(cluster.master, "has the webhook target", is_reported=False)
