"""Compares the `larder` command on `larder server` with mc on MinIO, for whole trees of files.

Each store has one disk, signed requests and no TLS, and syncs as it does by default. The clients keep their
default concurrency and checksums, and their whole run counts. The local files are in the page cache. All
files are on a new ext4, because the machine's own may lack the journal that users' disks have.

The small tree has 2,000 files of 256 bytes to 64 KiB in two levels of folders. The large tree has six files
of 6 to 64 MB. BENCH_SECONDS multiplies these numbers of files.

Before each command, the benchmark syncs and waits for idle servers. Afterwards, it checks the result. A
row's note gives the median CPU time of the client and of the servers, until they are idle again."""
import contextlib
import filecmp
import itertools
import math
import os
import random
import resource
import shutil
import statistics
import time
import unittest
from pathlib import Path

import hard_disks
import means
from means import Failed, Server, free_port
from rows import Row
from rows_client_keys import cpu_seconds
from rows_sync import Minio
from waiting import wait_for

USER, PASSWORD = "bench", "only-for-this-benchmark"
TARGET = 0.5  # of mc's time
IDLE_SHARE, IDLE_WINDOW, IDLE_WINDOWS = 0.15, 0.2, 75
# Each operation has the words of larder's command, and those of mc's.
COMMANDS = {"put": ("put -r", "cp --quiet -r"), "get": ("get -r", "cp --quiet -r"),
            "cp": ("cp -r", "cp --quiet -r"), "mv": ("mv -r", "mv --quiet -r"),
            "rm": ("rm -r", "rm --quiet -r --force"), "ls": ("ls --sizes", "ls -r"), "du": ("du", "du")}


def small_files(scale):
    sizes = random.Random(1)
    return {f"{n % 5}/{n % 50}/{n}.dat": round(2 ** sizes.uniform(8, 16))
            for n in range(math.ceil(2000 * scale))}


def large_files(scale):
    megabytes = itertools.cycle([23, 6, 64, 9, 41, 14])
    return {f"{n % 2}/{n}.dat": next(megabytes) * 10**6 for n in range(math.ceil(6 * scale))}


def write_tree(top, files):
    for name, size in files.items():
        Path(top, name).parent.mkdir(parents=True, exist_ok=True)
        Path(top, name).write_bytes(os.urandom(size))


def children_cpu_seconds():
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


class Larder:
    title, bucket = "larder", "bench/"

    def __init__(self, stack, folder):
        os.makedirs(folder)
        port = free_port()
        argv = [means.BIN + "/larder", "server", "--port", port, "--volume-port", free_port(),
                "--s3", free_port(), "--console", "off", "--buckets", "bench", folder + "/data"]
        self.server = Server("larder", list(map(str, argv)), port, "/admin/health", folder + "/log")
        common = {"PATH": os.environ["PATH"], "HOME": folder}
        self.server.environment = common | {"LARDER_ROOT_USER": USER, "LARDER_ROOT_PASSWORD": PASSWORD}
        self.environment = common | {"LARDER_MASTER": self.server.url, "LARDER_ACCESS_KEY": USER,
                                     "LARDER_SECRET_KEY": PASSWORD}
        stack.callback(self.server.start(wait=False).stop)
        wait_for("the store accepts an object", self.accepts_object)

    def accepts_object(self):
        with contextlib.suppress(Failed):
            means.run([means.BIN + "/larder", "put", "bench/probe", __file__], 60, self.environment)
            return True

    def run(self, operation, *paths):
        argv = [means.BIN + "/larder", *COMMANDS[operation][0].split(), *paths]
        return means.run(argv, 600, self.environment).decode()


class Mc:
    title, bucket = "MinIO", "store/bench/"

    def __init__(self, stack, folder):
        owner = unittest.TestCase()
        stack.callback(owner.doCleanups)
        self.server = Minio(owner, parent=folder)
        self.server.mc("mb", "store/bench")

    def run(self, operation, *paths):
        return self.server.mc(*COMMANDS[operation][1].split(), *paths, timeout=600)


