"""Tests how little idle masters ask of etcd and of each other.

Each master regularly renews its lease in etcd. The tests use the number of those renewals as their clock.
"""
import collections
import os
import re
import unittest

from certificates import Authority
from harness import fetch
from masters import MastersTest
from timing import no_stalls, real_timeouts
from waiting import wait_for, wait_for_log

RENEWALS = 18  # Two masters need almost seven seconds for these.


def count_work(cluster):
    """Returns the number of etcd's requests of each kind, and of the masters' TLS handshakes."""
    metrics = fetch("GET", cluster.etcds[0].url + "/metrics").body.decode()
    requests = re.findall(r'(?m)^grpc_server_started_total{grpc_method="(\w+)".* (\d+)$', metrics)
    counts = collections.Counter({method: int(count) for method, count in requests})
    # At the debug level, each handshake logs a line with this field.
    counts["handshakes"] = sum(master.log_text().count(" kernel=") for master in cluster.masters)
    return counts


@real_timeouts
@no_stalls
class IdleMastersTest(MastersTest):
    def setUp(self):
        super().setUp()
        self.authority = Authority()
        self.tls = self.authority.options()  # The volume server gets a certificate of its own.
        self.cluster = self.new_masters(masters=2, volumes=1, volume_options=self.authority.options(),
                                        master_options=[*self.tls, "--log-level", "debug"])

    def await_quiet_period(self, what, is_quiet):
        """Waits for a period of RENEWALS renewals whose work satisfies is_quiet(). One such period is
        enough, because starts and timeouts cause more work."""
        samples = []

        def has_passed():
            now = count_work(self.cluster)
            samples.append(now)
            for earlier in samples:
                work = now - earlier
                if work["LeaseKeepAlive"] >= RENEWALS and is_quiet(work):
                    return True
            return False
        wait_for(what, has_passed, every=0.5)

    def test_most_requests_to_etcd_renew_a_lease(self):
        def is_mostly_renewals(work):
            renewals = work["LeaseKeepAlive"]
            other_requests = work.total() - work["handshakes"] - renewals
            return other_requests <= renewals

        self.await_quiet_period("etcd gets no more other requests than renewals", is_mostly_renewals)

    def test_only_a_new_certificate_needs_a_handshake(self):
        self.await_quiet_period("the masters make no handshakes", lambda work: work["handshakes"] == 0)

        # The masters' certificate is replaced with one for another name.
        new_certificate, new_key = self.authority.issue("DNS:other.invalid")
        os.replace(new_certificate, self.cluster.master.option("--tls-cert"))
        os.replace(new_key, self.cluster.master.option("--tls-key"))

        # Each master can notice the wrong name only in a new handshake with the other.
        for master in self.cluster.masters:
            wait_for_log(master, re.compile("master-unreachable.*not for this address"))


if __name__ == "__main__":
    unittest.main()
