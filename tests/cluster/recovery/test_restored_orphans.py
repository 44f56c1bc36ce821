"""A restore does not silently bring back a file that the index had forgotten."""
import os

from rebuilds import RebuildTest
from s3 import files_of


class RestoredOrphans(RebuildTest):
    def test_an_orphan_from_before_the_backup_is_reported(self):
        c = self.store(volumes=1)
        key = self.plain_bucket("/plain") + "/k"
        for value in (b"first", b"second"):
            self.ok(self.s3.put(key, value))
        c.settle()
        orphan, = files_of(c, key)
        os.link(orphan, c.path("orphan"))
        self.ok(self.s3.put(key, b"third"))
        c.settle()

        backup, _ = self.backup(c)
        self.expect(self.s3.delete(key), 204)
        c.settle()

        # The second version's file reappears after the key has been deleted.
        self.lose_index(c)
        os.makedirs(os.path.dirname(orphan), exist_ok=True)
        os.rename(c.path("orphan"), orphan)
        self.start_restored(c, backup)
        done = self.run_tool(c, 1, "verify", "--repair")
        self.assertIn(key + ": kept, but it may be", done.stderr.decode())
