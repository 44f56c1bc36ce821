"""A base class for tests of `larder recover`."""
import base64
import os
import pathlib
import re
import shutil

from coded_recovery import Recovery
from waiting import wait_for

RSYNC_STEPS = "tools/manual/internals/larder-by-hand.7.md", "Copy files from an old disk with rsync"


def snapshot(*directories):
    """Returns what any change to the directories would alter."""
    return {path: path.lstat().st_ctime_ns for top in directories for path in pathlib.Path(top).rglob("*")}


class OldDiskTest(Recovery):
    def one_replica(self, *master_options, subvolumes=1):
        """Starts a store with a single volume."""
        self.cluster = self.start_s3_store("--grace", "0s", "--overwrite", *master_options, volumes=1,
                                           subvolumes=subvolumes)
        self.values = {}
        return self.cluster

    def put_random_objects(self, *keys, size=3000):
        for key in keys:
            self.values[key] = os.urandom(size)
            self.soon(lambda key=key: self.cluster.put(key, self.values[key]), 201, 204)

    def give_up(self, *volumes):
        """Replaces volumes with others of new names, and returns a directory with the old disks."""
        cluster = self.cluster
        for volume in volumes:
            cluster.run_larder("add-volume", cluster.new_volume().address)
            volume.stop()
        for volume in volumes:
            cluster.run_larder("remove-volume", "--lost", "--allow-loss", volume.address)
            cluster.volumes.remove(volume)
            os.renames(volume.dir, cluster.path("mount/larder/" + volume.name))
        return cluster.path("mount")

    def copy_of(self, volume, name="old"):
        return shutil.copytree(volume.dir, self.cluster.path(name),
                               ignore=shutil.ignore_patterns("tmp", "*.new"))

    def wipe(self, volume):
        for path in self.cluster.files(volume):
            os.unlink(os.path.join(volume.dir, path))

    def run_recover(self, status, *arguments):
        """Runs `larder recover`, checks that its verdict matches `status`, and returns its output."""
        finished = self.cluster.run_larder("recover", *arguments, exit_status=status)
        said = finished.stderr + finished.stdout
        self.assertEqual("You may erase" in said, status == 0 and "--dry-run" not in arguments, said)
        return said

    def erase(self, said):
        """Erases exactly what a verdict has named."""
        for directory in re.search(r"You may erase (.*)\. The store", said)[1].split(", "):
            self.assertTrue(directory.startswith(self.cluster.dir + "/"), said)
            shutil.rmtree(directory)

    def keys_in(self, disk):
        """Returns the key and the path of each file."""
        def key_of(path):
            name = "/".join(path.relative_to(disk).parts[2:]).split(".")[0]
            return base64.b64decode(name.replace("-/", "").replace("_", "/")).decode()
        return [(key_of(path), path) for path in pathlib.Path(disk).glob("??/??/**/*") if path.is_file()]

    def wait_for_owners(self):
        """Waits until each disk has saved an owner after its last file, which dates its departure."""
        def is_saved(disk):
            saved = max((owner.stat().st_mtime for owner in disk.glob(".larder/owner*")
                         if owner.suffix != ".new"), default=0)
            return all(path.stat().st_ctime + 0.02 < saved for _, path in self.keys_in(disk))

        def are_saved():
            # An owner is saved only if the index has changed.
            self.cluster.put("/tick", "x")
            self.cluster.delete("/tick")
            return all(is_saved(state.parent) for volume in self.cluster.volumes
                       for state in pathlib.Path(volume.dir).rglob(".larder"))

        wait_for("the disks have saved their owners", are_saved, ignoring=FileNotFoundError)

    def survives_a_rebuild(self, *deleted):
        """Checks that the objects are intact before and after a rebuild, and that no deleted key returns."""
        self.is_intact()
        self.rebuild(self.cluster)
        self.is_intact()
        for key in deleted:
            self.expect(self.cluster.get(key), 404)
