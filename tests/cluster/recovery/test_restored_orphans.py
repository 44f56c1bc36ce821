"""A restore does not silently bring back a file that the index had forgotten.

Such a file is an orphan. The repair after a restore cannot tell whether it is current, so the repair keeps
the object, warns about it, and exits with 1.
"""
import os

from rebuilds import RebuildTest
from s3 import files_of


class RestoredOrphans(RebuildTest):
    def test_an_orphan_from_before_the_backup_is_reported(self):
        store = self.start_s3_store(volumes=1)
        key = self.plain_bucket("/plain") + "/k"
        self.ok(self.s3.put(key, b"first"))
        self.ok(self.s3.put(key, b"second"))
        store.settle()

        # By the time of the backup, the index has forgotten the second version's file.
        [orphan] = files_of(store, key)
        os.link(orphan, store.path("orphan"))  # The link preserves the file when the overwrite removes it.
        self.ok(self.s3.put(key, b"third"))
        store.settle()

        backup, _ = self.backup(store)
        self.expect(self.s3.delete(key), 204)
        store.settle()

        # The second version's file reappears after the key has been deleted.
        self.lose_index(store)
        os.makedirs(os.path.dirname(orphan), exist_ok=True)
        os.rename(store.path("orphan"), orphan)

        self.start_restored(store, backup)
        repair = store.run_larder("verify", "--repair", exit_status=1)

        self.assertIn(key + ": kept, but it may be", repair.stderr)
