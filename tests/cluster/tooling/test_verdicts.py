"""The runners count skipped tests, CI refuses unexpected skips, and the tiers choose the right tests.

The first tier is the quick tests that `make check` runs. The second tier is what CI runs in addition.
"""
import json
import os
import pathlib
import re
import sys
import tempfile
import unittest

import check_lists
import inventory
from command_runner import run_command
from harness import HERE, ROOT

# The main program of a sample suite, and three test files for it.
RUNNER = f"import sys; sys.path.insert(0, {HERE!r}); import run; sys.exit(run.main(__file__, ()))"
SAMPLE = """import unittest
class Runs(unittest.TestCase):
    def test_passes(self): pass
    def test_elsewhere(self): self.skipTest("runs in `make soak`")
class Lacks(unittest.TestCase):
    @classmethod
    def setUpClass(cls): raise unittest.SkipTest("needs a tape: none is loaded")
    def test_one(self): pass
    def test_two(self): pass
"""
CARELESS = """import subprocess, unittest
class Careless(unittest.TestCase):
    def test_exit_status(self): subprocess.call("exit 66", shell=True)
    def test_output(self): subprocess.run("echo a.c:1: runtime' 'error: x", shell=True, capture_output=True)
    def test_ordinary_failure(self): subprocess.call("exit 1", shell=True)
"""
SETTINGS = """import os, sys, unittest
class Settings(unittest.TestCase):
    def test_bytecode_is_cached(self): assert not sys.dont_write_bytecode
    def test_umask(self): assert os.umask(0) == 0o022
    def test_variables(self): assert [name for name in os.environ if "LARDER" in name] == ["LARDER_BIN"]
"""


def run_isolated(*argv, variables=None, **options):
    """Runs a command whose environment has only PATH and `variables`."""
    return run_command(*argv, env={"PATH": os.environ["PATH"]}, variables=variables, **options)


def passed_files(report):
    return re.findall(r"(?m)^ok   (\S+):", report)


def last_line(text):
    return text.splitlines()[-1]


