"""Simulated machines for `larder server`, each with its own network, host name and mounts.

The test's thread moves to a network of its own, which holds the bridge, and acts as a client there.
Nothing touches the real network, and the namespaces end with their processes.
"""
import ctypes
import os
import pathlib
import subprocess

from command_runner import run_command
from supervised import ServerTest
from waiting import wait_for

CLONE_NEWNET = 0x40000000
LIBC = ctypes.CDLL(None)
SWITCH_HOST = "10.9.0.254"  # This is the test's own address in its network.


def ip(commands, prefix=()):
    run_command(*prefix, "ip", "-batch", "-", data="\n".join(commands))


class NetworkTest(ServerTest):
    NAMESPACES = ["--net", "--uts", "--mount"]

    def setUp(self):
        original = os.open("/proc/thread-self/ns/net", os.O_RDONLY)
        self.addCleanup(os.close, original)
        if os.getuid() != 0 or LIBC.unshare(CLONE_NEWNET):
            self.skipTest("needs network namespaces, which are not allowed here")
        self.addCleanup(lambda: self.assertEqual(LIBC.setns(original, CLONE_NEWNET), 0))
        ip(["link set lo up", "link add name switch type bridge", f"addr add {SWITCH_HOST}/24 dev switch",
            "link set switch up"])
        self.hosts = 0

    def host(self, name="store", ipv6=False):
        """Returns a new machine. The first has the address 10.9.0.1, or fd00::1, and so on."""
        self.hosts += 1
        holder = subprocess.Popen(["unshare", *self.NAMESPACES, "cat"], stdin=subprocess.PIPE)
        self.addCleanup(holder.communicate)
        program = pathlib.Path(f"/proc/{holder.pid}/comm")
        wait_for("the namespaces exist", lambda: program.read_text() == "cat\n")
        machine = self.machine(prefix=["nsenter", "--target", str(holder.pid), *self.NAMESPACES])
        machine.link, machine.mounts = f"port{self.hosts}", f"/proc/{holder.pid}/root"
        machine.network_namespace = f"/proc/{holder.pid}/ns/net"
        machine.host = f"fd00::{self.hosts}" if ipv6 else f"10.9.0.{self.hosts}"
        ip([f"link add {machine.link} type veth peer name eth0 netns {holder.pid}",
            f"link set {machine.link} master switch up"])
        ip(["link set lo up", f"addr add {machine.host}{'/64 nodad' if ipv6 else '/24'} dev eth0",
            "link set eth0 up"], machine.prefix)
        self.inside(machine, "hostname", name)
        return machine

    def inside(self, machine, *argv):
        """Runs a command on the machine, and returns its output."""
        return run_command(*machine.prefix, *argv).stdout

    def copy_token(self, source, *targets):
        for target in targets:
            (target / "token").write_bytes((source.home / "security/token").read_bytes())

    def disconnect(self, machine):
        """Makes the switch drop the machine's packets, without telling either side."""
        ip([f"link set {machine.link} nomaster"])
        machine.is_cut_off = True

    def reconnect(self, machine):
        ip([f"link set {machine.link} master switch"])
        machine.is_cut_off = False
