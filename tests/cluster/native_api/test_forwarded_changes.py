"""A master forwards the changes that another master must make. An upload streams, and never arrives in part.

clients/native_api/test_native_clients.py has the ordinary cases, with real clients.
"""
import os

from harness import SANITIZED, Raw, build_release, curl, fetch, from_release
from masters import MastersTest
from shards import Groups, ShardsTest
from waiting import wait_for

MIB = 1 << 20
STORE = {"masters": 2, "etcds": 1, "volumes": 1, "master_options": ["--overwrite"]}


def chunk(data):
    return b"%x\r\n%s\r\n" % (len(data), data)


class Follower(MastersTest):
    def setUp(self):
        super().setUp()
        self.store = self.new_masters(**STORE)
        (self.follower,) = self.store.followers()
        self.url = self.follower.url + "/k"
        self.expect(fetch("PUT", self.url, b"old", follow=False), 201)

    def test_a_large_upload_needs_little_memory(self):
        size = 256 * MIB
        source = self.store.path("source")
        with open(source, "wb") as file:
            file.truncate(size)
        peak_before = self.follower.peak_memory()

        self.expect(curl("-T", source, self.url, timeout=600), 201)

        self.assertEqual(fetch("HEAD", self.url, follow=True).headers["content-length"], str(size))
        if not SANITIZED:  # A sanitizer keeps freed memory.
            self.assertLess(self.follower.peak_memory() - peak_before, 16 * MIB)

    def test_an_interrupted_upload_leaves_the_old_object(self):
        beginnings = {"/sized": b"Content-Length: %d\r\n\r\n" % (2 * MIB) + bytes(MIB),
                      "/chunked": b"Transfer-Encoding: chunked\r\n\r\n" + chunk(bytes(MIB))}

        for key, beginning in beginnings.items():
            with self.subTest(key):
                self.interrupt_upload(key, beginning)

                self.assertEqual(self.store.get(key).body, b"old")

    def interrupt_upload(self, key, beginning):
        """Stores "old", sends the beginning of another upload, and waits until the leader has ended it."""
        self.expect(self.store.put(key, "old"), 201)

        # The record lists the files of an unfinished upload as garbage.
        with Raw(self.follower.port) as connection:
            connection.send(b"PUT %s HTTP/1.1\r\nHost: a\r\n%s" % (key.encode(), beginning))
            wait_for("the leader has begun the upload", lambda: self.store.record(key).get("garbage"))

        # A change gets 409 while the upload has the key's lock.
        wait_for("the upload has ended", lambda: self.store.put(key, "x", If_None_Match="*").status == 412)

    def test_the_outcome_is_unknown_if_the_leader_dies_during_an_upload(self):
        leader = self.store.writer()

        with Raw(self.follower.port, timeout=600) as connection:
            connection.send(b"PUT /k HTTP/1.1\r\nHost: a\r\nContent-Length: 9\r\n\r\nnew")
            wait_for("the leader has begun the upload", lambda: self.store.record("/k").get("garbage"))
            leader.kill()
            connection.send(b"object")
            response = connection.answer("PUT")

        self.assertEqual(self.expect(response, 503).headers["larder-outcome"], "unknown")

    def test_the_refusal_of_a_large_upload_reaches_the_client(self):
        content = os.urandom(16 * MIB)

        for _ in range(10):  # The leader's response races with the body.
            refusal = curl("-H", "If-None-Match: *", "-T", "-", self.url, data=content)
            self.expect(refusal, 412)

    def test_a_chunked_request_for_an_admin_route_is_not_redirected(self):
        refusal = curl("-L", "-T", "-", self.follower.url + "/admin/add-volume", data=b"localhost:1")

        self.assertIn(b"Content-Length", self.expect(refusal, 411).body)


class Upgrade(ShardsTest):
    def test_a_follower_forwards_changes_to_masters_of_the_previous_release(self):
        store = self.new_store(Groups, **STORE)
        other_shard = store.join()
        keys = [store.key_of(store.master), store.key_of(other_shard)]

        # The first master leads again before the second one returns.
        leader, follower = store.masters
        follower.stop()
        for master in (leader, other_shard):
            master.stop()
            master.argv = from_release(build_release("3ec691d9"), master.argv)
            master.start()
        self.assertIs(store.writer(), leader)
        follower.start()
        store.wait_connected()

        for key in keys:
            self.expect(curl("-T", "-", follower.url + key, data=b"streamed"), 201)
            self.assertEqual(fetch("GET", follower.url + key, follow=True).body, b"streamed")
