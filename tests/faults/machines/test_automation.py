"""Automation restarts and wipes machines in a random order under load, and starts some without a disk.

Like Kubernetes, it waits only for the readiness probe. No acknowledged object may get 404 at any time, and
no deleted one may return. `self.pods` has all machines, and the clients use those in `self.in_service`.
Each client notes every wrong response in its `complaints`.
"""
import concurrent.futures
import contextlib
import itertools
import random
import shutil
import signal
import threading
import unittest

import means  # The import makes the harness available, so it comes first.
from access import basic
from orchestrated import OrchestratedTest
from timing import real_timeouts

import table
from waiting import wait_for
from write_once import Client

# These are names of methods. The soak, which is the long run of this suite, uses the `full` values.
FAULTS = means.rounds(short=("late_disk",),
                      full=("restarted", "killed", "wiped", "late_disk", "without_mounts"))


@real_timeouts
class Automation(OrchestratedTest):
    DISKS = "ab"  # Each machine has the directories "a" and "b".
    maxDiff = None

    @contextlib.contextmanager
    def stopped(self, machine, how=signal.SIGTERM):
        """The machine misses some writes. Afterwards, the next fault comes as soon as all machines pass."""
        self.in_service = [pod for pod in self.pods if pod is not machine]
        machine.stop(how)
        yield
        self.await_writes(3)
        self.launch(machine)
        self.await_probe(machine, *self.pods)
        self.in_service = self.pods

    def await_writes(self, count):
        def total():
            return sum(client.acknowledged for client in self.clients)
        goal = total() + count
        wait_for("the clients make progress", lambda: total() >= goal, every=0.1)

    # --- Faults ---

    def restarted(self, machine, how=signal.SIGTERM):
        with self.stopped(machine, how):
            pass

    def killed(self, machine):
        self.restarted(machine, signal.SIGKILL)

    def wiped(self, machine):
        with self.stopped(machine):
            for disk in self.DISKS:
                shutil.rmtree(machine / disk)

    @contextlib.contextmanager
    def unmounted(self, machine, disks):
        """Within the block, the machine runs with empty directories in place of these disks."""
        with self.stopped(machine):
            for disk in disks:
                (machine / disk).rename(machine / f"{disk}.unmounted")
                (machine / disk).mkdir()
        yield
        with self.stopped(machine):
            for disk in disks:
                shutil.rmtree(machine / disk)
                (machine / f"{disk}.unmounted").rename(machine / disk)

    def late_disk(self, machine):
        """The disk returns after another machine was wiped, and its objects were repaired elsewhere."""
        with self.unmounted(machine, "b"):
            self.wiped(self.rng.choice([pod for pod in self.pods if pod is not machine]))

    def without_mounts(self, machine):
        with self.unmounted(machine, self.DISKS):
            self.await_writes(10)

    # --- The test ---

    def plan(self):
        """Each round has every fault, and replaces all machines in turn."""
        steps = []
        for _ in range(means.rounds(short=1, full=5)):
            steps += [[(fault, self.rng.choice(self.pods))] for fault in FAULTS]
            steps.append([("wiped", machine) for machine in self.rng.sample(self.pods, 3)])
        self.rng.shuffle(steps)
        return list(itertools.chain(*steps))

    def start_store(self):
        """Also sets the attributes from which the clients learn how to reach the store."""
        machines = self.new_pods(3)
        for machine in machines:
            machine.more["master"] = ["--down-after=5s", "--grace=1s"]
        self.in_service = self.install(machines)
        self.headers = basic(":".join(machines[0].account()))
        self.endpoints = {machine: machine.s3() for machine in machines}

    def add_report_row(self, faults, complaints):
        lost = sum("is lost" in text for text in complaints)
        table.add_row("automation replaces machines, guided by the probe",
                      tried=faults,
                      survived=0 if complaints else faults,
                      operations=sum(client.operations for client in self.clients),
                      acknowledged=sum(client.acknowledged for client in self.clients),
                      lost=lost,
                      wrong=len(complaints) - lost,
                      keys=sum(len(client.expected) for client in self.clients),
                      seed=self.seed,
                      notes=", ".join(FAULTS))

    def test_nothing_is_lost_if_automation_waits_for_the_probe(self):
        self.seed = means.seed()
        print("FAULTS_SEED=%d" % self.seed)
        self.rng = random.Random(self.seed)
        self.start_store()
        plan = self.plan()

        self.clients = [Client(self, number) for number in range(2)]
        for _ in range(means.rounds(short=50, full=1000)):
            for client in self.clients:
                client.put()
        for client in self.clients:
            self.assertTrue(client.expected, "the store has accepted no object")

        # The clients keep working during the faults.
        stopping = threading.Event()
        with concurrent.futures.ThreadPoolExecutor() as pool:
            runs = [pool.submit(client.run, stopping) for client in self.clients]
            try:
                for fault, machine in plan:
                    print(fault, machine.host)
                    getattr(self, fault)(machine)
            finally:
                stopping.set()
        for run in runs:
            run.result()

        # Afterwards, every key must be in the state that was acknowledged.
        for client in self.clients:
            for key in client.expected:
                self.pods[0].until(f"{key} is readable or deleted",
                                   lambda client=client, key=key: client.check(key))

        complaints = sorted({text for client in self.clients for text in client.complaints})
        self.add_report_row(len(plan), complaints)
        self.assertEqual(complaints[:20], [])
        self.assertTrue(any(client.large for client in self.clients))  # The load included large S3 uploads.


if __name__ == "__main__":
    unittest.main()
