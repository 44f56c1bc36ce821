"""After seeded random changes to a real MinIO, one `larder import` catches up.

`self.source` is MinIO, and `self.s3` is larder. run_import() checks the exit status, and its other keywords
are counts that the import's summary must show. MinIO starts with three empty buckets, of which /vault has
object lock. Set SEED and ROUNDS to try other changes.
"""

import json
import os
import random
import re
from concurrent.futures import ThreadPoolExecutor

import access
from harness import md5
from imported_users import policy, statement
from importing import DEFAULT_RETENTION, LOCK, WITH_LOCK, ImportTest, hold, retention, tagging
from real_minio import Minio
from receivers import Receiver, targets_file
from s3 import S3, b64, text, texts
from s3_stores import ROOT, credentials

SEED = int(os.environ.get("SEED", "1"))
ROUNDS = int(os.environ.get("ROUNDS", "8"))
BUCKETS = "/plain", "/history", "/vault"
NAMES = "a", "b c+", "dir/d", "dir/", "e"
CATCH_UP = "--delete", "--replace-settings", "--leave-locked-versions"
BYPASS = {"x-amz-bypass-governance-retention": "true"}
# These elements of each setting are compared.
SETTINGS = {
    "versioning": ["Status"],
    "object_lock": ["ObjectLockEnabled", "Rule/DefaultRetention/Days"],
    "tagging": ["TagSet/Tag/Value"],
    "lifecycle": ["Rule/Expiration/Days"],
    "notification": ["QueueConfiguration/Event"],
    "encryption": ["Rule/ApplyServerSideEncryptionByDefault/SSEAlgorithm"],
}


VERSIONING = b"<VersioningConfiguration><Status>%s</Status></VersioningConfiguration>"
NOTIFICATIONS = b"<NotificationConfiguration>%s</NotificationConfiguration>"
WEBHOOK_RULE = (b"<QueueConfiguration><Id>1</Id><Event>s3:%s:*</Event>"
                b"<Queue>arn:minio:sqs::app:webhook</Queue></QueueConfiguration>")
EXPIRY = (b"<LifecycleConfiguration><Rule><ID>1</ID><Status>Enabled</Status><Filter/>"
          b"<Expiration><Days>%d</Days></Expiration></Rule></LifecycleConfiguration>")
ENCRYPTION = (b"<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault>"
              b"<SSEAlgorithm>AES256</SSEAlgorithm></ApplyServerSideEncryptionByDefault>"
              b"</Rule></ServerSideEncryptionConfiguration>")


