"""In a cluster, a DELETE responds before its last commit, and later requests do not notice."""
import json

from harness import SLOW, poll
from http11 import Client
from masters import MastersTest, base64_of


class EarlyDeletes(MastersTest):
    def setUp(self):
        self.c = self.new_masters(masters=1, volumes=1, replicas=1)
        self.client = Client()
        self.addCleanup(self.client.close)

    def send(self, method, path, body=None, headers=None):
        return self.client.request(method, self.c.url + path, body, headers or {})

    def put_and_delete(self):
        self.expect(self.send("PUT", "/k", b"x"), 201)
        self.expect(self.send("DELETE", "/k"), 204)

    def appends(self):
        head = self.c.etcd("kv/range", key=base64_of(b"/larder/head"))[1]["kvs"][0]
        return int(head["version"])

    def test_deletes_share_their_last_commit_with_the_next_one(self):
        def appends_are_saved():
            keys = [f"/k{number}" for number in range(20)]
            for key in keys:
                self.expect(self.send("PUT", key, b"x"), 201)
            before = self.appends()
            for key in keys:
                self.expect(self.send("DELETE", key), 204)
            return self.appends() - before < 1.5 * len(keys)
        poll("most DELETEs take one append", 30 * SLOW, appends_are_saved, every=1)

    def test_the_key_is_completely_gone_after_the_response(self):
        for _ in range(5):
            self.put_and_delete()
            self.expect(self.send("GET", "/k?record"), 404)
            self.put_and_delete()
            self.assertEqual(json.loads(self.send("GET", "/admin/keys?work").body)["records"], [])
            self.put_and_delete()
            self.assertNotIn(b"tombstone", self.send("GET", "/admin/checkpoint").body)
            self.put_and_delete()
            self.expect(self.send("DELETE", "/k"), 404)
            self.put_and_delete()
            self.expect(self.send("PUT", "/k", b"y", {"If-Match": "*"}), 412)
            self.put_and_delete()
            self.expect(self.send("PUT", "/k", b"y", {"If-None-Match": "*"}), 201)
            self.assertEqual(self.c.record("/k")["generation"], 0)
            self.expect(self.send("DELETE", "/k"), 204)

    def test_a_master_that_stops_makes_the_last_commit(self):
        self.expect(self.send("PUT", "/k", b"x"), 201)
        before = self.appends()
        self.expect(self.send("DELETE", "/k"), 204)
        self.c.master.stop()
        self.assertGreaterEqual(self.appends(), before + 2)
        self.c.start_master()
        self.expect(self.c.get_at(self.c.master, "/k", "record"), 404)
