"""Stores of several machines that `larder server` runs with failover, in network namespaces."""
import contextlib
import json
import os
import pathlib
import resource
import shutil
import threading
from functools import partial

from harness import SLOW, patience
from masters import have_etcd
from namespaces import NetworkTest, ip
from supervised import objects
from timing import racing
from waiting import wait_for

ETCD = shutil.which("etcd")


def roster(machine):
    """Returns the machine's own copy of the roster."""
    return machine.record().get("roster", {})


def seats(machine):
    """Returns the hosts that have the seats, according to the machine's roster."""
    found = roster(machine)
    return sorted(entry["address"].rpartition(":")[0] for entry in found["machines"]
                  if entry["id"] in found["seats"])


def status(machine):
    """Returns the status of the machine's master, or {} while it refuses the request."""
    response = machine.request("GET", "/admin/status")
    return json.loads(response.body) if response.status == 200 else {}


def recorded_volumes(machine, key):
    response = machine.request("GET", key + "?record")
    return json.loads(response.body)["volumes"] if response.status == 200 else []


def is_redundant(machine, masters):
    """Returns whether the machine's master is ready, and sees that many masters and three members of etcd."""
    found = status(machine)
    cluster = found.get("cluster", {})
    roles = sorted(member["role"] for member in cluster.get("members", []))
    return (found.get("ready") and roles == ["follower"] * (masters - 1) + ["writer"]
            and [member["healthy"] for member in cluster["etcd"]] == [True] * 3)


def etcd_connections(pid):
    """Counts a process's connections to the client ports of etcd."""
    own = set()
    for link in pathlib.Path(f"/proc/{pid}/fd").iterdir():
        with contextlib.suppress(FileNotFoundError):
            own.add(os.readlink(link))
    rows = map(str.split, pathlib.Path(f"/proc/{pid}/net/tcp").read_text().splitlines()[1:])
    return sum(row[2].endswith(f":{2998:04X}") and f"socket:[{row[9]}]" in own for row in rows)


@contextlib.contextmanager
def without_descriptors(machine):
    """The machine's master cannot open a file or a socket, but stays connected to etcd.

    Unlike a real shortage, a low limit also keeps the master from reusing a descriptor that it has closed.
    One timeout on a busy machine would thus cut it off from etcd for good, which is a different fault. If a
    connection has gone, the limit is therefore lifted for a moment. The checks are 20 seconds apart, so
    that the master has time to fall sick."""
    pid, ended = machine.parts()["master"], threading.Event()
    usual = resource.prlimit(pid, resource.RLIMIT_NOFILE)

    def restrict():
        connections = etcd_connections(pid)
        resource.prlimit(pid, resource.RLIMIT_NOFILE, (10, usual[1]))
        return connections

    def watch(most):
        while not ended.wait(20 * SLOW):
            if etcd_connections(pid) < most:
                resource.prlimit(pid, resource.RLIMIT_NOFILE, usual)
                ended.wait(3 * SLOW * patience())
                most = max(most, restrict())

    watcher = threading.Thread(target=watch, args=(restrict(),))
    watcher.start()
    try:
        yield
    finally:
        ended.set()
        watcher.join()
        resource.prlimit(pid, resource.RLIMIT_NOFILE, usual)


