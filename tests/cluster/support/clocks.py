"""Wrong system clocks, for the processes of a test only."""
import os
import struct
import time

from compiler import compile_c
from harness import SUPPORT

DAY = 24 * 3600
YEAR = 365 * DAY


class Clock:
    """The clock of one machine. Its files are `path` and `path`.so."""

    def __init__(self, path):
        self.path = path
        compile_c("-D_GNU_SOURCE", "-shared", "-fPIC", "-o", path + ".so", SUPPORT + "/shifted_clock.c")
        open(path, "wb").close()
        self.shift(0)

    def shift(self, seconds):
        """From now on, the clock is this far ahead of the real one."""
        with open(self.path, "r+b") as file:
            file.write(struct.pack("q", int(seconds)))

    def unset(self):
        """Sets the clock to January 1970, as on a machine whose clock has no battery."""
        self.shift(DAY - time.time())

    def environment(self):
        return {"LD_PRELOAD": self.path + ".so", "SHIFTED_CLOCK": self.path,
                "ASAN_OPTIONS": os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"}

    def apply_to(self, *servers):
        """The servers use this clock from their next start on."""
        for server in servers:
            server.environment = {**os.environ, **self.environment()}
