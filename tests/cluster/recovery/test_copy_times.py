"""The response to a copy has the time that listings show afterwards."""
from clocks import Clock
from s3 import S3Test, text, with_endpoint
from waiting import wait_for


class CopyTimes(S3Test):
    def setUp(self):
        store = self.new_cluster(**with_endpoint("--voltimeout", "60s", volumes=1), start=False)
        self.cluster = store
        self.clock = Clock(store.path("clock"))
        self.clock.apply_to(store.master)  # clock.shift() then moves the master's clock.
        store.volumes[0].start()
        store.start_master()
        self.use_new_bucket(store.master)
        self.source, self.copy = self.bucket + "/source", self.bucket + "/copy"
        self.ok(self.s3.put(self.source, b"value"))

    def slow_copy(self, **query):
        """Makes a copy during which five seconds pass for the master, and returns its LastModified."""
        self.cluster.wait_idle()
        self.cluster.volumes[0].pause()  # The copy cannot finish until the volume resumes.
        with self.s3.begin("PUT", self.copy, None, {"x-amz-copy-source": self.source}, **query) as connection:
            wait_for("the copy has started",
                     lambda: self.cluster.admin("/admin/status")["queues"]["locked_keys"])
            self.clock.shift(5)
            self.cluster.volumes[0].resume()
            return text(self.ok(connection.answer("PUT")), "LastModified")

    def test_an_object(self):
        reported = self.slow_copy()
        self.assertEqual(reported,
                         text(self.ok(self.s3.get(self.bucket, prefix="copy")), "Contents/LastModified"))

    def test_a_part(self):
        upload = text(self.ok(self.s3.post(self.copy, uploads="")), "UploadId")
        reported = self.slow_copy(uploadId=upload, partNumber="1")
        parts = self.ok(self.s3.get(self.copy, uploadId=upload))
        self.assertEqual(reported, text(parts, "Part/LastModified"))