class Changes(ImportTest):
    def setUp(self):
        receiver = Receiver(self)
        self.minio = Minio(self, MINIO_NOTIFY_WEBHOOK_ENABLE_app="on",
                           MINIO_NOTIFY_WEBHOOK_ENDPOINT_app="http://127.0.0.1:%d" % receiver.port,
                           MINIO_KMS_SECRET_KEY="test:" + "A" * 43 + "=")
        self.source = self.minio.s3
        self.quotas = {}  # These are the quotas that the test has set in MinIO with mc, by bucket.
        larder = self.start_s3_store(*credentials(self), "--webhooks", targets_file(app=Receiver(self)),
                                     volume_options=["--encrypted-disks"], account=ROOT, volumes=1)
        self.master_url = larder.url
        for bucket in BUCKETS:
            self.put_at_source(bucket, b"", WITH_LOCK if bucket == "/vault" else None)

    def try_put_at_source(self, path, body, headers=None, **query):
        """MinIO refuses some random changes, such as a shorter compliance lock."""
        headers = {"content-md5": b64(bytes.fromhex(md5(body))), **(headers or {})}
        self.assertLess(self.source.put(path, body, headers, **query).status, 500)

    def change_object(self, pick):
        """Makes one random change to an object in MinIO. pick() chooses an item of a list, so an item that
        is repeated is more likely."""
        bucket = pick(BUCKETS + ("/vault",))
        name = pick(NAMES)
        key = f"{bucket}/{name}"
        word = pick(["x", "y", "a longer text"])
        body = b"" if key.endswith("/") else word.encode()
        headers = pick([{}, {"x-amz-meta-note": word}, {"x-amz-tagging": "k=first"}, LOCK])
        if headers is LOCK and bucket != "/vault":
            headers = {}

        def put():
            self.try_put_at_source(key, body, headers)

        def put_multipart():
            if body and bucket not in self.quotas and not self.has_setting(bucket, "encryption"):
                self.give_parts(key, [body], headers)

        def replace_metadata():
            self.source.copy(key, key, {"x-amz-metadata-directive": "REPLACE", "x-amz-meta-a": word})

        def set_tags():
            self.try_put_at_source(key, tagging(word.encode()), tagging="")

        def delete_tags():
            self.source.delete(key, tagging="")

        def delete():
            self.source.delete(key)

        def destroy_newest_version():
            version = self.source.head(key).headers.get("x-amz-version-id")
            markers = texts(self.source.get(bucket, versions="", prefix=name), "DeleteMarker/VersionId")
            if version or markers:
                self.source.delete(key, BYPASS, versionId=version or markers[0])

        changes = [put, put, put, put_multipart, replace_metadata, set_tags, delete_tags, delete,
                   destroy_newest_version]
        if bucket == "/vault":
            changes += self.lock_changes(key, pick) * 2
        change = pick(changes)
        change()

    def lock_changes(self, key, pick):
        """Returns functions that each change the object's lock in MinIO."""
        mode = pick(["GOVERNANCE", "GOVERNANCE", "COMPLIANCE"])

        def set_retention():
            year = pick(range(2090, 2110))
            self.try_put_at_source(key, retention(mode, year), BYPASS, retention="")

        def remove_retention():
            self.try_put_at_source(key, b"<Retention></Retention>", BYPASS, retention="")

        def set_legal_hold():
            self.try_put_at_source(key, hold(pick(["ON", "OFF"])), legal_hold="")

        return [set_retention, remove_retention, set_legal_hold]

    def change_setting(self, pick):
        """Sets or removes one random setting of a bucket in MinIO."""
        bucket = pick(BUCKETS)
        number = pick(range(2, 90))
        name = pick([*SETTINGS, "policy", "quota"])
        if pick([True, False]) and self.has_setting(bucket, name):
            self.remove_setting(bucket, name)
        else:
            self.set_setting(bucket, name, number, pick)

    def set_setting(self, bucket, name, number, pick):
        """`number` becomes the setting's size, days or tag. Versioning and object lock have fixed buckets."""
        if name == "quota":
            self.quotas[bucket] = str(number * 10**6)
            self.minio.mc("quota", "set", "--size", f"{number}MB", "store" + bucket)
        elif name == "versioning":
            self.put_at_source("/history", VERSIONING % b"Enabled", versioning="")
        elif name == "object_lock":
            # DEFAULT_RETENTION has 9 days.
            self.put_at_source("/vault", DEFAULT_RETENTION.replace(b"9", b"%d" % number), object_lock="")
        elif name == "notification":
            rule = WEBHOOK_RULE % pick([b"ObjectCreated", b"ObjectRemoved"])
            self.put_at_source(bucket, NOTIFICATIONS % rule, notification="")
        else:
            public = statement("Allow", "GetObject", f"{bucket[1:]}/{pick('abde')}*", Principal="*")
            documents = {
                "tagging": tagging(b"%d" % number),
                "policy": json.dumps(policy(public)).encode(),
                "lifecycle": EXPIRY % number,
                "encryption": ENCRYPTION,
            }
            self.put_at_source(bucket, documents[name], **{name: ""})

    def remove_setting(self, bucket, name):
        if name == "quota":
            self.quotas[bucket] = None
            self.minio.mc("quota", "clear", "store" + bucket)
        elif name == "versioning":
            self.put_at_source("/history", VERSIONING % b"Suspended", versioning="")
        elif name == "object_lock":
            self.put_at_source("/vault", re.sub(b"<Rule>.*</Rule>", b"", DEFAULT_RETENTION), object_lock="")
        elif name == "notification":
            self.put_at_source(bucket, NOTIFICATIONS % b"", notification="")
        else:
            self.expect(self.source.delete(bucket, **{name: ""}), 200, 204)

    def has_setting(self, bucket, name):
        return any(self.settings_of(self.source, bucket)[name])

    def settings_of(self, s3, bucket):
        """Returns a list of values for each of the bucket's settings."""
        found = {}
        for name, paths in SETTINGS.items():
            response = self.expect(s3.get(bucket, **{name: ""}), 200, 404)
            found[name] = [texts(response, path) for path in paths]
        found["policy"] = re.findall(rb"arn:aws:s3:::[^\"]*", s3.get(bucket, policy="").body)
        if s3 is self.source:
            found["quota"] = [self.quotas.get(bucket)]
        else:
            found["quota"] = [text(s3.get(bucket, quota=""), "Bytes")]
        return found

    def state(self, s3):
        """Returns each bucket's settings, and each object's MD5, headers and tags."""
        state = {}
        for bucket in BUCKETS:
            state[bucket] = self.settings_of(s3, bucket)
            for name in NAMES:
                key = f"{bucket}/{name}"
                if s3.head(key).status == 200:
                    state[key] = self.view(s3, key)
        return state

    def test_one_run_catches_up_and_another_changes_nothing(self):
        self.maxDiff = None
        pick = random.Random(SEED).choice

        for round_number in range(ROUNDS):
            for _ in range(30):
                self.change_object(pick)
            for _ in range(10):
                self.change_setting(pick)

            output = self.run_import(*CATCH_UP, kept=0, only_in_larder=0)
            self.assertEqual(self.state(self.s3), self.state(self.source), f"round {round_number}\n{output}")

            # A dry run finds nothing to do, and a real run adds no version.
            self.assertNotIn("would", self.run_import(*CATCH_UP, "--dry-run"))
            before = [self.versions(bucket) for bucket in BUCKETS]
            self.run_import(*CATCH_UP, copied=0, updated=0, deleted=0)
            self.assertEqual([self.versions(bucket) for bucket in BUCKETS], before)

    def test_a_verbatim_deny_does_not_lock_the_import_out(self):
        """larder's bucket already has an untranslated copy of a policy that denies everything to everyone."""
        deny = statement("Deny", "*", Principal="*", Resource=["arn:aws:s3:::plain", "arn:aws:s3:::plain/*"])
        document = json.dumps(policy(deny)).encode()
        self.put_at_source("/plain/key", b"x")
        self.put_at_source("/plain", document, policy="")
        verbatim = self.ok(self.source.get("/plain", policy="")).body  # MinIO rewrites the document.
        self.ok(self.s3.put("/plain"))
        self.expect(self.s3.put("/plain", verbatim, policy=""), 200, 204)
        self.expect(self.s3.get("/plain"), 403)

        self.run_import("--replace-settings", "plain", copied=1)

        self.assert_arrived("/plain/key")
        anonymous = S3(self.s3.port)
        self.expect(anonymous.get("/plain/key"), 403)

    def test_older_versions_are_counted_on_every_page_of_the_listing(self):
        """A page has 1000 versions, and the locked version comes last."""
        key_count = 25
        version_count = 1030
        keys = [f"/vault/k +%{number % key_count}" for number in range(version_count)]
        self.put_at_source("/vault/z z", b"locked", LOCK)
        with ThreadPoolExecutor(4) as pool:
            list(pool.map(lambda key: self.put_at_source(key, b"x"), keys))
        self.put_at_source("/vault/z z", b"current")

        # "z z" adds one current and one older version.
        output = self.run_import("--current-only", "vault", status=1, copied=key_count + 1)

        older = version_count - key_count + 1
        self.assertRegex(output, rf"vault: {older} older versions .*, 1 of them still locked\n")

    def test_buckets_on_the_drives_that_the_access_key_cannot_see_are_named(self):
        document = policy(statement("Allow", "*", "plain"), statement("Allow", "*", "plain/*"))
        self.minio.mc("admin", "user", "add", "store", "app", "secret-of-app")
        self.minio.mc("admin", "policy", "create", "store", "app", access.file_with(json.dumps(document)))
        self.minio.mc("admin", "policy", "attach", "store", "app", "--user", "app")
        self.put_at_source("/plain", tagging(b"x"), tagging="")
        self.source = S3(self.source.port, ("app", "secret-of-app"))

        # With these options, the import also reads MinIO's drives.
        output = self.run_import(*self.minio.import_options, status=1)

        unseen = re.findall(r"import /(\w+)/: it is on MinIO's drives", output)
        self.assertCountEqual(unseen, ["history", "vault"])
        self.assertIn("Buckets:\n  /plain/ with bucket tags\n", output)

        # An import of only the visible bucket succeeds.
        self.run_import(*self.minio.import_options, "plain")
