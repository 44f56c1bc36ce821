"""A store that tar has copied while clients were writing works again after the remedy that its status names.

The writes come between the two halves of the copy, so every run has the same mismatch.

The store is a `larder server` with the one disk "a", which has the index in a/index and the objects in
a/volume. The disk's owner file records the last sequence number of the index that the disk has seen.
"""

from command_runner import ANY, run_command
from supervised import ServerTest, objects, wipe
from waiting import wait_for

# These are tar's arguments for the two halves.
INDEX, REST = ["a/index"], ["--exclude=a/index", "a"]
REMEDY = "restored from a tar file or snapshot, run 'larder verify --repair --adopt'"

# The disk saves its owner every few seconds, so the owner is copied before the index. A later owner would
# show the master that its index is outdated, and the status would then name another remedy.
OWNER = "a/volume/.larder/owner"
INDEX_FIRST = [OWNER, *INDEX], ["--exclude=" + OWNER, *REST]


class TarCopy(ServerTest):
    def append_to_archive(self, store, options, part):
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

    def restore_mismatched_copy(self, first, second, *options):
        """Archives the part `first`, overwrites five objects, archives `second`, and starts from the
        archive."""
        store, before = self.filled_store()
        self.append_to_archive(store, options, first)
        changed = self.overwrite_five(store, before)
        self.append_to_archive(store, options, second)

        self.unpack(store, *options)
        store.start("a")
        # For the five overwritten objects, the index refers to files that the copy lacks.
        self.assertEqual([store.request("GET", key).status for key in before], [503] * 5 + [200] * 7)
        return store, before, changed

    def follow_advice(self, store):
        wait_for("the status names the remedy",
                 lambda: REMEDY in store.run_larder("status", exit_status=ANY).output, every=0.1,
                 ignoring=OSError)
        return store.run_larder("verify", "--repair", "--adopt", exit_status=ANY)

    def assert_restored(self, store, expected):
        self.assert_readable(store, expected)
        wait_for("the status has no problem",
                 lambda: not store.admin("status")["problems"], every=0.1, ignoring=OSError)

    def test_the_index_is_older_than_the_objects(self):
        store, before, changed = self.restore_mismatched_copy(*INDEX_FIRST, "--xattrs")
        store.run_larder("scrub", "--wait", exit_status=ANY)  # It must keep the files that the remedy needs.
        self.follow_advice(store)
        self.assert_restored(store, before | changed)

    def test_the_disk_shows_that_the_index_is_older(self):
        store, before = self.filled_store()
        self.append_to_archive(store, ["--xattrs"], INDEX)
        sequence = store.admin("status")["sequence"]
        changed = self.overwrite_five(store, before)
        wait_for("the disk has saved a later sequence number",
                 lambda: int((store / OWNER).read_text().split()[2]) > sequence, every=0.1, ignoring=OSError)
        self.append_to_archive(store, ["--xattrs"], REST)

        self.unpack(store, "--xattrs")
        store.start("a")
        wait_for("the status names the remedy",
                 lambda: "'larder verify --repair'" in store.run_larder("status", exit_status=ANY).output,
                 every=0.1, ignoring=OSError)
        store.run_larder("verify", "--repair")
        self.assert_restored(store, before | changed)

    def test_the_index_is_newer_than_the_objects(self):
        store, before, _ = self.restore_mismatched_copy(REST, INDEX, "--xattrs")
        store.run_larder("scrub", "--wait", exit_status=ANY)
        self.assertIn("in doubt", self.follow_advice(store).stdout)

        # The files are still there, so a rebuild from the archive brings back the earlier objects.
        self.assertEqual(store.holds("a", before), set(before))  # holds() returns the keys that have a file.
        self.unpack(store, "--xattrs")
        (store / "a/index").rename(store / "old-index")
        store.start("a", "--replace", "a")
        self.assert_restored(store, before)

    def test_the_copy_lacks_extended_attributes(self):
        store, before, changed = self.restore_mismatched_copy(*INDEX_FIRST)
        self.assertIn("metadata lost", self.follow_advice(store).stdout)
        self.assert_restored(store, before | changed)
