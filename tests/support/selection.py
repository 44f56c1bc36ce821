"""The options that the runners of the cluster, client and fault tests share, and the list of failed tests."""
import argparse
import os
import pathlib
import re
import subprocess
import sys
import time
import unittest

import timing
from built_programs import ROOT
from inventory import files_in, is_among, lines_of, longest_first, second_tier

FAILED = pathlib.Path(__file__).resolve().parents[2] / "build/failed"
# The marks of timing.py, and the support modules that use short leases or the manual's commands.
REAL_TIMEOUTS = re.compile(
    r"@real_timeouts|@no_stalls|"
    r"\nfrom (etcd_quota|several|sharded|versioned|faulty_machines|simulated_machines) import")


def with_real_timeouts(folder):
    """Returns the names of the files in which a delay can look like a failure."""
    return {name for name, path in files_in(folder).items() if REAL_TIMEOUTS.search(path.read_text())}


def _expand(folder, name):
    """Returns the tests that a name on the command line stands for."""
    name = os.path.basename(name.rstrip("/"))
    if name in ("quick", "sanitized"):
        return lines_of(pathlib.Path(folder, name + ".txt")) or [name]
    if name == "ci":
        return second_tier(folder) or [name]
    return list(files_in(os.path.join(folder, name))) or [name.removesuffix(".py")]


def _part(text):
    found = re.fullmatch(r"(\d+)/(\d+)", text)
    if not found or not 1 <= int(found[1]) <= int(found[2]):
        raise argparse.ArgumentTypeError("'%s' is not a part such as 2/4" % text)
    return int(found[1]), int(found[2])


def schedule(folder, names, options):
    """Returns the tests of the part that --part names, in the order in which they begin. The longest tests
    begin first, so that none of them runs alone at the end."""
    number, parts = options.part
    return longest_first(folder, longest_first(folder, names)[number - 1::parts] * options.repeat)


def parse(folder, arguments):
    """Returns the options. Those that concern the tests themselves also go into the environment."""
    if subprocess.call([ROOT + "/tools/internal/check-python.sh", sys.executable]):
        sys.exit(1)

    parser = argparse.ArgumentParser(description="Runs the tests in %s." % folder, allow_abbrev=False)
    parser.add_argument("names", nargs="*", metavar="test_FILE[.CLASS[.METHOD]] | FOLDER",
                        help="the tests to run (default: all); 'quick' names the first tier's, and 'ci' CI's")
    parser.add_argument("--part", type=_part, default=(1, 1), metavar="K/N",
                        help="divide them into N parts of similar duration, and run only part K")
    parser.add_argument("--repeat", type=int, default=1, metavar="N", help="run each of them N times")
    parser.add_argument("--for-seconds", type=int, metavar="N",
                        help="repeat them in random order, and begin no further test after N seconds")
    parser.add_argument("--failed", action="store_true", help="run the tests whose last run failed")
    parser.add_argument("--stall", action="store_true", help="pause servers and whole tests at random")
    parser.add_argument("--speed-limits", action="store_true",
                        help="run the tests that have a speed limit, one at a time, and enforce it")
    options = parser.parse_intermixed_args(arguments)
    if options.repeat < 1:
        parser.error("--repeat needs a number of at least 1")
    if options.names == ["ci"]:  # A file in ci.txt may have classes or methods that the first tier has run.
        os.environ["TEST_LEFT_OUT"] = " ".join(lines_of(pathlib.Path(folder, "quick.txt")))
    options.names = [test for name in options.names for test in _expand(folder, name)]
    files = files_in(folder)
    tests = [name for name in options.names if name not in ("alone", "together")]
    for name in tests:
        path = files.get(name.split(".")[0])
        if not path:
            parser.error("%s has no test file or folder called %s" % (folder, name.split(".")[0]))
        if options.speed_limits and not _has_speed_limit(path):
            parser.error("%s has no speed limit; run it without --speed-limits" % path.name)
    # tools/test.sh runs one folder in several steps, each with its own list. A run of the speed limits
    # leaves out most tests of a file, so it must not replace the file's entries in the ordinary list.
    suite = os.path.basename(folder) + ("-speed-limits" if options.speed_limits else "")
    options.list = FAILED / os.environ.get("TEST_STEP", suite)
    if options.failed:
        options.part = 1, 1  # The list has only the failures of the part that ran.
        options.names = [name for name in _read(options.list)
                         if is_among(name, tests) and name.split(".")[0] in files]
        if not options.names:
            parser.exit(0, "%s lists no such failed test, so there is nothing to run.\n" % options.list)
    if options.for_seconds is not None:
        os.environ["TEST_DEADLINE"] = str(time.monotonic() + options.for_seconds)
    if options.stall:
        os.environ["TEST_STALL"] = "1"
    if options.speed_limits:
        os.environ["TEST_SPEED_LIMITS"] = "1"
        options.names = options.names or [name for name, path in files.items() if _has_speed_limit(path)]
    return options


def _has_speed_limit(path):
    return "@has_speed_limit" in path.read_text()


def _read(path):
    return path.read_text().split() if path.exists() else []


def update_failed(options, ran, failed):
    """Replaces the entries for the tests that ran. Entries for other tests stay."""
    may_be_incomplete = options.for_seconds is not None
    names = {name for name in _read(options.list) if may_be_incomplete or not is_among(name, ran)}
    names |= set(failed)
    if names:
        options.list.parent.mkdir(parents=True, exist_ok=True)
        options.list.write_text("".join(name + "\n" for name in sorted(names)))
    else:
        options.list.unlink(missing_ok=True)


def each(suite):
    for test in suite:
        yield from each(test) if isinstance(test, unittest.TestSuite) else [test]


def load(name):
    """Returns the tests that a name stands for. A test that failed to load has no such mark, but is kept."""
    suite = unittest.defaultTestLoader.loadTestsFromName(name)
    if left_out := os.environ.pop("TEST_LEFT_OUT", "").split():
        suite = unittest.TestSuite(test for test in each(suite) if not is_among(test.id(), left_out))
    if not timing.ENFORCES_SPEED or unittest.defaultTestLoader.errors:
        return suite
    return unittest.TestSuite(test for test in each(suite)
                              if hasattr(getattr(test, test._testMethodName), "has_speed_limit"))


def names_to_repeat(name, failed):
    """Returns the names with which the failed tests of load(name) can be run again."""
    if any("has no attribute" in error for error in unittest.defaultTestLoader.errors) and "." in name:
        return []  # The class or method does not exist, so it could never pass and leave the list.
    return sorted({found if is_among(found, [name]) else name for found in failed})
