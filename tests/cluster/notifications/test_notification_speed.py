"""How soon an event arrives, and how the cost of a backlog grows. Only `make bench` uses a long one."""
import time

from harness import poll
from notifying import NotificationTest
from receivers import wait_queue, write_targets
from timing import ENFORCES_SPEED, has_speed_limit, speed_limit

UNSYNCED = ["--sync", "none"]
BACKLOG = 100000 if ENFORCES_SPEED else 200


def cpu_seconds(server):
    """Returns the CPU time of a process, whose clock Linux derives from the PID."""
    return time.clock_gettime(~server.pid << 3 | 2)


class Speed(NotificationTest):
    def cpu_per_event(self, c, count):
        write_targets(self.targets)
        c.master.stop()
        c.start_master()
        done = c.larder("bench", "--op", "put", "--size", "1", "--keys", str(count),
                        "--prefix", "%s/%d-" % (self.b, count), timeout=600)
        self.assertEqual(done.returncode, 0, done)
        wait_queue(c.master, "app", backlog=count)
        began, total = cpu_seconds(c.master), len(self.receiver.accepted) + count
        write_targets(self.targets, app=self.receiver)
        poll("the backlog arrives", 600, lambda: len(self.receiver.accepted) >= total)
        wait_queue(c.master, "app", backlog=0, delivered=count)
        return (cpu_seconds(c.master) - began) / count

    @has_speed_limit
    def test_latency_and_a_backlog(self):
        c = self.notifying_store(*UNSYNCED, volume_options=UNSYNCED)
        delays = []
        for number in range(100 if ENFORCES_SPEED else 3):
            self.put(str(number))
            stored = time.monotonic()
            delays.append(self.receiver.wait(number + 1)[-1].arrived - stored)
        speed_limit("seconds from a PUT's response to its event", max(delays), 1)
        short, long = self.cpu_per_event(c, BACKLOG // 4), self.cpu_per_event(c, BACKLOG)
        speed_limit("CPU time per event, relative to a backlog a quarter as long", long / short, 1.5)
