"""Waits for a condition or for a line in a log.

The limit only ends a test that would otherwise hang, so it is the same everywhere. Pass `within` only if the
deadline is what the test proves, or if the job takes longer than the limit on an idle machine.
"""
import os
import re
import time

from built_programs import SLOW

LIMIT = 120 * SLOW  # in seconds


def patience():
    """Returns how many times as long as on an idle machine things may take now."""
    return min(10, max(1, os.getloadavg()[0] / (os.cpu_count() or 1)))


def wait_for(what, condition, *, within=LIMIT, every=0.02, ignoring=(), explain=None):
    """Calls condition() until it returns something true, and returns that.

    what      the condition in words, such as "the volume is up"
    within    the limit in seconds, which grows with the machine's load
    ignoring  exceptions that only mean "not yet", such as OSError while a server restarts
    explain   a function whose result is added to the failure's message
    """
    began = time.monotonic()
    while True:
        # The clock is read first, so that a process that was paused gets one more attempt.
        is_last_attempt = time.monotonic() > began + within * patience()
        error = None
        try:
            if value := condition():
                return value
        except ignoring as ignored:
            error = ignored

        if is_last_attempt:
            details = f"\n{explain()}" if explain else ""
            raise AssertionError(f"not within {time.monotonic() - began:g} s: {what}{details}") from error
        time.sleep(every)


def wait_for_log(server, expected, *, count=1, within=LIMIT):
    """Waits until server.log_text() has `expected` at least `count` times, and returns the log.

    `expected` is literal text, or a compiled regular expression. The log includes the server's earlier runs.
    """
    pattern = expected if isinstance(expected, re.Pattern) else re.compile(re.escape(expected))

    def log_if_complete():
        log = server.log_text()
        return len(pattern.findall(log)) >= count and log

    return wait_for(f"the log has {expected!r}" + (f" {count} times" if count > 1 else ""), log_if_complete,
                    within=within, explain=lambda: "The log ends with:\n" + server.log_text()[-4000:])
