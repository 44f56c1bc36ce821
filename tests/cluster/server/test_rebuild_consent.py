"""`larder server` rebuilds its index from files without extended attributes only with --allow-loss.

The store has the disks "a" and "b". start() waits until the store is up, whereas run() waits for the program
to exit. Both return the output.
"""
import shutil

from corruption import remove_attributes
from harness import file_path
from supervised import ServerTest, objects


class RebuildConsent(ServerTest):
    def setUp(self):
        super().setUp()
        self.store = self.local_machine()
        self.store.start("a", "b")
        self.stored = self.fill(self.store, objects(3))
        self.store.settle()
        self.store.stop()

    def strip(self, keys):
        for key in keys:
            remove_attributes(*self.store.top.glob("[ab]/volume" + file_path(key)))

    def test_the_index_stays_if_the_disks_were_copied_without_attributes(self):
        remove_attributes(*self.store.top.glob("[ab]/volume/??/??/*"))

        refusal = self.store.run_larder("rebuild", "--yes", exit_status=1)

        self.assertRegex(refusal.stderr, "(?s)no extended attributes.*rsync -aX.*--allow-loss")
        self.assertTrue((self.store / "a/index/CURRENT").exists())

    def test_a_start_rebuilds_only_after_the_loss_was_accepted(self):
        self.strip(["/photos/0"])
        shutil.rmtree(self.store / "a/index")
        self.store.run_larder("rebuild", "--yes")
        self.assertIn("attributes of 1 object are missing", self.store.run("a", "b", status=1))

        self.store.run_larder("rebuild", "--allow-loss")
        self.store.start("a", "b")
        self.assert_readable(self.store, self.stored)
        self.assertFalse((self.store / "a/rebuild-allows-loss").exists())
