"""Reads and updates tests/costs.txt, which says what each file of tests with real processes costs.

Usage: RUNNER | python3 tests/cluster/support/costs.py
This saves the times that a runner prints for the tests that pass, and passes its output on. Run the tests
as root, because a file seems cheaper if some of its tests are skipped.
"""
import collections
import pathlib
import re
import sys

TESTS = pathlib.Path(__file__).resolve().parents[2]
HEADING = """\
# The seconds of CPU time that each test takes without sanitizers, and the seconds from its start to its end.
# tests/cluster/support/costs.py writes this file. Only the ratios matter, and they may be rough.
"""
Cost = collections.namedtuple("Cost", "cpu elapsed")


def lines_of(path):
    """Returns the lines of a list of tests, without comments. A list that does not exist is empty."""
    lines = path.read_text().splitlines() if path.exists() else []
    return list(filter(None, (line.partition("#")[0].strip() for line in lines)))


def read(top=TESTS):
    """Returns the costs by names such as "cluster/test_ls"."""
    rows = map(str.split, lines_of(top / "costs.txt"))
    return {name: Cost(int(cpu), int(elapsed)) for name, cpu, elapsed in rows}


def longest_first(folder, names):
    """Sorts a folder's tests by their duration. A part of a file that has no entry counts like the file."""
    folder = pathlib.Path(folder)
    costs = read(folder.parent)

    def elapsed(name):
        name = f"{folder.name}/{name}"
        return (costs.get(name) or costs.get(name.split(".")[0]) or Cost(0, 0)).elapsed
    return sorted(names, key=lambda name: (-elapsed(name), name))


def save(output, top=TESTS):
    """Adds the times in a runner's output to the file. Returns False if it has none."""
    suite = re.search(r"(?m)^(\w+): \d+ passed, \d+ failed", output)
    times = re.findall(r"(?m)^ok   (\S+): [1-9]\d* passed, .* \((\d+) s, (\d+) s of a processor\)$", output)
    if not suite or not times:
        return False
    costs = read(top) | {f"{suite[1]}/{name}": Cost(max(1, int(cpu)), int(elapsed))
                         for name, elapsed, cpu in times}
    (top / "costs.txt").write_text(
        HEADING + "".join(f"{name} {cost.cpu} {cost.elapsed}\n" for name, cost in sorted(costs.items())))
    return True


if __name__ == "__main__":
    text = sys.stdin.read()
    print(text, end="")
    if not save(text):
        sys.exit("costs.py: no cost was saved, because the input is not a runner's output with a test that "
                 "passed. Pipe the output of 'make cluster TESTS=NAME' into it.")
    if failed := re.findall(r"(?m)^FAIL (\S+):", text):
        sys.exit(f"costs.py: no cost was saved for these tests, because they failed: {', '.join(failed)}")
