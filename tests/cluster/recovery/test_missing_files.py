"""The manual's procedure recovers last replicas from a disk that was given up, and nothing else.

To give up a volume (`remove-volume --lost`) is to tell the store that it will not return. The procedure lists
the files of unreadable objects with `larder verify --missing-files`, and copies them from the old disk with
rsync. fill() stores the keys /heal/0, /heal/1 and so on.
"""
import os
import shutil

import procedures
from command_runner import ANY
from harness import file_path
from healing import HealingTest
from old_disks import RSYNC_STEPS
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

    def test_a_disk_that_was_given_up(self):
        store = self.new_cluster(volumes=1, subvolumes=1, master_options=["--grace", "0s", "--overwrite"])
        old = store.volumes[0]
        # A file's name is its key in base64. The additions are an overwrite, a name with "/", a name that is
        # split into directories, and an object that is large enough to have block checksums.
        values = self.fill(store, 4) | {"/heal/3": b"second", "/???": b"slash", "/" + "long" * 100: b"long",
                                        "/large": os.urandom(2 << 20)}
        for key in list(values)[3:]:
            self.soon(lambda key=key: store.put(key, values[key]), 201, 204)
        self.soon(lambda: store.request("UNLINK", "/heal/2"), 204)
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
        store.run_larder("remove-volume", "--lost", "--yes", old.address)
        for key in "/heal/0", "/heal/1":
            self.soon(lambda key=key: store.delete(key), 204)
            wait_for("the deletion has left no trace", lambda key=key: not store.record(key))
            files.remove(file_path(key)[1:])
        del values["/heal/0"], values["/heal/2"]
        values["/heal/1"] = b"rewritten"
        self.soon(lambda: store.put("/heal/1", b"rewritten"), 201)

        # The deleted objects' files are not listed as missing.
        self.expect(store.get("/large"), 503)
        old.start()  # Its files do not count merely because its server responds.
        self.assertEqual(self.missing_files(store, exit_status=1), files)
        report = store.run_larder("verify", "--settle", "1ms", exit_status=1).stdout
        self.assertRegex(report, "missing +/large on " + old.address)
        store.run_larder("verify", "--missing-files", "--repair", exit_status=2)  # These options conflict.

        # The procedure brings back the other objects.
        self.assertIn("larder: 0 keys that cannot be read\n", self.follow_procedure(store, old.dir, new))
        self.assertEqual(sorted(store.list()["keys"]), sorted(values))
        self.assertEqual(store.list(what="unlinked")["keys"], ["/heal/2"])
        for key, value in values.items():
            self.assertEqual(self.expect(store.get(key), 200).body, value)
        self.verify(store)

    def test_a_deleted_predecessor_does_not_stay(self):
        store = self.new_cluster(volumes=1, subvolumes=1, master_options=["--grace", "0s"])
        lost = store.volumes[0]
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
        store.run_larder("remove-volume", "--lost", "--yes", lost.address)

        # The old disk's file is set aside, because it belongs to the deleted object.
        self.assertIn("1 key that cannot be read", self.follow_procedure(store, store.path("old"), new))
        self.assertFalse(store.files(new))
        self.assertTrue(os.path.exists(store.path("aside") + path))
