"""A master does not present as current what it knows to be outdated or incomplete.

Each disk has an owner file, which shows a master whether a newer copy of its index has used the disk. With an
outdated or restored index, the master serves an object only if the volumes confirm that it is still current,
and otherwise responds with 503. An outdated index also refuses listings.

lose_index() kills the master and deletes its index. repair() runs `larder verify --repair`, which reconciles
a restored index with the files on the volumes.
"""
import json
import os
import shutil
import unittest

from harness import fetch, free_port
from healing import volume_states
from masters import MastersTest
from tool_cases import BackupTest
from waiting import wait_for

NATIVE_LISTS = "/?list", "/b/?list&sizes", "/?unlinked"
S3_LISTS = "/", "/b", "/b?list-type=2"
# change() changes these objects. It deletes "again", and then writes it again.
CHANGED = "deleted", "replaced", "unlinked", "again"


class IndexTest(BackupTest):
    def new_s3_store(self, **options):
        port = free_port()
        self.s3 = "http://127.0.0.1:%d" % port
        master_options = ["--s3", str(port), "--overwrite", "--grace", "1h"]
        return self.new_cluster(master_options=master_options, **options)

    def wait_until_refused(self, url, cause):
        """Waits until a GET is refused for this cause."""
        def is_refused():
            response = fetch("GET", url)
            return response.status == 503 and cause in response.body

        wait_for(f"{url} is refused", is_refused)

    def assert_lists_refused(self, store, cause):
        for url in [store.url + path for path in NATIVE_LISTS] + [self.s3 + path for path in S3_LISTS]:
            self.wait_until_refused(url, cause)
        for options in [], ["--long"], ["--sizes"]:
            listing = store.run_larder("ls", *options, exit_status=1)
            self.assertEqual(listing.stdout, "")
            self.assertIn(cause, listing.stderr_bytes)


