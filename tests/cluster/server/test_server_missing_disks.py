"""`larder server` starts without a disk that is missing, and uses it when it appears.

Arguments such as "a" and "b" are the directories of disks, and `store / "a"` is such a directory's path. The
disk "a" has the index. Renaming a directory stands for unmounting or mounting its disk. A disk is recognized
by its members.json. The store prints its banner again each time that it restarts its programs to use a disk
that has returned.
"""
import os
import shutil
import socket
import time

from supervised import ServerTest, objects, snapshot, wipe
from waiting import wait_for

DISKS = ["a", "b", "c"]


class MissingDisks(ServerTest):
    def stopped_store(self, *, object_count):
        """Returns a stopped store on DISKS, and the objects of which each disk has a replica."""
        store = self.local_machine()
        store.start(*DISKS)
        stored = self.fill(store, objects(object_count))
        self.await_replicas(store, DISKS, stored)
        store.stop()
        return store, stored

    def repair_and_assert_healthy(self, store, stored):
        wait_for("all volumes are up",
                 lambda: [volume["state"] for volume in store.volumes()] == ["up"] * len(DISKS),
                 every=0.1, ignoring=OSError)
        store.run_larder("repair", "--wait")
        self.await_replicas(store, DISKS, stored)
        self.assertRegex(store.run_larder("status").stdout, "^ready")

    def test_the_store_does_not_start_without_its_only_index(self):
        store, _ = self.stopped_store(object_count=5)

        (store / "a").rename(store / "away")
        self.assert_refused(store, DISKS, "holds its only index, but it does not exist")

        # An empty mount point does not become a new store.
        (store / "a").mkdir()
        self.assert_refused(store, DISKS, "holds its only index, but it is empty")

        # The refusals have done no harm.
        (store / "away").rename(store / "a")
        store.start(*DISKS)

    def test_the_store_serves_without_a_disk_until_it_returns_or_is_replaced(self):
        store, stored = self.stopped_store(object_count=5)
        (store / "b").rename(store / "away")
        (store / "b").mkdir()

        # No disk can be added while another is missing.
        self.assert_refused(store, [*DISKS, "d"], "while the disk of")

        # The store serves without a disk that has no index, and does not write to its mount point.
        output = store.start(*DISKS)
        self.assertIn(f"starting without the disk of {store / 'b'}, which is empty", output)
        self.assertIn(f"WARNING: A disk is missing: {store / 'b'} is empty. Mount it", output)
        stored |= self.fill(store, objects(3, "/later/"))
        self.assert_readable(store, stored)
        self.assertEqual(snapshot(store / "b"), {})

        # A wrong disk that is mounted there is left untouched.
        shutil.copytree(store / "c", store / "wrong")
        before = snapshot(store / "wrong")
        (store / "wrong").rename(store / "b")
        store.await_output("now holds a different disk")
        (store / "b").rename(store / "wrong")
        self.assertEqual(snapshot(store / "wrong"), before)

        # The right disk is used as soon as it appears.
        (store / "away").rename(store / "b")
        store.await_banner(count=2)
        self.repair_and_assert_healthy(store, stored)
        store.stop()

        # After that recovery, another disk breaks, and is skipped. Reading the start of a process's memory
        # fails with EIO, like reading a broken disk.
        (store / "c/members.json").unlink()
        (store / "c/members.json").symlink_to("/proc/self/mem")

        banner = store.start(*DISKS)
        self.assertIn(f"{store / 'c'} gives I/O errors", banner)
        stored |= self.fill(store, objects(3, "/last/"))
        store.stop()

        # A new disk replaces the broken one.
        wipe(store / "c")
        store.run(*DISKS, "--setup-only", "--replace", "c")
        banner = store.start(*DISKS)
        self.assertNotIn("MISSING", banner)
        self.repair_and_assert_healthy(store, stored)

    def test_the_store_starts_although_one_disk_hangs_and_another_does_not_exist(self):
        store, _ = self.stopped_store(object_count=3)
        # Opening a FIFO blocks, like opening a file on a disk that hangs.
        (store / "b/members.json").unlink()
        os.mkfifo(store / "b/members.json")
        (store / "c").rename(store / "away")
        # The former server of a disk that hangs cannot exit, and keeps its port.
        port_of_b = store.port + 2  # The volumes' ports follow the master's.
        former_server = socket.create_server((store.host, port_of_b))
        self.addCleanup(former_server.close)

        # The store starts, names both disks, and does not create the missing directory.
        store.launch("a", "b", "c")
        store.await_output("which does not respond")
        self.assertIn(f"{store / 'c'} does not exist", store.await_banner())
        self.assertFalse((store / "c").exists())
        wait_for("the master runs", lambda: store.admin("status"), every=0.1, ignoring=OSError)
        store.stop()

    def test_a_disk_that_returns_and_fails_again_is_ignored_for_a_while(self):
        store = self.local_machine()
        store.start(*DISKS)
        store.stop()
        (store / "b").rename(store / "b-away")
        (store / "c").rename(store / "c-away")
        store.start(*DISKS)

        # The disk "b" returns, and is missing again when "c" returns.
        (store / "b-away").rename(store / "b")
        store.await_banner(count=2)
        (store / "b").rename(store / "b-away")
        (store / "c-away").rename(store / "c")
        store.await_banner(count=3)

        # It is then ignored for a minute.
        store.await_output(f"{store / 'b'} came back and is missing again, so it is not tried for 1 min")
        (store / "b-away").rename(store / "b")
        time.sleep(3)  # Without the pause, two checks would notice the disk.
        self.assertEqual(store.output().count(f"{store / 'b'} is back"), 1)

        # A restart uses it at once.
        banner = store.restart(*DISKS)
        self.assertNotIn("MISSING", banner)
