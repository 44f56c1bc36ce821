"""A base class for tests of `larder recover`."""
import os
import pathlib
import shutil

from coded_recovery import Recovery

RSYNC_STEPS = "tools/manual/internals/larder-by-hand.7.md", "Copy files from an old disk with rsync"


def snapshot(*directories):
    """Returns what any change to the directories would alter."""
    return {path: path.lstat().st_ctime_ns for top in directories for path in pathlib.Path(top).rglob("*")}


class OldDiskTest(Recovery):
    def one_replica(self, *master_options, subvolumes=1):
        self.c = self.store("--grace", "0s", "--overwrite", *master_options, volumes=1, subvolumes=subvolumes)
        self.values = {}
        return self.c

    def upload(self, *keys, size=3000):
        for key in keys:
            self.values[key] = os.urandom(size)
            self.soon(lambda key=key: self.c.put(key, self.values[key]), 201, 204)

    def give_up(self, *volumes):
        """Replaces volumes with others of new names, and returns a directory with the old disks."""
        c = self.c
        for volume in volumes:
            self.run_tool(c, 0, "add-volume", c.new_volume().address)
            volume.stop()
        for volume in volumes:
            self.run_tool(c, 0, "remove-volume", "--lost", "--yes", volume.address)
            c.volumes.remove(volume)
            os.renames(volume.dir, c.path("mount/larder/" + volume.name))
        return c.path("mount")

    def copy_of(self, volume, name="old"):
        return shutil.copytree(volume.dir, self.c.path(name), ignore=shutil.ignore_patterns("tmp", "*.new"))

    def wipe(self, volume):
        for path in self.c.files(volume):
            os.unlink(os.path.join(volume.dir, path))

    def recovers(self, status, *arguments):
        done = self.run_tool(self.c, status, "recover", *arguments)
        said = (done.stderr + done.stdout).decode()
        self.assertEqual("You may erase" in said, status == 0 and "--dry-run" not in arguments, said)
        return said

    def survives_a_rebuild(self, *deleted):
        self.is_intact()
        self.rebuild(self.c)
        self.is_intact()
        for key in deleted:
            self.expect(self.c.get(key), 404)
