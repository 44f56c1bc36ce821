"""Decides whether a store has settled. Tests call Cluster.settle()."""
import json

from http11 import fetch, poll

UNCLAIMED = ("unknown", "read-only", "down")


class Unsettled(Exception):
    pass


def _require(condition, master, why):
    if not condition:
        raise Unsettled("%s %s" % (master.name, why))


def _check(masters, volumes):
    def page(master, path):
        answer = fetch("GET", master.url + path)
        _require(answer.status == 200, master, "responds to %s with %r" % (path, answer))
        return json.loads(answer.body)

    maps, leaders = set(), {}
    for master in masters:
        _require(fetch("GET", master.url + "/admin/ready").status == 200, master, "is not ready")
        if fetch("GET", master.url + "/admin/volumes").status in (401, 403):
            continue  # Without an access key, readiness is all that the test can see.
        for volume in page(master, "/admin/volumes")["volumes"]:
            _require(volume["state"] not in UNCLAIMED or volume.get("address") not in volumes, master,
                     "sees %s as %s" % (volume["name"], volume["state"]))
        status, shards = page(master, "/admin/status"), page(master, "/admin/shards")["map"]
        _require(not status.get("partial"), master, "does not reach all shards")
        _require(not shards["joins"] + shards["leaves"], master, "is moving keys")
        maps.add(shards["number"])
        _require(len(maps) == 1, master, "has a different shard map")
        # A follower serves this page only after it has applied the whole log.
        work = page(master, "/admin/keys?limit=5&work")["records"]
        _require(not work and not status["work"], master, "has work queued: %s" % work)
        if "cluster" in status:
            leader = status["cluster"]["writer"]
            _require(leader and leaders.setdefault(shards["self"], leader) == leader, master,
                     "takes '%s' for the leader" % leader)


def wait(masters, volumes, seconds):
    """`volumes` are the addresses that must be claimed."""
    reason = None

    def has_settled():
        nonlocal reason
        try:
            _check(masters, volumes)
        except (Unsettled, OSError) as error:
            reason = error
            return False
        return True
    try:
        poll("the store has settled", seconds, has_settled, every=0.05)
    except AssertionError as error:
        raise AssertionError("%s: %s" % (error, reason)) from None
