"""Stores whose followers deposit large uploads, and the volume servers' counts of those deposits."""
import contextlib
import glob

import http11
from access import Secret
from contents import compressible
from harness import SLOW
from masters import MastersTest
from replicas import metric
from s3 import S3Test, endpoint_of
from s3_stores import S3Masters
from waiting import wait_for

BODY = compressible(3, 256 * 1024)  # This is the smallest body that a follower deposits.
SECRET = Secret()


def count(volumes, outcome=None):
    """Returns the number of deposits that were adopted, discarded or expired, or by default are waiting."""
    name = f"larder_volume_deposits_{outcome}_total" if outcome else "larder_volume_deposits"
    return sum(metric(volume, name) for volume in volumes)


def temporary_files(volumes):
    return [path for volume in volumes for disk in ("", "/sv*")
            for path in glob.glob(glob.escape(volume.dir) + disk + "/.larder/tmp/*")]


class SecretMasters(S3Masters):
    """A leader and a follower with a cluster secret, which also signs the test's native requests."""

    def __init__(self, master_options=(), volume_options=(), **options):
        super().__init__(master_options=[*SECRET.options, "--grace=100ms", *master_options],
                         volume_options=[*SECRET.options, "--threads=1", *volume_options],
                         **{"masters": 2, "etcds": 1, **options})

    def plain_master(self, options, volumes):
        master = super().plain_master(options, volumes)
        http11.SIGNERS[master.port] = SECRET.sign
        return master

    def new_volume(self, **options):
        volume = super().new_volume(**options)
        http11.SIGNERS[volume.port] = SECRET.sign
        return volume

    def run_larder(self, *args, **options):
        return super().run_larder(*args, *SECRET.options, **options)


class DepositTest(S3Test, MastersTest):
    """`s3` is a client of `follower` in the store `cluster`, and `object_key` is an unused key."""

    cluster_class = SecretMasters

    def use(self, cluster, **options):
        """Makes `s3` a client of the cluster's follower."""
        self.cluster, self.leader, self.follower = cluster, cluster.writer(), cluster.followers()[0]
        self.use_new_bucket(self.follower, **options)
        self.object_key = self.bucket + "/k"

    def await_deposits(self):
        """A follower forwards bodies until it knows that all servers accept deposits."""
        def is_deposited():
            before = count(self.cluster.volumes, "adopted")
            self.patiently(lambda: self.s3.put(self.bucket + "/probe", BODY), 200)
            return count(self.cluster.volumes, "adopted") == before + self.cluster.replicas
        wait_for("the follower deposits uploads", is_deposited, every=0.2)

    @contextlib.contextmanager
    def expecting_deposits(self, adopted=0, discarded=0):
        """The block must have this many uploads with each outcome, and leave no temporary file."""
        def counts():
            return [count(self.cluster.volumes, outcome) for outcome in ("adopted", "discarded", "expired")]
        before = counts()
        yield
        self.await_no_temporary_files()
        self.assertEqual([now - then for now, then in zip(counts(), before)],
                         [adopted * self.cluster.replicas, discarded * self.cluster.replicas, 0])

    def await_no_temporary_files(self, seconds=30):
        """The default limit ends before a deposit would expire anyway."""
        wait_for("no temporary file is left",
                 lambda: not temporary_files(self.cluster.volumes), within=seconds * SLOW, every=0.05)

    def finish(self, connection, body=BODY):
        """Completes an upload that put_all_but_last_byte() has begun, and returns the response."""
        return connection.send(body[-1:]).answer()

    def deposit_only(self, key, body=BODY):
        """Returns the connection of an upload whose deposits are complete. The leader is left paused."""
        def responses():
            name = 'larder_volume_request_duration_seconds_count{kind="post"}'
            return sum(metric(volume, name) for volume in self.cluster.volumes)

        connection = self.put_all_but_last_byte(key, body)
        self.leader.pause()
        waiting = count(self.cluster.volumes) + self.cluster.replicas
        responded = responses() + self.cluster.replicas

        connection.send(body[-1:])
        wait_for("the volume servers have confirmed the deposits",
                 lambda: count(self.cluster.volumes) >= waiting and responses() >= responded)
        return connection

    def at_leader(self):
        """Returns an S3 client of the leader."""
        return endpoint_of(self.leader, account=self.s3.account)

    def verify(self):
        self.cluster.settle()
        self.cluster.run_larder("verify", "--deep")
