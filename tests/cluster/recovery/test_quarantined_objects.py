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
from harness import BIN, build_release, fetch, file_path, from_release, md5
from healing import wait_state
from locks import LATE, MODE, UNTIL
from rebuilds import RebuildTest
from s3 import MIB, texts
from supervised import ServerTest
from waiting import wait_for

BLOCK = 32 * 1024  # An object of more than 1 MiB has a checksum for each block of this size.
RELEASE_1_4, RELEASE_1_5 = "7081097b", "4fd1e56f"  # A commit of each release.


def paths_of(store, key, version=""):
    """Returns the paths of an object's replicas. `version` is a dot and the version's ID."""
    return [os.path.join(volume.dir, name) for volume in store.volumes for name in store.files(volume)
            if name.endswith(file_path(key)[1:] + version)]


def quarantine(store, paths, offsets=None):
    """Flips a bit in each file, and lets its volume server find that."""
    assert paths
    for path, offset in zip(paths, offsets or [0] * len(paths), strict=True):
        flip_in_file(path, offset)
        fetch("GET", url_of(store, path), None, {"Larder-Internal": "1", "Range": f"bytes={offset}-{offset}"})
    wait_for("the files are in quarantine", lambda: not any(map(os.path.exists, paths)))


class OneDisk(RebuildTest):
    def corrupt_objects(self):
        """Corrupts a plain object, a locked current version, an old version, and two that are gone."""
        store = self.cluster
        self.plain = self.plain_bucket("/plain")
        self.old, self.intact = self.put(), self.put()
        self.locked = self.put({MODE: "COMPLIANCE", UNTIL: LATE})
        for name in "lost", "deleted", "again":
            self.ok(self.s3.put("/plain/" + name, b"value"))
            quarantine(store, paths_of(store, "/plain/" + name))
        for version in self.old, self.locked:
            quarantine(store, paths_of(store, self.object_key, "." + version))
        for name in "deleted", "again":
            self.patiently(lambda name=name: self.s3.delete("/plain/" + name), 204)
        for name in "deleted", "again":
            url = f"{store.url}/plain/{name}?record"
            wait_for("the record is gone", lambda url=url: fetch("GET", url).status == 404)
        self.ok(self.s3.put("/plain/again", b"successor"))

    def lost_lines(self):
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
        listing = self.read_back(self.plain)
        # The listing has "again" with its new size, and "lost" with its original size and ETag.
        self.assertEqual(texts(listing, "Contents/Size"), ["9", "5"])
        self.assertIn(md5(b"value"), texts(listing, "Contents/ETag")[1])

    def test_a_rebuild_and_a_restore(self):
        store = self.cluster = self.start_s3_store(volumes=1, subvolumes=1)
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

    def restart_volume_from(self, programs):
        [volume] = self.cluster.volumes
        volume.stop()
        volume.argv = from_release(programs, volume.argv)
        self.start_volumes(self.cluster, [volume])
        self.cluster.master.stop()
        self.cluster.start_master()

    def test_the_quarantine_of_release_1_5(self):
        store = self.cluster = self.start_s3_store(volumes=1, subvolumes=1)
        self.restart_volume_from(build_release(RELEASE_1_5))
        self.corrupt_objects()
        self.restart_volume_from(BIN)
        self.rebuild(store, status=1)
        self.check_remembered()

    def test_the_quarantine_of_release_1_4(self):
        store = self.cluster = self.start_s3_store(volumes=1, subvolumes=1)
        [volume] = store.volumes
        self.restart_volume_from(build_release(RELEASE_1_4))
        self.corrupt_objects()
        self.restart_volume_from(BIN)
        self.assertNotIn("uncertain", store.run_larder("lost").output)  # This index knows of the deletion.
        self.patiently(lambda: self.s3.delete(self.object_key, versionId=self.old), 204)

        # That release's quarantine does not show whether a plain object was deleted.
        self.rebuild(store, status=1)
        locked = f"unreadable {self.object_key}, version {self.locked}"
        self.assertEqual(self.lost_lines(), ["uncertain /plain/deleted", "uncertain /plain/lost", locked])
        self.assertRegex(self.check_reads_and_verify(), r"unknown +/plain/lost on ")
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
        quarantine(store, paths, [i * BLOCK for i in range(len(paths))])
        self.rebuild(store, status=1)
        wait_for("the object is repaired", lambda: all(map(os.path.exists, paths)), every=0.2)
        self.assertEqual(md5(self.soon(lambda: store.get("/key"), 200).body), md5(value))

    def test_replicas(self):
        store = self.new_cluster(volumes=2, replicas=2, subvolumes=1)
        value = content("key", MIB + BLOCK)
        self.expect(store.put("/key", value), 201)
        self.check_salvaged(store, value)

    def test_fragments(self):
        store = self.coded_store("2+1", volumes=3)
        self.check_salvaged(store, self.put_coded(store, "/key", 2 * (MIB + BLOCK)))

    def test_a_replica_whose_corruption_is_found_after_the_rebuild(self):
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

    def test_a_file_that_the_rebuilt_record_does_not_list(self):
        """The quarantined replica must not make a later rebuild bring back the deleted key."""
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
    def test_replace(self):
        """`larder server --replace` rebuilds the lost index, which must remember the corrupt object."""
        store = self.local_machine()
        store.start("a")
        (store / "file").write_bytes(b"value of the object")
        store.run_larder("put", "key", store / "file")
        [path] = (path for path in pathlib.Path(store / "a/volume").glob("??/??/*")
                  if path.read_bytes() == b"value of the object")
        flip_in_file(path, 0)
        store.run_larder("scrub", "--wait", exit_status=1)
        store.stop()
        shutil.rmtree(store / "a/index")
        store.start("a", "--replace", "a")
        self.assertEqual(store.run_larder("lost").output, "unreadable   /key\n")
