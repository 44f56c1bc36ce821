"""The deposits of release 1.3.0, the first release that has them, survive an upgrade or are cleaned up.

A follower deposits a large upload: it sends the body straight to the volume servers, as temporary files. The
leader then has the volume servers adopt those files as replicas. BODY is just large enough to be deposited.

use(cluster) finds `self.leader` and `self.follower`, makes `self.s3` a client of the follower, and chooses a
new `self.object_key`.
"""
from depositing import BODY, DepositTest, temporary_files
from fixtures import Fixture
from harness import BIN
from s3 import endpoint_of
from timing import no_stalls

RELEASE_1_3 = "bcd1197c"


@no_stalls
class Deposits(DepositTest):
    def test_adopted_deposits_stay_and_waiting_deposits_are_removed(self):
        fixture = Fixture(self, RELEASE_1_3, "deposits")
        cluster = self.cluster = self.new_masters(volumes=2, start=False)
        if fixture.is_new:
            cluster.restart_as(fixture.programs)
            self.use(cluster)
            self.await_deposits()
            self.adopted = self.bucket + "/probe"  # await_deposits() has uploaded it.
            self.waiting = self.object_key

            # The store crashes before the leader has learned of a second deposit.
            self.addCleanup(self.deposit_only(self.waiting).close)
            for server in cluster.volumes + cluster.masters:
                server.kill()
            for master in cluster.masters:
                cluster.end_lease(master)
        fixture.load(cluster, remember=["adopted", "waiting"])
        self.assertTrue(temporary_files(cluster.volumes))

        cluster.restart_as(BIN)
        self.s3 = endpoint_of(cluster.followers()[0])

        self.assert_object(self.adopted, BODY)
        self.expect(self.s3.get(self.waiting), 404)
        self.await_no_temporary_files()
        self.verify()
