"""Every kind of object survives every path, apart from the differences in one table.

A kind is a way to store an object, for example in parts, with tags or with a lock. A path is an operation
that moves or recreates objects, such as a copy, a restore or a rebuild. A label names one stored object, and
begins with "plain" or "encrypted". A fact is one detail of a response, such as "get: etag".

Each test fills a store, and sends all its objects down some paths. After each path, it reads each object in
every way, and compares the responses with those before.

- A new kind of object is a row of KINDS in kinds.py. It is stored with and without the client's key.
- A new path is a function in paths.py, whose name you add to one of the tests below.
- clients/machine_jobs/test_kinds_on_disks.py sends the same objects through the jobs of `larder disk`.
"""
import collections
import re

import kinds
import paths
from coding import needs_replicas
from harness import build_release, quote
from s3 import texts
from shards import ShardsTest

RELEASE_1_5, RELEASE_1_6 = "4fd1e56f", "dd3da6e7"  # A commit of each release.

# These patterns match the names of facts, such as "get: etag".
TIME = "last-?modified"
VERSION_ID = "version-?id"
VERSION = f"{VERSION_ID}|^versions|^destroy"
ETAG = "etag"
PARTS = "etag|checksum|parts|^last part|^complete again"
CHECKSUM = "checksum"
LOCK = "object-lock|^retention|^legal hold"
ACL = "^acl"
TAGS = "^tags|tagging-count"
HEADERS = "content-(type|language|encoding|disposition)|cache-control|expires|-meta-"

# The object does not arrive, and a GET has this status. The command may have to name the object.
Absent = collections.namedtuple("Absent", "status is_named")
LEFT_BEHIND, REFUSED = Absent(404, is_named=False), Absent(404, is_named=True)

# These paths copy each object. The copy either ends up under the original key, or gets a new one.
IN_PLACE = "mv_and_back rename_and_back undo_overwrite"
NEW_NAME = "copy_object upload_part_copy cp off_site_and_back zip_and_upload"
COPIES = f"{IN_PLACE} {NEW_NAME}"

# The paths, a pattern for the objects' labels, and what differs. Each row must apply to each of its paths.
DIFFERENCES = [
    # A copy is a new object in one piece. Only S3 can copy an encrypted object.
    (COPIES, ".", [TIME, VERSION]),
    (COPIES, "part", [PARTS]),
    (f"{COPIES} larder_import undo_unlink", "public", [ACL]),
    (f"{IN_PLACE} copy_object cp off_site_and_back zip_and_upload", "lock", [LOCK]),
    (f"{NEW_NAME} larder_import", "version$|unfinished", LEFT_BEHIND),
    ("cp larder_import", "encrypted (?!.*version$|unfinished)", REFUSED),
    ("copy_object", "encrypted", [ETAG]),
    ("undo_unlink", ".", [TIME]),

    # An import keeps times, ETags and the sizes of parts. S3 lists parts only with their checksums.
    ("larder_import", ".", [VERSION_ID, "^destroy", CHECKSUM]),
    ("larder_import", "part", ["^complete again", "^attributes: ObjectParts"]),

    # See larder-offsite(7), 'What is not copied'. rclone adds the attributes of its files as metadata.
    ("off_site_and_back", ".", [TAGS, CHECKSUM, "expires|-meta-([abm]time|mode|[ug]id)"]),
    ("off_site_and_back", "folder", LEFT_BEHIND),

    # UploadPartCopy copies only bytes.
    ("upload_part_copy", ".", [HEADERS, TAGS, LOCK, PARTS]),

    # An archive has only names and bytes.
    ("zip_and_upload", ".", [HEADERS, TAGS, CHECKSUM]),
    ("zip_and_upload", "encrypted (?!folder)", LEFT_BEHIND),
    ("zip_and_upload", "encrypted folder", [ETAG]),

    # See larder-edge-cases(7). Later changes to tags and locks survive, and no version becomes deletable.
    ("rebuild_without_attributes", "plain", [TIME, HEADERS, PARTS]),
    ("rebuild_without_attributes", "plain (?!changed|removed)", [TAGS, LOCK, ACL]),
    ("rebuild_without_attributes", "plain empty|coded", Absent(503, is_named=True)),
    ("rebuild_without_attributes", "encrypted unfinished", Absent(400, is_named=False)),
    ("rebuild_without_attributes", "encrypted (?!coded|unfinished)", Absent(500, is_named=False)),
]


