"""Objects are kept even if they are in an unusual location, or return in an unusual way."""
import os
import pathlib
import shutil
import unittest

from harness import ClusterTest, fetch
from waiting import wait_for

FAST = ("--orphan-after", "1ms", "--grace", "100ms")


class KeepingTest(ClusterTest):
    def says(self, c, text):
        wait_for("it says " + text, lambda: text in c.admin("/admin/volumes")["volumes"][0]["why"])

    def test_values_below_a_path(self):
        """Another store cannot claim a volume with objects below a path. Unrelated files do not count."""
        c = self.new_cluster(volumes=1, master_options=FAST, start=False)
        volume = c.volumes[0]
        os.makedirs(os.path.join(volume.dir, "lost+found"))
        for name in ("README", "lost+found/#12"):
            pathlib.Path(volume.dir, name).write_text("no value")

        # The first store claims the volume despite the unrelated files.
        base = volume.address + "/blobs/one"
        volume.argv += ["--base", base]
        volume.start()
        c.master = c.new_master(volumes=[base])
        c.start_master()
        self.expect(c.put("/a/b", b"value"), 201)

        # A master with a new index cannot claim it.
        c.master.stop()
        os.rename(c.path("index"), c.path("first"))
        c.start_master(ready=False)
        self.says(c, "belongs to store")
        self.expect(fetch("PUT", c.url + "/x/y", b"mine"), 503)

    def test_lost_volume_returns_elsewhere(self):
        """The audit must not remove the last replica of a key as an unknown file."""
        c = self.new_cluster(volumes=2, replicas=1, master_options=FAST)
        self.expect(c.put("/a/b", b"value"), 201)
        lost = c.volume_of(c.places_with("/a/b")[0])
        lost.stop()
        wait_for("it is removed",
                 lambda: c.larder("remove-volume", "--lost", "--yes", lost.address).returncode == 0)

        # The volume's directory returns under another address.
        back = c.new_volume(directory=lost.dir)
        self.assertEqual(c.larder("add-volume", back.address).returncode, 0)
        wait_for("it is used",
                 lambda: [v["state"] for v in c.admin("/admin/volumes")["volumes"]].count("up") == 2)

        for _ in range(2):  # The first audit may have begun without this volume.
            rounds = c.admin("/admin/status")["audit"]["rounds"]
            self.expect(fetch("POST", c.url + "/admin/scrub"), 204)
            wait_for("an audit is over", lambda r=rounds: c.admin("/admin/status")["audit"]["rounds"] > r)
        c.settle()  # The audit has taken the file back, and a repair moves it to where it belongs.
        self.assertEqual(self.expect(c.get("/a/b"), 200).body, b"value")
        self.assertEqual(len(c.record("/a/b")["volumes"]), 1)

    def test_older_index_takes_no_disk(self):
        """An older index claims no disk, not even a disk that the newer index has never claimed."""
        c = self.new_cluster(volumes=1)
        self.expect(c.put("/a/b", b"value"), 201)
        volume = c.volumes[0]
        c.catch_up()

        c.master.stop()
        shutil.copytree(c.path("index"), c.path("copy"))
        owner = next(pathlib.Path(volume.dir).glob("sv*/.larder/owner"))
        before = owner.read_text()

        # The newer index starts once more, but one disk keeps its earlier owner file.
        c.start_master()
        c.master.stop()
        volume.stop()
        owner.write_text(before)  # The disk now looks as if it had been offline.
        volume.start()

        # The older index leaves that file unchanged.
        shutil.rmtree(c.path("index"))
        os.rename(c.path("copy"), c.path("index"))
        c.start_master(ready=False)
        wait_for("it counts as restored", lambda: c.admin("/admin/status")["restored"])
        c.master.stop()
        volume.stop()
        self.assertEqual(owner.read_text(), before)

    @unittest.skipUnless(shutil.which("nginx") or os.path.exists("/usr/sbin/nginx"), "no nginx here")
    def test_owner_is_refused_for_a_while(self):
        """A volume of another store stays foreign, even if its owner file is unreadable for a while."""
        c = self.new_cluster(volumes=1, nginx=True, start=False)
        conf, flag = pathlib.Path(c.path("volume1.nginx", "nginx.conf")), pathlib.Path(c.path("flag"))
        conf.write_text(conf.read_text().replace(
            "location / {", "if (-f %s) { return 403; }\n    location / {" % flag))
        c.volumes[0].start()
        c.start_master()
        c.master.stop()
        os.rename(c.path("index"), c.path("first"))
        c.start_master(ready=False)
        self.says(c, "belongs to store")

        def state():
            return c.admin("/admin/volumes")["volumes"][0]["state"]
        flag.touch()
        wait_for("it is noticed", lambda: state() != "foreign")
        self.assertEqual(state(), "down")
        flag.unlink()
        wait_for("it is foreign again", lambda: state() == "foreign")


if __name__ == "__main__":
    unittest.main()
