"""`larder import` brings the old versions and delete markers of a real MinIO, and its encryption.

`self.source` is a client of MinIO, and `self.s3` of larder. run_import() checks the exit status, and its
other keywords are counts that the import's summary must show. give_history() adds versions to a key of MinIO,
with None for a delete marker. assert_same_history() compares the inventories of both stores, which have the
order, times, ETags, contents, headers, tags and locks of all versions.
"""

import csv
import json
import os
import random
import threading
from concurrent.futures import ThreadPoolExecutor

from http_relay import HttpRelay, Response
from imported_users import policy, statement
from importing import (DEFAULT_RETENTION, HEADERS, LOCK, ODD_KEYS, WITH_LOCK, ImportTest, hold, retention,
                       tagging)
from real_minio import Minio
from s3 import PART, S3, text
from s3_stores import ROOT, credentials
from store_keys import Site, bytes_below
from supervised import ServerTest

FINAL_RUN = "--delete", "--replace-settings"
BYPASS = {"x-amz-bypass-governance-retention": "true"}
ENCRYPTION = "x-amz-server-side-encryption"
SSE_S3, SSE_KMS = {ENCRYPTION: "AES256"}, {ENCRYPTION: "aws:kms"}
KMS_BY_DEFAULT = (b"<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault>"
                  b"<SSEAlgorithm>aws:kms</SSEAlgorithm><KMSMasterKeyID>test</KMSMasterKeyID>"
                  b"</ApplyServerSideEncryptionByDefault></Rule></ServerSideEncryptionConfiguration>")
EXPIRY = (b"<LifecycleConfiguration><Rule><ID>tidy</ID><Status>Enabled</Status><Filter/>"
          b"<NoncurrentVersionExpiration><NoncurrentDays>30</NoncurrentDays></NoncurrentVersionExpiration>"
          b"</Rule></LifecycleConfiguration>")


def compliance(year):
    return {"x-amz-object-lock-mode": "COMPLIANCE",
            "x-amz-object-lock-retain-until-date": f"{year}-01-02T03:04:05.678Z"}


class HistoryTest(ImportTest):
    def start(self, *options, encrypts=True):
        self.minio = Minio(self, MINIO_KMS_SECRET_KEY="test:" + "A" * 43 + "=")
        self.source = self.minio.s3
        self.start_larder(*options, encrypts=encrypts)

    def start_larder(self, *options, encrypts):
        """The store has no root password, so it can encrypt only with declared disks."""
        self.larder = self.start_s3_store(*credentials(self), *options, account=ROOT, volumes=1,
                                          volume_options=["--encrypted-disks"] * encrypts)
        self.master_url = self.larder.url

    def create_versioned(self, bucket):
        self.put_at_source(bucket)
        self.set_versioning(bucket, "Enabled")

    def destroy(self, key, *positions):
        """Destroys versions in MinIO. The oldest has the position 0."""
        ids = self.ids_of(self.source, key)
        for position in positions:
            self.expect(self.source.delete(key, versionId=ids[position]), 204)

    def fill_suspended_bucket(self):
        """Each key of /paused is named after the place of its version "null"."""
        self.put_at_source("/paused")
        self.give_history("/paused/oldest", b"null")
        self.set_versioning("/paused", "Enabled")
        for name in "oldest", "middle", "newest", "marker":
            self.give_history("/paused/" + name, b"first")

        self.set_versioning("/paused", "Suspended")
        self.give_history("/paused/middle", b"null")
        self.set_versioning("/paused", "Enabled")
        self.give_history("/paused/middle", b"last")

        self.set_versioning("/paused", "Suspended")
        self.give_history("/paused/newest", b"null")
        self.give_history("/paused/marker", None)

    def fill_locked_bucket(self):
        """The default retention of /vault comes last, so none of its versions has it."""
        self.put_at_source("/vault", b"", WITH_LOCK)
        for headers in compliance(2080), {}, LOCK, compliance(2040):
            self.give_history("/vault/contract", b"same", headers=headers)
        self.put_at_source("/vault", DEFAULT_RETENTION, object_lock="")


