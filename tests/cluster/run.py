"""Runs the files of tests, each in a process of its own, and counts: "cluster: N passed, N failed".

Files that measure memory or load the disk (ALONE) run one after the other, the rest CLUSTER_JOBS at a time:
they wait for timers, disks and each other most of the time.
Usage: run.py [OPTION]... [test_NAME[.CLASS[.METHOD]] | FOLDER | alone | together | quick | ci | sanitized]...
--help lists the options.
"""
import os
import sys

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = os.path.join(HERE, "support"), os.path.join(os.path.dirname(HERE), "support")
import children  # noqa: E402
import outcomes  # noqa: E402
import selection  # noqa: E402

ALONE = {"test_05_latency", "test_09_memory", "test_12_standstill"}
ON_DISK = ALONE | {"test_12_reads"}  # what is in memory never leaves the page cache
# Only ext4 places parts.
ON_DISK |= {"test_drawn_uploads", "test_kinds_and_paths", "test_pending_salvage", "test_upgraded_uploads"}
LIMIT = int(os.environ.get("CLUSTER_LIMIT", "1800"))  # seconds for one test: a longer one hangs


def run_here(name, result_path):
    """In the child: runs one file (or a part of it), and writes its counts."""
    suite = selection.load(name)
    if any(getattr(test, "NAMESPACES", None) for test in selection.each(suite)):
        children.become_root_of_namespace()
    outcomes.run(name, suite, result_path)


def main(script, on_disk):
    """Runs the tests in and below `script`'s folder. The files in `on_disk` keep their data on a disk."""
    names, folder = sys.argv[1:], os.path.dirname(os.path.abspath(script))
    found = selection.files_in(folder)
    if len(names) == 3 and names[0] == "--here":
        sys.path += os.path.join(folder, "support"), str(found[names[1].split(".")[0]].parent)
        return run_here(*names[1:])
    options = selection.parse(folder, names)
    together, alone = (selection.schedule(folder, group, options)
                       for group in children.choose(options.names, found, ALONE))
    jobs = 1 if options.speed_limits else int(os.environ.get("CLUSTER_JOBS") or children.JOBS)
    total, timed = outcomes.no_counts(), selection.with_real_timeouts(folder)

    def play(name):
        stem = name.split(".")[0]
        return children.run_apart(script, name, LIMIT, stem in on_disk, yields=stem not in timed | ALONE)

    def report(name, result):
        children.tell(name, result, total, os.environ.get("CLUSTER_VERBOSE"))
    for _ in children.rounds():
        children.in_turns(together, jobs, play, report, timed)
        children.in_turns(alone, 1, play, report)
    selection.update_failed(options, together + alone, total["names"])
    return outcomes.conclude(os.path.basename(folder), total)


if __name__ == "__main__":
    sys.exit(main(__file__, ON_DISK))
