"""A master does not present as current what it knows to be outdated or incomplete."""
import json
import os
import shutil
import unittest

from harness import fetch, free_port
from masters import MastersTest
from tool_cases import BackupTest
from waiting import wait_for

LISTS = "/?list", "/b/?list&sizes", "/?unlinked"
S3_LISTS = "/", "/b", "/b?list-type=2"
CHANGED = "deleted", "replaced", "unlinked", "again"


class IndexTest(BackupTest):
    def store(self, **options):
        port = free_port()
        self.s3 = "http://127.0.0.1:%d" % port
        master_options = ["--s3", str(port), "--overwrite", "--grace", "1h"]
        return self.new_cluster(master_options=master_options, **options)

    def refusal(self, url, cause):
        """Waits until a GET is refused for this cause."""
        wait_for("%s is refused" % url,
                 lambda: (lambda answer: answer.status == 503 and cause in answer.body)(fetch("GET", url)))

    def assert_lists_refused(self, c, cause):
        for url in [c.url + path for path in LISTS] + [self.s3 + path for path in S3_LISTS]:
            self.refusal(url, cause)
        for options in [], ["--long"], ["--sizes"]:
            done = self.run_tool(c, 1, "ls", *options)
            self.assertEqual(done.stdout, b"")
            self.assertIn(cause, done.stderr)


