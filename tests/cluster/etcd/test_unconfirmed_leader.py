"""A leader that loses etcd before its first commit cannot know that it has been replaced."""
import json
from http.server import BaseHTTPRequestHandler

from harness import SLOW, fetch
from lossy_relay import Loopback
from masters import MastersTest, base64_of
from timing import racing
from waiting import wait_for

LOG = base64_of(b"/larder/log/")


class EtcdRelay(Loopback):
    """Forwards requests to etcd. From the first append to the log on, it refuses them all."""

    def __init__(self, test, url):
        self.url, self.refuses = url, False
        super().__init__(test, Relayed)


class Relayed(BaseHTTPRequestHandler):
    def do_POST(self):
        relay, body = self.server, self.rfile.read(int(self.headers["Content-Length"]))
        if self.path.endswith("/txn") and any(LOG in json.dumps(op) and "put" in next(iter(op)).lower()
                                              for op in json.loads(body).get("success", [])):
            relay.refuses = True
        status, text = 404, b""
        if not relay.refuses and not self.path.endswith("/watch"):
            response = fetch("POST", relay.url + self.path, body)
            status, text = response.status, response.body
        self.send_response(status)
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text)

    def log_message(self, *_):
        pass


class UnconfirmedLeaderTest(MastersTest):
    def test_it_does_not_report_a_missing_key(self):
        c = self.new_masters(masters=2, master_options=["--session-ttl", "10m"])
        successor, (old,) = c.writer(), c.followers()
        self.wait_same(c)
        old.stop()
        successor.stop()

        # One master becomes the leader, but the relay cuts it off from etcd before its first commit.
        relay = EtcdRelay(self, c.etcds[0].url)
        old.argv[old.argv.index("--cluster") + 1] = "http://" + relay.address
        with racing():  # Its term is never confirmed.
            old.start()
        self.addCleanup(old.kill)  # It would keep retrying the append until its lease ends.
        wait_for("the term has begun", lambda: relay.refuses)

        # Its successor stores a key, which the former leader must not report as absent.
        lease = c.etcd("kv/range", key=base64_of(b"/larder/writer"))[1]["kvs"][0]["lease"]
        self.assertEqual(c.etcd("lease/revoke", ID=lease)[0], 200)
        with racing():  # The old leader can never learn of this one.
            successor.start()
        c.put_soon(successor, "/new", "value", seconds=60)
        self.expect(fetch("DELETE", old.url + "/new", follow=False, timeout=60 * SLOW), 503)
