"""Garbage is removed, and corruption is reported, even under awkward conditions.

Garbage is a file that the master has listed for removal, such as the replica of an overwritten object.
"""
import base64
import os
import shutil

from clocks import YEAR, Clock
from rebuilds import RebuildTest
from s3 import corrupt_start, files_of, with_endpoint
from timing import no_stalls
from waiting import wait_for, wait_for_log


class LeftoverFiles(RebuildTest):
    def test_a_rebuild_supersedes_an_old_version_that_has_a_file_under_both_namings(self):
        store = self.start_s3_store(volumes=1)
        key = self.plain_bucket("/plain") + "/k?k?k?"

        # A file is named after its key's base64. minikeyvalue's naming keeps a slash in it, and larder's
        # naming replaces that with "_". This key thus has two possible paths.
        name = base64.b64encode(key.encode()).decode()
        self.assertIn("/", name)

        self.ok(self.s3.put(key, b"old"))
        location = store.record(key)["volumes"][0]
        path_with_underscore = self.path_at(store, location, key)
        path_with_slash = os.path.join(os.path.dirname(path_with_underscore), name)
        shutil.copy(path_with_slash, store.path("old"))
        self.ok(self.s3.put(key, b"new"))
        store.settle()

        # The old version returns under both names, and a rebuild still chooses the new version.
        for old in path_with_underscore, path_with_slash:
            os.makedirs(os.path.dirname(old), exist_ok=True)
            shutil.copy(store.path("old"), old)
        self.rebuild(store)
        self.verify(store)
        self.assert_object(key, b"new")

    def test_garbage_is_removed_although_the_clock_that_dated_it_was_years_ahead(self):
        store = self.new_cluster(**with_endpoint("--grace", "1h", "--overwrite", volumes=1), start=False)
        clock = Clock(store.path("clock"))
        clock.apply_to(store.master)
        store.volumes[0].start()
        store.start_master()

        # The old file becomes garbage while the clock is five years ahead.
        self.expect(store.put("/k", b"old"), 201)
        clock.shift(5 * YEAR)
        self.expect(store.put("/k", b"new"), 201)

        # The clock is corrected. The removal must not wait for a time that is now five years away.
        clock.shift(0)
        wait_for("the old file is gone", lambda: len(files_of(store, "/k")) == 1)

    @no_stalls
    def test_a_report_of_corruption_is_repeated_after_a_timeout(self):
        store = self.new_cluster(volumes=2, replicas=2)
        self.expect(store.put("/k", b"value"), 201)
        volume = store.volumes[0]
        path = files_of(store, "/k")[0]
        wait_for("the volume knows where to report",
                 lambda: store.admin("/admin/health", volume).get("master"))

        # The volume finds the corruption while the master cannot respond.
        store.master.pause()
        corrupt_start(path)
        store.client.request("GET", volume.url + path[len(volume.dir):], follow=False)
        wait_for_log(volume, "trying again")

        store.master.kill()  # It would otherwise still find the first report in its socket.
        store.start_master()
        wait_for("the replica is repaired", lambda: os.path.exists(path) and self.read(path) == b"value")
