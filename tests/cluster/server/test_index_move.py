"""`larder server --forget` moves the only index off a disk that still works.

An index has an ID, which a move keeps and a rebuild changes. It is a LevelDB directory, so overwriting its
file CURRENT corrupts it. "a" and "b" are the directories of disks, and `store / "a"` is such a path. start()
waits until the store is up, whereas run() waits for the server to exit, which --setup-only makes it do after
it has prepared the disks. Both return the output.
"""
import json
import shutil

from supervised import ServerTest, objects

# The store continues on the disk "b" without the disk "a", which has the index.
FORGET_A = ["b", "--forget", "a", "--replicas", "1"]


class IndexMove(ServerTest):
    def setUp(self):
        """Leaves a stopped store on "a" and "b", with the objects `stored` and the index `first_index`."""
        super().setUp()
        self.store = self.local_machine()
        self.store.env = ["LARDER_ROOT_USER=root", "LARDER_ROOT_PASSWORD=a-long-password"]
        self.store.start("a", "b")
        self.stored = self.fill(self.store, objects(5))
        self.store.settle()
        self.first_index = self.index_id()
        self.store.stop()

    def index_id(self):
        response = self.expect(self.store.request("GET", "/?list&limit=1&lineage"), 200)
        return json.loads(response.body)["lineage"][0]["index"]

    def test_the_old_disk_can_be_erased(self):
        self.store.run(*FORGET_A, "--setup-only")
        shutil.rmtree(self.store / "a")

        self.store.start("b")
        self.assertEqual(self.index_id(), self.first_index)
        self.assert_readable(self.store, self.stored)

    def test_a_failed_copy_leaves_the_store_as_it_was(self):
        # This file is in the way of the directory in which the copy is built.
        (self.store / "b/index.checkpoint-new").touch()
        self.assertIn("cannot move the index", self.store.run(*FORGET_A, status=1))

        self.store.start("a", "b")
        self.assertEqual(self.index_id(), self.first_index)
        self.assert_readable(self.store, self.stored)

    def test_an_earlier_index_cannot_return(self):
        # Disk "b" has a leftover index. It must be set aside, even though the current one is corrupt.
        shutil.copytree(self.store / "a/index", self.store / "b/index")
        (self.store / "a/index/CURRENT").write_text("corrupt")

        self.store.run(*FORGET_A, "--allow-loss", "--setup-only")
        self.assertFalse((self.store / "b/index").exists())
        self.assertTrue((self.store / "b/index.old/CURRENT").exists())

    def test_an_earlier_index_does_not_pass_for_a_failed_rebuild(self):
        shutil.copytree(self.store / "a/index", self.store / "b/index")
        shutil.rmtree(self.store / "a")
        # This file is in the way of the rebuild's scratch database.
        (self.store / "b/index.rebuild-scan").touch()
        self.assertIn("could not be rebuilt", self.store.run(*FORGET_A, "--allow-loss", status=1))

        # The next start rebuilds the index, instead of using the leftover one on disk "b".
        (self.store / "b/index.rebuild-scan").unlink()
        self.store.start("b")
        self.assertNotEqual(self.index_id(), self.first_index)
        self.assert_readable(self.store, self.stored)

    def test_a_corrupt_index_is_rebuilt(self):
        (self.store / "a/index/CURRENT").write_text("corrupt")

        self.assertIn("rebuilt instead", self.store.start(*FORGET_A, "--allow-loss"))
        self.assert_readable(self.store, self.stored)
