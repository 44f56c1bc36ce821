"""Objects are kept even if they are in an unusual location, or return in an unusual way.

A store claims a disk by writing its name to the disk's owner file. For every other store, the volume is then
"foreign", and is not used. The audit compares the index with the disks, and removes unknown files.
"""
import os
import pathlib
import shutil
import unittest

from command_runner import ANY
from harness import ClusterTest, fetch
from healing import volume_states
from waiting import wait_for

QUICK_CLEANUP = ("--orphan-after", "1ms", "--grace", "100ms")  # Unknown files may be removed at once.


class KeepingTest(ClusterTest):
    def restart_master_with_a_new_index(self, store):
        """The master then represents another store."""
        store.master.stop()
        os.rename(store.path("index"), store.path("first"))
        store.start_master(ready=False)

    def wait_until_the_volume_is_foreign(self, store):
        wait_for("the master reports that the volume belongs to another store",
                 lambda: "belongs to store" in store.admin("/admin/volumes")["volumes"][0]["why"])

    def test_a_volume_with_objects_below_a_path_cannot_be_claimed(self):
        """Another store cannot claim a volume with objects below a path. Unrelated files do not count."""
        store = self.new_cluster(volumes=1, master_options=QUICK_CLEANUP, start=False)
        volume = store.volumes[0]
        os.makedirs(os.path.join(volume.dir, "lost+found"))
        for name in ("README", "lost+found/#12"):
            pathlib.Path(volume.dir, name).write_text("no value")

        # The first store claims the volume despite the unrelated files.
        base = volume.address + "/blobs/one"
        volume.argv += ["--base", base]
        volume.start()
        store.master = store.new_master(volumes=[base])
        store.start_master()
        self.expect(store.put("/a/b", b"value"), 201)

        # A master with a new index cannot claim it.
        self.restart_master_with_a_new_index(store)
        self.wait_until_the_volume_is_foreign(store)
        self.expect(fetch("PUT", store.url + "/x/y", b"mine"), 503)

    def test_a_lost_volume_that_returns_under_another_address_keeps_its_objects(self):
        """The audit must not remove the last replica of a key as an unknown file."""
        store = self.new_cluster(volumes=2, replicas=1, master_options=QUICK_CLEANUP)
        self.expect(store.put("/a/b", b"value"), 201)
        lost = store.volume_of(store.places_with("/a/b")[0])
        lost.stop()

        def try_to_give_up():
            removal = store.run_larder("remove-volume", "--lost", "--allow-loss", lost.address,
                                       exit_status=ANY)
            return removal.exit_status == 0

        wait_for("the volume is removed", try_to_give_up)

        # The volume's directory returns under another address.
        back = store.new_volume(directory=lost.dir)
        store.run_larder("add-volume", back.address)
        wait_for("the volume is used", lambda: list(volume_states(store).values()).count("up") == 2)

        def run_audit():
            rounds = store.admin("/admin/status")["audit"]["rounds"]
            self.expect(fetch("POST", store.url + "/admin/scrub"), 204)
            wait_for("an audit is over", lambda: store.admin("/admin/status")["audit"]["rounds"] > rounds)

        run_audit()
        run_audit()  # The first audit may have begun without this volume.
        store.settle()  # The audit has taken the file back, and a repair moves it to where it belongs.
        self.assertEqual(self.expect(store.get("/a/b"), 200).body, b"value")
        self.assertEqual(len(store.record("/a/b")["volumes"]), 1)

    def test_an_older_index_claims_no_disk(self):
        """An older index claims no disk, not even a disk that the newer index has never claimed."""
        store = self.new_cluster(volumes=1)
        self.expect(store.put("/a/b", b"value"), 201)
        volume = store.volumes[0]
        store.catch_up()

        # The test saves the index, and the owner file of one disk.
        store.master.stop()
        shutil.copytree(store.path("index"), store.path("copy"))
        owner = next(pathlib.Path(volume.dir).glob("sv*/.larder/owner"))
        before = owner.read_text()

        # The newer index starts once more, but one disk keeps its earlier owner file.
        store.start_master()
        store.master.stop()
        volume.stop()
        owner.write_text(before)  # The disk now looks as if it had been offline.
        volume.start()

        # The older index leaves that file unchanged.
        shutil.rmtree(store.path("index"))
        os.rename(store.path("copy"), store.path("index"))
        store.start_master(ready=False)
        wait_for("the master notices that its index is an older copy",
                 lambda: store.admin("/admin/status")["restored"])
        store.master.stop()
        volume.stop()
        self.assertEqual(owner.read_text(), before)

    @unittest.skipUnless(shutil.which("nginx") or os.path.exists("/usr/sbin/nginx"), "no nginx here")
    def test_a_volume_whose_owner_is_unreadable_for_a_while_is_not_claimed(self):
        """A volume of another store stays foreign, even if its owner file is unreadable for a while."""
        store = self.new_cluster(volumes=1, nginx=True, start=False)
        conf = pathlib.Path(store.path("volume1.nginx", "nginx.conf"))
        flag = pathlib.Path(store.path("flag"))
        # nginx responds to every request with 403 while the file `flag` exists.
        conf.write_text(conf.read_text().replace(
            "location / {", "if (-f %s) { return 403; }\n    location / {" % flag))
        store.volumes[0].start()
        store.start_master()

        # A master with a new index finds that the volume is foreign.
        self.restart_master_with_a_new_index(store)
        self.wait_until_the_volume_is_foreign(store)

        def state():
            return store.admin("/admin/volumes")["volumes"][0]["state"]

        # While nginx refuses every request, the volume counts as down, and not as free.
        flag.touch()
        wait_for("the master notices the refusals", lambda: state() != "foreign")
        self.assertEqual(state(), "down")
        flag.unlink()
        wait_for("it is foreign again", lambda: state() == "foreign")


if __name__ == "__main__":
    unittest.main()
