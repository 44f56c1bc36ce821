"""A rebuild or a restore leaves out volumes that have fragments, and that return later.

The code is 2+1, so an object needs two of its three fragments. write() stores an object as replicas, and
encode() converts it. recover() discards the index. It then restores the backup from earlier_index(), which
exists only if RESTORES is true, and otherwise rebuilds the index from the disks. The further arguments of
recover() are the volumes to leave out.
"""

from coded_recovery import CODED, Recovery
from coding import files_of, wait_labels
from command_runner import ANY
from healing import wait_state


class Rebuild(Recovery):
    def test_a_skipped_volume_does_not_bring_a_deleted_key_back(self):
        store = self.start_store(volumes=4)
        self.write("/kept")
        self.write("/deleted")
        backup = self.earlier_index()
        self.encode("/kept", "/deleted")

        # The volume misses the delete, and the recovery leaves it out.
        skipped = files_of(store, "/deleted")[0].volume
        skipped.stop()
        wait_state(store, skipped, "down")
        self.expect(store.delete("/deleted"), 204)
        self.recover(backup, skipped)

        # When it returns, only the deleted key's fragment is removed.
        self.start_volumes(store, [skipped])
        store.wait_idle()
        self.assertEqual(files_of(store, "/deleted"), [])
        self.assert_reads(store, "/kept", self.values["/kept"])

    def test_skipped_volumes_bring_the_lacking_fragments_back(self):
        store = self.start_store()
        self.write("/key")
        backup = self.earlier_index()
        self.encode("/key")

        # Two of the three fragments are on volumes that the recovery leaves out.
        skipped = store.volumes[1:]
        for volume in skipped:
            volume.stop()
        report = self.recover(backup, *skipped, status=1)
        self.assertRegex(report, "lost objects +1 ")

        # The scrub finds the fragments when those volumes return.
        self.start_volumes(store, skipped)
        store.run_larder("scrub", "--wait", "--patience", "1s", exit_status=ANY)
        wait_labels(store, "/key", CODED)
        self.is_intact()


class Restore(Rebuild):
    RESTORES = True
