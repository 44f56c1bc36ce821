"""A disk that fails every read is down without a client's request, and no verdict counts on it.

The machines are store1, store2 and store3, and `self.disk` is the simulated disk of store2. A verdict is what
the status or `larder ok-to-stop` says about the failures that the store would survive.
"""
import fcntl
import os
import shutil
import struct
import tempfile
import time
import unittest

import means  # noqa: F401  The import makes the harness available, so it comes first.
from failover import FailoverTest, status
from supervised import objects
from timing import has_speed_limit, speed_limit

import slow_disk
from command_runner import run_command

FIBMAP = 1  # This ioctl tells where on the disk a file's block is.
BLOCK = 4096
SECTOR = 512


@unittest.skipIf(slow_disk.missing("ext4"), slow_disk.missing("ext4"))
class UnreadableDisks(FailoverTest):
    def start_store(self, *options):
        """Three machines with equal disks keep two replicas. The second disk will fail."""
        folder = tempfile.mkdtemp(prefix="larder-unreadable.")
        self.addCleanup(shutil.rmtree, folder)
        disks = []
        for name in "abc":
            disks.append(slow_disk.SlowDisk(folder, name, "ext4", megabytes=256))
            self.addCleanup(disks[-1].close)
        self.disk = disks[1]

        self.first, self.second, self.third = self.new_hosts(3)
        self.first.start(disks[0].path + "/larder", "--listen", "0.0.0.0", "--replicas", "2",
                         "--no-failover", *options)
        for machine, disk in (self.second, disks[1]), (self.third, disks[2]):
            self.copy_token(self.first, machine)
            machine.start("--token", "token", disk.path + "/larder", *options)
        self.stored = self.fill(self.first, objects(40))
        # Some objects must have their two replicas on the second and third machine.
        self.assertNotEqual(self.first.holds(disks[0].path + "/larder", self.stored), set(self.stored))
        self.first.until("a machine may fail", lambda: self.spare_machines() == 1)

    def spare_machines(self):
        """Returns the number of machines that may fail."""
        return status(self.first)["survives"]["zones"]

    def second_volume(self):
        return next(volume for volume in self.first.volumes() if volume["host"] == "store2")

    def disk_states(self):
        return {disk["state"] for disk in self.second_volume()["subvolumes"].values()}

    def start_sleeping_store(self):
        """The wake hours begin about six hours from now, so larder leaves the idle disks alone."""
        hour = time.localtime().tm_hour
        self.start_store(f"--wake-hours={(hour + 6) % 24}-{(hour + 10) % 24}")

        def is_resting():
            before = self.disk.counts()["reads"]
            time.sleep(3)
            return self.disk.counts()["reads"] == before
        self.first.until("the disk rests", is_resting)

    def assert_third_must_stay(self):
        self.assertRegex(self.first.run_larder("ok-to-stop", "store3", exit_status=1).stdout,
                         r"Do not stop or replace store3: \d+ objects? cannot be read without it")

    def test_a_disk_stays_up_with_a_bad_sector_until_every_read_fails(self):
        self.start_store()
        run_command("sync", "--file-system", self.disk.path)

        # Only the first sector of the disk's identity file fails. That counts as an error, but the disk stays
        # up.
        with open(self.disk.path + "/larder/volume/.larder/id") as identity:
            block, = struct.unpack("i", fcntl.ioctl(identity, FIBMAP, struct.pack("i", 0)))
            self.disk.fail_reads(block * BLOCK, block * BLOCK + SECTOR)
            os.posix_fadvise(identity.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        self.first.until("the error is counted", lambda: self.second_volume()["subvolumes"][""]["errors"])
        self.assertIn("store3 may be stopped or replaced",
                      self.first.run_larder("ok-to-stop", "store3").stdout)
        self.assertEqual(self.disk_states(), {"up"})

        self.disk.fail_reads()
        self.first.until("the disk is down", lambda: self.disk_states() == {"down"})

    @has_speed_limit
    def test_an_idle_disk_dies(self):
        self.start_store()

        # No client sends a request, so only larder's own checks can find the failure.
        began = time.monotonic()
        self.disk.fail_reads()
        self.first.until("the disk is down", lambda: self.disk_states() == {"down"})
        self.first.until("no machine may fail", lambda: self.spare_machines() == 0)
        speed_limit("seconds until a dead disk is down", time.monotonic() - began, 30)
        self.assert_third_must_stay()

        self.assertIn("store2 may be stopped or replaced",
                      self.first.run_larder("ok-to-stop", "store2").stdout)
        self.assert_readable(self.first, self.stored)

        self.disk.fail_reads(start=0, end=0)  # The range is empty, so all reads succeed again.
        # A disk that has had an I/O error returns as read-only.
        self.first.until("the disk is back", lambda: self.disk_states() == {"read-only"})

    def test_a_sleeping_disk_is_read_before_a_machine_is_given_up(self):
        self.start_sleeping_store()
        self.assertIn("assumes that the sleeping disks still work", self.first.run_larder("status").stdout)
        self.disk.fail_reads()
        self.third.stop()

        # Only a read of the sleeping disk can show that some objects now depend on the third machine.
        self.assertRegex(self.first.run_larder("remove-volume", "--lost", "store3", exit_status=1).stderr,
                         r"\d+ objects? will be lost")

    def test_a_sleeping_disk_that_hangs_does_not_count_as_a_replica(self):
        self.start_sleeping_store()
        self.disk.spin_up(50)  # The next access takes 50 seconds, but larder waits only 20 for a spin-up.
        self.assert_third_must_stay()
        self.first.until("the disk is back", lambda: self.disk_states() == {"up"})
