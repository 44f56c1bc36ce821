"""Marks for the tests that are about time. Every other test must pass however slow the machine is.

@real_timeouts   The servers that the test creates get the production failure detector and lease.
                 Stall mode leaves the test alone.
@no_stalls       Stall mode leaves the test alone, because it depends on a timer that has no option.
@races           The harness does not call its barrier (settling.py) by default, because the test must act
                 before the store has caught up. `with racing():` does the same for a few lines.
@has_speed_limit `make bench` runs the test too, on an idle machine, and then enforces its speed_limit().

The first three apply to a method or a class. On a method, they do not cover setUp().
"""
import contextlib
import functools
import os

import stalls

ENFORCES_SPEED = bool(os.environ.get("TEST_SPEED_LIMITS"))
_real_timeouts, _races = [], []


def wants_real_timeouts():
    return bool(_real_timeouts)


@contextlib.contextmanager
def _with_real_timeouts():
    _real_timeouts.append(True)
    try:
        with stalls.suspended():
            yield
    finally:
        _real_timeouts.pop()


def is_racing():
    return bool(_races)


@contextlib.contextmanager
def racing():
    _races.append(True)
    try:
        yield
    finally:
        _races.pop()


def _run_within(context, test):
    if not isinstance(test, type):
        return context()(test)
    set_up = test.setUpClass.__func__

    def set_up_class(cls):
        cls.enterClassContext(context())
        set_up(cls)
    test.setUpClass = classmethod(set_up_class)
    return test


real_timeouts = functools.partial(_run_within, _with_real_timeouts)
no_stalls = functools.partial(_run_within, stalls.suspended)
races = functools.partial(_run_within, racing)


def has_speed_limit(method):
    method.has_speed_limit = True
    return method


def speed_limit(what, measured, limit):
    """Prints a measurement. Under `make bench`, it fails the test unless it is below the limit."""
    print("speed: %s: %.3g (limit %.3g)" % (what, measured, limit))
    assert measured < limit or not ENFORCES_SPEED, "%s: %g is not below %g" % (what, measured, limit)
