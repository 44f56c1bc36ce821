"""A change whose response is lost is not sent again, because it could destroy a newer object.

A LossyRelay stands in front of a master, and loses the first request that begins with a given text, or the
response to that request. Its `count` is the number of such requests that it has seen.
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
from s3 import MIB, S3Test, delete_document, text, with_endpoint
from s3_stores import S3Masters, ShardedS3Test
from tcp_relay import LoopbackServer

UNKNOWN_OUTCOME = "may or may not have been made"
BAD_GATEWAY = b"HTTP/1.1 502 Bad Gateway\r\nContent-Length: 0\r\n\r\n"


class CommandTest(S3Test):
    """Each test has a new bucket with the object `self.object_key`, whose content is "old". The local
    directory `self.folder` has a file of the same name."""

    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(**with_endpoint("--overwrite", volumes=1))

    def setUp(self):
        self.use_new_bucket(self.cluster.master)
        self.relay = self.enterContext(LossyRelay(self.cluster.port))
        self.object_key = self.bucket + "/key"
        self.ok(self.s3.put(self.object_key, b"old"))

        self.folder = Path(self.cluster.path(self.bucket.removeprefix("/")))
        self.folder.mkdir()
        (self.folder / "key").write_bytes(b"from a file")

    def run_through_relay(self, *args, **options):
        return self.cluster.run_larder(*args, "-m", self.relay.url, **options)

    def assert_sent_once(self, command, *, method, false_response=b""):
        """Runs `larder`, and loses the response to its request with this method. Another client replaces
        the object meanwhile. The command gets `false_response`, or only a closed connection."""
        self.relay.lose_response(f"{method} {self.object_key}", instead=false_response,
                                 meanwhile=lambda: self.s3.put(self.object_key, b"newer"))

        finished = self.run_through_relay(*command, exit_status=1)

        self.assertIn(UNKNOWN_OUTCOME, finished.stderr)
        self.assertEqual(self.relay.count, 1)
        self.assert_object(self.object_key, b"newer")

    def test_rm_deletes_once(self):
        self.assert_sent_once(["rm", self.object_key], method="DELETE")

    def test_a_recursive_rm_deletes_once(self):
        self.assert_sent_once(["rm", "-r", self.bucket], method="DELETE")

    def test_a_recursive_rm_does_not_retry_after_a_502_from_a_proxy(self):
        self.assert_sent_once(["rm", "-r", self.bucket], method="DELETE", false_response=BAD_GATEWAY)

    def test_unlink_unlinks_once(self):
        self.assert_sent_once(["unlink", self.object_key], method="UNLINK")

    def test_a_recursive_unlink_unlinks_once(self):
        self.assert_sent_once(["unlink", "-r", self.bucket], method="UNLINK")

    def test_mv_deletes_its_source_once(self):
        self.assert_sent_once(["mv", self.object_key, self.bucket + "/moved"], method="DELETE")

    def test_put_uploads_once(self):
        self.assert_sent_once(["put", self.object_key, self.folder / "key"], method="PUT")

    def test_a_recursive_put_uploads_once(self):
        self.assert_sent_once(["put", "-r", self.folder, self.bucket], method="PUT")

    def test_sync_uploads_once(self):
        self.assert_sent_once(["sync", self.folder, self.bucket], method="PUT")

    def test_cp_copies_once(self):
        source = self.bucket + "/source"
        self.ok(self.s3.put(source, b"source"))

        self.assert_sent_once(["cp", source, self.object_key], method="PUT")

    def test_undo_copies_an_old_version_once(self):
        self.ok(versioning(self.s3, self.bucket))
        self.ok(self.s3.put(self.object_key, b"second"))

        self.assert_sent_once(["undo", self.object_key], method="PUT")

    def test_undo_repeats_the_removal_of_a_delete_marker(self):
        """The request names the marker's version, so it cannot destroy a newer object."""
        self.ok(versioning(self.s3, self.bucket))
        self.expect(self.s3.delete(self.object_key), 204)
        self.relay.lose_response("DELETE ")

        self.run_through_relay("undo", self.object_key)

        self.assertEqual(self.relay.count, 2)
        self.assert_object(self.object_key, b"old")

    def test_an_incomplete_upload_is_repeated(self):
        data = bytes(16 * MIB)  # This is more than the socket buffers hold.
        (self.folder / "key").write_bytes(data)
        self.relay.lose_request("PUT ")

        self.run_through_relay("put", "-r", self.folder, self.bucket)

        self.assertEqual(self.relay.count, 2)
        self.assert_object(self.object_key, data)

    def test_a_read_is_repeated(self):
        self.relay.lose_response("GET " + self.object_key)

        finished = self.run_through_relay("get", self.object_key)

        self.assertEqual(finished.stdout_bytes, b"old")
        self.assertGreater(self.relay.count, 1)


