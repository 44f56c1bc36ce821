"""A backup whose records have fragments is reconciled with disks that have changed since.

write() stores an object as replicas, encode() converts it to fragments, and write_coded() does both. delete_and_wait()
deletes a key, and waits until its record is gone. earlier_index() takes a backup. recover() restores that
backup, and returns the output of `larder verify --repair`. is_intact() checks every object in `self.values`.
"""

from coded_recovery import REPLICAS, Recovery, save
from coding import files_of, labels_in_record, wait_labels
from corruption import remove_attributes


class Restore(Recovery):
    RESTORES = True

    def test_a_backup_from_before_decoding(self):
        store = self.start_store()
        self.write_coded("/decoded???", "/same", "/deleted", "/reused")
        backup = self.earlier_index()

        # After the backup, one key is deleted, one is reused and one is converted back to replicas.
        self.delete_and_wait("/deleted")
        self.delete_and_wait("/reused")
        self.write("/reused", "again")
        self.encode("/reused")
        self.switch("off")  # The master restarts with --erasure off.
        self.expect(store.request("REBALANCE", "/decoded???"), 204)
        wait_labels(store, "/decoded???", REPLICAS)

        # Recovery follows the disks.
        self.assertRegex(self.recover(backup), "moved +2 ")
        self.assertEqual(labels_in_record(store, "/decoded???"), REPLICAS)
        self.expect(store.get("/deleted"), 404)
        self.is_intact()

    def test_the_backup_restores_attributes_only_to_the_same_object(self):
        store = self.start_store()
        self.write_coded("/same", "/reused")
        backup = self.earlier_index()

        # One key is reused for an object of the same size, and the fragments of both keys lose their
        # attributes.
        similar = self.values["/reused"][:-3] + b"new"
        self.delete_and_wait("/reused")
        self.expect(store.put("/reused", similar), 201)
        self.encode("/reused")
        store.master.stop()
        remove_attributes(*[file.path for key in ("/same", "/reused") for file in files_of(store, key)])

        # The unchanged object is recovered. The other is reported as lost, and its fragments are left intact.
        self.assertRegex(self.recover(backup, status=1), "lost objects +1 ")
        store.run_larder("scrub", "--wait", "--patience", "1s", exit_status=1)
        self.assert_reads(store, "/same", self.values["/same"])
        self.expect(store.get("/reused"), 503)
        data_fragments = save(files_of(store, "/reused")[:2])
        self.assertEqual(b"".join(data for _, data, _, _ in data_fragments), similar)
