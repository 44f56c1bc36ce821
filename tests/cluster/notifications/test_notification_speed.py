"""How soon an event arrives, and how fast a backlog drains.

A backlog is a queue of undelivered events. notifying_store() starts a store whose bucket sends all events to
`self.receiver`, the target "app". write_targets() replaces the file of targets, which the master reloads.
wait_queue() waits until a target's queue has the given figures in the status.

Only `make bench` sets ENFORCES_SPEED. Other runs use small numbers, and speed_limit() does not fail them.
"""
import statistics
import time
from concurrent.futures import ThreadPoolExecutor
from typing import NamedTuple

from command_runner import run_command
from harness import BIN, ROOT
from notifying import NotificationTest
from receivers import wait_queue, write_targets
from timing import ENFORCES_SPEED, has_speed_limit, speed_limit
from waiting import wait_for

UNSYNCED = ["--sync", "none"]
BACKLOG = 100000 if ENFORCES_SPEED else 200
PREVIOUS_RELEASE = "3ec691d9"  # release 1.8.0


def cpu_seconds(server):
    """Returns the CPU time of a process, whose clock Linux derives from the PID."""
    # This is the ID that clock_getcpuclockid(3) would return.
    return time.clock_gettime(~server.pid << 3 | 2)


class Drain(NamedTuple):
    cpu_seconds_per_event: float  # of the master
    seconds: float  # from the first event's arrival to the last's


class Speed(NotificationTest):
    def fill_and_drain_backlog(self, cluster, count):
        """Restarts the master, lets it queue `count` events, and measures their delivery."""
        # An event that has just arrived may still be in the queue.
        wait_queue(cluster.master, "app", backlog=0)

        # With an empty file of targets, the queue fills.
        write_targets(self.targets)
        cluster.master.stop()
        cluster.start_master()
        unused_prefix = f"{self.bucket}/{len(self.receiver.posts)}-"
        cluster.run_larder("bench", "--op", "put", "--size", "1", "--keys", count, "--prefix", unused_prefix)
        wait_queue(cluster.master, "app", backlog=count)

        # The target returns. The benchmark's backlog can take longer than the usual limit.
        cpu_before = cpu_seconds(cluster.master)
        events_before = len(self.receiver.accepted)
        write_targets(self.targets, app=self.receiver)
        wait_for("the backlog arrives", lambda: len(self.receiver.accepted) >= events_before + count,
                 within=600)
        wait_queue(cluster.master, "app", backlog=0, delivered=count)

        events = self.receiver.accepted[events_before:]
        return Drain(cpu_seconds_per_event=(cpu_seconds(cluster.master) - cpu_before) / count,
                     seconds=events[-1].arrived - events[0].arrived)

    @has_speed_limit
    def test_an_event_arrives_within_a_second(self):
        self.notifying_store(*UNSYNCED, volume_options=UNSYNCED)
        count = 100 if ENFORCES_SPEED else 3

        delays = []
        for number in range(count):
            self.put(str(number))
            stored = time.monotonic()
            events = self.receiver.wait(count=number + 1)
            delays.append(events[-1].arrived - stored)

        speed_limit("seconds from a PUT's response to its event", max(delays), 1)

    @has_speed_limit
    def test_the_cost_of_an_event_does_not_grow_with_the_backlog(self):
        cluster = self.notifying_store(*UNSYNCED, volume_options=UNSYNCED)

        short = self.fill_and_drain_backlog(cluster, BACKLOG // 4)
        long = self.fill_and_drain_backlog(cluster, BACKLOG)

        ratio = long.cpu_seconds_per_event / short.cpu_seconds_per_event
        speed_limit("CPU time per event, relative to a backlog a quarter as long", ratio, 1.5)

    @has_speed_limit
    def test_a_receiver_with_one_worker_stays_busy_and_gets_few_repeats(self):
        count = 150 if ENFORCES_SPEED else 10
        seconds_per_event = 1 if ENFORCES_SPEED else 0.01
        worker = self.enterContext(ThreadPoolExecutor(max_workers=1))

        def respond_slowly(_event):
            worker.submit(time.sleep, seconds_per_event).result()
            return 200

        cluster = self.notifying_store(status=respond_slowly)

        began = time.monotonic()
        for number in range(count):
            self.put(str(number))
        self.receiver.wait(count, seconds=300)
        wait_queue(cluster.master, "app", backlog=0, delivered=count)
        elapsed = time.monotonic() - began

        working_time = count * seconds_per_event
        speed_limit("seconds for a slow receiver's backlog", elapsed, 1.1 * working_time)
        speed_limit("repeated events", len(self.receiver.posts) - count, 5)

    @has_speed_limit
    def test_a_quick_receiver_gets_its_backlog_as_fast_as_from_the_previous_release(self):
        """Only `make bench` builds that release with optimization."""
        if ENFORCES_SPEED:
            earlier = run_command(ROOT + "/tools/internal/build-commit.sh", PREVIOUS_RELEASE).stdout.strip()
            rounds = 5
        else:
            earlier = BIN
            rounds = 1

        def seconds_with(programs):
            cluster = self.notifying_store(*UNSYNCED, volume_options=UNSYNCED, release=programs)
            seconds = self.fill_and_drain_backlog(cluster, BACKLOG // 20).seconds
            cluster.close()
            return seconds

        ratios = []
        for _ in range(rounds):
            current_seconds = seconds_with(BIN)
            earlier_seconds = seconds_with(earlier)
            ratios.append(current_seconds / earlier_seconds)

        speed_limit("time for a quick receiver's backlog, relative to the previous release",
                    statistics.median(ratios), 1.2)
