"""A repeated sync learns from a listing which objects are unchanged and readable."""
import os
import tempfile
from pathlib import Path

from command_runner import run_larder
from corruption import files
from harness import ClusterTest, build_release
from http_relay import HttpRelay, Response
from waiting import wait_for

PREVIOUS_RELEASE = "3ec691d9"  # release 1.8.0
PAGE = 1000  # The number of objects in a page of a listing.
# A folder's files sort after "a-" and "a.", but before "a0". The last name is not valid UTF-8.
AWKWARD_NAMES = ["a-", "a.", "a/a", "a/b/c", "a0", "b %41&+", "line\nend", "z", os.fsdecode(b"\xff")]


class RecordingRelay(HttpRelay):
    """Records the paths of the requests for /dir/. With `refuses_pages`, it refuses to list that folder."""

    def __init__(self, target, refuses_pages=False):
        self.paths, self.refuses_pages = [], refuses_pages
        super().__init__(target)

    def respond(self, request):
        if request.path.startswith("/dir/"):
            self.paths.append(request.path)
        if self.refuses_pages and request.path.startswith("/dir/?"):
            return Response(403)
        return self.forward(request)


class SyncListingTest(ClusterTest):
    def store_files(self, names, **options):
        """Starts a store that has the files of `self.top` below /dir/."""
        self.store = self.new_cluster(volumes=1, subvolumes=1, master_options=["--overwrite"], **options)
        self.top = Path(tempfile.mkdtemp(dir=self.store.dir))
        for name in names:
            (self.top / name).parent.mkdir(parents=True, exist_ok=True)
            (self.top / name).write_bytes(b"old")
        self.store.run_larder("put", "-r", self.top, "dir/")

    def sync(self, **relay_options):
        """Runs this build's command. Returns the uploaded keys, and the paths of the requests."""
        with RecordingRelay(self.store.master.address, **relay_options) as relay:
            finished = run_larder("sync", "--master", relay.url, self.top, "dir/")
        self.assertEqual(finished.stderr, "")
        return finished.stdout.split(), relay.paths

    def test_an_unchanged_tree_needs_one_request_per_page(self):
        self.store_files(AWKWARD_NAMES + [f"many/{number}" for number in range(PAGE)])

        uploaded, requests = self.sync()

        self.assertEqual(uploaded, [])
        self.assertEqual(len(requests), 2, requests)

    def test_a_few_files_do_not_list_a_large_folder(self):
        self.store_files(["a", "y", "z"] + [f"many/{number}" for number in range(PAGE)])
        (self.top / "many").rename(self.store.path("elsewhere"))

        uploaded, requests = self.sync()

        self.assertEqual(uploaded, [])
        self.assertEqual(sum(path.startswith("/dir/?") for path in requests), 1, requests)

    def assert_uploads_only_what_is_needed(self, release=None, **relay_options):
        self.store_files(["changed", "lost", "same"], release=release)
        (self.top / "changed").write_bytes(b"new")
        (self.top / "new").write_bytes(b"new")
        only_replica, = files(self.store, "/dir/lost")
        os.unlink(only_replica)
        self.store.run_larder("verify", exit_status=1)
        # "0!" in the listing means that no replica is readable.
        wait_for("the master knows of the loss", lambda: " 0! " in self.store.run_larder("ls", "-l").stdout)

        uploaded, _ = self.sync(**relay_options)

        self.assertCountEqual(uploaded, ["/dir/changed", "/dir/lost", "/dir/new"])
        self.assertEqual(self.store.get("/dir/lost").body, b"old")

    def test_changed_new_and_lost_objects_are_uploaded(self):
        self.assert_uploads_only_what_is_needed()

    def test_the_result_is_the_same_if_the_folder_cannot_be_listed(self):
        self.assert_uploads_only_what_is_needed(refuses_pages=True)

    def test_the_result_is_the_same_with_the_previous_release(self):
        self.assert_uploads_only_what_is_needed(release=build_release(PREVIOUS_RELEASE))

    def test_an_object_on_a_stopped_volume_is_not_listed_as_readable(self):
        self.store_files(["file"])
        listing = "/dir/?list&sizes&readable"
        self.assertTrue(self.store.admin(listing)["values"][0]["readable"])

        self.store.volumes[0].stop()

        wait_for("the mark is gone", lambda: "readable" not in self.store.admin(listing)["values"][0])
