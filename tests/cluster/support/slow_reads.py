"""A slow disk under a master's index, or under a volume's large objects."""
import os
import struct

from compiler import compile_c
from harness import SUPPORT

FOREVER_MS = 600_000


class SlowReads:
    """Delays the reads of the index's tables, and of large files. Its files are `path` and `path`.so."""

    def __init__(self, path):
        self.path, self.releases = path, 0
        compile_c("-D_GNU_SOURCE", "-shared", "-fPIC", "-o", path + ".so", SUPPORT + "/slow_reads.c")
        with open(path, "wb") as file:
            file.write(bytes(24))

    def apply_to(self, server):
        """The server uses this disk from its next start on."""
        asan = os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"
        server.environment = {**os.environ, "LD_PRELOAD": self.path + ".so", "SLOW_READS": self.path,
                              "ASAN_OPTIONS": asan}

    def delay(self, milliseconds):
        """Sets the time that a read takes. It also applies to the reads in progress."""
        with open(self.path, "r+b") as file:
            file.write(struct.pack("q", milliseconds))

    def release(self):
        """Lets the reads in progress finish. Later reads are delayed again."""
        self.releases += 1
        with open(self.path, "r+b") as file:
            file.seek(16)
            file.write(struct.pack("q", self.releases))

    def waiting(self):
        """Returns the number of reads that are being delayed."""
        with open(self.path, "rb") as file:
            return struct.unpack("qqq", file.read())[1]
