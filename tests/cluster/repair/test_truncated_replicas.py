"""A truncated replica without attributes never makes the intact ones look corrupt.

minikeyvalue's files have no extended attributes with their size and MD5, and its index has no sizes. url_of()
returns the URL of a file on its volume server. A HEAD with ?relay makes the master ask a volume server
itself.
"""
import os

import minikeyvalue
from corruption import LARGE, SMALL, attributes, start, remove_attributes, url_of
from harness import fetch, md5, mkv_path, placement
from s3 import S3Test
from waiting import wait_for

KEY = b"/bucket/object"


class TruncatedTest(S3Test):
    def imported_store(self, data, has_md5=True):
        """Returns a stopped store from minikeyvalue, and the locations and the files of its only object.

        The first file lacks its last byte."""
        store = self.new_cluster(volumes=3, start=False)
        places = placement(KEY, store.names(), store.subvolumes)[:3]
        paths = [store.volume_of(place).dir + "/" + place.partition("/")[2] + mkv_path(KEY)
                 for place in places]
        for path in paths:
            os.makedirs(os.path.dirname(path), exist_ok=True)
            with open(path, "wb") as file:
                file.write(data)
        os.truncate(paths[0], len(data) - 1)
        record = minikeyvalue.record(places, data if has_md5 else None)
        minikeyvalue.write_index(store.path("index"), {KEY: record})
        return store, places, paths

    def test_an_empty_object_without_an_md5_is_not_truncated(self):
        store = self.new_cluster(volumes=1, master_options=["--no-md5sum"])
        self.expect(store.request("PUT", "/empty", b"", headers={"Larder-Empty": "1"}), 201)
        store.run_larder("verify", "--deep")

    def start_imported(self, store):
        start(store)
        # A master responds with 503 for a missing key while it doubts its index.
        wait_for("the master trusts its index", lambda: store.get("/absent").status == 404)

    def test_verify_and_stat_blame_no_replica_without_an_md5(self):
        store, _, _ = self.imported_store(SMALL, has_md5=False)
        self.start_imported(store)

        store.run_larder("verify", "--settle", "0s", exit_status=1)
        self.assertNotIn("corrupt", store.record(KEY.decode()))
        stat = store.run_larder("stat", KEY.decode(), exit_status=1)
        self.assertIn("The sizes differ", stat.stdout)
        self.assertNotIn("DAMAGED", stat.stdout)

    def test_verify_lets_the_md5_decide(self):
        store, places, _ = self.imported_store(LARGE)
        self.start_imported(store)

        # Only the truncated replica may be blamed.
        found = store.run_larder("verify", "--settle", "0s", "--json", exit_status=1).json()
        findings = next(value for value in found.values() if isinstance(value, list))
        self.assertTrue(findings)
        self.assertLessEqual({finding["volume"] for finding in findings}, {places[0], ""})
        self.assertLessEqual(set(store.record(KEY.decode()).get("corrupt", [])), {places[0]})

    def test_an_unverified_size_is_not_recorded(self):
        store, _, paths = self.imported_store(LARGE)
        self.start_imported(store)
        # The master may learn a size from this request, but must not record it. The intact replica then still
        # reports its own size, and flags it as unverified because the index has no size.
        self.ok(fetch("HEAD", store.url + KEY.decode() + "?relay"))
        response = self.ok(fetch("HEAD", url_of(store, paths[1]), follow=False))
        self.assertEqual(response.headers["content-length"], str(len(LARGE)))
        self.assertEqual(response.headers.get("larder-unverified"), "size")

    def test_head_verifies_a_file_if_the_index_has_another_size(self):
        store, _, paths = self.imported_store(LARGE)
        for path in paths:  # With an MD5 attribute, the master is not warned and records the wrong size.
            os.truncate(path, len(LARGE) - 1)
            os.setxattr(path, "user.larder.md5", md5(LARGE).encode())
        self.start_imported(store)
        response = self.ok(fetch("HEAD", store.url + KEY.decode() + "?relay"))
        self.assertEqual(response.headers["content-length"], str(len(LARGE) - 1))

        # One file is intact again and has no attributes. Its MD5 proves that the index has the wrong size.
        with open(paths[1], "ab") as file:
            file.write(LARGE[-1:])
        remove_attributes(paths[1])
        response = self.ok(fetch("HEAD", url_of(store, paths[1]), follow=False))
        self.assertEqual(response.headers["content-length"], str(len(LARGE)))
        self.assertIn("md5", attributes(paths[1]))

    def test_the_scrub_does_not_pass_a_file_while_the_master_is_down(self):
        store, places, _ = self.imported_store(SMALL)
        self.start_imported(store)
        volume = store.volume_of(places[0])
        store.master.stop()

        # The volume cannot ask for the MD5, so it counts the file as skipped.
        self.assertEqual(fetch("POST", volume.url + "/admin/scrub").status // 100, 2)
        wait_for("the round ends", lambda: not store.admin("/admin/scrub", volume)["running"])
        report = store.admin("/admin/scrub", volume)
        self.assertEqual((report["values"], report.get("skipped")), (0, 1))
