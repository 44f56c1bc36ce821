"""A recovery remembers an object whose files are all in quarantine, and revives no deleted key."""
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
from tool_cases import run
from waiting import wait_for

BLOCK = 32 * 1024


def paths_of(c, key, version=""):
    return [os.path.join(volume.dir, name) for volume in c.volumes for name in c.files(volume)
            if name.endswith(file_path(key)[1:] + version)]


def quarantine(c, paths, offsets=None):
    """Flips a bit in each file, and lets its volume server find that."""
    assert paths
    for path, offset in zip(paths, offsets or [0] * len(paths), strict=True):
        flip_in_file(path, offset)
        fetch("GET", url_of(c, path), None, {"Larder-Internal": "1", "Range": f"bytes={offset}-{offset}"})
    wait_for("the files are in quarantine", lambda: not any(map(os.path.exists, paths)))


class OneDisk(RebuildTest):
    def corrupt_objects(self):
        """Corrupts a plain object, a locked current version, an old version, and two that are gone."""
        c, self.plain = self.cluster, self.plain_bucket("/plain")
        self.old, self.intact = self.put(), self.put()
        self.locked = self.put({MODE: "COMPLIANCE", UNTIL: LATE})
        for name in "lost", "deleted", "again":
            self.ok(self.s3.put("/plain/" + name, b"value"))
            quarantine(c, paths_of(c, "/plain/" + name))
        for version in self.old, self.locked:
            quarantine(c, paths_of(c, self.object_key, "." + version))
        for name in "deleted", "again":
            self.patiently(lambda name=name: self.s3.delete("/plain/" + name), 204)
        wait_for("the records are gone", lambda: all(
            fetch("GET", f"{c.url}/plain/{name}?record").status == 404 for name in ("deleted", "again")))
        self.ok(self.s3.put("/plain/again", b"successor"))

    def lost(self):
        done = self.run_tool(self.cluster, 0, "lost")
        return sorted(" ".join(line.split()) for line in done.stdout.decode().splitlines())

    def check_common(self):
        self.assertEqual(self.read_back("/plain/again").body, b"successor")
        self.expect(self.s3.get("/plain/deleted"), 404)
        self.expect(self.s3.get(self.object_key), 503)
        self.denied(self.s3.delete(self.object_key, versionId=self.locked))
        self.assertEqual(self.read_back(self.object_key, versionId=self.intact).body, b"value")
        return run(self, self.cluster, 1, "verify", "--settle", "1ms")

    def check_remembered(self):
        self.assertEqual(self.lost(), [f"unreadable {self.object_key}, version {self.old}",
                                       f"unreadable {self.object_key}, version {self.locked}",
                                       "unreadable /plain/lost"])
        self.check_common()
        self.expect(self.s3.get("/plain/lost"), 503)
        self.expect(self.s3.get(self.object_key, versionId=self.old), 503)
        listing = self.read_back(self.plain)
        self.assertEqual(texts(listing, "Contents/Size"), ["9", "5"])
        self.assertIn(md5(b"value"), texts(listing, "Contents/ETag")[1])

    def test_a_rebuild_and_a_restore(self):
        c = self.cluster = self.store(volumes=1, subvolumes=1)
        backup, _ = self.backup(c)
        self.corrupt_objects()
        self.assertIn("see 'larder lost'", self.rebuild(c, 1))
        self.check_remembered()
        self.lose_index(c)
        self.start_restored(c, backup)
        self.repair(c, status=1)
        self.check_remembered()

        self.patiently(lambda: self.s3.delete("/plain/lost"), 204)
        self.patiently(lambda: self.s3.delete(self.object_key, versionId=self.old), 204)
        self.rebuild(c, 1)
        self.assertEqual(self.lost(), [f"unreadable {self.object_key}, version {self.locked}"])

    def run_volume_of(self, programs):
        [volume] = self.cluster.volumes
        volume.stop()
        volume.argv = from_release(programs, volume.argv)
        self.start_volumes(self.cluster, [volume])
        self.cluster.master.stop()
        self.cluster.start_master()

    def test_the_quarantine_of_release_1_5(self):
        c = self.cluster = self.store(volumes=1, subvolumes=1)
        self.run_volume_of(build_release("4fd1e56f"))
        self.corrupt_objects()
        self.run_volume_of(BIN)
        self.rebuild(c, 1)
        self.check_remembered()

    def test_the_quarantine_of_release_1_4(self):
        c = self.cluster = self.store(volumes=1, subvolumes=1)
        [volume] = c.volumes
        self.run_volume_of(build_release("7081097b"))
        self.corrupt_objects()
        self.run_volume_of(BIN)
        self.assertNotIn("uncertain", run(self, c, 0, "lost"))  # This index knows of the deletion.
        self.patiently(lambda: self.s3.delete(self.object_key, versionId=self.old), 204)

        self.rebuild(c, 1)
        locked = f"unreadable {self.object_key}, version {self.locked}"
        self.assertEqual(self.lost(), ["uncertain /plain/deleted", "uncertain /plain/lost", locked])
        self.assertRegex(self.check_common(), r"unknown +/plain/lost on ")
        self.expect(self.s3.get("/plain/lost"), 404)
        for path in glob.glob(volume.dir + "/.larder/quarantine/*%*"):
            if not path.endswith(self.locked):
                os.unlink(path)
        self.assertEqual(self.lost(), [locked])

    def test_an_unlinked_key_stays_hidden(self):
        c = self.new_cluster(volumes=1, subvolumes=1)
        self.expect(c.put("/key", "value"), 201)
        quarantine(c, paths_of(c, "/key"))
        self.soon(lambda: c.request("UNLINK", "/key"), 204)
        self.rebuild(c, 1)
        self.expect(c.get("/key"), 404)
        self.assertEqual(c.record("/key")["state"], "unlinked")


