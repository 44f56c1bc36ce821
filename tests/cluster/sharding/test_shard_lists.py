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
WATCHED_KEYS = [f"/k{number}" for number in range(24)]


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
        """Stores b"value" under each key, and returns the keys in the order of a listing."""
        with ThreadPoolExecutor(16) as pool:
            list(pool.map(lambda key: self.ask(store.master, "PUT", quote(key), b"value", status=201), keys))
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

    def all_pages(self, master, target, *, limit, members):
        """Returns the entries in these members of all pages' JSON, and checks that every page except the
        last is full."""
        found = []
        start = ""
        while True:
            page = self.page(master, f"{target}&limit={limit}&start={start}")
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
        in_50_folders = [b"/d%02d/%d" % (number % 50, number) for number in range(200)]
        self.fill(store, odd + in_50_folders)
        for key in in_50_folders[:20]:  # UNLINK hides a key from all listings except ?unlinked.
            self.ask(store.master, "UNLINK", key.decode(), status=204)

        long = "%FF" * 1000
        single_pages = {
            "everything": "/?list",
            "limit": "/o/?list&limit=70",
            "unlinked keys": "/?unlinked",
            "empty result": "/none?list",
            "encoded admin prefix": "/%61dmin/?list",
            "start": "/?list&start=/d4",
            "long start": "/?list&start=/d4" + "!" * 3000,
            "records with pending work": "/admin/keys?work",
            "long prefix, start and delimiter": f"/{long}?list&sizes&start=/{long}&delimiter=" + "!" * 1000,
        }

        def lists(master):
            found = {case: self.ask(master, "GET", target).body for case, target in single_pages.items()}
            found["prefix"] = self.all_pages(master, "/d?list", limit=7, members=["keys"])
            found["unlinked"] = self.all_pages(master, "/?unlinked", limit=1, members=["keys"])
            found["sizes"] = self.all_pages(master, "/?list&sizes", limit=33, members=["values"])
            found["folders"] = self.all_pages(master, "/?list&sizes&delimiter=/", limit=40,
                                              members=["values", "folders"])
            found["records"] = self.all_pages(master, "/admin/keys?", limit=50, members=["records"])
            return found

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
    def test_listings_stay_complete_while_shards_come_and_go(self):
        store = self.new_store(**ONE_DISK)
        keys = self.fill(store, ["/k%04d" % number for number in range(2500)])
        numbers = itertools.count()
        written = threading.Event()

        def write():
            key = "/w%d" % next(numbers)
            self.ask(store.master, "PUT", key, b"value", status=201)
            self.assertEqual(self.page(store.master, "/w?list")["keys"], [key])
            self.ask(store.master, "DELETE", key, status=204)
            written.set()

        def assert_complete(found):
            self.assertTrue(found == keys, set(found) ^ set(keys))

        def list_as_stream():
            assert_complete(self.streamed_keys(store.master, "/k?list"))

        def list_in_pages():
            assert_complete(self.all_pages(store.master, "/k?list", limit=900, members=["keys"]))

        def list_with_sizes():
            entries = self.all_pages(store.master, "/k?list&sizes", limit=1000, members=["values"])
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
                refusal = self.expect(fetch("GET", store.url + target), 503)
                self.assertIn(b"shard 2 (", refusal.body)
        finally:
            second.resume()

        # Listings work again when the shard is back.
        self.assertEqual(self.page(store.master, "/?list")["keys"], [])


class Watch:
    """A watch that reads events only when the test asks for them."""

    def __init__(self, test, master, target="/?watch", headers=None):
        self.connection = http.client.HTTPConnection("127.0.0.1", master.port, timeout=30 * SLOW)
        test.addCleanup(self.connection.close)
        self.connection.request("GET", target, headers=headers or {})
        self.response = self.connection.getresponse()
        test.assertEqual(self.response.status, 200)
        self.id = self.block()["id"]

    def block(self):
        """Reads up to the next empty line, and returns the fields by name."""
        fields = {}
        while line := self.response.readline().decode().rstrip("\n"):
            name, value = line.split(": ", 1)
            fields[name] = value
        return fields

    def take(self, count):
        """Returns `count` events, or fewer if the watch ends or sends four heartbeats in a row."""
        events = []
        heartbeats = 0
        while len(events) < count and heartbeats < 4:
            block = self.block()
            if not block:
                break
            self.id = block.get("id", self.id)
            if "data" in block:
                events.append(dict(json.loads(block["data"]), event=block["event"]))
                heartbeats = 0
            elif block[""] == "heartbeat":  # A heartbeat is a comment line, so its field has no name.
                heartbeats += 1
        return events


