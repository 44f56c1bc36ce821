"""Health probes on the S3 port, and the objects whose paths look like probes."""
from access import file_with
from command_runner import FAILURE
from harness import fetch
from s3 import S3Test, endpoint_of
from waiting import wait_for, wait_for_log

MINIO_LIVE = "/minio/health/live"
MINIO_CLUSTER = "/minio/health/cluster"
MINIO_READ = "/minio/health/cluster/read"
# These probes succeed while the master runs, while it can write, and (MINIO_READ) while it can read.
LIVE = ["/admin/health", MINIO_LIVE]
WRITABLE = ["/admin/ready", "/minio/health/ready", MINIO_CLUSTER]
READY = [*WRITABLE, MINIO_READ]


class ProbeTest(S3Test):
    def check_probes(self, client, paths, status):
        for path in paths:
            for method in ("GET", "HEAD"):
                response = self.expect(client.request(method, path), status)
                self.assertIn("x-amz-request-id", response.headers)
                self.assertNotIn(b"<Error>", response.body)

    def stop_volume(self, cluster):
        cluster.volumes[0].kill()
        wait_for("the store is not ready", lambda: fetch("GET", cluster.url + "/admin/ready").status == 503)

    def test_probes_need_no_signature_and_reveal_no_object(self):
        accounts = file_with("root pw admin")
        cluster = self.start_s3_store("--credentials", accounts, account=("root", "pw"), volumes=1)
        anyone = endpoint_of(cluster.master)

        # The probes succeed without a signature. Only those on the S3 port have S3's request ID.
        self.check_probes(anyone, LIVE + READY, 200)
        self.assertNotIn("x-amz-request-id", fetch("GET", cluster.url + "/admin/health").headers)

        # A signed request is for an object, and an unsigned one never sees that object.
        self.assert_s3_error(self.s3.get(MINIO_LIVE), 404, "NoSuchBucket")
        self.assert_s3_error(self.s3.get(MINIO_LIVE, expires=60), 404, "NoSuchBucket")
        self.ok(self.s3.put("/minio"))
        self.ok(self.s3.put(MINIO_LIVE, b"private"))
        self.assert_object(MINIO_LIVE, b"private")
        probe = self.ok(anyone.get(MINIO_LIVE))
        self.assertNotIn(b"private", probe.body)

        # Without its volume, the store is alive but not ready.
        self.stop_volume(cluster)
        self.check_probes(anyone, LIVE, 200)
        self.check_probes(anyone, READY, 503)

        # Only these three requests are logged as refused, and none of the probes.
        self.assert_s3_error(anyone.put(MINIO_LIVE, b"other"), 403, "AccessDenied")
        self.assert_s3_error(anyone.get(MINIO_CLUSTER, maintenance="true"), 403, "AccessDenied")
        self.assert_s3_error(anyone.get("/admin/status"), 403, "AccessDenied")
        log = wait_for_log(cluster.master, "path=/admin/status")
        self.assertEqual(log.count("event=refused"), 3)

    def test_a_full_store_passes_only_the_probe_for_reads(self):
        cluster = self.start_s3_store(volumes=1)
        [volume] = cluster.volumes
        volume.stop()
        volume.argv += ["--reserve", "1000T"]  # No disk has this much free space, so the volume is full.
        volume.start()
        # The probe for reads succeeds again, but those for writes fail.
        wait_for("the store is readable", lambda: self.s3.get(MINIO_READ).status == 200)
        self.check_probes(self.s3, WRITABLE, 503)

    def test_the_probes_do_not_make_the_s3_port_pass_for_a_volume_server(self):
        cluster = self.start_s3_store("--s3-domain", "s3.example", volumes=1)

        refusal = cluster.run_larder("add-volume", self.s3.host, exit_status=FAILURE)

        self.assertIn("master", refusal.stderr)

    def test_without_credentials_an_object_takes_precedence_over_a_probe(self):
        cluster = self.start_s3_store("--s3-domain", "s3.example", volumes=1)
        self.check_probes(self.s3, LIVE + READY, 200)

        # An object at a probe's path is served instead of that probe.
        self.ok(self.s3.put("/minio"))
        self.ok(self.s3.put(MINIO_LIVE, b"object"))
        self.assert_object(MINIO_LIVE, b"object")
        self.assert_s3_error(self.s3.get(MINIO_LIVE, {"If-Match": '"other"'}), 412, "PreconditionFailed")
        self.check_probes(self.s3, READY, 200)

        # With the bucket in the host name, no path is a probe.
        hosted = endpoint_of(cluster.master, host=self.bucket[1:] + ".s3.example")
        for path in LIVE + READY:
            self.assert_s3_error(hosted.get(path), 404, "NoSuchKey")
            self.ok(hosted.put(path, b"hosted"))
            self.assertEqual(self.ok(hosted.get(path)).body, b"hosted")

        self.stop_volume(cluster)
        # The path names an object that is now unavailable, and the probe does not respond in its place.
        self.assertEqual(self.s3.get(MINIO_LIVE).status, 503)
        self.check_probes(self.s3, READY, 503)
