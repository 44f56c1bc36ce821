#!/usr/bin/env python3
"""Checks the cases of the model in owners.py. Usage: run.py JUDGE.SO

No case may lose an object. Each case also names the parts of the rule that it needs, and must fail if one of
them is left out. The last line of the output is "model: N passed, N failed".
"""
import sys
import time

from owners import Model, Play, World, after_takeover, begin, load

CASES: list[tuple[str, World, Play, list[str]]] = [
    ("a copy of the index", begin(), Play(messages=2),
     ["turns", "numbers", "ends before the jump", "numbers in claims", "numbers of late claims",
      "the last look"]),
    ("a second store", begin(second=True), Play(), ["looks for values"]),
    ("an empty index, and disks of an older larder", begin(second=True, owned=False), Play(),
     ["fresh volumes"]),
    ("changes that are not synced", begin(), Play(indexes=1, lazy=True), ["synced numbers"]),
    ("two disks, one of them away at a start", begin(disks=2, slots=1), Play(indexes=1, starts=3),
     ["all earlier turns"]),
    ("disks that change places", begin(disks=2, slots=1), Play(indexes=1, events=1), ["places"]),
    ("an index that is made whole by verify", begin(), Play(verify=True),
     ["silent owners"]),
    ("writers without a turn", begin(), Play(indexes=1, starts=1, plain=True, deletes=True),
     ["marks of what came without a turn"]),
    ("writers without a turn, and a copy of the index", begin(), Play(plain=True), []),
    ("a copy in the middle of a PUT, and a clean stop", begin(), Play(in_put=True, calm=True, kills=False),
     ["numbers of releases"]),
    ("a copy in the middle of a PUT, and a volume that is killed later", begin(),
     Play(in_put=True, calm=True, events=1), ["numbers after a change"]),
    ("an older copy, and a disk that missed the newer one", begin(disks=3, slots=1),
     Play(values=1, quorum=True), ["the quorum"]),
    ("restarts after a takeover, and disks that return", after_takeover(),
     Play(values=1, quorum=True, kills=False),
     ["skipped disks", "claims before votes", "votes of returned disks"]),
]


def main() -> int:
    judge = load(sys.argv[1])
    passed = failed = 0
    for name, first, play, parts in CASES:
        for without in ["", *parts]:
            began = time.process_time()
            states, way = Model(judge, play, without).search(first)
            good = bool(way) == bool(without)
            passed, failed = passed + good, failed + (not good)
            print("%s %s%s: %d states, %.1f s" % ("ok  " if good else "FAIL", name,
                  without and ", without " + without, states, time.process_time() - began), flush=True)
            if not good or "-v" in sys.argv:
                print("     " + (" | ".join(way) or "nothing is lost: is this part needed?"))
    print("model: %d passed, %d failed" % (passed, failed))
    return failed > 0


if __name__ == "__main__":
    sys.exit(main())
