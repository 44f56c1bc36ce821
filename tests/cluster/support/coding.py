"""Stores with erasure coding, and the fragments on their disks."""
import collections
import os
import random
import re
import unittest

from layout import key_of_path, md5, to_bytes
from s3 import S3Test
from waiting import wait_for

LARGE = (1 << 20) + 4095  # Objects above 1 MiB are converted. No K divides this size.
MANIFEST = "user.larder.manifest"
PAUSED = ("--erasure-pause", "1d")  # Only REBALANCE converts.
IMMEDIATE = ("--erasure-pause", "0", "--erasure-above", "64")

File = collections.namedtuple("File", "label volume path")


def needs_replicas(why):
    """Marks a test that cannot apply with TEST_CODED=1."""
    return unittest.skipIf(os.environ.get("TEST_CODED"), "runs in stores without a code, because it " + why)


def content(seed, size=LARGE):
    return random.Random(seed).randbytes(size)


def labels_of(code):
    """Returns the labels of a code such as "2+1", in the order of their numbers."""
    return ["%dof%s" % (n + 1, code) for n in range(sum(map(int, code.split("+"))))]


def parse_path(path):
    """Returns the key and the label of a file in a volume's directory."""
    stem, label = re.fullmatch(r"(?:sv../)?(.*?)(?:\.(\d+of\d\+\d))?", path.replace("-/", "")).groups()
    name = stem[6:].partition(".")[0].replace("/", "_")
    return key_of_path(stem[:6] + name)[0], label or "replica"


def files_of(cluster, key):
    """Returns the files of all versions of a key: the fragments by their numbers, and then the replicas."""
    found = []
    for volume in cluster.volumes:
        for path in cluster.files(volume):
            owner, label = parse_path(path)
            if owner == to_bytes(key):
                found.append(File(label, volume, os.path.join(volume.dir, path)))
    return sorted(found, key=lambda file: (file.label.zfill(7), file.path))


def labels_on_disks(cluster, key):
    return [file.label for file in files_of(cluster, key)]


def labels_in_record(cluster, key):
    record = cluster.record(key)
    labels = record.get("labels", ["replica"] * len(record["volumes"]))
    return sorted(labels, key=lambda label: label.zfill(7))


def wait_labels(cluster, key, labels):
    """Waits until both the record and the disks have exactly these files."""
    wait_for(f"{key} has the files {labels}",
             lambda: labels_in_record(cluster, key) == labels == labels_on_disks(cluster, key), every=0.1)


def convert(cluster, key, code):
    """Converts an object with REBALANCE. Its replicas may still be on the disks afterwards."""
    def is_coded():
        cluster.request("REBALANCE", key)
        return labels_in_record(cluster, key) == labels_of(code)
    wait_for("%s is converted" % key, is_coded, every=0.2)


class CodedTest(S3Test):
    def coded_store(self, code="2+1", *master_options, **options):
        """Starts a store with S3 and, by default, K+M volumes. The background job is paused."""
        self.code = code
        options = {"volumes": len(labels_of(code)), "subvolumes": 1, **options}
        return self.start_s3_store("--erasure", code, "--grace", "0", *PAUSED, *master_options, **options)

    def put_coded(self, cluster, key, size=LARGE, **headers):
        """Stores a new key, and returns its bytes once only its fragments are left."""
        value = content(key, size)
        self.expect(cluster.put(key, value, **headers), 201)
        convert(cluster, key, self.code)
        wait_labels(cluster, key, labels_of(self.code))
        return value

    def assert_reads(self, cluster, key, value):
        """Checks that a GET of the key returns `value`."""
        body = self.expect(cluster.get(key), 200).body
        self.assertEqual((len(body), md5(body)), (len(value), md5(value)), key)
