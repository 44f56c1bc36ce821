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
import re
from typing import NamedTuple

import kinds
import paths
from coding import needs_replicas
from fixtures import Fixture
from harness import build_release, quote
from s3 import texts
from shards import ShardsTest

# A commit of each release.
RELEASE_1_5 = "4fd1e56f"
RELEASE_1_6 = "dd3da6e7"
PREVIOUS_RELEASE = "3ec691d9"  # release 1.8.0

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
ANY_FACT = "."

ALL_OBJECTS = "."  # This pattern matches every label.


class Absent(NamedTuple):
    """An object cannot be read after a path."""
    status: int  # of a GET
    is_named: bool  # The path's command must name the object in its output.


class Difference(NamedTuple):
    """What some paths are meant to do to some objects. A row has either `facts` or `absent`."""
    paths: list
    objects: str  # a pattern for the objects' labels
    facts: list = []  # patterns for the facts that may change
    absent: Absent = None


LEFT_BEHIND = Absent(status=404, is_named=False)
REFUSED = Absent(status=404, is_named=True)

# These paths copy each object. The copy either ends up under the original key, or gets a new one.
IN_PLACE = ["mv_and_back", "rename_and_back", "undo_overwrite"]
NEW_NAME = ["copy_object", "upload_part_copy", "cp", "mirror_and_back", "zip_and_upload"]
COPIES = IN_PLACE + NEW_NAME

# Each of a row's paths must really cause its difference, so that no row outlives its reason.
DIFFERENCES = [
    # A copy is a new object in one piece, without its source's ACL or lock.
    Difference(COPIES, objects=ALL_OBJECTS, facts=[TIME, VERSION]),
    Difference(COPIES, objects="part", facts=[PARTS]),
    Difference([*COPIES, "larder_import", "undo_unlink"], objects="public", facts=[ACL]),
    Difference([*IN_PLACE, "copy_object", "cp", "mirror_and_back", "zip_and_upload"],
               objects="lock", facts=[LOCK]),
    Difference(["undo_unlink"], objects=ALL_OBJECTS, facts=[TIME]),

    # Older versions and unfinished uploads are not copied. An import gives the versions new IDs.
    Difference([*NEW_NAME, "larder_import"], objects="version$|unfinished", absent=LEFT_BEHIND),

    # Only S3 can copy an encrypted object.
    Difference(["cp", "larder_import"], objects="encrypted (?!.*version$|unfinished)", absent=REFUSED),
    Difference(["copy_object"], objects="encrypted", facts=[ETAG]),

    # An import keeps times, ETags and the sizes of parts. S3 lists parts only with their checksums.
    Difference(["larder_import"], objects=ALL_OBJECTS, facts=[VERSION_ID, "^destroy", CHECKSUM]),
    Difference(["larder_import"], objects="part", facts=["^complete again", "^attributes: ObjectParts"]),

    # See larder-offsite(7), 'What is not copied'. An older version is not found under its former ID.
    Difference(["backup_and_restore"], objects=ALL_OBJECTS, facts=[VERSION_ID, "^destroy"]),
    Difference(["backup_and_restore"], objects="part|encrypted", facts=[CHECKSUM]),
    Difference(["backup_and_restore"], objects="part", facts=["^complete again"]),
    Difference(["backup_and_restore"], objects="version$|unfinished", absent=LEFT_BEHIND),

    # See larder-mirror(7). rclone adds the attributes of its files as metadata.
    Difference(["mirror_and_back"], objects=ALL_OBJECTS,
               facts=[TAGS, CHECKSUM, "expires|-meta-([abm]time|mode|[ug]id)"]),
    Difference(["mirror_and_back"], objects="folder", absent=LEFT_BEHIND),

    # The earlier releases put no sandbox around the objects of a store without access keys.
    Difference(["upgrade"], objects=ALL_OBJECTS, facts=["content-security-policy"]),

    # UploadPartCopy copies only bytes.
    Difference(["upload_part_copy"], objects=ALL_OBJECTS, facts=[HEADERS, TAGS, LOCK, PARTS]),

    # An archive has only names and bytes.
    Difference(["zip_and_upload"], objects=ALL_OBJECTS, facts=[HEADERS, TAGS, CHECKSUM]),
    Difference(["zip_and_upload"], objects="encrypted (?!folder)", absent=LEFT_BEHIND),
    Difference(["zip_and_upload"], objects="encrypted folder", facts=[ETAG]),

    # See larder-edge-cases(7). Later changes to tags and locks survive, and no version becomes deletable.
    Difference(["rebuild_without_attributes"], objects="plain", facts=[TIME, HEADERS, PARTS]),
    Difference(["rebuild_without_attributes"], objects="plain (?!changed|removed)", facts=[TAGS, LOCK, ACL]),
    Difference(["rebuild_without_attributes"], objects="plain empty|coded",
               absent=Absent(status=503, is_named=True)),
    Difference(["rebuild_without_attributes"], objects="encrypted unfinished",
               absent=Absent(status=400, is_named=False)),
    Difference(["rebuild_without_attributes"], objects="encrypted (?!coded|unfinished)",
               absent=Absent(status=500, is_named=False)),
]


