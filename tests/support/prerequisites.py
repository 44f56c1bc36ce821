"""Adapts the tests to the older programs of Ubuntu 22.04: Python 3.10, etcd 3.3 and rclone 1.53."""
import datetime
import functools
import re
import shutil
import subprocess
import sys
import unittest


@functools.cache
def version_of(program):
    """Returns the major and minor version of an installed program, or (0, 0) if it is missing."""
    if not shutil.which(program):
        return 0, 0
    said = subprocess.run([program, "--version"], capture_output=True, text=True).stdout
    found = re.search(r"(?:Version: | v)(\d+)\.(\d+)", said)
    return (int(found[1]), int(found[2])) if found else (0, 0)


def seconds_of(iso_time):
    """Returns the Unix time. Python 3.10 does not know the time zone Z."""
    return datetime.datetime.fromisoformat(iso_time.replace("Z", "+00:00")).timestamp()


def _enter(manager, add_cleanup):
    entered = manager.__enter__()
    add_cleanup(manager.__exit__, None, None, None)
    return entered


if sys.version_info < (3, 11):
    unittest.TestCase.enterContext = lambda test, manager: _enter(manager, test.addCleanup)
    unittest.TestCase.enterClassContext = classmethod(
        lambda cls, manager: _enter(manager, cls.addClassCleanup))
