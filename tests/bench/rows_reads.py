"""Compares reads of a large object with an earlier build (BASE=), to show what block checksums cost."""
import contextlib
import os
import random
import socket
import subprocess
import time

import means
from means import MIB, Failed
from rows import Row
from rows_cpu import process_cpu_seconds

SIZE = 256 * MIB
RANGE, RANGES, CLIENTS = 64 * 1024, 16000, 8


class Reader:
    """A store of one build, with one volume server and one large object."""

    def __init__(self, folder, programs):
        self.store = means.Store(folder, "none", 1, programs=programs)
        self.url = self.path = None

    def start(self):
        self.store.start()
        source = self.store.dir + "/object"
        with open(source, "wb") as file:
            for _ in range(SIZE // MIB):
                file.write(os.urandom(MIB))
        subprocess.run(["curl", "-sSf", "-T", source, self.store.url + "/large"], check=True)
        os.unlink(source)
        self.url = subprocess.run(["curl", "-sSf", "-w", "%{redirect_url}", self.store.url + "/large"],
                                  check=True, capture_output=True, text=True).stdout
        self.path = self.store.volumes[0].dir + "/" + self.url.split("/", 3)[3].partition("?")[0]

    def whole_read_cpu(self, first):
        """Returns the volume server's CPU time for one GET, in milliseconds."""
        if not self.url:
            self.start()
        if first:  # A new ctime makes the server forget that it has verified the object.
            os.chmod(self.path, 0o644)
            with open(self.path, "rb") as file:
                os.fsync(file.fileno())
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        else:
            self.get()
        began = process_cpu_seconds(self.store.volumes[0].pid)
        self.get()
        return 1000 * (process_cpu_seconds(self.store.volumes[0].pid) - began)

    def get(self):
        subprocess.run(["curl", "-sSf", "-o", os.devnull, self.url], check=True)

    def range_rate(self):
        if not self.url:
            self.start()
        self.get()
        volume = self.store.volumes[0]
        target = self.path[len(volume.dir):]
        requests = [f"GET {target} HTTP/1.1\r\nHost: x\r\nRange: bytes={at}-{at + RANGE - 1}\r\n\r\n".encode()
                    for at in random.Random(1).sample(range(SIZE - RANGE), RANGES)]  # not aligned to blocks
        buffer = bytearray(2 * RANGE)
        with contextlib.ExitStack() as stack:
            clients = [stack.enter_context(socket.create_connection(("127.0.0.1", volume.port), 30))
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


def all_rows(b):
    rows = [(Row("read-first", "CPU time of the first GET of 256 MiB", "the earlier build", 0.4, "ms",
                 "ratio most"), lambda reader: reader.whole_read_cpu(True)),
            (Row("read-again", "CPU time of a repeated GET of 256 MiB", "the earlier build", None, "ms",
                 "ratio most"), lambda reader: reader.whole_read_cpu(False)),
            (Row("read-ranges", f"GETs of random 64 KiB ranges, {CLIENTS} clients", "the earlier build", 0.8,
                 "/s"),
             Reader.range_rate)]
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
