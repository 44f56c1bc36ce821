"""Reads what a store says about its availability."""
import re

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

    wait_for(f"the status says {phrases}", has_all, every=0.4, explain=lambda: texts[-1])
    return texts[-1]
