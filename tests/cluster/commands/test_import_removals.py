"""A repeated `larder import` does not bring back what was removed in larder.

put_at_source() writes to the source, whose client is `self.source`. `self.s3` is the client of the
destination, which the tests call "larder". run_import() runs the command, checks its exit `status` and the
named rows of its summary, and returns the output.
"""

import json
import shutil
import signal
import subprocess
import threading

from client_keys import sse_c_headers
from command_runner import run_larder
from fixtures import Fixture
from harness import BIN, build_release
from http_relay import HttpRelay
from imported_users import policy, statement
from importing import DEFAULT_RETENTION, WITH_LOCK, ImportTest, tagging
from kinds import OLD_MS, import_claim
from receivers import Receiver, targets_file
from s3 import endpoint_of, with_endpoint
from s3_stores import ROOT, S3Masters, ShardedS3Test, credentials
from waiting import wait_for

RELEASE_1_7, RELEASE_1_8 = "92c5e61c", "3ec691d9"
PUBLIC = json.dumps(policy(statement("Allow", "GetObject", "docs/*", Principal="*"))).encode()
PUBLIC_FOLDER = json.dumps(policy(statement("Allow", "GetObject", "docs/open/*", Principal="*"))).encode()


def expiry(days):
    return (f"<LifecycleConfiguration><Rule><Status>Enabled</Status><Filter/><Expiration><Days>{days}</Days>"
            "</Expiration></Rule></LifecycleConfiguration>").encode()


def versioning(status):
    return f"<VersioningConfiguration><Status>{status}</Status></VersioningConfiguration>".encode()


def cors(origin):
    return (f"<CORSConfiguration><CORSRule><AllowedMethod>GET</AllowedMethod><AllowedOrigin>{origin}"
            "</AllowedOrigin></CORSRule></CORSConfiguration>").encode()


def quota(size):
    return f"<BucketQuota><Bytes>{size}</Bytes></BucketQuota>".encode()


def notification(event):
    return ("<NotificationConfiguration><QueueConfiguration><Queue>arn:minio:sqs::app:webhook</Queue>"
            f"<Event>s3:{event}:*</Event></QueueConfiguration></NotificationConfiguration>").encode()


ENCRYPTION = (b"<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault>"
              b"<SSEAlgorithm>AES256</SSEAlgorithm></ApplyServerSideEncryptionByDefault>"
              b"</Rule></ServerSideEncryptionConfiguration>")


