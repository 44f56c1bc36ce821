"""A lone PUT commits its disk's journal once, if that journal keeps the data ahead of the file's name.

The volume server writes a temporary file, and renames it. With such a journal, it renames before it syncs.
On any other file system, it must sync first, or a power cut could leave a torn file under the final name.
Injection() serves only to trace those calls here, because its delay is one microsecond.
"""
import glob
import os
import re
import unittest

import means  # The import makes the harness available, so it comes first.
from harness import fetch
from means import run

from inject import Injection
from power import disks_for
from store import FaultTest


def calls_around_rename(trace):
    """Returns the syncs and renames, in order, of the thread that renamed the temporary file."""
    thread = re.search(r'(?m)^(\d+) +renameat2?\(\d+, "\.larder/tmp/', trace.text)[1]
    return re.findall(rf"(?m)^{thread} +(fsync|rename)", trace.text)


class FlushTest(FaultTest):
    def store_on(self, disks, volumes=1, **options):
        """Starts a store that has the object /first, and returns it with a client. `options` are for the disk
        of the first volume."""
        if tuple(map(int, re.findall(r"\d+", os.uname().release)[:2])) < (5, 17):
            means.skip("needs Linux 5.17")
        disks.place("volume1", **options)
        store = self.new_store(volumes=volumes, replicas=volumes,
                               place=lambda name: f"{disks.folder}/index" if name == "index" else
                               disks.place(name))
        client = store.new_client()
        self.addCleanup(client.close)
        self.assertEqual(client.put("/first", 4096), 201)
        return store, client

    def test_one_commit(self):
        """A commit flushes this disk before and after its last block. The volume server's own files can
        add flushes to some of the PUTs."""
        for kind in "ext4", "xfs":
            with self.subTest(kind):
                disks = disks_for(self, kind, slow=True)
                _, client = self.store_on(disks)
                counts = []
                for size in [4096, 1500000] * 5:
                    before = disks.disks["volume1"].counts()["flushes"]
                    self.assertEqual(client.put(f"/{len(counts)}", size), 201)
                    counts.append(disks.disks["volume1"].counts()["flushes"] - before)
                self.assertEqual((min(counts[::2]), min(counts[1::2])), (2, 2), counts)

    def second_device(self, disks):
        image = disks.folder + "/second"
        run("truncate", "-s", "64M", image)
        device = run("losetup", "--find", "--show", image).strip()
        self.addCleanup(run, "losetup", "--detach", device)
        return device

    def calls_of_a_put(self, disks, **options):
        means.need_strace()
        store, client = self.store_on(disks, **options)
        with Injection(store.volumes[0].process, "fsync,renameat,renameat2", "delay_enter=1") as trace:
            self.assertEqual(client.put("/second", 4096), 201)
        return calls_around_rename(trace)

    def assert_syncs_first(self, disks, **options):
        self.assertEqual(self.calls_of_a_put(disks, **options)[0], "fsync")

    def test_ext4_renames_first(self):
        self.assertEqual(self.calls_of_a_put(disks_for(self, "ext4", slow=True)),
                         ["rename", "fsync", "fsync"])

    def test_a_repair_syncs_first(self):
        """The record may name the file already, so nothing would remove a torn one."""
        means.need_strace()
        disks = disks_for(self, "ext4", slow=True)
        store, _ = self.store_on(disks, volumes=2)
        # A replica's file is named after its key, "/first", in base64. REBALANCE restores the missing file.
        replica, = glob.glob(disks.place("volume1") + "/**/L2ZpcnN0*", recursive=True)
        os.unlink(replica)
        with Injection(store.volumes[0].process, "fsync,renameat,renameat2", "delay_enter=1") as trace:
            self.assertEqual(fetch("REBALANCE", store.url + "/first").status, 204)
        self.assertEqual(calls_around_rename(trace)[0], "fsync")

    def test_other_kinds_of_ext4(self):
        for options in (dict(mkfs_options=["-O", "^has_journal"]), dict(mkfs_options=["-O", "fast_commit"]),
                        dict(mount_options=["nobarrier"]),
                        dict(mount_options=["data=writeback", "journal_async_commit"])):
            with self.subTest(options):
                self.assert_syncs_first(disks_for(self, "ext4", slow=True), **options)

    def test_external_journal_of_ext4(self):
        disks = disks_for(self, "ext4", slow=True)
        device = self.second_device(disks)
        run("mkfs.ext4", "-q", "-F", "-b", "4096", "-O", "journal_dev", device)
        self.assert_syncs_first(disks, mkfs_options=["-J", "device=" + device])

    def test_external_log_of_xfs(self):
        disks = disks_for(self, "xfs", slow=True)
        log = "logdev=" + self.second_device(disks)
        self.assert_syncs_first(disks, mkfs_options=["-l", log], mount_options=[log])


if __name__ == "__main__":
    unittest.main()