class FailedDeleteTest(ClusterTest):
    """With its only volume down, the master changes the index, but cannot confirm the change on the disk."""

    def test_rm_does_not_repeat_a_delete_that_failed_after_taking_effect(self):
        cluster = self.new_cluster(volumes=1, subvolumes=1)
        self.expect(cluster.put("/folder/key", b"old"), 201)
        cluster.volumes[0].stop()

        relay = self.enterContext(LossyRelay(cluster.port))
        relay.count_requests("DELETE ")
        failed = cluster.run_larder("rm", "-r", "folder", "-m", relay.url, exit_status=1)
        self.assertIn(UNKNOWN_OUTCOME, failed.stderr)
        self.assertEqual(relay.count, 1)

    def test_an_unlink_that_failed_after_taking_effect_reports_an_unknown_outcome(self):
        cluster = self.new_cluster(volumes=1, subvolumes=1)
        self.expect(cluster.put("/key", b"old"), 201)
        cluster.volumes[0].stop()

        response = self.expect(cluster.request("UNLINK", "/key"), 503)
        self.assertEqual(response.headers["larder-outcome"], "unknown")


class ClosingMaster(socketserver.BaseRequestHandler):
    """Responds to one request. The same TCP segment ends the TLS session and the connection."""

    def handle(self):
        with contextlib.suppress(OSError), self.request as tls:
            request = tls.recv(1 << 16)
            # The cork holds the response back, so that it leaves together with the end of the session.
            tls.setsockopt(socket.IPPROTO_TCP, socket.TCP_CORK, 1)
            if request.startswith(b"DELETE "):
                tls.sendall(b"HTTP/1.1 204 No Content\r\n\r\n")
            else:
                tls.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}")

            # End the session without waiting for the client's confirmation.
            tls.setblocking(False)
            tls.unwrap()


class ClosedConnectionTest(ClusterTest):
    def test_a_change_avoids_a_connection_that_was_closed(self):
        authority = Authority()
        master = self.enterContext(LoopbackServer(ClosingMaster, authority.issue()))

        # A DELETE on a closed connection would get no response, and the command would fail.
        run_larder("rm", "--tls-ca", authority.cert, "-m", master.address, "a", "b", "c", exit_status=0)


class Forwarding:
    """The S3 client's master forwards requests through a relay to the master that is in charge of the key."""

    def lose_forwarded_delete(self, relay, key, method, path, body=None, **query):
        """Sends an S3 request that deletes `key`, and returns its response. The relay loses the response to
        the forwarded DELETE, and another client replaces the object meanwhile."""
        direct_url = f"http://127.0.0.1:{relay.target_port}{key}"
        with Raw(self.s3.port, timeout=60) as connection:
            # This PUT leaves the master's thread with a connection to reuse.
            connection.send(self.s3.request_head("PUT", key, b"old") + b"old")
            self.ok(connection.answer())

            relay.lose_response("DELETE ", meanwhile=lambda: fetch("PUT", direct_url, b"newer"))
            connection.send(self.s3.request_head(method, path, body, **query) + (body or b""))
            response = connection.answer()

        self.assertEqual(relay.count, 1)
        self.assertEqual(fetch("GET", direct_url).body, b"newer")
        return response

    def assert_delete_is_forwarded_once(self, relay, key):
        response = self.lose_forwarded_delete(relay, key, "DELETE", key)
        self.assert_s3_error(response, 503, "ServiceUnavailable")
        self.assertIn(UNKNOWN_OUTCOME, text(response, "Message"))


@unittest.skipUnless(have_etcd(), "needs etcd")
class LeaderTest(Forwarding, S3Test):
    def test_a_follower_forwards_a_delete_once(self):
        cluster = S3Masters(masters=1, etcds=1, volumes=1, subvolumes=1, start=False)
        self.addCleanup(self._close, cluster)
        relay = self.enterContext(LossyRelay(cluster.master.port))
        cluster.master.argv += ["--advertise", relay.address]  # Followers reach the leader at this address.
        cluster.volumes[0].start()
        cluster.start_master()

        follower = cluster.add_master().start()
        cluster.wait_master_ready()
        self.use_new_bucket(follower)

        self.assert_delete_is_forwarded_once(relay, self.bucket + "/key")


class ShardTest(Forwarding, ShardedS3Test):
    """The first shard has the S3 endpoint. It reaches the owner of `self.remote_key` through `self.relay`."""

    def setUp(self):
        store = self.sharded(shards=1)
        second_shard = store.new_shard(options=[])
        self.relay = self.enterContext(LossyRelay(second_shard.port))
        second_shard.argv += ["--advertise", self.relay.address]
        second_shard.start()
        store.wait_settled()
        self.remote_key = store.key_of(second_shard, prefix=self.bucket + "/k")

    def test_a_shard_gets_a_delete_once(self):
        self.assert_delete_is_forwarded_once(self.relay, self.remote_key)

    def test_a_shard_gets_a_delete_from_a_batch_once(self):
        batch = delete_document([self.remote_key.removeprefix(self.bucket + "/")])

        response = self.lose_forwarded_delete(self.relay, self.remote_key, "POST", self.bucket, batch,
                                              delete="")

        self.ok(response)
        self.assertIn(UNKNOWN_OUTCOME, text(response, "Error/Message"))


if __name__ == "__main__":
    unittest.main()