class Verdicts(unittest.TestCase):
    """Each test has the directory self.suite, with a runner and SAMPLE as feature/test_sample.py."""

    def setUp(self):
        self.suite = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()), "sample")
        (self.suite / "feature").mkdir(parents=True)
        (self.suite / "feature/test_sample.py").write_text(SAMPLE)
        (self.suite / "main.py").write_text(RUNNER)

    def run_suite(self, *args, **options):
        return run_isolated(sys.executable, "-B", self.suite / "main.py", *args, **options)

    def test_skips_are_counted_and_explained(self):
        report = self.run_suite().stdout

        self.assertEqual(last_line(report), "sample: 1 passed, 0 failed, 3 skipped")
        self.assertIn("skipped 2 in test_sample: needs a tape: none is loaded\n", report)

    def test_a_sanitizer_fails_a_test_that_ignores_its_command(self):
        """Two of the CARELESS tests fail: one command has a sanitizer's exit status 66, and one prints a
        sanitizer's report."""
        (self.suite / "feature/test_sample.py").write_text(CARELESS)

        # The output goes to a file, because the report in it would fail this test too.
        with open(self.suite / "log", "w") as log:
            self.run_suite(stdout=log, exit_status=1)

        self.assertEqual(last_line((self.suite / "log").read_text()), "sample: 1 passed, 2 failed")

    def test_the_settings_of_the_user_do_not_reach_a_test(self):
        (self.suite / "feature/test_sample.py").write_text(SETTINGS)

        finished = run_isolated("sh", "-c", 'umask 027 && "$0" -B "$1"', sys.executable,
                                self.suite / "main.py",
                                variables={"LARDER_ACCESS_KEY": "gallery", "LARDER_BIN": "bin",
                                           "PYTHONDONTWRITEBYTECODE": "1"})

        self.assertEqual(last_line(finished.stdout), "sample: 3 passed, 0 failed")

    def test_make_runs_the_first_tier_under_each_usual_name(self):
        for target in "check", "test", "tests":
            self.assertIn("tools/test.sh", run_isolated("make", "-n", "-C", ROOT, target).stdout)

    def list_skips(self, **options):
        skips = self.suite / "skips"
        skips.write_text("1 in a: runs in `make soak`\n2 in b: needs root\n3 in c: needs root\n")
        return run_isolated(ROOT + "/tools/internal/list-skips.sh", skips, **options)

    def test_skips_are_only_listed_outside_ci_or_if_they_are_expected(self):
        listed = "These tests were skipped:\n  1 in a: runs in `make soak`\n  5 in b, c: needs root\n"
        cases = {"outside CI": {}, "expected in CI": {"CI": "true", "EXPECTED_SKIPS": "needs root"}}

        for name, variables in cases.items():
            with self.subTest(name):
                finished = self.list_skips(variables=variables)
                self.assertEqual(finished.stdout, listed)
                self.assertEqual(finished.stderr, "")

    def test_an_unexpected_skip_fails_in_ci(self):
        """A skip is expected if it begins with "runs in", or matches EXPECTED_SKIPS."""
        refusal = self.list_skips(variables={"CI": "true", "EXPECTED_SKIPS": "in b:"}, exit_status=1)

        _heading, _soak_skips, _root_skips, _verdict, *unexpected = refusal.stdout.splitlines()
        self.assertEqual(unexpected, ["  3 in c: needs root"])

    def test_every_folder_needs_a_test_in_the_first_tier(self):
        # quick.txt lists the tests of the first tier.
        (self.suite / "quick.txt").write_text("test_sample.Runs.test_passes\n")
        self.assertEqual(list(check_lists.sample_problems(self.suite)), [])

        (self.suite / "quick.txt").write_text("test_sample.Runs.test_renamed\n")
        missing, uncovered = check_lists.sample_problems(self.suite)
        self.assertIn("test_renamed, which does not exist", missing)
        self.assertIn("feature has no test in the first tier", uncovered)

    def test_the_parts_run_every_file_once(self):
        for name in "abcd":
            (self.suite / f"test_{name}.py").write_text(SAMPLE)

        first = passed_files(self.run_suite("--part", "1/2").stdout)
        second = passed_files(self.run_suite("--part", "2/2").stdout)

        self.assertEqual(len(first), 3)
        self.assertEqual(len(second), 2)
        self.assertCountEqual(first + second, ["test_a", "test_b", "test_c", "test_d", "test_sample"])

    def test_a_part_beyond_the_last_is_refused(self):
        self.run_suite("--part", "3/2", exit_status=2)

    def test_the_workflow_runs_every_step(self):
        usage = " ".join(run_isolated(ROOT + "/tools/test.sh", "--help").stdout.split())
        steps = re.findall(r"(?:first tier|full suite)'s steps are: (.*?) (?:The |\S+ has )", usage)
        workflow = pathlib.Path(ROOT, ".github/workflows/test.yml").read_text()
        # The workflow has its default jobs as a quoted JSON list after `||`.
        jobs = json.loads(re.search(r"(?s)\|\| '(\[.*?\])'", workflow)[1])

        # The workflow's jobs name exactly the steps in the script's help.
        steps_in_workflow = set()
        for job in jobs:
            names, _, _part = job.partition(" --part")
            steps_in_workflow.update(names.split())
        self.assertEqual(steps_in_workflow, set(" ".join(steps).split()))

        # No part of the cluster suite is left out.
        parts = [job for job in jobs if "cluster" in job.split()]
        self.assertEqual(parts, [f"cluster --part {n + 1}/{len(parts)}" for n in range(len(parts))])

    def test_requirements_are_checked_without_dpkg(self):
        # This directory has every program on the PATH, except dpkg-query.
        programs = {path.name: path for folder in reversed(os.get_exec_path()) if "ccache" not in folder
                    for path in pathlib.Path(folder).glob("*")}
        (self.suite / "bin").mkdir()
        for name in programs.keys() - {"dpkg-query"}:
            (self.suite / "bin" / name).symlink_to(programs[name])

        command = ROOT + "/tools/deps.sh", "build"
        without_dpkg = {"PATH": self.suite / "bin"}
        run_command(*command, variables=without_dpkg)

        without_libraries = {**without_dpkg, "PKG_CONFIG_PATH": "", "PKG_CONFIG_LIBDIR": self.suite}
        refusal = run_command(*command, variables=without_libraries, exit_status=1)
        self.assertRegex(refusal.stderr, "are missing: libevent_core .* jansson")


