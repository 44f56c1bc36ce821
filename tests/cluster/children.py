"""Files of tests, each in a process of its own, some at a time: what the cluster tests' run.py and that
of the fault suite share. Such a process is `run.py --here NAME RESULT`; it writes its counts into RESULT.
"""
import concurrent.futures
import ctypes
import json
import os
import pathlib
import random
import re
import resource
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time
import unittest

import surroundings

# Most files wait most of the time: for timers, disks and each other. More than 16 would wait for one disk.
JOBS = min(5 * len(os.sched_getaffinity(0)), 16)
NICE = ["nice", "-n", "5"]  # Such a process gets a third of the CPU time of another one.
# Without cached bytecode, each of the hundreds of processes would compile the harness again.
# With this option, Python also ignores the bytecode that was installed with its libraries.
BYTECODE = ["-X", f"pycache_prefix={pathlib.Path(__file__).resolve().parents[2]}/build/pycache"]

_running, _lock, _ending = set(), threading.Lock(), False


def has_deadline():
    """True in a run with --for-seconds, and in its children."""
    return "TEST_DEADLINE" in os.environ


def has_time_left():
    return not has_deadline() or time.monotonic() < float(os.environ["TEST_DEADLINE"])


def rounds():
    """Yields once, or again and again until the deadline."""
    yield
    while has_deadline() and has_time_left():
        yield


class TimedResult(unittest.TextTestResult):
    """Notes the duration of a slow test. One that takes a minute usually lacks @real_timeouts."""

    def startTest(self, test):
        self.began = time.monotonic()
        super().startTest(test)

    def stopTest(self, test):
        if time.monotonic() - self.began > 10:
            self.stream.writeln("slow: %s took %.0f s" % (test.id(), time.monotonic() - self.began))
        super().stopTest(test)
        if not has_time_left():
            self.stop()


def processor_seconds():
    """That this process has used, and those that it has waited for: what a file of tests costs."""
    both = [resource.getrusage(who) for who in (resource.RUSAGE_SELF, resource.RUSAGE_CHILDREN)]
    return sum(used.ru_utime + used.ru_stime for used in both)


def become_root_of_namespace():
    """Starts this process again in a user namespace, in which any user may create networks and mounts. Does
    nothing if the user is root already, or if the machine forbids that."""
    enter = ["unshare", "--map-root-user", "--net", "--mount",
             "sh", "-c", 'ip link set lo up && exec "$@"', "sh"]
    if os.getuid() and shutil.which("unshare") and not subprocess.call([*enter, "true"]):
        os.environ["TEST_PORT_LOCKS"] = tempfile.gettempdir() + "/ports"  # The network is private.
        os.execvp(enter[0], [*enter, sys.executable, "-B", *sys.argv])


def _end_with_parent():
    """Between fork and exec: SIGTERM comes when the parent's thread ends, however that happens."""
    ctypes.CDLL(None).prctl(1, signal.SIGTERM)
    signal.signal(signal.SIGINT, signal.SIG_DFL)  # A script's background jobs ignore it, but tests send it.


def _start(argv, env):
    with _lock:  # end_all() sees either it, or that it is not to be started
        if _ending:
            raise KeyboardInterrupt
        child = subprocess.Popen(argv, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                                 stderr=subprocess.STDOUT, env=env, umask=0o022, preexec_fn=_end_with_parent)
        _running.add(child)
    return child


def _wait(child, limit):
    """Returns all that the child says. Ends the child if one of its tests takes more than `limit` seconds."""
    begun, deadline = 0, time.monotonic() + limit
    while time.monotonic() < deadline:
        try:
            return child.communicate(timeout=5)[0]
        except subprocess.TimeoutExpired as so_far:
            count = (so_far.output or b"").count(b" ... ")  # unittest prints this when a test begins.
            if count > begun:
                begun, deadline = count, time.monotonic() + limit

    late = b"\none test ran for more than %d s\n" % limit
    child.terminate()  # it ends its servers, and tidies up
    try:
        return child.communicate(timeout=60)[0] + late
    except subprocess.TimeoutExpired:
        child.kill()
        return child.communicate()[0] + late


def _run(script, name, limit, env, prefix):
    """Runs one file, and returns its counts, its output and its duration in seconds."""
    began = time.monotonic()
    with tempfile.NamedTemporaryFile(prefix="larder-result.") as result:
        child = _start([*prefix, sys.executable, *BYTECODE, script, "--here", name, result.name], env)
        try:
            out = _wait(child, limit)
        finally:
            with _lock:
                _running.discard(child)
        text = open(result.name).read()
    counts = json.loads(text) if text else {"passed": 0, "failed": 1, "skipped": 0, "names": []}
    if child.returncode != 0 and not counts["failed"]:
        counts["failed"] = 1
    if counts["failed"] and not counts["names"]:
        counts["names"] = [name]
    return counts, out.decode(errors="replace"), time.monotonic() - began


