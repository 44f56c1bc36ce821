"""An upload that pauses and then fails leaves nothing that keeps a volume in the store.

An S3 upload locks its key, but unlocks it after a second without data, so that a client's retry is not
blocked. Its record in the index still names the volumes. wait_idle() fails unless the master removes
everything that the failed upload has left.
"""
import time
import unittest

from harness import Raw, fetch
from s3 import S3Test
from waiting import wait_for

HALF = b"x" * 100000


class PausedUploads(S3Test):
    def setUp(self):
        super().setUp()
        self.cluster = self.start_s3_store(volumes=3, replicas=2)
        self.key = self.bucket + "/paused"

    def locked_keys(self):
        return self.cluster.admin("/admin/status")["queues"]["locked_keys"]

    def begin_paused_upload(self, headers=None):
        """Sends the first half of an upload to `self.key`, and returns its connection once the master has
        unlocked the key."""
        connection = self.s3.begin("PUT", self.key, HALF * 2, headers)
        self.addCleanup(connection.close)
        connection.send(HALF)
        wait_for("the upload has paused", lambda: self.cluster.record(self.key) and not self.locked_keys())
        return connection

    def test_a_volume_can_be_removed_once_the_paused_client_disconnects(self):
        connection = self.begin_paused_upload()
        leaving = self.cluster.volumes[0].address
        self.cluster.run_larder("drain", leaving)

        def refusal():
            response = fetch("POST", self.cluster.url + "/admin/remove-volume", leaving.encode())
            return self.expect(response, 409).body

        wait_for("the refusal names the upload", lambda: b"If an upload has paused" in refusal())

        connection.close()
        self.cluster.wait_idle()
        self.cluster.run_larder("remove-volume", leaving)

    def test_a_client_that_continues_and_then_disconnects_leaves_nothing(self):
        connection = self.begin_paused_upload()

        connection.send(HALF[:-1])
        connection.close()

        self.cluster.wait_idle()

    def test_a_condition_that_fails_after_the_pause_leaves_only_the_other_object(self):
        connection = self.begin_paused_upload({"If-None-Match": "*"})
        self.ok(self.s3.put(self.key, b"other"))

        connection.send(HALF)

        self.expect(connection.answer(), 412)
        self.cluster.wait_idle()
        self.assert_object(self.key, b"other")

    def test_a_disconnect_while_another_upload_has_locked_the_key_leaves_only_the_other_object(self):
        connection = self.begin_paused_upload()

        # An upload through the native API keeps its lock while it pauses.
        with Raw(self.cluster.port, timeout=60) as other:
            other.send(b"PUT %s HTTP/1.1\r\nHost: x\r\nContent-Length: 5\r\n\r\n" % self.key.encode())
            wait_for("the key is locked", self.locked_keys)
            connection.close()
            time.sleep(1)  # If the master needs longer to notice, this only tests an ordinary disconnect.
            other.send(b"other")
            self.expect(other.answer(), 201)

        self.cluster.wait_idle()
        self.assert_object(self.key, b"other")


if __name__ == "__main__":
    unittest.main()
