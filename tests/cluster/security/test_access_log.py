"""The access log names the sender of every change, keeps secrets out, and never delays a request.

The log has two series of files: "changes" for successful changes, and "other" for refusals, failures and,
with --access-log all, reads. await_line() waits for a line with the given members in a series, or in both if
the name is "". A ticket is a signature in a redirect's URL, and "larder-ticket=for.NAME" names its sender.
"""
import json
import os
import pathlib
import re
import shutil
import tempfile

from access import Secret
from access_logs import await_line, lines
from command_runner import run_command
from console import Console
from console_user import User
from harness import BIN, fetch, free_port
from lifecycles import PAST, SHORT_DAY, LifecycleTest, abort, noncurrent, rule
from replicas import metric
from s3 import delete_document, endpoint_of, with_endpoint
from s3_stores import READER, ROOT, Guarded, basic, credentials
from shards import ShardsTest
from timing import no_stalls
from waiting import wait_for, wait_for_log

PAGE = pathlib.Path(__file__).parents[3] / "tools/manual/larder-access-log.7.md"
DROPPED = "larder_access_log_changes_dropped_total"


class AccessLog(LifecycleTest, ShardsTest):
    def log_options(self, what="changes"):
        """Returns a new directory, and the options with which a master logs there."""
        top = tempfile.mkdtemp(prefix="larder-access-log.")
        self.addCleanup(shutil.rmtree, top)
        return pathlib.Path(top, "log"), ["--access-log", what, "--access-log-dir", top + "/log"]

    def test_every_kind_of_change_is_logged_with_its_sender_and_without_secrets(self):
        """This is one test, because its last checks must cover the lines of all kinds of request."""
        log, options = self.log_options()
        secret = Secret().options
        cluster = self.start_s3_store(*options, *credentials(self), *secret, *SHORT_DAY, account=ROOT,
                                      volumes=1, volume_options=secret)
        bucket = self.bucket
        url = cluster.master.url
        root = basic(ROOT)
        reader = endpoint_of(cluster.master, account=READER)

        def logged(operation, name=None, series="changes", **members):
            """Waits for such a line about the object `name`, and returns it."""
            return await_line(log, series, operation=operation, object=name, **members)

        # A line has exactly these members, and an object's name cannot inject others.
        name = 'a"}\n{"access_key":"é\\'
        response = self.ok(self.s3.put(f"{bucket}/{name}", b"12345", expires=60))
        line = logged("PutObject", name)
        self.assertRegex(line.pop("time"), r"^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z$")
        self.assertRegex(line.pop("client"), r"^127\.0\.0\.1:\d+$")
        self.assertEqual(line, {"access_key": "root", "operation": "PutObject", "bucket": bucket[1:],
                                "object": name, "version": None, "status": 200, "bytes": 5,
                                "request_id": response.headers["x-amz-request-id"]})

        # Native changes are logged, but the successful read is not, as the end of the test checks.
        self.expect(fetch("PUT", url + "/top", b"abc", root), 201)
        logged("PutObject", "top", bucket=None, access_key="root", bytes=3)
        self.ok(fetch("GET", url + "/top", headers=root))

        # Refusals go to the other series. This forged ticket claims to be root's, but must name nobody.
        self.expect(fetch("GET", url + "/top?larder-ticket=for.root&larder-ticket=1.abc"), 403)
        logged("GetObject", "top", series="other", access_key=None, status=403)
        self.expect(fetch("DELETE", url + "/top", headers=basic(READER)), 403)
        logged("DeleteObject", "top", series="other", access_key="reader", status=403)

        # A change in the console names the user who has logged in.
        with Console(cluster, "--login", *secret) as console:
            self.expect(User(console, *ROOT).post("/delete", key="/top"), 303)
        line = logged("DeleteObject", "top", access_key="root")
        # "client" is the browser's address, and "via" is that of the console.
        self.assertNotEqual(line["client"], line["via"])

        # Administrative changes are logged, and name the volume that they affect.
        repair = fetch("POST", url + "/admin/repair", b"", root)
        self.assertLess(repair.status, 300)
        logged("POST /admin/repair", access_key="root")

        volume = cluster.volumes[0].address
        drain = fetch("POST", url + "/admin/drain?stop", volume.encode(), root)
        self.assertLess(drain.status, 300)
        line = logged("POST /admin/drain", access_key="root")
        self.assertRegex(line["detail"], rf"^\S+ {volume}$")

        for query, event in (("", "unchanged"), ("?weight=2", "zoning-changed")):
            self.ok(fetch("POST", url + "/admin/add-volume" + query, volume.encode(), root))
            logged("POST /admin/add-volume", access_key="root", detail=f"{event} {volume}")

        # With versioning, each line names the version that was created or deleted. The ID of a delete marker
        # ends with "d".
        self.versioning()
        version = self.ok(self.s3.put(bucket + "/v", b"1")).headers["x-amz-version-id"]
        self.ok(reader.post(bucket, delete_document(["v"]), delete=""))
        self.ok(self.s3.post(bucket, delete_document(["v", "w"], "<Quiet>true</Quiet>"), delete=""))
        self.expect(self.s3.delete(bucket + "/v", versionId=version), 204)
        logged("PutBucketVersioning", bucket=bucket[1:])
        logged("PutObject", "v", version=version)
        logged("DeleteObject", "v", series="other", access_key="reader", status=403)
        for name in "v", "w":
            line = logged("DeleteObject", name, access_key="root", status=204)
            self.assertRegex(line["version"], r"^\d+d$")
        logged("DeleteObjectVersion", "v", version=version)

        # A lifecycle rule appears as the sender of its deletions.
        version = self.ok(self.s3.put(bucket + "/old/k", b"1")).headers["x-amz-version-id"]
        self.begin_multipart(bucket + "/old/upload")
        self.set_rules(rule(PAST + noncurrent(NoncurrentDays=1) + abort(1), "old/"))
        by_rule = {"access_key": "(lifecycle rule)", "bucket": bucket[1:]}
        self.assertRegex(logged("DeleteObject", "old/k", **by_rule)["version"], r"^\d+d$")
        logged("DeleteObjectVersion", "old/k", version=version, **by_rule)
        logged("AbortMultipartUpload", "old/upload", **by_rule)
        self.expect(self.s3.delete(bucket, lifecycle=""), 204)
        logged("DeleteBucketLifecycle")

        # No successful read is logged, and no line contains a secret, a ticket or a signature.
        self.assertEqual({line["access_key"] for line in lines(log, "changes")}, {"root", "(lifecycle rule)"})
        self.assertEqual([line["status"] for line in lines(log) if line["operation"] == "GetObject"], [403])
        # The reason for refusing the forged ticket has two of the forbidden words, but no secret.
        cause = "'SignatureDoesNotMatch', 'reason': 'the ticket in the URL is not for this request;"
        self.assertNotRegex(str(lines(log)).replace(cause, ""), "the-secret|ticket|Signature|[0-9a-f]{40}")

    def test_a_copy_is_logged_as_a_read_of_its_source(self):
        log, options = self.log_options("all")
        cluster = self.start_s3_store(*options, *credentials(self), account=ROOT, volumes=1)
        self.versioning()
        version = self.ok(self.s3.put(self.bucket + "/pay é.csv", b"1")).headers["x-amz-version-id"]
        source = self.bucket + "/pay%20%C3%A9.csv"
        self.ok(self.s3.put("/other"))
        upload = self.begin_multipart("/other/parts")

        copies = {
            "S3": ("CopyObject", self.s3.put("/other/a", None, {"x-amz-copy-source": source})),
            "part": ("UploadPartCopy",
                     self.s3.put("/other/parts", None, {"x-amz-copy-source": f"{source}?versionId={version}"},
                                 uploadId=upload, partNumber=1)),
            "native": ("CopyObject", fetch("PUT", f"{cluster.url}/other/b?from={source}&versionId={version}",
                                           b"", basic(ROOT))),
        }

        for kind, (operation, response) in copies.items():
            with self.subTest(kind):
                self.expect(response, 200, 201)
                request = {"request_id": response.headers["larder-request-id"], "access_key": "root"}
                await_line(log, "changes", operation=operation, bucket="other", **request)
                await_line(log, "other", operation="GetObject", detail=operation, bucket=self.bucket[1:],
                           object="pay é.csv", version=version, **request)

    def test_another_shard_names_the_real_sender(self):
        first_log, first_options = self.log_options("all")
        log, options = self.log_options("all")
        secret = Secret().options
        shared = [*credentials(self), *secret]
        store = self.new_store(Guarded, **with_endpoint(*shared, *first_options, volumes=1,
                                                        volume_options=secret))
        self.use_new_bucket(store.master, account=ROOT)
        second = store.join([*shared, *options, "--s3", str(free_port())])
        key = store.key_of(second, self.bucket + "/k")
        sender = {"access_key": "root", "object": key.rpartition("/")[2]}

        # The client sends every request to the first shard, but the key belongs to the second.
        self.ok(self.s3.put(key, b"1234"))
        self.ok(self.s3.get(key))
        self.ok(fetch("GET", store.master.url + key, None, basic(ROOT)))
        # The client cannot put another name into the ticket.
        self.expect(fetch("DELETE", store.master.url + key + "?larder-ticket=for.ann&versionId=null", None,
                          basic(ROOT)), 204)
        self.ok(self.s3.post(self.bucket, delete_document([sender["object"]]), delete=""))

        # Both logs attribute the requests to that client.
        client = await_line(first_log, "changes", operation="PutObject", **sender)["client"]
        self.assertIn("via", await_line(log, "changes", operation="PutObject", client=client, **sender))
        await_line(first_log, "other", operation="GetObject", status=200, bytes=4, **sender)
        await_line(log, "other", operation="GetObject", status=302, **sender)
        await_line(log, "changes", operation="DeleteObjectVersion", status=204, **sender)
        await_line(first_log, "changes", operation="DeleteObject", status=204, **sender)
        changes = lines(log, "changes") + lines(first_log, "changes")
        not_by_root = {line["operation"] for line in changes if line["access_key"] != "root"}
        self.assertEqual(not_by_root, {"PUT /admin/shards"})  # This is the join.

    def test_a_deletion_that_finds_nothing_is_logged_as_absent(self):
        log, options = self.log_options()
        store = self.new_store(**with_endpoint(*options, volumes=1))
        self.use_new_bucket(store.master)
        other = store.join(["--s3", str(free_port())])
        local = store.key_of(store.master, self.bucket + "/k")
        remote = store.key_of(other, self.bucket + "/k")

        def delete_singly(key, version=None):
            query = {"versionId": version} if version else {}
            return self.expect(self.s3.delete(key, **query), 204)

        def delete_in_a_batch(key, version=None):
            named = f"<VersionId>{version}</VersionId>" if version else ""
            body = f"<Delete><Object><Key>{key.rpartition('/')[2]}</Key>{named}</Object></Delete>"
            return self.ok(self.s3.post(self.bucket, body.encode(), delete=""))

        expected = []  # It gets each request's ID, and the member "absent" that its line must have.

        def delete_twice(delete, *target):
            """Only the log's line for the second request may say that the object was absent."""
            for absent in None, True:
                response = delete(*target)
                # Only a master that has forwarded the request may get this header.
                self.assertIsNone(response.headers.get("larder-absent"))
                expected.append((response.headers["x-amz-request-id"], absent))

        for state in None, "Enabled", "Suspended":
            if state:
                self.versioning(state)
            for key in local, remote:
                for delete in delete_singly, delete_in_a_batch:
                    version = self.ok(self.s3.put(key, b"1")).headers.get("x-amz-version-id")
                    delete_twice(delete, key)
                    self.expect(fetch("DELETE", store.master.url + key), 404)
                    if state == "Enabled":
                        delete_twice(delete, key, version)

        # A null marker destroys a null version that another marker already hides.
        self.ok(self.s3.put(local, b"1"))
        for state in "Enabled", "Suspended":
            self.versioning(state)
            delete_twice(delete_singly, local)

        for request_id, absent in expected:
            line = await_line(log, "changes", request_id=request_id, status=204)
            self.assertEqual(line.get("absent"), absent, line)

    def test_the_manual_shows_the_members_of_a_line(self):
        log, options = self.log_options()
        self.start_s3_store(*options, volumes=1)
        self.ok(self.s3.put(self.bucket + "/cat.jpg", b"meow"))
        self.expect(self.s3.delete(self.bucket + "/cat.jpg"), 204)
        sample = json.loads(re.search(r"```text\n(.*?)```", PAGE.read_text(), re.S)[1])
        line = await_line(log, "changes", operation=sample["operation"])
        self.assertEqual(list(line), list(sample))  # The members have the same names and order.

    def test_a_flood_of_refusals_displaces_no_change(self):
        log, options = self.log_options()
        cluster = self.start_s3_store(*options, "--access-log-size", "128KiB", volumes=1)
        long_key = self.bucket + "/" + "x" * 900
        await_line(log, "changes", operation="CreateBucket")

        # A flood of refusals rotates only its own files, and displaces no change. Each series has four files,
        # and half of the 128 KiB. The unknown parameter causes the refusals.
        for _ in range(150):
            self.expect(self.s3.delete(long_key, unknown=""), 501)
        self.expect(self.s3.delete(self.bucket + "/last", unknown=""), 501)
        await_line(log, "other", object="last")
        self.assertEqual(len(list(log.glob("other*"))), 4)
        self.assertLessEqual(sum(path.stat().st_size for path in log.glob("other*")), 64 << 10)
        await_line(log, "changes", operation="CreateBucket")

        # The lines that the rotation has removed do not count as dropped.
        self.assertEqual(metric(cluster.master, DROPPED), 0)

    def test_a_failing_or_hanging_disk_costs_lines_but_delays_no_request(self):
        log, options = self.log_options()
        cluster = self.start_s3_store(*options, "--access-log-size", "128KiB", volumes=1)
        await_line(log, "changes", operation="CreateBucket")

        # A file that cannot be opened costs lines, and the gap is marked.
        changes = log / "changes.jsonl"
        changes.unlink()
        changes.mkdir()
        self.ok(self.s3.put(self.bucket + "/lost", b""))
        wait_for("the line is counted", lambda: metric(cluster.master, DROPPED) == 1)
        wait_for_log(cluster.master, "event=dropping-lines")
        changes.rmdir()
        self.ok(self.s3.put(self.bucket + "/found", b""))
        await_line(log, "changes", object="found")
        self.assertEqual(lines(log, "changes")[0]["dropped"], 1)

        # A full pipe that nobody reads blocks a write as a hanging disk does.
        changes.unlink()
        os.mkfifo(changes)
        pipe = os.open(changes, os.O_RDWR | os.O_NONBLOCK)
        self.addCleanup(os.close, pipe)
        os.write(pipe, bytes(1 << 20))
        self.ok(self.s3.put(self.bucket + "/blocked", b""))
        for _ in range(5):
            names = [f"{number}{'x' * 900}" for number in range(1000)]
            self.ok(self.s3.post(self.bucket, delete_document(names), delete=""))
        self.assertGreater(metric(cluster.master, DROPPED), 1)
        self.ok(self.s3.put(self.bucket + "/served", b""))

    @no_stalls
    def test_a_copy_that_fails_after_its_early_200_is_logged_as_a_failure(self):
        log, options = self.log_options()
        cluster = self.start_s3_store(*options, volumes=1)
        self.ok(self.s3.put(self.bucket + "/source", b"value"))
        cluster.wait_idle()

        # The paused volume makes the master send its 200 early. The log still has the real result.
        cluster.volumes[0].pause()
        with self.s3.begin("PUT", self.bucket + "/copy", None,
                           {"x-amz-copy-source": self.bucket + "/source"}) as copy:
            status, *_ = copy.head()
            self.assertEqual(status, 200)
            cluster.volumes[0].kill()
            line = await_line(log, "", object="copy")
            self.assertGreaterEqual(line["status"], 500)
        self.assertNotIn("copy", [line["object"] for line in lines(log, "changes")])

    def test_the_addition_of_a_volume_is_logged_with_its_address(self):
        log, options = self.log_options()
        cluster = self.start_s3_store(*options, volumes=1)

        added = cluster.new_volume().address
        self.ok(fetch("POST", cluster.master.url + "/admin/add-volume", added.encode()))
        await_line(log, "changes", operation="POST /admin/add-volume", detail="added " + added)

    def test_a_commands_search_for_the_leader_is_not_logged(self):
        log, options = self.log_options()
        cluster = self.start_s3_store(*options, volumes=1)

        cluster.run_larder("drain", "--stop", cluster.volumes[0].address)
        cluster.master.stop()  # This writes out any lines that are still queued.

        operations = [line["operation"] for line in lines(log)]
        self.assertIn("POST /admin/drain", operations)
        self.assertNotIn("POST /admin/health", operations)

    def test_a_nearly_full_disk_is_left_alone(self):
        log, options = self.log_options()
        cluster = self.new_cluster(volumes=1, master_options=options)
        cluster.master.stop()
        cluster.master.argv += ["--reserve", str(shutil.disk_usage(log.parent).total)]
        cluster.master.start()
        fetch("DELETE", cluster.master.url + "/missing")
        wait_for_log(cluster.master, "the disk is nearly full")
        self.assertEqual(lines(log), [])

    def test_the_log_needs_a_directory(self):
        refusal = run_command(BIN + "/larder-master", "--db", "/dev/null/index", "--access-log", "all",
                              exit_status=2)
        self.assertIn("--access-log needs --access-log-dir", refusal.stderr)
