"""Stores with several shards."""
import hashlib
import json
import shutil

from harness import (BIN, SLOW, Cluster, ClusterTest, Server, fetch, free_port, from_release, quote,
                     server_command, to_bytes)
from masters import Masters
from timing import racing
from waiting import wait_for


def owner(key, names):
    """Returns the name of the shard that owns a key."""
    return max(names, key=lambda name: hashlib.md5(to_bytes(key) + b"%d" % name).digest())


def _is_own(key, shard_map):
    """Returns whether a key belongs to the shard that has reported this map."""
    return owner(key, [shard["name"] for shard in shard_map["shards"]]) == shard_map["self"]


class Joining:
    """Lets shards join a Cluster or Masters, whose own master is the first shard."""

    def __init__(self, shards=1, **options):
        self.joined = []
        super().__init__(**options)
        try:
            for _ in range(shards - 1):
                self.join()
        except BaseException:
            self.close(check=False)
            raise

    @property
    def shards(self):
        """The first master, followed by all masters from new_shard(), including removed ones."""
        return [self.master, *self.joined]

    def servers(self):
        return self.joined + super().servers()

    def new_shard(self, options=None, via=None):
        """Creates a shard without starting it. By default, it has the options of the first shard."""
        name, port = "shard%d" % (len(self.joined) + 2), free_port()
        argv = server_command("larder-master", "--port", str(port), "--db", self.path(name),
                              "--join", (via or self.master).url,
                              *(self.master_options if options is None else options))
        if self.programs != BIN:
            argv = from_release(self.programs, argv)
        server = Server(name, argv, port, "/admin/health", self.path(name + ".log"))
        server.dir = self.path(name)
        self.joined.append(server)
        return server

    def join(self, options=None, via=None):
        """Starts another shard, and waits until it has received its keys."""
        with racing():
            server = self.new_shard(options, via).start()
        self.wait_settled()
        self.catch_up()
        return server

    def remove(self, server, wait=True):
        wait_for("the shard may leave", lambda: fetch(
            "POST", server.url + "/admin/shards?remove", server.url.encode(), follow=True).status == 200)
        if wait:
            self.wait_settled()
            self.catch_up()

    def lose_index(self, server):
        server.kill()
        shutil.rmtree(server.argv[server.argv.index("--db") + 1])

    def report(self, server):
        return self.admin("/admin/shards", server)

    def map(self, server):
        return self.report(server)["map"]

    def wait_settled(self, seconds=120):
        """Waits until all running masters have the same shard map, and no keys are moving."""
        def settled():
            maps = [self.map(server) for server in self.running_masters()]
            return all(own["self"] and own["number"] == maps[0]["number"]
                       and not own["joins"] + own["leaves"] for own in maps)

        wait_for("no keys move", settled, within=seconds * SLOW)

    def wait_connected(self):
        """Waits until every running master reaches all shards. A restarted shard responds to health checks
        before its first heartbeat has reached the others, which count it as down until then."""
        for server in self.running_masters():
            wait_for("%s reaches all shards" % server.name,
                     lambda server=server: not self.admin("/admin/status", server).get("partial"))

    def wait_ready(self, server):
        wait_for("%s is ready" % server.name, lambda: fetch("GET", server.url + "/admin/ready").status == 200)

    def owner(self, key):
        """Returns a master of the shard that owns a key. No keys may be moving."""
        maps = {server: self.map(server) for server in self.running_masters()}
        return next(server for server, shard_map in maps.items() if _is_own(key, shard_map))

    def key_of(self, server, prefix="/key"):
        """Returns a key that this master's shard owns."""
        shard_map = self.map(server)
        keys = (f"{prefix}{number}" for number in range(10000))
        return next(key for key in keys if _is_own(key, shard_map))

    def at(self, server, method, key, body=None, query="", headers=None, follow=True):
        url = server.url + quote(key) + ("?" + query if query else "")
        return self.client.request(method, url, body, headers, follow)

    def own_keys(self, server):
        return json.loads(self.at(server, "GET", "/", query="list&own").body)["keys"]


class Shards(Joining, Cluster):
    """Each shard is one master."""


class Groups(Joining, Masters):
    """The first shard is a cluster of masters, and the other shards may be clusters too."""

    def join_group(self, masters=2):
        options = [*self.master_options, "--cluster", ",".join(e.url for e in self.etcds),
                   "--cluster-prefix", "/shard%d" % (len(self.joined) + 2)]
        with racing():
            group = [self.new_shard(options, via=self.running_masters()[-1]).start() for _ in range(masters)]
        self.wait_settled()
        for server in group:  # A follower can have the shard map before it knows its leader.
            self.wait_ready(server)
        self.catch_up()
        return group


class ShardsTest(ClusterTest):
    def new_store(self, kind=Shards, **options):
        store = kind(**options)
        self.addCleanup(self._close, store)
        return store
