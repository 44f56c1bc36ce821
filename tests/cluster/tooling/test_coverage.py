"""`make coverage` and plant.py measure a tiny product, for which the right figures are known.

plant.py applies one bug at a time as a patch, runs the tests that cover the changed line, and reports whether
one of them fails.
"""
import collections
import difflib
import os
import pathlib
import shutil
import sys
import tempfile
import unittest

from command_runner import FAILURE, run_command
from compiler import compiler
from harness import ROOT

CACHE = pathlib.Path(os.environ.get("XDG_CACHE_HOME") or pathlib.Path.home() / ".cache")
RULES = """enum { LIMIT = 3 };
int fits(int n) { return n <= LIMIT; }
int twice(int n) { return n * 2; }
int unused(int n) { return n + 1; }
"""
Bug = collections.namedtuple("Bug", "old new")  # It replaces the text `old` in RULES.
EMPTY = "int main(void) { return 0; }\n"
# The tiny product. Its unit test calls fits(), its only cluster test calls twice(), and none calls unused().
FILES = {
    "common/rules.c": RULES,
    "master/main.c": "int twice(int);\nint main(void) { return twice(2) != 4; }\n",
    "volume/main.c": EMPTY, "tools/larder/main.c": EMPTY,
    "tests/cluster/mkvdb.c": EMPTY, "tests/cluster/loader.c": EMPTY,
    "tests/unit/common_rules.c": "int fits(int);\nint main(void) { return !fits(3) || fits(4); }\n",
    "tests/cluster/quick.txt": "test_master\n", "tests/cluster/test_master.py": "",
    "tests/cluster/run.py": "import os\nos.execl(os.environ['LARDER_BIN'] + '/larder-master', 'master')\n",
}


@unittest.skipUnless((CACHE / "larder-tests/gcovr/installed").exists(),
                     "needs gcovr (tools/deps.sh coverage)")
class Coverage(unittest.TestCase):
    def setUp(self):
        if "clang" in run_command(*compiler(), "--version").stdout:
            self.skipTest("needs GCC")

        self.tree = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        for name, text in FILES.items():
            (self.tree / name).parent.mkdir(parents=True, exist_ok=True)
            (self.tree / name).write_text(text)
        for name in "tests/coverage", "tools/internal":
            shutil.copytree(f"{ROOT}/{name}", self.tree / name)
        for name in ("Makefile", ".python-version", "tools/deps.sh", "tests/tests.mk",
                     "tests/support/inventory.py"):
            (self.tree / name).parent.mkdir(exist_ok=True)
            shutil.copy(f"{ROOT}/{name}", self.tree / name)

    def run_in_tree(self, *argv, **options):
        env = {"PATH": os.environ["PATH"], "HOME": self.tree, "CC": " ".join(compiler()),
               "XDG_CACHE_HOME": CACHE, "CCACHE_DISABLE": "1"}
        return run_command(*argv, cwd=self.tree, env=env, **options)

    def plant(self, exit_status=0, **bugs):
        """Runs plant.py with one patch per bug. Each keyword names a Bug and its patch file."""
        for name, (old, new) in bugs.items():
            patch = difflib.unified_diff(RULES.splitlines(True), RULES.replace(old, new).splitlines(True),
                                         "a/common/rules.c", "b/common/rules.c")
            (self.tree / name).write_text("".join(patch))
        return self.run_in_tree(sys.executable, "-B", "tests/coverage/plant.py", *bugs,
                                exit_status=exit_status)

    def test_the_report_has_the_known_figures_and_planted_bugs_are_judged(self):
        # plant.py needs the coverage data.
        refusal = self.plant(limit=Bug(old="3", new="4"), exit_status=FAILURE)
        self.assertIn("Run 'make coverage' first", refusal.stderr)

        # The report has the known figures: 2 of the 3 lines in rules.c run, and so does the master's main().
        report = self.run_in_tree("make", "coverage").stdout
        self.assertRegex(report, r"\ncommon +3 +2 +66.7%\n")
        self.assertRegex(report, r"\nmaster, volume and common +5 +3 +60.0%\n")
        self.assertIn("rules.c", (self.tree / "build/coverage-report/index.html").read_text())

        # Each planted bug is reported as caught or missed, and the source is restored afterwards.
        # `weak` is missed because 2 + 2 equals 2 * 2, and `unrun` because no test calls unused().
        planted = self.plant(limit=Bug(old="3", new="4"),
                             wiring=Bug(old="* 2", new="* 3"),
                             weak=Bug(old="* 2", new="+ 2"),
                             unrun=Bug(old="+ 1", new="- 1"))
        self.assertEqual(planted.stdout.splitlines(), [
            "Building the programs and the tests.",
            "limit: common/rules.c:1 is caught by unit/common_rules",
            "wiring: trying 1 of the tests with real processes",
            "wiring: common/rules.c:3 is caught by cluster/test_master",
            "weak: trying 1 of the tests with real processes",
            "weak: common/rules.c:3 is MISSED (tests that may cover it: 1)",
            "unrun: common/rules.c:4 is MISSED (tests that may cover it: 0)",
            "The first tier caught 2 of 4 bugs."])
        self.assertEqual((self.tree / "common/rules.c").read_text(), RULES)

    def test_an_empty_patch_is_refused(self):
        refusal = self.plant(empty=Bug(old="3", new="3"), exit_status=FAILURE)

        self.assertIn("contains no change", refusal.stderr)

    def test_a_patch_that_does_not_fit_the_source_is_explained(self):
        (self.tree / "common/rules.c").write_text(RULES.replace("3", "4"))

        refusal = self.plant(not_undone=Bug(old="3", new="4"), exit_status=FAILURE)
        self.assertIn("has that change already", refusal.stderr)

        refusal = self.plant(outdated=Bug(old="3", new="5"), exit_status=FAILURE)
        self.assertIn("does not apply", refusal.stderr)

    def test_a_broken_test_or_build_catches_nothing(self):
        # This unit test fails even without a bug, because fits(1) is true.
        (self.tree / "tests/unit/common_rules.c").write_text("int fits(int);\nint main() { return fits(1); }")
        coverage = self.run_in_tree("make", "coverage", exit_status=FAILURE)
        self.assertIn("tests failed: unit/common_rules", coverage.stderr)

        # Its failure does not count as catching a bug.
        planted = self.plant(boundary=Bug(old="<=", new="<"))
        self.assertIn("caught 0 of 1", planted.stdout)

        # Nor does a compiler error.
        refusal = self.plant(syntax=Bug(old="+ 1", new="+"), exit_status=FAILURE)
        self.assertIn("the build failed", refusal.stderr)
