"""How soon an event arrives, and how fast a backlog drains.

A backlog is a queue of undelivered events. notifying_store() starts a store whose bucket sends all events to
`self.receiver`, the target "app". write_targets() replaces the file of targets, which the master reloads.
wait_queue() waits until a target's queue has the given figures in the status. Only `make bench` sets
ENFORCES_SPEED.
"""
import statistics
import time
from concurrent.futures import ThreadPoolExecutor

from command_runner import run_command
from harness import ROOT
from notifying import NotificationTest
from receivers import wait_queue, write_targets
from timing import ENFORCES_SPEED, has_speed_limit, speed_limit
from waiting import wait_for

UNSYNCED = ["--sync", "none"]
BACKLOG = 100000 if ENFORCES_SPEED else 200
RELEASE_1_1 = "48906a19"  # This is a commit.


def cpu_seconds(server):
    """Returns the CPU time of a process, whose clock Linux derives from the PID."""
    # This is the ID that clock_getcpuclockid(3) would return.
    return time.clock_gettime(~server.pid << 3 | 2)


class Speed(NotificationTest):
    def measure_backlog(self, cluster, count):
        """Returns the master's CPU time per event, and the time from the first event to the last."""
        # An event that has just arrived may still be in the queue.
        wait_queue(cluster.master, "app", backlog=0)

        # Without its target, the queue fills.
        write_targets(self.targets)
        cluster.master.stop()
        cluster.start_master()
        cluster.run_larder("bench", "--op", "put", "--size", "1", "--keys", count,
                           "--prefix", "%s/%d-" % (self.bucket, len(self.receiver.posts)))
        wait_queue(cluster.master, "app", backlog=count)

        # The target returns. The benchmark's backlog can take longer than the usual limit.
        began, total = cpu_seconds(cluster.master), len(self.receiver.accepted) + count
        write_targets(self.targets, app=self.receiver)
        wait_for("the backlog arrives", lambda: len(self.receiver.accepted) >= total, within=600)
        wait_queue(cluster.master, "app", backlog=0, delivered=count)
        events = self.receiver.accepted[total - count:]
        return (cpu_seconds(cluster.master) - began) / count, events[-1].arrived - events[0].arrived

    @has_speed_limit
    def test_latency_and_a_backlog(self):
        cluster = self.notifying_store(*UNSYNCED, volume_options=UNSYNCED)
        delays = []
        for number in range(100 if ENFORCES_SPEED else 3):
            self.put(str(number))
            stored = time.monotonic()
            delays.append(self.receiver.wait(number + 1)[-1].arrived - stored)
        speed_limit("seconds from a PUT's response to its event", max(delays), 1)

        short, _ = self.measure_backlog(cluster, BACKLOG // 4)
        long, _ = self.measure_backlog(cluster, BACKLOG)
        speed_limit("CPU time per event, relative to a backlog a quarter as long", long / short, 1.5)

    @has_speed_limit
    def test_a_receiver_with_one_worker(self):
        count, seconds = (150, 1) if ENFORCES_SPEED else (10, 0.01)
        worker = self.enterContext(ThreadPoolExecutor(1))

        def respond_slowly(_event):
            worker.submit(time.sleep, seconds).result()
            return 200
        cluster = self.notifying_store(status=respond_slowly)

        began = time.monotonic()
        for number in range(count):
            self.put(str(number))
        self.receiver.wait(count, seconds=300)
        wait_queue(cluster.master, "app", backlog=0, delivered=count)
        speed_limit("seconds for a slow receiver's backlog", time.monotonic() - began, 1.1 * count * seconds)
        speed_limit("repeated events", len(self.receiver.posts) - count, 5)

    @has_speed_limit
    def test_a_quick_receiver(self):
        """`make bench` compares with a release that always sent 16 POSTs at once."""
        cluster = self.notifying_store(*UNSYNCED, volume_options=UNSYNCED)
        current = earlier = cluster.master.argv[0]
        if ENFORCES_SPEED:
            build = run_command(ROOT + "/tools/internal/build-commit.sh", RELEASE_1_1)
            earlier = build.stdout.strip() + "/larder-master"

        def seconds(program):
            cluster.master.argv[0] = program
            return self.measure_backlog(cluster, BACKLOG // 20)[1]
        ratios = [seconds(current) / seconds(earlier) for _ in range(5 if ENFORCES_SPEED else 1)]
        speed_limit("time for a quick receiver's backlog, relative to 48906a19",
                    statistics.median(ratios), 1.2)