class ChangedObjectsTest(IndexTest):
    def fill(self, store):
        for name in "same", *CHANGED:
            self.expect(store.put("/b/" + name, "old"), 201)
        self.etag = self.expect(fetch("HEAD", self.s3 + "/b/same"), 200).headers["etag"]

    def change(self, store):
        self.soon(lambda: store.delete("/b/deleted"), 204)
        self.soon(lambda: store.put("/b/replaced", "new"), 201)
        self.soon(lambda: store.request("UNLINK", "/b/unlinked"), 204)
        self.soon(lambda: store.delete("/b/again"), 204)
        self.soon(lambda: store.put("/b/again", "new"), 201)
        self.expect(store.put("/b/new", "new"), 201)

    def assert_only_current_objects(self, store):
        wait_for("all volumes are up",
                 lambda: all(volume["state"] == "up" for volume in store.admin("/admin/volumes")["volumes"]))
        for url in store.url + "/b/%s", store.url + "/b/%s?relay", self.s3 + "/b/%s":
            unchanged = url % "same"
            response = self.patiently(lambda unchanged=unchanged: fetch("GET", unchanged), 200)
            self.assertEqual(response.body, b"old")
            for name in "new", *CHANGED:
                with self.subTest(url=url % name):
                    self.assertIn(b"outdated copy", self.expect(fetch("GET", url % name), 503).body)
                    self.expect(fetch("HEAD", url % name), 503)
                    self.expect(fetch("GET", url % name, headers={"If-None-Match": self.etag}), 503)

    def assert_repaired(self, store):
        self.repair(store)
        self.assertEqual(store.list()["keys"], ["/b/again", "/b/new", "/b/replaced", "/b/same"])

    def test_an_outdated_copy_serves_only_current_objects(self):
        store = self.new_s3_store(volumes=2)
        self.fill(store)
        store.catch_up()
        store.master.stop()
        shutil.copytree(store.path("index"), store.path("older"))
        store.client.close()
        store.start_master()
        self.change(store)

        # The older copy refuses listings, and serves only the objects that are still current.
        self.lose_index(store)
        os.rename(store.path("older"), store.path("index"))
        store.start_master(ready=False)
        self.assert_lists_refused(store, b"outdated copy")
        self.assert_only_current_objects(store)
        self.assertIn("/b/deleted", store.run_larder("verify", exit_status=1).stdout)

        # Neither a backup nor an interrupted reconciliation makes the master trust the index again.
        self.backup(store)
        self.expect(fetch("POST", store.url + "/admin/reconcile?begin"), 204)
        store.master.stop()
        store.client.close()
        store.start_master(ready=False)
        self.wait_until_refused(store.url + "/?list", b"outdated copy")

        self.assert_repaired(store)

    def test_a_restored_backup_serves_only_current_objects(self):
        store = self.new_s3_store(volumes=2)
        self.fill(store)
        path, _ = self.backup(store)
        self.change(store)

        self.lose_index(store)
        self.start_restored(store, path)

        self.assert_only_current_objects(store)
        # Unlike an outdated copy, a restored backup still lists the five keys that it has.
        self.assertEqual(len(store.list()["keys"]), 5)
        self.assert_repaired(store)

    def test_unusual_names_on_both_kinds_of_volume(self):
        # A file's name is its key in base64. The first name has "/" and "+", and the second is too long for
        # one file name. The third key is overwritten before the backup.
        keys = "/b/???>>>", "/b/" + "long" * 100, "/b/k"
        has_nginx = bool(shutil.which("nginx") or os.path.exists("/usr/sbin/nginx"))
        for nginx in {False, has_nginx}:
            store = self.new_s3_store(volumes=1, nginx=nginx)
            for key in *keys, "/b/deleted", "/b/replaced":
                self.expect(store.put(key, "old"), 201)
            self.soon(lambda store=store: store.put("/b/k", "old"), 201)
            path, _ = self.backup(store)

            self.soon(lambda store=store: store.delete("/b/deleted"), 204)
            self.soon(lambda store=store: store.put("/b/replaced", "new"), 201)
            self.lose_index(store)
            self.start_restored(store, path)

            # The restored index serves the unchanged objects, and responds with 503 for the changed ones.
            for key in keys:
                self.assertEqual(self.expect(store.get(key), 200).body, b"old")
            for key in "/b/deleted", "/b/replaced":
                self.assertIn(b"outdated copy", self.expect(store.get(key), 503).body)

    def test_a_newer_version_in_another_directory(self):
        """A file's name is its key in base64, which a slash or a great length splits into directories."""
        # The long keys have 244, 248, 252 and 492 characters in base64. An overwrite appends a version number
        # to the name, and a name of more than 255 characters is split after every 250.
        keys = ["/b/???>>>"] + ["/b/".ljust(length, "k") for length in (182, 185, 188, 368)]
        store = self.new_s3_store(volumes=1)
        kept = [key[:-1] + "!" for key in keys]
        # Two of the keys that will not change are written twice, so that their names have a number.
        for key in keys + kept + kept[1:3]:
            self.soon(lambda key=key: store.put(key, "old"), 201)
        path, _ = self.backup(store)

        for key in keys:
            self.soon(lambda key=key: store.put(key, "new"), 201)
        self.lose_index(store)
        self.start_restored(store, path)

        # The restored index serves the unchanged keys, and notices every newer version.
        for key in kept:
            self.assertEqual(self.patiently(lambda key=key: store.get(key), 200).body, b"old")
        for key in keys:
            with self.subTest(length=len(key)):
                self.assertIn(b"outdated copy", self.expect(store.get(key), 503).body)

    def test_a_repair_of_a_current_index_still_lists(self):
        store = self.new_s3_store(volumes=1)
        self.expect(store.put("/b/k", "x"), 201)
        # `larder verify --repair` begins its reconciliation with this request.
        self.expect(fetch("POST", store.url + "/admin/reconcile?begin"), 204)
        self.assertEqual(store.list()["keys"], ["/b/k"])
        self.expect(store.get("/b/k"), 200)

    def test_a_running_master_is_superseded(self):
        store = self.new_s3_store(volumes=1)
        self.expect(store.put("/b/k", "x"), 201)
        first, first_url, first_port = store.master, store.url, store.port

        # A second master starts on a copy of the index while the first master is paused.
        store.catch_up()
        first.pause()
        shutil.copytree(store.path("index"), store.path("copy"))
        store.port = free_port()
        second = store.new_master(options=[])
        second.argv[second.argv.index("--db") + 1] = store.path("copy")
        second.log = store.path("second.log")
        store.port = first_port
        self.addCleanup(second.stop)
        try:
            second.start()
            wait_for("the copy writes", lambda: fetch("PUT", second.url + "/b/new", b"x").status == 201)
        finally:
            first.resume()

        # The first master then refuses reads and listings.
        for url in first_url + "/b/new", first_url + "/?list", self.s3 + "/b/k":
            self.wait_until_refused(url, b"newer copy")