class ChangedObjectsTest(IndexTest):
    def fill(self, c):
        for name in "same", *CHANGED:
            self.expect(c.put("/b/" + name, "old"), 201)
        self.etag = self.expect(fetch("HEAD", self.s3 + "/b/same"), 200).headers["etag"]

    def change(self, c):
        self.soon(lambda: c.delete("/b/deleted"), 204)
        self.soon(lambda: c.put("/b/replaced", "new"), 201)
        self.soon(lambda: c.request("UNLINK", "/b/unlinked"), 204)
        self.soon(lambda: c.delete("/b/again"), 204)
        self.soon(lambda: c.put("/b/again", "new"), 201)
        self.expect(c.put("/b/new", "new"), 201)

    def assert_only_current_objects(self, c):
        wait_for("all volumes are up",
                 lambda: all(v["state"] == "up" for v in c.admin("/admin/volumes")["volumes"]))
        for url in c.url + "/b/%s", c.url + "/b/%s?relay", self.s3 + "/b/%s":
            self.assertEqual(self.patiently(lambda u=url: fetch("GET", u % "same"), 200).body, b"old")
            for name in "new", *CHANGED:
                with self.subTest(url=url % name):
                    self.assertIn(b"outdated copy", self.expect(fetch("GET", url % name), 503).body)
                    self.expect(fetch("HEAD", url % name), 503)
                    self.expect(fetch("GET", url % name, headers={"If-None-Match": self.etag}), 503)

    def assert_repaired(self, c):
        self.repair(c)
        self.assertEqual(c.list()["keys"], ["/b/again", "/b/new", "/b/replaced", "/b/same"])

    def test_outdated_copy(self):
        c = self.store(volumes=2)
        self.fill(c)
        c.catch_up()
        c.master.stop()
        shutil.copytree(c.path("index"), c.path("older"))
        c.client.close()
        c.start_master()
        self.change(c)

        # The older copy refuses listings, and serves only the objects that are still current.
        self.lose_index(c)
        os.rename(c.path("older"), c.path("index"))
        c.start_master(ready=False)
        self.assert_lists_refused(c, b"outdated copy")
        self.assert_only_current_objects(c)
        self.assertIn(b"/b/deleted", self.run_tool(c, 1, "verify").stdout)

        # Neither a backup nor an interrupted reconciliation makes the master trust the index again.
        self.backup(c)
        self.expect(fetch("POST", c.url + "/admin/reconcile?begin"), 204)
        c.master.stop()
        c.client.close()
        c.start_master(ready=False)
        self.refusal(c.url + "/?list", b"outdated copy")

        self.assert_repaired(c)

    def test_restored_backup(self):
        c = self.store(volumes=2)
        self.fill(c)
        path, _ = self.backup(c)
        self.change(c)
        self.lose_index(c)
        self.start_restored(c, path)
        self.assert_only_current_objects(c)
        self.assertEqual(len(c.list()["keys"]), 5)
        self.assert_repaired(c)

    def test_unusual_names_on_both_kinds_of_volume(self):
        keys = "/b/???>>>", "/b/" + "long" * 100, "/b/k"
        for nginx in {False, bool(shutil.which("nginx") or os.path.exists("/usr/sbin/nginx"))}:
            c = self.store(volumes=1, nginx=nginx)
            for key in *keys, "/b/deleted", "/b/replaced":
                self.expect(c.put(key, "old"), 201)
            self.soon(lambda c=c: c.put("/b/k", "old"), 201)
            path, _ = self.backup(c)

            self.soon(lambda c=c: c.delete("/b/deleted"), 204)
            self.soon(lambda c=c: c.put("/b/replaced", "new"), 201)
            self.lose_index(c)
            self.start_restored(c, path)

            # The restored index serves the unchanged objects, and responds with 503 for the changed ones.
            for key in keys:
                self.assertEqual(self.expect(c.get(key), 200).body, b"old")
            for key in "/b/deleted", "/b/replaced":
                self.assertIn(b"outdated copy", self.expect(c.get(key), 503).body)

    def test_a_newer_version_in_another_directory(self):
        keys = ["/b/???>>>"] + ["/b/".ljust(length, "k") for length in (182, 185, 188, 368)]
        c = self.store(volumes=1)
        kept = [key[:-1] + "!" for key in keys]
        for key in keys + kept + kept[1:3]:
            self.soon(lambda k=key: c.put(k, "old"), 201)
        path, _ = self.backup(c)

        for key in keys:
            self.soon(lambda k=key: c.put(k, "new"), 201)
        self.lose_index(c)
        self.start_restored(c, path)

        # The restored index serves the unchanged keys, and notices every newer version.
        for key in kept:
            self.assertEqual(self.patiently(lambda k=key: c.get(k), 200).body, b"old")
        for key in keys:
            with self.subTest(length=len(key)):
                self.assertIn(b"outdated copy", self.expect(c.get(key), 503).body)

    def test_a_repair_of_a_current_index_still_lists(self):
        c = self.store(volumes=1)
        self.expect(c.put("/b/k", "x"), 201)
        self.expect(fetch("POST", c.url + "/admin/reconcile?begin"), 204)
        self.assertEqual(c.list()["keys"], ["/b/k"])
        self.expect(c.get("/b/k"), 200)

    def test_a_running_master_is_superseded(self):
        c = self.store(volumes=1)
        self.expect(c.put("/b/k", "x"), 201)
        first, first_url, first_port = c.master, c.url, c.port

        # A second master starts on a copy of the index while the first master is paused.
        c.catch_up()
        first.pause()
        shutil.copytree(c.path("index"), c.path("copy"))
        c.port = free_port()
        second = c.new_master(options=[])
        second.argv[second.argv.index("--db") + 1], second.log = c.path("copy"), c.path("second.log")
        c.port = first_port
        self.addCleanup(second.stop)
        try:
            second.start()
            wait_for("the copy writes", lambda: fetch("PUT", second.url + "/b/new", b"x").status == 201)
        finally:
            first.resume()

        # The first master then refuses reads and listings.
        for url in first_url + "/b/new", first_url + "/?list", self.s3 + "/b/k":
            self.refusal(url, b"newer copy")


