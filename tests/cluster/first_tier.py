"""Checks the quick.txt lists: every entry exists, and every folder of tests has an entry."""
import pathlib
import re
import sys

import selection


def problems(suite):
    files, covered = selection.files_in(suite), set()
    for name in selection.quick(suite):
        stem, *parts = name.split(".")
        text = files[stem].read_text() if stem in files else ""
        if text and all(re.search(rf"\b(class|def) {part}\b", text) for part in parts):
            covered.add(files[stem].parent)
        else:
            yield f"{suite}/quick.txt lists {name}, which does not exist. Correct or remove that line."
    for folder in sorted({path.parent for path in files.values()} - covered):
        yield f"{folder} has no test in the first tier. Add a cheap one to {suite}/quick.txt."


if __name__ == "__main__":
    top = pathlib.Path(__file__).parents[1]
    found = [text for suite in ("cluster", "clients", "faults") for text in problems(top / suite)]
    sys.exit("\n".join(found) or None)
