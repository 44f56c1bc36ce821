"""Stores with erasure coding whose small disks can be filled to a chosen level."""
import os
import shutil

import means  # noqa: F401 (it says where the harness is)
from converting import ConversionTest
from power import disks_for
from waiting import wait_for

MIB = 1 << 20


def free_space(volume):
    return shutil.disk_usage(volume.dir).free


def fill_to(volume, free):
    """Extends a file beside the volume's directory until the disk has at most `free` bytes left."""
    excess = free_space(volume) - free
    if excess > 0:
        with open(volume.dir + "/../filler", "ab") as file:
            os.posix_fallocate(file.fileno(), file.tell(), excess)


class CodedSpaceTest(ConversionTest):
    def small_store(self, reserve, *master_options, **options):
        """Starts a 2+1 store whose background conversion is paused, with a file system for each volume."""
        disks = disks_for(self, "ext4")

        def place(name):
            return disks.place(name, "128M")
        return self.relayed_store("--grace", "0", *master_options, place=place,
                                  volume_options=["--reserve", str(reserve)], **options)

    def leave_free(self, cluster, free, *volumes):
        """Fills the volumes' disks with another file, and waits until the master knows."""
        def fill_and_check():
            """A volume server frees a block whenever it has replaced one of its own files."""
            for volume in volumes:
                fill_to(volume, free)
            reported = {entry["name"]: entry["free"] for entry in cluster.admin("/admin/volumes")["volumes"]}
            return all(reported[volume.address] <= free for volume in volumes)
        os.sync()
        wait_for("the free space has been measured", fill_and_check, every=0.1)
