"""Conversion on disks that lose their power, and on disks that are full.

Conversion replaces an object's three replicas with the fragments of an erasure code, and decoding does the
reverse. relayed_store() starts a 2+1 store whose background conversion is paused, with relays that can hold
back the requests to its volume servers. An object's labels say which replicas or fragments it has.
"""
import random
import shutil

import means
from coded_space import CodedSpaceTest
from coding import content, labels_in_record, labels_of, wait_labels
from harness import start_together
from power import disks_for
from waiting import wait_for


def reported(cluster, member):
    """Returns the values that the master has for the disks."""
    return {disk[member] for volume in cluster.admin("/admin/volumes")["volumes"]
            for disk in volume["subvolumes"].values()}


class ConversionDisksTest(CodedSpaceTest):
    def test_the_power_fails_after_each_step(self):
        disks = disks_for(self, "ext4")
        cluster = self.relayed_store("--orphan-after", "1ms", place=disks.place,
                                     volume_options=["--reserve", "1M"])
        cluster.settle()
        # This stores one object for each step of a conversion, and holds its conversion at that step.
        self.stop_after_each_step(cluster)
        for server in cluster.servers():
            server.asked = True  # Its end is not a crash.
        disks.power_off(cluster.servers(), random.Random(means.seed()))
        self.release_all()
        start_together(cluster.volumes)
        cluster.start_master()
        cluster.settle()
        self.assert_nothing_lost(cluster)

    def test_a_full_store_shrinks_and_decoding_does_not_fill_it(self):
        disks = disks_for(self, "ext4")
        cluster = self.relayed_store("--min-replicas", "3", place=disks.place,
                                     volume_options=["--reserve", "3M"])
        keys = []
        while min(shutil.disk_usage(volume.dir).free for volume in cluster.volumes) > 6 << 20:
            keys.append("/large/%d" % len(keys))
            self.expect(cluster.put(keys[-1], content(keys[-1])), 201)

        # Each disk is filled up to its reserve of 3 MiB. Conversion must still run, and free some space.
        for volume in cluster.volumes:
            with open(volume.dir + "/../filler", "wb") as file:
                file.write(bytes(max(0, shutil.disk_usage(volume.dir).free - (3 << 20))))
        wait_for("all disks are full", lambda: reported(cluster, "state") == {"full"})
        self.expect(cluster.put("/one-more", b"x"), 507)
        self.restart_with(cluster, "--erasure", "2+1", "--erasure-pause", "100ms", ready=False)
        for key in keys:
            wait_labels(cluster, key, labels_of("2+1"))
        wait_for("no disk is full", lambda: reported(cluster, "state") == {"up"})

        # Decoding would need more space, so it is refused, and the objects stay readable as fragments.
        self.leave_free(cluster, 5 << 20, *cluster.volumes)  # A tenth of each disk is more than 5 MiB.
        self.restart_with(cluster, "--erasure", "off")
        self.assertIn("less than a tenth", cluster.run_larder("rebalance", exit_status=1).stderr)
        for key in keys:
            self.assertEqual(labels_in_record(cluster, key), labels_of("2+1"))
            self.assert_reads(cluster, key, content(key))
