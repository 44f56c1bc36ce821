"""Automation restarts and wipes machines in a random order under load, and starts some without a disk. It
waits only for the probe. No acknowledged object may get 404 at any time, and no deleted one may return."""
import concurrent.futures
import contextlib
import itertools
import random
import shutil
import signal
import threading
import unittest

import means  # first: it says where the harness is
from access import basic
from harness import SLOW, fetch, poll
from orchestrated import OrchestratedTest
from timing import real_timeouts

import table

FAULTS = means.rounds(("late_disk",), ("restarted", "killed", "wiped", "late_disk", "without_mounts"))
PAUSE = means.rounds(0.5, 0.05)  # The seconds between a client's steps.


class Client:
    """Writes each key once, so a lost object stays lost. A key whose PUT or DELETE failed is not judged."""

    def __init__(self, test, number):
        self.test, self.rng = test, random.Random(test.seed + number)
        self.names = (f"/load/{number}-{count}" for count in itertools.count())
        self.expected, self.complaints = {}, []
        self.operations = self.acknowledged = self.large = 0

    def ask(self, method, key, body=None):
        self.operations += 1
        url = f"https://{self.rng.choice(self.test.in_service).host}:3000{key}"
        try:
            response = fetch(method, url, body, self.test.headers, timeout=20 * SLOW)
        except OSError:
            return None, None
        return response.status, response.body

    def put(self):
        key, body = next(self.names), self.rng.randbytes(self.rng.choice((10, 5000, 70000)))
        if self.ask("PUT", key, body)[0] == 201:
            self.expected[key] = body
            self.acknowledged += 1

    def put_large(self):
        """A follower sends an S3 upload of this size straight to the volume servers."""
        key, body = next(self.names), self.rng.randbytes(256 * 1024)
        self.operations += 1
        with contextlib.suppress(OSError):
            if self.test.endpoints[self.rng.choice(self.test.in_service)].put(key, body).status == 200:
                self.expected[key] = body
                self.acknowledged += 1
                self.large += 1

    def delete(self, key):
        del self.expected[key]
        if self.ask("DELETE", key)[0] == 204:
            self.expected[key] = None
            self.acknowledged += 1

    def check(self, key):
        """Returns whether the store gave a definite response."""
        status, body = self.ask("GET", key)
        if status == 404 and self.expected[key]:
            self.complaints.append(f"{key} is lost")
        elif status == 200 and body != self.expected[key]:
            self.complaints.append(f"{key} {'is wrong' if self.expected[key] else 'has returned'}")
        return status in (200, 404)

    def run(self, stopping):
        while not stopping.wait(PAUSE):
            self.put()
            if self.rng.random() < 0.25:
                self.put_large()
            key = self.rng.choice(list(self.expected))
            self.check(key)
            if self.expected[key] and self.rng.random() < 0.3:
                self.delete(key)


@real_timeouts
class Automation(OrchestratedTest):
    DISKS = "ab"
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
        poll("the clients make progress", 90 * SLOW, lambda: total() >= goal, every=0.1)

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
        for _ in range(means.rounds(1, 5)):
            steps += [[(fault, self.rng.choice(self.pods))] for fault in FAULTS]
            steps.append([("wiped", machine) for machine in self.rng.sample(self.pods, 3)])
        self.rng.shuffle(steps)
        return list(itertools.chain(*steps))

    def test_guided_by_the_probe(self):
        self.seed = means.seed()
        print("FAULTS_SEED=%d" % self.seed)
        self.rng, machines = random.Random(self.seed), self.new_pods(3)
        for machine in machines:
            machine.more["master"] = ["--down-after=5s", "--grace=1s"]
        self.in_service = self.install(machines)
        self.headers = basic(":".join(machines[0].account()))
        self.endpoints = {machine: machine.s3() for machine in machines}
        self.clients, stopping, plan = [Client(self, n) for n in range(2)], threading.Event(), self.plan()
        for client in self.clients * means.rounds(50, 1000):
            client.put()
        self.assertTrue(all(client.expected for client in self.clients))
        with concurrent.futures.ThreadPoolExecutor() as pool:
            runs = [pool.submit(client.run, stopping) for client in self.clients]
            try:
                for fault, machine in plan:
                    print(fault, machine.host)
                    getattr(self, fault)(machine)
            finally:
                stopping.set()
        for client, run in zip(self.clients, runs):
            run.result()
            for key in client.expected:
                machines[0].until(f"{key} is readable or deleted", lambda c=client, k=key: c.check(k))
        complaints = sorted({text for client in self.clients for text in client.complaints})
        lost = sum("is lost" in text for text in complaints)
        table.add_row("automation replaces machines, guided by the probe", len(plan),
                      0 if complaints else len(plan), sum(client.operations for client in self.clients),
                      sum(client.acknowledged for client in self.clients), lost, len(complaints) - lost,
                      keys=sum(len(client.expected) for client in self.clients), seed=self.seed,
                      notes=", ".join(FAULTS))
        self.assertEqual(complaints[:20], [])
        self.assertTrue(any(client.large for client in self.clients))


if __name__ == "__main__":
    unittest.main()
