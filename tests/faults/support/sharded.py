"""A store with several shards, for the fault suite.

A move should have many batches, each with some of the clients' keys, but a test cannot wait for millions of
PUTs. A batch ends at half a MiB, so two kinds of filler lie between those keys. Ballast consists of objects
that no client changes, and padding is long metadata for keys that do not exist.
"""
import bisect
import concurrent.futures
import json
import os
import time

import means  # The import makes the harness available, so it comes first.
import harness
from harness import Server, fetch, free_port, start_together
from masters import Etcd
from minikeyvalue import MKVDB, write_index
from shards import owner

from command_runner import run_command
from several import SeveralClient
from store import Store
from waiting import wait_for
from workload import BROKEN, NotSent, Worker, Workload

KEYS = sorted("/f/%d" % n for n in range(300))
BALLAST = sorted("%s-%d" % (key, n) for key in KEYS for n in range(2))
PADDING = ["%s-pad%d" % (key, n) for key in KEYS for n in range(4)]
PADDING_BYTES = 32 * 1024
END = "0"  # This sorts after all keys.
META = "!i"  # The prefix of a key's metadata in the index.


def between(keys, begin, end):
    return keys[bisect.bisect_left(keys, begin):bisect.bisect_left(keys, end)]


def report_of(master):
    """Returns a master's report on shards, or None if it does not respond or is not the leader."""
    try:
        answer = fetch("GET", master.url + "/admin/shards", follow=False, timeout=2)
    except OSError:
        return None
    report = json.loads(answer.body) if answer.status == 200 else None
    return report if report and report["writes"] else None


class Shard:
    """The masters of a shard. `writer` is the master that was last seen leading."""

    def __init__(self, name, masters):
        self.name = name
        self.masters = masters
        self.writer = masters[0]

    def map(self, but=None):
        """Returns the leader's shard map, or None while the shard has no leader."""
        for master in sorted(self.masters, key=lambda m: m is not self.writer):
            report = master is not but and report_of(master)
            if report:
                self.writer = master
                return report["map"]
        return None

    def in_flight(self):
        """Returns the begin and the end of the batch that the shard is sending, or None."""
        m = self.map()
        return (m["given"], m["sent"]) if m and m["given"] != m["sent"] else None

    def has_given(self):
        m = self.map()
        return m and m["given"] == END

    def taken(self, sender):
        m = self.map() or {"shards": []}
        return next((s["taken"] for s in m["shards"] if s["name"] == sender.name), "")


class ShardedClient(SeveralClient):
    def request(self, method, path, body=None):
        """A change that was refused because of its shard counts as not sent. If its result counted as
        unknown, a DELETE would excuse a key that a move has lost."""
        answer = super().request(method, path, body)
        if answer[0] == 503 and method != "GET" and b"shard" in answer[1] and self.outcome != "unknown":
            raise NotSent(answer[1])
        return answer


class ShardedWorker(Worker):
    def step(self):
        what = self.random.random()
        if what < 0.08:
            return self.list()
        if what < 0.09:  # A batch must wait for the lock of this slow PUT, or end before its key.
            pause = self.random.uniform(0.01, 0.12)
            return self.client.put(self.load.key(self.random), 3000, lambda: time.sleep(pause))
        return super().step()

    def list(self):
        """Lists one page, which counts as a read of every key from its start to its `next`."""
        begin = KEYS[max(0, KEYS.index(self.load.key(self.random)) - self.random.randrange(10))]
        limit = self.random.choices((1, 7, 60, 1000), (4, 8, 8, 1))[0]
        path = "/f/?list&limit=%d&start=%s" % (limit, begin)
        start = self.history.now()
        try:
            status, data, _ = self.client.request("GET", path)
        except (NotSent, *BROKEN):
            return 0
        if status != 200:
            if status != 503:
                self.history.complain("failures", "%s answered %d" % (path, status))
            return status
        page = json.loads(data)
        keys = set(page["keys"])
        end = page["next"] or END
        changing = between(KEYS, begin, end)
        wrong = (keys - set(changing)) ^ set(between(BALLAST, begin, end))
        if wrong or page["keys"] != sorted(keys) or len(keys) > limit or end <= begin:
            self.history.complain("failures", "%s is out of order, or wrong about %s: %.300r" % (
                path, sorted(wrong)[:5], data))
        for key in changing:
            self.client.note_listed(key, (start, keys), counts=False)
        self.load.pages += 1
        return status


class ShardedWorkload(Workload):
    worker = ShardedWorker
    hot = ()  # These keys get half of the requests.
    pages = 0

    def key(self, rng):
        return rng.choice(rng.choice((self.hot or KEYS, KEYS)))


