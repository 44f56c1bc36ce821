"""A change whose response is lost is not sent again, because it could destroy a newer object.

A LossyRelay stands in front of a master, and loses the first request that begins with a given text, or the
response to that request. Its `count` is the number of such requests that it has seen. assert_object() checks an
object's content.
"""
import contextlib
import socket
import socketserver
import unittest
from pathlib import Path

from certificates import Authority
from command_runner import run_larder
from harness import Cluster, ClusterTest, Raw, fetch
from histories import versioning
from lossy_relay import LossyRelay
from masters import have_etcd
from s3 import S3Test, delete_document, text, with_endpoint
from s3_stores import S3Masters, ShardedS3Test
from tcp_relay import LoopbackServer

UNKNOWN = "may or may not have been made"
BAD_GATEWAY = b"HTTP/1.1 502 Bad Gateway\r\nContent-Length: 0\r\n\r\n"


class CommandTest(S3Test):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(**with_endpoint("--overwrite", volumes=1))

    def setUp(self):
        self.use_new_bucket(self.cluster.master)
        self.relay = self.enterContext(LossyRelay(self.cluster.port))
        self.name = self.bucket + "/key"
        self.ok(self.s3.put(self.name, b"old"))

        self.folder = Path(self.cluster.path(self.bucket[1:]))
        self.folder.mkdir()
        (self.folder / "key").write_bytes(b"from a file")

    def through_relay(self, *args, **options):
        return self.cluster.run_larder(*args, "-m", self.relay.url, **options)

    def check_sent_once(self, method, *args, instead=b""):
        """Runs `larder` with `args`, and loses the response to its request with this method. Another client
        replaces the object meanwhile. The command gets `instead`, or only a closed connection."""
        with self.subTest(args=args, instead=instead):
            self.relay.lose_response(f"{method} {self.name}", instead=instead,
                                     meanwhile=lambda: self.s3.put(self.name, b"newer"))
            self.assertIn(UNKNOWN, self.through_relay(*args, exit_status=1).stderr)
            self.assertEqual(self.relay.count, 1)
            self.assert_object(self.name, b"newer")

    def test_deletes(self):
        self.check_sent_once("DELETE", "rm", self.name)
        self.check_sent_once("DELETE", "rm", "-r", self.bucket)
        self.check_sent_once("DELETE", "rm", "-r", self.bucket, instead=BAD_GATEWAY)
        self.check_sent_once("UNLINK", "unlink", self.name)
        self.check_sent_once("UNLINK", "unlink", "-r", self.bucket)
        self.check_sent_once("DELETE", "mv", self.name, self.bucket + "/moved")

    def test_uploads_and_copies(self):
        self.check_sent_once("PUT", "put", self.name, self.folder / "key")
        self.check_sent_once("PUT", "put", "-r", self.folder, self.bucket)
        self.check_sent_once("PUT", "sync", self.folder, self.bucket)
        self.ok(self.s3.put(self.bucket + "/source", b"source"))
        self.check_sent_once("PUT", "cp", self.bucket + "/source", self.name)

    def test_undo_repeats_only_the_removal_of_a_marker(self):
        self.ok(versioning(self.s3, self.bucket))

        # Removing the same delete marker again is harmless.
        self.expect(self.s3.delete(self.name), 204)
        self.relay.lose_response("DELETE ")
        self.through_relay("undo", self.name)
        self.assertEqual(self.relay.count, 2)
        self.assert_object(self.name, b"old")

        # Copying an old version again is not.
        self.ok(self.s3.put(self.name, b"second"))
        self.check_sent_once("PUT", "undo", self.name)

    def test_an_incomplete_upload_is_repeated(self):
        data = bytes(16 << 20)  # This is more than the socket buffers hold.
        (self.folder / "key").write_bytes(data)

        self.relay.lose_request("PUT ")
        self.through_relay("put", "-r", self.folder, self.bucket)
        self.assertEqual(self.relay.count, 2)
        self.assert_object(self.name, data)

    def test_a_read_is_repeated(self):
        self.relay.lose_response("GET " + self.name)
        self.assertEqual(self.through_relay("get", self.name).stdout_bytes, b"old")
        self.assertGreater(self.relay.count, 1)