class FailoverTest(NetworkTest):
    # A mount namespace would keep the file systems of other tests alive after they have unmounted them.
    NAMESPACES = ["--net", "--uts"]

    def setUp(self):
        if not have_etcd():
            self.skipTest("needs etcd 3.4 or later")
        super().setUp()

    def new_hosts(self, count):
        return [self.host(f"store{self.hosts + 1}") for _ in range(count)]

    def found_store(self, first, *options):
        """Founds a store on this machine."""
        return first.start("a", "--listen", "0.0.0.0", *options)

    def join(self, machine, source, *options):
        """Lets a machine join the store of `source`."""
        self.copy_token(source, machine)
        return machine.start("--token", "token", "a", *options)

    def start_cluster(self, *machines):
        """Creates a store on the machines, or on three new ones, and returns them.

        `stored` gets objects that were written while there was only one machine, and that are on all disks
        of the first three machines by now.
        """
        first, *others = machines = machines or self.new_hosts(3)
        self.found_store(first)
        self.stored = self.fill(first, objects(5))
        with racing():  # One barrier at the end is enough.
            for machine in others:
                self.join(machine, first)
        self.await_cluster(*machines)
        self._await_three_replicas(machines)
        return machines

    def _await_three_replicas(self, machines):
        def are_on_disks():
            return all(sum(key in machine.holds("a", [key]) for machine in machines) >= 3
                       for key in self.stored)

        def are_recorded(machine):
            return all(len(recorded_volumes(machine, key)) >= 3 for key in self.stored)

        wait_for("the objects have three replicas", are_on_disks, every=0.1)

        # A replica is recorded only after its file exists, and a follower learns of that later still.
        for machine in machines:
            wait_for(f"the index on {machine.host} lists three replicas", partial(are_recorded, machine),
                     ignoring=OSError, every=0.1)

    def await_cluster(self, *machines):
        """Waits until exactly these machines serve clients, and any one of them may fail."""
        def is_member(machine):
            return self.has_own_master(machine) and is_redundant(machine, len(machines))

        def describe(machine):
            return f"It uses the master at {machine.url}, whose status is {status(machine)}"

        for machine in machines:
            wait_for(f"{machine.host} is part of a healthy cluster", partial(is_member, machine),
                     ignoring=OSError, every=0.1, explain=partial(describe, machine))
        machines[0].catch_up()

    def await_sole(self, machine, *others):
        """Waits until `machine` has the only master, and neither it nor the others run etcd."""
        def has_only_master():
            return (self.has_own_master(machine) and status(machine).get("ready")
                    and "cluster" not in status(machine))

        def has_left(member):
            unwanted = {"etcd"} if member is machine else {"etcd", "master", "console"}
            return unwanted.isdisjoint(member.parts()) and not (member.home / "etcd").exists()

        wait_for(f"{machine.host} has the only master", has_only_master, ignoring=OSError, every=0.1)
        for member in (machine, *others):
            wait_for(f"{member.host} has left the cluster", partial(has_left, member),
                     ignoring=OSError, every=0.1)
        machine.catch_up()

    def has_own_master(self, machine):
        machine.read_settings()
        return machine.url.endswith(f"//{machine.host}:3000")

    def assert_serves(self, machine):
        """Checks that the machine accepts a write, and has all that were acknowledged."""
        def get_if_available(key):
            response = machine.request("GET", key)
            return response if response.status < 500 else None

        new_key = f"/photos/through-{machine.host}-{len(self.stored)}"
        wait_for(f"{machine.host} accepts a write",
                 lambda: machine.request("PUT", new_key, new_key.encode()).status in (201, 204),
                 ignoring=OSError, every=0.1)
        self.stored[new_key] = new_key.encode()

        for key, body in self.stored.items():
            response = wait_for(f"{machine.host} serves {key}", partial(get_if_available, key),
                                ignoring=OSError, every=0.1)
            self.assertEqual(self.expect(response, 200).body, body)

    def give_etcd(self, machine, script):
        """Makes the machine find this shell script as etcd, or no etcd at all if it is None."""
        directory = machine.root / "bin"
        directory.mkdir(exist_ok=True)
        machine.env = [f"PATH={directory}"]
        if script:
            (directory / "new").write_text(f"#!/bin/sh\n{script}\n")
            (directory / "new").chmod(0o755)
            os.rename(directory / "new", directory / "etcd")

    def move(self, machine, host):
        """Gives the machine another IP address."""
        ip([f"addr del {machine.host}/24 dev eth0", f"addr add {host}/24 dev eth0"], machine.prefix)
        machine.host = host
