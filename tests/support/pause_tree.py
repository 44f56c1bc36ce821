"""Pauses a process and all its descendants, as if their machine had been suspended.

Usage: pause_tree.py PID SECONDS
This is a program of its own, because a test cannot wake itself. It may be one of the descendants.
"""
import contextlib
import os
import pathlib
import signal
import sys
import time

STOPPED, ENDED = "Tt", "ZX"


def thread_states(pid):
    states = []
    for stat in pathlib.Path(f"/proc/{pid}/task").glob("*/stat"):
        with contextlib.suppress(OSError):  # The thread has just ended.
            states.append(stat.read_text().rpartition(") ")[2][0])
    return states


def is_running(pid):
    return any(state not in STOPPED + ENDED for state in thread_states(pid))


def children_of(pid):
    children = []
    for listing in pathlib.Path(f"/proc/{pid}/task").glob("*/children"):
        with contextlib.suppress(OSError):
            children += map(int, listing.read_text().split())
    return children


def stop(pid):
    """Stops a process, so that it starts no further child. One that hangs in a system call stops later."""
    os.kill(pid, signal.SIGSTOP)
    deadline = time.monotonic() + 0.1
    while is_running(pid) and time.monotonic() < deadline:
        time.sleep(0.001)


def pause(pid, resumptions):
    """Stops parents before their children, and resumes them afterwards, so that no shell sees a stopped job.

    A process that the test itself has stopped stays stopped.
    """
    with contextlib.suppress(ProcessLookupError, FileNotFoundError):
        if is_running(pid):
            resumptions.callback(resume, pid)
            stop(pid)

        for child in children_of(pid):
            if child != os.getpid():
                pause(child, resumptions)


def resume(pid):
    with contextlib.suppress(ProcessLookupError):
        os.kill(pid, signal.SIGCONT)


def main(pid, seconds):
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # Even then, every process is resumed.
    with contextlib.ExitStack() as resumptions:
        pause(int(pid), resumptions)
        time.sleep(float(seconds))


if __name__ == "__main__":
    main(*sys.argv[1:])