class Watches(ShardListTest):
    def setUp(self):
        self.writes = dict.fromkeys(WATCHED_KEYS, 0)  # write_every_key() counts the writes to each key here.

    def overwritable_store(self, *args, options=(), **more):
        return self.new_store(*args, master_options=["--overwrite", *options], **ONE_DISK, **more)

    def write_every_key(self, master):
        """The size of each object is the number of writes to its key, so an event shows which write it is."""
        for key in WATCHED_KEYS:
            self.writes[key] += 1
            self.ask(master, "PUT", key, b"x" * self.writes[key], status=201)

    def assert_has_every_write(self, events):
        """Checks that each write has exactly one event, and that the events of a key are in order."""
        for key, count in self.writes.items():
            sizes = [event["size"] for event in events if event.get("key") == key]
            self.assertEqual(sizes, list(range(1, count + 1)))

    @races
    def test_a_watch_loses_no_event_while_shards_come_and_go(self):
        store = self.overwritable_store()
        watch = Watch(self, store.master, "/k?watch")
        events = []

        with meanwhile(lambda: self.write_every_key(store.master)):
            store.join()
            third = store.join()
            # The watch must have had an event from shard 3 before that shard leaves.
            while not re.search(r"-3\.[1-9]", watch.id):
                [event] = watch.take(1)
                events.append(event)
            store.remove(third)
            store.remove(store.master)
            fourth = store.join()

        # The watch's ID follows the shards that remain.
        self.write_every_key(fourth)
        events += watch.take(sum(self.writes.values()) - len(events))
        self.assertRegex(watch.id, r"^2\.\d+-4\.\d+$")

        # The watch ends with its master, and can be resumed at another shard without losing an event.
        store.master.stop()
        self.assertEqual(watch.take(1), [])
        self.ask(fourth, "PUT", "/other", b"x", status=201)  # This key is outside the watched prefix.
        self.write_every_key(fourth)
        resumed = Watch(self, fourth, "/k?watch&since=" + watch.id)
        events += resumed.take(len(WATCHED_KEYS))
        self.assert_has_every_write(events)

    def store_with_history(self):
        """Returns a store that grew to three shards during five writes to each key, and the ID of a watch
        from before the first write."""
        store = self.overwritable_store()
        first_id = Watch(self, store.master).id
        for _ in range(2):
            self.write_every_key(store.master)
            self.write_every_key(store.master)
            store.join()
        self.write_every_key(store.master)
        return store, first_id

    def read_history(self, store, since):
        """Reads the 120 events of store_with_history(), and moves to the next shard after every ten."""
        events = []
        for master in store.shards * 4:
            # The header overrides the parameter, as when a browser reconnects.
            watch = Watch(self, master, "/?watch&since=0", headers={"Last-Event-ID": since})
            events += watch.take(10)
            since = events[-1]["sequence"]
        return events

    def test_a_watch_resumes_at_any_shard_and_keeps_each_keys_order(self):
        store, first_id = self.store_with_history()

        events = self.read_history(store, since=first_id)

        self.assert_has_every_write(events)

    def test_the_commands_see_all_shards(self):
        store, first_id = self.store_with_history()
        *_, last_but_one, last = self.read_history(store, since=first_id)

        line = store.run_larder("watch", "--since", last_but_one["sequence"], "-n", "1").stdout
        _, kind, key, *_ = line.split()
        self.assertEqual(kind, "overwrite")
        self.assertEqual(key, last["key"])

        self.assertEqual(len(store.run_larder("ls").stdout.split()), len(WATCHED_KEYS))
        self.assertIn(str(len(WATCHED_KEYS)), store.run_larder("du").stdout)

    def test_a_watch_refuses_an_id_from_which_it_cannot_continue(self):
        store, first_id = self.store_with_history()
        last_id = self.read_history(store, since=first_id)[-1]["sequence"]

        cases = {
            "malformed": ("1.", 400),
            "unknown shard": (last_id + "-4.0", 410),
            "in the future": (last_id + "000", 410),
            "without shard 1": (last_id.split("-", 1)[1], 410),
        }
        for case, (wrong_id, status) in cases.items():
            with self.subTest(case):
                self.ask(store.master, "GET", "/?watch&since=" + wrong_id, status=status)

        # If a shard has left, the command suggests an ID that continues without it.
        store.remove(store.shards[2])
        refusal = store.run_larder("watch", "--since", first_id, exit_status=1)
        self.assertRegex(refusal.stderr, r"--since 1\.\d+-2\.\d+-3\.left")

    def test_events_that_are_lost_are_told_of(self):
        store = self.overwritable_store(shards=2, options=["--max-watchers", "1"])
        second = store.shards[1]
        watch = Watch(self, store.master)
        self.expect(fetch("GET", store.url + "/?watch"), 503)  # --max-watchers allows no second watch.

        # A shard's crash ends the watch with the event "behind".
        second.kill()
        second.start()
        [behind] = watch.take(2)  # The watch ends after one event.
        self.assertEqual(behind["event"], "behind")

        # A new watch can continue from that event.
        self.write_every_key(second)
        self.ask(second, "GET", "/?list")  # This waits until the restarted shard reaches the other one.
        resumed = Watch(self, second, "/?watch&since=" + behind["sequence"])
        self.assert_has_every_write(resumed.take(len(WATCHED_KEYS)))

    def test_a_client_has_his_rights_and_no_more(self):
        secret = Secret()
        app = basic("app:pw")
        # Each line has an access key, its secret key, its permissions and perhaps a prefix.
        accounts = file_with("anonymous - admin\napp pw read /k\nreader pw read\n")
        store = self.overwritable_store(shards=2, volume_options=secret.options,
                                        options=[*secret.options, "--credentials", accounts])

        def count_below_k1(prefix):
            page = fetch("GET", f"{store.url}/k1?list&sizes&prefix={prefix}&hidden", headers=app)
            return len(json.loads(page.body)["values"])

        # A watch and a listing cover the permitted prefix on both shards.
        watch = Watch(self, store.master, "/k?watch", headers=app)
        self.write_every_key(store.master)
        self.assert_has_every_write(watch.take(len(WATCHED_KEYS)))
        self.assertEqual(count_below_k1(prefix="/k1"), 11)  # These are /k1, and /k10 to /k19.
        self.assertEqual(count_below_k1(prefix="/"), 0)  # The parameter can only narrow the path.

        # Clients cannot use the requests that shards send to each other.
        for target in "/admin/catalog?prefix=/&hidden", "/admin/events?prefix=/":
            self.expect(fetch("GET", store.url + target, headers=basic("reader:pw")), 403)

        # Nor can a client exceed its prefix with &rows, the form of listing that shards merge. Every account
        # may list what anonymous users may list, so they must lose that permission first.
        with open(accounts, "w") as file:
            file.write("app pw read /k\n")
        wait_for("the master has reloaded its accounts",
                 lambda: fetch("GET", store.url + "/?list").status == 401)
        self.expect(fetch("GET", store.url + "/?list&own&rows&limit=9", headers=app), 403)

    @unittest.skipUnless(have_etcd(), "needs etcd 3.4 or later")
    def test_a_watch_outlives_the_leader_of_a_shard(self):
        store = self.overwritable_store(Groups, masters=2, etcds=1)
        # Only a leader reports "writes".
        follower = next(master for master in store.masters if not store.report(master)["writes"])
        self.ask(follower, "GET", "/?list")  # This waits until the follower serves.

        # The watch at the follower covers writes before and after a second shard joins.
        watch = Watch(self, follower)
        self.write_every_key(follower)
        group = store.join_group()
        self.write_every_key(follower)
        events = watch.take(2 * len(WATCHED_KEYS))

        # The leader of the second shard stops. Listings and the watch stay complete.
        leader = next(master for master in group if store.report(master)["writes"])
        leader.stop()
        for master in store.running_masters():
            self.assertEqual(self.page(master, "/?list")["keys"], sorted(WATCHED_KEYS))
        self.write_every_key(follower)
        events += watch.take(len(WATCHED_KEYS))
        self.assert_has_every_write(events)


if __name__ == "__main__":
    unittest.main()
