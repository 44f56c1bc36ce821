"""Compares reads of a large object with an earlier build (BASE=), to show what block checksums cost."""
import os
import random
import subprocess
import time

import means
from means import MIB
from rows import Row
from rows_cpu import process_cpu_seconds

SIZE = 256 * MIB
RANGE, RANGES, CLIENTS = 64 * 1024, 6000, 8


class Reader:
    """A store of one build, with one volume server and one large object."""

    def __init__(self, folder, programs):
        self.store = means.Store(folder, "none", 1, programs=programs)
        self.config = os.path.join(folder, "ranges")
        self.url = None

    def start(self):
        self.store.start()
        source = self.config + ".object"
        with open(source, "wb") as file:
            for _ in range(SIZE // MIB):
                file.write(os.urandom(MIB))
        subprocess.run(["curl", "-sSf", "-T", source, self.store.url + "/large"], check=True)
        os.unlink(source)
        self.url = subprocess.run(["curl", "-sSf", "-w", "%{redirect_url}", self.store.url + "/large"],
                                  check=True, capture_output=True, text=True).stdout
        self.path = self.store.volumes[0].dir + "/" + self.url.split("/", 3)[3]
        starts = random.Random(1).sample(range(SIZE - RANGE), RANGES)  # not aligned to blocks
        with open(self.config, "w") as file:
            file.write("next\n".join(f'url = "{self.url}"\nrange = {start}-{start + RANGE - 1}\n'
                                     f'output = "{os.devnull}"\nfail\n' for start in starts))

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
        began = time.monotonic()
        subprocess.run(["curl", "--no-progress-meter", "--fail-early", "--parallel", "--parallel-immediate",
                        "--parallel-max", str(CLIENTS), "-K", self.config], check=True)
        return RANGES / (time.monotonic() - began)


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
