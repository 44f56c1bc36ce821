"""A leader that loses etcd before its first commit cannot know that it has been replaced.

The leader holds the key /larder/writer in etcd under a lease, and commits changes by appending them to a log
in etcd. Its term is its period as the leader. The lease lasts for ten minutes here, so the old leader still
believes in it after the test has revoked it.
"""
import json

from harness import SLOW, fetch
from http_relay import HttpRelay, Response
from masters import MastersTest, base64_of
from timing import racing
from waiting import wait_for

LOG = base64_of(b"/larder/log/")


def appends_to_log(request):
    """Returns whether a request to etcd is a transaction that writes an entry of the log."""
    if not request.path.endswith("/txn"):
        return False
    for operation in json.loads(request.body).get("success", []):
        for kind, arguments in operation.items():
            if "put" in kind.lower() and LOG in json.dumps(arguments):
                return True
    return False


class EtcdRelay(HttpRelay):
    """Forwards requests to etcd, except for watches. From the first append to the log on, it refuses all."""

    refuses = False

    def respond(self, request):
        if appends_to_log(request):
            self.refuses = True
        if self.refuses or request.path.endswith("/watch"):
            return Response(404)
        return self.forward(request)


class UnconfirmedLeaderTest(MastersTest):
    def test_a_replaced_leader_does_not_report_a_new_key_as_absent(self):
        cluster = self.new_masters(masters=2, master_options=["--session-ttl", "10m"])
        successor = cluster.writer()
        [old_leader] = cluster.followers()

        # Both masters stop with the same index, so either can become the leader.
        self.wait_same(cluster)
        old_leader.stop()
        successor.stop()

        # One master becomes the leader, but the relay cuts it off from etcd before its first commit.
        relay = self.enterContext(EtcdRelay(cluster.etcds[0].address))
        old_leader.argv[old_leader.argv.index("--cluster") + 1] = relay.url
        with racing():  # The harness must not wait for this term, which is never confirmed.
            old_leader.start()
        self.addCleanup(old_leader.kill)  # It would keep retrying the append until its lease ends.
        wait_for("the term has begun", lambda: relay.refuses)

        # Its lease is revoked, and its successor stores a key.
        _, leadership = cluster.etcd("kv/range", key=base64_of(b"/larder/writer"))
        status, _ = cluster.etcd("lease/revoke", ID=leadership["kvs"][0]["lease"])
        self.assertEqual(status, 200)
        with racing():  # The old leader can never learn of its successor.
            successor.start()
        cluster.put_soon(successor, "/new", "value", seconds=60)

        # The old leader's index lacks the key, but a 404 would be wrong.
        response = fetch("DELETE", old_leader.url + "/new?redirect", follow=False, timeout=60 * SLOW)
        self.expect(response, 503)
