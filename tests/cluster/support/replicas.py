"""Compares what larder claims about replicas with the files on the disks, read without larder."""
import collections
import os
import pathlib
import re

from command_runner import ANY
from harness import fetch
from layout import key_of_path
from waiting import wait_for


def fill(cluster, count=60):
    """Stores objects, and returns them by key."""
    objects = {"/object/%d" % n: os.urandom(200) for n in range(count)}
    for key, data in objects.items():
        answer = cluster.put(key, data)
        assert answer.status == 201, answer
    cluster.wait_idle()

    def has_seen_subvolumes():
        return all(volume["kind"] == "plain" or len(volume["subvolumes"]) > cluster.subvolumes
                   for volume in cluster.admin("/admin/volumes")["volumes"])

    if cluster.subvolumes != 1:
        wait_for("the master has seen every subvolume", has_seen_subvolumes)
    return objects


def stamps(volume):
    """Returns the stamp that each disk of a volume has now, or None while one has none."""
    disks = [""] + os.listdir(volume.dir + "/.larder/subvolumes")
    paths = [pathlib.Path(volume.dir, disk, ".larder", "stamp") for disk in disks]
    return [int(path.read_text()) for path in paths] if all(map(os.path.exists, paths)) else None


def wait_recorded(cluster, masters):
    """Waits until the indexes of these masters have the identity and stamp of every disk."""
    def recorded():
        found = [stamps(volume) for volume in cluster.volumes]
        indexes = [fetch("GET", master.url + "/admin/checkpoint?own&disks").body for master in masters]
        return all(found) and all(b'"stamp":%d' % stamp in index
                                  for index in indexes for disks in found for stamp in disks)
    wait_for("the index has recorded all disks", recorded, every=0.1)


def on_disks(objects, volumes):
    """Returns how many of the volumes have an intact file of each object."""
    found = collections.Counter()
    for volume in volumes:
        keys = set()
        for folder, folders, names in os.walk(volume.dir, followlinks=True):
            folders[:] = [name for name in folders if name != ".larder"]
            for name in names:
                path = os.path.join(folder, name)
                key = key_of_path(re.sub(r"^sv\w+/", "", os.path.relpath(path, volume.dir)))[0].decode()
                with open(path, "rb") as f:
                    if objects.get(key) == f.read():
                        keys.add(key)
        found.update(keys)
    return found


def under_replicated(cluster, objects, volumes=None):
    """Returns the keys that have too few intact files."""
    found = on_disks(objects, cluster.volumes if volumes is None else volumes)
    return [key for key in objects if found[key] < cluster.replicas]


def assert_healthy(cluster, objects, volumes=None):
    """Checks that `larder status` reports a healthy store, and that the disks agree."""
    cluster.run_larder("status")
    missing = under_replicated(cluster, objects, volumes)
    assert not missing, "status exits with 0, but %d keys lack replicas" % len(missing)

    def counted():
        census = cluster.run_larder("status", "--json", exit_status=ANY).json()["status"]["census"]
        return census["whole"] and sum(census["copies"][cluster.replicas:]) == len(objects)
    wait_for("status counts every key with all its replicas", counted, every=0.2)


def metric(server, name):
    """Returns the value of one of a server's metrics."""
    text = fetch("GET", server.url + "/admin/metrics").body.decode()
    return int(re.search(r"^%s (\d+)$" % name, text, re.M)[1])
