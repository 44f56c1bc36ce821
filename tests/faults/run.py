"""Runs the fault suite: each file of tests in a process of its own, and counts: "faults: N passed, N
failed". The table of what was tried is written to build/faults.md and printed. FAULTS_JOBS files run at
a time (default: five a processor, since they wait for timers, disks and each other most of the time).
test_speed and test_machine_speed run only with --speed-limits, or if they are named.

Without HOURS this is the short form, with a fixed seed. With HOURS=2 (or 0.5) every test does its full
number of rounds, at least once, and all is repeated with new seeds until the time is over.
Usage: run.py [OPTION]... [test_NAME[.CLASS[.METHOD]]]...   (--help lists the options)
FAULTS_SEED repeats a run (its second pass has the next seed); LARDER_BIN: the programs; FAULTS_SECURE:
see secure.py
"""
import os
import sys
import time

HERE = os.path.dirname(os.path.abspath(__file__))
ROOT = os.path.dirname(os.path.dirname(HERE))
sys.path.insert(0, HERE)
import means  # noqa: E402  first: it says where children.py is
import children  # noqa: E402
import outcomes  # noqa: E402
import selection  # noqa: E402
import table  # noqa: E402
import timing  # noqa: E402

ALONE = {"test_frozen"}  # Its readers give up on a request after a second.
BENCH_ONLY = {"test_speed", "test_machine_speed"}
FIXED_SEED = bool(os.environ.get("FAULTS_SEED"))
SHORT_LIMIT, FULL_LIMIT = 1800, 3 * 3600  # seconds for one test: a longer one hangs


def run_here(name, result_path):
    """In the child: runs one file (or a part of it), and writes its counts."""
    # test_planted loads the tests of other folders.
    sys.path += sorted({str(path.parent) for path in selection.files_in(HERE).values()})
    with timing.racing():  # A fault may come at any moment, so this suite calls the barrier only to judge.
        failed = outcomes.run(name, selection.load(name), result_path, warnings="ignore")
    for text in failed:  # also of those that did not come as far as their judgement
        table.add_row("FAILED: %s" % text, 1, 0, seed=means.seed() if FIXED_SEED else None)


def run_all(files, limit, total, over):
    """All files; `over` says before each whether that is enough."""
    timed = selection.with_real_timeouts(HERE)

    def play_one(name):
        yields = name.split(".")[0] not in timed
        return None if over() else children.run_apart(__file__, name, limit, yields=yields)

    def report(name, result):
        children.tell(name, result, total, os.environ.get("FAULTS_VERBOSE"))
    jobs = 1 if os.environ.get("TEST_SPEED_LIMITS") else int(os.environ.get("FAULTS_JOBS") or children.JOBS)
    together, alone = files
    children.in_turns(together, jobs, play_one, report, timed)
    children.in_turns(alone, 1, play_one, report)


def main(names):
    options = selection.parse(HERE, names)
    found = [n for n in selection.files_in(HERE) if n not in BENCH_ONLY]
    # Each planted fault takes as long as another file, so each gets a process of its own.
    found.remove("test_planted")
    found += [test.id() for test in selection.each(selection.load("test_planted"))]
    files = [selection.schedule(HERE, group, options)
             for group in children.choose(options.names, found, ALONE)]
    hours = float(os.environ.get("HOURS") or 0)
    os.makedirs(ROOT + "/build", exist_ok=True)
    rows = os.environ["FAULTS_TABLE"] = ROOT + "/build/faults.rows"
    open(rows, "w").close()
    if hours:
        os.environ["FAULTS_FULL"] = "1"
    total, end = outcomes.no_counts(), time.monotonic() + hours * 3600
    try:
        for _ in children.rounds():
            run_all(files, FULL_LIMIT if os.environ.get("FAULTS_FULL") else SHORT_LIMIT, total, lambda: False)
        while time.monotonic() < end:
            if FIXED_SEED:
                os.environ["FAULTS_SEED"] = str(means.seed() + 1)
            run_all(files, FULL_LIMIT, total, lambda: time.monotonic() > end)
    finally:
        text = table.as_markdown(table.read_rows(rows))
        with open(ROOT + "/build/faults.md", "w") as f:
            f.write(text)
        print(text)
    selection.update_failed(options, files[0] + files[1], total["names"])
    return outcomes.conclude("faults", total)


if __name__ == "__main__":
    if len(sys.argv) == 4 and sys.argv[1] == "--here":
        run_here(sys.argv[2], sys.argv[3])
    else:
        sys.exit(main(sys.argv[1:]))
