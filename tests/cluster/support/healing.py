"""Waits for the states of volumes, and for the master's repairs."""
import os

from harness import SLOW, to_bytes
from tool_cases import ToolTest
from waiting import wait_for

SOON = 35 * SLOW  # The time allowed for the master's automatic repairs.


def volume_states(cluster):
    """{name: state} as the master sees it."""
    page = cluster.admin("/admin/volumes")
    rows = page["volumes"] if isinstance(page, dict) else page
    return {row["name"]: row["state"] for row in rows}


def wait_state(cluster, volume, *states):
    wait_for("%s is %s" % (volume.name, " or ".join(states)),
             lambda: volume_states(cluster).get(volume.address) in states)


class HealingTest(ToolTest):
    states = staticmethod(volume_states)
    wait_state = staticmethod(wait_state)

    def fill(self, cluster, count=20, size=3000):
        values = {"/heal/%d" % i: os.urandom(size) for i in range(count)}
        for key, value in values.items():
            self.expect(cluster.put(key, value), 201)
        return values

    def wrong(self, cluster, values, copies, without=()):
        """Describes a problem, or returns None if each key has `copies` intact replicas and no other file
        exists."""
        known = {v.name: set() for v in cluster.volumes}
        away = {v.address for v in without}
        for key, value in values.items():
            record = cluster.record(key)
            if not record:
                return "%s has no record" % key
            places = [p for p in record["volumes"] if p.split("/")[0] not in away]
            if len(places) != copies or len(record["volumes"]) != copies:
                return "%s is on %s" % (key, record["volumes"])
            for place in places:
                path = self.path_at(cluster, place, key, record["generation"])
                try:  # The file may be moved to the quarantine at any moment.
                    with open(path, "rb") as f:
                        if f.read() != to_bytes(value):
                            return "%s is damaged on %s" % (key, place)
                except FileNotFoundError:
                    return "%s is not on %s" % (key, place)
                volume = cluster.volume_of(place)
                known[volume.name].add(os.path.relpath(path, volume.dir))
        for volume in cluster.volumes:
            more = set(cluster.files(volume)) - known[volume.name] if volume not in without else None
            if more:
                return "%s has also %s" % (volume.name, sorted(more)[:3])
        return None

    def wait_healed(self, cluster, values, copies, seconds=SOON, without=()):
        """Waits until wrong() finds no problem, and then reads all objects."""
        def problem():
            return self.wrong(cluster, values, copies, without)

        wait_for("all is healed", lambda: problem() is None, within=seconds, every=0.2, explain=problem)
        for key, value in values.items():
            self.assertEqual(self.expect(cluster.get(key), 200).body, to_bytes(value))
