"""Imported objects keep their times and ETags, and lifecycle rules go by those times.

A "kept time" is the modification time that an object had at its source. An import asks for that time, and for
the ETag of a multipart upload, with a "claim" in the header x-amz-larder-import. import_claim() builds that
header. The source is another larder, in which a claim has dated KEY back to OLD_DATE, 2020-01-02 03:04:05
GMT. OLD_MS and OLD_ISO are the same time in other formats.

put_at_source() writes to the source, and `self.s3` is the client of the destination. run_import() checks the
command's exit `status` and the named rows of its summary, and returns the output. The row "kept" counts
objects that were left alone because they had changed in the destination. relay() returns the URL of a proxy
for the source, which passes each response's body through a function.
"""
import hmac
import itertools
import json
import time

from access import Secret, file_with
from command_runner import run_larder
from fixtures import Fixture
from harness import BIN, build_release, curl, fetch
from importing import LOCK, WITH_LOCK, ImportTest
from kinds import OLD_DATE, OLD_ISO, OLD_MS, import_claim
from lifecycles import days, noncurrent
from s3 import b64, endpoint_of, etag, joined_etag, text, texts, with_endpoint
from s3_stores import ANN, ROOT, basic
from waiting import wait_for

RELEASE_1_6, RELEASE_1_7 = "dd3da6e7", "92c5e61c"
PARTS = [b"first part", b"end"]
CONTENT = b"".join(PARTS)
KEY = "/home/ann/old"
EARLIER_DATE = "Wed, 01 Jan 2020 00:00:00 GMT"
VERSIONING = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
# These actions of a lifecycle rule expire an object from OLD_DATE at once, or only after centuries.
DUE = days(30)
NOT_DUE = days(90000)
# The import prints these texts for what it could not carry over.
NEW_TIMES = "the modification times of 1 object"
RULES_OMITTED = "the lifecycle rules: larder's bucket already had objects"


def rules(**actions):
    """Returns a document with a rule for all objects under each ID."""
    listed = "".join(f"<Rule><ID>{name}</ID><Status>Enabled</Status><Filter/>{action}</Rule>"
                     for name, action in actions.items())
    return f"<LifecycleConfiguration>{listed}</LifecycleConfiguration>".encode()


class TimesTest(ImportTest):
    def setUp(self):
        self.source = endpoint_of(self.new_cluster(**with_endpoint(volumes=1)).master)
        self.put_at_source("/home")
        self.put_old_object_at_source(KEY)

    def put_old_object_at_source(self, key, headers=None):
        """Stores an object in the source as if it had been uploaded in PARTS, long ago."""
        self.put_at_source(key, CONTENT, import_claim(OLD_MS, PARTS) | (headers or {}))

    def start_destination(self):
        secret = Secret().options
        accounts = file_with("%s %s keys\n%s %s read,write /home/ann/\n" % (*ROOT, *ANN))
        self.cluster = self.start_s3_store("--credentials", accounts, *secret, account=ROOT, volumes=1,
                                           volume_options=secret)
        self.master_url = self.cluster.url

    def native(self, method, path, body=None, headers=None, account=ROOT):
        return fetch(method, self.master_url + path, body, basic(account) | (headers or {}))

    def assert_has_old_time_and_etag(self, key=KEY):
        headers = self.ok(self.s3.head(key)).headers
        self.assertEqual(headers["last-modified"], OLD_DATE)
        self.assertEqual(headers["etag"], joined_etag(PARTS))

    def assert_has_new_time_and_etag(self, key):
        headers = self.ok(self.s3.head(key)).headers
        self.assertNotEqual(headers["last-modified"], OLD_DATE, key)
        self.assertNotEqual(headers["etag"], joined_etag(PARTS), key)