class EmptyIndexTest(IndexTest):
    def lost_index(self):
        """Returns a store whose index is lost and whose only volume is stopped."""
        store = self.new_s3_store(volumes=1, replicas=1)
        self.expect(store.put("/b/k", "x"), 201)
        self.lose_index(store)
        store.volumes[0].stop()
        return store

    def assert_doubts_until_removed(self, store, old):
        """The master cannot tell whether the old volume's key exists, until that volume is given up."""
        self.wait_until_refused(store.url + "/b/k", b"another store")
        self.assert_lists_refused(store, b"another store")
        for answer in store.delete("/b/k"), fetch("PUT", self.s3 + "/b/k", b"y", {"If-Match": '"tag"'}):
            self.assertIn(b"another store", self.expect(answer, 503).body)
        self.expect(store.get("/b/new"), 200)

        old.stop()
        wait_for("the old volume is down", lambda: "down" in volume_states(store).values())
        self.expect(store.get("/b/k"), 503)

        store.run_larder("remove-volume", "--lost", old.address)
        self.patiently(lambda: store.get("/b/k"), 404)

    def test_a_listed_volume_is_down(self):
        """The empty index starts with one new volume, while the volume with the objects is down."""
        store = self.lost_index()
        old = store.volumes[0]
        store.new_volume()
        store.master = store.new_master()
        store.start_master()

        self.wait_until_refused(store.url + "/b/k", b"most of its volumes have not responded")
        self.assert_lists_refused(store, b"most of its volumes have not responded")
        self.expect(fetch("PUT", self.s3 + "/bucket"), 200)  # It may be a new store.
        self.expect(fetch("GET", self.s3 + "/bucket"), 200)
        self.expect(store.put("/b/new", "x"), 201)

        old.start()
        self.assert_doubts_until_removed(store, old)

    def test_a_new_store_works_while_a_minority_of_its_volumes_is_down(self):
        store = self.new_s3_store(volumes=3, replicas=2)
        self.lose_index(store)
        for volume in store.volumes:
            volume.stop()
            shutil.rmtree(volume.dir)
        for volume in store.volumes[1:]:
            volume.start()
        store.start_master()

        self.patiently(lambda: store.get("/b/k"), 404)
        self.assertEqual(store.run_larder("ls").stdout, "")

    def test_volumes_register_late(self):
        store = self.lost_index()
        old = store.volumes[0]
        store.master = store.new_master(volumes=[])
        store.start_master(ready=False)
        store.new_volume(options=["--master", store.master.address])
        self.patiently(lambda: store.put("/b/new", "x"), 201)

        old.argv += ["--master", store.master.address]
        old.start()
        self.assert_doubts_until_removed(store, old)


class SeededClusterTest(MastersTest):
    def test_an_older_index_claims_no_minority(self):
        store = self.new_masters(masters=1, etcds=1, volumes=3, replicas=2)
        master = store.masters[0]
        store.put_soon(master, "/before", "x")
        store.catch_up()
        master.stop()
        shutil.copytree(master.dir, store.path("older"))

        # One volume misses the newer index's start, so its owner file does not reveal that the copy is older.
        behind = store.volumes[0]
        behind.stop()
        store.start_master()
        store.put_soon(master, "/after", "x", seconds=30)
        master.stop()
        behind.start()
        owner = fetch("GET", behind.url + "/admin/owner").body

        shutil.rmtree(master.dir)
        os.rename(store.path("older"), master.dir)
        # With a new prefix in etcd, the older index begins a new cluster.
        master.argv += ["--cluster-prefix", "/second"]
        store.etcds[0].pause()  # The master checks the volumes before it can become the leader.
        try:
            master.start()
            wait_for("all volumes were checked", lambda: "unknown" not in volume_states(store).values())
        finally:
            store.etcds[0].resume()

        # The other volumes do reveal it. The master refuses reads, and does not claim that one volume.
        wait_for("it counts as outdated",
                 lambda: json.loads(fetch("GET", master.url + "/admin/status").body)["restored"])
        for path in "/after", "/?list":
            self.expect(fetch("GET", store.url + path), 503)
        master.stop()
        self.assertEqual(fetch("GET", behind.url + "/admin/owner").body, owner)


if __name__ == "__main__":
    unittest.main()