class EmptyIndexTest(IndexTest):
    def lost_index(self):
        """Returns a store whose index is lost and whose only volume is stopped."""
        c = self.store(volumes=1, replicas=1)
        self.expect(c.put("/b/k", "x"), 201)
        self.lose_index(c)
        c.volumes[0].stop()
        return c

    def assert_doubts_until_removed(self, c, old):
        self.refusal(c.url + "/b/k", b"another store")
        self.assert_lists_refused(c, b"another store")
        for answer in c.delete("/b/k"), fetch("PUT", self.s3 + "/b/k", b"y", {"If-Match": '"tag"'}):
            self.assertIn(b"another store", self.expect(answer, 503).body)
        self.expect(c.get("/b/new"), 200)
        old.stop()
        wait_for("it is down",
                 lambda: any(v["state"] == "down" for v in c.admin("/admin/volumes")["volumes"]))
        self.expect(c.get("/b/k"), 503)
        self.run_tool(c, 0, "remove-volume", "--lost", old.address)
        self.patiently(lambda: c.get("/b/k"), 404)

    def test_a_listed_volume_is_down(self):
        c = self.lost_index()
        old, _ = c.volumes[0], c.new_volume()
        c.master = c.new_master()
        c.start_master()
        self.refusal(c.url + "/b/k", b"most of its volumes have not responded")
        self.assert_lists_refused(c, b"most of its volumes have not responded")
        self.expect(fetch("PUT", self.s3 + "/bucket"), 200)  # It may be a new store.
        self.expect(fetch("GET", self.s3 + "/bucket"), 200)
        self.expect(c.put("/b/new", "x"), 201)
        old.start()
        self.assert_doubts_until_removed(c, old)

    def test_a_new_store_works_while_a_minority_of_its_volumes_is_down(self):
        c = self.store(volumes=3, replicas=2)
        self.lose_index(c)
        for volume in c.volumes:
            volume.stop()
            shutil.rmtree(volume.dir)
        for volume in c.volumes[1:]:
            volume.start()
        c.start_master()
        self.patiently(lambda: c.get("/b/k"), 404)
        self.assertEqual(self.run_tool(c, 0, "ls").stdout, b"")

    def test_volumes_register_late(self):
        c = self.lost_index()
        old = c.volumes[0]
        c.master = c.new_master(volumes=[])
        c.start_master(ready=False)
        c.new_volume(options=["--master", c.master.address])
        self.patiently(lambda: c.put("/b/new", "x"), 201)
        old.argv += ["--master", c.master.address]
        old.start()
        self.assert_doubts_until_removed(c, old)


class SeededClusterTest(MastersTest):
    def test_an_older_index_claims_no_minority(self):
        c = self.new_masters(masters=1, etcds=1, volumes=3, replicas=2)
        master = c.masters[0]
        c.put_soon(master, "/before", "x")
        c.catch_up()
        master.stop()
        shutil.copytree(master.dir, c.path("older"))

        # One volume misses the newer index's start, so its owner file does not reveal that the copy is older.
        behind = c.volumes[0]
        behind.stop()
        c.start_master()
        c.put_soon(master, "/after", "x", seconds=30)
        master.stop()
        behind.start()
        owner = fetch("GET", behind.url + "/admin/owner").body

        shutil.rmtree(master.dir)
        os.rename(c.path("older"), master.dir)
        master.argv += ["--cluster-prefix", "/second"]
        c.etcds[0].pause()  # The master checks the volumes before it can become the leader.
        try:
            master.start()
            wait_for("all volumes were checked",
                     lambda: all(v["state"] != "unknown" for v in c.admin("/admin/volumes")["volumes"]))
        finally:
            c.etcds[0].resume()

        # The other volumes do reveal it. The master refuses reads, and does not claim that one volume.
        wait_for("it counts as outdated",
                 lambda: json.loads(fetch("GET", master.url + "/admin/status").body)["restored"])
        for path in "/after", "/?list":
            self.expect(fetch("GET", c.url + path), 503)
        master.stop()
        self.assertEqual(fetch("GET", behind.url + "/admin/owner").body, owner)


if __name__ == "__main__":
    unittest.main()
