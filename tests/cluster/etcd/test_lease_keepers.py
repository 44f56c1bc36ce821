"""On a congested network, the leader renews its lease through every endpoint of etcd."""
import json
import os
import subprocess
import time
from http.server import BaseHTTPRequestHandler

from harness import SUPPORT, fetch
from lossy_relay import Loopback
from masters import MastersTest
from waiting import wait_for


class SlowEndpoint(Loopback):
    """Forwards requests to etcd, and counts the renewals that succeed."""

    def __init__(self, test, url):
        self.url, self.renewals = url, 0
        super().__init__(test, Delayed)


class Delayed(BaseHTTPRequestHandler):
    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        time.sleep(0.07)  # The master looks for congestion only in slow calls.
        response = fetch("POST", self.server.url + self.path, body)
        if self.path.endswith("/keepalive") and "TTL" in json.loads(response.body).get("result", {}):
            self.server.renewals += 1
        self.send_response(response.status)
        self.send_header("Content-Length", str(len(response.body)))
        self.end_headers()
        self.wfile.write(response.body)

    def log_message(self, *_):
        pass


class LeaseKeepersTest(MastersTest):
    def test_every_endpoint_gets_renewals(self):
        # With this lease, the election thread sends a renewal only every 150 seconds.
        c = self.new_masters(masters=1, volumes=1, master_options=["--session-ttl", "10m"])
        master, library = c.writer(), c.path("round_trips.so")
        master.stop()
        subprocess.run(["cc", "-shared", "-fPIC", "-o", library, SUPPORT + "/long_round_trips.c"], check=True)
        asan = os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"
        master.environment = {**os.environ, "LD_PRELOAD": library, "ASAN_OPTIONS": asan}
        endpoints = [SlowEndpoint(self, c.etcds[0].url) for _ in range(2)]
        master.argv[master.argv.index("--cluster") + 1] = ",".join("http://" + e.address for e in endpoints)
        master.start()
        wait_for("each endpoint has renewals", lambda: all(e.renewals >= 3 for e in endpoints))
        master.stop()
