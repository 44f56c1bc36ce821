"""Checks quick.txt and sanitized.txt: every entry exists, and every folder of tests has an entry."""
import sys

import costs
import inventory


def problems(suite, list_name="quick.txt", tier="the first tier"):
    files, covered = inventory.files_in(suite), set()
    for name in costs.lines_of(suite / list_name):
        if inventory.exists(suite, name):
            covered.add(files[name.split(".")[0]].parent)
        else:
            yield f"{suite}/{list_name} lists {name}, which does not exist. Correct or remove that line."
    for folder in sorted({path.parent for path in files.values()} - covered):
        yield f"{folder} has no test in {tier}. Add a cheap one to {suite}/{list_name}."


if __name__ == "__main__":
    found = [text for suite in ("cluster", "clients", "faults") for text in problems(costs.TESTS / suite)]
    found += problems(costs.TESTS / "cluster", "sanitized.txt", "the sample for the sanitizers")
    sys.exit("\n".join(found) or None)
