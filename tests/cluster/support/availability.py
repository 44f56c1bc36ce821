"""Reads what a store says about its availability."""
import re

from harness import SLOW
from waiting import wait_for


def failover_metrics(body):
    """Returns whether failover is wanted, and whether it is ready."""
    found = dict(re.findall(r"(?m)^larder_failover_(\w+) (\d)$", body.decode()))
    return int(found["wanted"]), int(found["ready"])


def await_status(status, *phrases):
    """Waits until `status()` returns all the phrases, and returns that text."""
    texts = []

    def has_all():
        texts.append(status())
        return all(phrase in texts[-1] for phrase in phrases)
    try:
        wait_for(f"the status says {phrases}", has_all, within=60 * SLOW, every=0.4)
    except AssertionError as error:
        raise AssertionError(f"{error}:\n{texts[-1]}") from None
    return texts[-1]
