"""`larder verify` finds the faults of fragments, and the files that an old disk must supply.

CODED has the labels of the three fragments of the code 2+1. A fragment is sealed once an extended attribute
has the manifest, which lists the MD5s of the object and of all its fragments. A fragment without the manifest
counts as missing.

write() stores an object as replicas, encode() converts it to fragments, and write_coded() does both. They
return the files, which put_back() can recreate, and is_intact() checks every object in `self.values`.
check(STATUS, ...) runs `larder verify`, and returns its output.
"""
import concurrent.futures
import json
import os
import shutil

import procedures
from coded_recovery import CODED, Recovery, put_back, remove
from coding import MANIFEST, files_of
from corruption import flip_in_file
from old_disks import RSYNC_STEPS


class Verify(Recovery):
    def test_faults_are_named_and_repaired(self):
        store = self.start_store()
        self.write_coded("/missing", "/flipped", "/unsealed")
        older = self.write_coded("/extra")
        self.write("/extra", "again")
        self.encode("/extra")

        # Each key gets the fault that it is named after.
        put_back(older[:1])
        remove(files_of(store, "/missing")[:1])
        os.removexattr(files_of(store, "/unsealed")[1].path, MANIFEST)
        flip_in_file(files_of(store, "/flipped")[2].path, 7)

        # Each fault is reported with its fragment.
        findings = json.loads(self.run_verify(1, "--deep", "--json"))["findings"]
        found = sorted((finding["key"], finding["problem"], finding["label"]) for finding in findings)
        self.assertEqual(found, [("/extra", "extra", CODED[0]), ("/flipped", "md5", CODED[2]),
                                 ("/missing", "missing", CODED[0]), ("/unsealed", "missing", CODED[1])])

        # No file has to come from elsewhere, and --repair fixes all faults.
        self.assertEqual(self.run_verify(0, "--missing-files"), "")
        self.run_verify(0, "--deep", "--repair")
        self.is_intact()

    def test_conversions_are_no_faults(self):
        self.start_store()
        for n in range(40):
            self.write("/key%d" % n)

        # `verify` runs again and again while the objects are converted.
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            converting = pool.submit(self.encode, *self.values)
            while not converting.done():
                self.run_verify(0, "--deep")
            converting.result()
        self.is_intact()

    def test_stale_volumes_have_the_lacking_files(self):
        store = self.start_store()
        replicas = self.write("/replica???")
        self.encode("/replica???")
        self.write_coded("/one-left", "/" + "long" * 100, "/none-left", "/deleted", "/hopeless")

        # The files of two volumes are moved to an old disk, which the store does not know. That disk gets
        # one replica of /replica???, and nothing of /hopeless. /none-left loses its remaining fragment.
        survivor, *stale = store.volumes
        old = store.path("old")
        store.client.close()
        store.master.stop()
        for key in "/replica???", "/hopeless":
            remove([file for file in files_of(store, key) if file.volume in stale])
        remove([file for file in files_of(store, "/none-left") if file.volume is survivor])
        put_back([saved for saved in replicas if saved[0].is_relative_to(stale[0].dir)])
        for volume in stale:
            shutil.copytree(volume.dir, old, ignore=shutil.ignore_patterns(".larder"), dirs_exist_ok=True)
            for path in store.files(volume):
                os.unlink(os.path.join(volume.dir, path))
        store.start_master()
        self.delete_and_wait("/deleted")

        # `verify` lists the files that the unreadable objects lack. Each could use a replica or any of
        # three fragments. Four objects still have one of those four files, and /none-left has none.
        missing = self.run_verify(1, "--missing-files").split()
        self.assertEqual(len(missing), 4 * 3 + 4)
        self.assertFalse(set(missing) & set(store.files(survivor)))

        # The manual's procedure brings those files back, but not the files of the deleted key.
        procedures.run(store, *RSYNC_STEPS, {"OLD": old, "DIR": survivor.dir, "ASIDE": store.path("aside")},
                       findings=True)
        self.assertEqual(files_of(store, "/deleted"), [])
        self.assertEqual(len(files_of(store, "/hopeless")), 1)
        self.delete_and_wait("/hopeless")
        self.is_intact()
