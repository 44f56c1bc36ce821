"""The response to a copy has the time that listings show afterwards."""
from clocks import Clock
from s3 import S3Test, text, with_endpoint
from waiting import wait_for


class CopyTimes(S3Test):
    def setUp(self):
        """Starts a store with the object `self.source`. The master tolerates a paused volume for long."""
        store = self.new_cluster(**with_endpoint("--voltimeout", "60s", volumes=1), start=False)
        self.cluster = store
        self.clock = Clock(store.path("clock"))
        self.clock.apply_to(store.master)  # clock.shift() then moves the master's clock.
        store.volumes[0].start()
        store.start_master()
        self.use_new_bucket(store.master)

        self.source = self.bucket + "/source"
        self.copy = self.bucket + "/copy"
        self.ok(self.s3.put(self.source, b"value"))

    def slow_copy(self, **query):
        """Makes a copy during which five seconds pass for the master, and returns its LastModified."""
        self.cluster.wait_idle()
        self.cluster.volumes[0].pause()  # The copy cannot finish until the volume resumes.
        headers = {"x-amz-copy-source": self.source}
        with self.s3.begin("PUT", self.copy, fields=headers, **query) as connection:
            wait_for("the copy has started",
                     lambda: self.cluster.admin("/admin/status")["queues"]["locked_keys"])
            self.clock.shift(seconds=5)
            self.cluster.volumes[0].resume()
            response = self.ok(connection.answer("PUT"))
        return text(response, "LastModified")

    def test_a_copied_object_is_listed_with_the_reported_time(self):
        reported_time = self.slow_copy()

        listing = self.ok(self.s3.get(self.bucket, prefix="copy"))
        self.assertEqual(text(listing, "Contents/LastModified"), reported_time)

    def test_a_copied_part_is_listed_with_the_reported_time(self):
        upload = self.begin_multipart(self.copy)

        reported_time = self.slow_copy(uploadId=upload, partNumber="1")

        parts = self.ok(self.s3.get(self.copy, uploadId=upload))
        self.assertEqual(text(parts, "Part/LastModified"), reported_time)
