"""Power cuts that keep a random part of the blocks in the disks' write caches, on ext4 and XFS.

Each cut comes during a flush. Afterwards, every file must be complete, and no acknowledged change may be
lost, even if the index is rebuilt from the disk. The janitor is the master's background job, which removes
obsolete files. FAULTS_ROUNDS sets the number of cuts for each file system.
"""
import contextlib
import itertools
import os
import random
import shutil
import time
import unittest

import means  # The import makes the harness available, so it comes first.
from layout import key_of_path

from inject import Injection
from power import disks_for
from store import FaultTest
from values import judge

# The largest objects bypass the page cache. With a single replica, no other file can hide a loss.
WORKLOAD = dict(keys=30, puts=0.75, deletes=0.2, sizes=(200, 4096, 20000, 300000, 1500000),
                weights=(10, 10, 6, 2, 1))
# A large object turns batches off for a while, so only small objects keep them in use.
SMALL_OBJECTS = WORKLOAD | dict(sizes=(200, 4096, 20000), weights=(10, 10, 6))
# A rebuild may undo an interrupted DELETE that a reader has seen, as larder-promises(7) says. The checker
# would reject that history, so nobody reads before a cut that is followed by a rebuild.
NO_READS = dict(puts=0.8, deletes=0.2)
KEEP_PERCENT = (0, 50, 25, 75, 50)  # Successive cuts keep these shares of the unflushed blocks.
REBUILD_EVERY = 3


def pauses_after_renames(volume):
    """Makes each thread pause after a rename, as it may on a busy machine. Another writer's commit then
    makes the name durable before the thread syncs its file."""
    return Injection(volume.process, "renameat,renameat2", "delay_exit=30000")


class WriteCacheTest(FaultTest):
    def check_files(self, store, checked):
        """Every file under a final name must be complete, even if nobody has acknowledged it. `checked`
        has the files that were complete after an earlier cut."""
        for volume in store.volumes:
            for path in store.files(volume):
                file = os.path.join(volume.dir, path)
                identity = file, os.stat(file).st_ctime_ns
                if identity in checked:
                    continue
                with open(file, "rb") as f:
                    verdict, text = judge(key_of_path(path)[0].decode(), f.read())
                self.assertEqual(verdict, "good", f"{file}: {text}")
                self.assertTrue(os.listxattr(file), f"{file} has no attributes")
                checked.add(identity)

    def restart(self, store, rebuilds):
        """A rebuild comes before the janitor can remove the files of the interrupted writes."""
        for volume in store.volumes:
            volume.start(wait=False).wait_ready()
        if rebuilds:
            shutil.rmtree(store.master.dir)
            store.rebuild()
        store.master.start(wait=False).wait_ready()
        store.wait_master_ready()
        store.volumes_up()

    def repeat_deletions(self, store, listed):
        """An interrupted DELETE may have changed only the index, so a rebuild could undo it. A client
        repeats such a DELETE, and after that response the key must stay deleted."""
        with contextlib.closing(store.new_client("repeats")) as client:
            for key in set(store.history.keys()) - set(listed):
                self.assertEqual(client.delete(key), 404)

    def cut_power(self, kind, workload=WORKLOAD, writers=(3, 4, 10)):
        cuts = int(os.environ.get("FAULTS_ROUNDS") or means.rounds(short=REBUILD_EVERY + 1, full=60))
        means.need_strace()
        rng = random.Random(self.seed)
        disks = disks_for(self, kind, slow=True)
        disks.place("volume1", megabytes=512 + 5 * cuts)  # The janitor has little time between the cuts.
        store = self.new_store(volumes=1, replicas=1, place=disks.place)
        data = disks.disks["volume1"]
        index = disks.disks["index"]
        index.flush_ms = 1

        checked = set()
        lossy_cuts = 0
        keep_percents = itertools.cycle(KEEP_PERCENT)
        for number in range(1, cuts + 1):
            data.flush_ms = rng.choice((1, 4, 8))
            lost_before = data.lost_blocks() + index.lost_blocks()
            # Many writers share their syncs, so few and many take different paths.
            workers = rng.choice(writers)
            # Every second cut meets a volume server that pauses after its renames.
            pauses = pauses_after_renames(store.volumes[0]) if number % 2 else contextlib.nullcontext()
            # One cut in eight waits for a flush of the index, and the others for a flush of the volume.
            flushing_disk = "index" if number % 8 == 2 else "volume1"
            rebuilds = number % REBUILD_EVERY == 0
            mix = workload | NO_READS if rebuilds else workload

            with pauses, store.workload(self.seed + number, workers=workers, **mix) as load:
                self.assertTrue(load.more(rng.randrange(5, 60)), store.history.failures)
                time.sleep(rng.random() * 0.03)
                disks.cut(store.servers(), during=flushing_disk, keep_percent=next(keep_percents))
            disks.mount_again()
            if data.lost_blocks() + index.lost_blocks() > lost_before:
                lossy_cuts += 1

            self.check_files(store, checked)
            self.restart(store, rebuilds)
            listed = store.read_back()  # This comes now, because the next writes would hide a loss.
            self.repeat_deletions(store, listed)

        self.assertGreater(data.lost_blocks(), 0)  # The first cut keeps nothing.
        data.flush_ms = 0
        index.flush_ms = 0
        self.end(store, f"power cuts with a write cache, {kind}", cuts,
                 f"{lossy_cuts} cuts discarded {data.lost_blocks()} blocks of the volume and "
                 f"{index.lost_blocks()} of the index; {cuts // REBUILD_EVERY} rebuilds")

    def test_power_cuts_lose_nothing_on_ext4(self):
        self.cut_power("ext4")

    def test_power_cuts_lose_nothing_on_xfs(self):
        self.cut_power("xfs")

    def test_power_cuts_lose_nothing_of_batches_on_ext4(self):
        self.cut_power("ext4", SMALL_OBJECTS, writers=(8, 16, 32))

    def test_power_cuts_lose_nothing_of_batches_on_xfs(self):
        self.cut_power("xfs", SMALL_OBJECTS, writers=(8, 16, 32))


if __name__ == "__main__":
    unittest.main()
