"""Base classes for tests of objects whose MD5 is computed after their upload."""
import os
import threading

from contents import compressible
from harness import fetch, md5
from s3 import MIB, S3Test, etag, files_of, joined_etag, text
from waiting import wait_for

PARTS = [compressible(1, 5 * MIB), compressible(2, 3 * MIB) + b"the end"]
WHOLE = b"".join(PARTS)
MD5 = etag(WHOLE).strip('"')


class LateTest(S3Test):
    def postpone_md5s(self, cluster, key=None):
        """Begins a large upload, and returns its connection. While that is open, the janitor of the key's
        shard leaves MD5s pending for ten minutes, unless the store has an erasure code."""
        key = key or self.bucket + "/unfinished"
        upload = self.put_all_but_last_byte(key, bytes(MIB))
        wait_for("the upload has begun", lambda: self.work(cluster, key))
        return upload

    def keep_busy(self, server):
        """Sends requests until the returned event is set. The janitor then leaves MD5s pending for up to
        15 seconds, unless the test is paused. Use this only if postpone_md5s() cannot work, for example
        while a master starts."""
        stop = threading.Event()

        def send():
            while not stop.wait(0.05):
                try:
                    fetch("GET", server.url + "/nothing")
                except (OSError, AssertionError):
                    pass  # The test has stopped the master.
        thread = threading.Thread(target=send)
        thread.start()
        self.addCleanup(thread.join)
        self.addCleanup(stop.set)
        return stop

    def work(self, cluster, key):
        """Returns the key's record if it has work. Unlike ?record, this does not ask for the MD5."""
        return next((record for record in cluster.work_left() if record["key"] == key), {})

    def put_with_pending_md5(self, cluster, name="k", parts=PARTS):
        """Stores a multipart object, checks that its MD5 is pending, and returns its key."""
        key = "%s/%s" % (self.bucket, name)
        self.assertEqual(text(self.put_in_parts(key, parts), "ETag"), joined_etag(parts))
        self.assert_pending(cluster, key)
        return key

    def assert_pending(self, cluster, key):
        record = self.work(cluster, key)
        self.assertEqual((record.get("md5"), "md5_pending" in record), ("", True), record)

    def assert_finished(self, cluster, key, replicas=2):
        """Checks that the janitor finishes the work, and that every replica then has the MD5."""
        wait_for("the key has no work", lambda: not self.work(cluster, key))
        record = cluster.record(key)
        self.assertEqual((record["md5"], len(record["volumes"])), (MD5, replicas))
        location = cluster.request("GET", key, follow=False).headers["location"]
        for place in record["volumes"]:
            answer = self.ok(fetch("GET", "http://%s/%s" % (place, location.split("/", 4)[4])))
            self.assertEqual((answer.headers["etag"], etag(answer.body)), (etag(WHOLE), etag(WHOLE)))
        self.assert_object(key, WHOLE, {"etag": joined_etag(PARTS)})


class EventTest(LateTest):
    def stored_md5s(self, cluster, key):
        """Returns the MD5 attribute of each of the key's files, or None for a file that has none."""
        name = "user.larder.md5"
        return [os.getxattr(path, name).decode() if name in os.listxattr(path) else None
                for path in files_of(cluster, key)]

    def assert_pending_everywhere(self, cluster, key):
        self.assert_pending(cluster, key)
        self.assertEqual(self.stored_md5s(cluster, key), [None, None])

    def assert_intact(self, cluster, key):
        """Checks the record and the responses, and then reads the files without larder's help."""
        self.assert_finished(cluster, key)
        self.assertEqual(self.stored_md5s(cluster, key), [MD5, MD5])
        for path in files_of(cluster, key):
            with open(path, "rb") as file:
                self.assertEqual(md5(file.read()), MD5, path)
