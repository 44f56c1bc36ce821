"""Writes objects with several versions, and checks that all of them are still there."""
import base64
import collections
import os
import pathlib
import re

from contents import compressible
from s3 import S3Test, text, texts
from waiting import wait_for


def versioning(s3, bucket, status="Enabled"):
    body = "<VersioningConfiguration><Status>%s</Status></VersioningConfiguration>" % status
    return s3.put(bucket, body.encode(), versioning="")


def files_by_version(cluster, key, volumes=None):
    """Returns the paths of a key's files by version ID."""
    name = re.escape(base64.b64encode(key.encode()).decode().replace("/", "_"))
    found = collections.defaultdict(list)
    for volume in cluster.volumes if volumes is None else volumes:
        for path in cluster.files(volume):
            if match := re.fullmatch(name + r"(?:\.(\d+[vd])|\.\d+n?)?", os.path.basename(path)):
                found[match[1] or "null"].append(os.path.join(volume.dir, path))
    return found


class HistoryTest(S3Test):
    """`self.histories` maps each key to its versions, oldest first. A delete marker's data is None."""

    def use_new_bucket(self, master, **options):
        super().use_new_bucket(master, **options)
        self.histories = collections.defaultdict(dict)

    def set_versioning(self, status="Enabled"):
        self.patiently(lambda: versioning(self.s3, self.bucket, status), 200)

    def write(self, key, data):
        """Adds a version, or a delete marker if `data` is None, and returns its ID."""
        response = self.expect(self.s3.delete(key) if data is None else self.s3.put(key, data), 200, 204)
        return self.note(key, response, data)

    def note(self, key, response, data):
        """Records the version that a response has created, and returns its ID."""
        version = response.headers.get("x-amz-version-id", "null")
        self.histories[key].pop(version, None)
        self.histories[key][version] = data
        return version

    def fill(self, count=4):
        """Enables versioning, and gives each key a null version, a marker and two other versions."""
        keys = ["%s/k%02d" % (self.bucket, n) for n in range(count)]
        for key in keys:
            self.write(key, b"null of " + key.encode())
        self.set_versioning()
        for n, key in enumerate(keys):
            for data in (compressible(key, 100 if n else 1200000), None, os.urandom(100)):
                self.write(key, data)
            if n % 2:
                self.write(key, None)
        return keys

    def listed(self):
        """Returns the keys and IDs of all versions and delete markers in the bucket."""
        found, query = [], {}
        while True:
            page = self.patiently(lambda query=query: self.s3.get(self.bucket, versions="", **query), 200)
            for kind in "Version", "DeleteMarker":
                found += zip(texts(page, kind + "/Key"), texts(page, kind + "/VersionId"), strict=True)
            if text(page, "IsTruncated") != "true":
                return sorted((self.bucket + "/" + name, version) for name, version in found)
            query = {"key-marker": text(page, "NextKeyMarker"),
                     "version-id-marker": text(page, "NextVersionIdMarker")}

    def assert_histories(self):
        expected = sorted((key, version) for key, history in self.histories.items() for version in history)
        self.assertEqual(self.listed(), expected)

        for key, history in self.histories.items():
            for version, data in history.items():
                response = self.expect(self.s3.get(key, versionId=version), 405 if data is None else 200)
                self.assertTrue(data is None or response.body == data, (key, version))
            latest = list(history.values())[-1]
            response = self.expect(self.s3.get(key), 404 if latest is None else 200)
            self.assertTrue(latest is None or response.body == latest, key)

    def wait_replicas(self, cluster, volumes=None):
        """Waits until these volumes have --replicas intact files of each version, and no others."""
        def contents_by_version(key):
            return {version: [pathlib.Path(path).read_bytes() for path in paths]
                    for version, paths in files_by_version(cluster, key, volumes).items()}

        def replicas_of(history):
            return {version: [data or b""] * cluster.replicas for version, data in history.items()}

        def are_complete():
            return all(contents_by_version(key) == replicas_of(history)
                       for key, history in self.histories.items())

        wait_for("every version has its replicas", are_complete, ignoring=FileNotFoundError, every=0.1)
