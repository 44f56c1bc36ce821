"""In a cluster, a DELETE responds before its last commit, and later requests do not notice.

A DELETE first replaces the key's record with a tombstone, which stays until the replicas are gone. The last
commit removes that tombstone. Each commit reaches the other masters through an append to their log in etcd.
"""
import json

from http11 import Client
from masters import MastersTest, base64_of
from timing import has_speed_limit, speed_limit


class EarlyDeletes(MastersTest):
    def setUp(self):
        self.cluster = self.new_masters(masters=1, volumes=1, replicas=1)
        self.client = Client()
        self.addCleanup(self.client.close)

    def send(self, method, path, body=None, headers=None):
        return self.client.request(method, self.cluster.url + path, body, headers or {})

    def put_and_delete(self):
        self.expect(self.send("PUT", "/k", b"x"), 201)
        self.expect(self.send("DELETE", "/k"), 204)

    def count_appends(self):
        """Returns how often the masters have appended to their log in etcd."""
        head = self.cluster.etcd("kv/range", key=base64_of(b"/larder/head"))[1]["kvs"][0]
        # Each append rewrites this key, and etcd's `version` counts the writes of a key.
        return int(head["version"])

    @has_speed_limit
    def test_deletes_share_their_last_commit_with_the_next_one(self):
        """That happens only if the next DELETE arrives within a few milliseconds."""
        keys = [f"/k{number}" for number in range(40)]
        for key in keys:
            self.expect(self.send("PUT", key, b"x"), 201)

        before = self.count_appends()
        for key in keys:
            self.expect(self.send("DELETE", key), 204)
        speed_limit("appends per DELETE", (self.count_appends() - before) / len(keys), 1.5)

        for key in keys:
            self.expect(self.send("GET", key + "?record"), 404)

    def test_the_key_is_completely_gone_after_the_response(self):
        for _ in range(5):
            # Right after a DELETE, no record, pending work or tombstone is visible.
            self.put_and_delete()
            self.expect(self.send("GET", "/k?record"), 404)
            self.put_and_delete()
            self.assertEqual(json.loads(self.send("GET", "/admin/keys?work").body)["records"], [])
            self.put_and_delete()
            self.assertNotIn(b"tombstone", self.send("GET", "/admin/checkpoint").body)

            # Later writes find the key absent, and a new object begins at generation 0. It would get a
            # higher generation (version number) if the index still had a record of the key.
            self.put_and_delete()
            self.expect(self.send("DELETE", "/k"), 404)
            self.put_and_delete()
            self.expect(self.send("PUT", "/k", b"y", {"If-Match": "*"}), 412)
            self.put_and_delete()
            self.expect(self.send("PUT", "/k", b"y", {"If-None-Match": "*"}), 201)
            self.assertEqual(self.cluster.record("/k")["generation"], 0)
            self.expect(self.send("DELETE", "/k"), 204)
