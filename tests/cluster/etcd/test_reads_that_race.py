"""Tests a follower's read whose file the leader removes after the follower has found it in its index."""
import unittest

from harness import free_port, start_together
from masters import MastersTest
from s3 import endpoint_of
from tcp_relay import TcpRelay
from waiting import wait_for

FILE = b"L2J1Y2tldC9r"  # The names of the files of /bucket/k begin with this, the key in base64.


class OvertakingRelay(TcpRelay):
    """Stands in front of a volume server. Before each GET of FILE, it calls one of the pending `changes`."""

    def __init__(self, target_port):
        self.changes = []
        super().__init__(target_port)

    def on_request(self, connection, data):
        if b"GET /" in data and FILE in data and self.changes:
            change = self.changes.pop()
            change()
        return data


class ReadsThatRace(MastersTest):
    def test_a_read_that_a_deletion_overtakes_finds_no_object(self):
        cluster = self.new_masters(masters=2, volumes=1, replicas=1, start=False)
        relay = self.enterContext(OvertakingRelay(cluster.volumes[0].port))
        for master in cluster.masters:
            master.argv[master.argv.index("--volumes") + 1] = relay.address
            master.argv += ["--s3", str(free_port())]
        start_together(cluster.volumes)
        cluster.start_master()

        wait_for("there is a bucket", lambda: endpoint_of(cluster.master).put("/bucket").status in (200, 409))
        leader = endpoint_of(cluster.writer())
        follower = endpoint_of(cluster.followers()[0])

        for _ in range(10):  # The follower sometimes learns of the deletion in time anyway.
            self.expect(leader.put("/bucket/k", b"value" * 9000), 200)

            # The relay deletes the key just as the follower asks for its file.
            relay.changes.append(lambda: leader.delete("/bucket/k"))
            response = follower.get("/bucket/k")

            self.expect(response, 404)


if __name__ == "__main__":
    unittest.main()
