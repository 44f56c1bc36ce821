"""A full store of large replicas converts completely, and conversion hurries before the store is full."""
import itertools
import time

from coded_space import MIB, CodedSpaceTest, free_space
from coding import content, labels_in_record, labels_of, wait_labels
from converting import PROVE
from harness import SLOW, poll
from waiting import wait_for

RESERVE = 8 * MIB
SIZE = RESERVE * 6 // 10


class FullConversionTest(CodedSpaceTest):
    def keys_on(self, c, prefix, volumes, count):
        """Returns keys whose replicas belong on exactly these volumes."""
        def belongs(key):
            self.expect(c.put(key, b"x"), 201)
            holders = {c.volume_of(place) for place in c.record(key)["volumes"]}
            self.expect(c.delete(key), 204)
            return holders == set(volumes)
        return list(itertools.islice(filter(belongs, (prefix + str(n) for n in itertools.count())), count))

    def test_disks_that_have_only_taken_fragments_still_convert_their_replicas(self):
        c = self.small_store(RESERVE, volumes=6)
        # This is the worst order, because the first objects free nothing on the last three disks.
        keys = self.keys_on(c, "/a/", c.volumes[:3], 4) + self.keys_on(c, "/b/", c.volumes[3:], 4)
        for key in keys:
            self.expect(c.put(key, content(key, SIZE)), 201)
        c.settle()
        self.leave_free(c, RESERVE, *c.volumes)
        self.restart_with(c, "--erasure", "4+2", "--erasure-pause", "100ms", ready=False)
        for key in reversed(keys):
            wait_labels(c, key, labels_of("4+2"))
            self.reads(c, key, content(key, SIZE))
        self.assertGreater(min(map(free_space, c.volumes)), 2 * RESERVE)

    def test_clients_do_not_hold_up_conversion_if_space_is_short(self):
        """With a share of 1%, each second of conversion would earn the clients a pause of 99 seconds."""
        c = self.small_store(RESERVE, "--erasure-pause", "100ms", "--repair-share", "1")
        self.leave_free(c, RESERVE + 4 * SIZE, *c.volumes)
        trap = self.trap(PROVE, "/first")
        self.expect(c.put("/first", content(1, SIZE)), 201)
        trap.wait()
        self.expect(c.put("/second", content(2, SIZE)), 201)
        for _ in range(100 * SLOW):
            self.expect(c.get("/absent"), 404)
            time.sleep(0.05)
        trap.release()
        poll("the second object is converted beside requests", 40 * SLOW, every=0.05, condition=lambda:
             self.expect(c.get("/absent"), 404) and labels_in_record(c, "/second") == labels_of("2+1"))

    def test_uploads_are_asked_to_slow_down_only_while_conversion_frees_space(self):
        c = self.small_store(RESERVE, "--erasure-pause", "100ms")
        trap = self.trap(PROVE, "/backlog")
        self.expect(c.put("/backlog", content(1, SIZE)), 201)
        trap.wait()
        self.leave_free(c, RESERVE, *c.volumes)

        def upload():
            return self.s3.put(self.bucket + "/more", content(2, 2 * SIZE))
        wait_for("the upload gets 503", lambda: upload().status == 503, every=0.2)
        self.refused(upload(), 503, "SlowDown")
        trap.release()
        wait_labels(c, "/backlog", labels_of("2+1"))
        wait_for("the store is full for good", lambda: upload().status == 507, every=0.5)
