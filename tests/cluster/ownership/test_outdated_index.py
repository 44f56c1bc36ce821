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
from functools import partial

from harness import Server, fetch, free_port, server_command
from healing import volume_states
from masters import MastersTest
from s3 import etag
from tool_cases import BackupTest
from waiting import wait_for

NATIVE_LISTS = ("/?list", "/b/?list&sizes", "/?unlinked")
S3_LISTS = ("/", "/b", "/b?list-type=2")
CHANGED_NAMES = ("deleted", "replaced", "unlinked", "again")  # "again" is deleted, and then written again.


class IndexTest(BackupTest):
    def new_s3_store(self, **options):
        """Returns a store that keeps replaced files for an hour. Sets `self.s3_url` to its S3 endpoint."""
        port = free_port()
        self.s3_url = f"http://127.0.0.1:{port}"
        master_options = ["--s3", str(port), "--overwrite", "--grace", "1h"]
        return self.new_cluster(master_options=master_options, **options)

    def assert_refused_as_outdated(self, response):
        self.expect(response, 503)
        self.assertIn(b"outdated copy", response.body)

    def wait_until_refused(self, url, cause):
        """Waits until a GET is refused for this cause."""
        def is_refused():
            response = fetch("GET", url)
            return response.status == 503 and cause in response.body

        wait_for(f"{url} is refused", is_refused)

    def assert_lists_refused(self, store, cause):
        for path in NATIVE_LISTS:
            self.wait_until_refused(store.url + path, cause)
        for path in S3_LISTS:
            self.wait_until_refused(self.s3_url + path, cause)

        for options in [], ["--long"], ["--sizes"]:
            listing = store.run_larder("ls", *options, exit_status=1)
            self.assertEqual(listing.stdout, "")
            self.assertIn(cause, listing.stderr_bytes)