class Move(HistoryTest):
    def change_at_random(self, pick):
        """Makes one change in MinIO, which may refuse it."""
        bucket = pick(["/states", "/paused", "/vault"])
        key = f"{bucket}/busy-{pick('abc')}"
        word = pick([b"x", b"y", b"a longer text"])
        version = {"versionId": pick(self.ids_of(self.source, key) or ["null"])}
        changes = [
            lambda: self.put_at_source(key, word),
            lambda: self.put_at_source(key, word, SSE_S3),
            lambda: self.source.delete(key),
            lambda: self.source.put(key, tagging(word), tagging="", **version),
        ]
        if bucket == "/vault":
            changes.append(lambda: self.set_lock(key, hold(pick(["ON", "OFF"])), legal_hold="", **version))
        else:
            changes.append(lambda: self.source.delete(key, **version))
        pick(changes)()

    def set_lock(self, key, document, **query):
        if self.source.head(key, versionId=query["versionId"]).status == 200:
            self.put_at_source(key, document, BYPASS, **query)

    def test_the_final_run_leaves_both_stores_equal_although_minio_was_in_use(self):
        self.start()
        buckets = "/states", "/paused", "/vault", "/secret"
        self.create_versioned("/states")
        for name in ODD_KEYS:
            content = b"" if name.endswith("/") else name.encode()
            self.give_history("/states/" + name, content, content, headers=HEADERS)
        self.give_history("/states/revived", b"a", None, None, b"a")
        self.give_history("/states/deleted", b"a", b"b", None)
        self.give_history("/states/destroyed", b"a", b"b")
        self.give_parts("/states/parts", [PART + b"x", b"end"], HEADERS)
        self.give_history("/states/parts", b"small")
        self.put_at_source("/states", EXPIRY, lifecycle="")
        self.fill_suspended_bucket()
        self.fill_locked_bucket()
        self.create_versioned("/secret")
        self.give_parts("/secret/key", [PART, b"end"], SSE_S3)
        self.give_history("/secret/key", b"one", b"two", headers=SSE_S3)

        # The dry run shows the history's size and the permanent locks, and changes nothing.
        output = self.run_import("--dry-run", "vault", to_copy=1, old_versions=3)
        self.assertRegex(output, r"old versions +3  12B to copy")
        self.assertIn("2 versions (8B) would get a compliance lock, which nobody can lift. "
                      "The last ends at 2080-01-02T03:04:05.678Z", output)
        self.assertRegex(output, r"/vault/contract, version \S+, with a compliance lock until 2080")
        self.expect(self.s3.head("/vault"), 404)

        # MinIO changes before each of the responses that two imports get. They may notice differences.
        pick, lock = random.Random(int(os.environ.get("SEED", "1"))).choice, threading.Lock()
        is_in_use = True

        def change_minio(_request, body):
            with lock:
                if is_in_use:
                    self.change_at_random(pick)
            return body

        url = self.relay(change_minio)
        for _ in range(2):
            output = self.finish(self.start_import(url=url))
            self.assertNotRegex(output, "could not (?!be verified)|closed|left out")
        is_in_use = False

        # The history also changes between the runs.
        first, _, governed, _ = self.ids_of(self.source, "/vault/contract")
        self.set_lock("/vault/contract", retention("COMPLIANCE", 2081), retention="", versionId=first)
        self.set_lock("/vault/contract", hold("OFF"), legal_hold="", versionId=governed)
        self.destroy("/states/deleted", -1)
        self.destroy("/states/destroyed", 0, 1)
        self.set_versioning("/paused", "Enabled")
        self.give_history("/paused/newest", b"while", b"enabled")
        self.set_versioning("/paused", "Suspended")
        self.give_history("/paused/oldest", b"another null")

        table = os.path.join(self.minio.dir, "ids.csv")
        output = self.run_import(*FINAL_RUN, "--version-ids", table, url=url, left_out=0, surplus=0)
        self.assert_same_history(*buckets)
        self.assertNotRegex(output, "ACLs|checksums|multipart uploads|the encryption|version IDs")
        self.assertEqual(text(self.s3.get("/paused", versioning=""), "Status"), "Suspended")
        self.assertEqual(text(self.s3.get("/states", lifecycle=""), "Rule/ID"), "tidy")

        # The table has each version's two IDs, and a suspended bucket's "null" stays "null".
        expected = [
            [*old["Key"][1:].split("/", 1), old["VersionId"], new["VersionId"]]
            for bucket in buckets
            for old, new in zip(*(self.listed_versions(s3, bucket) for s3 in (self.source, self.s3)))
        ]
        with open(table, newline="") as file:
            heading, *rows = csv.reader(file)
        self.assertEqual(heading, ["bucket", "key", "source_id", "larder_id"])
        self.assertCountEqual(rows, expected)
        self.assertIn(["paused", "middle", "null", "null"], rows)

        self.run_import(*FINAL_RUN, url=url, copied=0, old_versions=0, delete_markers=0, tags_or_locks=0,
                        destroyed=0)

    def test_a_history_that_spans_pages_keeps_its_order(self):
        """A page has 1,000 versions."""
        self.start()
        self.create_versioned("/states")
        keys = [f"/states/k +%{number % 7}" for number in range(1030)]
        with ThreadPoolExecutor(4) as pool:
            list(pool.map(self.put_at_source, keys, (b"%d" % number for number in range(len(keys)))))

        self.run_import(copied=7, old_versions=1023)
        self.run_import("--delete", unchanged=7, old_versions=0, destroyed=0)

        def order(s3):
            entries = self.listed_versions(s3, "/states")
            return [(entry["Key"], entry["ETag"], entry["LastModified"]) for entry in entries]

        self.assertEqual(order(self.s3), order(self.source))

    def test_the_history_of_a_key_that_minio_has_begun_to_hide_stays(self):
        self.start()
        self.create_versioned("/states")
        self.give_history("/states/a/live", b"1", b"2")
        self.give_history("/states/a/deleted", b"1", None)
        self.run_import(old_versions=2)
        versions = self.versions("/states")

        self.put_at_source("/states/a", b"This hides both keys.")
        self.run_import("--delete", copied=1, destroyed=0)

        self.assertLess(set(versions), set(self.versions("/states")))


