"""Keeps gcov's counters separately for each test, and finds the tests that run a line."""
import functools
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile

import tier

BUILD = tier.Build(tier.ROOT, "coverage")
FOLDER = tier.ROOT / "build/coverage-counts"


def begin(test):
    """Discards a test's counters, and returns the variables with which its programs write new ones."""
    shutil.rmtree(FOLDER / test, ignore_errors=True)
    (FOLDER / test).mkdir(parents=True)
    # A program that runs as another user cannot write them, and must not say so in its output.
    return {"GCOV_PREFIX": FOLDER / test, "GCOV_PREFIX_STRIP": str(len(BUILD.out.parts) - 1),
            "GCOV_ERROR_FILE": os.devnull}


def _has_counters(test):
    """A test has none if it is new, or if its programs lack those variables or cannot write there."""
    return any((FOLDER / test).rglob("*.gcda"))


def mark_complete(test):
    (FOLDER / test / "complete").touch()


def _is_current(test):
    """Returns whether the counters are from a run that passed, and the test has not changed since."""
    mark = FOLDER / test / "complete"
    return (mark.exists() and mark.stat().st_mtime >= tier.source_of(test).stat().st_mtime
            and _has_counters(test))


@functools.cache
def gcov():
    """Returns the gcov that belongs to the compiler, such as gcov-16 for gcc-16. Exits if there is none."""
    found = subprocess.run([tier.ROOT / "tools/internal/find-compiler.sh"], stdout=subprocess.PIPE, text=True)
    if found.returncode:
        sys.exit(1)

    compiler = found.stdout.split()
    if b"clang" in subprocess.check_output([*compiler, "--version"]):
        sys.exit("Cannot measure the coverage with clang, because that needs GCC's gcov and gcov-tool. "
                 "Install GCC 16, and name it in CC.")

    *_wrappers, program = (word for word in compiler if not word.startswith("-"))
    return pathlib.Path(shutil.which(re.sub(r"\bg?cc\b(?!.*/)", "gcov", program))).resolve()


def _gcov_tool():
    """Returns the gcov-tool that belongs to gcov. PATH may have another GCC's, which rejects the counters."""
    return gcov().with_name(gcov().name.replace("gcov", "gcov-tool"))


def add_up(tests):
    """Puts the sum of these tests' counters beside the object files, where gcovr reads it."""
    for path in list(BUILD.out.rglob("*.gcda")):
        path.unlink()
    folders = [FOLDER / test for test in tests if _has_counters(test)]
    with tempfile.TemporaryDirectory() as total:
        for folder in folders[:1]:
            shutil.copytree(folder, total, dirs_exist_ok=True)
        for folder in folders[1:]:
            subprocess.run([_gcov_tool(), "merge", "--output", total, total, folder], check=True)
        shutil.copytree(total, BUILD.out, dirs_exist_ok=True, copy_function=shutil.copyfile)


def _runs_by_line(test, source):
    """Returns how often a test ran each line of code in a C file, or None if its counters cannot tell."""
    counters = (FOLDER / test / source).with_suffix(".gcda")
    if not _is_current(test):
        return None
    if not counters.exists():
        return {}
    notes = counters.with_suffix(".gcno")
    if not notes.is_symlink():
        notes.symlink_to((BUILD.out / source).with_suffix(".gcno"))
    done = subprocess.run([gcov(), "--json-format", "--stdout", counters], capture_output=True)
    if done.stderr:  # The file has been compiled again since the test ran.
        return None
    return {line["line_number"]: line["count"] for file in json.loads(done.stdout)["files"]
            if file["file"] == source for line in file["lines"]}


def reaches(runs, lines):
    """Returns whether a test with these runs depends on one of the lines. gcov counts no runs for a line
    such as a constant or a table's row, so any test that runs the file may depend on it."""
    return any(runs.values()) and any(runs.get(line, 1) for line in lines)


def covering(tests, source, lines):
    """Returns the tests that may depend on these lines. Those that run the most of the file come first.
    All tests may depend on a header, and a test without valid counters may depend on anything."""
    weights = {}
    for test in tests:
        runs = _runs_by_line(test, source) if source.endswith(".c") else None
        if runs is None or reaches(runs, lines):
            weights[test] = sum(map(bool, (runs or {}).values()))
    return sorted(weights, key=weights.get, reverse=True)