class Removals(ImportTest, ShardedS3Test):
    def setUp(self):
        self.source = endpoint_of(self.new_cluster(**with_endpoint(volumes=1)).master)
        self.put_at_source("/docs")

    def start_destination(self, release=None):
        store = self.new_cluster(**with_endpoint(*credentials(self), volumes=1), release=release)
        self.s3 = endpoint_of(store.master, account=ROOT)
        self.master_url = store.url
        return store

    def start_stores_of_release_1_7(self, fixture_name, fill_source, copied):
        """Starts a new source, which the function has filled, and a store into which that release has
        imported it."""
        fixture = Fixture(self, RELEASE_1_7, fixture_name)
        stores = self.start_source(fixture.programs), self.start_destination(fixture.programs)
        if fixture.is_new:
            fill_source()
            self.run_import(programs=fixture.programs, copied=copied)
        fixture.load(*stores)
        for store in stores:
            store.restart_as(BIN)

    def check_that_a_deleted_object_stays_deleted(self):
        self.put_at_source("/docs/changed", b"old")
        self.put_at_source("/docs/deleted", b"old")
        self.run_import(copied=2)
        self.expect(self.s3.delete("/docs/deleted"), 204)
        self.ok(self.s3.put("/docs/changed", b"our"))

        # Only the source's new object arrives, however often the import runs.
        self.put_at_source("/docs/new", b"new")
        output = self.run_import(status=1, copied=1, kept=2)
        self.assertIn("kept /docs/deleted: it was deleted in larder", output)
        self.run_import(status=1, copied=0, kept=2)
        self.expect(self.s3.head("/docs/deleted"), 404)

        # --copy-deleted brings the object back, and leaves the changed one alone.
        self.run_import("--copy-deleted", status=1, copied=1, kept=1)
        self.assert_arrived("/docs/deleted")

    def test_a_deleted_object_stays_deleted(self):
        self.start_destination()

        self.check_that_a_deleted_object_stays_deleted()

    def test_a_deleted_object_stays_deleted_in_a_store_with_shards(self):
        self.master_url = self.sharded(shards=2).url  # This makes `self.s3` the new store's client.

        self.check_that_a_deleted_object_stays_deleted()

    def test_a_deleted_object_stays_deleted_through_a_follower(self):
        store = S3Masters(masters=2, etcds=1, volumes=1)
        self.addCleanup(store.close)
        follower = store.followers()[0]
        self.s3 = endpoint_of(follower)
        self.master_url = follower.url

        self.check_that_a_deleted_object_stays_deleted()

    def test_a_failed_object_arrives_later_but_a_deleted_one_does_not(self):
        self.start_destination()
        self.put_at_source("/docs/failed", b"intact")
        self.put_at_source("/docs/deleted", b"other")
        corrupting_relay = self.relay(lambda _, body: body.replace(b"intact", b"broken"))
        self.run_import(url=corrupting_relay, status=1, copied=1, errors=1)
        self.expect(self.s3.delete("/docs/deleted"), 204)

        self.run_import(status=1, copied=1, kept=1)

        self.assert_arrived("/docs/failed")
        self.expect(self.s3.head("/docs/deleted"), 404)

    def stop_an_import_at_the_third_of_four_objects(self, stop_signal):
        self.start_destination()
        for name in "abcd":
            self.put_at_source("/docs/" + name, b"x")
        has_reached_c = threading.Event()
        has_stopped = threading.Event()
        self.addCleanup(has_stopped.set)

        def hold_c(request, body):
            if request == "GET /docs/c":
                has_reached_c.set()
                has_stopped.wait()
            return body

        # The only worker has copied "a" and "b" when it asks for "c".
        process = self.start_import("--jobs", "1", url=self.relay(hold_c))
        wait_for("the import asks for the third object", has_reached_c.is_set)
        process.send_signal(stop_signal)
        self.finish(process)
        self.assertNotEqual(process.returncode, 0)
        self.ok(self.s3.head("/docs/b"))

    def test_an_interrupted_import_resumes_without_the_deleted_object(self):
        self.stop_an_import_at_the_third_of_four_objects(signal.SIGINT)
        self.expect(self.s3.delete("/docs/b"), 204)

        self.assertIn("kept /docs/b: it was deleted", self.run_import(status=1, copied=2, kept=1))
        self.assert_arrived("/docs/c", "/docs/d")

    def test_what_a_killed_import_may_have_copied_is_copied_only_on_request(self):
        self.stop_an_import_at_the_third_of_four_objects(signal.SIGKILL)
        self.expect(self.s3.delete("/docs/b"), 204)
        self.put_at_source("/docs/new", b"x")

        output = self.run_import(status=1, copied=1, kept=3)
        self.assertIn("kept /docs/b: it is missing, and may have been deleted in larder, or never", output)
        self.expect(self.s3.head("/docs/b"), 404)

        self.run_import("--copy-deleted", copied=3)

    def test_an_interrupted_import_waits_for_the_result_of_its_upload(self):
        self.start_destination()
        for name in "ab":
            self.put_at_source("/docs/" + name, b"x")
        has_sent_a = threading.Event()
        may_continue = threading.Event()
        self.addCleanup(may_continue.set)

        def hold_a(request):
            if (request.method, request.path) == ("PUT", "/docs/a"):
                has_sent_a.set()
                may_continue.wait()

        relay = self.enterContext(HttpRelay(self.s3.host, before=hold_a))
        process = self.start_import("--jobs", "1", "--endpoint", relay.url)
        wait_for("the import uploads the first object", has_sent_a.is_set)
        process.send_signal(signal.SIGINT)
        with self.assertRaises(subprocess.TimeoutExpired):
            process.wait(timeout=1)
        may_continue.set()
        self.finish(process)
        self.expect(self.s3.delete("/docs/a"), 204)

        self.assertIn("kept /docs/a: it was deleted", self.run_import(status=1, copied=1, kept=1))

    def test_a_journal_of_several_lists_survives_a_rebuild(self):
        store = self.new_cluster(**with_endpoint(volumes=1, subvolumes=1))
        self.s3 = endpoint_of(store.master)
        self.master_url = store.url
        keys = [f"/docs/{number}" for number in range(400)]  # A list has 160.
        for key in keys:
            self.put_at_source(key)
        self.run_import(copied=len(keys))
        for key in keys:
            self.expect(self.s3.delete(key), 204)
        store.settle()

        store.master.stop()
        shutil.rmtree(store.path("index"))
        run_larder("rebuild", "--db", store.path("index"), "--replicas", "1", "--subvolumes", "1",
                   "--volumes", store.names()[0])
        store.start_master()
        self.s3 = endpoint_of(store.master)

        self.run_import(status=1, copied=0, kept=len(keys))

    def test_a_deleted_version_stays_deleted(self):
        self.start_destination()
        self.put_at_source("/docs", versioning("Enabled"), versioning="")
        self.put_at_source("/docs/only", b"x")
        self.put_at_source("/docs/twice", b"old", import_claim(OLD_MS))  # This gives it an earlier time.
        self.run_import(copied=2)
        self.put_at_source("/docs/twice", b"new")
        self.run_import(copied=1)
        for key in "/docs/only", "/docs/twice":
            self.expect(self.s3.delete(key, versionId=self.s3.head(key).headers["x-amz-version-id"]), 204)

        self.run_import(status=1, copied=0, kept=2)
        self.assertEqual(self.s3.get("/docs/twice").body, b"old")

        self.run_import("--copy-deleted", copied=2)
        self.assert_arrived("/docs/only", "/docs/twice")

    def test_what_was_removed_after_an_import_by_release_1_7_stays_removed(self):
        def fill_source():
            self.put_at_source("/docs")
            self.put_at_source("/docs", PUBLIC, policy="")
            for name in "deleted", "rewritten":
                self.put_at_source("/docs/" + name, b"x")

        self.start_stores_of_release_1_7("import-of-one-bucket", fill_source, copied=2)
        self.expect(self.s3.delete("/docs/deleted"), 204)
        self.expect(self.s3.delete("/docs", policy=""), 204)
        self.ok(self.s3.put("/docs/rewritten", b"x"))  # Now no object has the import's stamp.

        output = self.run_import("--replace-settings", status=1, copied=0, kept=1, errors=1)
        self.assertIn("kept /docs/deleted: it is missing, and may have been deleted", output)

        # An object that the source gets from now on is known to be new.
        self.put_at_source("/docs/new", b"x")
        self.run_import(status=1, copied=1, kept=1)
        self.expect(self.s3.head("/docs/deleted"), 404)
        self.expect(self.s3.get("/docs", policy=""), 404)

        self.run_import("--copy-deleted", copied=1)

    def test_a_bucket_that_was_deleted_or_emptied_after_an_import_by_release_1_7_stays_so(self):
        def fill_source():
            for bucket in "/deleted", "/docs", "/emptied":
                self.put_at_source(bucket)
                self.put_at_source(bucket + "/key", b"x")

        self.start_stores_of_release_1_7("import-of-three-buckets", fill_source, copied=3)
        for path in "/deleted/key", "/deleted", "/emptied/key":
            self.expect(self.s3.delete(path), 204)

        # Only /docs shows that there was an import, even to a run that does not name it.
        self.run_import("deleted", "emptied", status=1, copied=0, kept=2)
        for _ in range(2):
            self.run_import(status=1, copied=0, kept=2)
        self.expect(self.s3.head("/deleted"), 404)

        self.run_import("--copy-deleted", "deleted", copied=1)

    def test_the_record_and_the_journal_of_release_1_8_are_read(self):
        self.start_destination()
        self.put_at_source("/docs/deleted", b"x")
        self.run_import(programs=build_release(RELEASE_1_8), copied=1)
        self.expect(self.s3.delete("/docs/deleted"), 204)
        self.put_at_source("/docs/new", b"x")

        output = self.run_import(status=1, copied=1, kept=1)

        self.assertIn("kept /docs/deleted: it was deleted in larder", output)
        self.assert_arrived("/docs/new")

    def test_a_bucket_with_only_objects_of_its_own_gets_the_sources_objects(self):
        self.start_destination()
        self.ok(self.s3.put("/docs"))
        self.ok(self.s3.put("/docs/own", b"x"))
        self.put_at_source("/docs/key", b"x")

        self.run_import(copied=1, only_in_larder=1)

    def test_an_object_that_no_import_can_copy_does_not_revive_deleted_ones(self):
        self.start_destination()
        self.source = endpoint_of(self.new_cluster(**with_endpoint("--client-keys", volumes=1)).master)
        self.put_at_source("/docs")
        self.put_at_source("/docs/deleted", b"old")
        self.put_at_source("/docs/encrypted", b"secret", sse_c_headers())
        self.run_import(status=1, copied=1)
        self.expect(self.s3.delete("/docs/deleted"), 204)

        self.run_import(status=1, copied=0, kept=1)

        self.expect(self.s3.head("/docs/deleted"), 404)

    def test_a_deleted_bucket_stays_deleted_even_if_the_source_has_moved(self):
        self.start_destination()
        self.put_at_source("/docs/key", b"x")
        self.run_import(copied=1)
        self.expect(self.s3.delete("/docs/key"), 204)
        self.expect(self.s3.delete("/docs"), 204)

        another_url = self.relay(lambda _, body: body)
        self.assertIn("bucket was deleted", self.run_import(url=another_url, status=1, kept=1))
        self.expect(self.s3.head("/docs"), 404)

        self.run_import("--copy-deleted", copied=1)

    def test_a_removed_policy_or_lifecycle_rule_stays_removed(self):
        self.start_destination()
        self.put_at_source("/docs", PUBLIC, policy="")
        self.put_at_source("/docs", expiry(days=30), lifecycle="")
        self.run_import()
        self.expect(self.s3.delete("/docs", policy=""), 204)
        self.expect(self.s3.delete("/docs", lifecycle=""), 204)

        self.run_import()
        self.run_import("--replace-settings")
        self.run_import("--bucket-policies-only", "--replace-settings", status=1, kept=1)

        self.expect(self.s3.get("/docs", policy=""), 404)
        self.expect(self.s3.get("/docs", lifecycle=""), 404)

    def test_a_change_at_the_source_replaces_only_a_setting_that_is_as_it_was_imported(self):
        self.start_destination()
        self.put_at_source("/docs", PUBLIC, policy="")
        self.put_at_source("/docs", expiry(days=30), lifecycle="")
        self.run_import()

        # Both settings change at the source, and the policy is also removed in larder.
        self.put_at_source("/docs", PUBLIC_FOLDER, policy="")
        self.put_at_source("/docs", expiry(days=60), lifecycle="")
        self.expect(self.s3.delete("/docs", policy=""), 204)
        self.assertIn("both stores", self.run_import("--replace-settings", status=1, errors=1))
        self.expect(self.s3.get("/docs", policy=""), 404)
        self.assertIn(b"<Days>60<", self.s3.get("/docs", lifecycle="").body)

        self.run_import("--bucket-policies-only", "--overwrite-settings", replaced=1)
        self.assertIn(b"docs/open/", self.s3.get("/docs", policy="").body)

    def test_a_new_policy_or_lifecycle_rule_spares_an_object_that_was_written_since_the_last_import(self):
        self.start_destination()
        self.put_at_source("/docs/imported", b"x")
        self.run_import(copied=1)
        self.ok(self.s3.put("/docs/own", b"private"))
        self.put_at_source("/docs", PUBLIC, policy="")
        self.put_at_source("/docs", expiry(days=30), lifecycle="")

        self.assertIn("were written in larder", self.run_import("--replace-settings", status=1, errors=2))
        self.run_import("--bucket-policies-only", "--replace-settings", status=1, errors=1)
        self.expect(self.s3.get("/docs", policy=""), 404)
        self.expect(self.s3.get("/docs", lifecycle=""), 404)

        self.run_import("--overwrite-settings")
        self.ok(self.s3.get("/docs", policy=""))

    def test_a_new_lifecycle_rule_spares_a_version_that_a_delete_marker_hides(self):
        self.start_destination()
        self.put_at_source("/docs", versioning("Enabled"), versioning="")
        self.run_import()
        self.ok(self.s3.put("/docs/own", b"private"))
        self.expect(self.s3.delete("/docs/own"), 204)
        self.put_at_source("/docs", expiry(days=30), lifecycle="")

        self.run_import("--replace-settings", status=1, errors=1)

        self.expect(self.s3.get("/docs", lifecycle=""), 404)

    def test_every_setting_that_was_changed_in_larder_stays(self):
        def start_store():
            options = with_endpoint("--webhooks", targets_file(app=Receiver(self)), volumes=1,
                                    volume_options=["--encrypted-disks"])
            return self.new_cluster(**options)

        def read_settings():
            return {name: self.s3.get(bucket, **{name: ""}).body.partition(b"<RequestId>")[0]
                    for bucket, name, _, _ in settings}

        # Each row has a bucket, a setting, the source's document, and larder's, or None for a removal.
        settings = [
            ("/docs", "tagging", tagging(b"theirs"), tagging(b"ours")),
            ("/docs", "cors", cors("*"), cors("https://ours.example")),
            ("/docs", "quota", quota(1000), quota(2000)),
            ("/docs", "notification", notification("ObjectCreated"), notification("ObjectRemoved")),
            ("/docs", "encryption", ENCRYPTION, None),
            ("/docs", "versioning", versioning("Suspended"), versioning("Enabled")),
            ("/vault", "object_lock", DEFAULT_RETENTION, DEFAULT_RETENTION.replace(b">9<", b">90<")),
        ]
        self.source = endpoint_of(start_store().master)
        store = start_store()
        self.s3 = endpoint_of(store.master)
        self.master_url = store.url
        self.put_at_source("/docs")
        self.put_at_source("/vault", b"", WITH_LOCK)
        for bucket, name, theirs, _ in settings:
            self.put_at_source(bucket, theirs, **{name: ""})
        self.run_import()
        imported = read_settings()

        for bucket, name, _, ours in settings:
            if ours:
                self.expect(self.s3.put(bucket, ours, **{name: ""}), 200, 204)
            else:
                self.expect(self.s3.delete(bucket, **{name: ""}), 204)
        changed = read_settings()

        output = self.run_import("--replace-settings")
        self.assertEqual(read_settings(), changed)
        self.assertEqual(output.count("--overwrite-settings undoes them"), len(settings), output)

        self.run_import("--overwrite-settings")
        self.assertEqual(read_settings(), imported)
