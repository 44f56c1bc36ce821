"""Finds the test files of a suite, and compares names such as FILE.CLASS.METHOD."""
import functools
import pathlib
import re

import costs


@functools.cache
def files_in(folder):
    """Returns the path of each test file by its name, which must be unique across the subfolders."""
    paths = {}
    for path in sorted(pathlib.Path(folder).rglob("test_*.py")):
        if paths.setdefault(path.stem, path) != path:
            raise SystemExit("%s and %s have the same name; rename one." % (paths[path.stem], path))
    return paths


def quick(folder):
    """Returns the folder's tests that belong to the first tier."""
    return costs.lines_of(pathlib.Path(folder, "quick.txt"))


def exists(folder, name):
    """Returns whether the folder has that file, and whether the file defines that class and method."""
    stem, *parts = name.split(".")
    path = files_in(folder).get(stem)
    return bool(path) and all(re.search(rf"\b(class|def) {part}\b", path.read_text()) for part in parts)


def is_among(name, names):
    return not names or any((name + ".").startswith(other + ".") for other in names)
