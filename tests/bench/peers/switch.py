"""A private network of simulated machines, whose links can be counted and limited."""
import os
import shutil
import sys
from pathlib import Path

from servers import Failure, run

sys.path.append(str(Path(__file__).resolve().parents[2] / "cluster"))
sys.path.append(str(Path(__file__).resolve().parents[2] / "cluster/support"))
sys.path.append(str(Path(__file__).resolve().parents[2] / "support"))
from namespaces import NetworkTest  # noqa: E402


def missing():
    """Returns why this computer cannot simulate machines, or None."""
    for program in ("etcd", "ip", "tc", "mkfs.xfs", "openssl"):
        if os.getuid() != 0 or not shutil.which(program):
            return f"simulated machines need root and {program} (tools/deps.sh bench)"
    try:
        run("unshare", "--net", "--mount", "losetup", "--find")
    except Failure as error:
        return f"simulated machines need namespaces and loop devices: {error}"
    return None


class Machine:
    """`prefix` runs a command on the machine. Switch.host() sets `host`, its address, and `link`, its port
    of the switch."""

    def __init__(self, prefix):
        self.prefix = prefix

    def traffic(self):
        """Returns the bytes that the machine has sent, and those that it has received."""
        lines = Path("/proc/thread-self/net/dev").read_text().replace(":", " ").splitlines()
        port = next(fields for fields in map(str.split, lines) if fields[0] == self.link)
        return int(port[1]), int(port[9])  # The port receives what the machine sends.

    def limit(self, mbit):
        """Limits both directions of the link. No packet has priority."""
        for prefix, device in ([], self.link), (self.prefix, "eth0"):
            run(*prefix, "tc", "qdisc", "add", "dev", device, "root", "tbf", "rate", f"{mbit}mbit",
                "burst", "128k", "latency", "60ms")


class Switch(NetworkTest):
    """The network of the cluster tests, as a context manager. Within it, this thread and the programs that
    it starts are clients on the switch, and cannot reach the real network."""

    NAMESPACES = ["--net", "--uts"]
    machine = Machine

    def __enter__(self):
        self.setUp()
        return self

    def __exit__(self, *_):
        self.doCleanups()
