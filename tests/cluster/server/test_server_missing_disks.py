"""`larder server` starts without a disk that is missing, and uses it when it appears.

Arguments such as "a" and "b" are the directories of disks, and `store / "a"` is such a directory's path. A
string such as "abc" stands for three disks, and "a" has the index. Renaming a directory stands for unmounting
or mounting its disk. A disk is recognized by its members.json. The store prints its banner again each time
that it restarts its programs to use a disk that has returned, and await_banner(N) waits for the Nth banner.
"""
import os
import shutil
import socket
import time

from supervised import ServerTest, objects, snapshot, wipe
from waiting import wait_for


class MissingDisks(ServerTest):
    def await_healthy(self, store, stored):
        wait_for("all volumes are up", lambda: [volume["state"] for volume in store.volumes()] == ["up"] * 3,
                 every=0.1, ignoring=OSError)
        store.run_larder("repair", "--wait")
        self.await_replicas(store, "abc", stored)
        self.assertRegex(store.run_larder("status").stdout, "^ready")

    def test_a_machine_with_three_disks(self):
        store = self.local_machine()
        store.start("a", "b", "c")
        stored = self.fill(store, objects(5))
        self.await_replicas(store, "abc", stored)
        store.stop()

        # The only index is needed, and empty mount points become neither a store nor a disk.
        (store / "a").rename(store / "away")
        self.assert_refused(store, "abc", "holds its only index, but it does not exist")
        (store / "a").mkdir()
        self.assert_refused(store, "abc", "holds its only index, but it is empty")
        (store / "away").rename(store / "a")
        (store / "b").rename(store / "away")
        (store / "b").mkdir()
        # No disk can be added while another is missing.
        self.assert_refused(store, "abcd", "while the disk of")

        # The store serves without a disk that has no index, and does not write to its mount point.
        output = store.start("a", "b", "c")
        self.assertIn(f"starting without the disk of {store / 'b'}, which is empty", output)
        self.assertIn(f"WARNING: A disk is missing: {store / 'b'} is empty. Mount it", output)
        stored |= self.fill(store, objects(3, "/later/"))
        self.assert_readable(store, stored)
        self.assertEqual(snapshot(store / "b"), {})

        # The wrong disk is mounted first.
        shutil.copytree(store / "c", store / "wrong")
        before = snapshot(store / "wrong")
        (store / "wrong").rename(store / "b")
        store.await_output("now holds a different disk")
        (store / "b").rename(store / "wrong")
        self.assertEqual(snapshot(store / "wrong"), before)

        # The right disk is used as soon as it appears.
        (store / "away").rename(store / "b")
        store.await_banner(2)
        self.await_healthy(store, stored)
        store.stop()

        # Reading the start of a process's memory fails with EIO, like reading a broken disk.
        (store / "c/members.json").unlink()
        (store / "c/members.json").symlink_to("/proc/self/mem")
        self.assertIn(f"{store / 'c'} gives I/O errors", store.start("a", "b", "c"))
        stored |= self.fill(store, objects(3, "/last/"))
        store.stop()

        # A new disk replaces the broken one.
        wipe(store / "c")
        store.run("a", "b", "c", "--setup-only", "--replace", "c")
        self.assertNotIn("MISSING", store.start("a", "b", "c"))
        self.await_healthy(store, stored)

    def test_a_disk_that_hangs_and_one_that_does_not_exist(self):
        """Opening a FIFO blocks, like opening a file on a disk that hangs."""
        store = self.local_machine()
        store.start("a", "b", "c")
        stored = self.fill(store, objects(3))
        self.await_replicas(store, "abc", stored)
        store.stop()

        (store / "b/members.json").unlink()
        os.mkfifo(store / "b/members.json")
        (store / "c").rename(store / "away")
        # The former server of a disk that hangs cannot exit, and keeps its port. This is the port of "b".
        self.addCleanup(socket.create_server((store.host, store.port + 2)).close)

        # The store starts, names both disks, and does not create the missing directory.
        store.launch("a", "b", "c")
        store.await_output("which does not respond")
        self.assertIn(f"{store / 'c'} does not exist", store.await_banner())
        self.assertFalse((store / "c").exists())
        wait_for("the master runs", lambda: store.admin("status"), every=0.1, ignoring=OSError)
        store.stop()

    def test_a_disk_that_comes_and_goes(self):
        store = self.local_machine()
        store.start("a", "b", "c")
        store.stop()
        for disk in "bc":
            (store / disk).rename(store / f"{disk}-away")
        store.start("a", "b", "c")

        # One disk returns, and is missing again when the other returns.
        (store / "b-away").rename(store / "b")
        store.await_banner(2)
        (store / "b").rename(store / "b-away")
        (store / "c-away").rename(store / "c")
        store.await_banner(3)

        # It is then ignored for a minute.
        store.await_output(f"{store / 'b'} came back and is missing again, so it is not tried for 1 min")
        (store / "b-away").rename(store / "b")
        time.sleep(3)  # Without the pause, two checks would notice the disk.
        self.assertEqual(store.output().count(f"{store / 'b'} is back"), 1)

        # A restart uses it at once.
        self.assertNotIn("MISSING", store.restart("a", "b", "c"))
