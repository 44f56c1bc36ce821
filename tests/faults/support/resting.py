"""Measures what the machines of a store do while no client uses it."""
import collections
import pathlib
import re
import time

import means  # noqa: F401  The import makes the harness available, so it comes first.
import settling
from harness import SLOW, fetch, patience

STEPS_PER_MINUTE = 12
MINUTES_TO_SETTLE = 5

Activity = collections.namedtuple("Activity", "requests written")
# These bounds are for one minute, however many objects the store has.
REQUESTS_PER_STORE = 9
BYTES_PER_MACHINE = 1 << 20


def requests_for_objects(machine):
    """Returns how many operations the volume servers of this machine have counted."""
    sign = settling.signer(machine.seen(machine.settings["secret"]), None)
    count = 0
    record = machine.record()
    for volume in record["volumes"]:
        if any(disk["name"] == volume["name"] for disk in record["disks"]):
            address = volume["address"]
            path = "/admin/metrics"
            text = fetch("GET", f"https://{address}{path}", None, sign("GET", address, path, {})).body
            counters = re.findall(rb"(?m)^larder_volume_operations_total\S* (\d+)$", text)
            assert counters, text
            count += sum(map(int, counters))
    return count


def bytes_written(machine):
    """Counts what the supervisor and its programs, including etcd, have sent to the disks."""
    pids = machine.server.pid, *machine.children()
    return sum(int(re.search(r"(?m)^write_bytes: (\d+)", pathlib.Path(f"/proc/{pid}/io").read_text())[1])
               for pid in pids)


def totals(machines):
    return Activity(sum(map(requests_for_objects, machines)), sum(map(bytes_written, machines)))


def await_rest(machines):
    """Returns the activity in the first quiet minute. A slow machine only reaches that minute later."""
    samples = [totals(machines)]
    minutes = []
    bounds = Activity(REQUESTS_PER_STORE, BYTES_PER_MACHINE * len(machines))
    while len(minutes) < MINUTES_TO_SETTLE * STEPS_PER_MINUTE * SLOW * patience():
        time.sleep(60 / STEPS_PER_MINUTE)
        samples.append(totals(machines))
        if len(samples) > STEPS_PER_MINUTE:
            now = samples[-1]
            a_minute_ago = samples[-1 - STEPS_PER_MINUTE]
            minutes.append(Activity(requests=now.requests - a_minute_ago.requests,
                                    written=now.written - a_minute_ago.written))
            if all(0 <= amount <= bound for amount, bound in zip(minutes[-1], bounds)):
                return minutes[-1]
    raise AssertionError(f"the store does not rest. In each minute, it did: {minutes[::STEPS_PER_MINUTE]}")
