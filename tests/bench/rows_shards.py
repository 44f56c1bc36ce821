"""Measures how fast records move between shards, how a move affects clients, and how three shards compare
with one master. Both stores are synced. They have a million records with metadata, or ten million with
FULL=1.

The keys have 17 bytes and three replicas. To estimate a larger store's index, multiply `shards-bytes` by the
keys per shard, and double the result, because moved records take space until LevelDB compacts them. For the
time of a join, divide the keys to move by `shards-join`."""
import json
import os
import time

import means
from means import Failed, Server, fetch, free_port, load
from rows import Row
from waiting import wait_for

MILLIONS = 10 if os.environ.get("FULL") else 1
KEYS = MILLIONS * 1000000
IDLE = ("shards-join", "shards-remove")
BUSY = ("shards-move-get", "shards-move-put")
BESIDE = ("shards-get", "shards-get-307", "shards-put", "shards-put-307", "shards-list")


def map_of(master):
    return json.loads(fetch("GET", master.url + "/admin/shards").body)["map"]


class Sharded(means.Store):
    """A store whose shards leave in the reverse order of their joins."""

    def __init__(self, folder):
        super().__init__(folder, sync="full")
        self.joined = []
        self.began = None  # The time at which the last move began.

    def fill(self, keys):
        """Fills the index with records on volumes that the store does not have. Otherwise the audit, which
        begins after a minute, would find the objects missing, and repairs would take more and more time."""
        means.run([means.TOOLS + "/tool_fill", "varied", self.db, str(keys), str(self.subvolumes),
                   *["127.0.0.1:%d" % free_port() for _ in self.volumes]], 600)

    def moves(self):
        return any(m["joins"] or m["leaves"] for m in map(map_of, [self.master, *self.joined]))

    def begin_join(self):
        port = free_port()
        home = os.path.join(self.dir, "shard%d" % port)
        self.joined.append(Server("shard", [
            means.BIN + "/larder-master", "--port", str(port), "--db", home, "--join", self.url,
            "--log-level", "error"], port, "/admin/health", home + ".log").start())
        wait_for("it is let in", self.moves)
        self.began = time.monotonic()

    def begin_removal(self):
        wait_for("it may leave", lambda: fetch("POST", self.url + "/admin/shards?remove",
                                               self.joined[-1].url.encode()).status == 200)
        self.began = time.monotonic()

    def end_move(self):
        """Waits for the end of the move, and returns its duration in seconds."""
        wait_for("the move ends", lambda: not self.moves(), within=600, every=0.05)
        took = time.monotonic() - self.began
        if len(map_of(self.master)["shards"]) == len(self.joined):
            self.joined.pop().stop(60)
        return took

    def resize(self, shards):
        while len(self.joined) + 1 != shards:
            (self.begin_join if len(self.joined) + 1 < shards else self.begin_removal)()
            self.end_move()
        self.wait_quiet()

    def warm(self):
        """Restarts the masters, which then read all their records into memory. A record that arrives in a
        move is read only at its first request, and the rows must not measure that."""
        for master in [self.master, *self.joined]:
            master.stop(60)
            master.start()
        for master in [self.master, *self.joined]:
            wait_for("it has read its index", lambda url=master.url: (
                fetch("GET", url + "/admin/ready").status == 200
                and b"\nlarder_index_warming 0" in fetch("GET", url + "/admin/metrics").body))
        self.wait_quiet()

    def wait_quiet(self):
        """Waits until the sweeps and compactions after a move have ended."""
        def ticks():
            stats = (open("/proc/%d/stat" % m.pid).read().split() for m in [self.master, *self.joined])
            return sum(int(stat[13]) + int(stat[14]) for stat in stats)

        def is_quiet():
            before = ticks()
            time.sleep(0.25)
            return ticks() - before <= 3
        wait_for("the masters are idle", is_quiet)

    def moved(self):
        """Returns the number of records that the current move has moved so far."""
        return sum(map_of(master)["moved"] for master in [self.master, *self.joined])

    def stop(self, remove=True):
        for master in self.joined:
            master.stop(60)
        super().stop(remove)


def gets(b, store, **options):
    return load(store.url, "get", 100, b.seconds, keys=KEYS, order="random", check="none", **options)


