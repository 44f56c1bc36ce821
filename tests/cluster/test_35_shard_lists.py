"""Lists and watches are of the whole store, from any master, also while shards come and go."""
import contextlib
import json
import signal
import threading
import unittest
import urllib.parse
from concurrent.futures import ThreadPoolExecutor

from harness import SLOW, fetch, md5, poll, quote
from shards import ShardsTest

SMALL = dict(volumes=1, subvolumes=1)
raw = urllib.parse.unquote_to_bytes


@contextlib.contextmanager
def meanwhile(*steps):
    """Each step is done again and again, by a thread of its own."""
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
        for one in running:
            one.result()


class Asking(ShardsTest):
    def ask(self, master, method, target, body=None, status=200):
        """On a busy machine a batch may be in flight for longer than a request waits."""
        answers = []
        poll("an answer to " + target, 30 * SLOW, lambda: answers.append(
            fetch(method, master.url + target, body, follow=True)) or answers[-1].status not in (409, 503))
        return self.expect(answers[-1], status)

    def fill(self, store, keys):
        with ThreadPoolExecutor(16) as pool:
            list(pool.map(lambda key: self.ask(store.master, "PUT", quote(key), b"value", 201), keys))
        return sorted(keys)

    def page(self, master, target):
        return json.loads(self.ask(master, "GET", target).body)

    def paged(self, master, target, limit, *members):
        """All pages but the last are full."""
        found, start = [], ""
        while True:
            page = self.page(master, "%s&limit=%d&start=%s" % (target, limit, start))
            entries = [entry for member in members for entry in page[member]]
            found += entries
            start = page["next"]
            if not start:
                return found
            self.assertEqual(len(entries), limit)


class Lists(Asking):
    def test_they_are_what_one_master_gave(self):
        store = self.new_store(**SMALL)
        odd = [b"/o/%c%c+&" % (n, 256 - n) for n in range(1, 256, 3)] + [b"/" + b"\xff" * 1023]
        self.fill(store, odd + [b"/d%02d/%d" % (n % 50, n) for n in range(200)])
        for n in range(20):
            self.ask(store.master, "UNLINK", "/d%02d/%d" % (n, n), status=204)
        long = "%FF" * 1000

        def lists(master):
            return [self.ask(master, "GET", target).body for target in (
                "/?list", "/o/?list&limit=70", "/?unlinked", "/none?list", "/%61dmin/?list", "/?list&start=/d4",
                "/?list&start=/d4" + "!" * 3000, "/admin/keys?work",
                "/%s?list&sizes&start=/%s&delimiter=%s" % (long, long, "!" * 1000))] + [
                self.paged(master, "/d?list", 7, "keys"), self.paged(master, "/?unlinked", 1, "keys"),
                self.paged(master, "/?list&sizes", 33, "values"),
                self.paged(master, "/?list&sizes&delimiter=/", 40, "values", "folders"),
                self.paged(master, "/admin/keys?", 50, "records")]
        before = lists(store.master)
        self.assertEqual(before[-3][0]["md5"], md5(b"value"))
        store.join()
        store.join()
        for master in store.shards:
            self.assertEqual(lists(master), before)
        for target, member in ("/admin/keys?own&restored", "records"), ("/?list&sizes&own", "values"):
            parts = [raw(e["key"]) for master in store.shards for e in self.page(master, target)[member]]
            self.assertEqual(sorted(key for key in parts if key[:2] != b"/d"), sorted(odd))
        store.remove(store.master)
        self.assertEqual(lists(store.master), before)

    def test_while_shards_come_and_go(self):
        store = self.new_store(**SMALL)
        keys = self.fill(store, ["/k%04d" % n for n in range(2500)])
        turns = iter(range(10 ** 9))

        def write():
            key = "/w%d" % next(turns)
            self.ask(store.master, "PUT", key, b"value", 201)
            self.assertEqual(self.page(store.master, "/w?list")["keys"], [key])
            self.ask(store.master, "DELETE", key, status=204)

        def same(found):
            self.assertTrue(found == keys, set(found) ^ set(keys))
        with meanwhile(write, lambda: same(self.page(store.master, "/k?list")["keys"]),
                       lambda: same(self.paged(store.master, "/k?list", 900, "keys")),
                       lambda: same([v["key"] for v in self.paged(store.master, "/k?list&sizes", 1000, "values")])):
            second = store.join()
            store.join()
            store.remove(second)
            second.stop()
            store.remove(store.master)
            store.join()

    def test_a_shard_that_is_down_is_named(self):
        store = self.new_store(shards=2, **SMALL)
        second = store.shards[1]
        second.process.send_signal(signal.SIGSTOP)
        try:
            for target in "/?list", "/?list&limit=5", "/?list&sizes", "/admin/keys":
                self.assertIn(b"shard 2 (", self.expect(fetch("GET", store.url + target), 503).body)
        finally:
            second.process.send_signal(signal.SIGCONT)
        self.assertEqual(self.page(store.master, "/?list")["keys"], [])


if __name__ == "__main__":
    unittest.main()
