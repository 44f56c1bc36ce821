"""A rebuild or a restore keeps what is left of an object that cannot be read.

A fragment is sealed once an extended attribute has the manifest, which lists the MD5s of the object and of
all its fragments. unseal() removes only the manifest, and remove_attributes() removes all attributes.

write() stores an object as replicas, encode() converts it to fragments, and write_coded() does both. They
return the files, which put_back() can recreate, and is_intact() checks every object in `self.values`.
recover() discards the index. It then restores the backup from earlier_index(), which exists only if RESTORES
is true, and otherwise rebuilds the index from the disks. check(STATUS) runs `larder verify`, and returns its
output.
"""
import os

from coded_recovery import CODED, REPLICAS, SIZE, Recovery, put_back, remove
from coding import MANIFEST, content, files_of, labels_on_disks
from corruption import remove_attributes
from locks import LATE, MODE, UNTIL
from waiting import wait_for


def unseal(files):
    for file in files:
        os.removexattr(file.path, MANIFEST)


class Rebuild(Recovery):
    def test_lost_objects_keep_their_records_and_files(self):
        store = self.start_store()
        older = self.write("/few")
        self.write("/bare")
        backup = self.earlier_index()
        self.write("/few", "again")
        fragments, bare = self.encode("/few"), self.encode("/bare")

        # One object keeps a single fragment beside outdated replicas. The other loses its attributes.
        store.master.stop()
        remove(files_of(store, "/few")[1:])
        put_back(older)
        remove_attributes(*[file.path for file in files_of(store, "/bare")])

        # Recovery reports both as lost, with the reasons.
        report = self.recover(backup, status=1)
        self.assertRegex(report, "lost objects +2 ")
        self.assertIn("/few: cannot be read, because too few", report)
        self.assertIn("/bare: cannot be read, because its fragments lack", report)

        # Reads fail, but the scrub removes none of the remaining files.
        store.run_larder("scrub", "--wait", "--patience", "1s", exit_status=1)
        for key in self.values:
            self.expect(store.get(key), 503)
        self.assertEqual(labels_on_disks(store, "/few"), CODED[:1] + REPLICAS)
        self.assertEqual(labels_on_disks(store, "/bare"), CODED)
        self.assertRegex(self.run_verify(1), "few +/few.*too few intact fragments")

        # Both objects can be recovered when the fragments return.
        put_back(fragments[1:] + bare)
        self.recover(backup)
        self.is_intact()

    def test_fragments_that_lost_only_their_manifests_are_kept(self):
        store = self.start_store()
        self.write("/all")
        self.write("/most")
        self.write_coded("/early")
        backup = self.earlier_index()

        # encode() returns the fragments of its first key. Only the objects that get lost are saved.
        fragments = self.encode("/all", "/most") + ([] if backup else self.encode("/early"))
        store.master.stop()
        unseal(files_of(store, "/all") + files_of(store, "/early") + files_of(store, "/most")[1:])

        # An object is lost only if neither a fragment nor the backup has its manifest.
        report = self.recover(backup, status=1)
        self.assertRegex(report, "lost objects +%d " % (1 if backup else 2))
        self.assertIn("/all: cannot be read, because its fragments lack", report)

        # The scrub restores the manifests of the other objects, and keeps the fragments of the lost one.
        store.run_larder("scrub", "--wait", "--patience", "1s", exit_status=1)
        for key in ["/most", "/early"] if backup else ["/most"]:
            wait_for("the seals are restored", lambda key=key: not store.record(key).get("missing"))
            self.assert_reads(store, key, self.values[key])
        self.expect(store.get("/all"), 503)
        self.assertEqual(labels_on_disks(store, "/all"), CODED)

        # It can be recovered when its manifests return.
        put_back(fragments)
        self.recover(backup)
        self.is_intact()

    def test_a_version_without_a_manifest_stays_listed_and_locked(self):
        store = self.start_store()
        backup = self.earlier_index()
        stored = self.ok(self.s3.put(self.object_key, content(1, SIZE), {MODE: "COMPLIANCE", UNTIL: LATE}))
        version = stored.headers["x-amz-version-id"]
        self.encode(self.object_key)

        store.master.stop()
        remove_attributes(*[file.path for file in files_of(store, self.object_key)])

        # The version cannot be read, but it is listed with its size, and it cannot be deleted.
        self.recover(backup, status=1)
        self.assertIn(b"<Size>%d<" % SIZE, self.read_back(self.bucket, versions="").body)
        self.expect(self.s3.get(self.object_key), 503)
        self.assert_denied(self.s3.delete(self.object_key, versionId=version))
        self.assertEqual(labels_on_disks(store, self.object_key), CODED)


class Restore(Rebuild):
    RESTORES = True


class BeforeTheLoss(Recovery):
    def test_verify_warns_of_fragments_without_attributes(self):
        store = self.start_store()
        self.write_coded("/key")
        store.wait_idle()
        remove_attributes(*[file.path for file in files_of(store, "/key")])
        self.assertRegex(self.run_verify(0), "could lose their objects$")
        store.run_larder("scrub", "--wait")
        self.assertRegex(self.run_verify(0), "all is well$")
