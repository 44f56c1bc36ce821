"""Tests that in a cluster, a DELETE responds before its last commit, and later requests do not notice.

A DELETE first replaces the key's record with a tombstone, which stays until the replicas are gone. The last
commit removes that tombstone. Each commit reaches the other masters through an append to their log in etcd.
"""
import json

from http11 import Client
from masters import MastersTest, base64_of
from timing import has_speed_limit, speed_limit

ATTEMPTS = 5  # A request must arrive before the last commit to prove anything, so each test tries again.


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
        _, response = self.cluster.etcd("kv/range", key=base64_of(b"/larder/head"))
        # Each append rewrites this key, and etcd's `version` counts the writes of a key.
        return int(response["kvs"][0]["version"])

    @has_speed_limit
    def test_deletes_share_their_last_commit_with_the_next_one(self):
        """That happens only if the next DELETE arrives within a few milliseconds."""
        keys = [f"/k{number}" for number in range(40)]
        for key in keys:
            self.expect(self.send("PUT", key, b"x"), 201)

        before = self.count_appends()
        for key in keys:
            self.expect(self.send("DELETE", key), 204)
        appends = self.count_appends() - before

        # Without sharing, each DELETE would need two appends.
        speed_limit("appends per DELETE", appends / len(keys), limit=1.5)
        for key in keys:
            self.expect(self.send("GET", key + "?record"), 404)

    def test_no_record_is_visible_right_after_a_delete(self):
        for _ in range(ATTEMPTS):
            self.put_and_delete()

            self.expect(self.send("GET", "/k?record"), 404)

    def test_no_pending_work_is_listed_right_after_a_delete(self):
        for _ in range(ATTEMPTS):
            self.put_and_delete()

            listing = self.send("GET", "/admin/keys?work")

            self.assertEqual(json.loads(listing.body)["records"], [])

    def test_a_copy_of_the_index_has_no_tombstone_right_after_a_delete(self):
        for _ in range(ATTEMPTS):
            self.put_and_delete()

            checkpoint = self.send("GET", "/admin/checkpoint")

            self.assertNotIn(b"tombstone", checkpoint.body)

    def test_a_second_delete_finds_no_key(self):
        for _ in range(ATTEMPTS):
            self.put_and_delete()

            self.expect(self.send("DELETE", "/k"), 404)

    def test_a_put_that_requires_the_key_fails_right_after_a_delete(self):
        for _ in range(ATTEMPTS):
            self.put_and_delete()

            self.expect(self.send("PUT", "/k", b"y", {"If-Match": "*"}), 412)

    def test_a_new_object_begins_at_generation_0_right_after_a_delete(self):
        """It would get a higher generation (version number) if the index still had a record of the key."""
        for _ in range(ATTEMPTS):
            self.put_and_delete()

            self.expect(self.send("PUT", "/k", b"y", {"If-None-Match": "*"}), 201)

            self.assertEqual(self.cluster.record("/k")["generation"], 0)
            self.expect(self.send("DELETE", "/k"), 204)
