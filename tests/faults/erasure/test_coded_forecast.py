"""The status predicts how much fits into a store with erasure coding.

A volume server refuses uploads once its disk has only its reserve left. leave_free() fills disks with another
file until the given number of bytes is free. The code 3+1 needs all four disks, so objects stay replicated
once the small first disk is full.
"""
from coded_space import MIB, CodedSpaceTest
from coding import content

RESERVE = 2 * MIB
SIZE = MIB + MIB // 4


class CodedForecastTest(CodedSpaceTest):
    def test_objects_that_a_small_disk_leaves_replicated_count_too(self):
        cluster = self.small_store(RESERVE, "--erasure", "3+1", "--min-replicas", "3", volumes=4)
        self.leave_free(cluster, RESERVE + 3 * MIB, cluster.volumes[0])
        self.leave_free(cluster, RESERVE + 24 * MIB, *cluster.volumes[1:])
        promised = cluster.admin("/admin/status")["room"]["fits_coded"]

        # The store is filled until it keeps refusing uploads.
        stored = 0
        refusals = 0
        while refusals < 40:  # A disk that is nearly full refuses only the keys that belong on it.
            key = "/%d-%d" % (stored, refusals)
            response = cluster.put(key, content(key, SIZE))
            self.expect(response, 201, 503, 507)
            if response.status != 201:
                refusals += 1
                continue
            stored += SIZE
            cluster.request("REBALANCE", key)  # This converts the object at once, if that is possible.
            cluster.wait_idle()

        # It has accepted between 90% and 150% of the prediction.
        self.assertGreater(stored, 0.9 * promised)
        self.assertLess(stored, 1.5 * promised)
