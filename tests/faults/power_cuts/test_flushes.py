"""A lone PUT commits its disk's journal once, if that journal keeps the data ahead of the file's name.

The volume server writes a temporary file, and renames it. With such a journal, it renames before it syncs.
On any other file system, it must sync first, or a power cut could leave a torn file under the final name.
The disks are simulated (`slow=True`), and count their flushes.
"""
import glob
import os
import re
import unittest

import means  # The import makes the harness available, so it comes first.
from harness import fetch

from command_runner import run_command
from inject import Injection
from power import disks_for
from store import FaultTest


def trace_syncs_and_renames(volume):
    """Returns a context manager that runs strace. The injected delay of one microsecond has no effect."""
    return Injection(volume.process, "fsync,renameat,renameat2", "delay_enter=1")


def calls_around_rename(trace):
    """Returns the syncs and renames, in order, of the thread that renamed the temporary file."""
    thread = re.search(r'(?m)^(\d+) +renameat2?\(\d+, "\.larder/tmp/', trace.text)[1]
    return re.findall(rf"(?m)^{thread} +(fsync|rename)", trace.text)


class FlushTest(FaultTest):
    def store_on(self, disks, volumes=1, **options):
        """Starts a store that has the object /first, and returns it with a client. `options` are for the disk
        of the first volume."""
        major, minor = re.findall(r"\d+", os.uname().release)[:2]
        if (int(major), int(minor)) < (5, 17):
            means.skip("needs Linux 5.17")

        def directory_for(server_name):
            """Only the volumes get simulated disks."""
            if server_name == "index":
                return f"{disks.folder}/index"
            return disks.place(server_name)

        disks.place("volume1", **options)
        store = self.new_store(volumes=volumes, replicas=volumes, place=directory_for)
        client = store.new_client()
        self.addCleanup(client.close)
        self.assertEqual(client.put("/first", 4096), 201)
        return store, client

    def flushes_of_a_put(self, disk, client, key, size):
        before = disk.counts()["flushes"]
        self.assertEqual(client.put(key, size), 201)
        return disk.counts()["flushes"] - before

    def assert_a_put_commits_once(self, kind):
        disks = disks_for(self, kind, slow=True)
        _, client = self.store_on(disks)
        disk = disks.disks["volume1"]

        small_puts = []
        large_puts = []
        for number in range(5):
            small_puts.append(self.flushes_of_a_put(disk, client, f"/small{number}", size=4096))
            large_puts.append(self.flushes_of_a_put(disk, client, f"/large{number}", size=1500000))

        # A commit flushes the disk before and after its last block. The volume server's own files can add
        # flushes to some of the PUTs, so only the minimum counts.
        self.assertEqual(min(small_puts), 2, small_puts)
        self.assertEqual(min(large_puts), 2, large_puts)

    def test_a_put_commits_once_on_ext4(self):
        self.assert_a_put_commits_once("ext4")

    def test_a_put_commits_once_on_xfs(self):
        self.assert_a_put_commits_once("xfs")

    def second_device(self, disks):
        image = disks.folder + "/second"
        run_command("truncate", "-s", "64M", image)
        device = run_command("losetup", "--find", "--show", image).stdout.strip()
        self.addCleanup(run_command, "losetup", "--detach", device)
        return device

    def calls_of_a_put(self, disks, **options):
        means.need_strace()
        store, client = self.store_on(disks, **options)
        with trace_syncs_and_renames(store.volumes[0]) as trace:
            self.assertEqual(client.put("/second", 4096), 201)
        return calls_around_rename(trace)

    def assert_syncs_first(self, disks, **options):
        self.assertEqual(self.calls_of_a_put(disks, **options)[0], "fsync")

    def test_ext4_renames_first(self):
        disks = disks_for(self, "ext4", slow=True)
        self.assertEqual(self.calls_of_a_put(disks), ["rename", "fsync", "fsync"])

    def test_a_repair_syncs_first(self):
        """The record may name the file already, so nothing would remove a torn one."""
        means.need_strace()
        disks = disks_for(self, "ext4", slow=True)
        store, _ = self.store_on(disks, volumes=2)
        # A replica's file is named after its key, "/first", in base64. REBALANCE restores the missing file.
        replica, = glob.glob(disks.place("volume1") + "/**/L2ZpcnN0*", recursive=True)
        os.unlink(replica)
        with trace_syncs_and_renames(store.volumes[0]) as trace:
            self.assertEqual(fetch("REBALANCE", store.url + "/first").status, 204)
        self.assertEqual(calls_around_rename(trace)[0], "fsync")

    def test_ext4_syncs_first_without_an_ordinary_journal(self):
        cases = {
            "no journal": dict(mkfs_options=["-O", "^has_journal"]),
            "fast commits": dict(mkfs_options=["-O", "fast_commit"]),
            "no barriers": dict(mount_options=["nobarrier"]),
            "asynchronous commits": dict(mount_options=["data=writeback", "journal_async_commit"]),
        }
        for name, options in cases.items():
            with self.subTest(name):
                disks = disks_for(self, "ext4", slow=True)
                self.assert_syncs_first(disks, **options)

    def test_ext4_syncs_first_with_an_external_journal(self):
        disks = disks_for(self, "ext4", slow=True)
        device = self.second_device(disks)
        run_command("mkfs.ext4", "-q", "-F", "-b", "4096", "-O", "journal_dev", device)
        self.assert_syncs_first(disks, mkfs_options=["-J", "device=" + device])

    def test_xfs_syncs_first_with_an_external_log(self):
        disks = disks_for(self, "xfs", slow=True)
        log = "logdev=" + self.second_device(disks)
        self.assert_syncs_first(disks, mkfs_options=["-l", log], mount_options=[log])


if __name__ == "__main__":
    unittest.main()
