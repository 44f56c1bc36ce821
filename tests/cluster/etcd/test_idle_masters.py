"""What idle masters ask of etcd and of each other. The renewals of their leases serve as the clock."""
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
        self.tls = self.authority.options()
        self.cluster = self.new_masters(masters=2, volumes=1, volume_options=self.authority.options(),
                                        master_options=[*self.tls, "--log-level", "debug"])

    def await_quiet_period(self, what, is_quiet):
        """Waits for a period of RENEWALS renewals whose work satisfies is_quiet(). One such period is
        enough, because starts and timeouts cause more work."""
        samples = []

        def has_passed():
            samples.append(count_work(self.cluster))
            periods = (samples[-1] - earlier for earlier in samples)
            return any(work["LeaseKeepAlive"] >= RENEWALS and is_quiet(work) for work in periods)
        wait_for(what, has_passed, every=0.5)

    def test_most_requests_to_etcd_renew_a_lease(self):
        self.await_quiet_period("etcd gets no more other requests than renewals",
                                lambda work: work.total() - work["handshakes"] <= 2 * work["LeaseKeepAlive"])

    def test_only_a_new_certificate_needs_a_handshake(self):
        self.await_quiet_period("the masters make no handshakes", lambda work: not work["handshakes"])

        # The masters' certificate is replaced with one for another name.
        for path, option in zip(self.authority.issue("DNS:other.invalid"), ("--tls-cert", "--tls-key")):
            os.replace(path, self.tls[self.tls.index(option) + 1])
        for master in self.cluster.masters:
            wait_for_log(master, re.compile("master-unreachable.*not for this address"))


if __name__ == "__main__":
    unittest.main()
