"""Measures the rate of a first download and the memory that a stalled one holds, and checks that the
limits on socket buffers do not slow down a distant client."""
import collections
import contextlib
import fcntl
import os
import re
import select
import shutil
import socket
import struct
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import urlsplit

import hard_disks
import means
from means import MIB, Failed
from rows import Row
from rows_s3 import ask, enable_s3

STALLED = 32
STALL_SECONDS = 3
LARGE = 128 * MIB
LATENCY_SECONDS = 0.05  # the round-trip time
NEAR, FAR = "192.0.2.1", "192.0.2.2"  # These addresses exist only in the row's network namespace.


class Served:
    """A store with one volume server and objects of one size."""

    def __init__(self, folder, size, count, listen="127.0.0.1"):
        self.store = enable_s3(means.Store(folder, "none", 1))
        for server in (self.store.master, self.store.volumes[0]):
            server.argv += ["--listen", listen]
        self.size, self.keys = size, [f"/bench/{number}" for number in range(count)]
        self.paths = {}

    def __enter__(self):
        try:
            self.store.start()
            ask("PUT", self.store.s3 + "/bench")
            for key in self.keys:
                ask("PUT", self.store.url + key, os.urandom(self.size))
                location = means.run(["curl", "-sSf", "-w", "%{redirect_url}", self.store.url + key], 30)
                self.paths[key] = urlsplit(location.decode()).path
        except BaseException:
            self.store.stop()
            raise
        return self

    def __exit__(self, *_):
        self.store.stop()

    def file(self, key):
        return self.store.volumes[0].dir + self.paths[key]

    def target(self, key, s3):
        """Returns the port and the path of a GET."""
        return (urlsplit(self.store.s3).port, key) if s3 else (self.store.volumes[0].port, self.paths[key])

    def evict(self):
        """Makes the next GET read from the disk and verify, which takes the largest buffers."""
        for key in self.keys:
            os.chmod(self.file(key), 0o644)
            with open(self.file(key), "rb") as file:
                os.fsync(file.fileno())
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)

    def memory(self):
        """Returns the servers' private resident memory and that of their sockets, in bytes."""
        pids = [self.store.master.pid, self.store.volumes[0].pid]
        total = 0
        for pid in pids:
            with open(f"/proc/{pid}/status") as status:
                total += 1024 * int(re.search(r"RssAnon:\s*(\d+)", status.read())[1])
        for line in means.run(["ss", "-HOtmnp"], 30).decode().splitlines():
            if any(f"pid={pid}," in line for pid in pids):
                fields = dict(re.findall(r"([a-z]+)(\d+)", re.search(r"skmem:\((.*?)\)", line)[1]))
                total += sum(int(fields[name]) for name in "rwf")  # received, queued and reserved
        return total


def request(client, path):
    client.sendall(f"GET {path} HTTP/1.1\r\nHost: x\r\n\r\n".encode())
    start = client.recv(12, socket.MSG_WAITALL)
    if start != b"HTTP/1.1 200":
        raise Failed(f"unexpected response to GET {path}: {start}")


def receive(client, count):
    buffer = bytearray(MIB)
    while count > 0:
        got = client.recv_into(buffer, min(count, MIB))
        if not got:
            raise Failed("the response ended early")
        count -= got


