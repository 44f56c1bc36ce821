"""Finds the files of objects on the volumes, and corrupts them or strips their attributes."""
import glob
import os
import random
import shutil

from harness import file_path, start_together
from s3 import MIB

SMALL = random.Random(1).randbytes(20000)
LARGE = random.Random(2).randbytes(3 * MIB)


def flip_in_file(path, at):
    """Flips a bit as a failing disk would. The file's times are restored as far as possible."""
    before = os.stat(path)
    with open(path, "r+b", buffering=0) as file:
        byte = os.pread(file.fileno(), 1, at)[0]
        os.pwrite(file.fileno(), bytes([byte ^ 1 << at % 8]), at)
    os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))


def replace_with_garbage(path, hidden):
    """Moves a file to `hidden`, and leaves nonsense of the same size in its place."""
    shutil.move(path, hidden)
    with open(path, "wb") as file:
        file.write(b"?" * os.path.getsize(hidden))
    return hidden


def forget_checksums(cluster):
    """Leaves the volumes as an earlier release would have written them."""
    for volume in cluster.volumes:
        for folder in glob.glob(volume.dir + "/*/.larder/checksums"):
            shutil.rmtree(folder)


def files(cluster, key):
    """Returns the paths of a key's replicas."""
    return [cluster.volume_of(place).dir + place[len(cluster.volume_of(place).address):] + file_path(key)
            for place in cluster.places_with(key)]


def remove_attributes(*paths):
    """Leaves the files as `cp -r` would."""
    for path in paths:
        before = os.stat(path)
        for name in os.listxattr(path):
            os.removexattr(path, name)
        while os.stat(path).st_ctime_ns == before.st_ctime_ns:  # The clock of files is coarse.
            os.chmod(path, before.st_mode)


def attributes(path):
    """Returns a file's extended attributes, by the last part of their names."""
    return {name.rpartition(".")[2]: os.getxattr(path, name).decode() for name in os.listxattr(path)}


def url_of(cluster, path):
    """Returns the URL at which a volume server serves the file."""
    volume = next(volume for volume in cluster.volumes if path.startswith(volume.dir + "/"))
    return volume.url + path[len(volume.dir):]


def start(cluster):
    """Starts a cluster whose volume servers know their master, and scrub only on demand."""
    for volume in cluster.volumes:
        volume.argv += ["--master", cluster.url, "--base", volume.url]
    start_together(cluster.volumes)
    cluster.start_master()
    return cluster
