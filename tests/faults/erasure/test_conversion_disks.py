"""Conversion on disks that lose their power, and on disks that are full.

Conversion replaces an object's three replicas with the fragments of an erasure code, and decoding does the
reverse. relayed_store() starts a 2+1 store whose background conversion is paused, with relays that can hold
back the requests to its volume servers. An object's labels say which replicas or fragments it has.
"""
import random

import means
from coded_space import MIB, CodedSpaceTest, free_space
from coding import content, labels_in_record, labels_of, wait_labels
from harness import start_together
from power import disks_for
from waiting import wait_for


def disk_states(cluster):
    """Returns the states that the master has for the disks."""
    return {disk["state"] for volume in cluster.admin("/admin/volumes")["volumes"]
            for disk in volume["subvolumes"].values()}


class ConversionDisksTest(CodedSpaceTest):
    def test_a_power_loss_after_any_step_of_a_conversion_loses_nothing(self):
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
        while min(free_space(volume) for volume in cluster.volumes) > 6 * MIB:
            key = f"/large/{len(keys)}"
            self.expect(cluster.put(key, content(key)), 201)
            keys.append(key)

        # Each disk is filled up to its reserve of 3 MiB. Conversion must still run, and free some space.
        for volume in cluster.volumes:
            with open(volume.dir + "/../filler", "wb") as file:
                file.write(bytes(max(0, free_space(volume) - 3 * MIB)))
        wait_for("all disks are full", lambda: disk_states(cluster) == {"full"})
        self.expect(cluster.put("/one-more", b"x"), 507)
        self.restart_with(cluster, "--erasure", "2+1", "--erasure-pause", "100ms", ready=False)
        for key in keys:
            wait_labels(cluster, key, labels_of("2+1"))
        wait_for("no disk is full", lambda: disk_states(cluster) == {"up"})

        # Decoding would need more space, so it is refused, and the objects stay readable as fragments.
        self.leave_free(cluster, 5 * MIB, *cluster.volumes)  # A tenth of each disk is more than 5 MiB.
        self.restart_with(cluster, "--erasure", "off")
        self.assertIn("less than a tenth", cluster.run_larder("rebalance", exit_status=1).stderr)
        for key in keys:
            self.assertEqual(labels_in_record(cluster, key), labels_of("2+1"))
            self.assert_reads(cluster, key, content(key))
