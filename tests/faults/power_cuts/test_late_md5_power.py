"""The master loses power while the MD5 of a multipart upload is pending.

The master may acknowledge a multipart upload before it knows the MD5 of the whole object. Its background job,
the janitor, has that MD5 computed later, and postpones this while clients are busy. stored_md5s() returns the
MD5 attribute of each replica, and work() returns what the janitor still has to do for a key.
"""
import random
import unittest

import means  # The import makes the harness available, so it comes first.
from harness import start_together
from late_md5 import MD5, PARTS, EventTest
from power import disks_for
from s3 import with_endpoint


class MasterPowerTest(EventTest):
    def test_a_pending_md5_is_completed_after_the_index_loses_power(self):
        disks = disks_for(self, "ext4")
        rng = random.Random(means.seed())
        cluster = self.new_cluster(**with_endpoint(volumes=2, start=False))
        # Only the index is on the disk that loses power.
        argv = cluster.master.argv
        argv[argv.index("--db") + 1] = disks.place("index")
        start_together(cluster.volumes)
        cluster.start_master()

        self.use_new_bucket(cluster.master)
        self.postpone_md5s(cluster)
        stop_requests = self.keep_busy(cluster.master)  # With TEST_CODED=1, the upload postpones nothing.
        key = self.bucket + "/k"

        # The power fails right after the response, before a later commit can sync the index.
        self.put_in_parts(key, PARTS)
        disks.power_off([cluster.master], rng)
        stop_requests.set()
        self.assertEqual(self.stored_md5s(cluster, key), [None, None])

        # The master completes the MD5 after its restart.
        cluster.start_master()
        self.assert_intact(cluster, key)

        # The MD5 that clients have seen survives a power loss as well.
        disks.power_off([cluster.master], rng)
        cluster.start_master()
        self.assertNotIn("md5_pending", self.work(cluster, key))
        self.assertEqual(cluster.record(key)["md5"], MD5)
        cluster.run_larder("verify", "--deep")


if __name__ == "__main__":
    unittest.main()
