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
    saved = []
    for file in files:
        path = pathlib.Path(file.path)
        attributes = {name: os.getxattr(path, name) for name in os.listxattr(path)}
        saved.append((path, path.read_bytes(), attributes, path.stat().st_mtime_ns))
    return saved


def put_back(saved, sealed=True):
    """Recreates the files from save(). Unless `sealed` is true, the fragments have no valid manifest."""
    for path, data, attributes, modified_ns in saved:
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(data)
        for name, value in attributes.items():
            os.setxattr(path, name, value if sealed or name != MANIFEST else b"draft")
        os.utime(path, ns=(modified_ns, modified_ns))


def remove(files):
    for file in files:
        os.unlink(file.path)


class Recovery(CodedTest, RebuildTest):
    """`values` has the expected objects. If RESTORES is true, the tests restore instead of rebuilding."""

    RESTORES = False

    def start_store(self, **options):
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

    def delete_and_wait(self, key):
        """Deletes a key, and waits until the index has no record of it."""
        self.expect(self.cluster.delete(key), 204)
        wait_for("the deletion has left no trace", lambda: not self.cluster.record(key))
        del self.values[key]

    def switch(self, code):
        """Restarts the master with another erasure code."""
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

    def recover(self, backup, *without, status=0, allow_loss=False):
        """Loses the index, and restores the backup or, if that is None, rebuilds. Returns the output."""
        cluster = self.cluster
        options = ["--without", ",".join(volume.address for volume in without)] if without else []
        self.lose_index(cluster)
        if backup:
            self.restore(cluster, backup)
        else:
            consent = ["--allow-loss"] if allow_loss else []
            finished = cluster.run_larder(*self.rebuild_options(), *options, *consent, exit_status=status)
        cluster.start_master(ready=not backup and not without)
        if backup:
            finished = cluster.run_larder("verify", "--repair", *options, exit_status=status)
        return finished.output

    def is_intact(self):
        """Checks that `larder verify` finds nothing wrong, and that all objects can be read."""
        self.assertTrue(self.verify(self.cluster)["ok"])
        for key, value in self.values.items():
            self.assert_reads(self.cluster, key, value)

    def run_verify(self, status, *options):
        """Runs `larder verify`, and returns its standard output."""
        return self.cluster.run_larder("verify", "--settle", "1ms", *options, exit_status=status).stdout
