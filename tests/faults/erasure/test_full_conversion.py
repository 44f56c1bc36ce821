"""A full store of large replicas converts completely, and conversion hurries before the store is full.

Conversion replaces an object's replicas with the fragments of an erasure code, and its labels then name those
fragments. small_store() starts a 2+1 store on small disks with the given reserve, which uploads may not use.
Its conversion is paused unless --erasure-pause is given. leave_free() fills disks until the given number of
bytes is free. trap(PROVE, key) holds the key's conversion at the check of its new fragments.
"""
import itertools
import time

from coded_space import MIB, CodedSpaceTest, free_space
from coding import content, labels_in_record, labels_of, wait_labels
from converting import PROVE
from harness import SLOW
from waiting import wait_for

RESERVE = 8 * MIB
SIZE = RESERVE * 6 // 10


class FullConversionTest(CodedSpaceTest):
    def keys_on(self, cluster, prefix, volumes, count):
        """Returns keys whose replicas belong on exactly these volumes. It tries each key with an upload."""
        keys = []
        for number in itertools.count():
            key = f"{prefix}{number}"
            self.expect(cluster.put(key, b"x"), 201)
            holders = {cluster.volume_of(place) for place in cluster.record(key)["volumes"]}
            self.expect(cluster.delete(key), 204)

            if holders == set(volumes):
                keys.append(key)
            if len(keys) == count:
                return keys

    def test_disks_that_have_only_taken_fragments_still_convert_their_replicas(self):
        cluster = self.small_store(RESERVE, volumes=6)
        # This is the worst order, because the first objects free nothing on the last three disks.
        keys = self.keys_on(cluster, "/a/", cluster.volumes[:3], count=4)
        keys += self.keys_on(cluster, "/b/", cluster.volumes[3:], count=4)
        for key in keys:
            self.expect(cluster.put(key, content(key, SIZE)), 201)
        cluster.settle()
        self.leave_free(cluster, RESERVE, *cluster.volumes)

        self.restart_with(cluster, "--erasure", "4+2", "--erasure-pause", "100ms", ready=False)

        for key in reversed(keys):
            wait_labels(cluster, key, labels_of("4+2"))
            self.assert_reads(cluster, key, content(key, SIZE))
        self.assertGreater(min(map(free_space, cluster.volumes)), 2 * RESERVE)

    def test_clients_do_not_hold_up_conversion_if_space_is_short(self):
        """With a share of 1%, each second of conversion would earn the clients a pause of 99 seconds."""
        cluster = self.small_store(RESERVE, "--erasure-pause", "100ms", "--repair-share", "1")
        self.leave_free(cluster, RESERVE + 4 * SIZE, *cluster.volumes)
        trap = self.trap(PROVE, "/first")
        self.expect(cluster.put("/first", content(1, SIZE)), 201)
        trap.wait()
        self.expect(cluster.put("/second", content(2, SIZE)), 201)

        # The first conversion lasts at least five seconds, while a client is active.
        for _ in range(100 * SLOW):
            self.expect(cluster.get("/absent"), 404)
            time.sleep(0.05)
        trap.release()

        def is_converted_after_a_request():
            self.expect(cluster.get("/absent"), 404)
            return labels_in_record(cluster, "/second") == labels_of("2+1")
        wait_for("the second object is converted beside requests", is_converted_after_a_request,
                 within=40 * SLOW, every=0.05)

    def test_uploads_are_asked_to_slow_down_only_while_conversion_frees_space(self):
        cluster = self.small_store(RESERVE, "--erasure-pause", "100ms")
        trap = self.trap(PROVE, "/backlog")
        self.expect(cluster.put("/backlog", content(1, SIZE)), 201)
        trap.wait()
        self.leave_free(cluster, RESERVE, *cluster.volumes)

        # While a conversion is pending, the client is asked to try again.
        def upload():
            return self.s3.put(self.bucket + "/more", content(2, 2 * SIZE))
        wait_for("the upload gets 503", lambda: upload().status == 503, every=0.2)
        self.assert_s3_error(upload(), 503, "SlowDown")

        # The conversion does not free enough for this upload, and nothing else is left to convert.
        trap.release()
        wait_labels(cluster, "/backlog", labels_of("2+1"))
        wait_for("the store is full for good", lambda: upload().status == 507, every=0.5)