class Times(TimesTest):
    def setUp(self):
        super().setUp()
        self.start_destination()

    def test_every_way_to_read_shows_the_kept_time(self):
        self.run_import(copied=1)
        self.assert_has_old_time_and_etag()
        self.assertEqual(text(self.s3.get("/home"), "Contents/LastModified"), OLD_ISO)
        self.assertEqual(self.s3.get(KEY, partNumber=2).body, PARTS[1])
        [listed] = json.loads(self.native("GET", "/home/?list&sizes").body)["values"]
        self.assertEqual(listed["time"], OLD_MS)

        # The native API redirects to a volume server.
        headers = self.ok(self.native("GET", KEY)).headers
        self.assertIn("larder-volume", headers["server"])
        self.assertEqual(headers["last-modified"], OLD_DATE)
        self.expect(self.native("GET", KEY, headers={"If-Modified-Since": OLD_DATE}), 304)

    def test_a_write_is_judged_by_the_kept_time(self):
        self.run_import(copied=1)
        self.expect(self.s3.put(KEY, b"new", {"If-Unmodified-Since": EARLIER_DATE}), 412)
        self.ok(self.s3.put(KEY, b"new", {"If-Unmodified-Since": OLD_DATE}))

        self.assert_has_new_time_and_etag(KEY)
        self.expect(self.s3.put(KEY, b"newer", {"If-Unmodified-Since": OLD_DATE}), 412)

    def test_a_future_time_is_not_kept(self):
        tomorrow_ms = int(time.time() + 24 * 60 * 60) * 1000

        response = self.ok(self.s3.put(self.bucket + "/k", b"x", import_claim(tomorrow_ms)))
        self.assertNotIn("larder-modified", response.headers)
        # Only a request with the import's header is told a kept time, so this HEAD has a dummy claim.
        response = self.ok(self.s3.head(self.bucket + "/k", import_claim(modified_ms=0)))
        self.assertNotIn("larder-modified", response.headers)

    def test_the_same_bytes_with_a_new_time_are_copied_again(self):
        self.run_import(copied=1)
        five_seconds_later = OLD_MS + 5000
        self.put_at_source(KEY, CONTENT, import_claim(five_seconds_later, PARTS))

        self.run_import(copied=1)
        self.assertEqual(self.s3.head(KEY).headers["last-modified"], "Thu, 02 Jan 2020 03:04:10 GMT")
        self.run_import(copied=0, unchanged=1)

    def test_a_history_keeps_the_order_of_its_writes(self):
        self.ok(self.s3.put("/home"))
        self.ok(self.s3.put("/home", VERSIONING, versioning=""))
        self.ok(self.s3.put(KEY, b"my own"))
        self.run_import("--overwrite", copied=1)

        # The listing has the newest version first, and orders the versions by the time of their writes.
        imported, own = json.loads(self.native("GET", "/home/?list&versions").body)["versions"]
        self.assertGreater(imported["time"], own["time"])

        # The replaced version has been noncurrent only since the import, so it must stay. /home/z sorts after
        # KEY, and its expiry shows that the lifecycle job has passed that version.
        self.ok(self.s3.put("/home/z", b"x", import_claim(OLD_MS)))
        document = rules(old=noncurrent(NoncurrentDays=9) + days(9))
        self.ok(self.s3.put("/home", document, lifecycle=""))
        wait_for("the objects expire", lambda: not texts(self.s3.get("/home"), "Contents/Key"))
        self.assertEqual(self.s3.get(KEY, versionId=own["version"]).body, b"my own")

    def test_an_ordinary_access_key_cannot_choose_a_time(self):
        self.run_import(copied=1)
        ann = endpoint_of(self.cluster.master, account=ANN)
        claim = import_claim(OLD_MS, PARTS)
        # Larder-Modified and Larder-Joined are the stored headers that hold a kept time and a multipart ETag.
        forged = {"Larder-Modified": str(OLD_MS), "Larder-Time": str(OLD_MS), "Last-Modified": OLD_DATE,
                  "Larder-Joined": joined_etag(PARTS).strip('"')}

        # The claim is refused on every route: with 403 where an import may send it, and otherwise with 501.
        self.expect(ann.put("/home/ann/claimed", CONTENT, claim), 403)
        self.expect(ann.copy(KEY, "/home/ann/claimed", claim), 501)
        self.expect(ann.post("/home/ann/claimed", None, claim, uploads=""), 501)
        self.expect(self.post_form("ann/claimed", claim), 403, 501)
        self.expect(self.native("PUT", "/home/ann/claimed", CONTENT, claim, account=ANN), 403)
        self.expect(self.s3.head("/home/ann/claimed"), 404)

        # Nobody can pass the claim off as part of a URL that an administrator has signed.
        request = self.s3.request_head("PUT", "/home/ann/claimed", expires=60).decode()
        _method, signed_path, *_ = request.split()
        self.expect(fetch("PUT", f"http://{self.s3.host}{signed_path}", CONTENT, claim), 403)

        # The stored headers themselves are ignored, and no copy inherits them.
        self.ok(ann.put("/home/ann/put", CONTENT, forged))
        self.ok(ann.copy(KEY, "/home/ann/copy", forged))
        self.ok(ann.copy(KEY, "/home/ann/replaced", forged | {"x-amz-metadata-directive": "REPLACE"}))
        upload = text(self.ok(ann.post("/home/ann/parts", None, forged, uploads="")), "UploadId")
        self.ok(ann.put("/home/ann/parts", CONTENT, forged, uploadId=upload, partNumber=1))
        self.ok(ann.complete("/home/ann/parts", upload, [CONTENT], forged))
        self.expect(self.post_form("ann/form", forged), 204)
        self.expect(self.native("PUT", "/home/ann/native", CONTENT, forged, account=ANN), 201)
        self.expect(self.native("PUT", f"/home/ann/native-copy?from={KEY}", b"", forged, account=ANN), 201)
        for name in "put", "copy", "replaced", "parts", "form", "native", "native-copy":
            self.assert_has_new_time_and_etag("/home/ann/" + name)

    def test_a_policy_that_allows_everything_cannot_choose_a_time(self):
        secret_key = "the-secret-of-app"
        run_larder("key", "add", "app", "--policy", "readwrite", "--import-secret", "-", data=secret_key,
                   env=self.environment())
        app = endpoint_of(self.cluster.master, account=("app", secret_key))
        self.ok(self.s3.put("/home"))

        self.ok(app.put(KEY, CONTENT, import_claim(OLD_MS, PARTS)))

        self.assert_has_new_time_and_etag(KEY)

    def post_form(self, name, extra_fields):
        """Uploads CONTENT as ann with a signed browser form."""
        access_key, secret_key = ANN
        conditions = [{"bucket": "home"}, {"key": name}]
        conditions += [{field: value} for field, value in extra_fields.items()]
        policy = b64(json.dumps({"expiration": "2100-01-01T00:00:00Z", "conditions": conditions}).encode())
        signature = b64(hmac.digest(secret_key.encode(), policy.encode(), "sha1"))
        fields = {"key": name, "AWSAccessKeyId": access_key, "policy": policy, "signature": signature}

        curl_options = []
        for field, value in (fields | extra_fields).items():
            curl_options += ["--form-string", f"{field}={value}"]
        return curl(*curl_options, "-F", "file=@-", f"http://{self.s3.host}/home", data=CONTENT)


