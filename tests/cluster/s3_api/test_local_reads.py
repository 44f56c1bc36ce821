"""A master reads the replica on its own machine, unless that would keep the client waiting."""
import os

from coding import needs_replicas
from harness import file_path, start_together
from masters import MastersTest
from replicas import metric
from s3 import MIB, PART, S3Test, with_endpoint
from s3_stores import S3Masters
from stalling_relay import StallingRelay
from timing import no_stalls, real_timeouts
from waiting import wait_for

BODY = PART[:20000]  # It is too large for a batch, so its replica would otherwise be chosen at random.
READS = 20


def move_to_host(volume, host):
    volume.argv += ["--listen", host]
    volume.address = f"{host}:{volume.port}"
    volume.url = "http://" + volume.address


def reads_at(volumes):
    return sum(metric(volume, 'larder_volume_operations_total{kind="get"}') for volume in volumes)


@needs_replicas("expects one volume to serve a read")
class LocalReads(S3Test, MastersTest):
    """Each loopback address stands for a machine. The masters and `local` are on 127.0.0.1."""

    cluster_class = S3Masters

    def new_single_master(self):
        """Returns a stopped cluster with one master, which knows the address of its machine."""
        cluster = self.new_cluster(**with_endpoint(subvolumes=1, start=False))
        cluster.master.argv += ["--advertise", cluster.master.address]
        return cluster

    def start_and_store_object(self, cluster, local_address=None):
        """Starts the cluster, and stores BODY as `object_key`.

        The first volume becomes `self.local`, which the masters reach at `local_address` if that is given.
        The others become `self.remote`. `self.s3` is a client of the last master."""
        self.cluster = cluster
        self.local, *self.remote = cluster.volumes
        for number, volume in enumerate(self.remote, 2):
            move_to_host(volume, f"127.0.0.{number}")
        names = ",".join([local_address or self.local.address, *cluster.names()[1:]])
        for master in cluster.first_masters():
            master.argv[master.argv.index("--volumes") + 1] = names
        start_together(cluster.volumes)
        cluster.start_master()

        self.use_new_bucket(cluster.first_masters()[-1])
        self.object_key = self.bucket + "/k"
        self.ok(self.s3.put(self.object_key, BODY))

    def reads_only_from(self, volume):
        others = [other for other in self.cluster.volumes if other is not volume]
        before = reads_at(others)
        for _ in range(READS):
            self.assert_object(self.object_key, BODY)
            self.assertEqual(self.s3.get(self.object_key, {"Range": "bytes=5-9"}).body, BODY[5:10])
        return reads_at(others) == before

    def await_preference_for(self, volume):
        """This may take several rounds, because a late health check suspends the preference."""
        wait_for(f"all reads go to {volume.name}", lambda: self.reads_only_from(volume), every=0.2)

    def test_a_follower(self):
        self.start_and_store_object(self.new_masters(masters=2, start=False))
        self.await_preference_for(self.local)

        # Native reads are not affected, because the client may be on any machine.
        follower = self.cluster.masters[1]
        targets = set()

        def has_redirected_to_all():
            redirect = self.cluster.get_at(follower, self.object_key, follow=False)
            targets.add(self.cluster.volume_of(redirect.headers["location"]))
            return len(targets) == len(self.cluster.volumes)

        wait_for("native reads are redirected to every replica", has_redirected_to_all, every=0.01)

    def restart_on_host(self, volume, host):
        volume.stop()
        move_to_host(volume, host)
        volume.argv += ["--master", self.cluster.master.address]
        volume.start()

    def test_the_preference_follows_a_change_of_address(self):
        self.start_and_store_object(self.new_single_master())
        self.await_preference_for(self.local)

        # The local volume moves to another machine, and a remote volume takes its place.
        self.restart_on_host(self.local, "127.0.0.4")
        self.restart_on_host(self.remote[0], "127.0.0.1")

        self.await_preference_for(self.remote[0])

    @real_timeouts
    def test_another_volume_serves_a_read_if_the_local_replica_is_frozen_or_missing(self):
        self.start_and_store_object(self.new_single_master())
        self.cluster.settle()
        self.await_preference_for(self.local)

        # Another volume serves the read while the local volume is frozen.
        self.local.pause()
        response = self.patiently(lambda: self.s3.get(self.object_key), 200)
        self.assertEqual(response.body, BODY)
        self.local.resume()
        self.await_preference_for(self.local)

        # The same happens if the local file is missing.
        os.unlink(self.local.dir + file_path(self.object_key))
        self.assert_object(self.object_key, BODY)

    def begin_eight_downloads(self, key, bytes_read):
        """Leaves the downloads open after reading the beginning of each, and returns their connections."""
        downloads = [self.enterContext(self.s3.begin("GET", key)) for _ in range(8)]
        for download in downloads:
            with download.sock.makefile("rb") as stream:
                beginning = stream.read(bytes_read)
            self.assertEqual(len(beginning), bytes_read)
        return downloads

    def test_slow_clients_do_not_make_a_volume_busy(self):
        self.start_and_store_object(self.new_single_master())
        self.ok(self.s3.put(self.bucket + "/large", PART * 3))

        self.begin_eight_downloads(self.bucket + "/large", bytes_read=1000)

        self.await_preference_for(self.local)

    @no_stalls
    def test_a_busy_local_volume_is_avoided(self):
        cluster = self.new_single_master()
        # The relay stalls each connection to the local volume after 1 MiB, until release().
        relay = self.enterContext(StallingRelay(cluster.volumes[0].port, limit=MIB))
        self.start_and_store_object(cluster, local_address=relay.address)
        self.ok(self.s3.put(self.bucket + "/large", PART[:2 * MIB]))

        # Downloads pile up at the local volume until the master turns to another volume.
        downloads = []
        before = reads_at(self.remote)
        while reads_at(self.remote) == before:
            self.assertLess(len(downloads), 40, "all reads wait for the local volume")
            downloads += self.begin_eight_downloads(self.bucket + "/large", bytes_read=MIB // 2)

        # The master prefers the local volume again when it is no longer busy.
        relay.release()
        for download in downloads:
            download.close()
        self.await_preference_for(self.local)

    @no_stalls
    def test_without_a_local_replica_a_large_read_avoids_a_volume_that_has_a_reader(self):
        # Without --advertise, the master does not know its machine, so even `self.local` is not local to it.
        cluster = self.new_cluster(**with_endpoint(subvolumes=1, start=False))
        relay = self.enterContext(StallingRelay(cluster.volumes[0].port, limit=MIB))
        self.start_and_store_object(cluster, local_address=relay.address)
        key = self.bucket + "/large"
        self.ok(self.s3.put(key, PART[:2 * MIB]))

        def stalls_at_the_relay():
            """Begins a download, and leaves it open if the master has chosen the volume behind the relay."""
            before = reads_at([self.local])
            download = self.enterContext(self.s3.begin("GET", key))
            with download.sock.makefile("rb") as stream:
                stream.read(MIB - 65536)  # The rest fits into the sockets, so the master waits for more.
            if reads_at([self.local]) > before:
                return True
            download.close()
            return False

        wait_for("a download waits for the first volume", stalls_at_the_relay)

        # While that download is stalled, the other volumes serve all reads.
        before = reads_at([self.local])
        for _ in range(READS):
            self.assert_object(self.object_key, BODY)
        self.assertEqual(reads_at([self.local]), before)
