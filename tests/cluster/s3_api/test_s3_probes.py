"""Health probes on the S3 port, and the objects whose paths look like probes."""
from access import file_with
from harness import fetch
from s3 import S3Test, endpoint_of
from waiting import wait_for

LIVE = ["/admin/health", "/minio/health/live"]
READY = ["/admin/ready", "/minio/health/ready", "/minio/health/cluster", "/minio/health/cluster/read"]


class ProbeTest(S3Test):
    def check_probes(self, client, paths, status):
        for path in paths:
            for method in ("GET", "HEAD"):
                answer = self.expect(client.request(method, path), status)
                self.assertIn("x-amz-request-id", answer.headers)
                self.assertNotIn(b"<Error>", answer.body)

    def stop_volume(self, c):
        c.volumes[0].kill()
        wait_for("the store is not ready", lambda: fetch("GET", c.url + "/admin/ready").status == 503)

    def test_store_with_credentials(self):
        c = self.store("--credentials", file_with("root pw admin"), account=("root", "pw"), volumes=1)
        anyone = endpoint_of(c.master)
        self.check_probes(anyone, LIVE + READY, 200)
        self.assertNotIn("x-amz-request-id", fetch("GET", c.url + "/admin/health").headers)

        self.refused(self.s3.get(LIVE[1]), 404, "NoSuchBucket")
        self.refused(self.s3.get(LIVE[1], expires=60), 404, "NoSuchBucket")
        self.ok(self.s3.put("/minio"))
        self.ok(self.s3.put(LIVE[1], b"private"))
        self.has(LIVE[1], b"private")
        self.assertNotIn(b"private", self.ok(anyone.get(LIVE[1])).body)

        self.stop_volume(c)
        self.check_probes(anyone, LIVE, 200)
        self.check_probes(anyone, READY, 503)
        self.refused(anyone.put(LIVE[1], b"other"), 403, "AccessDenied")
        self.refused(anyone.get(READY[2], maintenance="true"), 403, "AccessDenied")
        self.refused(anyone.get("/admin/status"), 403, "AccessDenied")
        wait_for("the last refusal is logged", lambda: "path=/admin/status" in c.master.log_text())
        self.assertEqual(c.master.log_text().count("event=refused"), 3)

    def test_a_full_store_can_still_be_read(self):
        c = self.store(volumes=1)
        volume, = c.volumes
        volume.stop()
        volume.argv += ["--reserve", "1000T"]
        volume.start()
        wait_for("the store is full", lambda: self.s3.get(READY[3]).status == 200)
        self.check_probes(self.s3, READY[:3], 503)

    def test_objects_of_an_open_store_come_first(self):
        c = self.store("--s3-domain", "s3.example", volumes=1)
        self.check_probes(self.s3, LIVE + READY, 200)
        added = c.larder("add-volume", self.s3.host)
        self.assertNotEqual(added.returncode, 0)
        self.assertIn(b"master", added.stderr)
        self.ok(self.s3.put("/minio"))
        self.ok(self.s3.put(LIVE[1], b"object"))
        self.has(LIVE[1], b"object")
        self.refused(self.s3.get(LIVE[1], {"If-Match": '"other"'}), 412, "PreconditionFailed")
        self.check_probes(self.s3, READY, 200)

        hosted = endpoint_of(c.master, host=self.bucket[1:] + ".s3.example")
        for path in LIVE + READY:
            self.refused(hosted.get(path), 404, "NoSuchKey")
            self.ok(hosted.put(path, b"hosted"))
            self.assertEqual(self.ok(hosted.get(path)).body, b"hosted")

        self.stop_volume(c)
        self.assertEqual(self.s3.get(LIVE[1]).status, 503)
        self.check_probes(self.s3, READY, 503)
