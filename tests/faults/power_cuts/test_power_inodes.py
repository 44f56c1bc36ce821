"""Power fails while a disk is short of inodes, so that directories are removed and created all the time."""
import os
import random
import unittest
from pathlib import Path

import means
from command_runner import run_command
from power import disks_for
from store import FaultTest


class PowerInodesTest(FaultTest):
    def test_nothing_is_lost_while_empty_directories_are_removed(self):
        rng = random.Random(self.seed)
        rounds = means.rounds(short=3, full=30)
        disks = disks_for(self, "ext4")
        disk = os.path.dirname(disks.place("volume1"))

        # Empty files use up all but a third of the inodes.
        inodes = os.statvfs(disk)
        for number in range(inodes.f_favail - inodes.f_files // 3):
            Path(disk, str(number)).touch()
        run_command("sync", "--file-system", disk)

        store = self.new_store(place=disks.place, volumes=1, replicas=1)
        with store.workload(self.seed, sizes=(200, 20000), weights=(10, 1)) as load:
            for _ in range(rounds):
                load.more(rng.randrange(40, 120))  # This waits for so many acknowledged changes.
                disks.power_off(store.servers(), rng)
                store.start_again()

        # The log confirms that the shortage made the volume server remove directories.
        self.assertIn("remove empty directories", store.volumes[0].log_text())
        # This checks the clients' history, runs `larder verify --deep`, and reads every file on the disk.
        self.end(store, "power loss while empty directories are removed", rounds)


if __name__ == "__main__":
    unittest.main()
