"""A recovery remembers an object whose files are all in quarantine, and revives no deleted key.

A volume server moves a file to its quarantine folder when it finds the file corrupt. A recovery is a rebuild
of the index, or a restore of its backup. An object that it remembers gets 503 instead of 404, and `larder
lost` lists it.

rebuild() deletes the index, builds a new one from the volumes' files, and starts the master. Its `status` is
the expected exit status of `larder rebuild`. `self.bucket` has object lock. put() stores a version of
`self.object_key` in it and returns the version's ID, and is_locked() asserts that a version is intact and
cannot be deleted.
"""
import glob
import os
import pathlib
import shutil

from coding import CodedTest, content, files_of
from corruption import flip_in_file, url_of
from fixtures import Fixture
from harness import BIN, fetch, file_path, md5
from healing import wait_state
from locks import LATE, MODE, UNTIL
from rebuilds import RebuildTest
from s3 import MIB, texts
from supervised import ServerTest
from waiting import wait_for

BLOCK = 32 * 1024  # An object of more than 1 MiB has a checksum for each block of this size.

# A commit of each release.
RELEASE_1_4 = "7081097b"
RELEASE_1_5 = "4fd1e56f"


def paths_of(store, key, version=None):
    """Returns the paths of the replicas of an object, or of the version with this ID."""
    ending = file_path(key).removeprefix("/")
    if version:
        ending += "." + version
    return [os.path.join(volume.dir, name) for volume in store.volumes for name in store.files(volume)
            if name.endswith(ending)]


def quarantine(store, paths, offsets=None):
    """Flips a bit in each file, by default at offset 0, and lets its volume server find that."""
    assert paths
    for path, offset in zip(paths, offsets or [0] * len(paths), strict=True):
        flip_in_file(path, offset)
        fetch("GET", url_of(store, path), None, {"Larder-Internal": "1", "Range": f"bytes={offset}-{offset}"})
    wait_for("the files are in quarantine", lambda: not any(map(os.path.exists, paths)))


class OneDisk(RebuildTest):
    def corrupt_objects(self):
        """Creates these objects, and has the files of all but `self.intact` quarantined:

        self.old, self.intact, self.locked  the three versions of `self.object_key`, oldest first
        /plain/lost                         a plain object
        /plain/deleted                      a plain object that is deleted afterwards
        /plain/again                        the same, but its key then gets an intact successor
        """
        store = self.cluster
        self.plain_bucket("/plain")
        self.old = self.put()
        self.intact = self.put()
        self.locked = self.put({MODE: "COMPLIANCE", UNTIL: LATE})

        for key in "/plain/lost", "/plain/deleted", "/plain/again":
            self.ok(self.s3.put(key, b"value"))
            quarantine(store, paths_of(store, key))
        for version in self.old, self.locked:
            quarantine(store, paths_of(store, self.object_key, version))

        for key in "/plain/deleted", "/plain/again":
            self.patiently(lambda key=key: self.s3.delete(key), 204)
        for key in "/plain/deleted", "/plain/again":
            url = f"{store.url}{key}?record"
            wait_for("the record is gone", lambda url=url: fetch("GET", url).status == 404)
        self.ok(self.s3.put("/plain/again", b"successor"))

    def lost_lines(self):
        """Returns the sorted lines of `larder lost`, with single spaces between the columns."""
        done = self.cluster.run_larder("lost")
        return sorted(" ".join(line.split()) for line in done.stdout.splitlines())

    def check_reads_and_verify(self):
        """Checks what holds whichever release has quarantined the files, and returns the output of
        `verify`."""
        self.assertEqual(self.read_back("/plain/again").body, b"successor")
        self.expect(self.s3.get("/plain/deleted"), 404)
        self.expect(self.s3.get(self.object_key), 503)
        self.assert_denied(self.s3.delete(self.object_key, versionId=self.locked))
        self.assertEqual(self.read_back(self.object_key, versionId=self.intact).body, b"value")
        return self.cluster.run_larder("verify", "--settle", "1ms", exit_status=1).stdout

    def check_remembered(self):
        self.assertEqual(self.lost_lines(),
                         [f"unreadable {self.object_key}, version {self.old}",
                          f"unreadable {self.object_key}, version {self.locked}", "unreadable /plain/lost"])
        self.check_reads_and_verify()
        self.expect(self.s3.get("/plain/lost"), 503)
        self.expect(self.s3.get(self.object_key, versionId=self.old), 503)

        # The listing has "again" with its new size, and "lost" with its original size and ETag.
        listing = self.read_back("/plain")
        size_of_again, size_of_lost = texts(listing, "Contents/Size")
        _, etag_of_lost = texts(listing, "Contents/ETag")
        self.assertEqual(int(size_of_again), len(b"successor"))
        self.assertEqual(int(size_of_lost), len(b"value"))
        self.assertIn(md5(b"value"), etag_of_lost)

    def test_a_rebuild_and_a_restore_remember_lost_objects_until_they_are_deleted(self):
        store = self.start_s3_store(volumes=1, subvolumes=1)
        self.cluster = store
        backup, _ = self.backup(store)
        self.corrupt_objects()

        # Both a rebuild and a restore remember the lost objects.
        self.assertIn("see 'larder lost'", self.rebuild(store, status=1))
        self.check_remembered()
        self.lose_index(store)
        self.start_restored(store, backup)
        self.repair(store, status=1)
        self.check_remembered()

        # A later rebuild does not bring back those that were deleted.
        self.patiently(lambda: self.s3.delete("/plain/lost"), 204)
        self.patiently(lambda: self.s3.delete(self.object_key, versionId=self.old), 204)
        self.rebuild(store, status=1)
        self.assertEqual(self.lost_lines(), [f"unreadable {self.object_key}, version {self.locked}"])

    def upgrade_corrupt_store(self, release):
        """Starts and returns a store in which the release has run corrupt_objects()."""
        fixture = Fixture(self, release, "quarantine")
        self.cluster = self.start_s3_store(volumes=1, subvolumes=1, release=fixture.programs)
        if fixture.is_new:
            self.corrupt_objects()
        fixture.load(self.cluster, remember=["bucket", "object_key", "old", "intact", "locked"])
        self.cluster.restart_as(BIN)
        return self.cluster

    def test_a_rebuild_remembers_what_release_1_5_has_quarantined(self):
        store = self.upgrade_corrupt_store(RELEASE_1_5)
        self.rebuild(store, status=1)
        self.check_remembered()

    def test_plain_objects_that_release_1_4_has_quarantined_are_uncertain(self):
        store = self.upgrade_corrupt_store(RELEASE_1_4)
        [volume] = store.volumes
        self.assertNotIn("uncertain", store.run_larder("lost").output)  # This index knows of the deletion.
        self.patiently(lambda: self.s3.delete(self.object_key, versionId=self.old), 204)

        # That release's quarantine does not show whether a plain object was deleted.
        self.rebuild(store, status=1)
        locked = f"unreadable {self.object_key}, version {self.locked}"
        self.assertEqual(self.lost_lines(), ["uncertain /plain/deleted", "uncertain /plain/lost", locked])
        report = self.check_reads_and_verify()
        self.assertRegex(report, r"unknown +/plain/lost on ")
        self.expect(self.s3.get("/plain/lost"), 404)

        # Removing those files ends the uncertainty.
        for path in glob.glob(volume.dir + "/.larder/quarantine/*%*"):
            if not path.endswith(self.locked):
                os.unlink(path)
        self.assertEqual(self.lost_lines(), [locked])

    def test_an_unlinked_key_stays_hidden(self):
        store = self.new_cluster(volumes=1, subvolumes=1)
        self.expect(store.put("/key", "value"), 201)
        quarantine(store, paths_of(store, "/key"))
        self.soon(lambda: store.request("UNLINK", "/key"), 204)
        self.rebuild(store, status=1)
        self.expect(store.get("/key"), 404)
        self.assertEqual(store.record("/key")["state"], "unlinked")


