"""Reads the versions of installed programs, and the times in responses."""
import datetime
import functools
import re
import shutil
import subprocess


@functools.cache
def version_of(program):
    """Returns the major and minor version of an installed program, or (0, 0) if it is missing."""
    if not shutil.which(program):
        return 0, 0
    said = subprocess.run([program, "--version"], capture_output=True, text=True).stdout
    found = re.search(r"(?:Version: | v)(\d+)\.(\d+)", said)
    return (int(found[1]), int(found[2])) if found else (0, 0)


def seconds_of(iso_time):
    """Returns the Unix time."""
    return datetime.datetime.fromisoformat(iso_time).timestamp()
