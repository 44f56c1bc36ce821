"""A follower serves a read whose files the leader removes after the follower has looked them up."""
import contextlib
import select
import socket
import socketserver
import unittest

from harness import free_port, start_together
from lossy_relay import Loopback
from masters import MastersTest
from s3 import endpoint_of
from waiting import wait_for

FILE = b"L2J1Y2tldC9r"  # The names of the files of /bucket/k begin with this.


class Overtaken(socketserver.BaseRequestHandler):
    """Forwards a connection to the volume server. Before a GET of FILE, it runs the relay's next change."""

    def handle(self):
        relay = self.server
        with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", relay.port)) as upstream:
            while data := (ready := select.select([self.request, upstream], [], [])[0][0]).recv(1 << 16):
                if ready is self.request and b"GET /" in data and FILE in data and relay.changes:
                    relay.changes.pop()()
                (upstream if ready is self.request else self.request).sendall(data)


class ReadsThatRace(MastersTest):
    def test_a_read_that_a_deletion_overtakes_finds_no_object(self):
        c = self.new_masters(masters=2, volumes=1, replicas=1, start=False)
        relay = Loopback(self, Overtaken)
        relay.port, relay.changes = c.volumes[0].port, []
        for master in c.masters:
            master.argv[master.argv.index("--volumes") + 1] = relay.address
            master.argv += ["--s3", str(free_port())]
        start_together(c.volumes)
        c.start_master()
        wait_for("there is a bucket", lambda: endpoint_of(c.master).put("/bucket").status in (200, 409))
        leader, follower = endpoint_of(c.writer()), endpoint_of(c.followers()[0])

        # The relay deletes the key just as the follower asks for its file.
        for _ in range(10):  # The follower sometimes learns of the deletion in time anyway.
            self.expect(leader.put("/bucket/k", b"value" * 9000), 200)
            relay.changes.append(lambda: leader.delete("/bucket/k"))
            self.expect(follower.get("/bucket/k"), 404)


if __name__ == "__main__":
    unittest.main()