class KillingRelay(HttpRelay):
    """Kills the import whenever the store has carried out a change that no earlier run has asked for."""

    def __init__(self, target, kill):
        self.kill, self.seen = kill, set()
        super().__init__(target)

    def respond(self, request):
        response = self.forward(request)
        step = request.method, request.path, request.headers.get("x-amz-larder-import-after"), request.body
        if request.method in ("GET", "HEAD") or step in self.seen:
            return response

        self.seen.add(step)
        self.kill()
        return Response(503)


class Kills(HistoryTest):
    def import_with_kills(self, *options, after_each=lambda: None):
        """Repeats the import until a run is not killed, and returns the number of kills."""
        def kill():
            process.kill()
            process.wait()

        endpoint = self.enterContext(KillingRelay(self.s3.host, kill))
        master = self.enterContext(KillingRelay(self.larder.master.address, kill))
        self.master_url = master.url
        kills = 0
        while True:
            process = self.start_import("--endpoint", endpoint.url, *options)
            output = self.finish(process)
            if process.returncode >= 0:
                self.assertEqual(process.returncode, 0, output)
                return kills
            kills += 1
            after_each()

    def test_a_kill_after_any_step_adds_no_version_and_lengthens_no_lock(self):
        self.start()
        self.fill_suspended_bucket()
        self.fill_locked_bucket()
        self.give_history("/vault/gone", b"x", None, None)
        self.put_at_source("/vault", EXPIRY, lifecycle="")
        public = policy(statement("Allow", "GetObject", "vault/*", Principal="*"))
        self.put_at_source("/vault", json.dumps(public).encode(), policy="")
        originals = {bucket: self.inventory(self.source, bucket) for bucket in ("/paused", "/vault")}
        current = {key: self.source.get(key) for keys in originals.values() for key in keys}

        def check_partial_import():
            for bucket, keys in originals.items():
                if self.s3.head(bucket).status == 404:
                    continue

                # Each key has the beginning of its history, with the very same locks.
                arrived = self.inventory(self.s3, bucket)
                for key, versions in arrived.items():
                    self.assertEqual([facts | {"IsLatest": None} for facts in versions],
                                     [facts | {"IsLatest": None} for facts in keys[key][-len(versions):]])

                # Nobody gets an old version as the current object, and no rule applies too early.
                for key in keys:
                    for client in self.s3, S3(self.s3.port):
                        response = client.get(key)
                        if response.status == 200:
                            self.assertEqual(response.body, current[key].body)
                if arrived != keys:
                    self.expect(self.s3.get(bucket, lifecycle=""), 404)

        version_count = sum(len(versions) for keys in originals.values() for versions in keys.values())
        kills = self.import_with_kills("--jobs", "1", after_each=check_partial_import)
        self.assertGreater(kills, version_count)
        self.assert_same_history(*originals)
        self.assertEqual(text(self.s3.get("/vault", lifecycle=""), "Rule/ID"), "tidy")
        self.assertEqual(S3(self.s3.port).get("/vault/contract").body, b"same")

        # The open bucket needs an option, because a client could have deleted what a killed run has copied.
        self.give_history("/vault/contract", b"same", b"same", None, headers=compliance(2050))
        self.give_history("/paused/middle", b"another null")
        self.destroy("/vault/gone", 1)
        self.assertGreater(self.import_with_kills(*FINAL_RUN, "--copy-deleted"), 4)
        self.assert_same_history(*originals)


