"""Tests that a rebuild or a restore keeps what is left of a coded object that cannot be read.

The store has the code 2+1, so an object needs two of its three fragments. Each fragment has the manifest in
an extended attribute. The manifest lists the MD5s of the object and of all its fragments.

write() stores an object as replicas, encode() converts it to fragments, and write_coded() does both. They
return copies of the files for put_back(). is_intact() asserts that every object in `self.values` can be read.
recover() discards the index. In the class Restore, it then restores the backup from earlier_index(). In the
class Rebuild, there is no backup, and recover() rebuilds the index from the disks.
"""
import os

from coded_recovery import CODED, REPLICAS, SIZE, Recovery, put_back, remove
from coding import MANIFEST, content, files_of, labels_on_disks
from corruption import remove_attributes
from locks import LATE, MODE, UNTIL
from waiting import wait_for


def remove_manifests(files):
    for file in files:
        os.removexattr(file.path, MANIFEST)


def remove_all_attributes(files):
    for file in files:
        remove_attributes(file.path)


class Rebuild(Recovery):
    def test_lost_objects_keep_their_records_and_files(self):
        store = self.start_store()
        outdated_replicas = self.write("/few")
        self.write("/bare")
        backup = self.earlier_index()
        self.write("/few", seed="again")
        fragments_of_few = self.encode("/few")
        fragments_of_bare = self.encode("/bare")
        store.master.stop()

        # /few keeps only its first fragment, beside the replicas of the object that it has replaced.
        remove(files_of(store, "/few")[1:])
        put_back(outdated_replicas)

        # The fragments of /bare lose their attributes.
        remove_all_attributes(files_of(store, "/bare"))

        # Recovery reports both as lost, with the reasons.
        report = self.recover(backup, status=1, allow_loss=True)
        self.assertRegex(report, "lost objects +2 ")
        self.assertIn("/few: cannot be read, because too few", report)
        self.assertIn("/bare: cannot be read, because its fragments lack", report)

        # Reads fail, but the scrub removes none of the remaining files.
        store.run_larder("scrub", "--wait", "--patience", "1s", exit_status=1)
        self.expect(store.get("/few"), 503)
        self.expect(store.get("/bare"), 503)
        self.assertEqual(labels_on_disks(store, "/few"), ["1of2+1", *REPLICAS])
        self.assertEqual(labels_on_disks(store, "/bare"), CODED)
        self.assertRegex(self.run_verify(status=1), "few +/few.*too few intact fragments")

        # Both objects can be recovered when the fragments return.
        put_back(fragments_of_few[1:])
        put_back(fragments_of_bare)
        self.recover(backup)
        self.is_intact()

    def test_fragments_that_lost_only_their_manifests_are_kept(self):
        store = self.start_store()
        self.write("/all")
        self.write("/most")
        fragments = {"/early": self.write_coded("/early")}
        backup = self.earlier_index()  # Only /early is coded so far, so a backup has only its manifest.
        fragments["/all"] = self.encode("/all")
        self.encode("/most")

        # Only the first fragment of /most keeps its manifest.
        store.master.stop()
        remove_manifests(files_of(store, "/all"))
        remove_manifests(files_of(store, "/early"))
        remove_manifests(files_of(store, "/most")[1:])

        # An object is lost only if neither a fragment nor the backup has its manifest.
        if self.RESTORES:
            lost_keys = ["/all"]
            recovered_keys = ["/most", "/early"]
        else:
            lost_keys = ["/all", "/early"]
            recovered_keys = ["/most"]
        report = self.recover(backup, status=1)
        self.assertRegex(report, f"lost objects +{len(lost_keys)} ")
        self.assertIn("/all: cannot be read, because its fragments lack", report)

        # The scrub restores the manifests of the recovered objects, and keeps the fragments of a lost one.
        store.run_larder("scrub", "--wait", "--patience", "1s", exit_status=1)
        for key in recovered_keys:
            wait_for("the manifests are restored", lambda key=key: not store.record(key).get("missing"))
            self.assert_reads(store, key, self.values[key])
        self.expect(store.get("/all"), 503)
        self.assertEqual(labels_on_disks(store, "/all"), CODED)

        # The lost objects can be recovered when their manifests return.
        for key in lost_keys:
            put_back(fragments[key])
        self.recover(backup)
        self.is_intact()

    def test_a_version_without_a_manifest_stays_listed_and_locked(self):
        store = self.start_store()
        backup = self.earlier_index()
        stored = self.ok(self.s3.put(self.object_key, content(1, SIZE), {MODE: "COMPLIANCE", UNTIL: LATE}))
        version = stored.headers["x-amz-version-id"]
        self.encode(self.object_key)

        store.master.stop()
        remove_all_attributes(files_of(store, self.object_key))
        self.recover(backup, status=1, allow_loss=True)

        # The version cannot be read, but it is listed with its size, and it cannot be deleted.
        listing = self.read_back(self.bucket, versions="")
        self.assertIn(b"<Size>%d<" % SIZE, listing.body)
        self.expect(self.s3.get(self.object_key), 503)
        self.assert_denied(self.s3.delete(self.object_key, versionId=version))
        self.assertEqual(labels_on_disks(store, self.object_key), CODED)


class Restore(Rebuild):
    RESTORES = True


class BeforeTheLoss(Recovery):
    def test_verify_warns_of_fragments_without_attributes_until_a_scrub_restores_them(self):
        store = self.start_store()
        self.write_coded("/key")
        store.wait_idle()

        remove_all_attributes(files_of(store, "/key"))
        self.assertRegex(self.run_verify(status=0), "could lose their objects$")

        store.run_larder("scrub", "--wait")
        self.assertRegex(self.run_verify(status=0), "all is well$")
