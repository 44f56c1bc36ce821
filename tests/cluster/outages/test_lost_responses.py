"""A change whose response is lost is not sent again, because it could destroy a newer object."""
import contextlib
import socket
import socketserver
import ssl
import unittest
from pathlib import Path

from certificates import Authority
from harness import Cluster, ClusterTest, Raw, fetch
from lossy_relay import Loopback, LossyRelay
from masters import have_etcd
from s3 import S3Test, delete_document, text, with_endpoint
from s3_stores import S3Masters, ShardedS3Test

UNKNOWN = "may or may not have been made"
BAD_GATEWAY = b"HTTP/1.1 502 Bad Gateway\r\nContent-Length: 0\r\n\r\n"


class CommandTest(S3Test):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(**with_endpoint("--overwrite", volumes=1))

    def setUp(self):
        self.enter(self.cluster.master)
        self.relay, self.name = LossyRelay(self, self.cluster.port), self.bucket + "/key"
        self.ok(self.s3.put(self.name, b"old"))
        self.folder = Path(self.cluster.path(self.bucket[1:]))
        self.folder.mkdir()
        (self.folder / "key").write_bytes(b"from a file")

    def larder(self, *args):
        return self.cluster.larder(*args, "-m", "http://" + self.relay.address)

    def check_sent_once(self, method, *args, instead=b""):
        with self.subTest(args=args, instead=instead):
            self.relay.lose("%s %s" % (method, self.name), lambda: self.s3.put(self.name, b"newer"), instead)
            done = self.larder(*args)
            self.assertEqual((self.relay.count, done.returncode), (1, 1), done)
            self.assertIn(UNKNOWN, done.stderr.decode())
            self.has(self.name, b"newer")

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
        self.ok(self.s3.put(self.bucket, b"<VersioningConfiguration><Status>Enabled</Status>"
                                    b"</VersioningConfiguration>", versioning=""))
        self.expect(self.s3.delete(self.name), 204)
        self.relay.lose("DELETE ")
        done = self.larder("undo", self.name)
        self.assertEqual((self.relay.count, done.returncode), (2, 0), done)
        self.has(self.name, b"old")
        self.ok(self.s3.put(self.name, b"second"))
        self.check_sent_once("PUT", "undo", self.name)

    def test_an_incomplete_upload_is_repeated(self):
        data = bytes(16 << 20)  # This is more than the socket buffers hold.
        (self.folder / "key").write_bytes(data)
        self.relay.cut("PUT ")
        done = self.larder("put", "-r", self.folder, self.bucket)
        self.assertEqual((self.relay.count, done.returncode), (2, 0), done)
        self.has(self.name, data)

    def test_a_read_is_repeated(self):
        self.relay.lose("GET " + self.name)
        done = self.larder("get", self.name)
        self.assertEqual((done.returncode, done.stdout), (0, b"old"), done)
        self.assertGreater(self.relay.count, 1)


class FailedDeleteTest(ClusterTest):
    def test_a_delete_that_failed_after_taking_effect(self):
        c = self.new_cluster(volumes=1, subvolumes=1)
        self.expect(c.put("/folder/key", b"old"), 201)
        c.volumes[0].stop()
        relay = LossyRelay(self, c.port)
        relay.lose("DELETE ")
        relay.count = 1  # The relay only counts.
        done = c.larder("rm", "-r", "folder", "-m", "http://" + relay.address)
        self.assertEqual((relay.count - 1, done.returncode), (1, 1), done)
        self.assertIn(UNKNOWN, done.stderr.decode())

    def test_an_unlink_that_failed_after_taking_effect(self):
        c = self.new_cluster(volumes=1, subvolumes=1)
        self.expect(c.put("/key", b"old"), 201)
        c.volumes[0].stop()
        self.assertEqual(self.expect(c.request("UNLINK", "/key"), 503).headers["larder-outcome"], "unknown")


class ClosingMaster(socketserver.BaseRequestHandler):
    """Responds to one request. The same TCP segment ends the TLS session and the connection."""

    def handle(self):
        with contextlib.suppress(OSError), self.server.tls.wrap_socket(self.request, server_side=True) as tls:
            method = tls.recv(1 << 16).partition(b" ")[0]
            tls.setsockopt(socket.IPPROTO_TCP, socket.TCP_CORK, 1)
            tls.sendall(b"HTTP/1.1 204 No Content\r\n\r\n" if method == b"DELETE" else
                        b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}")
            tls.setblocking(False)
            tls.unwrap()


class ClosedConnectionTest(ClusterTest):
    def test_a_change_avoids_a_connection_that_was_closed(self):
        c, authority = self.new_cluster(volumes=0, start=False), Authority()
        master = Loopback(self, ClosingMaster)
        master.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        master.tls.load_cert_chain(*authority.issue())
        done = c.larder("rm", "--tls-ca", authority.cert, "-m", master.address, "a", "b", "c")
        self.assertEqual(done.returncode, 0, done)


class Forwarding:
    def lose_forwarded(self, relay, start, key, *request, **query):
        """Returns the response to an S3 request whose forwarded form begins with `start`. A PUT on the same
        connection comes first, so that the master's thread has a connection to reuse."""
        with Raw(self.s3.port, 60) as connection:
            self.ok(connection.send(self.s3.request_head("PUT", key, b"old") + b"old").answer())
            relay.lose(start, lambda: fetch("PUT", "http://127.0.0.1:%d%s" % (relay.port, key), b"newer"))
            body = request[2] if len(request) > 2 else b""
            answer = connection.send(self.s3.request_head(*request, **query) + body).answer()
        self.assertEqual(relay.count, 1)
        self.assertEqual(fetch("GET", "http://127.0.0.1:%d%s" % (relay.port, key)).body, b"newer")
        return answer

    def check_delete(self, relay, key):
        answer = self.lose_forwarded(relay, "DELETE ", key, "DELETE", key)
        self.refused(answer, 503, "ServiceUnavailable")
        self.assertIn(UNKNOWN, text(answer, "Message"))


@unittest.skipUnless(have_etcd(), "needs etcd")
class LeaderTest(Forwarding, S3Test):
    def test_a_follower_forwards_a_delete_once(self):
        c = S3Masters(masters=1, etcds=1, volumes=1, subvolumes=1, start=False)
        self.addCleanup(self._close, c)
        relay = LossyRelay(self, c.master.port)
        c.master.argv += ["--advertise", relay.address]
        c.volumes[0].start()
        c.start_master()
        follower = c.add_master().start()
        c.wait_master_ready()
        self.enter(follower)
        self.check_delete(relay, self.bucket + "/key")


class ShardTest(Forwarding, ShardedS3Test):
    def test_a_shard_gets_a_delete_once(self):
        store = self.sharded(1)
        shard = store.new_shard([])
        relay = LossyRelay(self, shard.port)
        shard.argv += ["--advertise", relay.address]
        shard.start()
        store.wait_settled()
        keys = self.keys_at(2, [1, 2])
        self.check_delete(relay, next(keys))
        key = next(keys)
        answer = self.lose_forwarded(relay, "DELETE ", key, "POST", self.bucket,
                                     delete_document([key[len(self.bucket) + 1:]]), delete="")
        self.assertIn(UNKNOWN, text(self.ok(answer), "Error/Message"))


if __name__ == "__main__":
    unittest.main()
