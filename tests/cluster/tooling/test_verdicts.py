"""The runners count skipped tests, CI refuses unexpected skips, and the first tier's lists are checked."""
import os
import pathlib
import subprocess
import sys
import tempfile
import unittest

import first_tier
from harness import HERE, ROOT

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


def run(*argv, **env):
    done = subprocess.run(argv, env={"PATH": os.environ["PATH"], **env}, capture_output=True, text=True)
    return done.returncode, done.stdout + done.stderr


class Verdicts(unittest.TestCase):
    def setUp(self):
        self.suite = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()), "sample")
        (self.suite / "feature").mkdir(parents=True)
        (self.suite / "feature/test_sample.py").write_text(SAMPLE)

    def test_skips_are_counted_and_explained(self):
        (self.suite / "main.py").write_text(RUNNER)
        status, said = run(sys.executable, "-B", self.suite / "main.py")
        self.assertEqual((status, said.splitlines()[-1]), (0, "sample: 1 passed, 0 failed, 3 skipped"))
        self.assertIn("skipped 2 in test_sample: needs a tape: none is loaded\n", said)

    def test_only_an_unexpected_skip_fails_and_only_in_ci(self):
        command = ROOT + "/tools/internal/list-skips.sh", self.suite / "skips"
        command[1].write_text("1 in a: runs in `make soak`\n2 in b: needs root\n3 in c: needs root\n")
        listed = "These tests were skipped:\n  1 in a: runs in `make soak`\n  5 in b, c: needs root\n"
        self.assertEqual(run(*command), (0, listed))
        self.assertEqual(run(*command, CI="true", EXPECTED_SKIPS="needs root"), (0, listed))
        status, said = run(*command, CI="true", EXPECTED_SKIPS="in b:")
        self.assertEqual((status, said.splitlines()[4:]), (1, ["  3 in c: needs root"]))

    def test_every_folder_needs_a_test_in_the_first_tier(self):
        (self.suite / "quick.txt").write_text("test_sample.Runs.test_passes\n")
        self.assertEqual(list(first_tier.problems(self.suite)), [])
        (self.suite / "quick.txt").write_text("test_sample.Runs.test_renamed\n")
        missing, uncovered = first_tier.problems(self.suite)
        self.assertIn("test_renamed, which does not exist", missing)
        self.assertIn("feature has no test in the first tier", uncovered)

    def test_requirements_are_checked_without_dpkg(self):
        programs = {path.name: path for folder in reversed(os.get_exec_path()) if "ccache" not in folder
                    for path in pathlib.Path(folder).glob("*")}
        (self.suite / "bin").mkdir()
        for name in programs.keys() - {"dpkg-query"}:
            (self.suite / "bin" / name).symlink_to(programs[name])
        command, env = (ROOT + "/tools/deps.sh", "build"), dict(os.environ, PATH=self.suite / "bin")
        status, said = run(*command, **env)
        self.assertEqual(status, 0, said)
        status, said = run(*command, **dict(env, PKG_CONFIG_PATH="", PKG_CONFIG_LIBDIR=self.suite))
        self.assertEqual(status, 1)
        self.assertRegex(said, "are missing: libevent_core .* jansson")
