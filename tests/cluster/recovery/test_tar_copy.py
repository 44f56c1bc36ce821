"""A store that tar has copied while clients were writing works again after the remedy that its status names.

The writes come between the two halves of the copy, so every run has the same mismatch.

The store is a `larder server` with the one disk "a", which has the index in a/index and the objects in
a/volume. The disk's owner file records the last sequence number of the index that the disk has seen.
"""

from command_runner import ANY, run_command
from supervised import ServerTest, objects, wipe
from waiting import wait_for

# These are tar's arguments for the two halves.
INDEX = ["a/index"]
REST = ["--exclude=a/index", "a"]

REMEDY = "restored from a tar file or snapshot, run 'larder verify --repair --adopt'"

# The disk saves its owner every few seconds, so the owner is copied before the index. A later owner would
# show the master that its index is outdated, and the status would then name another remedy.
OWNER = "a/volume/.larder/owner"
OWNER_AND_INDEX = [OWNER, *INDEX]
REST_WITHOUT_OWNER = ["--exclude=" + OWNER, *REST]


class TarCopy(ServerTest):
    def append_to_archive(self, store, part, options):
        """A file may change or vanish while tar reads it, which gives the exit status 1."""
        run_command("tar", "-C", store.top, *options, "-rf", store / "copy.tar", *part, exit_status=(0, 1))

    def unpack(self, store, *options):
        store.stop()
        wipe(store / "a")
        run_command("tar", "-C", store.top, *options, "-xf", store / "copy.tar")

    def filled_store(self):
        store = self.local_machine()
        store.more["master"] = ["--grace=100ms", "--orphan-after=1s"]
        store.start("a")
        before = self.fill(store, objects(12))
        store.settle()
        return store, before

    def overwrite_five(self, store, before):
        changed = {key: b"overwritten " + key.encode() for key in list(before)[:5]}
        for key, body in changed.items():
            self.expect(store.s3().put(key, body), 200)
        store.settle()
        return changed

    def restore_mismatched_copy(self, first, second, options):
        """Archives the part `first`, overwrites five objects, archives `second`, and starts from the
        archive. Returns the store, all original objects, and the five new ones. `options` are tar's."""
        store, before = self.filled_store()
        self.append_to_archive(store, first, options)
        changed = self.overwrite_five(store, before)
        self.append_to_archive(store, second, options)

        self.unpack(store, *options)
        store.start("a")
        # For the five overwritten objects, the index refers to files that the copy lacks.
        for key in changed:
            self.expect(store.request("GET", key), 503)
        for key in before.keys() - changed.keys():
            self.expect(store.request("GET", key), 200)
        return store, before, changed

    def wait_until_status_names(self, store, remedy):
        def read_status():
            return store.run_larder("status", exit_status=ANY).stdout

        wait_for("the status names the remedy", lambda: remedy in read_status(), every=0.1, ignoring=OSError,
                 explain=read_status)

    def follow_advice(self, store):
        self.wait_until_status_names(store, REMEDY)
        return store.run_larder("verify", "--repair", "--adopt", exit_status=ANY)

    def assert_restored(self, store, expected):
        self.assert_readable(store, expected)
        wait_for("the status has no problem",
                 lambda: not store.admin("status")["problems"], every=0.1, ignoring=OSError)

    def test_adopt_repairs_an_index_that_is_older_than_the_objects(self):
        store, before, changed = self.restore_mismatched_copy(
            first=OWNER_AND_INDEX, second=REST_WITHOUT_OWNER, options=["--xattrs"])

        store.run_larder("scrub", "--wait", exit_status=ANY)  # It must keep the files that the remedy needs.
        self.follow_advice(store)
        self.assert_restored(store, before | changed)

    def test_a_plain_repair_suffices_if_the_disk_shows_that_the_index_is_older(self):
        store, before = self.filled_store()
        self.append_to_archive(store, INDEX, options=["--xattrs"])
        sequence = store.admin("status")["sequence"]
        changed = self.overwrite_five(store, before)

        def saved_sequence():
            third_word = (store / OWNER).read_text().split()[2]
            return int(third_word)

        wait_for("the disk has saved a later sequence number", lambda: saved_sequence() > sequence,
                 every=0.1, ignoring=OSError)
        self.append_to_archive(store, REST, options=["--xattrs"])

        self.unpack(store, "--xattrs")
        store.start("a")
        self.wait_until_status_names(store, "'larder verify --repair'")
        store.run_larder("verify", "--repair")
        self.assert_restored(store, before | changed)

    def test_a_rebuild_replaces_an_index_that_is_newer_than_the_objects(self):
        store, before, _ = self.restore_mismatched_copy(first=REST, second=INDEX, options=["--xattrs"])

        # The new objects are not in the archive, so the repair can only report their keys.
        store.run_larder("scrub", "--wait", exit_status=ANY)
        repair = self.follow_advice(store)
        self.assertIn("in doubt", repair.stdout)

        # The files are still there, so a rebuild from the archive brings back the earlier objects.
        self.assertEqual(store.holds("a", before), set(before))  # holds() returns the keys that have a file.
        self.unpack(store, "--xattrs")
        (store / "a/index").rename(store / "old-index")
        store.start("a", "--replace", "a")
        self.assert_restored(store, before)

    def test_a_copy_without_extended_attributes_loses_only_metadata(self):
        store, before, changed = self.restore_mismatched_copy(
            first=OWNER_AND_INDEX, second=REST_WITHOUT_OWNER, options=[])

        repair = self.follow_advice(store)

        self.assertIn("metadata lost", repair.stdout)
        self.assert_restored(store, before | changed)
