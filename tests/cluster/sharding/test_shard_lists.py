"""Listings and watches cover the entire store from any master, also while shards join and leave.

A shard is a master with its own index, which owns part of the keys. Its name is a number, starting at 1, and
`store.master` is shard 1. When a shard joins or leaves, the records of the keys move between the indexes in
key order, and the files stay where they are. With &own, a listing covers only the shard that is asked.

A watch is a stream of server-sent events, one for each change. Its ID has each shard's name and sequence
number, as in 1.120-2.55, and a new watch can continue from an ID. Groups is a store whose shards are clusters
of masters.
"""
import contextlib
import http.client
import itertools
import json
import re
import threading
import unittest
import urllib.parse
from concurrent.futures import ThreadPoolExecutor

from access import Secret, basic, file_with
from harness import SLOW, fetch, md5, quote
from masters import have_etcd
from shards import Groups, ShardsTest
from timing import races
from waiting import wait_for, wait_for_log

ONE_DISK = dict(volumes=1, subvolumes=1)


@contextlib.contextmanager
def meanwhile(*steps):
    """Repeats each step on its own thread during the block."""
    over = threading.Event()

    def repeat(step):
        while not over.is_set():
            step()
    with ThreadPoolExecutor(len(steps)) as pool:
        running = [pool.submit(repeat, step) for step in steps]
        try:
            yield
        finally:
            over.set()
        for future in running:
            future.result()


class ShardListTest(ShardsTest):
    def ask(self, master, method, target, body=None, status=200):
        """Retries after 409 and 503, because on a busy machine a batch may take longer than a request
        waits."""
        def final_response():
            response = fetch(method, master.url + target, body, follow=True)
            return response.status not in (409, 503) and response

        return self.expect(wait_for("a response to " + target, final_response), status)

    def fill(self, store, keys):
        with ThreadPoolExecutor(16) as pool:
            list(pool.map(lambda key: self.ask(store.master, "PUT", quote(key), b"value", 201), keys))
        return sorted(keys)

    def page(self, master, target):
        return json.loads(self.ask(master, "GET", target).body)

    def streamed_keys(self, master, target):
        """Like ask(), this repeats a request after a 503. Once a stream has begun, only the log has that."""
        refusal = "event=incomplete status=503"
        while True:
            before = master.log_text().count(refusal)
            try:
                return self.page(master, target)["keys"]
            except ConnectionError:
                wait_for_log(master, refusal, count=before + 1)

    def all_pages(self, master, target, limit, *members):
        """Returns the entries of all pages, and checks that every page except the last is full."""
        found, start = [], ""
        while True:
            page = self.page(master, "%s&limit=%d&start=%s" % (target, limit, start))
            entries = [entry for member in members for entry in page[member]]
            found += entries
            start = page["next"]
            if not start:
                return found
            self.assertEqual(len(entries), limit)


class Lists(ShardListTest):
    def test_shards_give_the_same_listings_as_one_master(self):
        store = self.new_store(**ONE_DISK)
        # The odd keys have bytes that need encoding, and one is 1024 bytes long.
        odd = [b"/o/%c%c+&" % (number, 256 - number) for number in range(1, 256, 3)] + [b"/" + b"\xff" * 1023]
        self.fill(store, odd + [b"/d%02d/%d" % (number % 50, number) for number in range(200)])
        for number in range(20):
            self.ask(store.master, "UNLINK", "/d%02d/%d" % (number, number), status=204)
        long = "%FF" * 1000
        # The targets include an empty result, an encoded "admin", and very long parameters.
        targets = ["/?list", "/o/?list&limit=70", "/?unlinked", "/none?list", "/%61dmin/?list",
                   "/?list&start=/d4", "/?list&start=/d4" + "!" * 3000, "/admin/keys?work",
                   "/%s?list&sizes&start=/%s&delimiter=%s" % (long, long, "!" * 1000)]

        def lists(master):
            return {"single pages": [self.ask(master, "GET", target).body for target in targets],
                    "prefix": self.all_pages(master, "/d?list", 7, "keys"),
                    "unlinked": self.all_pages(master, "/?unlinked", 1, "keys"),
                    "sizes": self.all_pages(master, "/?list&sizes", 33, "values"),
                    "folders": self.all_pages(master, "/?list&sizes&delimiter=/", 40, "values", "folders"),
                    "records": self.all_pages(master, "/admin/keys?", 50, "records")}

        before = lists(store.master)
        self.assertEqual(before["sizes"][0]["md5"], md5(b"value"))

        # After two shards have joined, each master gives the same listings.
        store.join()
        store.join()
        for master in store.shards:
            self.assertEqual(lists(master), before)

        # Each of the odd keys is in exactly one shard's own listing.
        for target, member in ("/admin/keys?own&restored", "records"), ("/?list&sizes&own", "values"):
            entries = [entry for master in store.shards for entry in self.page(master, target)[member]]
            keys = [urllib.parse.unquote_to_bytes(entry["key"]) for entry in entries]
            self.assertEqual(sorted(key for key in keys if not key.startswith(b"/d")), sorted(odd))

        # A master whose shard has left still lists the whole store.
        store.remove(store.master)
        self.assertEqual(lists(store.master), before)

    @races
    def test_while_shards_come_and_go(self):
        store = self.new_store(**ONE_DISK)
        keys = self.fill(store, ["/k%04d" % number for number in range(2500)])
        numbers = itertools.count()
        written = threading.Event()

        def write():
            key = "/w%d" % next(numbers)
            self.ask(store.master, "PUT", key, b"value", 201)
            self.assertEqual(self.page(store.master, "/w?list")["keys"], [key])
            self.ask(store.master, "DELETE", key, status=204)
            written.set()

        def assert_complete(found):
            self.assertTrue(found == keys, set(found) ^ set(keys))

        def list_as_stream():
            assert_complete(self.streamed_keys(store.master, "/k?list"))

        def list_in_pages():
            assert_complete(self.all_pages(store.master, "/k?list", 900, "keys"))

        def list_with_sizes():
            entries = self.all_pages(store.master, "/k?list&sizes", 1000, "values")
            assert_complete([entry["key"] for entry in entries])

        with meanwhile(write, list_as_stream, list_in_pages, list_with_sizes):
            second = store.join()
            store.join()
            store.remove(second)
            written.clear()
            # The write in progress may have been redirected to that shard.
            wait_for("another write has finished", written.is_set)
            second.stop()
            store.remove(store.master)
            store.join()

    def test_a_shard_that_is_down_is_named(self):
        store = self.new_store(shards=2, **ONE_DISK)
        second = store.shards[1]
        second.pause()
        try:
            for target in "/?list", "/?list&limit=5", "/?list&sizes", "/admin/keys", "/?watch":
                self.assertIn(b"shard 2 (", self.expect(fetch("GET", store.url + target), 503).body)
        finally:
            second.resume()
        self.assertEqual(self.page(store.master, "/?list")["keys"], [])