class ClosedBucket(HistoryTest):
    def setUp(self):
        """The import is killed when /states/key has only its old version."""
        super().setUp()
        self.start()
        self.create_versioned("/states")
        self.give_history("/states/key", b"old", b"current")

        def kill_after_upload(request):
            response = relay.forward(request)
            if request.method == "PUT" and request.path.startswith("/states/key"):
                process.kill()
                process.wait()
            return response

        relay = self.enterContext(HttpRelay(self.s3.host))
        relay.respond = kill_after_upload
        process = self.start_import("--endpoint", relay.url)
        self.finish(process)
        self.assertEqual(len(self.ids_of(self.s3, "/states/key")), 1)

    def test_only_the_import_changes_the_policy(self):
        public = json.dumps(policy(statement("Allow", "GetObject", "states/*", Principal="*"))).encode()

        for response in self.s3.put("/states", public, policy=""), self.s3.delete("/states", policy=""):
            self.assertIn(b"until 'larder import' has copied", self.expect(response, 409).body)
        self.expect(self.s3.get("/states/key"), 403)

        self.run_import()
        self.assertEqual(self.s3.get("/states/key").body, b"current")
        self.expect(self.s3.put("/states", public, policy=""), 204)

    def test_an_admin_opens_it_without_the_source(self):
        self.expect(self.s3.delete("/states", {"x-amz-larder-import": "true"}, policy=""), 204)

        self.assertEqual(self.s3.get("/states/key").body, b"old")


class Encryption(HistoryTest):
    def test_encrypted_objects_arrive_encrypted_or_only_with_consent(self):
        self.start(encrypts=False)
        self.put_at_source("/plain")
        self.put_at_source("/plain/open", b"open")
        self.put_at_source("/plain/secret", b"secret", SSE_S3)
        self.create_versioned("/secret")
        self.give_history("/secret/key", b"open")
        self.give_history("/secret/key", b"one", b"two", headers=SSE_KMS)
        self.put_at_source("/secret", KMS_BY_DEFAULT, encryption="")

        # A store that cannot encrypt says so in the dry run, and copies none of those objects.
        output = self.run_import("--dry-run", status=1, to_copy=1, not_encryptable=3)
        self.assertIn("allow-unencrypted", output)
        self.assertIn("Not carried:\n  secret: default encryption", output)
        output = self.run_import(status=1, copied=1, old_versions=1)
        self.assertIn("until an import completes them: /secret/\n", output)
        self.expect(self.s3.head("/plain/secret"), 404)
        self.assertEqual(len(self.versions("/secret")), 1)

        # With the user's consent, they arrive as plain text.
        self.start_larder("--allow-unencrypted", encrypts=False)
        for options in ["--dry-run"], []:
            self.assertIn("Not carried:\n  the encryption of 3 objects", self.run_import(*options))

        # A store that can encrypt is asked to, for exactly those objects.
        self.start_larder(encrypts=True)
        asked = []

        def note_upload(request):
            if request.method == "PUT" and request.path.count("/") > 1:
                asked.append((request.path, request.headers.get(ENCRYPTION, "")))

        endpoint = self.enterContext(HttpRelay(self.s3.host, note_upload))
        output = self.run_import("--endpoint", endpoint.url, copied=3, old_versions=2)
        self.assertNotIn("encryption of", output)
        self.assertCountEqual(asked, [("/plain/open", ""), ("/plain/secret", "AES256"), ("/secret/key", ""),
                                      ("/secret/key", "AES256"), ("/secret/key", "AES256")])
        algorithm = "Rule/ApplyServerSideEncryptionByDefault/SSEAlgorithm"
        self.assertEqual(text(self.s3.get("/secret", encryption=""), algorithm), "AES256")

        # The versions from a KMS have new ETags, and are still recognized.
        self.run_import(*FINAL_RUN, unchanged=3, old_versions=0, destroyed=0)
        ids = self.ids_of(self.s3, "/secret/key")
        contents = [self.s3.get("/secret/key", versionId=version).body for version in ids]
        self.assertEqual(contents, [b"open", b"one", b"two"])


class StoreKey(HistoryTest, ServerTest):
    def test_an_encrypted_history_gets_the_key_of_the_store(self):
        self.source = Minio(self, MINIO_KMS_SECRET_KEY="test:" + "A" * 43 + "=").s3
        site, secret = Site(self), os.urandom(40)
        site.env |= dict(zip(("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"), self.source.account))
        self.s3, url = site.s3, "http://" + self.source.host
        self.create_versioned("/secret")
        self.give_history("/secret/key", b"", secret, None, headers=SSE_S3 | HEADERS)
        self.give_parts("/secret/key", [PART, secret], SSE_S3)
        site.larder("import", url)

        self.give_history("/secret/key", PART + secret, secret, headers=SSE_S3)
        self.assertNotIn("encryption of", site.larder("import", *FINAL_RUN, url))

        copies, originals = (self.inventory(s3, "/secret")["/secret/key"] for s3 in (self.s3, self.source))
        for version in copies + originals:
            version.pop("ETag", None)  # That of an encrypted object may change.
        self.assertEqual(copies, originals)
        self.assertFalse(secret in bytes_below(site.server / "a", site.server / "b"))