class ChangedObjectsTest(IndexTest):
    def put_old_objects(self, store):
        for name in "same", *CHANGED_NAMES:
            self.expect(store.put("/b/" + name, "old"), 201)
        response = self.expect(fetch("HEAD", self.s3_url + "/b/same"), 200)
        self.assertEqual(response.headers["etag"], etag(b"old"))

    def change_objects(self, store):
        """Changes the objects in CHANGED_NAMES, adds "new", and leaves "same" alone."""
        self.soon(lambda: store.delete("/b/deleted"), 204)
        self.soon(lambda: store.put("/b/replaced", "new"), 201)
        self.soon(lambda: store.request("UNLINK", "/b/unlinked"), 204)
        self.soon(lambda: store.delete("/b/again"), 204)
        self.soon(lambda: store.put("/b/again", "new"), 201)
        self.expect(store.put("/b/new", "new"), 201)

    def assert_only_current_objects(self, store):
        """Checks that every kind of read serves the unchanged object, and refuses the others."""
        wait_for("all volumes are up", lambda: set(volume_states(store).values()) == {"up"})
        url_patterns = {
            "native": store.url + "/b/{name}",
            "native, without a redirect": store.url + "/b/{name}?relay",
            "S3": self.s3_url + "/b/{name}",
        }
        for api, pattern in url_patterns.items():
            unchanged_url = pattern.format(name="same")
            response = self.patiently(partial(fetch, "GET", unchanged_url), 200)
            self.assertEqual(response.body, b"old")

            for name in "new", *CHANGED_NAMES:
                with self.subTest(api=api, name=name):
                    url = pattern.format(name=name)
                    self.assert_refused_as_outdated(fetch("GET", url))
                    self.expect(fetch("HEAD", url), 503)
                    self.expect(fetch("GET", url, headers={"If-None-Match": etag(b"old")}), 503)

    def assert_repair_finds_current_keys(self, store):
        self.repair(store)
        self.assertEqual(store.list()["keys"], ["/b/again", "/b/new", "/b/replaced", "/b/same"])

    def test_an_outdated_copy_serves_only_current_objects(self):
        store = self.new_s3_store(volumes=2)
        self.put_old_objects(store)
        store.catch_up()
        store.master.stop()
        shutil.copytree(store.path("index"), store.path("older"))
        store.client.close()
        store.start_master()
        self.change_objects(store)

        # The older copy refuses listings, and serves only the objects that are still current.
        self.lose_index(store)
        os.rename(store.path("older"), store.path("index"))
        store.start_master(ready=False)
        self.assert_lists_refused(store, b"outdated copy")
        self.assert_only_current_objects(store)
        verification = store.run_larder("verify", exit_status=1)
        self.assertIn("/b/deleted", verification.stdout)

        # Neither a backup nor an interrupted reconciliation makes the master trust the index again.
        self.backup(store)
        self.expect(fetch("POST", store.url + "/admin/reconcile?begin"), 204)
        store.master.stop()
        store.client.close()
        store.start_master(ready=False)
        self.wait_until_refused(store.url + "/?list", b"outdated copy")

        self.assert_repair_finds_current_keys(store)

    def test_a_restored_backup_serves_only_current_objects(self):
        store = self.new_s3_store(volumes=2)
        self.put_old_objects(store)
        backup, _ = self.backup(store)
        self.change_objects(store)

        self.lose_index(store)
        self.start_restored(store, backup)

        self.assert_only_current_objects(store)
        # Unlike an outdated copy, a restored backup still lists the five keys that it has.
        self.assertEqual(len(store.list()["keys"]), len(["same", *CHANGED_NAMES]))
        self.assert_repair_finds_current_keys(store)

    def assert_unusual_names_are_confirmed(self, store):
        """Checks that a restored index serves unchanged objects with unusual file names, and no others."""
        # A file's name is its key in base64.
        with_slash_and_plus = "/b/???>>>"
        too_long_for_one_name = "/b/" + "long" * 100
        written_twice = "/b/k"
        unchanged_keys = [with_slash_and_plus, too_long_for_one_name, written_twice]
        changed_keys = ["/b/deleted", "/b/replaced"]
        for key in unchanged_keys + changed_keys:
            self.expect(store.put(key, "old"), 201)
        self.soon(lambda: store.put(written_twice, "old"), 201)
        backup, _ = self.backup(store)

        self.soon(lambda: store.delete("/b/deleted"), 204)
        self.soon(lambda: store.put("/b/replaced", "new"), 201)
        self.lose_index(store)
        self.start_restored(store, backup)

        for key in unchanged_keys:
            response = self.expect(store.get(key), 200)
            self.assertEqual(response.body, b"old")
        for key in changed_keys:
            self.assert_refused_as_outdated(store.get(key))

    def test_a_larder_volume_confirms_unusual_names(self):
        self.assert_unusual_names_are_confirmed(self.new_s3_store(volumes=1))

    @unittest.skipUnless(shutil.which("nginx") or os.path.exists("/usr/sbin/nginx"), "needs nginx")
    def test_an_nginx_volume_confirms_unusual_names(self):
        self.assert_unusual_names_are_confirmed(self.new_s3_store(volumes=1, nginx=True))

    def test_a_newer_version_in_another_directory_is_noticed(self):
        """A file's name is its key in base64, which a slash or a great length splits into directories."""
        def key_of_length(length, last_character):
            return "/b/".ljust(length - 1, "k") + last_character

        # The long keys have 244, 248, 252 and 492 characters in base64. An overwrite appends a version number
        # to the name, and a name of more than 255 characters is split after every 250.
        lengths = (182, 185, 188, 368)
        changed_keys = ["/b/???>>>"] + [key_of_length(length, "k") for length in lengths]
        unchanged_keys = ["/b/???>>!"] + [key_of_length(length, "!") for length in lengths]
        store = self.new_s3_store(volumes=1)
        for key in changed_keys + unchanged_keys:
            self.soon(partial(store.put, key, "old"), 201)
        # Two of the unchanged keys are written twice, so that their names have a number.
        for key in key_of_length(182, "!"), key_of_length(185, "!"):
            self.soon(partial(store.put, key, "old"), 201)
        backup, _ = self.backup(store)

        for key in changed_keys:
            self.soon(partial(store.put, key, "new"), 201)
        self.lose_index(store)
        self.start_restored(store, backup)

        for key in unchanged_keys:
            response = self.patiently(partial(store.get, key), 200)
            self.assertEqual(response.body, b"old")
        for key in changed_keys:
            with self.subTest(length=len(key)):
                self.assert_refused_as_outdated(store.get(key))

    def test_a_repair_of_a_current_index_still_lists(self):
        store = self.new_s3_store(volumes=1)
        self.expect(store.put("/b/k", "x"), 201)
        # `larder verify --repair` begins its reconciliation with this request.
        self.expect(fetch("POST", store.url + "/admin/reconcile?begin"), 204)
        self.assertEqual(store.list()["keys"], ["/b/k"])
        self.expect(store.get("/b/k"), 200)

    def test_a_running_master_stops_serving_when_a_copy_of_its_index_takes_over(self):
        store = self.new_s3_store(volumes=1)
        self.expect(store.put("/b/k", "x"), 201)
        store.catch_up()

        port = free_port()
        argv = server_command("larder-master", "--port", str(port), "--db", store.path("copy"),
                              "--replicas", str(store.replicas), "--subvolumes", str(store.subvolumes),
                              "--volumes", store.volumes[0].address)
        second = Server("second", argv, port, "/admin/health", store.path("second.log"))
        self.addCleanup(second.stop)

        # The second master starts on a copy of the index while the first master is paused.
        store.master.pause()
        try:
            shutil.copytree(store.path("index"), store.path("copy"))
            second.start()
            wait_for("the copy writes", lambda: fetch("PUT", second.url + "/b/new", b"x").status == 201)
        finally:
            store.master.resume()

        # The first master then refuses reads and listings.
        for url in store.url + "/b/new", store.url + "/?list", self.s3_url + "/b/k":
            self.wait_until_refused(url, b"newer copy")


