"""One of three machines is sick. The others must continue, and say which one it is and why.

A machine is sick if its master runs but cannot do its job. Each name in CAUSES is a context manager that
causes such trouble. choose(True) returns the leader's machine, and choose(False) a follower's.
await_isolation() waits until the other two accept writes, and name the victim and its trouble. says() waits
for phrases in `larder status`, where PROMISE says that any one machine may fail. A machine's master has port
3000, its volume server 3001, and etcd 2998.
"""
import contextlib
import subprocess
import threading
import time
import unittest

import means  # The import makes the harness available, so it comes first.
from failover import status
from supervised import LARDER
from timing import ENFORCES_SPEED, has_speed_limit, real_timeouts, speed_limit

from command_runner import run_command
from sick import CAUSES, PROMISE, SickMachinesTest, timed_out_or_status

BUSY_SECONDS = 600


@real_timeouts
class SickMachines(SickMachinesTest):
    def await_unready(self, machine):
        machine.until(f"{machine.host} says that it is not ready",
                      lambda: timed_out_or_status(machine, "GET", "/admin/ready") == 503)

    def check_hanging_disk(self, leading):
        victim = self.choose(leading)
        with self.disk_hangs(victim):
            self.await_isolation(victim, "disk_hangs")
            # If LevelDB hangs while it holds its lock, the event loops hang with it.
            victim.until("the victim is not ready",
                         lambda: timed_out_or_status(victim, "GET", "/admin/ready", timeout=3) != 200)
            first, second = self.others(victim)
            self.says(first, f"stalled because syncs do not complete ({victim.host}:3001)",
                      f"etcd at https://{victim.host}:2998 is down",
                      f"the store stops if {first.host}:3000 or {second.host}:3000 fails")
        self.await_health()

    def check_leader(self, fault):
        victim = self.choose(True)
        with getattr(self, fault)(victim):
            self.await_isolation(victim, fault)
        self.await_health()

    def check_link_without_large_frames(self):
        """The follower loses all large packets from the leader's master, as on a link with a wrong MTU."""
        leader = self.choose(True)
        follower, third = self.others(leader)
        with self.without_large_frames(follower, leader):
            self.await_unready(follower)
            text = self.says(third, f"the master on {follower.host}:3000 cannot reach the master on "
                                    f"{leader.host}:3000")
            self.assertNotIn(PROMISE, text)
            self.await_writes([leader, third])
        self.await_health()

    def check_all_disks_full(self):
        """Reads and deletes must still work. Returns how often a leader has stepped down because its
        index disk was full."""
        first = self.machines[0]
        first.until("an object is stored", lambda: first.request("PUT", "/kept", b"kept").status == 201)
        leader = self.choose(True)
        with contextlib.ExitStack() as stack:
            for count, machine in enumerate([*self.others(leader), leader], 1):
                stack.enter_context(self.disk_full(machine))
                leader.until("the leader knows of the full disk", lambda count=count: [
                    each.get("sick") for each in status(leader)["cluster"]["members"]
                ].count("disk-full") == count)
            for machine in self.machines:
                self.await_unready(machine)
            time.sleep(8)  # A leader that wrongly gave way would do so in this time.
            for machine in self.machines:
                self.soon(lambda m=machine: m.request("GET", "/kept"), 200)
            self.soon(lambda: first.request("DELETE", "/kept"), 204)
            self.expect(first.request("GET", "/kept"), 404)
        return sum(machine.output().count('reason="its index disk is full"') for machine in self.machines)

    def test_common_faults(self):
        self.start_first()
        with self.disk_hangs(self.machines[0]):  # It has the sole master.
            self.await_unready(self.machines[0])
        self.start_others()
        self.await_health()
        self.assertEqual(self.check_all_disks_full(), 0)
        self.await_health()
        self.check_hanging_disk(leading=False)
        self.check_leader("disk_full")
        self.check_leader("refusing_new_connections")
        self.check_link_without_large_frames()
        self.check_hanging_disk(leading=True)

    @has_speed_limit
    @unittest.skipUnless(means.rounds(ENFORCES_SPEED, True), "runs in `make soak` and `make bench`")
    def test_every_fault(self):
        self.start_all()
        for fault in CAUSES:
            self.check_leader(fault)
            victim = self.choose(False)
            with getattr(self, fault)(victim):
                self.await_isolation(victim, fault)
            self.await_health()

    @has_speed_limit
    @unittest.skipUnless(ENFORCES_SPEED, "runs in `make bench`")
    def test_a_busy_store_is_not_sick(self):
        self.start_all()
        first, stopping, unready = self.machines[0], threading.Event(), []
        # A failover would change the term.
        terms = [status(machine)["cluster"]["term"] for machine in self.machines]

        def watch(machine):
            while not stopping.wait(0.25):
                if not self.is_ready(machine):
                    unready.append(machine.host)
        watchers = [threading.Thread(target=watch, args=(machine,)) for machine in self.machines]
        self.addCleanup(stopping.set)
        for watcher in watchers:
            watcher.start()
        for _ in range(2):
            loop = subprocess.Popen(["timeout", str(BUSY_SECONDS + 60), "sh", "-c", "while :; do :; done"])
            self.addCleanup(loop.wait)
            self.addCleanup(loop.terminate)
        until = time.monotonic() + BUSY_SECONDS
        while time.monotonic() < until:
            for operation in ("put", "get-follow", "cycle"):
                run_command(LARDER, "--store", first.home, "bench", "--op", operation, "--size", "1K-256K")
        stopping.set()
        for watcher in watchers:
            watcher.join()
        speed_limit("times that a busy master was not ready", len(unready), 1)
        self.assertEqual([status(machine)["cluster"]["term"] for machine in self.machines], terms)


if __name__ == "__main__":
    unittest.main()
