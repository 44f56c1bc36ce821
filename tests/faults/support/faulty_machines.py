"""Three machines of `larder server` in the fault suite: their faults, and the test that starts them.

Each machine has its own network namespace, and an XFS disk with the directory "a". Its master has port 3000,
its volume server port 3001, and its etcd port 2998. The status calls the leader "writer".
"""
import contextlib
import json
import os
import pathlib
import shutil
import signal
import ssl
import types
from unittest import mock

import means  # The import makes the harness available, so it comes first.
from failover import FailoverTest, status
from http11 import Raw
from namespaces import ip
from survivors import watch_survivors

import secure
from power import disks_for, stands_still
from waiting import wait_for

ETCD_PORT = 2998
NOWHERE = "02:00:00:00:00:01"  # No interface has this hardware address.


def signal_all(pids, number):
    for pid in pids:
        os.kill(pid, number)


class FaultyMachinesTest(FailoverTest):
    """Each fault is a context manager, which starts the machine again at its end."""

    FAULTS = ("without_power", "frozen", "cut_off", "killed")

    def setUp(self):
        super().setUp()
        self.seed = means.seed()
        print("FAULTS_SEED=%d" % self.seed)
        secure.leave_out(self)
        self.disks = disks_for(self, "xfs")
        self.machines = self.new_hosts(3)
        for machine in self.machines:
            machine.top = pathlib.Path(self.disks.place(machine.host, "2G"))
            machine.top.mkdir()
            machine.disk = self.disks.disks[machine.host]

    def start_first(self):
        """Creates the store, and gives the clients what they need without reading a machine's disk."""
        first = self.machines[0]
        self.found_store(first)
        self.account = first.account()
        self.ca = shutil.copy(first.settings["tls-ca"], first.root)
        self.enterContext(mock.patch.multiple(secure, ON=True, ADMIN=self.account, CLIENT=self.account))

    def start_others(self):
        for machine in self.machines[1:]:
            self.join(machine, self.machines[0])
        self.await_cluster(*self.machines)

    def others(self, machine):
        return [other for other in self.machines if other is not machine]

    # --- Roles ---

    def leader(self, witness):
        """Returns the machine that the witness takes for the leader, or None."""
        url = status(witness).get("cluster", {}).get("writer") or ""
        return next((machine for machine in self.machines if url.endswith(machine.host + ":3000")), None)

    def ask_etcd(self, machine, call, **arguments):
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE
        context.load_cert_chain(machine.home / "security/etcd.pem")
        body = json.dumps(arguments)
        with Raw(ETCD_PORT, 20, machine.host) as connection:
            connection.sock = context.wrap_socket(connection.sock)
            head = f"POST /v3/{call} HTTP/1.1\r\nHost: {machine.host}\r\nContent-Length: {len(body)}\r\n\r\n"
            response = connection.send((head + body).encode()).answer()
        return json.loads(response.body) if response else {}

    def give_etcd_lead(self, machine):
        def leads():
            found = self.ask_etcd(machine, "maintenance/status")
            member = found.get("header", {}).get("member_id")
            if member and member != found.get("leader"):
                for other in self.others(machine):  # Only the leader accepts this.
                    self.ask_etcd(other, "maintenance/transfer-leadership", targetID=member)
            return member and member == found.get("leader")
        machine.until(f"{machine.host} has etcd's leader", leads)

    def choose_leader(self):
        """Returns the machine with the leader. It also moves etcd's leader there, so that a fault of this
        machine hits both."""
        leader = self.machines[0].until("there is a leader", lambda: self.leader(self.machines[0]))
        self.give_etcd_lead(leader)
        return leader

    def choose_follower(self, spared=()):
        """Returns a machine with neither leader, and avoids those in `spared` if it can."""
        followers = self.others(self.choose_leader())
        preferred = [machine for machine in followers if machine not in spared]
        return (preferred or followers)[0]

    def choose(self, leading, spared=()):
        return self.choose_leader() if leading else self.choose_follower(spared)

    def each_machine(self):
        """Yields the machine with both leaders, one with neither, and the third, with whether it leads."""
        first = self.choose_leader()
        yield first, True
        second = self.choose_follower(spared=[first])
        yield second, False
        third = next(machine for machine in self.machines if machine not in (first, second))
        yield third, self.choose_leader() is third

    # --- Faults ---

    def stop_processes(self, machine):
        """Freezes the supervisor first, so that it starts nothing new. Returns all process IDs."""
        machine.server.pause()
        pids = machine.children()
        signal_all(pids, signal.SIGSTOP)
        wait_for("the programs stand still", lambda: all(map(stands_still, pids)), every=0.001)
        return [*pids, machine.server.pid]

    def kill_processes(self, machine, pids):
        survivors = watch_survivors(pids)
        signal_all(pids, signal.SIGKILL)
        machine.await_exit(-signal.SIGKILL)
        wait_for("the programs have died", lambda: not survivors())

    @contextlib.contextmanager
    def killed(self, machine):
        """The machine refuses connections."""
        self.kill_processes(machine, self.stop_processes(machine))
        yield
        machine.start("a")

    @contextlib.contextmanager
    def frozen(self, machine):
        """The machine accepts connections, and later continues with what it believed before."""
        pids = self.stop_processes(machine)
        try:
            yield
        finally:
            signal_all(pids, signal.SIGCONT)
            machine.server.resume()

    @contextlib.contextmanager
    def cut_off(self, machine):
        """Packets between the machine and the other two vanish. Its clients still reach it."""
        def change(command):
            for other in self.others(machine):
                ip([command % other.host], machine.prefix)
                ip([command % machine.host], other.prefix)
        change(f"neigh replace %s dev eth0 lladdr {NOWHERE} nud permanent")
        try:
            yield
        finally:
            change("neigh del %s dev eth0")

    @contextlib.contextmanager
    def without_power(self, machine):
        """The machine falls silent, and loses whatever its index, etcd and volume have not synced."""
        pids = self.stop_processes(machine)
        self.disconnect(machine)
        machine.disk.cut()
        self.kill_processes(machine, pids)
        yield
        machine.disk.mount_again()
        self.reconnect(machine)
        machine.start("a")

    def await_failover(self, victim):
        """Waits until the survivors have a leader, and know that the victim's volume is down."""
        def has_noticed(machine):
            has_other_leader = self.leader(machine) not in (None, victim)
            return has_other_leader and is_volume_down(victim, witness=machine)

        for machine in self.others(victim):
            machine.until(f"{machine.host} does without {victim.host}", lambda m=machine: has_noticed(m))

    def await_recovery(self):
        """Waits until the three masters form a cluster, and each of them sees three volumes that are up."""
        def sees_all_volumes(machine):
            states = [volume["state"] for volume in volumes_of(machine)]
            return states == ["up", "up", "up"]

        self.await_cluster(*self.machines)
        for machine in self.machines:
            machine.until(f"{machine.host} sees all volumes", lambda m=machine: sees_all_volumes(m))


def volumes_of(machine):
    response = machine.request("GET", "/admin/volumes")
    return json.loads(response.body)["volumes"] if response.status == 200 else []


def is_volume_down(machine, witness):
    """Returns whether the witness reports the machine's volume as down."""
    return any(volume["state"] == "down" and machine.host in volume["address"]
               for volume in volumes_of(witness))


def describe_fault(fault, victim, leading):
    role = "leader" if leading else "follower"
    return f"{victim.host}, {role}, {fault}"


def master_of(machine):
    """Returns what the workloads need to know of a machine's master."""
    return types.SimpleNamespace(name=machine.host, url=machine.url, address=machine.url.partition("//")[2],
                                 endpoint=machine.s3())
