"""Tests that under `larder server`, the leader's commits return to its own member of etcd.

With --cluster-maintain, which `larder server` passes, a master regards the first endpoint in --cluster as the
member of etcd on its own machine.
"""
import re

from harness import fetch
from masters import MastersTest
from timing import no_stalls, real_timeouts
from waiting import wait_for


def count_transactions(etcd):
    """Returns how many transactions this member has received. Each commit of the leader is one."""
    metrics = fetch("GET", etcd.url + "/metrics").body.decode()
    return int(re.search(r'^grpc_server_started_total\{grpc_method="Txn".* (\d+)$', metrics, re.M)[1])


class OwnMember(MastersTest):
    @no_stalls
    @real_timeouts
    def test_commits_return_to_the_first_member_after_it_has_failed(self):
        cluster = self.new_masters(masters=1, etcds=3, volumes=1, replicas=1,
                                   master_options=["--cluster-maintain", "--overwrite", "--grace", "100ms"])
        own_member = cluster.etcds[0]

        # While its own member is down, the leader commits through another.
        own_member.kill()
        cluster.put_soon(cluster.master, "/k", "x", seconds=30)
        own_member.start()

        puts = 5
        least_commits_per_put = 2

        def commits_go_to_own_member():
            before = count_transactions(own_member)
            for _ in range(puts):
                response = cluster.put_at(cluster.master, "/k", "x")
                if response.status != 201:
                    return False
            return count_transactions(own_member) - before >= puts * least_commits_per_put

        wait_for("the commits go to the first member", commits_go_to_own_member, every=1)
