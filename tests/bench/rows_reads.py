"""Compares reads of a large object with an earlier build (BASE=), to show what block checksums cost."""
import contextlib
import os
import random
import socket
import time

import means
from command_runner import run_command
from means import MIB, Failed
from rows import Row
from rows_cpu import TOLERANCE, limit_for, process_cpu_seconds
from rows_s3 import ask, enable_s3

KEY, SIZE = "/bench/large", 256 * MIB
RANGE, RANGES, CLIENTS = 64 * 1024, 16000, 8


class Reader:
    """A store of one build, with one volume server and one large object."""

    def __init__(self, folder, programs):
        self.store = enable_s3(means.Store(folder, "none", 1, programs=programs))
        self.url = self.path = None

    def start(self):
        self.store.start()
        ask("PUT", self.store.s3 + "/bench")
        source = self.store.dir + "/object"
        with open(source, "wb") as file:
            for _ in range(SIZE // MIB):
                file.write(os.urandom(MIB))
        run_command("curl", "-sSf", "-T", source, self.store.url + KEY)
        os.unlink(source)
        self.url = run_command("curl", "-sSf", "-w", "%{redirect_url}", self.store.url + KEY).stdout
        self.path = self.store.volumes[0].dir + "/" + self.url.split("/", 3)[3].partition("?")[0]

    def whole_read_cpu(self, first):
        """Returns the volume server's CPU time for one GET, in milliseconds."""
        if not self.url:
            self.start()
        if first:
            self.forget()
        else:
            self.get()
        began = process_cpu_seconds(self.store.volumes[0].pid)
        self.get()
        return 1000 * (process_cpu_seconds(self.store.volumes[0].pid) - began)

    def forget(self):
        """Evicts the object. A new ctime makes the server forget that it has verified the object."""
        os.chmod(self.path, 0o644)
        with open(self.path, "rb") as file:
            os.fsync(file.fileno())
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)

    def get(self):
        run_command("curl", "-sSf", "-o", os.devnull, self.url)

    def range_rate(self, gets, s3):
        """Reads ranges after `gets` whole GETs of the evicted object. The first bypasses the page cache,
        and the second fills it."""
        if not self.url:
            self.start()
        self.forget()
        for _ in range(gets):
            self.get()
        volume = self.store.volumes[0]
        port = int(self.store.s3.rpartition(":")[2]) if s3 else volume.port
        target = KEY if s3 else self.path[len(volume.dir):]
        requests = [f"GET {target} HTTP/1.1\r\nHost: x\r\nRange: bytes={at}-{at + RANGE - 1}\r\n\r\n".encode()
                    for at in random.Random(1).sample(range(SIZE - RANGE), RANGES)]  # not aligned to blocks
        buffer = bytearray(2 * RANGE)
        with contextlib.ExitStack() as stack:
            clients = [stack.enter_context(socket.create_connection(("127.0.0.1", port), 30))
                       for _ in range(CLIENTS)]
            began = time.monotonic()
            for number in range(RANGES + CLIENTS):
                client = clients[number % CLIENTS]
                if number >= CLIENTS:
                    receive_range(client, buffer)
                if number < RANGES:
                    client.sendall(requests[number])
            return RANGES / (time.monotonic() - began)


def receive_range(client, buffer):
    """Uses the socket directly, because an HTTP library would be slower than the server."""
    got, end = 0, len(buffer)
    while got < end:
        more = client.recv_into(memoryview(buffer)[got:end])
        got += more
        if not more or not buffer.startswith(b"HTTP/1.1 206"):
            raise Failed(f"unexpected response: {bytes(buffer[:100])}")
        if (headers := buffer.find(b"\r\n\r\n", 0, got)) >= 0:
            end = headers + 4 + RANGE


def whole_row(b, name, which, limit):
    return (Row(name, f"CPU time of {which} GET of 256 MiB", "the earlier build",
                limit_for(b, {"d0d497b": limit}), "ms", "ratio most"),
            lambda reader: reader.whole_read_cpu(name == "read-first"))


def ranges_row(b, name, gets, s3):
    state = ("of an evicted object", "after one whole GET", "after repeated whole GETs")[gets]
    source = "through S3" if s3 else "from a volume"
    what = f"GETs of random 64 KiB ranges {source}, {CLIENTS} clients, {state}"
    return (Row(name, what, "the earlier build", limit_for(b, {"d0d497b": 1.0}, 2 - TOLERANCE), "/s"),
            lambda reader: reader.range_rate(gets, s3))


def all_rows(b):
    rows = [whole_row(b, "read-first", "the first", 0.4), whole_row(b, "read-again", "a repeated", None),
            ranges_row(b, "read-ranges-warm", 2, False), ranges_row(b, "read-ranges-cold", 1, False),
            ranges_row(b, "read-ranges-s3-warm", 2, True), ranges_row(b, "read-ranges-s3-cold", 1, True),
            ranges_row(b, "read-ranges-evicted", 0, False), ranges_row(b, "read-ranges-s3-evicted", 0, True)]
    rows = [(row, measure) for row, measure in rows if b.wants(row.name)]
    if not rows:
        return
    this, base = (Reader(os.path.join(b.root, "reads-" + name), programs)
                  for name, programs in (("this", means.BIN), ("base", b.base)))
    try:
        for row, measure in rows:
            b.row(row, lambda measure=measure: measure(this), lambda measure=measure: measure(base))
    finally:
        this.store.stop()
        base.store.stop()
