"""Receivers that misbehave, the limits on a queue, and changes to the file of targets.

A target is a named webhook in the master's --webhooks file, and a Receiver is the test's HTTP server behind
it. A Receiver's `status` is its HTTP status, or a function that chooses one. With HANG, it never responds,
and with ENDLESS, it sends a 200 whose body never ends. notifying_store() starts a store whose bucket sends
all events to `self.receiver`, the target "app" in the file `self.targets`.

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
MORE_THAN_FIT_IN_MEMORY = 1100  # The master's sender holds fewer events than this in memory.


def has_seen_key(receiver, key):
    return any(post.key == key for post in receiver.posts)


def metrics_of(master):
    return fetch("GET", master.url + "/admin/metrics").body.decode()


class Targets(NotificationTest, ShardsTest):
    def test_bad_receivers_delay_nothing_else(self):
        """The receivers share one store, because the point is that they do not affect each other."""
        def hang_once_on_names_that_begin_with_3(event):
            if event.key.startswith(self.bucket + "/3") and not has_seen_key(hanging, event.key):
                return HANG
            return 200

        def refuse_the_name_bad(event):
            return 400 if event.key.endswith("/bad") else 204

        good = Receiver(self)
        endless = Receiver(self, status=ENDLESS)
        redirecting = Receiver(self, status=307)
        hanging = Receiver(self, status=hang_once_on_names_that_begin_with_3)
        choosy = Receiver(self, status=refuse_the_name_bad)
        targets = targets_file(good=good, endless=endless, redirecting=redirecting, hanging=hanging,
                               choosy=choosy, closed=f"http://127.0.0.1:{free_port()}/")
        cluster = self.start_s3_store("--webhooks", targets, volumes=1)
        master = cluster.master
        self.notify(rule("good", prefix=""),
                    rule("endless", prefix="00"),  # This selects a single event.
                    rule("redirecting", prefix=""),
                    rule("hanging", prefix=""),
                    rule("choosy", prefix=""),
                    rule("closed", prefix=""))

        # The good receiver gets every event.
        bad_names = ["bad", "bad"]
        numbered_names = [f"{number:02}" for number in range(40)]
        total = len(bad_names) + len(numbered_names)
        for name in bad_names + numbered_names:
            self.put(name)
        good.wait(count=total)
        memory_before = master.peak_memory()

        # A refused event holds back only the later events of its own key.
        queue = wait_queue(master, "choosy", backlog=len(bad_names), delivered=len(numbered_names))
        self.assertIn("HTTP 400", queue["error"])
        attempted_sequencers = {post.sequencer for post in choosy.posts if post.key.endswith("/bad")}
        self.assertEqual(len(attempted_sequencers), 1)

        # Once the receiver accepts that key, its events arrive in order.
        choosy.status = 200
        first, second = choosy.wait(count=2, prefix=self.bucket + "/bad")
        self.assertLess(first.sequencer, second.sequencer)
        wait_queue(master, "choosy", backlog=0, error=None)

        # The status and the metrics show which queues are stuck.
        wait_queue(master, "closed", backlog=total, error="the connection was refused")
        wait_queue(master, "redirecting", backlog=total, delivered=0,
                   error="it responded with HTTP 307, and larder follows no redirect")
        self.assertEqual({event.path for event in redirecting.posts}, {"/hook"})
        metrics = metrics_of(master)
        self.assertIn(f'\nlarder_webhook_backlog{{target="closed"}} {total}\n', metrics)
        self.assertIn('\nlarder_webhook_failing{target="closed"} 1\n', metrics)
        self.assertIn('\nlarder_webhook_failing{target="choosy"} 0\n', metrics)

        # A POST that hangs times out, and is repeated.
        wait_queue(master, "hanging", backlog=0, delivered=total, dropped=0)
        self.assertRegex(master.log_text(), "target=hanging .*did not respond in 10 seconds")

        # The endless response counts as a success because of its status. The master does not keep its body.
        wait_queue(master, "endless", backlog=0, delivered=1)
        if not SANITIZED:
            self.assertLess(master.peak_memory() - memory_before, 32 * MIB)
        self.expect(fetch("GET", cluster.url + "/admin/ready"), 200)

        # The test's cleanup requires the master to stop cleanly, here with a POST in progress.
        self.put("3-last")
        wait_for("the POST hangs", lambda: hanging.posts[-1].key.endswith("-last"))

    def test_a_receiver_that_hangs_on_every_first_attempt_gets_all_events(self):
        def hang_once_on_each_key(event):
            return 200 if has_seen_key(hanging, event.key) else HANG

        hanging = Receiver(self, status=hang_once_on_each_key)
        cluster = self.start_s3_store("--webhooks", targets_file(hanging=hanging), volumes=1)
        self.notify(rule("hanging"))

        for number in range(10):
            self.put(str(number))

        # After a timeout, the master sends fewer POSTs at once, so up to seven timeouts follow each other.
        # The test therefore waits in two steps.
        hanging.wait(count=5)
        wait_queue(cluster.master, "hanging", backlog=0, delivered=10, dropped=0)

    def test_a_receiver_that_serves_one_connection_at_a_time_is_asked_to_close_each(self):
        """A connection that is kept alive blocks the others until their POSTs time out. After a timeout, the
        master must ask for each connection to be closed."""
        all_are_queued = threading.Event()

        def respond_once_all_are_queued(_event):
            all_are_queued.wait(timeout=600)
            return 200

        receiver = Receiver(self, status=respond_once_all_are_queued, connections=1)
        self.start_s3_store("--webhooks", targets_file(single=receiver), volumes=1)
        self.notify(rule("single"))
        for number in range(10):
            self.put(str(number))
        all_are_queued.set()
        receiver.wait(count=10)

        self.put("later")

        (event,) = receiver.wait(count=1, prefix=self.bucket + "/later")
        self.assertEqual(event.headers.get("connection"), "close")

    def test_many_refused_events_delay_no_other(self):
        def refuse_bad_keys(event):
            return 400 if "/bad" in event.key else 200

        cluster = self.notifying_store(*UNSYNCED, volume_options=UNSYNCED, status=refuse_bad_keys)
        cluster.run_larder("bench", "--op", "put", "--size", "1", "--keys", MORE_THAN_FIT_IN_MEMORY,
                           "--prefix", self.bucket + "/bad")

        self.put("good")
        wait_queue(cluster.master, "app", backlog=MORE_THAN_FIT_IN_MEMORY, delivered=1, dropped=0)

        # None of the refused events is lost.
        willing = Receiver(self)
        write_targets(self.targets, app=willing)
        wait_queue(cluster.master, "app", backlog=0, dropped=0)
        self.assertEqual(len(willing.keys()), MORE_THAN_FIT_IN_MEMORY)

    def assert_dropped(self, master, count, cause):
        """Checks that the status, the log and the metrics all report `count` dropped events."""
        def logged_drops():
            counts = re.findall(r'target=app event=dropped count=(\d+) cause="[^"]*' + cause,
                                master.log_text())
            return sum(map(int, counts))

        wait_queue(master, "app", dropped=count)
        wait_for(f"{count} drops are logged", lambda: logged_drops() == count)
        self.assertIn(f'\nlarder_webhook_dropped_total{{target="app"}} {count}\n', metrics_of(master))

    def test_the_oldest_events_are_dropped_from_a_long_backlog(self):
        limit = MORE_THAN_FIT_IN_MEMORY
        excess = 150
        cluster = self.notifying_store("--webhook-backlog", str(limit), *UNSYNCED, volume_options=UNSYNCED)
        write_targets(self.targets)  # The file now has no target.
        wait_for_log(cluster.master, "webhooks-read", count=2)  # The first was at the start.

        # While the target is not configured, the queue stops growing at its limit.
        keys = ["%s/%04d" % (self.bucket, number) for number in range(limit + excess)]
        for key in keys:
            self.expect(cluster.put(key, "v"), 201)
        wait_queue(cluster.master, "app", backlog=limit, dropped=excess)
        self.assert_dropped(cluster.master, count=excess, cause="--webhook-backlog")

        # When the target returns, it receives the newest events.
        cluster.master.stop()
        write_targets(self.targets, app=self.receiver)
        cluster.start_master()
        wait_queue(cluster.master, "app", backlog=0, delivered=limit, dropped=0)
        self.assertEqual(self.receiver.keys(), set(keys[excess:]))

    def test_old_events_are_dropped(self):
        cluster = self.notifying_store("--webhook-max-age", "1s", status=503)
        names = ["a", "a", "b", "c", "d"]
        for name in names:
            self.put(name)
        self.assert_dropped(cluster.master, count=len(names), cause="--webhook-max-age")

        # The dropped events do not return with a higher limit.
        cluster.master.stop()
        cluster.master.argv += ["--webhook-max-age", "1h"]
        self.receiver.status = 200
        cluster.start_master()
        self.assertEqual(self.all_events(cluster.master), [])

    def test_a_waiting_event_goes_to_the_new_url_of_its_target(self):
        cluster = self.notifying_store(status=503)
        self.put("waiting")
        wait_queue(cluster.master, "app", backlog=1, error="it responded with HTTP 503")

        moved = Receiver(self)
        write_targets(self.targets, app=moved.url + " token", second=moved)

        (event,) = moved.wait(count=1)
        self.assertEqual(event.key, self.bucket + "/waiting")
        self.assertEqual(event.headers["authorization"], "Bearer token")

    def test_an_invalid_file_is_reported_and_the_old_targets_stay_in_use(self):
        # The targets in use come from a reload, so they differ from those at the master's start.
        cluster = self.notifying_store(status=503)
        self.put("waiting")
        moved = Receiver(self)
        write_targets(self.targets, app=moved.url + " token", second=moved)
        moved.wait(count=1)

        # The first line is valid, but its return to the refusing receiver must not take effect either.
        write_targets(self.targets, app=self.receiver, second="app.example")
        self.wait_problem(cluster.master, "--webhooks file could not be reloaded")
        wait_for_log(cluster.master, "line 2: the URL must begin with http")

        self.put("after-a-mistake")
        moved.wait(count=2)

        # A valid file ends the report. Each event has arrived, in the order of the changes.
        write_targets(self.targets, app=moved)
        self.wait_problem(cluster.master, "--webhooks file could not be reloaded", is_reported=False)
        keys = [event.key for event in self.all_events(cluster.master, moved)]
        self.assertEqual(keys, [self.bucket + "/waiting", self.bucket + "/after-a-mistake"])

    def test_the_events_for_a_removed_target_wait_until_it_returns(self):
        cluster = self.notifying_store()
        self.put("with-a-target")
        wait_queue(cluster.master, "app", backlog=0, delivered=1)

        # The target "second" replaces "app" in the file. A rule may keep a target that was removed.
        write_targets(self.targets, second=self.receiver)
        wait_queue(cluster.master, "second", configured=True)
        wait_for("the target is gone", lambda: len(cluster.admin("/admin/status")["webhooks"]) == 1)
        self.notify(rule("app"), rule("second", prefix="other"))

        # The event waits, even across a restart.
        self.put("without-a-target")
        cluster.master.stop()
        cluster.start_master()
        wait_queue(cluster.master, "app", configured=False, backlog=1)
        self.wait_problem(cluster.master, "events wait for the webhook target 'app'")

        # It is delivered when the target returns.
        write_targets(self.targets, app=self.receiver)
        wait_queue(cluster.master, "app", configured=True)
        keys = [event.key for event in self.all_events(cluster.master)]
        self.assertEqual(keys, [self.bucket + "/with-a-target", self.bucket + "/without-a-target"])
        self.wait_problem(cluster.master, "events wait for", is_reported=False)

    def test_an_invalid_file_prevents_a_start(self):
        master = self.notifying_store().master
        master.stop()
        write_targets(self.targets, app="")

        master.start(wait=False)
        exit_status = master.process.wait(timeout=20 * SLOW)
        master.process = None  # Otherwise the cleanup would report the exit as a crash.

        self.assertNotEqual(exit_status, 0)
        self.assertIn("line 1: the URL is missing", master.log_text())

    def test_the_status_reports_a_shard_that_lacks_a_target(self):
        receiver = Receiver(self)
        cluster = self.new_store(volumes=1, subvolumes=1,
                                 master_options=["--webhooks", targets_file(app=receiver)])

        second_shards_targets = targets_file()
        cluster.join(["--webhooks", second_shards_targets])
        self.wait_problem(cluster.master, "shard 1 has the webhook target 'app', but shard 2 does not")

        write_targets(second_shards_targets, app=receiver)
        self.wait_problem(cluster.master, "has the webhook target", is_reported=False)
