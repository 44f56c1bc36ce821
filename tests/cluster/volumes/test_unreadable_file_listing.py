"""A file that the volume server may not read does not hide the other files in its directory."""
import json
import os
import shutil
import unittest

from harness import ClusterTest, fetch, file_path

NOBODY = 65534


@unittest.skipUnless(os.getuid() == 0 and shutil.which("setpriv"), "needs another user")
class UnreadableTest(ClusterTest):
    def test_listed_as_unreadable(self):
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
            file.write(b"0123456")
        os.chmod(file.name, 0o600)

        # Both a direct and a recursive listing show the two files, and mark only the unreadable one.
        for place, below in ((directory, False), (os.path.dirname(directory), True)):
            answer = fetch("GET", volume.url + place + "/?meta&below")
            self.expect(answer, 200)
            entries = json.loads(answer.body)
            if below:
                entries = entries[0]["below"]
            value, other = sorted(entries, key=lambda entry: entry["name"] == "other")
            self.assertIn("md5", value)
            self.assertNotIn("unreadable", value)
            self.assertIs(other["unreadable"], True)
            self.assertEqual(other["size"], 7)


if __name__ == "__main__":
    unittest.main()
