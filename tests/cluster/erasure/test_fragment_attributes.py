"""Tests that fragments get their extended attributes from the index, also after they have lost them.

A fragment is sealed once an extended attribute has the manifest, which lists the MD5s of the object and of
all its fragments. put_coded() stores an object, and converts it to the three fragments of the code 2+1.
UNLINK hides an object, and marks its files with an attribute.
"""
import os
import shutil
import unittest
from pathlib import Path

from coding import MANIFEST, CodedTest, content, convert, files_of, labels_of, labels_on_disks, wait_labels
from command_runner import run_command
from corruption import attributes, flip_in_file, forget_checksums, start, remove_attributes, url_of
from harness import fetch, md5
from no_attributes import deny_attributes
from waiting import wait_for

# Only a file above 1 MiB has block checksums, and each fragment has half of its object's size.
SIZES = {"/small-fragments": 1500001, "/large-fragments": 3000001}


def is_sealed(path):
    try:
        return MANIFEST in os.listxattr(path)
    except FileNotFoundError:
        return False


def attributes_from_index(path):
    """Returns the attributes of a fragment that only the index can restore."""
    found = attributes(path)
    return {name: found.get(name) for name in ("manifest", "fields", "unlinked")}


class LostAttributes(CodedTest):
    def new_cluster(self, **options):
        """coded_store() calls this. Here, the volume servers get the address of their master."""
        return start(super().new_cluster(start=False, **options))

    def store_with_both_sizes(self):
        """Returns a store with the coded objects of SIZES, and the bytes of each key."""
        store = self.coded_store()
        values = {}
        for key, size in SIZES.items():
            values[key] = self.put_coded(store, key, size, Cache_Control="no-cache")
        return store, values

    def test_a_store_that_was_copied_without_attributes_is_readable_and_gets_them_back(self):
        store, values = self.store_with_both_sizes()
        self.put_coded(store, "/unlinked")
        self.expect(store.request("UNLINK", "/unlinked"), 204)
        paths = [file.path for key in (*values, "/unlinked") for file in files_of(store, key)]
        before = {path: attributes_from_index(path) for path in paths}

        # `cp -rp` drops the extended attributes.
        for server in (store.master, *store.volumes):
            server.stop()
        for folder in (store.path("index"), *(volume.dir for volume in store.volumes)):
            os.rename(folder, folder + ".old")
            run_command("cp", "-rp", folder + ".old", folder)
            shutil.rmtree(folder + ".old")
        self.assertNotIn(MANIFEST, os.listxattr(paths[0]))
        for volume in store.volumes:
            volume.start()
        store.start_master()

        # The objects are readable at once, with their headers.
        for key, value in values.items():
            self.assert_reads(store, key, value)
            self.assertEqual(store.get(key).headers["cache-control"], "no-cache")

        # The scrub restores the attributes.
        store.run_larder("scrub", "--wait")
        for path in paths:
            self.assertEqual(attributes_from_index(path), before[path])
            self.assertEqual(attributes(path)["md5"], md5(Path(path).read_bytes()))

    def assert_a_read_repairs_the_first_fragment(self, store, key, value, corrupt):
        """The fragment loses its attributes and its block checksums, so that it has no evidence of its own
        content. Then corrupt(path) changes it."""
        path = files_of(store, key)[0].path
        intact_md5 = md5(Path(path).read_bytes())
        remove_attributes(path)
        forget_checksums(store)
        corrupt(path)

        self.assert_reads(store, key, value)

        wait_for("the fragment is repaired", lambda: is_sealed(path), every=0.1)
        store.settle()
        self.assertEqual(md5(Path(path).read_bytes()), intact_md5)

    def test_a_fragment_without_attributes_is_repaired_each_time_that_it_is_corrupted(self):
        store, values = self.store_with_both_sizes()

        def flip_a_bit(path):
            flip_in_file(path, at=1000)

        def truncate(path):
            os.truncate(path, length=1000)

        for key, value in values.items():
            self.assert_a_read_repairs_the_first_fragment(store, key, value, corrupt=flip_a_bit)
            self.assert_a_read_repairs_the_first_fragment(store, key, value, corrupt=truncate)

    def test_a_replica_is_not_removed_in_favour_of_unverified_fragments(self):
        # With this option, the scrub may at once remove a file that no record lists.
        store = self.coded_store("2+1", "--orphan-after", "1ms")
        value = content(1, size=3000001)
        self.expect(store.put("/key", value), 201)
        replica = files_of(store, "/key")[0].path
        shutil.copy2(replica, store.path("saved"))
        convert(store, "/key", self.code)
        wait_labels(store, "/key", labels_of(self.code))

        # All fragments are corrupt, but nothing shows that. A replica returns as an unlisted file.
        for file in files_of(store, "/key"):
            remove_attributes(file.path)
            flip_in_file(file.path, at=1000)
        shutil.copy2(store.path("saved"), replica)

        # The scrub must never remove that replica, and must enter it into the record again.
        def is_taken_back():
            store.request("POST", "/admin/scrub")
            self.assertIn("replica", labels_on_disks(store, "/key"))
            labels = store.record("/key").get("labels")
            return labels is None or "replica" in labels  # A record of only replicas has no labels.
        wait_for("the replica is taken back", is_taken_back, every=0.2)
        self.assert_reads(store, "/key", value)

    def test_a_head_request_causes_a_fragment_without_attributes_to_be_verified_and_sealed(self):
        store = self.coded_store()
        self.put_coded(store, "/key", size=3000001)
        path = files_of(store, "/key")[0].path
        remove_attributes(path)

        def unverified():
            """Returns what the volume server says that it has not verified."""
            return self.expect(fetch("HEAD", url_of(store, path)), 200).headers.get("larder-unverified")
        self.assertEqual(unverified(), "seal")
        wait_for("the fragment is verified", lambda: not unverified())
        self.assertTrue(is_sealed(path))

    def test_a_disk_without_attributes_serves_fragments_but_accepts_none(self):
        store, values = self.store_with_both_sizes()

        # Two of the three disks lose their support for attributes.
        for volume in store.volumes[:2]:
            volume.stop()
            deny_attributes(volume)
            volume.start()
        store.settle()
        for key, value in values.items():
            self.assert_reads(store, key, value)

        # A new object cannot be converted, and keeps its replicas.
        self.expect(store.put("/new", content(1)), 201)
        rebalance = store.run_larder("rebalance", exit_status=1)
        self.assertIn("no extended attributes", rebalance.stderr)
        wait_labels(store, "/new", ["replica"] * 3)

    def test_a_fragment_that_the_record_does_not_list_gets_no_seal(self):
        store = self.coded_store()
        self.put_coded(store, "/key")
        first, second, _ = files_of(store, "/key")

        # The first fragment is copied, without attributes, to the second fragment's volume.
        stray = shutil.copyfile(first.path, second.path.replace(second.label, first.label))

        response = self.expect(fetch("GET", url_of(store, stray), follow=False), 200)

        self.assertNotIn("larder-manifest", response.headers)
        self.assertEqual(attributes(stray), {})


class LargeAttributes(CodedTest):
    def test_many_headers_and_a_long_key_survive_a_conversion_and_a_repair(self):
        store = self.coded_store()
        value = content(1)
        key = (self.bucket + "/").ljust(749, "k")

        # S3 accepts at most these 64 headers of user metadata.
        headers = {"content-type": "text/" + "t" * 250, "x-amz-meta-empty": ""}
        for number in range(63):
            headers[f"x-amz-meta-{number:02}"] = "v" * 28
        self.ok(self.s3.put(key, value, headers))
        convert(store, key, self.code)
        wait_labels(store, key, labels_of(self.code))

        # After one fragment has been lost and repaired, every fragment has all headers.
        os.unlink(files_of(store, key)[0].path)
        store.request("REBALANCE", key)
        wait_labels(store, key, labels_of(self.code))
        self.assert_reads(store, key, value)
        for file in files_of(store, key):
            found = self.expect(fetch("HEAD", url_of(store, file.path)), 200).headers
            self.assertEqual({name: found.get(name) for name in headers}, headers)


if __name__ == "__main__":
    unittest.main()
