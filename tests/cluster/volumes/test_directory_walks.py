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
        volume.argv = [*OBEY_MODES, *volume.argv]
        volume.start()
        store.start_master()
        self.expect(store.put("/k", "v"), 201)

        # The scrub fails while an object directory is unreadable. Objects are in directories such as "00".
        for name in ("lost+found", "00"):
            os.mkdir(os.path.join(volume.dir, name), mode=0o000)
            self.addCleanup(os.rmdir, os.path.join(volume.dir, name))
        scrub = store.run_larder("scrub", "--wait", exit_status=2)
        self.assertIn("could not read some directories", scrub.stderr)

        # An unreadable lost+found does not matter.
        os.chmod(volume.dir + "/00", 0o755)
        store.run_larder("scrub", "--wait", "--master-only")

    def test_the_scrub_reaches_a_file_below_hundreds_of_directories(self):
        # A file's name is its key in base64, in which each of these "???" ends in a slash.
        depth = 330
        key = "/ab" + "???" * depth + "end"
        store = self.new_cluster(volumes=1, subvolumes=2)
        self.expect(store.put(key, "v"), 201)
        [path] = store.files(store.volumes[0])
        self.assertGreater(path.count("/"), depth)

        scrub = store.run_larder("scrub", "--wait", "--master-only")

        self.assertIn(" 1 files checked", scrub.stdout)


if __name__ == "__main__":
    unittest.main()
