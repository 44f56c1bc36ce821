"""Runs one file's tests in this process, and records what passed, failed and was skipped.

tools/test.sh reads what children.tell() and conclude() print. A skip whose reason begins with "runs in" is
deliberate. Any other reason names something that the machine lacks, which is a failure in CI.
"""
import collections
import json
import re
import sys
import unittest

import children
import selection
import surroundings


def no_counts():
    return {"passed": 0, "failed": 0, "skipped": 0, "names": []}


class Result(children.TimedResult):
    passed = 0

    def startTestRun(self):
        self.current = None
        self.reports = []  # Each is a pair of the latest test that has begun, and a sanitizer's report.
        surroundings.watch_commands(lambda text: self.reports.append((self.current, text)))

    def startTest(self, test):
        self.current = test
        super().startTest(test)

    def stopTestRun(self):
        """A report from before the first test counts against the last test."""
        self.failures += [(test or self.current, text) for test, text in self.reports if self.current]

    def addSuccess(self, test):
        self.passed += all(test is not reported for reported, _ in self.reports)
        super().addSuccess(test)


def _name_of(test):
    """A subtest has a test_case. setUpClass() is reported as "setUpClass (FILE.CLASS)"."""
    return re.sub(r"^\w+ \((.*)\)$", r"\1", getattr(test, "test_case", test).id())


def run(name, suite, result_path, **options):
    """Writes the counts for children.run_apart(), and returns the names of the tests that failed."""
    tests = [test.id() for test in selection.each(suite)]
    result = unittest.TextTestRunner(sys.stdout, verbosity=2, resultclass=Result, **options).run(suite)
    problems = [test for test, _ in result.failures + result.errors] + result.unexpectedSuccesses
    failed = sorted(set(map(_name_of, problems)))
    skips = collections.Counter()
    for skipped, why in {(_name_of(test), " ".join(why.split())) for test, why in result.skipped}:
        skips[why] += max(1, sum(selection.is_among(test, [skipped]) for test in tests))
    with open(result_path, "w") as file:
        json.dump({"passed": result.passed, "failed": len(failed), "skipped": skips.total(), "skips": skips,
                   "names": selection.names_to_repeat(name, failed),
                   "processor": children.processor_seconds()}, file)
    return failed


def conclude(suite, total):
    """Prints a runner's last line, and returns its exit status."""
    skipped = f", {total['skipped']} skipped" if total["skipped"] else ""
    print(f"{suite}: {total['passed']} passed, {total['failed']} failed{skipped}")
    return 1 if total["failed"] or not total["passed"] + total["skipped"] else 0
