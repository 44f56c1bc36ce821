"""Measures the memory of simulated machines, and the system calls of processes.

A machine's memory is the proportional set size that it would have with its own kernel: the anonymous memory
of its processes, plus each resident page of their mapped files, counted once. The rest of the page cache does
not count. The reported peak leaves out idle stores, other layouts, and the conversion to fragments.

If perf cannot count system calls, strace does, which slows the servers down and can thus change the count."""
import contextlib
import mmap
import os
import shutil
import signal
import subprocess
import tempfile
import threading
from collections import defaultdict
from pathlib import Path

from servers import KIB, Failure, retry, run

SAMPLE_SECONDS = 0.25
# The last byte of an entry of /proc/PID/pagemap has the flags "present" and "file page or shared".
IS_RESIDENT_FILE_PAGE = bytes(byte & 0xA0 == 0xA0 for byte in range(256))
PERF = ["perf", "stat", "-x", ",", "-e", "raw_syscalls:sys_enter"]


def status_field(pid, name):
    """Returns a number from /proc/PID/status, or 0 if the process has exited."""
    with contextlib.suppress(OSError, IndexError):
        return int(Path(f"/proc/{pid}/status").read_text().partition(f"\n{name}:")[2].split()[0])
    return 0


def mapped_bytes(pids):
    """Returns the resident size of the files and the shared memory that the processes map. Each page counts
    once. The kernel's Pss would also divide a page among the processes of the other simulated machines."""
    files = defaultdict(int)  # Byte N of a value is 1 if page N of that file is resident.
    for pid in pids:
        with contextlib.suppress(FileNotFoundError, ProcessLookupError), \
                open(f"/proc/{pid}/pagemap", "rb") as pagemap:
            for line in Path(f"/proc/{pid}/maps").read_text().splitlines():
                addresses, _, offset, device, inode = line.split()[:5]
                if inode == "0":
                    continue
                first, end = (int(address, 16) // mmap.PAGESIZE for address in addresses.split("-"))
                flags = os.pread(pagemap.fileno(), 8 * (end - first), 8 * first)[7::8]
                resident = int.from_bytes(flags.translate(IS_RESIDENT_FILE_PAGE), "little")
                files[device, inode] |= resident << 8 * (int(offset, 16) // mmap.PAGESIZE)
    return sum(pages.bit_count() for pages in files.values()) * mmap.PAGESIZE


@contextlib.contextmanager
def watch_memory(machines):
    """Takes the process IDs of each machine. Yields a list that receives each machine's peak at the end.
    Only counters are read meanwhile, because walking the page tables would slow the servers down."""
    peaks, done = [0] * len(machines), threading.Event()

    def sample():
        for n, pids in enumerate(machines):
            peaks[n] = max(peaks[n], sum(status_field(pid, "RssAnon") for pid in pids) * KIB)

    def keep_sampling():
        while not done.wait(SAMPLE_SECONDS):
            sample()

    sampler = threading.Thread(target=keep_sampling)
    sampler.start()
    try:
        yield peaks
    finally:
        done.set()
        sampler.join()
    sample()
    for n, pids in enumerate(machines):
        peaks[n] += mapped_bytes(pids)


def count_with_perf(pids, work):
    # perf starts the shell once it is counting, and stops when the shell's input ends.
    command = [*PERF, "-p", ",".join(map(str, pids)), "--", "sh", "-c", "echo; read -r line; true"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                          text=True) as perf:
        perf.stdout.readline()
        result = work()
        report = perf.communicate()[1]
    counts = [line.partition(",")[0] for line in report.splitlines() if PERF[-1] in line]
    if not counts or not counts[0].isdigit():
        raise Failure(f"perf counted nothing: {report[-300:]}")
    return result | {"calls": int(counts[0])}


def count_with_strace(pids, work):
    def require_attached():
        if not all(status_field(pid, "TracerPid") for pid in pids):
            raise Failure("it has not attached to all processes")

    with tempfile.NamedTemporaryFile("r") as summary:
        with subprocess.Popen(["strace", "-q", "-f", "-c", "-U", "calls,name", "-o", summary.name,
                               *(f"--attach={pid}" for pid in pids)]) as strace:
            try:
                retry("strace", 20, require_attached)
                result = work()
            finally:
                strace.send_signal(signal.SIGINT)
        words = summary.read().split()
    if words[-1:] != ["total"]:
        raise Failure("strace counted nothing")
    return result | {"calls": int(words[-2])}


def syscall_counter():
    """Returns a function of process IDs and of a function `work`, or None if no tool is available. It adds
    to the result of work() the "calls" that the processes and their threads have made meanwhile."""
    with contextlib.suppress(Failure):
        run(*PERF, "true")
        return count_with_perf
    return count_with_strace if shutil.which("strace") else None
