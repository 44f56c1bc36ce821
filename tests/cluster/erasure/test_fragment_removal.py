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
from s3 import MIB, joined_etag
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
        """Copies the index, and returns the disks' owner files for put_index_back(). Those files record the
        master's last run, and would reveal that the index is older."""
        store.master.pause()
        shutil.copytree(store.path("index"), store.path("older"))
        owner_paths = pathlib.Path(store.dir).glob("volume*/.larder/owner")
        owner_files = {path: path.read_bytes() for path in owner_paths}
        store.master.resume()
        return owner_files

    def put_index_back(self, store, owner_files):
        """Restarts the store with the index from save_index(), so that the master does not notice."""
        store.master.kill()
        store.client.close()
        shutil.rmtree(store.path("index"))
        os.rename(store.path("older"), store.path("index"))

        for volume in store.volumes:
            volume.stop()
        for path, text in owner_files.items():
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
        owner_files = self.save_index(store)
        for key in values:
            convert(store, key, "2+1")
            wait_labels(store, key, FRAGMENTS)

        # The older index lists replicas that no longer exist.
        self.put_index_back(store, owner_files)
        self.assertEqual(labels_in_record(store, "/plain"), ["replica"] * 3)

        # The scrub adopts the fragments instead of removing them as orphans.
        self.scrub(store)
        for key, value in values.items():
            wait_labels(store, key, FRAGMENTS)
            self.assert_reads(store, key, value)
        self.verify(store)

    def test_an_index_from_before_the_md5_was_known_gets_it_from_the_fragments(self):
        store = self.coded_store("2+1", "--orphan-after", "1ms")
        key = self.bucket + "/late"
        value = content(1, 9 * MIB)
        parts = [value[:5 * MIB], value[5 * MIB:]]
        self.put_in_parts(key, parts, {"Content-Type": "image/png"})
        owner_files = self.save_index(store)  # The MD5 of a multipart object is computed a second later.
        convert(store, key, "2+1")
        wait_labels(store, key, FRAGMENTS)

        self.put_index_back(store, owner_files)
        self.scrub(store)

        wait_labels(store, key, FRAGMENTS)
        self.assert_reads(store, key, value)
        self.assertEqual(store.record(key)["md5"], md5(value))
        self.assert_object(key, value, {"etag": joined_etag(parts), "content-type": "image/png"})
        self.verify(store)

    def test_of_fragments_that_were_copied_in_by_hand_only_those_of_a_current_object_are_used(self):
        store = self.coded_store("4+2")
        value = self.put_coded(store, "/lost")
        self.put_coded(store, "/deleted")
        self.put_coded(store, "/replaced")
        fragments_of_lost = files_of(store, "/lost")
        *vanishing, surviving = fragments_of_lost

        # The test saves fragments 3 to 5 of /lost, and all fragments of the two other objects.
        for file in vanishing[2:] + files_of(store, "/deleted") + files_of(store, "/replaced"):
            copy_to(file, store.path("saved"))

        # Those two objects are deleted, and one key is reused.
        self.soon(lambda: store.delete("/deleted"), 204)
        self.soon(lambda: store.delete("/replaced"), 204)
        store.wait_idle()
        self.expect(store.put("/replaced", content("new")), 201)

        # /lost loses five of its six fragments, and the new /replaced loses all its files.
        for file in vanishing + files_of(store, "/replaced"):
            os.remove(file.path)
        self.scrub(store)
        self.expect(store.get("/lost"), 503)
        self.assertEqual(labels_in_record(store, "/lost"), labels_of("4+2"))

        # The saved files are copied into one volume, which gives /lost the four fragments that it needs.
        shutil.copytree(store.path("saved"), surviving.volume.dir, dirs_exist_ok=True)
        self.scrub(store)
        self.assert_reads(store, "/lost", value)
        wait_for("each fragment is back on its volume", lambda: files_of(store, "/lost") == fragments_of_lost)

        # The fragments of the deleted objects are not served.
        self.expect(store.get("/deleted"), 404)
        self.expect(store.get("/replaced"), 503)

    def store_with_fragments_and_a_leftover_replica(self, key, lost_fragments):
        """Returns a store in which the key has the code 2+2, lacks some fragments, and has one replica."""
        store = self.coded_store("2+2", "--orphan-after", "1ms")
        self.expect(store.put(key, content(key)), 201)
        replica = files_of(store, key)[0]
        saved_replica = copy_to(replica, store.path("saved"))
        convert(store, key, "2+2")
        wait_labels(store, key, labels_of("2+2"))

        for file in files_of(store, key)[:lost_fragments]:
            os.remove(file.path)
        shutil.copy2(saved_replica, replica.path)
        return store

    def test_enough_fragments_win_over_a_leftover_replica(self):
        store = self.store_with_fragments_and_a_leftover_replica("/fragments", lost_fragments=1)

        self.scrub(store)

        wait_labels(store, "/fragments", labels_of("2+2"))
        self.assert_reads(store, "/fragments", content("/fragments"))
        self.verify(store)

    def test_a_leftover_replica_wins_over_too_few_fragments(self):
        store = self.store_with_fragments_and_a_leftover_replica("/replicas", lost_fragments=3)

        self.scrub(store)

        wait_labels(store, "/replicas", ["replica"] * 3)
        self.assert_reads(store, "/replicas", content("/replicas"))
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

        # After its return and the delete of the new object, the disks are as they were at first.
        store.volumes[0].start()
        wait_labels(store, "/replaced", ["replica"] * 3)
        self.soon(lambda: store.delete("/replaced"), 204)
        store.wait_idle()
        self.assertEqual(store.all_files(), before)