class EmptyIndexTest(IndexTest):
    def store_with_lost_index(self):
        """Returns a store whose index is lost and whose only volume, which has /b/k, is stopped."""
        store = self.new_s3_store(volumes=1, replicas=1)
        self.expect(store.put("/b/k", "x"), 201)
        self.lose_index(store)
        store.volumes[0].stop()
        return store

    def assert_doubts_until_removed(self, store, old):
        """The master cannot tell whether the old volume's key exists, until that volume is given up."""
        self.wait_until_refused(store.url + "/b/k", b"another store")
        self.assert_lists_refused(store, b"another store")

        refused_delete = self.expect(store.delete("/b/k"), 503)
        self.assertIn(b"another store", refused_delete.body)
        refused_put = self.expect(fetch("PUT", self.s3_url + "/b/k", b"y", {"If-Match": '"tag"'}), 503)
        self.assertIn(b"another store", refused_put.body)

        # The caller has written this object with the new index, so there is no doubt about it.
        self.expect(store.get("/b/new"), 200)

        old.stop()
        wait_for("the old volume is down", lambda: "down" in volume_states(store).values())
        self.expect(store.get("/b/k"), 503)

        store.run_larder("remove-volume", "--lost", old.address)
        self.patiently(lambda: store.get("/b/k"), 404)

    def test_no_key_counts_as_absent_while_a_listed_volume_is_down(self):
        """The empty index starts with one new volume, while the volume with the objects is down."""
        store = self.store_with_lost_index()
        old = store.volumes[0]
        store.new_volume()
        store.master = store.new_master()
        store.start_master()

        self.wait_until_refused(store.url + "/b/k", b"most of its volumes have not responded")
        self.assert_lists_refused(store, b"most of its volumes have not responded")
        self.expect(fetch("PUT", self.s3_url + "/bucket"), 200)  # It may be a new store.
        self.expect(fetch("GET", self.s3_url + "/bucket"), 200)
        self.expect(store.put("/b/new", "x"), 201)

        old.start()
        self.assert_doubts_until_removed(store, old)

    def test_a_new_store_works_while_a_minority_of_its_volumes_is_down(self):
        # Wipe the index and the volumes, and start again without the first volume.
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

    def test_no_key_counts_as_absent_once_the_old_volume_has_registered(self):
        store = self.store_with_lost_index()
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
