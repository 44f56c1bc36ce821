"""Stall mode (--stall): pauses processes at random, as a starved machine would.

Most stalls pause one master or volume server. The others pause the test itself, with all its processes.

A test that fails only in this mode depends on the machine's speed, or has found a bug.
"""
import contextlib
import os
import pathlib
import random
import signal
import subprocess
import sys
import threading
import time
import weakref

import pause_tree

ENABLED = bool(os.environ.get("TEST_STALL"))
GAP = (0.25, 1.5)  # The range of seconds between two stalls.
# No option changes how long a master may be silent: after a second, its volumes count it as inactive.
SECONDS = {"larder-volume": 3.0, "larder-master": 0.7}
TREE_SECONDS, TREE_SHARE = 3.0, 0.25

_lock = threading.Lock()  # Held during a stall.
_suspensions = []
_servers = weakref.WeakValueDictionary()


@contextlib.contextmanager
def suspended():
    """Waits for the current stall to end, and prevents further ones."""
    _suspensions.append(True)
    try:
        with _lock:
            pass
        yield
    finally:
        _suspensions.pop()


def watch(server):
    """Makes a harness.Server and its child processes candidates, except while the test has paused it."""
    if ENABLED:
        _servers[id(server)] = server


def _program(pid):
    return os.path.basename(os.readlink("/proc/%d/exe" % pid))


def _candidates():
    found = []
    for reference in _servers.valuerefs():
        server = reference()
        process = server and server.process
        if process is None or process.returncode is not None or server.paused:
            continue
        with contextlib.suppress(OSError):  # It has just exited.
            children = pathlib.Path("/proc/{0}/task/{0}/children".format(process.pid)).read_text()
            found += [(_program(pid), pid, server) for pid in (process.pid, *map(int, children.split()))]
    return [entry for entry in found if entry[0] in SECONDS]


def _stall_one():
    candidates = _candidates()
    if not candidates:
        return
    program, pid, server = random.choice(candidates)
    seconds = SECONDS[program]
    handle = os.pidfd_open(pid)  # The process ID may be reused during the stall.
    try:
        signal.pidfd_send_signal(handle, signal.SIGSTOP)
        print("[stalled %s of %s for %g s]" % (program, server.name, seconds), flush=True)
        time.sleep(seconds)
        signal.pidfd_send_signal(handle, signal.SIGCONT)
    finally:
        os.close(handle)


def _stall_tree():
    print("[stalled the whole test for %g s]" % TREE_SECONDS, flush=True)
    subprocess.run([sys.executable, "-B", pause_tree.__file__, str(os.getpid()), str(TREE_SECONDS)],
                   stdin=subprocess.DEVNULL, check=False)


def _stall_for_ever():
    while True:
        time.sleep(random.uniform(*GAP))
        with _lock, contextlib.suppress(ProcessLookupError):
            if _suspensions:
                continue
            if random.random() < TREE_SHARE:
                _stall_tree()
            else:
                _stall_one()


if ENABLED:
    threading.Thread(target=_stall_for_ever, daemon=True).start()
