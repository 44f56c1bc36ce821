"""A watch ends as soon as its client loses the permission, and reveals no later change."""
import json
import urllib.request

from access import Secret, file_with
from command_runner import run_larder
from harness import SLOW, fetch
from masters import MastersTest
from s3 import endpoint_of
from s3_stores import ROOT, Guarded, S3Masters, basic
from sessions import policy, statement
from shards import ShardsTest
from waiting import wait_for

AS_ROOT = {"LARDER_ACCESS_KEY": ROOT[0], "LARDER_SECRET_KEY": ROOT[1]}


class Revocations:
    """The tests change permissions through `self.master`, and watch the bucket "news"."""

    def options(self):
        secret = Secret().options
        return {"volumes": 1, "volume_options": secret,
                "master_options": ["--credentials", file_with("%s %s keys\n" % ROOT), *secret]}

    def key(self, *args):
        return run_larder("key", *args, "-m", self.master.url, variables=AS_ROOT).stdout

    def update(self, name, *options):
        self.key("add", name, "--update", *options)

    def add_key(self, name, permissions="read"):
        """Returns the headers that authenticate a new access key."""
        added = json.loads(self.key("add", name, "--permissions", permissions, "--json"))
        return basic((name, added["secret_key"]))

    def watch(self, server, headers, target="/news/?watch"):
        request = urllib.request.Request(server.url + target, headers=headers)
        return self.enterContext(urllib.request.urlopen(request, timeout=60 * SLOW))

    def upload(self, name):
        self.expect(fetch("PUT", f"{self.master.url}/news/{name}", b"a", basic(ROOT)), 201)

    def shows(self, stream, name):
        """Reads until the stream names the object or ends, and returns whether it has named it."""
        text = b""
        try:
            while name.encode() not in text and (piece := stream.read1()):
                text += piece
        except ConnectionResetError:
            pass
        return name.encode() in text


class TwoMasters(Revocations, MastersTest):
    cluster_class = S3Masters

    def test_each_way_to_take_the_permission_ends_the_watch(self):
        def set_bucket_policy(*statements):
            self.expect(s3.put("/news", policy(*statements).encode(), policy=""), 200, 204)

        def expire():
            self.update("expired", "--expires", "2s")
            for master in cluster.masters:
                listing = "GET", master.url + "/?list", None, clients["expired"]
                wait_for("the access key has expired", lambda listing=listing: fetch(*listing).status == 403)

        cluster = self.new_masters(masters=2, etcds=1, **self.options())
        self.master, _ = cluster.leader_and_follower(ROOT)
        s3 = endpoint_of(self.master, account=ROOT)
        self.expect(s3.put("/news"), 200)
        set_bucket_policy(statement("s3:ListBucket", "arn:aws:s3:::news", Principal="*"))
        denial = statement("s3:ListBucket", "arn:aws:s3:::news", "Deny",
                           Principal={"AWS": "arn:aws:iam:::user/denied"})
        revocations = {
            "denied and anonymous": lambda: set_bucket_policy(denial),
            "removed": lambda: self.key("remove", "removed"),
            "rotated": lambda: self.key("add", "rotated", "--rotate"),
            "disabled": lambda: self.update("disabled", "--status", "disabled"),
            "narrowed": lambda: self.update("narrowed", "--bucket", "other"),
            "expired": expire,
            "feed": lambda: self.update("feed", "--permissions", "read"),
        }
        names = "removed", "rotated", "disabled", "narrowed", "expired", "denied", "untouched"
        clients = {name: self.add_key(name) for name in names} | {"anonymous": {}}
        watches = {name: [self.watch(master, headers) for master in cluster.masters]
                   for name, headers in clients.items()}
        watches["feed"] = [self.watch(self.master, self.add_key("feed", "admin"), "/admin/events")]
        self.upload("before")
        for name, streams in watches.items():
            self.assertTrue(all(self.shows(stream, "before") for stream in streams), name)

        for revoke in revocations.values():
            revoke()
        self.upload("after")

        for name, streams in watches.items():
            with self.subTest(name):
                self.assertEqual({self.shows(stream, "after") for stream in streams}, {name == "untouched"})


class TwoShards(Revocations, ShardsTest):
    def test_a_merged_watch_ends_on_every_shard(self):
        store = self.new_store(Guarded, **self.options())
        self.master = store.master
        removed, untouched = self.add_key("removed"), self.add_key("untouched")
        # The first watch becomes a merged watch while it is open.
        ending = [self.watch(self.master, removed)]
        store.join(store.master_options)
        ending += [self.watch(shard, removed) for shard in store.shards]
        lasting = [self.watch(shard, untouched) for shard in store.shards]
        self.upload("before")
        self.assertTrue(all(self.shows(stream, "before") for stream in ending))

        self.key("remove", "removed")
        self.upload("after")

        self.assertTrue(all(self.shows(stream, "after") for stream in lasting))
        self.assertFalse(any(self.shows(stream, "after") for stream in ending))