class SharedLists(unittest.TestCase):
    """ci.txt lists the tests of the second tier, and slow.txt the files to start first. Both serve all
    suites, so a line begins with its suite. quick.txt and sanitized.txt belong to one suite."""

    def setUp(self):
        self.top = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.suite = self.top / "cluster"
        self.suite.mkdir()
        for name in "abcd":
            (self.suite / f"test_{name}.py").write_text(SAMPLE)
        (self.suite / "main.py").write_text(RUNNER)

    def started(self, *names):
        """Runs the tests one at a time, and returns their names in that order."""
        finished = run_isolated(sys.executable, "-B", self.suite / "main.py", *names,
                                variables={"CLUSTER_JOBS": "1"})
        return passed_files(finished.stdout)

    def test_ci_runs_each_listed_test_once(self):
        (self.top / "ci.txt").write_text(
            "# A comment\ncluster/test_a.Runs # A comment\ncluster/test_b\nfaults/test_c\ncluster/test_b\n")
        self.assertEqual(self.started("ci"), ["test_a.Runs", "test_b"])

    def test_ci_does_not_repeat_what_another_list_covers(self):
        (self.suite / "quick.txt").write_text("test_a\ntest_b.Runs\n")
        (self.suite / "sanitized.txt").write_text("test_c\n")
        (self.top / "ci.txt").write_text("cluster/test_a.Runs\ncluster/test_b\ncluster/test_c\n")
        self.assertEqual(inventory.second_tier(self.suite), ["test_b"])

    def test_ci_leaves_out_the_part_of_a_file_that_the_first_tier_runs(self):
        (self.suite / "quick.txt").write_text("test_a.Lacks\ntest_a.Runs.test_elsewhere\n")
        (self.top / "ci.txt").write_text("cluster/test_a\n")

        report = run_isolated(sys.executable, "-B", self.suite / "main.py", "ci").stdout

        self.assertEqual(last_line(report), "cluster: 1 passed, 0 failed")

    def test_the_slow_files_start_first(self):
        (self.top / "slow.txt").write_text("faults/test_b\ncluster/test_d\ncluster/test_c\n")
        self.assertEqual(self.started("test_b", "test_a", "test_c.Runs", "test_d"),
                         ["test_d", "test_c.Runs", "test_a", "test_b"])

    def test_every_name_must_exist(self):
        path = self.top / "ci.txt"
        path.write_text("cluster/test_a.Runs\ncluster/test_b\n")
        self.assertEqual(list(check_lists.shared_list_problems(path)), [])

        path.write_text("cluster/test_a.Renamed\ncluster/test_b\ntest_c\n")
        renamed, without_suite = check_lists.shared_list_problems(path)
        self.assertIn("test_a.Renamed, which does not exist", renamed)
        self.assertIn("test_c, which does not exist", without_suite)


class CitedNames(unittest.TestCase):
    """`make lists` also checks the tests that the planted faults and tools/test.sh name."""

    def setUp(self):
        self.repository = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        (self.repository / "tools").mkdir()
        (self.repository / "tests/faults").mkdir(parents=True)
        (self.repository / "tests/faults/test_sample.py").write_text(SAMPLE)

    def problems(self, *, watcher="test_passes", in_script="test_sample.Runs"):
        """Returns the problems if a planted fault names the method `watcher`, and test.sh `in_script`."""
        planted = f'WATCHERS = {{"skip-md5": [("test_sample.Runs",\n "{watcher}")]}}\n'
        (self.repository / "tests/faults/test_planted.py").write_text(planted)
        (self.repository / "tools/test.sh").write_text(f"suite counted faults release faults {in_script}\n")
        return list(check_lists.cited_name_problems(self.repository / "tests"))

    def test_names_that_exist_are_accepted(self):
        self.assertEqual(self.problems(), [])

    def test_a_renamed_watcher_is_reported(self):
        [problem] = self.problems(watcher="test_renamed")
        self.assertIn("test_planted.py names test_sample.Runs.test_renamed, which does not exist", problem)

    def test_a_renamed_class_in_the_script_is_reported(self):
        [problem] = self.problems(in_script="test_sample.Renamed")
        self.assertIn("test.sh names test_sample.Renamed, which does not exist", problem)
