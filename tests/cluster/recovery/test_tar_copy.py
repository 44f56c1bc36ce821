"""A store that tar has copied while clients were writing works again after the remedy that its status names.

The writes come between the two halves of the copy, so every run has the same mismatch."""
import subprocess

from supervised import ServerTest, objects, wipe

INDEX, REST = ["a/index"], ["--exclude=a/index", "a"]
REMEDY = "restored from a tar file or snapshot, run 'larder verify --repair --adopt'"

# The disk saves its owner every few seconds, so the owner is copied before the index. A later owner would
# show the master that its index is outdated, and the status would then name another remedy.
OWNER = "a/volume/.larder/owner"
INDEX_FIRST = [OWNER, *INDEX], ["--exclude=" + OWNER, *REST]


class TarCopy(ServerTest):
    def copy(self, store, options, part):
        """A file may change or vanish while tar reads it, which gives the exit status 1."""
        done = subprocess.run(["tar", "-C", store.top, *options, "-rf", store / "copy.tar", *part],
                              capture_output=True)
        self.assertIn(done.returncode, (0, 1), done.stderr)

    def unpack(self, store, *options):
        store.stop()
        wipe(store / "a")
        subprocess.run(["tar", "-C", store.top, *options, "-xf", store / "copy.tar"], check=True)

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

    def restore(self, first, second, *options):
        store, before = self.filled_store()
        self.copy(store, options, first)
        changed = self.overwrite_five(store, before)
        self.copy(store, options, second)

        self.unpack(store, *options)
        store.start("a")
        self.assertEqual([store.request("GET", key).status for key in before], [503] * 5 + [200] * 7)
        return store, before, changed

    def follow_advice(self, store):
        store.until("the status names the remedy", lambda: REMEDY in store.larder("status", status=None))
        return store.larder("verify", "--repair", "--adopt", status=None)

    def assert_restored(self, store, expected):
        self.assert_readable(store, expected)
        store.until("the status has no problem", lambda: not store.admin("status")["problems"])

    def test_the_index_is_older_than_the_objects(self):
        store, before, changed = self.restore(*INDEX_FIRST, "--xattrs")
        store.larder("scrub", "--wait", status=None)  # It must keep the files that the remedy needs.
        self.follow_advice(store)
        self.assert_restored(store, before | changed)

    def test_the_disk_shows_that_the_index_is_older(self):
        store, before = self.filled_store()
        self.copy(store, ["--xattrs"], INDEX)
        sequence = store.admin("status")["sequence"]
        changed = self.overwrite_five(store, before)
        store.until("the disk has saved a later sequence number",
                    lambda: int((store / OWNER).read_text().split()[2]) > sequence)
        self.copy(store, ["--xattrs"], REST)

        self.unpack(store, "--xattrs")
        store.start("a")
        store.until("the status names the remedy",
                    lambda: "'larder verify --repair'" in store.larder("status", status=None))
        store.larder("verify", "--repair")
        self.assert_restored(store, before | changed)

    def test_the_index_is_newer_than_the_objects(self):
        store, before, _ = self.restore(REST, INDEX, "--xattrs")
        store.larder("scrub", "--wait", status=None)
        self.assertIn("in doubt", self.follow_advice(store))

        self.assertEqual(store.holds("a", before), set(before))
        self.unpack(store, "--xattrs")
        (store / "a/index").rename(store / "old-index")
        store.start("a", "--replace", "a")
        self.assert_restored(store, before)

    def test_the_copy_lacks_extended_attributes(self):
        store, before, changed = self.restore(*INDEX_FIRST)
        self.assertIn("metadata lost", self.follow_advice(store))
        self.assert_restored(store, before | changed)
