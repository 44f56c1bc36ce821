"""The harness's barrier. It waits until the processes of a store have learned what a test has done.

The barrier passes once all of these hold, in this order:

1. Every master has completed a health check of each volume, and that check began after the call.
2. Shards reach each other, and followers have applied everything that their leader has.
3. No repair is queued, except those on which a whole round of the janitor has made no progress.

It waits for shards and repairs only while all servers work, and for followers only if they have a leader.
A broken store thus passes too, and the harness calls the barrier by default, as catch_up(). Tests can call
settle(), which also requires that every master is ready and that no work at all is queued.
"""
import json
import pathlib
import time
import types

import access
import http11
from http11 import Client
from waiting import wait_for

UNCLAIMED = ("unknown", "read-only", "down")


class Unsettled(Exception):
    """The barrier cannot pass yet."""

    pass


class Hidden(Exception):
    """The master refuses the harness's credentials, or refers it to another shard."""


def follows(args):
    """Returns whether the harness calls the barrier after `larder` has succeeded with these arguments. With
    --wait, it would hide a command that returns too early."""
    changes_store = {"add-volume", "drain", "remove-volume", "retire", "remove-shard", "confirm-clock"}
    return not changes_store.isdisjoint(args) and {"--wait", "--no-wait"}.isdisjoint(args)


def require(condition, master, why):
    if not condition:
        raise Unsettled(f"{master.name} {why}")


def signer(secret, credentials):
    """Returns a function like those in http11.SIGNERS. The arguments are paths of files, or None."""
    if secret and pathlib.Path(secret).is_file():
        return access.Secret(secret).sign
    has_accounts = credentials and pathlib.Path(credentials).is_file()
    lines = pathlib.Path(credentials).read_text(errors="replace").splitlines() if has_accounts else []
    admins = [":".join(words[:2]) for words in map(str.split, lines)
              if len(words) > 2 and words[0][0] != "#" and "admin" in words[2].split(",")]
    return lambda *_: access.basic(admins[0]) if admins else {}


def master_at(name, url, secret=None, credentials=None):
    return types.SimpleNamespace(name=name, url=url, sign=signer(secret, credentials))


class Barrier:
    """One wait at the barrier. `healthy` is true for settle(), and false for catch_up()."""

    def __init__(self, healthy):
        self.healthy, self.began, self.client = healthy, time.monotonic(), Client()
        self.heads = {}  # By leader: the sequence number that its followers must reach.
        self.queues = {}  # By leader: its queued repairs, and the janitor's round when they last changed.

    def get(self, master, path):
        host = master.url.partition("//")[2]
        is_signed = int(host.rpartition(":")[2]) in http11.SIGNERS
        headers = {} if is_signed else master.sign("GET", host, path, {})
        return self.client.request("GET", master.url + path, None, headers, follow=self.healthy)

    def page(self, master, path):
        response = self.get(master, path)
        is_removed_shard = path == "/admin/volumes" and response.status in (307, 503)
        if response.status in (401, 403) or (is_removed_shard and not self.healthy):
            raise Hidden
        require(response.status == 200, master, f"responds to {path} with {response!r}")
        return json.loads(response.body)

    def check_volumes(self, master, addresses):
        """Returns whether the master can use all of its volumes."""
        elapsed_ms = (time.monotonic() - self.began) * 1000
        volumes = self.page(master, "/admin/volumes")["volumes"]
        for volume in (volume for volume in volumes if volume.get("address") in addresses):
            age_ms = volume.get("check_age_ms", -1)  # Earlier releases do not report it.
            require(age_ms is not None and age_ms + 1 < elapsed_ms, master,
                    f"has not completed a new check of {volume['name']}")
            require(not self.healthy or volume["state"] not in UNCLAIMED, master,
                    f"sees {volume['name']} as {volume['state']}")
        return all(volume["state"] in ("up", "draining") for volume in volumes)

    def check_followers(self, statuses):
        members = [(master, status.get("shard"), status["cluster"])
                   for master, status in statuses if "cluster" in status]
        for master, shard, own in members:
            leaders = [other for _, number, other in members if number == shard and other["role"] == "writer"]
            require(own["writer"] or not self.healthy, master, "has no leader")
            if not self.healthy and (len(leaders) != 1 or own["role"] == "refused"):
                continue
            for leader in leaders:
                require(own["writer"] == leader["address"], master, f"takes '{own['writer']}' for the leader")
                head = self.heads.setdefault((leader["address"], leader["term"]), leader["applied"])
                require(own["applied"] >= head, master, f"has applied {own['applied']} of {head} changes")

    def check_repairs(self, master, status):
        if not status.get("ready") or status.get("cluster", {}).get("role", "writer") != "writer":
            return
        require(not status["sweep"]["running"], master, "is sweeping its index")
        records = self.page(master, "/admin/keys?limit=1000&work&own")["records"]
        queue = {record["key"] for record in records if record.get("few") or record.get("suspect")}
        if self.queues.get(master.url, [None])[0] != queue:
            self.queues[master.url] = queue, status["repair"]["rounds"]
        # The round that was in progress may have missed these keys.
        is_stuck = status["repair"]["rounds"] >= self.queues[master.url][1] + 2
        require(not queue or is_stuck, master, f"is repairing {sorted(queue)[:5]}")

    def check_idle(self, statuses):
        maps = set()
        for master, status in statuses:
            shards = self.page(master, "/admin/shards")["map"]
            require(not shards["joins"] + shards["leaves"], master, "is moving keys")
            maps.add(shards["number"])
            require(len(maps) == 1, master, "has a different shard map")
            # A follower serves this page only after it has applied the whole log.
            work = self.page(master, "/admin/keys?limit=5&work")["records"]
            require(not work and not status["work"], master, f"has work queued: {work}")

    def check(self, masters, addresses, all_running):
        assert masters or not self.healthy, "no master is running, so the store cannot settle"
        visible, all_usable = [], True
        for master in masters:
            if self.healthy:
                require(self.get(master, "/admin/ready").status == 200, master, "is not ready")
            try:
                all_usable &= self.check_volumes(master, addresses)
                visible.append(master)
            except Hidden:
                pass
        statuses = [(master, self.page(master, "/admin/status")) for master in visible]
        is_intact = all_running and all_usable and not any(status["restored"] for _, status in statuses)
        if self.healthy or is_intact:
            for master, status in statuses:
                require(not status.get("partial"), master, "does not reach all shards")
        self.check_followers(statuses)
        if self.healthy:
            self.check_idle(statuses)
        elif is_intact:
            for master, status in statuses:
                self.check_repairs(master, status)


def wait(survey, seconds, healthy):
    """survey() describes the store as it is now, or raises Unsettled. It returns the running masters (see
    master_at()), the addresses of the running volumes, and whether all of the store's servers are running."""
    barrier, reason = Barrier(healthy), None

    def has_settled():
        nonlocal reason
        try:
            barrier.check(*survey())
        except (Unsettled, Hidden, OSError) as error:
            reason = error
            return False
        return True
    try:
        wait_for("the store has " + ("settled" if healthy else "caught up"),
                 has_settled, within=seconds, every=0.1)
    except AssertionError as error:
        raise AssertionError(f"{error}: {reason!r}") from None
    finally:
        barrier.client.close()
