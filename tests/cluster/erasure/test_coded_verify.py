"""Tests that `larder verify` finds the faults of fragments, and the files that an old disk must supply.

The store has the code 2+1, whose fragments have the labels 1of2+1, 2of2+1 and 3of2+1. Each fragment has the
manifest in an extended attribute. The manifest lists the MD5s of the object and of all its fragments.

write() stores an object as replicas, encode() converts it to fragments, and write_coded() does both. They
return copies of the files for put_back(). is_intact() asserts that every object in `self.values` can be read.
"""
import concurrent.futures
import json
import os
import shutil

import procedures
from coded_recovery import Recovery, put_back, remove
from coding import MANIFEST, files_of
from corruption import flip_in_file
from old_disks import RSYNC_STEPS


class Verify(Recovery):
    def verify_output(self, *options, exit_status):
        return self.run_verify(exit_status, *options)

    def test_faults_are_named_and_repaired(self):
        store = self.start_store()
        self.write_coded("/missing", "/flipped", "/no-manifest")
        outdated_fragments = self.write_coded("/extra")
        self.write("/extra", seed="again")
        self.encode("/extra")

        # Each key gets the fault that it is named after.
        put_back(outdated_fragments[:1])
        os.unlink(files_of(store, "/missing")[0].path)
        os.removexattr(files_of(store, "/no-manifest")[1].path, MANIFEST)
        flip_in_file(files_of(store, "/flipped")[2].path, at=7)

        # Each fault is reported with its fragment. A fragment without the manifest counts as missing.
        report = json.loads(self.verify_output("--deep", "--json", exit_status=1))
        found = [(finding["key"], finding["problem"], finding["label"]) for finding in report["findings"]]
        self.assertCountEqual(found, [
            ("/extra", "extra", "1of2+1"),
            ("/missing", "missing", "1of2+1"),
            ("/no-manifest", "missing", "2of2+1"),
            ("/flipped", "md5", "3of2+1"),
        ])

        # No file has to come from elsewhere, and --repair fixes all faults.
        self.assertEqual(self.verify_output("--missing-files", exit_status=0), "")
        self.verify_output("--deep", "--repair", exit_status=0)
        self.is_intact()

    def test_verify_finds_no_fault_while_objects_are_converted(self):
        self.start_store()
        keys = [f"/key{number}" for number in range(40)]
        for key in keys:
            self.write(key)

        with concurrent.futures.ThreadPoolExecutor(max_workers=1) as pool:
            converting = pool.submit(self.encode, *keys)
            while not converting.done():
                self.verify_output("--deep", exit_status=0)
            converting.result()

        self.is_intact()

    def test_the_files_that_verify_lists_as_missing_come_back_from_an_old_disk(self):
        store = self.start_store()
        replicas = self.write("/replica???")
        self.encode("/replica???")
        long_key = "/" + "long" * 100
        self.write_coded("/one-left", long_key, "/none-left", "/deleted", "/hopeless")
        survivor, *emptied = store.volumes
        store.client.close()
        store.master.stop()

        # The old disk will have no fragment of these two objects, but one replica of the first.
        for key in "/replica???", "/hopeless":
            remove([file for file in files_of(store, key) if file.volume in emptied])
        for replica in replicas:
            path, *_ = replica
            if path.is_relative_to(emptied[0].dir):
                put_back([replica])

        # The store will have no fragment of /none-left.
        remove([file for file in files_of(store, "/none-left") if file.volume is survivor])

        # The files of two volumes move to the old disk, which the store does not know.
        old_disk = store.path("old")
        for volume in emptied:
            shutil.copytree(volume.dir, old_disk, ignore=shutil.ignore_patterns(".larder"),
                            dirs_exist_ok=True)
            for path in store.files(volume):
                os.unlink(os.path.join(volume.dir, path))
        store.start_master()
        self.delete_and_wait("/deleted")

        # `verify` lists the files that the five unreadable objects lack. Each could use a replica or any
        # of three fragments. Every object except /none-left still has one fragment.
        missing = self.verify_output("--missing-files", exit_status=1).split()
        useful_files = 5 * (1 + 3)
        surviving_files = 4
        self.assertEqual(len(missing), useful_files - surviving_files)
        self.assertFalse(set(missing) & set(store.files(survivor)))

        # The manual's procedure brings those files back, but not the files of the deleted key.
        placeholders = {"OLD": old_disk, "DIR": survivor.dir, "ASIDE": store.path("aside")}
        procedures.run(store, *RSYNC_STEPS, fill=placeholders, findings=True)
        self.assertEqual(files_of(store, "/deleted"), [])
        self.assertEqual(len(files_of(store, "/hopeless")), 1)
        self.delete_and_wait("/hopeless")
        self.is_intact()