@needs_replicas("chooses which objects are coded")
class Journey(ShardsTest):
    KINDS = kinds.KINDS
    STORE = paths.Store

    def travel(self, *path_names, release=None):
        """Fills a new store, takes the paths one after the other, and returns the store."""
        # The earlier releases keep no times; see test_import_times.py.
        chosen = [kind for kind in self.KINDS if not (release and kind.is_imported)]
        store = self.STORE(self, kinds.samples_of(chosen), release)
        before = store.observe()
        self.assert_none(kinds.broken_promises(store.samples, before), "the upload")

        for name in path_names:
            store.output = store.suffix = ""
            getattr(paths, name)(store)
            after = store.observe()
            self.compare(name, before, after, store.output)
            if not store.suffix:  # After a copy, the next path takes the originals again.
                before = after
        return store

    def compare(self, path_name, before, after, output):
        """Checks that the path has caused its differences in DIFFERENCES, and no others."""
        changes = kinds.changes(before, after)
        unintended = dict(changes)
        for path_names, objects, difference in DIFFERENCES:
            if path_name not in path_names.split():
                continue

            labels = [label for label in before if re.search(objects, label)]
            if isinstance(difference, Absent):
                for label in labels:
                    self.assert_absent(label, after[label], difference, output)
                difference = ["."]

            pattern = re.compile("|".join(difference), re.IGNORECASE)
            intended = [(label, fact) for label, fact in changes if label in labels and pattern.search(fact)]
            # Times have whole seconds, so they need not differ on a fast machine.
            self.assertTrue(intended or TIME in difference, f"{path_name} no longer changes '{objects}'")
            for change in intended:
                unintended.pop(change, None)
        self.assert_none(unintended, path_name)

    def assert_absent(self, label, facts, absence, output):
        self.assertEqual(facts["get: status"], absence.status, label)
        for way in "range", "suffix", "last part", "no key", "wrong key":
            self.assertNotIn(f"{way}: body", facts, label)
        if absence.is_named:
            self.assertIn(quote(label), output)

    def assert_none(self, changes, path_name):
        if changes:
            self.fail(f"After {path_name}, {kinds.summary(changes)}")

    def assert_healthy(self, store):
        """Checks every file, and that the unfinished uploads can still be completed."""
        store.larder("verify", "--deep")
        for sample in store.samples:
            if not sample.kind.is_finished:
                kinds.succeeded(sample.complete(store.s3))
                response = store.s3.get(sample.key, sample.client_key)
                self.assertEqual(response.body, sample.content)
                self.assertLessEqual(sample.kind.headers.items(), response.headers.items())


class Quick(Journey):
    """This leaves out the objects of several MiB."""

    KINDS = kinds.SMALL_KINDS

    def test_new_volumes_and_a_new_index(self):
        store = self.travel("restore_early_backup", "move_and_rebuild")
        self.assert_healthy(store)
        buckets = ["/" + name for name in texts(store.s3.get("/"), "Buckets/Bucket/Name")]
        self.assertEqual(buckets, [paths.EMPTY_BUCKET, *kinds.BUCKETS])

        # The new index can list every kind without the volumes.
        for volume in store.cluster.volumes:
            volume.stop()
        self.expect(store.s3.get(kinds.UNVERSIONED), 200)
        refusal = self.expect(store.s3.get(kinds.UNVERSIONED + "/plain headers and tags"), 503)
        self.assertEqual(texts(refusal, "Code"), ["ServiceUnavailable"])


class PendingMd5(Journey):
    """The objects are joined from parts, and the store has not computed their MD5s yet."""

    KINDS = kinds.JOINED_KINDS
    STORE = paths.PendingStore

    def test_all_replicas_are_corrupt(self):
        self.assert_healthy(self.travel("corrupt_all_replicas", "repair_reported", "rebuild"))


class Full(Journey):
    def test_replicas(self):
        self.assert_healthy(self.travel("restore_early_backup", "repair", "restore", "move_and_rebuild"))

    def test_fragments(self):
        store = self.travel("encode", "restore", "restore_early_backup", "move_and_rebuild", "decode")
        self.assert_healthy(store)

    def test_shards_and_an_import(self):
        self.travel("shard_joins", "copy_object", "first_shard_leaves", "larder_import")

    def test_an_upgrade(self):
        self.assert_healthy(self.travel("upgrade", "rebuild", release=build_release(RELEASE_1_5)))

    def test_an_upgrade_from_1_6_0(self):
        self.assert_healthy(self.travel("upgrade", "rebuild", release=build_release(RELEASE_1_6)))

    def test_lost_attributes(self):
        self.travel("rebuild_with_one_bare_disk", "rebuild_without_attributes")

    def test_old_disks(self):
        self.assert_healthy(self.travel("recover", "recover_unknown", "rebuild"))

    def test_the_second_site(self):
        self.travel("off_site_and_back", "rebuild")

    def test_cp_and_mv(self):
        self.travel("cp", "mv_and_back")

    def test_rename_in_the_console(self):
        self.travel("rename_and_back")

    def test_upload_part_copy(self):
        self.travel("upload_part_copy")

    def test_unlink_and_zip(self):
        self.travel("undo_unlink", "rebuild", "zip_and_upload")

    def test_undo(self):
        self.travel("undo_delete", "undo_overwrite")
