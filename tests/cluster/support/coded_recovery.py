"""A base class for tests that lose the index of a store whose objects have fragments."""
import os
import pathlib

from coding import MANIFEST, CodedTest, content, convert, files_of, labels_of, wait_labels
from rebuilds import RebuildTest
from waiting import wait_for

SIZE = 5003
CODED, REPLICAS = labels_of("2+1"), ["replica"] * 3


def save(files):
    """Returns what put_back() needs to create the files again."""
    return [(path, path.read_bytes(), {name: os.getxattr(path, name) for name in os.listxattr(path)},
             path.stat().st_mtime_ns) for path in (pathlib.Path(file.path) for file in files)]


def put_back(saved, sealed=True):
    for path, data, attributes, time in saved:
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(data)
        for name, value in attributes.items():
            os.setxattr(path, name, value if sealed or name != MANIFEST else b"draft")
        os.utime(path, ns=(time, time))


def remove(files):
    for file in files:
        os.unlink(file.path)


class Recovery(CodedTest, RebuildTest):
    RESTORES = False

    def begin(self, **options):
        self.cluster = self.coded_store("2+1", "--overwrite", "--erasure-above", "64", **options)
        self.values = {}
        return self.cluster

    def write(self, key, seed=""):
        """Stores replicas, and returns them as save() does."""
        self.values[key] = content(key + seed, SIZE)
        self.expect(self.cluster.put(key, self.values[key]), 201, 204)
        wait_labels(self.cluster, key, REPLICAS)
        return save(files_of(self.cluster, key))

    def encode(self, *keys):
        """Converts objects, and returns the fragments of the first as save() does."""
        for key in keys:
            convert(self.cluster, key, self.code)
        for key in keys:
            wait_labels(self.cluster, key, labels_of(self.code))
        return save(files_of(self.cluster, keys[0]))

    def write_coded(self, *keys):
        for key in keys:
            self.write(key)
        return self.encode(*keys)

    def forget(self, key):
        self.expect(self.cluster.delete(key), 204)
        wait_for("the deletion has left no trace", lambda: not self.cluster.record(key))
        del self.values[key]

    def switch(self, code):
        master = self.cluster.master
        self.cluster.client.close()
        master.stop()
        master.argv[master.argv.index("--erasure") + 1] = self.code = code
        self.cluster.start_master()

    def earlier_index(self):
        """Returns a backup for recover(), or None if this class of tests rebuilds."""
        return self.backup(self.cluster)[0] if self.RESTORES else None

    def rebuild_options(self):
        return ["rebuild", "--db", self.cluster.path("index"), "--subvolumes", str(self.cluster.subvolumes),
                "--volumes", ",".join(self.cluster.names())]

    def recover(self, backup, *without, status=0):
        """Loses the index, and restores the backup or, if that is None, rebuilds. Returns the output."""
        c = self.cluster
        options = ["--without", ",".join(volume.address for volume in without)] if without else []
        self.lose_index(c)
        if backup:
            self.restore(c, backup)
        else:
            finished = c.run_larder(*self.rebuild_options(), *options, exit_status=status)
        c.start_master(ready=not backup and not without)
        if backup:
            finished = c.run_larder("verify", "--repair", *options, exit_status=status)
        return finished.output

    def is_intact(self):
        self.assertTrue(self.verify(self.cluster)["ok"])
        for key, value in self.values.items():
            self.reads(self.cluster, key, value)

    def check(self, status, *options):
        return self.cluster.run_larder("verify", "--settle", "1ms", *options, exit_status=status).stdout