def is_large_ciphertext(sample):
    return bool(sample.client_key) and len(sample.content) >= kinds.MIB


@needs_replicas("chooses which objects are coded")
class Journey(ShardsTest):
    KINDS = kinds.KINDS
    STORE = paths.Store

    def travel(self, *path_names):
        """Fills a new store, takes these paths, and returns the store."""
        store = self.STORE(self, kinds.samples_of(self.KINDS))
        self.take_paths(store, store.observe(), path_names)
        return store

    def take_paths(self, store, before, path_names):
        """Takes these paths of paths.py one after the other, and checks the objects after each. `before` has
        the facts after the upload."""
        self.assert_no_changes(kinds.broken_promises(store.samples, before), "the upload")

        for name in path_names:
            store.output = ""
            store.suffix = ""
            take_path = getattr(paths, name)
            take_path(store)

            after = store.observe()
            self.assert_only_intended_changes(name, before, after, store.output)

            # After a copy to other buckets, the next path takes the originals again.
            has_copied_to_other_buckets = store.suffix != ""
            if not has_copied_to_other_buckets:
                before = after

    def assert_only_intended_changes(self, path_name, before, after, output):
        """Checks that the path has caused its differences in DIFFERENCES, and no others."""
        changes = kinds.changes(before, after)
        unintended = dict(changes)
        for row in DIFFERENCES:
            if path_name not in row.paths:
                continue

            labels = [label for label in before if re.search(row.objects, label)]
            facts = row.facts
            if row.absent:
                for label in labels:
                    self.assert_absent(label, after[label], row.absent, output)
                facts = [ANY_FACT]

            pattern = re.compile("|".join(facts), re.IGNORECASE)
            intended = [(label, fact) for label, fact in changes if label in labels and pattern.search(fact)]
            if TIME not in facts:  # Times have whole seconds, so they need not differ on a fast machine.
                self.assertTrue(intended, f"{path_name} no longer changes '{row.objects}'")
            for change in intended:
                unintended.pop(change, None)
        self.assert_no_changes(unintended, path_name)

    def assert_absent(self, label, facts, absence, output):
        self.assertEqual(facts["get: status"], absence.status, label)
        for way in "range", "suffix", "last part", "no key", "wrong key":
            self.assertNotIn(f"{way}: body", facts, label)
        if absence.is_named:
            self.assertIn(quote(label), output)

    def assert_no_changes(self, changes, path_name):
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

    def test_objects_survive_new_volumes_and_a_new_index(self):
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

    def test_objects_survive_the_corruption_of_all_replicas_in_different_blocks(self):
        store = self.travel("corrupt_all_replicas", "repair_reported", "rebuild")
        self.assert_healthy(store)