class FailedDeleteTest(ClusterTest):
    """With its only volume down, the master changes the index, but cannot confirm the change on the disk."""

    def test_a_delete_that_failed_after_taking_effect(self):
        cluster = self.new_cluster(volumes=1, subvolumes=1)
        self.expect(cluster.put("/folder/key", b"old"), 201)
        cluster.volumes[0].stop()

        relay = self.enterContext(LossyRelay(cluster.port))
        relay.count_requests("DELETE ")
        failed = cluster.run_larder("rm", "-r", "folder", "-m", relay.url, exit_status=1)
        self.assertIn(UNKNOWN, failed.stderr)
        self.assertEqual(relay.count, 1)

    def test_an_unlink_that_failed_after_taking_effect(self):
        cluster = self.new_cluster(volumes=1, subvolumes=1)
        self.expect(cluster.put("/key", b"old"), 201)
        cluster.volumes[0].stop()

        response = self.expect(cluster.request("UNLINK", "/key"), 503)
        self.assertEqual(response.headers["larder-outcome"], "unknown")


class ClosingMaster(socketserver.BaseRequestHandler):
    """Responds to one request. The same TCP segment ends the TLS session and the connection."""

    def handle(self):
        with contextlib.suppress(OSError), self.request as tls:
            method = tls.recv(1 << 16).partition(b" ")[0]
            tls.setsockopt(socket.IPPROTO_TCP, socket.TCP_CORK, 1)
            tls.sendall(b"HTTP/1.1 204 No Content\r\n\r\n" if method == b"DELETE" else
                        b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}")
            tls.setblocking(False)
            tls.unwrap()


class ClosedConnectionTest(ClusterTest):
    def test_a_change_avoids_a_connection_that_was_closed(self):
        authority = Authority()
        master = self.enterContext(LoopbackServer(ClosingMaster, authority.issue()))
        # The command fails, and with it the test, if it sends a DELETE on a connection that is already
        # closed.
        run_larder("rm", "--tls-ca", authority.cert, "-m", master.address, "a", "b", "c")


class Forwarding:
    """The S3 client's master forwards requests through a relay to the master that is in charge of the key."""

    def lose_forwarded_delete(self, relay, key, method, path, body=None, **query):
        """Sends an S3 request that deletes `key`, and returns its response. The relay loses the response to
        the forwarded DELETE, and another client replaces the object meanwhile."""
        direct_url = f"http://127.0.0.1:{relay.target_port}{key}"
        with Raw(self.s3.port, 60) as connection:
            # This PUT leaves the master's thread with a connection to reuse.
            connection.send(self.s3.request_head("PUT", key, b"old") + b"old")
            self.ok(connection.answer())

            relay.lose_response("DELETE ", meanwhile=lambda: fetch("PUT", direct_url, b"newer"))
            connection.send(self.s3.request_head(method, path, body, **query) + (body or b""))
            response = connection.answer()

        self.assertEqual(relay.count, 1)
        self.assertEqual(fetch("GET", direct_url).body, b"newer")
        return response

    def check_delete(self, relay, key):
        response = self.lose_forwarded_delete(relay, key, "DELETE", key)
        self.assert_s3_error(response, 503, "ServiceUnavailable")
        self.assertIn(UNKNOWN, text(response, "Message"))


@unittest.skipUnless(have_etcd(), "needs etcd")
class LeaderTest(Forwarding, S3Test):
    def test_a_follower_forwards_a_delete_once(self):
        cluster = S3Masters(masters=1, etcds=1, volumes=1, subvolumes=1, start=False)
        self.addCleanup(self._close, cluster)
        relay = self.enterContext(LossyRelay(cluster.master.port))
        cluster.master.argv += ["--advertise", relay.address]
        cluster.volumes[0].start()
        cluster.start_master()

        follower = cluster.add_master().start()
        cluster.wait_master_ready()
        self.use_new_bucket(follower)
        self.check_delete(relay, self.bucket + "/key")


class ShardTest(Forwarding, ShardedS3Test):
    def test_a_shard_gets_a_delete_once(self):
        store = self.sharded(1)
        shard = store.new_shard([])
        relay = self.enterContext(LossyRelay(shard.port))
        shard.argv += ["--advertise", relay.address]
        shard.start()
        store.wait_settled()

        keys_of_shard = self.keys_at(2, [1, 2])  # Of the shards 1 and 2, the second owns these keys.
        self.check_delete(relay, next(keys_of_shard))

        # The same applies to a key in a DeleteObjects request.
        key = next(keys_of_shard)
        batch = delete_document([key.removeprefix(self.bucket + "/")])
        response = self.lose_forwarded_delete(relay, key, "POST", self.bucket, batch, delete="")
        self.assertIn(UNKNOWN, text(self.ok(response), "Error/Message"))


if __name__ == "__main__":
    unittest.main()
