"""How soon three machines serve again after one has failed, and what they cost while they are idle.

The faults are a power loss, a freeze, a network partition and a kill. Each is a context manager, at whose end
the machine returns. Meanwhile, boto3 and `aws` use the other two machines through sdk_clients.Clients. Only
`make bench` enforces the limits of speed_limit().
"""
import os
import pathlib
import re
import signal
import subprocess
import threading
import time
import unittest

import means  # The import makes the harness available, so it comes first.
from harness import fetch
from timing import has_speed_limit, real_timeouts, speed_limit

import sdk_clients
import secure
from faulty_machines import FaultyMachinesTest, describe_fault, master_of
from versioned_workload import s3_request
from waiting import wait_for

APIS = "S3", "native"
INTERVAL = 0.2  # The seconds between a probe's requests.
IDLE_SECONDS = 20
SYNCS = "fsync,fdatasync,syncfs,sync,msync,sync_file_range"
LIMITS = {"GET": 3, "PUT": 10}  # Requests must succeed again within this many seconds.


class Probe(threading.Thread):
    """Sends a request at every interval, without retries, and without waiting for earlier ones."""

    def __init__(self, master, api, method):
        super().__init__(daemon=True)
        self.master = master
        self.api = api
        self.method = method
        self.stopping = threading.Event()
        # These lists have the start and the end of each request.
        self.successes = []
        self.failures = []

    def request(self):
        if self.method == "PUT":
            path = f"/{sdk_clients.BUCKET}/{os.urandom(8).hex()}"
            body = bytes(4096)
        else:
            path = sdk_clients.FIXED
            body = None

        start = time.monotonic()
        try:
            if self.api == "S3":
                status = s3_request(self.master, self.method, path, body).status
            else:
                url = self.master.url + path
                status = fetch(self.method, url, body, secure.headers(path), timeout=10).status
        except OSError:
            status = None

        if status in (200, 201, 204):
            self.successes.append((start, time.monotonic()))
        else:
            self.failures.append((start, time.monotonic()))

    def run(self):
        requests = []
        while not self.stopping.wait(INTERVAL):
            requests.append(threading.Thread(target=self.request, daemon=True))
            requests[-1].start()
        for request in requests:
            request.join()

    def outage(self, began, ended):
        """Returns the longest time without a success, or the time until requests no longer failed or hung."""
        ends = sorted([began, *(end for _, end in self.successes if began < end < ended), ended])
        gaps_between_successes = [later - earlier for earlier, later in zip(ends, ends[1:])]
        times_until_failures = [start - began for start, _ in self.failures if start < ended]
        return max(gaps_between_successes + times_until_failures)


def cpu_seconds(pids):
    """This includes the children that a process has waited for."""
    rows = [pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(") ")[2].split() for pid in pids]
    # These four fields are utime, stime, cutime and cstime.
    return sum(int(ticks) for row in rows for ticks in row[11:15]) / os.sysconf("SC_CLK_TCK")


@real_timeouts
class MachineSpeed(FaultyMachinesTest):
    maxDiff = None

    def start_store(self):
        sdk_clients.need_clients()
        for machine in self.machines:
            machine.more = {"master": ["--audit-days=30"], "volume": ["--scrub-days=30"]}
        self.start_first()
        self.start_others()
        self.await_recovery()
        sdk_clients.create_bucket(self, self.machines[0])

    def measure(self, fault, victim, what):
        probes = [Probe(master_of(machine), api, method) for machine in self.others(victim)
                  for api in APIS for method in LIMITS]
        with sdk_clients.Clients(self, self.others(victim)) as clients:
            clients.prepare_uploads()
            clients.await_progress()
            for probe in probes:
                self.addCleanup(probe.stopping.set)
                probe.start()
            wait_for("every probe succeeds", lambda: all(probe.successes for probe in probes))

            began = time.monotonic()
            with getattr(self, fault)(victim):
                clients.release_uploads()
                self.await_failover(victim)
                clients.await_progress()
                # The fault outlasts the limit, so that a longer outage would show.
                time.sleep(max(2, began + LIMITS["PUT"] + 1 - time.monotonic()))
                ended = time.monotonic()
                for probe in probes:
                    probe.stopping.set()
                for probe in probes:
                    probe.join()
            self.await_recovery()

        with self.subTest(what):
            clients.check(what)
            speed_limit(what + ": seconds of the longest write", clients.longest("writes"), LIMITS["PUT"])

        for api in APIS:
            for method, limit in LIMITS.items():
                outages = [probe.outage(began, ended) for probe in probes
                           if probe.api == api and probe.method == method]
                with self.subTest(f"{what}: {api} {method}"):
                    speed_limit(f"{what}: seconds until {api} {method}s resume", max(outages), limit)

    @has_speed_limit
    def test_requests_resume_soon_after_each_fault(self):
        self.start_store()
        for fault in self.FAULTS:
            for victim, leading in self.each_machine():
                self.measure(fault, victim, describe_fault(fault, victim, leading))

    def count_syncs(self, pids):
        log = self.machines[0].root / "syncs"
        with subprocess.Popen(["strace", "-f", "-o", log, "-e", "trace=" + SYNCS, "-e", "signal=none",
                               *(f"-p{pid}" for pid in pids)], stderr=subprocess.PIPE, text=True) as tracer:
            for _ in pids:
                self.assertIn("attached", tracer.stderr.readline())
            time.sleep(IDLE_SECONDS)
            tracer.send_signal(signal.SIGINT)
            tracer.communicate()
        return len(re.findall(r"(?m)^\d+ +\w+\(", log.read_text()))

    @has_speed_limit
    def test_idle_machines_use_little_processor_time_and_seldom_sync(self):
        means.need_strace()
        self.start_store()
        time.sleep(IDLE_SECONDS)  # The masters sync and trim the log for a while after the last write.

        programs = {"supervisors": [machine.server.pid for machine in self.machines]}
        for machine in self.machines:
            for name, pid in machine.parts().items():  # A volume server is named after its directory, "a".
                programs.setdefault("volumes" if name == "a" else name, []).append(pid)

        before = {name: cpu_seconds(pids) for name, pids in programs.items()}
        time.sleep(IDLE_SECONDS)
        cores = {name: (cpu_seconds(pids) - before[name]) / IDLE_SECONDS for name, pids in programs.items()}
        print("cores: " + ", ".join("%s %.3f" % pair for pair in cores.items()))
        with self.subTest("processor"):
            speed_limit("cores that three idle machines use", sum(cores.values()), 0.16)

        pids = sum(programs.values(), [])
        speed_limit("syncs per second of three idle machines", self.count_syncs(pids) / IDLE_SECONDS, 3)


if __name__ == "__main__":
    unittest.main()