def stalled_kib(b, size, s3):
    """Each client reads a quarter of its object at full speed, so that the kernel enlarges the buffers,
    and then stops. The store is new, so that it has no freed memory to reuse."""
    with Served(b.folder("stalled"), size, STALLED) as served, contextlib.ExitStack() as clients:
        served.evict()
        before = served.memory()
        for key in served.keys:
            port, path = served.target(key, s3)
            client = clients.enter_context(socket.socket())
            client.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 64 * 1024)
            client.settimeout(30)
            client.connect(("127.0.0.1", port))
            request(client, path)
            receive(client, size // 4 if size > MIB else 0)
        time.sleep(STALL_SECONDS)
        return (served.memory() - before) / STALLED / 1024


# --- A link with latency ---

def reflect(tun, stop):
    """Returns each IPv4 packet after half the round-trip time, with its addresses exchanged. That
    leaves the checksums valid. A connection to FAR thus arrives at NEAR, and seems to come from FAR."""
    queue = collections.deque()
    while not stop.is_set():
        if select.select([tun], [], [], max(0, queue[0][0] - time.monotonic()) if queue else 0.1)[0]:
            packet = os.read(tun, 65536)
            if packet[0] >> 4 == 4:
                queue.append((time.monotonic() + LATENCY_SECONDS / 2,
                              packet[:12] + packet[16:20] + packet[12:16] + packet[20:]))
        while queue and queue[0][0] <= time.monotonic():
            os.write(tun, queue.popleft()[1])


@contextlib.contextmanager
def distant_link():
    """Moves the calling thread into a new network namespace, in which FAR is this host behind a link
    with latency. This needs no netem, which many kernels lack."""
    tunsetiff, tun_without_info = 0x400454CA, 0x1001
    try:
        os.unshare(os.CLONE_NEWNET)
    except OSError as error:
        raise Failed("cannot create a network namespace: " + error.strerror) from None
    with open("/dev/net/tun", "r+b", buffering=0) as tun:
        fcntl.ioctl(tun, tunsetiff, struct.pack("16sH22x", b"far", tun_without_info))
        for command in ("link set lo up", f"address add {NEAR} peer {FAR} dev far",
                        "link set far up mtu 9000 txqueuelen 10000"):
            means.run(["ip", *command.split()], 30)
        stop = threading.Event()
        reflector = threading.Thread(target=reflect, args=(tun.fileno(), stop))
        reflector.start()
        try:
            yield
        finally:
            stop.set()
            reflector.join()


def distant_rate(port, path):
    """Returns MiB per second, including the connection's slow start."""
    began = time.monotonic()
    with socket.create_connection((FAR, port), 30) as client:
        request(client, path)
        receive(client, LARGE)
    return LARGE / MIB / (time.monotonic() - began)


def plain_rate():
    """Returns the rate of a sender that writes from memory, with the kernel's default settings."""
    def send(listener):
        with listener.accept()[0] as client:
            client.settimeout(30)
            client.recv(4096)
            client.sendall(b"HTTP/1.1 200")
            client.sendall(bytes(LARGE))

    with socket.create_server((NEAR, 0)) as listener, ThreadPoolExecutor(1) as pool:
        listener.settimeout(30)
        pool.submit(send, listener)
        return distant_rate(listener.getsockname()[1], "/")


def distant_rows(b, rows):
    with contextlib.ExitStack() as stack:
        try:
            stack.enter_context(distant_link())
        except (Failed, OSError) as failure:
            for row, _ in rows:
                b.row(row, need=f"it needs root, ip and /dev/net/tun ({failure})")
            return
        served = stack.enter_context(Served(b.folder("distant"), LARGE, 1, listen="0.0.0.0"))
        key = served.keys[0]
        for row, s3 in rows:
            b.row(row, lambda s3=s3: distant_rate(*served.target(key, s3)), plain_rate)


def evict_all(served):
    """Evicts the block checksums too."""
    served.evict()
    hard_disks.drop_cache(served.store.volumes[0].dir)


def first_rate(served):
    """Returns MiB per second, from the disk."""
    evict_all(served)
    port, path = served.target(served.keys[0], False)
    began = time.monotonic()
    with socket.create_connection(("127.0.0.1", port), 30) as client:
        request(client, path)
        receive(client, served.size)
    return served.size / MIB / (time.monotonic() - began)


def dd_rate(served):
    """Returns the best of three rates: with the kernel's read-ahead, and with two sizes of direct read."""
    seconds = []
    for options in (["bs=1M"], ["bs=4M", "iflag=direct"], ["bs=32M", "iflag=direct"]):
        evict_all(served)
        began = time.monotonic()
        means.run(["dd", "if=" + served.file(served.keys[0]), "of=" + os.devnull, *options], 120)
        seconds.append(time.monotonic() - began)
    return served.size / MIB / min(seconds)


def first_row(b, name, disk_kind, with_latency):
    row = Row(name, f"first GET of 256 MiB from a volume on {disk_kind}", "dd of that file", 0.85, "MiB/s")
    need = b.space(1) or (hard_disks.missing() if with_latency else None)
    if need or not b.wants(name):
        b.row(row, need=need)
        return
    with contextlib.ExitStack() as stack:
        folder = b.folder(name)
        if with_latency:
            disk = hard_disks.HardDisk(folder, "2G", access_ms=5, parallel=True)
            stack.callback(disk.unmount)
            disk.format()
            disk.mount(slow=True)
            folder = disk.path + "/store"
        served = stack.enter_context(Served(folder, 256 * MIB, 1))
        b.row(row, lambda: first_rate(served), lambda: dd_rate(served))


def all_rows(b):
    first_row(b, "download-first-local", "this disk", False)
    first_row(b, "download-first-latency", "a disk with 5 ms of latency", True)
    ways = (("volume", "from a volume", False), ("s3", "through S3", True))
    for name, how, s3 in ways:
        for kind, size in (("large", 16 * MIB), ("small", MIB)):
            b.row(Row(f"download-stalled-{name}-{kind}",
                      f"memory of servers and their sockets per stalled GET of {size // MIB} MiB {how}", "",
                      1024, "KiB", "most"),
                  lambda size=size, s3=s3: stalled_kib(b, size, s3), turns=1,
                  need=b.space(1) if shutil.which("ss") else "ss is missing (install iproute2)")
    rows = [(Row("download-distant-" + name, f"GET of 128 MiB {how}, with a round-trip time of 50 ms",
                 "a plain sender with default socket options", 0.95, "MiB/s"), s3)
            for name, how, s3 in ways if b.wants("download-distant-" + name)]
    if rows:
        with ThreadPoolExecutor(1) as pool:  # Only this thread enters the namespace.
            pool.submit(distant_rows, b, rows).result()