class Expiry(TimesTest):
    def setUp(self):
        super().setUp()
        self.start_destination()

    def test_a_rule_that_only_larder_has_stops_the_import(self):
        self.ok(self.s3.put("/home"))
        self.ok(self.s3.put("/home", rules(tidy=DUE), lifecycle=""))

        warning = f"rule 'tidy' would delete {KEY}"
        self.assertIn(warning, self.run_import("--dry-run", status=1, copied=0))
        self.assertIn(warning, self.run_import(status=1, copied=0))
        self.expect(self.s3.head(KEY), 404)

        self.assertIn(warning, self.run_import("--replace-settings", status=1, copied=0))

        # With --overwrite-settings, the source's harmless rule replaces that rule, and the object arrives.
        self.put_at_source("/home", rules(archive=NOT_DUE), lifecycle="")
        output = self.run_import("--overwrite-settings", copied=1)
        self.assertIn("removed the lifecycle rules of /home/", output)
        self.assertEqual(text(self.s3.get("/home", lifecycle=""), "Rule/ID"), "archive")
        self.assert_has_old_time_and_etag()

    def test_a_bucket_with_old_versions_of_its_own_does_not_get_the_rules(self):
        self.put_at_source("/home", rules(tidy=noncurrent(NoncurrentDays=1)), lifecycle="")
        self.ok(self.s3.put("/home"))
        self.ok(self.s3.put("/home", VERSIONING, versioning=""))
        self.ok(self.s3.put("/home/own", b"my own"))
        self.expect(self.s3.delete("/home/own"), 204)

        self.assertIn(RULES_OMITTED, self.run_import(copied=1))
        self.assertIn("could delete objects", self.run_import("--replace-settings", status=1, errors=1))
        self.expect(self.s3.get("/home", lifecycle=""), 404)

    def test_an_expiry_must_leave_the_old_version_that_the_source_would_keep(self):
        self.put_at_source("/home", VERSIONING, versioning="")
        self.put_at_source("/home", rules(tidy=NOT_DUE), lifecycle="")
        self.ok(self.s3.put("/home"))
        self.ok(self.s3.put("/home", VERSIONING.replace(b"Enabled", b"Suspended"), versioning=""))

        output = self.run_import(status=1, copied=0)
        self.assertIn("Run 'larder bucket home --versioning on'", output)
        self.expect(self.s3.get("/home", lifecycle=""), 404)

        self.ok(self.s3.put("/home", VERSIONING, versioning=""))
        self.run_import(copied=1)
        self.ok(self.s3.get("/home", lifecycle=""))

    def test_the_rules_wait_for_a_complete_comparison(self):
        self.run_import(copied=1)
        self.put_at_source("/home", rules(tidy=NOT_DUE), lifecycle="")
        self.ok(self.s3.put("/home/own", b"my own"))
        listings = itertools.count(1)  # The import's third listing of the source is its final comparison.

        def break_comparison(request, body):
            is_comparison = "list-type=2" in request and next(listings) > 2
            return b"?" * len(body) if is_comparison else body

        output = self.run_import(status=1, url=self.relay(break_comparison))
        self.assertIn(RULES_OMITTED, output)
        self.expect(self.s3.get("/home", lifecycle=""), 404)

        # A bucket that has only imported objects gets the rules, as after an interrupted import.
        self.expect(self.s3.delete("/home/own"), 204)
        self.run_import(unchanged=1)
        self.assertEqual(text(self.s3.get("/home", lifecycle=""), "Rule/ID"), "tidy")

    def test_a_deleted_object_that_both_stores_expire_is_no_difference(self):
        self.put_at_source("/home", VERSIONING, versioning="")
        self.run_import(copied=1)
        # A rule would stamp this delete marker as "expired". It has no stamp, like any after a rebuild.
        self.expect(self.s3.delete(KEY), 204)
        self.ok(self.s3.put("/home", rules(tidy=days(1000)), lifecycle=""))

        # The source seems to have the same rule, which it has not applied yet.
        self.put_at_source("/home", rules(tidy=days(9999)), lifecycle="")
        url = self.relay(lambda _, body: body.replace(b"<Days>9999<", b"<Days>1000<"))
        self.run_import(url=url, copied=0, kept=0, expired=1)

    def test_an_expiry_is_not_taken_for_a_deletion(self):
        self.put_at_source("/home", VERSIONING, versioning="")
        self.put_old_object_at_source("/home/deleted")
        self.run_import(copied=2)
        self.expect(self.s3.delete("/home/deleted"), 204)
        self.ok(self.s3.put("/home", rules(tidy=DUE), lifecycle=""))
        wait_for("the object expires", lambda: self.s3.head(KEY).status == 404)

        # The import removes the rule, and copies the expired KEY again. The user's deletion stands.
        output = self.run_import("--overwrite-settings", status=1, copied=1, kept=1)
        self.assertIn("kept /home/deleted: it was deleted in larder", output)
        self.assert_has_old_time_and_etag()


