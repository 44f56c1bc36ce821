"""A volume server renames a batch of new files before it syncs them. That tears no file in a power cut,
and a file that hangs holds up no other batch."""
import concurrent.futures
import contextlib
import os
import unittest

import means  # The import makes the harness available, so it comes first.
from harness import poll
from layout import key_of_path

from inject import Injection
from power import disks_for, stands_still
from store import FaultTest
from values import judge

RENAMES = "renameat,renameat2"
WRITERS = 12
FLUSH_MS = 8  # Batches take turns on such a disk.


def commit_the_journal(folder):
    """Does what any other program on the disk may do at any time."""
    with open(folder + "/unrelated", "wb") as file:
        os.fsync(file.fileno())
    os.unlink(folder + "/unrelated")


class BatchTest(FaultTest):
    def start_on_slow_disk(self, kind):
        """Starts a store with one replica, so that no other file can hide a loss."""
        means.need_strace()
        self.disks = disks_for(self, kind, slow=True)
        self.store = self.new_store(volumes=1, replicas=1, place=self.disks.place)
        self.volume, = self.store.volumes
        self.disk = self.disks.disks["volume1"]
        self.disk.flush_ms = FLUSH_MS

    def put(self, key):
        with contextlib.closing(self.store.new_client(key, timeout=120)) as client:
            return client.put(key, 4096)

    def temporary_files(self):
        return [name for folder, _, names in os.walk(self.volume.dir) if folder.endswith("/.larder/tmp")
                for name in names]

    def stop_amid_renames(self):
        """Lets the volume server run until it has renamed a file, and further files of that batch wait."""
        def has_stopped_amid_renames():
            self.volume.pause(wait=False)
            poll("the volume server stands still", 60, lambda: stands_still(self.volume.pid), 0.001)
            unacknowledged = len(self.store.files(self.volume)) - self.store.history.acknowledged
            if unacknowledged > 1 and self.temporary_files():
                return True
            self.volume.resume()
            return False
        poll("a batch is being renamed", 120, has_stopped_amid_renames, 0.02)

    def cut_power_amid_renames(self, kind):
        self.start_on_slow_disk(kind)
        self.assertEqual(self.put("/first"), 201)

        # The pause after each rename lets the other writers' files pile up, so they form one batch.
        with Injection(self.volume.process, RENAMES, "delay_exit=100000"), \
                self.store.workload(self.seed, workers=WRITERS, keys=10**6, puts=1, deletes=0,
                                    sizes=(4096,), weights=(1,)) as load:
            self.assertTrue(load.more(WRITERS), self.store.history.failures)
            self.stop_amid_renames()
            renamed = self.store.files(self.volume)
            commit_the_journal(self.disk.path)
            for disk in self.disks.disks.values():
                disk.cut(keep_percent=0)
            for server in self.store.servers():
                server.kill()
        self.disks.mount_again()

        # The foreign commit has made the new names durable, so their files must be complete.
        self.assertEqual(self.store.files(self.volume), renamed)
        for path in renamed:
            with open(os.path.join(self.volume.dir, path), "rb") as file:
                verdict, text = judge(key_of_path(path)[0].decode(), file.read())
            self.assertEqual(verdict, "good", f"{path}: {text}")

        self.disk.flush_ms = 0
        self.store.start_again()
        self.end(self.store, f"a power cut amid a batch's renames, {kind}", 1)

    def test_a_power_cut_tears_no_file_on_ext4(self):
        self.cut_power_amid_renames("ext4")

    def test_a_power_cut_tears_no_file_on_xfs(self):
        self.cut_power_amid_renames("xfs")

    def test_a_file_that_hangs_holds_up_no_other_batch(self):
        self.start_on_slow_disk("xfs")
        self.assertEqual(self.put("/hangs"), 201)
        directory = os.path.dirname(os.path.join(self.volume.dir, self.store.files(self.volume)[0]))
        pool = self.enterContext(concurrent.futures.ThreadPoolExecutor())

        # Only a rename into that key's directory hangs, until strace ends.
        with Injection(self.volume.process, RENAMES, "delay_enter=600s", paths=[directory]) as hang:
            overwrite = pool.submit(self.put, "/hangs")
            poll("the rename hangs", 60, lambda: os.path.getsize(hang.log.name) > 0)

            self.assertEqual(self.put("/other"), 201)
            self.assertFalse(overwrite.done())

        self.assertEqual(overwrite.result(), 201)
        self.end(self.store, "a file of a batch hangs", 1)


if __name__ == "__main__":
    unittest.main()
