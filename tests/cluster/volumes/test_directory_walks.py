"""The walks over a volume's directories reach every replica, or say that they did not.

The scrub is such a walk. The volume servers read their replicas, and the master compares its index with their
directory listings. --master-only runs only that comparison.
"""
import os
import unittest

from harness import ClusterTest

# Without these capabilities, a file's mode applies to root too.
OBEY_MODES = ["setpriv", "--bounding-set=-dac_override,-dac_read_search"] if os.getuid() == 0 else []


class DirectoryWalks(ClusterTest):
    def test_the_scrub_fails_if_a_directory_cannot_be_listed(self):
        store = self.new_cluster(volumes=1, subvolumes=1, start=False)
        volume = store.volumes[0]
        volume.argv[:0] = OBEY_MODES
        volume.start()
        store.start_master()
        self.expect(store.put("/k", "v"), 201)

        # The scrub fails while an object directory is unreadable. Objects are in directories such as "00".
        for name in ("lost+found", "00"):
            os.mkdir(os.path.join(volume.dir, name), 0)
            self.addCleanup(os.rmdir, os.path.join(volume.dir, name))
        self.assertIn("could not read some directories",
                      store.run_larder("scrub", "--wait", exit_status=2).stderr)

        # An unreadable lost+found does not matter.
        os.chmod(volume.dir + "/00", 0o755)
        store.run_larder("scrub", "--wait", "--master-only")

    def test_a_key_with_hundreds_of_directories(self):
        key = "/ab" + "???" * 330 + "end"  # In base64, each "???" ends in a slash.
        store = self.new_cluster(volumes=1, subvolumes=2)
        self.expect(store.put(key, "v"), 201)
        self.assertGreater(store.files(store.volumes[0])[0].count("/"), 330)
        self.assertIn(" 1 files checked", store.run_larder("scrub", "--wait", "--master-only").stdout)


if __name__ == "__main__":
    unittest.main()
