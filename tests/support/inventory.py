"""Finds the test files of a suite, reads the lists of tests, and compares names such as FILE.CLASS.METHOD."""
import functools
import pathlib
import re

TESTS = pathlib.Path(__file__).resolve().parents[1]
SUITES = "cluster", "clients", "faults"


@functools.cache
def files_in(folder):
    """Returns the path of each test file by its name, which must be unique across the subfolders."""
    paths = {}
    for path in sorted(pathlib.Path(folder).rglob("test_*.py")):
        if paths.setdefault(path.stem, path) != path:
            raise SystemExit("%s and %s have the same name; rename one." % (paths[path.stem], path))
    return paths


def exists(folder, name):
    """Returns whether the folder has that file, and whether the file defines that class and method."""
    stem, *parts = name.split(".")
    path = files_in(folder).get(stem)
    return bool(path) and all(re.search(rf"\b(class|def) {part}\b", path.read_text()) for part in parts)


def is_among(name, names):
    return not names or any((name + ".").startswith(other + ".") for other in names)


def lines_of(path):
    """Returns the lines of a list of tests, without comments. A list that does not exist is empty."""
    lines = path.read_text().splitlines() if path.exists() else []
    return list(filter(None, (line.partition("#")[0].strip() for line in lines)))


def _names_in_shared_list(folder, list_name):
    """Returns the suite's names in a list of all suites, whose lines look like "cluster/test_ls"."""
    prefix = folder.name + "/"
    lines = lines_of(folder.parent / list_name)
    return [line.removeprefix(prefix) for line in lines if line.startswith(prefix)]


def second_tier(folder):
    """Returns the suite's tests in ci.txt, except those that CI runs anyway because another list has them."""
    folder = pathlib.Path(folder)
    elsewhere = lines_of(folder / "quick.txt") + lines_of(folder / "sanitized.txt")
    names = set(_names_in_shared_list(folder, "ci.txt"))
    return sorted(name for name in names if not (elsewhere and is_among(name, elsewhere)))


def longest_first(folder, names):
    """Sorts a suite's tests by the place of their file in slow.txt. The other tests follow by name."""
    slow = _names_in_shared_list(pathlib.Path(folder), "slow.txt")
    places = {file: place for place, file in enumerate(slow)}
    return sorted(names, key=lambda name: (places.get(name.split(".")[0], len(slow)), name))
