"""A truncated replica without attributes never makes the intact ones look corrupt."""
import json
import os

import minikeyvalue
from corruption import LARGE, SMALL, attributes, start, strip, url_of
from harness import fetch, md5, mkv_path, placement
from s3 import S3Test
from waiting import wait_for

KEY = b"/bucket/object"


class TruncatedTest(S3Test):
    def imported(self, data, has_md5=True):
        """Returns a stopped store from minikeyvalue, and the files of an object. The first is cut."""
        c = self.new_cluster(volumes=3, start=False)
        places = placement(KEY, c.names(), c.subvolumes)[:3]
        paths = [c.volume_of(place).dir + "/" + place.partition("/")[2] + mkv_path(KEY) for place in places]
        for path in paths:
            os.makedirs(os.path.dirname(path), exist_ok=True)
            with open(path, "wb") as file:
                file.write(data)
        os.truncate(paths[0], len(data) - 1)
        record = minikeyvalue.record(places, data if has_md5 else None)
        minikeyvalue.write_index(c.path("index"), {KEY: record})
        return c, places, paths

    def test_an_empty_object_without_an_md5_is_not_truncated(self):
        c = self.new_cluster(volumes=1, master_options=["--no-md5sum"])
        self.expect(c.request("PUT", "/empty", b"", headers={"Larder-Empty": "1"}), 201)
        done = c.larder("verify", "--deep")
        self.assertEqual(done.returncode, 0, done.stdout)

    def start(self, c):
        start(c)
        wait_for("the master trusts its index", lambda: c.get("/absent").status == 404)

    def test_verify_and_stat_blame_no_replica_without_an_md5(self):
        c, _, _ = self.imported(SMALL, has_md5=False)
        self.start(c)
        self.assertEqual(c.larder("verify", "--settle", "0s").returncode, 1)
        self.assertNotIn("corrupt", c.record(KEY.decode()))
        stat = c.larder("stat", KEY.decode())
        self.assertEqual(stat.returncode, 1)
        self.assertIn(b"The sizes differ", stat.stdout)
        self.assertNotIn(b"DAMAGED", stat.stdout)

    def test_verify_lets_the_md5_decide(self):
        c, places, _ = self.imported(LARGE)
        self.start(c)
        found = json.loads(c.larder("verify", "--settle", "0s", "--json").stdout)
        findings = next(value for value in found.values() if isinstance(value, list))
        self.assertLessEqual({finding["volume"] for finding in findings}, {places[0], ""})
        self.assertLessEqual(set(c.record(KEY.decode()).get("corrupt", [])), {places[0]})

    def test_an_unverified_size_is_not_recorded(self):
        c, _, paths = self.imported(LARGE)
        self.start(c)
        self.ok(fetch("HEAD", c.url + KEY.decode() + "?relay"))
        response = self.ok(fetch("HEAD", url_of(c, paths[1]), follow=False))
        self.assertEqual(response.headers["content-length"], str(len(LARGE)))
        self.assertEqual(response.headers.get("larder-unverified"), "size")

    def test_head_verifies_a_file_if_the_index_has_another_size(self):
        c, _, paths = self.imported(LARGE)
        for path in paths:  # With an MD5 attribute, the master is not warned and records the wrong size.
            os.truncate(path, len(LARGE) - 1)
            os.setxattr(path, "user.larder.md5", md5(LARGE).encode())
        self.start(c)
        response = self.ok(fetch("HEAD", c.url + KEY.decode() + "?relay"))
        self.assertEqual(response.headers["content-length"], str(len(LARGE) - 1))
        with open(paths[1], "ab") as file:
            file.write(LARGE[-1:])
        strip(paths[1])
        response = self.ok(fetch("HEAD", url_of(c, paths[1]), follow=False))
        self.assertEqual(response.headers["content-length"], str(len(LARGE)))
        self.assertIn("md5", attributes(paths[1]))

    def test_the_scrub_does_not_pass_a_file_while_the_master_is_down(self):
        c, places, _ = self.imported(SMALL)
        self.start(c)
        volume = c.volume_of(places[0])
        c.master.stop()
        self.assertEqual(fetch("POST", volume.url + "/admin/scrub").status // 100, 2)
        wait_for("the round ends", lambda: not c.admin("/admin/scrub", volume)["running"])
        report = c.admin("/admin/scrub", volume)
        self.assertEqual((report["values"], report.get("skipped")), (0, 1))
