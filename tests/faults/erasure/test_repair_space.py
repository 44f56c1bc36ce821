"""The repair of fragments comes first for the space of a disk.

small_store() starts a 2+1 store on small disks with the given reserve, which uploads may not use. Its
background conversion is paused, so an object is converted to fragments only on request, as with REBALANCE.
leave_free() fills a disk until the given number of bytes is free.
"""
import shutil

from coded_space import MIB, CodedSpaceTest, free_space
from coding import content, convert, labels_in_record, labels_of, wait_labels
from healing import wait_state
from timing import racing
from waiting import wait_for

RESERVE = 16 * MIB
# This matches the request with which a repair writes a fragment. NAME stands for the object's file name.
FRAGMENT_REPAIR = r"(?s)PUT \S+NAME\S* .*Larder-Manifest"


class RepairSpaceTest(CodedSpaceTest):
    def replace_disk(self, cluster, volume):
        """Empties a volume's disk, and accepts it as a replacement. Until then, the master calls the volume
        "foreign", because it lacks the expected disk."""
        volume.kill()
        shutil.rmtree(volume.dir)
        wait_state(cluster, volume, "down")
        volume.argv += ["--master", cluster.url, "--base", "http://" + volume.address]
        volume.start()
        wait_state(cluster, volume, "foreign")
        cluster.run_larder("add-volume", "--replace", volume.address)

    def test_a_disk_of_the_same_size_gets_all_fragments_back(self):
        cluster = self.small_store(RESERVE)
        small = cluster.volumes[0]
        values = {}
        for number in range(12):
            key = f"/coded/{number}"
            values[key] = self.put_coded(cluster, key)
        self.leave_free(cluster, RESERVE - 4 * MIB, small)  # Conversion can get this far into the reserve.
        self.replace_disk(cluster, small)

        for key, value in values.items():
            wait_labels(cluster, key, labels_of("2+1"))
            self.assert_reads(cluster, key, value)

    def test_a_drain_does_not_use_the_reserve(self):
        cluster = self.small_store(RESERVE)
        self.put_coded(cluster, "/coded")
        spare = cluster.new_volume()
        cluster.run_larder("add-volume", spare.address)
        self.leave_free(cluster, RESERVE - MIB, spare)

        cluster.run_larder("drain", cluster.volumes[0].address)
        cluster.request("REBALANCE", "/coded")
        # The spare disk has less than its reserve free, so it gets no fragment.
        self.assertEqual(cluster.files(spare), [])
        self.assertGreater(free_space(spare), RESERVE - 1.5 * MIB)

    def test_conversion_leaves_a_new_disk_to_the_repair(self):
        cluster = self.small_store(RESERVE)
        self.put_coded(cluster, "/coded")

        # While the new disk's repair is held up, a new object stays replicated.
        trap = self.trap(FRAGMENT_REPAIR, "/coded")
        with racing():  # Otherwise, the harness would wait for the repair.
            self.replace_disk(cluster, cluster.volumes[0])
            trap.wait()
            self.soon(lambda: cluster.put("/new", content("/new")), 201)
            cluster.request("REBALANCE", "/new")
            self.assertEqual(set(labels_in_record(cluster, "/new")), {"replica"})

            def status_explains_the_next_attempt():
                cluster.request("REBALANCE", "/new")
                reason = cluster.admin("/admin/status")["erasure"]["waiting"]
                return "repairs come first for its space" in reason
            wait_for("the status says why", status_explains_the_next_attempt)

        # It is converted once the repair has finished.
        trap.release()
        wait_labels(cluster, "/coded", labels_of("2+1"))
        convert(cluster, "/new", "2+1")
