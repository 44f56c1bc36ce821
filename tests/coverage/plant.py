"""Plants one bug at a time in a copy of the source, and reports whether the first tier catches it.

Each bug is a patch to one file of the product, as 'git diff' prints it. Only the tests that cover the changed
lines run, according to the last 'make coverage'. A test catches a bug if it fails with the bug twice, and
passes without it.

To take a new sample:

1. Ask a reader who has not seen the tests for 20 realistic bugs. The reader saves each bug with
   'git diff > ~/bugs/NAME.patch', and then undoes it.
2. Run 'make coverage'. If you edit a file afterwards, a bug in that file takes longer to judge.
3. Run this script with ~/bugs/*.patch.
4. Add a test for each kind of bug that was missed, and plant those bugs again.
"""
import argparse
import contextlib
import difflib
import functools
import pathlib
import re
import subprocess
import sys
import tempfile

import counts
import tier

COPY = tier.Build(tier.ROOT / "build/bugs", "release")


class BadPatch(Exception):
    pass


def changed_lines(old, new):
    """Returns the numbers of the old lines that differ. An insertion counts for both of its neighbours."""
    changes = difflib.SequenceMatcher(None, old.splitlines(), new.splitlines(), autojunk=False).get_opcodes()
    return [line for kind, begin, end, *_ in changes if kind != "equal"
            for line in range(begin + 1, end + 1) or (begin, begin + 1)]


class Bug:
    def __init__(self, patch, tree):
        if not patch.is_file():
            raise BadPatch("it is not a file. Name the patches, as in DIR/*.patch")
        sources = re.findall(r"(?m)^\+\+\+ (?:\w/)?(\S+)", patch.read_text(errors="replace"))
        if not sources:
            raise BadPatch("it contains no change. Create it with 'git diff' before you undo the change")
        if len(sources) != 1 or not re.fullmatch(r"(common|master|volume|tools)(/\w+)+\.[ch]", sources[0]):
            raise BadPatch("it must change exactly one C file of the product")
        self.name, self.source = patch.name, sources[0]
        self.old = (tree / self.source).read_text()
        with tempfile.TemporaryDirectory() as folder:
            def applies(*options):
                return not subprocess.run(["patch", "--force", "--fuzz=0", *options, "--output", "new",
                                           tree / self.source, patch.resolve()],
                                          cwd=folder, capture_output=True).returncode
            if not applies():
                if applies("--reverse"):
                    raise BadPatch(f"{self.source} has that change already. Undo it there")
                raise BadPatch(f"it does not apply to {self.source}. Create it again with 'git diff'")
            self.new = pathlib.Path(folder, "new").read_text()
        self.lines = changed_lines(self.old, self.new)

    @contextlib.contextmanager
    def planted(self, tree):
        try:
            (tree / self.source).write_text(self.new)
            yield
        finally:
            (tree / self.source).write_text(self.old)


def copy_tree():
    """Copies the object files too, so that only the files with a bug are compiled again."""
    tier.Build(tier.ROOT, "release").make(tier.process_tests() + tier.c_tests())
    subprocess.run(["rsync", "--archive", "--delete", "--exclude=/.git", "--include=/build/release",
                    "--exclude=/build/*", f"{tier.ROOT}/", COPY.tree], check=True)


def first_failure(tests):
    """Builds and runs tests in the copy. Returns the first test that fails, or None."""
    COPY.make(tests)
    with contextlib.closing(COPY.run(tests)) as results:
        return next((test for test, passed, _ in results if not passed), None)


@functools.cache
def passes_without_bug(test):
    return not first_failure([test])


def batches(bug):
    """Yields the tests in groups. The C tests come first, a few at a time, because each needs a link."""
    c_tests = counts.covering(tier.c_tests(), bug.source, bug.lines)
    size = tier.CORES
    while c_tests:
        yield c_tests[:size]
        c_tests, size = c_tests[size:], 2 * size
    if process_tests := counts.covering(tier.process_tests(), bug.source, bug.lines):
        print(f"{bug.name}: trying {len(process_tests)} of the tests with real processes", flush=True)
        yield process_tests


def hunt(bug):
    """Returns whether a test catches the bug, and the details."""
    tried = 0
    for tests in batches(bug):
        tried += len(tests)
        while tests:
            with bug.planted(COPY.tree):
                test = first_failure(tests)
                if not test:
                    break
                fails_again = first_failure([test])
            if fails_again and passes_without_bug(test):
                return True, f"by {test}"
            print(f"{test} does not count, because it fails without the bug, or only sometimes.")
            tests.remove(test)
    with bug.planted(COPY.tree):
        COPY.make(tier.process_tests())  # A bug must compile, even if no test covers it.
    return False, f"(tests that may cover it: {tried})"


def read_bugs(patches):
    """Ends the program if any patch is unusable, so that no figure is based on a part of a sample."""
    bugs = []
    for patch in patches:
        try:
            bugs.append(Bug(patch, tier.ROOT))
        except (BadPatch, OSError) as error:
            sys.exit(f"{patch} cannot be planted: {error}.")
    return bugs


def main(arguments):
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("patches", nargs="+", metavar="PATCH", type=pathlib.Path)
    bugs = read_bugs(parser.parse_args(arguments).patches)
    if not counts.FOLDER.exists():
        sys.exit("No bug was planted, because the tests' coverage is unknown. Run 'make coverage' first.")
    print("Building the programs and the tests.", flush=True)
    counts.BUILD.make(tier.process_tests())  # gcov then rejects the counters of the files that have changed.
    copy_tree()
    caught = 0
    for bug in bugs:
        is_caught, details = hunt(bug)
        caught += is_caught
        print(f"{bug.name}: {bug.source}:{bug.lines[0]} is {'caught' if is_caught else 'MISSED'} {details}",
              flush=True)
    print(f"The first tier caught {caught} of {len(bugs)} bugs.")


if __name__ == "__main__":
    tier.run_command(main)
