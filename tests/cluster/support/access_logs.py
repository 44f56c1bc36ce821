"""Reads a master's access log."""
import json
import pathlib

from waiting import wait_for


def lines(directory, name=""):
    """Returns the complete lines of the files whose names begin so."""
    found = []
    for path in sorted(pathlib.Path(directory).glob(name + "*"), reverse=True):
        try:
            found += map(json.loads, path.read_bytes().split(b"\n")[:-1])
        except FileNotFoundError:  # It has just been rotated.
            continue
    return found


def await_line(directory, name, **fields):
    """Waits for a line that has these fields, and returns it."""
    def matching_line():
        return next((line for line in lines(directory, name) if fields.items() <= line.items()), None)

    return wait_for(f"{name} in {directory} has {fields}", matching_line)
