"""One of three machines is sick. The others must continue, and say which one it is and why.

A machine is sick if its master runs but cannot do its job. Each name in CAUSES is a context manager that
causes such trouble. A machine's master has port 3000, its volume server 3001, and etcd 2998.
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
from sick import CAUSES, SURVIVES_ANY_MACHINE, SickMachinesTest, status_or_none

BUSY_SECONDS = 600


@real_timeouts
class SickMachines(SickMachinesTest):
    def await_unready(self, machine):
        machine.until(f"{machine.host} says that it is not ready",
                      lambda: status_or_none(machine, "GET", "/admin/ready") == 503)

    def check_hanging_disk(self, victim):
        with self.disk_hangs(victim):
            self.await_others_work_without(victim, "disk_hangs")
            # If LevelDB hangs while it holds its lock, the event loops hang with it, so a timeout counts too.
            victim.until("the victim is not ready",
                         lambda: status_or_none(victim, "GET", "/admin/ready", timeout=3) != 200)

            first, second = self.others(victim)
            self.await_status_with(first,
                                   f"stalled because syncs do not complete ({victim.host}:3001)",
                                   f"etcd at https://{victim.host}:2998 is down",
                                   f"the store stops if {first.host}:3000 or {second.host}:3000 fails")
        self.await_health()

    def check_others_continue(self, victim, fault):
        with getattr(self, fault)(victim):
            self.await_others_work_without(victim, fault)
        self.await_health()

    def check_link_without_large_frames(self):
        """The follower loses all large packets from the leader's master, as on a link with a wrong MTU."""
        leader = self.choose_leader()
        follower, third = self.others(leader)
        with self.without_large_frames(follower, leader):
            self.await_unready(follower)
            diagnosis = f"the master on {follower.host}:3000 cannot reach the master on {leader.host}:3000"
            text = self.await_status_with(third, diagnosis)
            self.assertNotIn(SURVIVES_ANY_MACHINE, text)
            self.await_writes([leader, third])
        self.await_health()

    def check_all_disks_full(self):
        first = self.machines[0]
        first.until("an object is stored", lambda: first.request("PUT", "/kept", b"kept").status == 201)
        leader = self.choose_leader()

        def full_disks():
            members = status(leader)["cluster"]["members"]
            return sum(member.get("sick") == "disk-full" for member in members)

        with contextlib.ExitStack() as stack:
            # The leader's disk fills up last, when no healthy machine is left to replace the leader.
            for count, machine in enumerate([*self.others(leader), leader], 1):
                stack.enter_context(self.disk_full(machine))
                leader.until("the leader knows of the full disk", lambda count=count: full_disks() == count)
            for machine in self.machines:
                self.await_unready(machine)
            time.sleep(8)  # A leader that wrongly gave way would do so in this time.

            # Reads and deletes still work.
            for machine in self.machines:
                self.soon(lambda m=machine: m.request("GET", "/kept"), 200)
            self.soon(lambda: first.request("DELETE", "/kept"), 204)
            self.expect(first.request("GET", "/kept"), 404)

        # No leader has stepped down.
        for machine in self.machines:
            self.assertNotIn('reason="its index disk is full"', machine.output())
        self.await_health()

    def test_the_store_isolates_and_reports_common_faults(self):
        # A sole master reports its own hanging disk.
        self.start_first()
        with self.disk_hangs(self.machines[0]):
            self.await_unready(self.machines[0])
        self.start_others()
        self.await_health()

        # If all machines are sick, the leader stays. This comes first, because it searches the whole logs.
        self.check_all_disks_full()

        # The other two machines work without a sick one, and the store recovers when the trouble ends.
        self.check_hanging_disk(self.choose_follower())
        self.check_others_continue(self.choose_leader(), "disk_full")
        self.check_others_continue(self.choose_leader(), "refusing_new_connections")
        self.check_link_without_large_frames()
        self.check_hanging_disk(self.choose_leader())

    @has_speed_limit
    @unittest.skipUnless(means.rounds(short=ENFORCES_SPEED, full=True),
                         "runs in `make soak` and `make bench`")
    def test_the_others_continue_after_every_fault_of_a_leader_or_follower(self):
        self.start_all()
        for fault in CAUSES:
            self.check_others_continue(self.choose_leader(), fault)
            self.check_others_continue(self.choose_follower(), fault)

    @has_speed_limit
    @unittest.skipUnless(ENFORCES_SPEED, "runs in `make bench`")
    def test_a_busy_store_is_not_sick(self):
        self.start_all()
        first = self.machines[0]
        stopping = threading.Event()
        unready = []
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

        # Two endless loops and a benchmark keep the processors busy.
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
