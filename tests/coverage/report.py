"""Runs the first tier with gcov, prints the line coverage of each folder, and writes an HTML report.

Usage: make coverage [TESTS="NAME..."]
A name is a C test, a file or line in a quick.txt, or a folder such as unit, flow or cluster.
"""
import collections
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys

import counts
import tier

REPORT = tier.ROOT / "build/coverage-report"
CACHE = pathlib.Path(os.environ.get("XDG_CACHE_HOME") or pathlib.Path.home() / ".cache", "larder-tests")
SERVERS = "master, volume and common"


def choose(names, tests):
    """Returns the tests that the names stand for, or all tests if there is no name."""
    chosen = set() if names else set(tests)
    for name in names:
        word = pathlib.PurePath(name).name.removesuffix(".c").removesuffix(".py")
        found = {test for test in tests if f"/{word}/" in f"/{test}/" or f"/{word}." in test}
        if not found:
            sys.exit(f"The first tier has no test or folder called {name}. "
                     "Name a C test, or a test in tests/*/quick.txt.")
        chosen |= found
    return [test for test in tests if test in chosen]


def record(tests):
    """Runs the tests, and returns those that failed."""
    failed = []
    for number, (test, passed, output) in enumerate(counts.BUILD.run(tests, counts.begin), 1):
        if passed:
            counts.mark_complete(test)
            sys.stdout.writelines(re.findall(r"skipped \d+ in .*\n", output))
        else:
            failed.append(test)
            print(f"FAIL {test}\n{output}")
        if number % 50 == 0:
            print(f"{number} of {len(tests)} have run.", flush=True)
    return failed


def write_report(title):
    """Writes the HTML pages, and returns gcovr's summary of each file."""
    shutil.rmtree(REPORT, ignore_errors=True)
    REPORT.mkdir()

    # Given a directory, gcovr would skip a file that has not run if one with the same name has run.
    data_files = []
    for notes in counts.BUILD.out.rglob("*.gcno"):
        source = (tier.ROOT / notes.relative_to(counts.BUILD.out)).with_suffix(".c")
        counters = notes.with_suffix(".gcda")
        if source.exists():  # It may have been renamed or removed.
            data_files.append(counters if counters.exists() else notes)

    subprocess.run([CACHE / "gcovr/bin/gcovr", "--gcov-executable", counts.gcov(),
                    "--root", ".", "--object-directory", ".", "--html-title", title,
                    "--no-html-details-syntax-highlighting", "--html-details", REPORT / "index.html",
                    "--json-summary", REPORT / "summary.json", *data_files], cwd=tier.ROOT, check=True)
    return json.loads((REPORT / "summary.json").read_text())["files"]


def table(files):
    """Returns a row for each folder, which includes its subfolders, and a row for the servers' code."""
    lines, run = collections.Counter(), collections.Counter()
    for file in files:
        path = pathlib.PurePath(file["filename"])
        folders = [str(folder) for folder in path.parents if str(folder) not in (".", "tools")]
        for folder in folders + ([] if path.parts[0] == "tools" else [SERVERS]):
            lines[folder] += file["line_total"]
            run[folder] += file["line_covered"]
    return [f"{'Folder':36} {'Lines':>7} {'Run':>7} {'Share':>7}"] + [
        f"{folder:36} {lines[folder]:7} {run[folder]:7} {run[folder] / lines[folder]:7.1%}"
        for folder in sorted(+lines, key=lambda folder: (folder == SERVERS, folder))]


def main(names):
    tests = choose(names, tier.process_tests() + tier.c_tests())
    counts.gcov()  # With an unsuitable compiler, this exits before the long build.
    print(f"Building for gcov, and running {len(tests)} of the first tier's tests.", flush=True)
    counts.BUILD.make(tests + tier.process_tests())  # The lines of a program that does not run count too.
    failed = record(tests)
    counts.add_up(tests)
    print(*table(write_report("larder: " + (" ".join(names) or "the first tier"))), sep="\n")
    print(f"The report is {REPORT.relative_to(tier.ROOT)}/index.html.")
    if failed:
        sys.exit(f"These figures may be too low, because tests failed: {', '.join(failed)}")


if __name__ == "__main__":
    tier.run_command(main)
