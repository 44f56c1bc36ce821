"""Lists the first tier's tests and runs them singly.

A C test has the name of its source file, such as flow/master/master_put. A test with real processes has the
name of its suite and its line in quick.txt, such as cluster/test_ls. The model is left out.
"""
import os
import pathlib
import signal
import subprocess
import sys
import tempfile
import time

ROOT = pathlib.Path(__file__).resolve().parents[2]
CORES = len(os.sched_getaffinity(0))
sys.path.append(str(ROOT / "tests/support"))
import inventory  # noqa: E402


def c_tests():
    return sorted(str(path.relative_to(inventory.TESTS).with_suffix(""))
                  for folder in ("unit", "flow") for path in (inventory.TESTS / folder).rglob("*.c"))


def process_tests():
    return [f"{folder.name}/{name}"
            for folder in (inventory.TESTS / suite for suite in inventory.SUITES)
            for name in inventory.longest_first(folder, inventory.lines_of(folder / "quick.txt"))]


def is_c_test(test):
    return test.startswith(("unit/", "flow/"))


def source_of(test):
    if is_c_test(test):
        return inventory.TESTS / f"{test}.c"
    suite, _, name = test.partition("/")
    return inventory.files_in(inventory.TESTS / suite)[name.split(".")[0]]


class BuildError(Exception):
    pass


class Build:
    """The programs in build/MODE of a source tree."""

    def __init__(self, tree, mode):
        self.tree, self.mode = tree, mode
        self.out = tree / "build" / mode

    def make(self, tests):
        """Builds the programs that these tests run."""
        targets = {f"build/{self.mode}/tests/{test}" if is_c_test(test) else "programs" for test in tests}
        coverage = "1" if self.mode == "coverage" else ""
        done = subprocess.run(["make", f"-j{CORES}", "WERROR=0", f"COVERAGE={coverage}", *sorted(targets)],
                              cwd=self.tree, env=dict(os.environ, MAKEFLAGS=""), capture_output=True)
        if done.returncode:
            raise BuildError(done.stderr.decode(errors="replace"))

    def _start(self, test, log, variables):
        suite, _, name = test.partition("/")
        env = dict(os.environ, **variables, TEST_STEP="coverage", CK_TIMEOUT_MULTIPLIER="10",
                   LARDER_BIN=(self.tree if self.mode == "release" else self.out) / "bin",
                   CLUSTER_MKVDB=self.out / "tests/cluster/mkvdb",
                   FAULTS_LOADER=self.out / "tests/cluster/loader")
        if is_c_test(test):
            argv = ["timeout", "--kill-after=10", "1800", "nice", "-n", "5", self.out / "tests" / test]
        else:
            argv = [sys.executable, "-B", f"tests/{suite}/run.py", name]
        return subprocess.Popen(argv, cwd=self.tree, env=env, stdin=subprocess.DEVNULL,
                                stdout=log, stderr=log)

    def run(self, tests, variables=lambda test: {}):
        """Runs several tests at a time, and yields (test, whether it passed, its output) as each one ends.
        Closing the generator stops the other tests."""
        waiting, running = list(tests), {}
        try:
            while waiting or running:
                while waiting and len(running) < 5 * CORES:
                    test, log = waiting.pop(0), tempfile.TemporaryFile("w+", errors="replace")
                    running[self._start(test, log, variables(test))] = test, log
                time.sleep(0.05)
                for child in [child for child in running if child.poll() is not None]:
                    test, log = running.pop(child)
                    with log:
                        log.seek(0)
                        yield test, child.returncode == 0, log.read()
        finally:
            for child in running:
                child.terminate()
            for child, (_, log) in running.items():
                child.wait()
                log.close()


def run_command(main):
    """Calls main() with the arguments. An interruption or a failed build ends it without a traceback."""
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        main(sys.argv[1:])
    except BuildError as error:
        sys.exit(f"{error}No further test can run, because the build failed.")
    except KeyboardInterrupt:
        sys.exit(130)