def _sweep(folder):
    """What a child that was killed has left: mounts below its folder, and the folder itself. (Its
    servers ended with it.)"""
    with open("/proc/self/mounts") as f:
        mounts = [line.split(" ")[1] for line in f]
    for path in reversed([m for m in mounts if m.startswith(folder + "/")]):
        subprocess.run(["umount", "-l", path], check=False)
    shutil.rmtree(folder, ignore_errors=True)


def _suits_stores(folder):
    """Tests run programs from their folder, and need extended attributes, which tmpfs has from Linux 6.6."""
    try:
        with tempfile.TemporaryFile(dir=folder) as probe:
            os.setxattr(probe.fileno(), "user.probe", b"1")
    except OSError:
        return False
    return not os.statvfs(folder).f_flag & os.ST_NOEXEC and shutil.disk_usage(folder).free > 4 << 30


def _scratch():
    """In memory where there is much of it: fsync on a busy disk is most of what tests wait for, and
    not what they are about."""
    for folder in (os.environ.get("TMPDIR"), "/dev/shm", "/tmp", "/var/tmp"):
        if folder and _suits_stores(folder):
            return folder
    return None


def run_apart(script, name, limit, on_disk=False, yields=False):
    """As _run(), with a folder of its own for all that it makes. If it `yields`, it has a lower priority
    than the tests with real timeouts."""
    folder = tempfile.mkdtemp(prefix="larder-tests.", dir=None if on_disk else _scratch())
    try:
        env = dict(surroundings.environment(), TMPDIR=folder, PATH=os.environ["PATH"] + ":/usr/sbin:/sbin")
        env.pop("PYTHONDONTWRITEBYTECODE", None)  # Many images set it; see BYTECODE.
        return _run(script, name, limit, env, NICE if yields else [])
    finally:
        _sweep(folder)


def end_all():
    """Ends those that run, each of which tidies up; no more are started."""
    global _ending
    with _lock:
        _ending = True
        for child in _running:
            child.terminate()


def choose(names, found, alone):
    """The files that are meant by what was asked for: `alone` stands for those that measure, and have to
    run one after the other, `together` for all others; nothing for both. As two lists, together and
    alone."""
    groups = {"alone": [n for n in found if n in alone], "together": [n for n in found if n not in alone]}
    names = [n for name in names or groups for n in groups.get(name, [name])]
    return ([n for n in names if n.split(".")[0] not in alone],
            [n for n in names if n.split(".")[0] in alone])


def in_turns(names, jobs, play, report, timed=()):
    """play(name) for all of them, in that order and so many at a time;
    report(name, result) as each ends. A name may occur several times. With a deadline, the order is
    random, and none begins after it. The files in `timed` have real timeouts, and get at most half of the
    jobs, so that they do not starve each other."""
    def is_timed(name):
        return name.split(".")[0] in timed

    def next_name():
        has_timed_job = sum(map(is_timed, running.values())) < (jobs + 1) // 2
        return next((name for name in waiting if has_timed_job or not is_timed(name)), None)

    waiting, running = random.sample(names, len(names)) if has_deadline() else list(names), {}
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # Either way, the children are cleaned up.
    with concurrent.futures.ThreadPoolExecutor(jobs) as pool:
        try:
            while waiting or running:
                while len(running) < jobs and (name := next_name()):
                    waiting.remove(name)
                    running[pool.submit(lambda name: has_time_left() and play(name), name)] = name
                ended = next(concurrent.futures.as_completed(running))
                name = running.pop(ended)
                if ended.result():
                    report(name, ended.result())
        except KeyboardInterrupt:
            end_all()
            sys.exit(130)
        except BaseException:
            end_all()
            raise


def tell(name, result, total, says_all):
    """Prints how a file went, with all that it said where it failed or `says_all`; adds its counts up."""
    counts, out, seconds = result
    for what in total:
        total[what] += counts[what]
    print("%s %s: %d passed, %d failed, %d skipped (%.0f s, %.0f s of a processor)" % (
        "FAIL" if counts["failed"] else "ok  ", name, counts["passed"], counts["failed"],
        counts["skipped"], seconds, counts.get("processor", 0)))
    for why, count in counts.get("skips", {}).items():
        print("     skipped %d in %s: %s" % (count, name, why))
    if counts["failed"] or says_all:
        print(out)
    elif os.environ.get("TEST_SPEED_LIMITS"):
        print(*("     " + line for line in re.findall(r"speed: .*", out)), sep="\n")
    sys.stdout.flush()