class Salvage(RebuildTest, CodedTest):
    def check_salvaged(self, c, value):
        paths = [file.path for file in files_of(c, "/key")]
        c.master.stop()
        quarantine(c, paths, [i * BLOCK for i in range(len(paths))])
        self.rebuild(c, 1)
        wait_for("the object is repaired", lambda: all(map(os.path.exists, paths)), every=0.2)
        self.assertEqual(md5(self.soon(lambda: c.get("/key"), 200).body), md5(value))

    def test_replicas(self):
        c, value = self.new_cluster(volumes=2, replicas=2, subvolumes=1), content("key", MIB + BLOCK)
        self.expect(c.put("/key", value), 201)
        self.check_salvaged(c, value)

    def test_fragments(self):
        c = self.coded_store("2+1", volumes=3)
        self.check_salvaged(c, self.put_coded(c, "/key", 2 * (MIB + BLOCK)))

    def test_a_replica_whose_corruption_is_found_after_the_rebuild(self):
        c, value = self.new_cluster(volumes=2, replicas=2, subvolumes=1), content("key", MIB + BLOCK)
        self.expect(c.put("/key", value), 201)
        first, second = paths_of(c, "/key")
        c.master.stop()
        quarantine(c, [first])
        flip_in_file(second, BLOCK)
        self.rebuild(c, 0)
        run(self, c, 0, "repair", "--wait")
        self.assertTrue(self.expect(c.get("/key"), 200).body == value)

    def test_a_file_that_the_rebuilt_record_does_not_list(self):
        c = self.new_cluster(volumes=2, replicas=2, subvolumes=1, master_options=["--grace", "0"])
        self.expect(c.put("/key", "value"), 201)
        c.master.stop()
        quarantine(c, paths_of(c, "/key")[:1])
        self.rebuild(c)
        for volume in c.volumes:
            wait_state(c, volume, "up")
        self.soon(lambda: c.delete("/key"), 204)
        c.wait_idle()
        self.rebuild(c)
        self.expect(c.get("/key"), 404)


class Server(ServerTest):
    def test_replace(self):
        store = self.local_machine()
        store.start("a")
        (store / "file").write_bytes(b"value of the object")
        store.larder("put", "key", store / "file")
        [path] = (path for path in pathlib.Path(store / "a/volume").glob("??/??/*")
                  if path.read_bytes() == b"value of the object")
        flip_in_file(path, 0)
        store.larder("scrub", "--wait", status=1)
        store.stop()
        shutil.rmtree(store / "a/index")
        store.start("a", "--replace", "a")
        self.assertEqual(store.larder("lost"), "unreadable   /key\n")
