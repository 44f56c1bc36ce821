"""`make coverage` and plant.py measure a tiny product, for which the right figures are known."""
import difflib
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
import unittest

from harness import ROOT

RULES = """enum { LIMIT = 3 };
int fits(int n) { return n <= LIMIT; }
int twice(int n) { return n * 2; }
int unused(int n) { return n + 1; }
"""
EMPTY = "int main(void) { return 0; }\n"
FILES = {
    "common/rules.c": RULES,
    "master/main.c": "int twice(int);\nint main(void) { return twice(2) != 4; }\n",
    "volume/main.c": EMPTY, "tools/larder/main.c": EMPTY,
    "tests/cluster/mkvdb.c": EMPTY, "tests/cluster/loader.c": EMPTY,
    "tests/unit/common_rules.c": "int fits(int);\nint main(void) { return !fits(3) || fits(4); }\n",
    "tests/cluster/quick.txt": "test_master\n", "tests/cluster/test_master.py": "",
    "tests/cluster/run.py": "import os\nos.execl(os.environ['LARDER_BIN'] + '/larder-master', 'master')\n",
}


@unittest.skipUnless(shutil.which("gcovr"), "needs gcovr (tools/deps.sh coverage)")
class Coverage(unittest.TestCase):
    def setUp(self):
        self.tree = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        for name, text in FILES.items():
            (self.tree / name).parent.mkdir(parents=True, exist_ok=True)
            (self.tree / name).write_text(text)
        for name in "tests/coverage", "tools/internal":
            shutil.copytree(f"{ROOT}/{name}", self.tree / name)
        for name in ("Makefile", "tools/deps.sh", "tests/tests.mk", "tests/support/inventory.py"):
            (self.tree / name).parent.mkdir(exist_ok=True)
            shutil.copy(f"{ROOT}/{name}", self.tree / name)

    def command(self, *argv, fails=False):
        done = subprocess.run(argv, cwd=self.tree, env={"PATH": os.environ["PATH"], "HOME": self.tree},
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        self.assertEqual(bool(done.returncode), fails, done.stdout)
        return done.stdout

    def plant(self, fails=False, **bugs):
        for name, (old, new) in bugs.items():
            (self.tree / name).write_text("".join(difflib.unified_diff(
                RULES.splitlines(True), RULES.replace(old, new).splitlines(True),
                "a/common/rules.c", "b/common/rules.c")))
        return self.command(sys.executable, "-B", "tests/coverage/plant.py", *bugs, fails=fails)

    def test_the_report_and_a_sample(self):
        self.assertIn("Run 'make coverage' first", self.plant(fails=True, limit=("3", "4")))

        # The report has the known figures.
        said = self.command("make", "coverage")
        self.assertRegex(said, r"\ncommon +3 +2 +66.7%\n")
        self.assertRegex(said, r"\nmaster, volume and common +5 +3 +60.0%\n")
        self.assertIn("rules.c", (self.tree / "build/coverage-report/index.html").read_text())

        # Each planted bug is reported as caught or missed, and the source is restored afterwards.
        said = self.plant(limit=("3", "4"), wiring=("* 2", "* 3"), weak=("* 2", "+ 2"), unrun=("+ 1", "- 1"))
        self.assertEqual(said.splitlines(), [
            "Building the programs and the tests.",
            "limit: common/rules.c:1 is caught by unit/common_rules",
            "wiring: trying 1 of the tests with real processes",
            "wiring: common/rules.c:3 is caught by cluster/test_master",
            "weak: trying 1 of the tests with real processes",
            "weak: common/rules.c:3 is MISSED (tests that may cover it: 1)",
            "unrun: common/rules.c:4 is MISSED (tests that may cover it: 0)",
            "The first tier caught 2 of 4 bugs."])
        self.assertEqual((self.tree / "common/rules.c").read_text(), RULES)

    def test_an_unusable_patch_is_explained(self):
        self.assertIn("contains no change", self.plant(fails=True, empty=("3", "3")))
        (self.tree / "common/rules.c").write_text(RULES.replace("3", "4"))
        self.assertIn("has that change already", self.plant(fails=True, not_undone=("3", "4")))
        self.assertIn("does not apply", self.plant(fails=True, outdated=("3", "5")))

    def test_a_broken_test_or_build_catches_nothing(self):
        (self.tree / "tests/unit/common_rules.c").write_text("int fits(int);\nint main() { return fits(1); }")
        self.assertIn("tests failed: unit/common_rules", self.command("make", "coverage", fails=True))
        self.assertIn("caught 0 of 1", self.plant(boundary=("<=", "<")))
        self.assertIn("the build failed", self.plant(fails=True, syntax=("+ 1", "+")))