class Watch:
    """A watch that reads events only when the test asks for them."""

    def __init__(self, test, master, target="/?watch", headers=None):
        self.connection = http.client.HTTPConnection("127.0.0.1", master.port, timeout=30 * SLOW)
        test.addCleanup(self.connection.close)
        self.connection.request("GET", target, headers=headers or {})
        self.answer = self.connection.getresponse()
        test.assertEqual(self.answer.status, 200)
        self.id = self.block()["id"]

    def block(self):
        """Reads up to the next empty line, and returns the fields by name."""
        lines = iter(lambda: self.answer.readline().decode().rstrip("\n"), "")
        return dict(line.split(": ", 1) for line in lines)

    def take(self, count):
        """Returns `count` events, or fewer if the watch ends or sends four heartbeats in a row. A heartbeat
        is a comment line, so its field has an empty name."""
        events, idle = [], 0
        while len(events) < count and idle < 4 and (block := self.block()):
            self.id = block.get("id", self.id)
            idle = 0 if "data" in block else idle + (block[""] == "heartbeat")
            if "data" in block:
                events.append(dict(json.loads(block["data"]), event=block["event"]))
        return events


class Watches(ShardListTest):
    def new_store(self, *args, options=(), **more):
        """Also sets up `sizes`, which counts the writes to each of 24 keys."""
        self.sizes = {"/k%d" % number: 0 for number in range(24)}
        return super().new_store(*args, master_options=["--overwrite", *options], **ONE_DISK, **more)

    def write_every_key(self, master):
        """The size of each object is the number of writes to its key."""
        for key in self.sizes:
            self.sizes[key] += 1
            self.ask(master, "PUT", key, b"x" * self.sizes[key], 201)

    def assert_has_every_write(self, events):
        for key, size in self.sizes.items():
            sizes = [event["size"] for event in events if event.get("key") == key]
            self.assertEqual(sizes, list(range(1, size + 1)))

    @races
    def test_while_shards_come_and_go(self):
        store = self.new_store()
        watch = Watch(self, store.master, "/k?watch")
        events = []

        with meanwhile(lambda: self.write_every_key(store.master)):
            store.join()
            third = store.join()
            while not re.search(r"-3\.[1-9]", watch.id):  # The watch must meet the shard before it leaves.
                events.append(*watch.take(1))
            store.remove(third)
            store.remove(store.master)
            fourth = store.join()

        # The watch's ID follows the shards that remain.
        self.write_every_key(fourth)
        events += watch.take(sum(self.sizes.values()) - len(events))
        self.assertRegex(watch.id, r"^2\.\d+-4\.\d+$")

        # The watch ends with its master, and can be resumed at another shard without losing an event.
        store.master.stop()
        self.assertEqual(watch.take(1), [])
        self.ask(fourth, "PUT", "/other", b"x", 201)
        self.write_every_key(fourth)
        resumed = Watch(self, fourth, "/k?watch&since=" + watch.id)
        self.assert_has_every_write(events + resumed.take(len(self.sizes)))

    def test_a_watch_resumes_at_any_shard_and_keeps_each_keys_order(self):
        store = self.new_store()
        first = since = Watch(self, store.master).id
        for _ in range(2):
            self.write_every_key(store.master)
            self.write_every_key(store.master)
            store.join()
        self.write_every_key(store.master)

        # The watch is resumed at another shard after every ten events.
        events = []
        for master in store.shards * 4:
            events += Watch(self, master, "/?watch&since=0", {"Last-Event-ID": since}).take(10)
            since = events[-1]["sequence"]
        self.assert_has_every_write(events)

        # The commands see the whole store too.
        line = store.run_larder("watch", "--since", events[-2]["sequence"], "-n", "1").stdout
        self.assertEqual(line.split()[1:3], ["overwrite", events[-1]["key"]])
        self.assertEqual(len(store.run_larder("ls").stdout.split()), 24)
        self.assertIn("24", store.run_larder("du").stdout)

        # A malformed ID gets 400. An ID gets 410 if it has an unknown shard, is in the future, or lacks
        # shard 1.
        self.ask(store.master, "GET", "/?watch&since=1.", status=400)
        for wrong in since + "-4.0", since + "000", since.split("-", 1)[1]:
            self.ask(store.master, "GET", "/?watch&since=" + wrong, status=410)

        # If a shard has left, the command suggests an ID that continues without it.
        store.remove(store.shards[2])
        refusal = store.run_larder("watch", "--since", first, exit_status=1)
        self.assertRegex(refusal.stderr, r"--since 1\.\d+-2\.\d+-3\.left")

    def test_events_that_are_lost_are_told_of(self):
        store = self.new_store(shards=2, options=["--max-watchers", "1"])
        second = store.shards[1]
        watch = Watch(self, store.master)
        self.expect(fetch("GET", store.url + "/?watch"), 503)  # --max-watchers allows no second watch.

        # A shard's crash ends the watch with the event "behind", from which a new watch can continue.
        second.kill()
        second.start()
        behind, = watch.take(2)  # The watch ends after one event.
        self.assertEqual(behind["event"], "behind")
        self.write_every_key(second)
        self.ask(second, "GET", "/?list")
        self.assert_has_every_write(Watch(self, second, "/?watch&since=" + behind["sequence"]).take(24))

    def test_a_client_has_his_rights_and_no_more(self):
        secret, app = Secret(), basic("app:pw")
        # Each line has an access key, its secret key, its permissions and perhaps a prefix.
        accounts = file_with("anonymous - admin\napp pw read /k\nreader pw read\n")
        store = self.new_store(shards=2, volume_options=secret.options,
                               options=[*secret.options, "--credentials", accounts])

        # A watch and a listing cover the permitted prefix on both shards.
        watch = Watch(self, store.master, "/k?watch", app)
        self.write_every_key(store.master)
        self.assert_has_every_write(watch.take(24))
        # /k1 and /k10 to /k19 are 11 keys. The parameter "prefix" can only narrow the path.
        for prefix, count in ("/k1", 11), ("/", 0):
            page = fetch("GET", f"{store.url}/k1?list&sizes&prefix={prefix}&hidden", None, app)
            self.assertEqual(len(json.loads(page.body)["values"]), count)

        # Clients cannot use the requests that shards send to each other.
        for target in "/admin/catalog?prefix=/&hidden", "/admin/events?prefix=/":
            self.expect(fetch("GET", store.url + target, None, basic("reader:pw")), 403)

        # Nor can a client exceed its prefix with &rows, the form of listing that shards merge. Every account
        # may list what anonymous users may list, so they must lose that permission first.
        with open(accounts, "w") as file:
            file.write("app pw read /k\n")
        wait_for("the master has reloaded its accounts",
                 lambda: fetch("GET", store.url + "/?list").status == 401)
        self.expect(fetch("GET", store.url + "/?list&own&rows&limit=9", None, app), 403)

    @unittest.skipUnless(have_etcd(), "needs etcd 3.4 or later")
    def test_a_watch_outlives_the_leader_of_a_shard(self):
        store = self.new_store(Groups, masters=2, etcds=1)
        follower = next(master for master in store.masters if not store.report(master)["writes"])
        self.ask(follower, "GET", "/?list")
        watch = Watch(self, follower)
        self.write_every_key(follower)
        group = store.join_group()
        self.write_every_key(follower)
        events = watch.take(48)

        # The leader of the second shard stops. Listings and the watch stay complete.
        leader = next(master for master in group if store.report(master)["writes"])
        leader.stop()
        for master in store.running_masters():
            self.assertEqual(self.page(master, "/?list")["keys"], sorted(self.sizes))
        self.write_every_key(follower)
        self.assert_has_every_write(events + watch.take(24))


if __name__ == "__main__":
    unittest.main()
