"""Runs the processes of one store, and measures what they use. stores.py configures each product."""
import contextlib
import ipaddress
import os
import random
import secrets
import socket
import struct
import subprocess
import sys
import time
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[2] / "support"))
from command_runner import ANY, run_command  # noqa: E402

KIB, MIB = 1 << 10, 1 << 20
HOST = "127.0.0.1"
# Garage accepts only keys of this form.
ACCESS_KEY, SECRET_KEY = "GK" + secrets.token_hex(12), secrets.token_hex(32)
CLUSTER_SECRET = secrets.token_hex(32)
PORTS = 20  # The number of consecutive ports that a store may use.


class Failure(Exception):
    """A step failed. The report shows the message."""


def retry(what, seconds, attempt, pause=0.1):
    deadline = time.monotonic() + seconds
    while True:
        try:
            return attempt()
        except (Failure, OSError) as error:
            if time.monotonic() > deadline:
                raise Failure(f"timed out waiting for {what}: {error}") from None
            time.sleep(pause)


def run(*command, timeout=20, **options):
    """Runs a command and returns its output. It raises Failure if the command fails or hangs."""
    try:
        done = run_command(*command, exit_status=ANY, timeout=timeout, **options)
    except (subprocess.TimeoutExpired, OSError, AssertionError) as error:
        raise Failure(str(error)) from None
    if done.exit_status:
        raise Failure(f"{Path(command[0]).name} failed: {done.stderr.strip()[-300:]}")
    return done.stdout


def free_ports():
    """Returns the first of PORTS free ports, below the range that Linux uses for outgoing connections."""
    first = random.randrange(20000, 30000, PORTS)
    for port in range(first, first + PORTS):
        with socket.socket() as probe:
            probe.bind((HOST, port))
    return first


def tcp_addresses(pid):
    """Yields the local and remote IP addresses of a process's TCP sockets."""
    open_files = set()
    for descriptor in Path(f"/proc/{pid}/fd").iterdir():
        with contextlib.suppress(FileNotFoundError):
            open_files.add(os.readlink(descriptor))
    for table in Path(f"/proc/{pid}/net").glob("tcp*"):
        for fields in map(str.split, table.read_text().splitlines()[1:]):
            if f"socket:[{fields[9]}]" not in open_files:
                continue
            listening = fields[3] == "0A"
            for field in fields[1:2] if listening else fields[1:3]:
                digits = field.partition(":")[0]
                address = ipaddress.ip_address(b"".join(
                    struct.pack("=I", int(digits[i:i + 8], 16)) for i in range(0, len(digits), 8)))
                if listening or not address.is_unspecified:
                    yield getattr(address, "ipv4_mapped", None) or address


def family(pid):
    """Yields the IDs of a process and of its descendants."""
    yield pid
    with contextlib.suppress(OSError):  # A child may exit at any time.
        for child in Path(f"/proc/{pid}/task/{pid}/children").read_text().split():
            yield from family(int(child))


def cpu_seconds_of(pid):
    """Includes the threads and the children that have exited."""
    children = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[13:15]
    clock = ~pid << 3 | 2  # This is the ID that clock_getcpuclockid(3) returns.
    return time.clock_gettime(clock) + sum(map(int, children)) / os.sysconf("SC_CLK_TCK")


def peak_memory_of(pid):
    lines = Path(f"/proc/{pid}/status").read_text().splitlines()
    return sum(int(line.split()[1]) * KIB for line in lines if line.startswith("VmHWM"))


class Store:
    """A store in its own directory. It serves S3 at `port`, and uses the following ports for the rest."""

    creates_bucket = False
    hosts, ca = [HOST], ""  # With the path of a CA certificate, clients use TLS.
    idle_share, idle_window = 0.15, 0.1  # An idle store uses less of a core during this many seconds.

    def __init__(self, programs, directory, redundant):
        self.programs, self.directory, self.redundant = programs, directory, redundant
        self.copies = 3 if redundant else 1
        self.port = retry("free ports", 10, free_ports)
        self.processes = []
        # The servers inherit no proxies, credentials or settings from the user.
        self.env = {"HOME": str(directory), "TMPDIR": str(directory), "PATH": os.defpath}

    def address(self, offset):
        return f"{HOST}:{self.port + offset}"

    def write(self, name, text):
        (self.directory / name).write_text(text)
        (self.directory / name).chmod(0o600)
        return name

    def spawn(self, name, program, *arguments, prefix=(), **env):
        with open(self.directory / f"{name}.log", "wb") as log:
            self.processes.append(subprocess.Popen(
                [*prefix, self.programs / program, *map(str, arguments)], cwd=self.directory,
                env=self.env | env, stdin=subprocess.DEVNULL, stdout=log, stderr=log))

    def get(self, offset, path):
        with socket.create_connection((HOST, self.port + offset), 2) as connection:
            connection.sendall(
                f"GET {path} HTTP/1.1\r\nHost: {self.address(offset)}\r\nConnection: close\r\n\r\n".encode())
            response = connection.makefile("rb").read().decode(errors="replace")
        if response[9:12] != "200":
            raise Failure(response[-200:])
        return response

    def has_exited(self):
        return any(process.poll() is not None for process in self.processes)

    def pids(self):
        if self.has_exited():
            raise Failure("a server has exited; see its log")
        return [pid for process in self.processes for pid in family(process.pid)]

    def require_all_disks(self, load):
        """Fails while writes leave out a disk. Only a store whose start() cannot tell needs this."""

    def check(self):
        """Fails if the store did not run as it was configured."""
        for pid in self.pids():
            for address in tcp_addresses(pid):
                if not address.is_loopback:
                    raise Failure(f"a server uses {address}, which is not a loopback address")

    def total(self, figure):
        """Adds up a figure of all processes, and starts over if a child exits meanwhile."""
        return retry("the figures of the processes", 1, lambda: sum(map(figure, self.pids())), pause=0.001)

    def cpu_seconds(self):
        return self.total(cpu_seconds_of)

    def peak_memory(self):
        return self.total(peak_memory_of)

    def machine_pids(self):
        """Returns the process IDs of each simulated machine."""
        return []

    def sync(self):
        run("sync", "-f", self.directory, timeout=300)

    def settle(self):
        """Waits up to 15 s for background work and syncs, so that the next row does not pay for either."""
        for _ in range(round(15 / self.idle_window)):
            before = self.cpu_seconds()
            time.sleep(self.idle_window)
            if self.cpu_seconds() - before < self.idle_share * self.idle_window:
                break
        self.sync()

    def files(self):
        for directory, _, names in os.walk(self.directory):
            yield from filter(os.path.isfile, (os.path.join(directory, name) for name in names))

    def evict(self):
        """Removes the store's files from the page cache. Unlike drop_caches, this does not need root."""
        self.sync()  # The kernel evicts only clean pages.
        for path in self.files():
            with contextlib.suppress(FileNotFoundError), open(path, "rb", buffering=0) as file:
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)

    def stop(self):
        for process in self.processes:
            process.kill()  # The data is not needed again.
        for process in self.processes:
            process.wait()

    def free_space(self):
        """Truncates the large files. Deleting files would slow down the next store, because ext4 without
        a journal creates files slowly for a while after many were deleted."""
        for path in self.files():
            if os.path.getsize(path) > 128 * KIB:
                os.truncate(path, 0)
        self.sync()
