"""No file is removed unless a complete form remains, and no file remains that nothing needs.

A form of an object is its replicas, or its fragments of one erasure code K+M, of which any K suffice. A
file's label is "replica", or names a fragment, as in "1of2+1". An orphan is a file that no record lists, and
with --orphan-after 1ms, a scrub may remove it at once.
"""
import os
import pathlib
import shutil

from coding import CodedTest, content, convert, files_of, labels_in_record, labels_of, wait_labels
from command_runner import ANY
from harness import start_together
from healing import wait_state
from layout import md5
from s3 import joined_etag
from tool_cases import ToolTest
from waiting import wait_for

FRAGMENTS = labels_of("2+1")


def copy_to(file, directory):
    """Copies a file and its attributes to the same path below another directory."""
    path = os.path.join(directory, os.path.relpath(file.path, file.volume.dir))
    os.makedirs(os.path.dirname(path), exist_ok=True)
    return shutil.copy2(file.path, path)


class FragmentRemoval(CodedTest, ToolTest):
    def save_index(self, store):
        store.master.pause()
        shutil.copytree(store.path("index"), store.path("older"))
        self.owners = {path: path.read_bytes()
                       for path in pathlib.Path(store.dir).glob("volume*/.larder/owner")}
        store.master.resume()

    def put_index_back(self, store):
        """Returns to the index from save_index(). The disks' owner files would reveal that the index is
        older, so they go back too."""
        store.master.kill()
        store.client.close()
        shutil.rmtree(store.path("index"))
        os.rename(store.path("older"), store.path("index"))
        for volume in store.volumes:
            volume.stop()
        for path, text in self.owners.items():
            path.write_bytes(text)
        start_together(store.volumes)
        store.start_master()

    def scrub(self, store):
        store.catch_up()
        store.run_larder("scrub", "--wait", exit_status=ANY)

    def test_an_index_from_before_the_conversion_gets_the_fragments_back(self):
        store = self.coded_store("2+1", "--orphan-after", "1ms")
        values = {key: content(key) for key in ("/plain", "/???/a name that minikeyvalue splits")}
        for key, value in values.items():
            self.expect(store.put(key, value), 201)
        self.save_index(store)
        for key in values:
            convert(store, key, "2+1")
            wait_labels(store, key, FRAGMENTS)

        # The older index lists replicas that no longer exist.
        self.put_index_back(store)
        self.assertEqual(labels_in_record(store, "/plain"), ["replica"] * 3)

        # The scrub adopts the fragments instead of removing them as orphans.
        self.scrub(store)
        for key, value in values.items():
            wait_labels(store, key, FRAGMENTS)
            self.assert_reads(store, key, value)
        self.verify(store)

    def test_an_index_without_the_md5_gets_that_back_too(self):
        store = self.coded_store("2+1", "--orphan-after", "1ms")
        key = self.bucket + "/late"
        value = content(1, 9 << 20)
        parts = [value[:5 << 20], value[5 << 20:]]
        self.put_in_parts(key, parts, {"Content-Type": "image/png"})
        self.save_index(store)  # The MD5 of a multipart object is computed a second later.
        convert(store, key, "2+1")
        wait_labels(store, key, FRAGMENTS)

        self.put_index_back(store)
        self.scrub(store)
        wait_labels(store, key, FRAGMENTS)
        self.assert_reads(store, key, value)

        self.assertEqual(store.record(key)["md5"], md5(value))
        headers = self.ok(self.s3.get(key)).headers
        self.assertEqual((headers["etag"], headers["content-type"]), (joined_etag(parts), "image/png"))
        self.verify(store)

    def test_fragments_that_were_copied_by_hand_into_one_volume(self):
        store = self.coded_store("4+2")
        value = self.put_coded(store, "/lost")
        for key in "/deleted", "/replaced":
            self.put_coded(store, key)

        # Three fragments of /lost, and all fragments of the two other objects, are saved.
        lost = files_of(store, "/lost")
        for file in lost[2:5] + files_of(store, "/deleted") + files_of(store, "/replaced"):
            copy_to(file, store.path("saved"))

        # Those two objects are deleted, and one key is reused. Then both live objects lose too many
        # fragments.
        for key in "/deleted", "/replaced":
            self.soon(lambda key=key: store.delete(key), 204)
        store.wait_idle()
        self.expect(store.put("/replaced", content("new")), 201)
        for file in lost[:5] + files_of(store, "/replaced"):
            os.remove(file.path)
        self.scrub(store)
        self.expect(store.get("/lost"), 503)
        self.assertEqual(labels_in_record(store, "/lost"), labels_of("4+2"))

        # The saved files are copied into one volume. Only those of /lost are taken back.
        shutil.copytree(store.path("saved"), lost[5].volume.dir, dirs_exist_ok=True)
        self.scrub(store)
        self.assert_reads(store, "/lost", value)
        wait_for("each fragment is back on its volume", lambda: files_of(store, "/lost") == lost)
        self.expect(store.get("/deleted"), 404)
        self.expect(store.get("/replaced"), 503)

    def test_a_record_with_two_forms_keeps_the_better_one(self):
        store = self.coded_store("2+2", "--orphan-after", "1ms")

        # Each key has the number of fragments that it loses, and the files that it should end up with.
        cases = {"/fragments": (1, labels_of("2+2")), "/replicas": (3, ["replica"] * 3)}
        for key, (losses, _) in cases.items():
            self.expect(store.put(key, content(key)), 201)
            replica = files_of(store, key)[0]
            saved = copy_to(replica, store.path("saved"))
            convert(store, key, "2+2")
            wait_labels(store, key, labels_of("2+2"))
            for file in files_of(store, key)[:losses]:
                os.remove(file.path)
            shutil.copy2(saved, replica.path)

        # The fragments win if enough of them are left. Otherwise, the replica that returned wins.
        self.scrub(store)
        for key, (_, labels) in cases.items():
            wait_labels(store, key, labels)
            self.assert_reads(store, key, content(key))
        self.verify(store)

    def test_deleted_and_replaced_objects_leave_no_file(self):
        store = self.coded_store("2+1", "--overwrite")
        before = store.all_files()
        for key in "/deleted", "/replaced":
            self.put_coded(store, key)

        # One volume misses a delete and an overwrite.
        store.volumes[0].kill()
        wait_state(store, store.volumes[0], "down")
        self.soon(lambda: store.delete("/deleted"), 204)
        self.soon(lambda: store.put("/replaced", "small"), 201, 204)

        store.volumes[0].start()
        wait_labels(store, "/replaced", ["replica"] * 3)
        self.soon(lambda: store.delete("/replaced"), 204)
        store.wait_idle()
        self.assertEqual(store.all_files(), before)
