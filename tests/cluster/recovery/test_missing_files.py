"""The manual's procedure recovers last replicas from a disk that was given up, and nothing else.

To give up a volume (`remove-volume --lost`) is to tell the store that it will not return. The procedure lists
the files of unreadable objects with `larder verify --missing-files`, and copies them from the old disk with
rsync.
"""
import os
import shutil

import procedures
from command_runner import ANY
from harness import file_path
from healing import HealingTest
from old_disks import RSYNC_STEPS
from s3 import MIB
from waiting import wait_for

PAGE, HEADING = RSYNC_STEPS


class MissingFilesTest(HealingTest):
    def missing_files(self, store, *more_arguments, **options):
        verify = store.run_larder("verify", "--missing-files", "--settle", "1ms", *more_arguments, **options)
        return sorted(verify.stdout.splitlines())

    def follow_procedure(self, store, old, new):
        """Copies files from the directory `old` to the volume `new`, and returns the summary of `verify`."""
        fill = {"OLD": old, "DIR": new.dir, "ASIDE": store.path("aside")}
        procedures.run(store, PAGE, HEADING, fill, findings=True)
        return store.run_larder("verify", "--missing-files", exit_status=ANY).stderr

    def test_the_procedure_brings_back_all_objects_except_the_deleted_ones(self):
        store = self.new_cluster(volumes=1, subvolumes=1, master_options=["--grace", "0s", "--overwrite"])
        old = store.volumes[0]
        values = {}

        def put(key, value):
            self.soon(lambda: store.put(key, value), 201, 204)
            values[key] = value

        for key in "/deleted", "/reused", "/unlinked", "/overwritten":
            values[key] = os.urandom(3000)
            self.expect(store.put(key, values[key]), 201)
        put("/overwritten", b"second")
        put("/???", b"slash")  # A file's name is its key in base64, which contains a slash here.
        put("/" + "long" * 100, b"long")  # This name is split into directories.
        put("/large", os.urandom(2 * MIB))  # This object has block checksums.
        self.soon(lambda: store.request("UNLINK", "/unlinked"), 204)
        del values["/unlinked"]
        store.settle()
        self.assertEqual(self.missing_files(store), [])

        # While the volume is offline, its files are listed only with --without.
        new = store.new_volume()
        store.run_larder("add-volume", new.address)
        old.stop()
        self.wait_state(store, old, "down")
        files = sorted(store.files(old))
        self.assertEqual(self.missing_files(store, exit_status=2), [])
        self.assertEqual(self.missing_files(store, "--without", old.address, exit_status=1), files)

        # The volume is given up. Two of its keys are deleted, and one of those is used again.
        store.run_larder("remove-volume", "--lost", "--allow-loss", old.address)
        for key in "/deleted", "/reused":
            self.soon(lambda key=key: store.delete(key), 204)
            wait_for("the deletion has left no trace", lambda key=key: not store.record(key))
            files.remove(file_path(key).removeprefix("/"))
        del values["/deleted"]
        values["/reused"] = b"rewritten"
        self.soon(lambda: store.put("/reused", b"rewritten"), 201)

        # The deleted objects' files are not listed as missing.
        self.expect(store.get("/large"), 503)
        old.start()  # Its files do not count merely because its server responds.
        self.assertEqual(self.missing_files(store, exit_status=1), files)
        report = store.run_larder("verify", "--settle", "1ms", exit_status=1).stdout
        self.assertRegex(report, "missing +/large on " + old.address)

        # The procedure brings back the other objects.
        summary = self.follow_procedure(store, old.dir, new)
        self.assertIn("larder: 0 keys that cannot be read\n", summary)
        self.assertEqual(sorted(store.list()["keys"]), sorted(values))
        self.assertEqual(store.list(what="unlinked")["keys"], ["/unlinked"])
        for key, value in values.items():
            self.assertEqual(self.expect(store.get(key), 200).body, value)
        self.verify(store)

    def test_missing_files_cannot_be_combined_with_repair(self):
        store = self.new_cluster(volumes=1, subvolumes=1)

        refusal = store.run_larder("verify", "--missing-files", "--repair", exit_status=2)

        self.assertIn("--missing-files only prints paths", refusal.stderr)

    def test_the_file_of_a_deleted_predecessor_is_set_aside(self):
        store = self.new_cluster(volumes=1, subvolumes=1, master_options=["--grace", "0s"])
        lost = store.volumes[0]

        # The directory "old" gets a copy of the key's first object.
        path = file_path("/key")
        self.soon(lambda: store.put("/key", b"before"), 201)
        os.makedirs(os.path.dirname(store.path("old") + path))
        shutil.copy2(lost.dir + path, store.path("old") + path)

        # The key is deleted and reused, and the new object is then lost with its volume.
        self.soon(lambda: store.delete("/key"), 204)
        wait_for("the deletion has left no trace", lambda: not store.record("/key"))
        self.soon(lambda: store.put("/key", b"second"), 201)
        new = store.new_volume()
        store.run_larder("add-volume", new.address)
        lost.stop()
        store.run_larder("remove-volume", "--lost", "--allow-loss", lost.address)

        # The old disk's file is set aside, because it belongs to the deleted object.
        summary = self.follow_procedure(store, store.path("old"), new)
        self.assertIn("1 key that cannot be read", summary)
        self.assertFalse(store.files(new))
        self.assertTrue(os.path.exists(store.path("aside") + path))