class WithTheStoresKey(Journey):
    """test_store_key.py has the paths that lead to another store."""

    STORE = paths.EncryptingStore

    def travel(self, *path_names):
        store = super().travel(*path_names)
        for label, facts in store.observe().items():
            if label.startswith("plain") and "get: body" in facts:
                self.assertEqual(facts["get: x-amz-server-side-encryption"], "AES256", label)
        return store

    def test_replicas_survive_repairs_restores_and_moves(self):
        self.assert_healthy(self.travel("restore_early_backup", "repair", "restore", "move_and_rebuild"))

    def test_fragments_survive_a_rebuild_and_a_conversion_back(self):
        self.assert_healthy(self.travel("encode", "move_and_rebuild", "decode"))

    def test_objects_survive_moves_between_shards(self):
        self.travel("shard_joins", "copy_object", "first_shard_leaves")

    def test_objects_return_from_old_disks(self):
        self.assert_healthy(self.travel("recover", "recover_unknown", "rebuild"))

    def test_objects_survive_copies_and_a_rename_in_the_console(self):
        self.travel("cp", "upload_part_copy", "rename_and_back")

    def test_objects_survive_undo_and_a_zip_archive(self):
        self.travel("undo_delete", "undo_overwrite", "zip_and_upload")


class Full(Journey):
    def test_replicas_survive_repairs_restores_and_moves(self):
        store = self.travel("restore_early_backup", "repair", "restore", "move_and_rebuild")
        self.assert_healthy(store)

    def test_fragments_survive_restores_moves_and_a_conversion_back(self):
        store = self.travel("encode", "restore", "restore_early_backup", "move_and_rebuild", "decode")
        self.assert_healthy(store)

    def test_objects_survive_moves_between_shards_and_an_import(self):
        self.travel("shard_joins", "copy_object", "first_shard_leaves", "larder_import")

    def upgrade_and_rebuild(self, release):
        # The earlier releases keep no times; see test_import_times.py.
        samples = [sample for sample in kinds.samples_of(self.KINDS) if not sample.kind.is_imported]
        encrypted = [sample.key for sample in samples if is_large_ciphertext(sample)]
        fixture = Fixture(self, release, "kinds", encrypted)
        store = paths.Store(self, samples, fixture.programs, is_filled=fixture.is_new)
        if fixture.is_new:
            self.facts = store.observe()
            self.receipts = [(sample.version, sample.upload, sample.completion) for sample in samples]
        fixture.load(store.cluster, remember=["facts", "receipts"])
        fixture.turn_back_clock()
        for sample, receipt in zip(samples, self.receipts, strict=True):
            sample.version, sample.upload, sample.completion = receipt

        self.take_paths(store, self.facts, ["upgrade", "rebuild"])
        self.assert_healthy(store)

    def test_an_upgrade(self):
        """Objects that release 1.5 has stored survive the upgrade and a rebuild."""
        self.upgrade_and_rebuild(RELEASE_1_5)

    def test_objects_of_release_1_6_survive_the_upgrade_and_a_rebuild(self):
        self.upgrade_and_rebuild(RELEASE_1_6)

    def test_large_encrypted_objects_of_1_8_survive_the_upgrade_and_a_rebuild(self):
        samples = list(filter(is_large_ciphertext, kinds.samples_of(self.KINDS)))
        store = paths.Store(self, samples, build_release(PREVIOUS_RELEASE))
        self.take_paths(store, store.observe(), ["upgrade", "rebuild"])
        self.assert_healthy(store)

    def test_a_rebuild_saves_what_it_can_from_disks_without_attributes(self):
        self.travel("rebuild_with_one_bare_disk", "rebuild_without_attributes")

    def test_objects_return_from_old_disks(self):
        store = self.travel("recover", "recover_unknown", "rebuild")
        self.assert_healthy(store)

    def test_objects_return_from_a_backup(self):
        self.travel("backup_and_restore", "rebuild")

    def test_objects_return_from_a_mirror(self):
        self.travel("mirror_and_back", "rebuild")

    def test_objects_survive_cp_and_mv(self):
        self.travel("cp", "mv_and_back")

    def test_objects_survive_a_rename_in_the_console(self):
        self.travel("rename_and_back")

    def test_upload_part_copy_keeps_the_content(self):
        self.travel("upload_part_copy")

    def test_objects_survive_an_undone_unlink_and_a_zip_archive(self):
        self.travel("undo_unlink", "rebuild", "zip_and_upload")

    def test_undo_brings_back_deleted_and_overwritten_objects(self):
        self.travel("undo_delete", "undo_overwrite")