class EarlierRelease(TimesTest):
    def setUp(self):
        """The source is part of each fixture."""

    def import_and_upgrade(self, commit, key, bucket_headers=None, object_headers=None):
        """Starts a source with one old object, and a store into which that release has imported it."""
        fixture = Fixture(self, commit, "import-of-old-object")
        # The source needs release 1.7, the first that can give an object an old time.
        source = self.start_source(build_release(RELEASE_1_7) if fixture.is_new else BIN)
        cluster = self.start_s3_store(volumes=1, release=fixture.programs)
        self.master_url = cluster.url
        if fixture.is_new:
            self.put_at_source("/" + key.split("/")[1], b"", bucket_headers)
            self.put_old_object_at_source(key, object_headers)
            self.run_import(programs=fixture.programs, copied=1)
        fixture.load(source, cluster)
        source.restart_as(BIN)
        cluster.restart_as(BIN)

    def test_the_imports_of_release_1_6_are_not_duplicated(self):
        self.import_and_upgrade(RELEASE_1_6, "/vault/locked", WITH_LOCK, LOCK)

        self.assertIn(NEW_TIMES, self.run_import("vault", copied=0, updated=0, unchanged=1))
        self.assertEqual(len(self.versions("/vault")), 1)
        self.assertEqual(self.s3.head("/vault/locked").headers["etag"], etag(CONTENT))

    def test_a_time_that_release_1_7_has_kept_survives_the_upgrade(self):
        self.import_and_upgrade(RELEASE_1_7, KEY)

        self.assert_arrived(KEY)
        self.assert_has_old_time_and_etag()
        self.run_import(copied=0, unchanged=1)
