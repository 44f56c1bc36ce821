"""Tests the restore of a backup whose records list fragments, when the disks have changed since.

The store has the erasure code 2+1. write() stores an object as replicas, encode() converts it to fragments,
and write_coded() does both. `self.values` has the expected objects, and is_intact() asserts that all of them
can be read. earlier_index() takes a backup. recover() restores that backup, and returns the output of
`larder verify --repair`, which brings the index into line with the disks.
"""
from pathlib import Path

from coded_recovery import REPLICAS, Recovery
from coding import files_of, labels_in_record, wait_labels
from corruption import remove_attributes


class Restore(Recovery):
    RESTORES = True  # Otherwise, earlier_index() would take no backup.

    def test_the_restored_index_follows_later_deletes_and_conversions(self):
        store = self.start_store()
        decoded = "/decoded???"  # A file is named after its key in base64, which has a "/" for this key.
        self.write_coded(decoded, "/same", "/deleted", "/reused")
        backup = self.earlier_index()

        # After the backup, one key is deleted, and another is reused for a new object.
        self.delete_and_wait("/deleted")
        self.delete_and_wait("/reused")
        self.write("/reused", seed="again")
        self.encode("/reused")

        # A third object is converted back to replicas.
        self.switch("off")  # The master restarts with --erasure off.
        self.expect(store.request("REBALANCE", decoded), 204)
        wait_labels(store, decoded, REPLICAS)

        report = self.recover(backup)

        self.assertRegex(report, "moved +2 ")  # The decoded key and the reused key have other files now.
        self.assertEqual(labels_in_record(store, decoded), REPLICAS)
        self.expect(store.get("/deleted"), 404)
        self.is_intact()

    def test_the_backup_restores_attributes_only_to_the_same_object(self):
        store = self.start_store()
        self.write_coded("/same", "/reused")
        backup = self.earlier_index()

        # One key is reused for an object that differs only in its last bytes.
        similar = self.values["/reused"][:-len(b"new")] + b"new"
        self.delete_and_wait("/reused")
        self.expect(store.put("/reused", similar), 201)
        self.encode("/reused")

        # The fragments of both keys lose their extended attributes, so only the backup has any MD5s.
        store.master.stop()
        for file in files_of(store, "/same") + files_of(store, "/reused"):
            remove_attributes(file.path)

        report = self.recover(backup, status=1)
        store.run_larder("scrub", "--wait", "--patience", "1s", exit_status=1)

        # The unchanged object is recovered.
        self.assert_reads(store, "/same", self.values["/same"])

        # The other is reported as lost, but its two data fragments still have its bytes.
        self.assertRegex(report, "lost objects +1 ")
        self.expect(store.get("/reused"), 503)
        first_half, second_half = files_of(store, "/reused")[:2]
        self.assertEqual(Path(first_half.path).read_bytes() + Path(second_half.path).read_bytes(), similar)