class Sharded(Store):
    """The store begins with one shard. With `disks`, each index gets its own disk."""

    keys = KEYS  # The clients change these, in sorted order.

    def __init__(self, disks=None, **options):
        if not os.path.exists(MKVDB):
            means.skip("needs CLUSTER_MKVDB, the program of tests/cluster/mkvdb.c")
        self.shards = []
        self.retired = []
        self.etcds = []
        self.last = 1  # This is the name of the newest shard.
        self.disks = disks
        super().__init__(start=False, place=self._place, **options)
        self.shards = [Shard(1, [self.master])]
        self.master.disk = "index"

    def _place(self, name):
        on_disk = self.disks and not name.startswith("volume")
        return self.disks.place(name) if on_disk else self.path(name)

    @property
    def masters(self):
        return [master for shard in self.shards for master in shard.masters]

    def servers(self):
        return self.masters + self.volumes + self.etcds

    def logs(self):
        return "\n".join(server.log_tail() for server in self.retired + self.servers())

    def new_client(self, name="test", timeout=20):
        return ShardedClient(self, name, timeout)

    def workload(self, seed):
        return ShardedWorkload(self, seed, workers=8, puts=0.3, sizes=(300, 3000), weights=(1, 1),
                               timeout=5)

    def fill(self):
        def put(number):
            client = self.new_client("ballast%d" % number)
            statuses = {client.put(key, 100) for key in BALLAST[number::16]}
            client.close()
            assert statuses == {201}, statuses
        write_index(self.master.dir, {(META + key).encode(): "x" * PADDING_BYTES for key in PADDING})
        start_together(self.volumes)
        self.start_master()
        self.volumes_up()
        with concurrent.futures.ThreadPoolExecutor(16) as pool:
            list(pool.map(put, range(16)))

    # --- Joins and removals ---

    def _etcd(self):
        if not self.etcds:
            port = free_port()
            url, peer = ("http://127.0.0.1:%d" % p for p in (port, free_port()))
            self.etcds.append(Etcd("etcd", [
                "etcd", "--data-dir", self.path("etcd"), "--log-level", "error",
                "--listen-client-urls", url, "--advertise-client-urls", url,
                "--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer,
                "--initial-cluster", "default=" + peer], port, "/health", self.path("etcd.log")).start())
        return self.etcds[0]

    def new_shard(self, via, masters=1):
        """Starts a shard, which may not be listening yet when this returns."""
        self.last += 1
        options = ["--join", via.url, *self.master_options]
        prefix = "/shard%d" % self.last
        if masters > 1:
            options += ["--cluster", self._etcd().url, "--cluster-prefix", prefix, "--session-ttl", "2s"]
        servers = []
        for letter in "abc"[:masters]:
            name = "shard%d%s" % (self.last, letter)
            port = free_port()
            argv = harness.server_command("larder-master", "--port", str(port), "--db", self.place(name))
            server = Server(name, self._command(name, argv + options), port, "/admin/health",
                            self.path(name + ".log"))
            server.dir = self.place(name)
            server.disk = name
            if masters > 1:
                # A master that needs a checkpoint cannot replace a leader that fails.
                self._etcd().keep_log_for(server, prefix)
            servers.append(server.start(wait=False))
        self.shards = self.shards + [Shard(self.last, servers)]
        return self.shards[-1]

    def retire(self, shard):
        """Stops the masters of a shard that has left, and returns complaints about its index."""
        complaints = self.misplaced(shard, set())
        self.check()
        self.retired += shard.masters
        self.shards = [s for s in self.shards if s is not shard]
        self.url = self.masters[0].url
        return complaints

    def rests(self, shards):
        """Returns whether the map of each of these shards lists exactly them, and no keys are moving."""
        return all(m and not m["joins"] + m["leaves"]
                   and [s["name"] for s in m["shards"]] == [s.name for s in shards]
                   for m in (shard.map() for shard in shards))

    # --- The final check ---

    def settle(self, seconds=120):
        for shard in self.shards:
            wait_for("shard %d has a writer" % shard.name, shard.map)
            self.url = shard.writer.url
        super().settle(seconds)

    def read_back(self):
        self.listed = super().read_back()
        return self.listed

    def misplaced(self, shard, wanted):
        """Stops the shard's masters, and checks the records and metadata in its index without larder."""
        # Only a leader is sure to have applied the whole log. A restarted master applies it again.
        wait_for("shard %d has a writer" % shard.name, shard.map)
        for master in sorted(shard.masters, key=lambda m: m is shard.writer):
            master.stop()
        dump = run_command(MKVDB, "dump", shard.writer.dir)
        found = {line.partition(b"\t")[0].decode() for line in dump.stdout_bytes.split(b"\n")
                 if line.startswith((b"/", b"!i/", b"!w/"))}
        return ["the index of shard %d %s %d entries: %s" % (shard.name, how, len(keys), sorted(keys)[:5])
                for how, keys in (("lacks", wanted - found), ("should not have", found - wanted)) if keys]

    def judge(self):
        complaints = super().judge()
        if complaints:
            return complaints

        names = [shard.name for shard in self.shards]
        for shard in self.shards:
            own = {key for key in self.listed.union(PADDING) if owner(key, names) == shard.name}
            complaints += self.misplaced(shard, (own & self.listed) | {META + key for key in own})
        return complaints or self.crashes()
