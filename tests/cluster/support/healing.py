"""Waits for the states of volumes, and for the master's repairs."""
import os

from harness import SLOW, to_bytes
from tool_cases import ToolTest
from waiting import wait_for

SOON = 35 * SLOW  # The time allowed for the master's automatic repairs.


def volume_states(c):
    """{name: state} as the master sees it."""
    page = c.admin("/admin/volumes")
    rows = page["volumes"] if isinstance(page, dict) else page
    return {row["name"]: row["state"] for row in rows}


def wait_state(c, volume, *states):
    wait_for("%s is %s" % (volume.name, " or ".join(states)),
             lambda: volume_states(c).get(volume.address) in states)


class HealingTest(ToolTest):
    states = staticmethod(volume_states)
    wait_state = staticmethod(wait_state)

    def fill(self, c, count=20, size=3000):
        values = {"/heal/%d" % i: os.urandom(size) for i in range(count)}
        for key, value in values.items():
            self.expect(c.put(key, value), 201)
        return values

    def wrong(self, c, values, copies, without=()):
        """Describes a problem, or returns None if each key has `copies` intact replicas and no other file
        exists."""
        known = {v.name: set() for v in c.volumes}
        away = {v.address for v in without}
        for key, value in values.items():
            record = c.record(key)
            if not record:
                return "%s has no record" % key
            places = [p for p in record["volumes"] if p.split("/")[0] not in away]
            if len(places) != copies or len(record["volumes"]) != copies:
                return "%s is on %s" % (key, record["volumes"])
            for place in places:
                path = self.path_at(c, place, key, record["generation"])
                try:  # The file may be moved to the quarantine at any moment.
                    with open(path, "rb") as f:
                        if f.read() != to_bytes(value):
                            return "%s is damaged on %s" % (key, place)
                except FileNotFoundError:
                    return "%s is not on %s" % (key, place)
                volume = c.volume_of(place)
                known[volume.name].add(os.path.relpath(path, volume.dir))
        for volume in c.volumes:
            more = set(c.files(volume)) - known[volume.name] if volume not in without else None
            if more:
                return "%s has also %s" % (volume.name, sorted(more)[:3])
        return None

    def wait_healed(self, c, values, copies, seconds=SOON, without=()):
        def problem():
            return self.wrong(c, values, copies, without)

        wait_for("all is healed", lambda: problem() is None, within=seconds, every=0.2, explain=problem)
        for key, value in values.items():
            self.assertEqual(self.expect(c.get(key), 200).body, to_bytes(value))
