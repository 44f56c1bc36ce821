"""A file that the volume server may not read does not hide the other files in its directory."""
import json
import os
import shutil
import unittest

from harness import ClusterTest, fetch, file_path

NOBODY = 65534
OTHER_CONTENT = b"0123456"


@unittest.skipUnless(os.getuid() == 0 and shutil.which("setpriv"), "needs another user")
class UnreadableTest(ClusterTest):
    def assert_only_the_other_file_is_unreadable(self, entries):
        self.assertEqual(len(entries), 2)
        (readable,) = [entry for entry in entries if entry["name"] != "other"]
        self.assertIn("md5", readable)
        self.assertNotIn("unreadable", readable)

        (other,) = [entry for entry in entries if entry["name"] == "other"]
        self.assertIs(other["unreadable"], True)
        self.assertEqual(other["size"], len(OTHER_CONTENT))

    def test_a_listing_shows_both_files_and_marks_the_unreadable_one(self):
        store = self.new_cluster(volumes=0, start=False)
        volume = store.new_volume(start=False)
        # The volume server runs as nobody, who must be able to reach its directory.
        for folder in (store.dir, os.path.dirname(store.dir)):
            os.chmod(folder, os.stat(folder).st_mode | 0o055)
        os.makedirs(volume.dir)
        os.chown(volume.dir, NOBODY, NOBODY)
        volume.argv = ["setpriv", "--reuid", str(NOBODY), "--regid", str(NOBODY), "--clear-groups",
                       *volume.argv]
        volume.start()

        path = "/sv00" + file_path("/key")
        directory = os.path.dirname(path)
        self.expect(fetch("PUT", volume.url + path, b"value"), 201)
        # Only root may read the second file.
        with open(volume.dir + directory + "/other", "wb") as file:
            file.write(OTHER_CONTENT)
        os.chmod(file.name, 0o600)

        listing = self.expect(fetch("GET", volume.url + directory + "/?meta&below"), 200)
        self.assert_only_the_other_file_is_unreadable(json.loads(listing.body))

        # The listing of the parent directory has the same entries in the member "below".
        listing = self.expect(fetch("GET", volume.url + os.path.dirname(directory) + "/?meta&below"), 200)
        subdirectory = json.loads(listing.body)[0]
        self.assert_only_the_other_file_is_unreadable(subdirectory["below"])


if __name__ == "__main__":
    unittest.main()
