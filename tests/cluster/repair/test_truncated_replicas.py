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
    def import_object(self, data, has_md5):
        """Returns a stopped store from minikeyvalue, and the locations and paths of KEY's three replicas."""
        store = self.new_cluster(volumes=3, start=False)
        places = placement(KEY, store.names(), store.subvolumes)[:3]

        paths = []
        for place in places:
            _address, _, disk = place.partition("/")
            path = store.volume_of(place).dir + "/" + disk + mkv_path(KEY)
            os.makedirs(os.path.dirname(path), exist_ok=True)
            with open(path, "wb") as file:
                file.write(data)
            paths.append(path)

        record = minikeyvalue.record(places, data if has_md5 else None)
        minikeyvalue.write_index(store.path("index"), {KEY: record})
        return store, places, paths

    def start_imported(self, store):
        start(store)
        # A master responds with 503 for a missing key while it doubts its index.
        wait_for("the master trusts its index", lambda: store.get("/absent").status == 404)

    def test_an_empty_object_without_an_md5_does_not_count_as_truncated(self):
        store = self.new_cluster(volumes=1, master_options=["--no-md5sum"])
        self.expect(store.request("PUT", "/empty", b"", headers={"Larder-Empty": "1"}), 201)

        store.run_larder("verify", "--deep", exit_status=0)

    def test_verify_and_stat_blame_no_replica_without_an_md5(self):
        store, _, paths = self.import_object(SMALL, has_md5=False)
        os.truncate(paths[0], len(SMALL) - 1)
        self.start_imported(store)

        store.run_larder("verify", "--settle", "0s", exit_status=1)
        self.assertNotIn("corrupt", store.record(KEY.decode()))

        stat = store.run_larder("stat", KEY.decode(), exit_status=1)
        self.assertIn("The sizes differ", stat.stdout)
        self.assertNotIn("DAMAGED", stat.stdout)

    def test_verify_blames_only_the_truncated_replica_if_the_index_has_an_md5(self):
        store, places, paths = self.import_object(LARGE, has_md5=True)
        os.truncate(paths[0], len(LARGE) - 1)
        truncated_place = places[0]
        self.start_imported(store)

        report = store.run_larder("verify", "--settle", "0s", "--json", exit_status=1).json()

        # The findings are the report's first list. A finding that blames no replica has an empty "volume".
        findings = next(value for value in report.values() if isinstance(value, list))
        self.assertTrue(findings)
        for finding in findings:
            self.assertIn(finding["volume"], (truncated_place, ""))
        for place in store.record(KEY.decode()).get("corrupt", []):
            self.assertEqual(place, truncated_place)

    def test_an_unverified_size_is_not_recorded(self):
        store, _, paths = self.import_object(LARGE, has_md5=True)
        truncated_path, intact_path, _ = paths
        os.truncate(truncated_path, len(LARGE) - 1)
        self.start_imported(store)

        # The master may learn a size from this request, but must not record it.
        self.ok(fetch("HEAD", store.url + KEY.decode() + "?relay"))

        # The intact replica reports its own size, and flags it as unverified because the index has no size.
        response = self.ok(fetch("HEAD", url_of(store, intact_path), follow=False))
        self.assertEqual(response.headers["content-length"], str(len(LARGE)))
        self.assertEqual(response.headers.get("larder-unverified"), "size")

    def test_head_verifies_a_file_if_the_index_has_another_size(self):
        store, _, paths = self.import_object(LARGE, has_md5=True)
        for path in paths:  # With an MD5 attribute, the master is not warned and records the wrong size.
            os.truncate(path, len(LARGE) - 1)
            os.setxattr(path, "user.larder.md5", md5(LARGE).encode())
        self.start_imported(store)
        response = self.ok(fetch("HEAD", store.url + KEY.decode() + "?relay"))
        self.assertEqual(response.headers["content-length"], str(len(LARGE) - 1))

        # One file is intact again and has no attributes. Its MD5 proves that the index has the wrong size.
        restored_path = paths[1]
        with open(restored_path, "ab") as file:
            file.write(LARGE[-1:])
        remove_attributes(restored_path)

        response = self.ok(fetch("HEAD", url_of(store, restored_path), follow=False))
        self.assertEqual(response.headers["content-length"], str(len(LARGE)))
        self.assertIn("md5", attributes(restored_path))

    def test_the_scrub_skips_a_file_while_the_master_is_down(self):
        store, places, paths = self.import_object(SMALL, has_md5=True)
        os.truncate(paths[0], len(SMALL) - 1)
        volume = store.volume_of(places[0])
        self.start_imported(store)
        store.master.stop()

        response = fetch("POST", volume.url + "/admin/scrub")
        self.assertIn(response.status, range(200, 300))
        wait_for("the round ends", lambda: not store.admin("/admin/scrub", volume)["running"])

        # The volume cannot ask for the MD5, so it counts the file as skipped, and not as verified.
        report = store.admin("/admin/scrub", volume)
        self.assertEqual(report["values"], 0)
        self.assertEqual(report.get("skipped"), 1)