class Salvage(RebuildTest, CodedTest):
    """If the files are corrupt in different blocks, the master can assemble the object from them."""

    def check_salvaged(self, store, value):
        """Quarantines all files for different blocks. After a rebuild, the object must be repaired."""
        paths = [file.path for file in files_of(store, "/key")]
        store.master.stop()
        quarantine(store, paths, offsets=[number * BLOCK for number in range(len(paths))])

        self.rebuild(store, status=1)
        wait_for("the object is repaired", lambda: all(map(os.path.exists, paths)), every=0.2)
        response = self.soon(lambda: store.get("/key"), 200)
        self.assertEqual(md5(response.body), md5(value))

    def test_quarantined_replicas_are_combined_after_a_rebuild(self):
        store = self.new_cluster(volumes=2, replicas=2, subvolumes=1)
        value = content("key", MIB + BLOCK)
        self.expect(store.put("/key", value), 201)
        self.check_salvaged(store, value)

    def test_quarantined_fragments_are_combined_after_a_rebuild(self):
        store = self.coded_store("2+1", volumes=3)
        value = self.put_coded(store, "/key", size=2 * (MIB + BLOCK))  # Each fragment has block checksums.
        self.check_salvaged(store, value)

    def test_a_quarantined_replica_repairs_corruption_that_is_found_after_the_rebuild(self):
        store = self.new_cluster(volumes=2, replicas=2, subvolumes=1)
        value = content("key", MIB + BLOCK)
        self.expect(store.put("/key", value), 201)
        first, second = paths_of(store, "/key")
        store.master.stop()
        quarantine(store, [first])
        flip_in_file(second, BLOCK)
        self.rebuild(store)
        store.run_larder("repair", "--wait")
        self.assertTrue(self.expect(store.get("/key"), 200).body == value)

    def test_a_quarantined_replica_does_not_bring_back_a_deleted_key(self):
        """The first rebuild's record does not list the quarantined replica."""
        store = self.new_cluster(volumes=2, replicas=2, subvolumes=1, master_options=["--grace", "0"])
        self.expect(store.put("/key", "value"), 201)
        store.master.stop()
        quarantine(store, paths_of(store, "/key")[:1])
        self.rebuild(store)
        for volume in store.volumes:
            wait_state(store, volume, "up")
        self.soon(lambda: store.delete("/key"), 204)
        store.wait_idle()
        self.rebuild(store)
        self.expect(store.get("/key"), 404)


class Server(ServerTest):
    def test_the_index_that_replace_rebuilds_remembers_a_corrupt_object(self):
        # This runs `larder server` with the one disk "a". `store / NAME` is a path beside that disk.
        store = self.local_machine()
        store.start("a")
        (store / "file").write_bytes(b"value of the object")
        store.run_larder("put", "key", store / "file")

        # The scrub moves the object's only file to the quarantine.
        [path] = (path for path in pathlib.Path(store / "a/volume").glob("??/??/*")
                  if path.read_bytes() == b"value of the object")
        flip_in_file(path, 0)
        store.run_larder("scrub", "--wait", exit_status=1)

        store.stop()
        shutil.rmtree(store / "a/index")
        store.start("a", "--replace", "a")

        lost = store.run_larder("lost")
        self.assertEqual(lost.stdout, "unreadable   /key\n")
        self.assertEqual(lost.stderr, "")
