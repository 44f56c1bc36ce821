"""Under `larder server`, the leader's commits return to its own member of etcd."""
import re

from harness import fetch
from masters import MastersTest
from timing import no_stalls, real_timeouts
from waiting import wait_for


def transactions(etcd):
    metrics = fetch("GET", etcd.url + "/metrics").body.decode()
    return int(re.search(r'^grpc_server_started_total\{grpc_method="Txn".* (\d+)$', metrics, re.M)[1])


class OwnMember(MastersTest):
    @no_stalls
    @real_timeouts
    def test_commits_return_to_the_first_member_after_it_has_failed(self):
        c = self.new_masters(masters=1, etcds=3, volumes=1, replicas=1,
                             master_options=["--cluster-maintain", "--overwrite", "--grace", "100ms"])
        own = c.etcds[0]
        own.kill()
        c.put_soon(c.master, "/k", "x", seconds=30)
        own.start()

        def commits_go_there():
            before = transactions(own)
            stored = all(c.put_at(c.master, "/k", "x").status == 201 for _ in range(5))
            return stored and transactions(own) >= before + 10
        wait_for("the commits go to the first member", commits_go_there, every=1)
