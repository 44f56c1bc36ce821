"""Checks that the lists name only tests that exist, and that the samples of cluster tests omit no folder."""
import re
import sys

import inventory


def unknown_names(suite, list_name):
    for name in inventory.lines_of(suite / list_name):
        if not inventory.exists(suite, name):
            yield f"{suite}/{list_name} lists {name}, which does not exist. Correct or remove that line."


def sample_problems(suite, list_name="quick.txt", tier="the first tier"):
    """Yields the problems of a list that must have a test from each folder of the suite."""
    yield from unknown_names(suite, list_name)

    files = inventory.files_in(suite)
    names = [name for name in inventory.lines_of(suite / list_name) if inventory.exists(suite, name)]
    covered = {files[name.split(".")[0]].parent for name in names}
    for folder in sorted({path.parent for path in files.values()} - covered):
        yield f"{folder} has no test in {tier}. Add a cheap one to {suite}/{list_name}."


def shared_list_problems(path):
    """Yields the problems of a list whose lines begin with a suite."""
    for name in inventory.lines_of(path):
        suite, _, test = name.partition("/")
        if suite not in inventory.SUITES or not inventory.exists(path.parent / suite, test):
            yield (f"{path} lists {name}, which does not exist. Correct or remove that line. "
                   "A name has no feature folder, as in cluster/test_ls.")


def cited_name_problems(top):
    """Yields the unknown tests that the planted faults or the full suite's steps name."""
    planted = top / "faults/test_planted.py"
    for owner, method in re.findall(r'\("(test_\w+\.\w+)",\s+"(test_\w+)"\)', planted.read_text()):
        if not any(inventory.exists(top / suite, f"{owner}.{method}") for suite in inventory.SUITES):
            yield f"{planted} names {owner}.{method}, which does not exist. Correct that name."

    script = top.parent / "tools/test.sh"
    for name in re.findall(r"\btest_\w+(?:\.\w+)*", script.read_text()):
        if not any(inventory.exists(top / suite, name) for suite in inventory.SUITES):
            yield f"{script} names {name}, which does not exist. Correct that name."


def problems(top):
    # Most folders of these two suites need root, a browser or PyPI, which the first tier must do without.
    yield from unknown_names(top / "clients", "quick.txt")
    yield from unknown_names(top / "faults", "quick.txt")

    yield from sample_problems(top / "cluster")
    yield from sample_problems(top / "cluster", "sanitized.txt", "the sample for the sanitizers")
    yield from shared_list_problems(top / "ci.txt")
    yield from shared_list_problems(top / "slow.txt")


if __name__ == "__main__":
    found = [*problems(inventory.TESTS), *cited_name_problems(inventory.TESTS)]
    sys.exit("\n".join(found) or None)
