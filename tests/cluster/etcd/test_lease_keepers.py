"""Tests that on a congested network, the leader renews its lease through every endpoint of etcd.

The leader keeps its place by renewing a lease in etcd. Here, the endpoints are two slow relays in front of
the same etcd.
"""
import json
import os
import time

from compiler import compile_c
from harness import SUPPORT
from http_relay import HttpRelay
from masters import MastersTest
from waiting import wait_for


class SlowEndpoint(HttpRelay):
    """Delays the requests to etcd, and counts the renewals that succeed."""

    renewals = 0

    def respond(self, request):
        time.sleep(0.07)  # The master looks for congestion only in slow calls.
        response = self.forward(request)

        # The response to a renewal has a TTL only if the lease is still valid.
        if request.path.endswith("/keepalive"):
            result = json.loads(response.body).get("result", {})
            if "TTL" in result:
                self.renewals += 1
        return response


def simulate_congestion(master, library):
    """From its next start on, the kernel seems to report long round trips on the master's connections."""
    compile_c("-shared", "-fPIC", "-o", library, SUPPORT + "/long_round_trips.c")

    # AddressSanitizer would otherwise insist on being the first library.
    asan_options = os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"
    master.environment = {**os.environ, "LD_PRELOAD": library, "ASAN_OPTIONS": asan_options}


class LeaseKeepersTest(MastersTest):
    def test_every_endpoint_gets_renewals(self):
        # With this lease, the election thread sends a renewal only every 150 seconds. Three renewals
        # per endpoint therefore show that the master has reacted to the congestion.
        cluster = self.new_masters(masters=1, volumes=1, master_options=["--session-ttl", "10m"])
        master = cluster.writer()
        master.stop()

        simulate_congestion(master, cluster.path("round_trips.so"))
        endpoints = [self.enterContext(SlowEndpoint(cluster.etcds[0].address)) for _ in range(2)]
        master.argv[master.argv.index("--cluster") + 1] = ",".join(endpoint.url for endpoint in endpoints)
        master.start()

        wait_for("each endpoint has renewals", lambda: all(endpoint.renewals >= 3 for endpoint in endpoints))
        master.stop()
