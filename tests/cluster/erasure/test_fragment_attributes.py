"""Fragments get their attributes from the index, also after they have lost them."""
import os
import shutil
import subprocess
import unittest
from pathlib import Path

from coding import MANIFEST, CodedTest, content, convert, files_of, labels_of, labels_on_disks, wait_labels
from corruption import attributes, flip_in_file, forget_checksums, start, strip, url_of
from harness import SLOW, fetch, md5, poll
from no_attributes import deny_attributes
from waiting import wait_for

SIZES = {"/small-fragments": 1500001, "/large-fragments": 3000001}


class LostAttributes(CodedTest):
    def new_cluster(self, **options):
        return start(super().new_cluster(start=False, **options))

    def fill(self):
        c = self.coded_store()
        values = {key: self.put_coded(c, key, size, **{"Cache-Control": "no-cache"})
                  for key, size in SIZES.items()}
        return c, values

    def test_a_store_that_was_moved_without_attributes(self):
        c, values = self.fill()
        self.put_coded(c, "/unlinked")
        self.expect(c.request("UNLINK", "/unlinked"), 204)
        paths = [file.path for key in (*values, "/unlinked") for file in files_of(c, key)]
        kept = ("manifest", "fields", "unlinked")
        before = [[attributes(path).get(name) for name in kept] for path in paths]

        # `cp -rp` drops the extended attributes.
        for server in (c.master, *c.volumes):
            server.stop()
        for folder in (c.path("index"), *(volume.dir for volume in c.volumes)):
            os.rename(folder, folder + ".old")
            subprocess.run(["cp", "-rp", folder + ".old", folder], check=True)
            shutil.rmtree(folder + ".old")
        self.assertNotIn(MANIFEST, os.listxattr(paths[0]))
        for volume in c.volumes:
            volume.start()
        c.start_master()

        # The objects are readable at once, with their headers.
        for key, value in values.items():
            self.reads(c, key, value)
            self.assertEqual(c.get(key).headers["cache-control"], "no-cache")

        # The scrub restores the attributes.
        done = c.larder("scrub", "--wait")
        self.assertEqual(done.returncode, 0, done)
        self.assertEqual([[attributes(path).get(name) for name in kept] for path in paths], before)
        for path in paths:
            self.assertEqual(attributes(path)["md5"], md5(Path(path).read_bytes()))

    def test_a_corrupt_fragment_without_attributes_is_repaired(self):
        c, values = self.fill()
        for key, value in values.items():
            for spoil in (flip_in_file, os.truncate):
                path = files_of(c, key)[0].path
                intact = md5(Path(path).read_bytes())
                strip(path)
                forget_checksums(c)
                spoil(path, 1000)
                self.reads(c, key, value)
                poll("the fragment is repaired", 60 * SLOW, every=0.1,
                     condition=lambda path=path: is_sealed(path))
                c.settle()
                self.assertEqual(md5(Path(path).read_bytes()), intact)

    def test_unverified_fragments_justify_no_removal(self):
        c, value = self.coded_store("2+1", "--orphan-after", "1ms"), content(1, 3000001)
        self.expect(c.put("/key", value), 201)
        replica = files_of(c, "/key")[0].path
        shutil.copy2(replica, c.path("saved"))
        convert(c, "/key", self.code)
        wait_labels(c, "/key", labels_of(self.code))
        for file in files_of(c, "/key"):
            strip(file.path)
            flip_in_file(file.path, 1000)
        shutil.copy2(c.path("saved"), replica)

        def is_taken_back():
            c.request("POST", "/admin/scrub")
            self.assertIn("replica", labels_on_disks(c, "/key"))
            return "replica" in c.record("/key").get("labels", ["replica"])
        wait_for("the replica is taken back", is_taken_back, every=0.2)
        self.reads(c, "/key", value)

    def test_a_head_has_a_fragment_verified_and_sealed(self):
        c = self.coded_store()
        self.put_coded(c, "/key", 3000001)
        path = files_of(c, "/key")[0].path
        strip(path)

        def doubt():
            return self.expect(fetch("HEAD", url_of(c, path)), 200).headers.get("larder-unverified")
        self.assertEqual(doubt(), "seal")
        wait_for("the fragment is verified", lambda: not doubt())
        self.assertTrue(is_sealed(path))

    def test_a_disk_without_attributes_serves_fragments_but_accepts_none(self):
        c, values = self.fill()
        for volume in c.volumes[:2]:
            volume.stop()
            deny_attributes(volume)
            volume.start()
        c.settle()
        for key, value in values.items():
            self.reads(c, key, value)
        self.expect(c.put("/new", content(1)), 201)
        self.assertIn(b"no extended attributes", c.larder("rebalance").stderr)
        wait_labels(c, "/new", ["replica"] * 3)

    def test_a_fragment_that_the_record_does_not_list_gets_no_seal(self):
        c = self.coded_store()
        self.put_coded(c, "/key")
        first, second, _ = files_of(c, "/key")
        stray = shutil.copyfile(first.path, second.path.replace(second.label, first.label))
        headers = self.expect(fetch("GET", url_of(c, stray), follow=False), 200).headers
        self.assertEqual((headers.get("larder-manifest"), attributes(stray)), (None, {}))


class LargeAttributes(CodedTest):
    def test_many_headers_and_a_long_key_survive_a_conversion_and_a_repair(self):
        c, value = self.coded_store(), content(1)
        key = (self.bucket + "/").ljust(749, "k")
        headers = {"content-type": "text/" + "t" * 250, "x-amz-meta-empty": "",
                   **{"x-amz-meta-%02d" % n: "v" * 28 for n in range(63)}}
        self.ok(self.s3.put(key, value, headers))
        convert(c, key, self.code)
        wait_labels(c, key, labels_of(self.code))

        # After one fragment has been lost and repaired, every fragment has all headers.
        os.unlink(files_of(c, key)[0].path)
        c.request("REBALANCE", key)
        wait_labels(c, key, labels_of(self.code))
        self.reads(c, key, value)
        for file in files_of(c, key):
            found = self.expect(fetch("HEAD", url_of(c, file.path)), 200).headers
            self.assertEqual({name: found.get(name) for name in headers}, headers)


def is_sealed(path):
    try:
        return MANIFEST in os.listxattr(path)
    except FileNotFoundError:
        return False


if __name__ == "__main__":
    unittest.main()
