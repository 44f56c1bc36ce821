"""Measures what the disk and the processor can do without a store, which limits the rows of large objects."""
import errno
import hashlib
import mmap
import os
import socket
import time
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from servers import HOST, MIB

ROWS = ("put-large", "copy", "multipart")  # The limits are measured if one of these rows is.
CHUNK = 2 * MIB
NOISE = os.urandom(CHUNK)


def new_buffer():
    """Returns an aligned buffer, which is one huge page if possible, like that of a volume server's copy."""
    memory = mmap.mmap(-1, CHUNK, flags=mmap.MAP_PRIVATE)
    if os.path.exists("/sys/kernel/mm/transparent_hugepage"):
        memory.madvise(mmap.MADV_HUGEPAGE)
    memory.write(NOISE)
    return memory


def open_direct(path, mode):
    return open(path, mode, buffering=0, opener=lambda name, flags: os.open(name, flags | os.O_DIRECT, 0o600))


def write(path, size):
    with new_buffer() as buffer, open_direct(path, "wb") as file:
        for _ in range(size // CHUNK):
            file.write(buffer)
        os.fsync(file.fileno())


def copy(path):
    with new_buffer() as buffer, open_direct(path, "rb") as source, open_direct(f"{path}-copy", "wb") as file:
        while source.readinto(buffer):
            file.write(buffer)
        os.fsync(file.fileno())


def send(connection, size):
    for _ in range(size // CHUNK):
        connection.sendall(NOISE)
    connection.shutdown(socket.SHUT_WR)


def receive(connection):
    buffer = bytearray(CHUNK)
    while connection.recv_into(buffer):
        pass


def md5(size):
    digest = hashlib.md5(usedforsecurity=False)
    for _ in range(size // CHUNK):
        digest.update(NOISE)


def seconds(clock, jobs):
    """Runs the jobs concurrently, and returns how far the clock has advanced."""
    began = clock()
    with ThreadPoolExecutor(len(jobs)) as pool:
        list(pool.map(lambda job: job(), jobs))
    return clock() - began


def disk_rates(directory, size):
    for count, files in ((1, "1 file"), (3, "3 files at once")):
        paths = [directory / f"limit-{count}-{n}" for n in range(count)]
        for verb, job in (("write", partial(write, size=size)), ("copy", copy)):
            took = seconds(time.monotonic, [partial(job, path) for path in paths])
            yield (f"{verb} {files} with direct I/O, and sync", "MiB/s"), size / MIB / took
        for path in directory.glob("limit-*"):
            path.unlink()


def cpu_costs(size):
    def cost(*jobs):
        return 1000 * seconds(time.process_time, jobs) / (size / MIB)

    with socket.create_server((HOST, 0)) as listener, \
            socket.create_connection(listener.getsockname()) as sender, listener.accept()[0] as receiver:
        yield (("CPU time to send and receive over loopback", "ms/MiB"),
               cost(partial(send, sender, size), partial(receive, receiver)))
    yield ("CPU time of MD5", "ms/MiB"), cost(partial(md5, size))


def measure(directory, size):
    """Returns the figures by their title and unit. A file system without direct I/O has no disk rates."""
    try:
        rates = dict(disk_rates(directory, size))
    except OSError as error:
        if error.errno != errno.EINVAL:
            raise
        rates = {}
    return rates | dict(cpu_costs(size))
