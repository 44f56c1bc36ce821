"""The deposits of release 1.3.0, the first release that has them, survive an upgrade or are cleaned up.

A follower deposits a large upload: it sends the body straight to the volume servers, as temporary files. The
leader then has the volume servers adopt those files as replicas. BODY is just large enough to be deposited.

use(cluster) finds `self.leader` and `self.follower`, makes `self.s3` a client of the follower, and chooses a
new `self.object_key`.
"""
from depositing import BODY, DepositTest, temporary_files
from harness import BIN, build_release
from timing import no_stalls

RELEASE_1_3 = "bcd1197c"


@no_stalls
class Deposits(DepositTest):
    def test_adopted_deposits_stay_and_waiting_deposits_are_removed(self):
        cluster = self.new_masters(volumes=2, release=build_release(RELEASE_1_3))
        self.use(cluster)
        self.await_deposits()
        adopted = self.bucket + "/probe"  # await_deposits() has uploaded it.
        waiting = self.object_key

        # The store crashes before the leader has learned of a second deposit.
        self.addCleanup(self.deposit_only(waiting).close)
        for server in cluster.volumes + cluster.masters:
            server.kill()
        self.assertTrue(temporary_files(cluster.volumes))
        for master in cluster.masters:
            cluster.end_lease(master)

        cluster.restart_as(BIN)
        self.use(cluster)

        self.assert_object(adopted, BODY)
        self.expect(self.s3.get(waiting), 404)
        self.await_no_temporary_files()
        self.verify()
