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
    operations = json.loads(request.body).get("success", []) if request.path.endswith("/txn") else []
    return any("put" in kind.lower() and LOG in json.dumps(arguments)
               for operation in operations for kind, arguments in operation.items())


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
    def test_it_does_not_report_a_missing_key(self):
        cluster = self.new_masters(masters=2, master_options=["--session-ttl", "10m"])
        successor, old = cluster.writer(), cluster.followers()[0]
        # Both masters stop with the same index, so either can become the leader.
        self.wait_same(cluster)
        old.stop()
        successor.stop()

        # One master becomes the leader, but the relay cuts it off from etcd before its first commit.
        relay = self.enterContext(EtcdRelay(cluster.etcds[0].address))
        old.argv[old.argv.index("--cluster") + 1] = relay.url
        with racing():  # Its term is never confirmed.
            old.start()
        self.addCleanup(old.kill)  # It would keep retrying the append until its lease ends.
        wait_for("the term has begun", lambda: relay.refuses)

        # Its successor stores a key, which the former leader must not report as absent.
        _, leadership = cluster.etcd("kv/range", key=base64_of(b"/larder/writer"))
        status, _ = cluster.etcd("lease/revoke", ID=leadership["kvs"][0]["lease"])
        self.assertEqual(status, 200)
        with racing():  # The old leader can never learn of this one.
            successor.start()
        cluster.put_soon(successor, "/new", "value", seconds=60)
        self.expect(fetch("DELETE", old.url + "/new", follow=False, timeout=60 * SLOW), 503)