def puts(b, store, **options):
    return b.puts(store.url, "1K", 64, **options)


def idle_rows(b, store):
    """Times each move from the decision until all shards know that it has ended. A quarter of the records
    move, give or take 0.2%."""
    def move(shards, begin):
        store.resize(shards)
        begin()
        return KEYS / 4 / store.end_move()

    def there_and_back():
        joined = move(3, store.begin_join)
        removals.append(move(4, store.begin_removal))
        return joined
    removals = []
    b.row(Row("shards-join", "records moved to a fourth shard, of %d million, idle" % MILLIONS, "",
              50000.0, "/s", "least"), there_and_back)
    b.row(Row("shards-remove", "records moved from one of four shards, of %d million, idle" % MILLIONS,
              "", 50000.0, "/s", "least"),
          lambda: removals.pop(0) if removals else move(4, store.begin_removal))


def busy_row(b, store, name, what, clients):
    """Alternates joins and removals. Four masters run for both figures, and clients use the first master."""
    def during():
        joins = len(store.joined) == 2
        if joins:
            store.warm()
        else:
            at_rest()
        (store.begin_join if joins else store.begin_removal)()
        wait_for("records move", store.moved)
        first, began = store.moved(), time.monotonic()
        found = clients(b, store)
        rate = (store.moved() - first) / (time.monotonic() - began)
        store.end_move()
        if rate < 0:
            raise Failed("the move was over before the load; take fewer BENCH_SECONDS")
        row.notes.append("a %s moved %.0f records a second meanwhile" % (
            "join" if joins else "removal", rate))
        if joins:
            at_rest()
        return found

    def at_rest():
        store.warm()
        rests.append(clients(b, store))
    rests = []
    row = Row(name, what + ", while a fourth shard joins or leaves", "four shards at rest", 0.7, "/s")
    b.row(row, during, rests.pop, after=store.wait_quiet)


def beside_rows(b, three, one):
    for name, what, clients in (("get", "GET → 302, 100 clients", gets),
                                ("put", "PUT 1 KiB, 3 replicas, 64 clients, synced", puts)):
        b.row(Row("shards-" + name, what + ", three shards, `--direct`", "one master", 0.9, "/s"),
              lambda: clients(b, three, direct=True), lambda: clients(b, one))
        b.row(Row("shards-%s-307" % name, what + ", three shards, all asking the first", "one master",
                  0.9, "/s"), lambda: clients(b, three), lambda: clients(b, one))

    def page(store):
        found = load(store.url, "list", 1, b.seconds, keys=KEYS - 1000, order="random", page=1000)
        return found["latency_us"]["p50"] / 1000
    b.row(Row("shards-list", "list, a page of 1,000 anywhere in three shards, median", "one master",
              None, "ms", "ratio most"), lambda: page(three), lambda: page(one))


def index_bytes(store):
    """Returns the indexes' size on disk per key, including moved records that LevelDB has yet to drop."""
    folders = [m.argv[m.argv.index("--db") + 1] for m in [store.master, *store.joined]]
    return sum(os.path.getsize(os.path.join(home, name))
               for folder in folders for home, _, names in os.walk(folder) for name in names) / KEYS


def all_rows(b):
    if not b.wants("shards-bytes", *IDLE, *BUSY, *BESIDE):
        return
    three, one = Sharded(b.folder("three-shards")), Sharded(b.folder("one-shard"))
    began, others_began = time.monotonic(), b.began
    try:
        for store, shards in ((one, 1), (three, 3)):
            store.fill(KEYS)
            store.start().resize(shards)
        b.start_clock()
        b.row(Row("shards-bytes", "index for each key, three shards after their joins", "one master",
                  None, "B", "ratio most"), lambda: index_bytes(three), lambda: index_bytes(one), turns=1)
        idle_rows(b, three)  # This must come before the PUTs add keys.
        three.resize(3)
        three.warm()
        beside_rows(b, three, one)
        busy_row(b, three, "shards-move-get", "GET → 302, 100 clients", gets)
        busy_row(b, three, "shards-move-put", "PUT 1 KiB, 3 replicas, 64 clients, synced", puts)
    finally:
        three.stop(remove=False)
        one.stop(remove=False)
        b.began = others_began + time.monotonic() - began  # The other rows are not charged this time.