class Tree:
    """One local tree, and its copy in one store. Each operation's method returns its seconds."""

    def __init__(self, client, top, files):
        self.client, self.top, self.files = client, top, files
        self.folders = (f"{client.bucket}{Path(top).name}-{number}/" for number in itertools.count())
        self.costs = []  # Each timed command adds the CPU time of the client and that of the servers.
        self.stored = self.upload()

    def upload(self):
        folder = next(self.folders)
        self.client.run("put", self.top + "/", folder)
        return folder

    def settle(self):
        """Waits for idle servers, and returns the CPU time that they have used."""
        used = cpu_seconds(self.client.server.pid)
        for _ in range(IDLE_WINDOWS):
            time.sleep(IDLE_WINDOW)
            before, used = used, cpu_seconds(self.client.server.pid)
            if used - before < IDLE_SHARE * IDLE_WINDOW:
                break
        return used

    def timed(self, operation, *paths):
        means.run(["sync", "-f", self.top], 300)
        servers_before = self.settle()
        client_before = children_cpu_seconds()

        began = time.monotonic()
        self.output = self.client.run(operation, *paths)
        seconds = time.monotonic() - began

        self.costs.append((children_cpu_seconds() - client_before, self.settle() - servers_before))
        return seconds

    def require_objects(self, folder, count):
        found = len(self.client.run("ls", folder).splitlines())
        if found != count:
            raise Failed(f"{folder} has {found} objects instead of {count}")

    def check_and_remove(self, folder):
        self.require_objects(folder, len(self.files))
        self.client.run("rm", folder)

    def put(self):
        folder = next(self.folders)
        seconds = self.timed("put", self.top + "/", folder)
        self.check_and_remove(folder)
        return seconds

    def get(self):
        copy = self.top + "-copy/"
        seconds = self.timed("get", self.stored, copy)

        same, _, _ = filecmp.cmpfiles(self.top, copy, self.files, shallow=False)
        shutil.rmtree(copy)
        if len(same) != len(self.files):
            raise Failed("the downloaded files differ")
        return seconds

    def cp(self):
        folder = next(self.folders)
        seconds = self.timed("cp", self.stored, folder)
        self.check_and_remove(folder)
        return seconds

    def mv(self):
        source, self.stored = self.stored, next(self.folders)
        seconds = self.timed("mv", source, self.stored)
        self.require_objects(source, 0)
        self.require_objects(self.stored, len(self.files))
        return seconds

    def rm(self):
        folder = self.upload()
        seconds = self.timed("rm", folder)
        self.require_objects(folder, 0)
        return seconds

    def ls(self):
        seconds = self.timed("ls", self.stored)
        if len(self.output.splitlines()) != len(self.files):
            raise Failed("the listing is incomplete")
        return seconds

    def du(self):
        seconds = self.timed("du", self.stored)
        if str(len(self.files)) not in self.output.replace(",", "").split():
            raise Failed("du has not counted all objects")
        return seconds

    def take_costs(self):
        """Describes the CPU time of the commands since the last call."""
        client, servers = map(statistics.median, zip(*self.costs))
        self.costs = []
        return f"CPU time with {self.client.title}: client {client:.2f} s, servers {servers:.2f} s"


def measure(b, rows, folder, files):
    if reason := hard_disks.missing():
        raise unittest.SkipTest(reason)

    with contextlib.ExitStack() as stack:
        disk = hard_disks.HardDisk(folder, f"{math.ceil(8 * b.seconds)}G")
        stack.callback(disk.unmount)
        disk.format()
        disk.mount(slow=False)

        top = disk.path + "/tree"
        clients = [Larder(stack, top + "-store"), Mc(stack, disk.path)]
        write_tree(top, files)
        trees = [Tree(client, top, files) for client in clients]

        for operation, row in rows.items():
            b.start_clock()
            # The first upload was the warm-up, and `after` turns off that of Bench.row().
            b.row(row, *(getattr(tree, operation) for tree in trees), after=lambda: None)
            row.notes += [tree.take_costs() for tree in trees if tree.costs]


def all_rows(b):
    for kind, files in ("small", small_files(b.seconds)), ("large", large_files(b.seconds)):
        title = f"{len(files):,} {kind} files"
        rows = {operation: Row(f"tree-{kind}-{operation}", f"`larder {words}` of {title}", "mc on MinIO",
                               TARGET, "s", "ratio most")
                for operation, (words, _) in COMMANDS.items() if b.wants(f"tree-{kind}-{operation}")}
        try:
            if rows:
                measure(b, rows, b.folder("tree-" + kind), files)
        except unittest.SkipTest as reason:
            for row in rows.values():
                b.row(row, need=str(reason))
