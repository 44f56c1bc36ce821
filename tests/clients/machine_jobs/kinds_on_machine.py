"""Runs on a simulated machine: `fill` stores every kind of object, and `check` fails if any has changed."""
import pathlib
import pickle
import sys

import kinds
from s3 import S3

STATE = pathlib.Path.home() / "kinds.pickle"


def fill(s3):
    samples = kinds.samples_of(kinds.KINDS)
    kinds.create_buckets(s3)
    for sample in samples:
        sample.store(s3)

    seen = kinds.observe(s3, samples)
    STATE.write_bytes(pickle.dumps((samples, seen)))
    return kinds.broken_promises(samples, seen)


def check(s3):
    samples, before = pickle.loads(STATE.read_bytes())
    return kinds.changes(before, kinds.observe(s3, samples))


if __name__ == "__main__":
    step = {"fill": fill, "check": check}[sys.argv[1]]
    changes = step(S3(9000))
    sys.exit(kinds.summary(changes) if changes else 0)
