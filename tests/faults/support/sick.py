"""Ways to make a machine sick: its processes keep responding, but cannot do their job."""
import contextlib
import os
import time
import types
from concurrent.futures import ThreadPoolExecutor

import means  # The import makes the harness available, so it comes first.
from availability import await_status
from failover import without_descriptors
from harness import fetch
from timing import speed_limit

import secure
from command_runner import ANY, run_command
from faulty_machines import FaultyMachinesTest
from inject import Injection

MIB = 1 << 20
WRITES_IN_A_ROW = 6
SURVIVES_ANY_MACHINE = "the store stays available if any one machine fails"
# What `larder status` says about the victim of each fault.
CAUSES = {"disk_hangs": "its index disk hangs",
          "disk_full": "its index disk is full",
          "disk_slow": "its index disk needs over half a second for a sync",
          "disk_very_slow": "its index disk needs over half a second for a sync",
          "firewalled": "the other masters cannot reach its port",
          "refusing_new_connections": "the other masters cannot reach its port",
          "without_volumes": "it reaches too few volumes for a write",
          "without_descriptors": "it cannot write to its index disk (Too many open files)"}


def status_or_none(machine, method, key, body=None, timeout=15):
    """Returns the status of a request, or None. It does not use the machine's disk, which may hang."""
    try:
        return fetch(method, machine.url + key, body, secure.headers(key), timeout=timeout).status
    except OSError:
        return None


class SickMachinesTest(FaultyMachinesTest):
    """Each fault is a context manager, which ends the trouble without restarting anything."""

    def setUp(self):
        super().setUp()
        means.need_namespaces()
        means.need_strace()

    # --- Disks ---

    @contextlib.contextmanager
    def disk_hangs(self, machine):
        thaw = means.undo_later(run_command, "fsfreeze", "--unfreeze", machine.disk.path)
        run_command("fsfreeze", "--freeze", machine.disk.path)
        try:
            yield
        finally:
            means.undo_now(thaw)

    @contextlib.contextmanager
    def disk_full(self, machine):
        """Another program leaves 12 MiB, which is less than the index's reserve."""
        disk = os.statvfs(machine.disk.path)
        free = disk.f_bavail * disk.f_frsize
        filler = machine.disk.path + "/filler"
        run_command("fallocate", "--length", free - 12 * MIB, filler)
        try:
            yield
        finally:
            os.unlink(filler)

    @contextlib.contextmanager
    def disk_slow(self, machine, seconds=0.7):
        with contextlib.ExitStack() as stack:
            for name in ("master", "etcd", "a"):  # The volume server is named after its directory.
                process = types.SimpleNamespace(pid=machine.parts()[name], poll=lambda: None)
                stack.enter_context(Injection(process, "fsync,fdatasync,syncfs",
                                              f"delay_enter={int(seconds * 1e6)}"))
            yield

    def disk_very_slow(self, machine):
        return self.disk_slow(machine, seconds=3)

    def without_descriptors(self, machine):
        return without_descriptors(machine)

    # --- The network ---

    @contextlib.contextmanager
    def dropping(self, machine, hook, packets):
        """The machine's firewall drops the packets that match an expression of nftables."""
        chain = f"chain rules {{ type filter hook {hook} priority 0; {packets} drop; }}"
        run_command(*machine.prefix, "nft", "-f", "-", data=f"table inet sick {{ {chain}; }}\n")
        try:
            yield
        finally:
            run_command(*machine.prefix, "nft", "delete table inet sick")

    def firewalled(self, machine):
        return self.dropping(machine, "input", "iifname eth0 tcp dport 3000")

    def refusing_new_connections(self, machine):
        """A stateful firewall admits the connections that were already established."""
        return self.dropping(machine, "input", "iifname eth0 tcp dport 3000 tcp flags == syn")

    def without_volumes(self, machine):
        return self.dropping(machine, "output", "oifname eth0 tcp dport 3001")

    def without_large_frames(self, machine, source):
        return self.dropping(machine, "input",
                             f"ip saddr {source.host} tcp sport 3000 meta length > 1400")

    # --- What the others do ---

    def await_status_with(self, machine, *phrases):
        return await_status(lambda: machine.run_larder("status", exit_status=ANY).output, *phrases)

    def is_ready(self, machine):
        return status_or_none(machine, "GET", "/admin/ready") == 200

    def accepts_write(self, machine):
        key = f"/sick/{os.urandom(8).hex()}"
        return status_or_none(machine, "PUT", key, b"value") == 201

    def await_writes(self, machines):
        """Sends writes to the machines in turn, without waiting for earlier ones, until six in a row have
        succeeded. Returns when the first of those ended."""
        pool = self.enterContext(ThreadPoolExecutor(64))
        attempts = []

        def time_of_success(machine):
            return time.monotonic() if self.accepts_write(machine) else None

        def time_of_resumption():
            machine = machines[len(attempts) % len(machines)]
            attempts.append(pool.submit(time_of_success, machine))
            time.sleep(0.4)

            successes = []
            for attempt in attempts:
                if attempt.done() and attempt.result():
                    successes.append(attempt.result())
                else:
                    successes = []
                if len(successes) == WRITES_IN_A_ROW:
                    return min(successes)
            return None
        return machines[0].until("writes succeed again", time_of_resumption)

    def await_others_work_without(self, victim, fault):
        """Waits until the other two machines work without the victim, and name it and its trouble."""
        began = time.monotonic()
        others = self.others(victim)
        what = f"{fault} on {victim.host}: seconds until "

        resumed = self.await_writes(others)
        speed_limit(what + "the others accept writes", resumed - began, 20)

        diagnosis = f"the master on {victim.host}:3000 is sick: {CAUSES[fault]}"
        for machine in others:
            text = self.await_status_with(machine, diagnosis)
            self.assertNotIn(SURVIVES_ANY_MACHINE, text)
        speed_limit(what + "the status names it", time.monotonic() - began, 30)

        for machine in others:
            machine.until(f"{machine.host} is ready under another leader",
                          lambda m=machine: self.leader(m) not in (None, victim) and self.is_ready(m))

    def start_all(self):
        self.start_first()
        self.start_others()
        self.await_health()

    def await_health(self):
        self.await_recovery()
        for machine in self.machines:
            self.await_status_with(machine, SURVIVES_ANY_MACHINE)
