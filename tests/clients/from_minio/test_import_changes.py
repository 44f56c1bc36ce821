"""After seeded random changes to a real MinIO, one `larder import` catches up.

`self.source` is MinIO, and `self.s3` is larder. put_at_source() sends a PUT to MinIO. run_import() checks the exit
status, and its other keywords are counts that the import's summary must show. `pick` chooses a random item.
Set SEED and ROUNDS to try other changes.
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

SEED, ROUNDS = int(os.environ.get("SEED", "1")), int(os.environ.get("ROUNDS", "8"))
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


class Changes(ImportTest):
    def setUp(self):
        receiver = Receiver(self)
        self.minio = Minio(self, MINIO_NOTIFY_WEBHOOK_ENABLE_app="on",
                           MINIO_NOTIFY_WEBHOOK_ENDPOINT_app="http://127.0.0.1:%d" % receiver.port,
                           MINIO_KMS_SECRET_KEY="test:" + "A" * 43 + "=")
        # `quotas` records the quotas that the test has set in MinIO with mc.
        self.source, self.quotas = self.minio.s3, {}
        self.master_url = self.start_s3_store(*credentials(self), "--webhooks", targets_file(app=Receiver(self)),
                                              volume_options=["--encrypted-disks"], account=ROOT, volumes=1).url
        for bucket in BUCKETS:
            self.put_at_source(bucket, b"", WITH_LOCK if bucket == "/vault" else None)

    def attempt(self, path, body, headers=None, **query):
        """MinIO refuses some random changes, such as a shorter compliance lock."""
        headers = {"content-md5": b64(bytes.fromhex(md5(body))), **(headers or {})}
        self.assertLess(self.source.put(path, body, headers, **query).status, 500)

    def change_object(self, pick):
        """Makes one random change to an object in MinIO. A choice that is repeated is more likely."""
        bucket = pick(BUCKETS + ("/vault",))
        key, word = bucket + "/" + pick(NAMES), pick(["x", "y", "a longer text"])
        body = b"" if key.endswith("/") else word.encode()
        headers = pick([{}, {"x-amz-meta-note": word}, {"x-amz-tagging": "k=first"}, LOCK])
        headers = {} if headers is LOCK and bucket != "/vault" else headers

        def destroy_newest():
            version = self.source.head(key).headers.get("x-amz-version-id")
            markers = texts(self.source.get(bucket, versions="", prefix=key[len(bucket) + 1:]),
                            "DeleteMarker/VersionId")
            if version or markers:
                self.source.delete(key, BYPASS, versionId=version or markers[0])

        def put_in_parts():
            if body and bucket not in self.quotas and not self.read(self.source, bucket)["encryption"][0]:
                self.give_parts(key, [body], headers)

        changes = [
            *[lambda: self.attempt(key, body, headers)] * 3,
            put_in_parts,
            lambda: self.source.copy(key, key, {"x-amz-metadata-directive": "REPLACE", "x-amz-meta-a": word}),
            lambda: self.attempt(key, tagging(word.encode()), tagging=""),
            lambda: self.source.delete(key, tagging=""),
            lambda: self.source.delete(key),
            destroy_newest,
        ]
        if bucket == "/vault":
            mode = pick(["GOVERNANCE", "GOVERNANCE", "COMPLIANCE"])
            changes += [
                lambda: self.attempt(key, retention(mode, pick(range(2090, 2110))), BYPASS, retention=""),
                lambda: self.attempt(key, b"<Retention></Retention>", BYPASS, retention=""),
                lambda: self.attempt(key, hold(pick(["ON", "OFF"])), legal_hold=""),
            ] * 2
        pick(changes)()

    def change_setting(self, pick):
        """Sets or removes one random setting of a bucket in MinIO."""
        bucket, number = pick(BUCKETS), pick(range(2, 90))
        name = pick([*SETTINGS, "policy", "quota"])
        removes = pick([True, False]) and any(self.read(self.source, bucket)[name])
        if name == "quota":
            self.quotas[bucket] = None if removes else str(number * 10**6)
            command = ["clear"] if removes else ["set", "--size", f"{number}MB"]
            self.minio.mc("quota", *command, "store" + bucket)
        elif name == "versioning":
            status = f"<Status>{'Suspended' if removes else 'Enabled'}</Status>"
            self.put_at_source("/history", f"<VersioningConfiguration>{status}</VersioningConfiguration>".encode(),
                               versioning="")
        elif name == "object_lock":
            rule = re.sub(b"<Rule>.*</Rule>", b"", DEFAULT_RETENTION) if removes else DEFAULT_RETENTION
            self.put_at_source("/vault", rule.replace(b"9", b"%d" % number), object_lock="")
        elif name == "notification":
            event = pick(["ObjectCreated", "ObjectRemoved"])
            rule = "" if removes else (f"<QueueConfiguration><Id>1</Id><Event>s3:{event}:*</Event>"
                                       "<Queue>arn:minio:sqs::app:webhook</Queue></QueueConfiguration>")
            self.put_at_source(bucket, f"<NotificationConfiguration>{rule}</NotificationConfiguration>".encode(),
                               notification="")
        elif removes:
            self.expect(self.source.delete(bucket, **{name: ""}), 200, 204)
        else:
            public = statement("Allow", "GetObject", f"{bucket[1:]}/{pick('abde')}*", Principal="*")
            self.put_at_source(bucket, {
                "tagging": tagging(b"%d" % number),
                "policy": json.dumps(policy(public)).encode(),
                "lifecycle": b"<LifecycleConfiguration><Rule><ID>1</ID><Status>Enabled</Status><Filter/>"
                             b"<Expiration><Days>%d</Days></Expiration></Rule>"
                             b"</LifecycleConfiguration>" % number,
                "encryption": b"<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault>"
                              b"<SSEAlgorithm>AES256</SSEAlgorithm></ApplyServerSideEncryptionByDefault>"
                              b"</Rule></ServerSideEncryptionConfiguration>",
            }[name], **{name: ""})

    def read(self, s3, bucket):
        """Returns a bucket's settings."""
        found = {}
        for name, paths in SETTINGS.items():
            response = self.expect(s3.get(bucket, **{name: ""}), 200, 404)
            found[name] = [texts(response, path) for path in paths]
        found["policy"] = re.findall(rb"arn:aws:s3:::[^\"]*", s3.get(bucket, policy="").body)
        found["quota"] = [self.quotas.get(bucket) if s3 is self.source
                          else text(s3.get(bucket, quota=""), "Bytes")]
        return found

    def state(self, s3):
        keys = [f"{bucket}/{name}" for bucket in BUCKETS for name in NAMES]
        return {**{bucket: self.read(s3, bucket) for bucket in BUCKETS},
                **{key: self.view(s3, key) for key in keys if s3.head(key).status == 200}}

    def test_one_run_catches_up_and_another_changes_nothing(self):
        self.maxDiff, pick = None, random.Random(SEED).choice
        for number in range(ROUNDS):
            for change in [self.change_object] * 30 + [self.change_setting] * 10:
                change(pick)
            output = self.run_import(*CATCH_UP, kept=0, only_in_larder=0)
            self.assertEqual(self.state(self.s3), self.state(self.source), f"round {number}\n{output}")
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
        self.ok(self.s3.put("/plain"))
        self.expect(self.s3.put("/plain", document, policy=""), 200, 204)
        self.expect(self.s3.get("/plain"), 403)
        self.run_import("--replace-settings", "plain", copied=1)
        self.assert_arrived("/plain/key")
        self.expect(S3(self.s3.port).get("/plain/key"), 403)

    def test_versions_on_several_pages(self):
        """A page has 1000 versions, and the locked one comes last. 26 of the 1032 versions are current."""
        self.put_at_source("/vault/z z", b"locked", LOCK)
        with ThreadPoolExecutor(4) as pool:
            list(pool.map(lambda n: self.put_at_source(f"/vault/k +%{n % 25}", b"x"), range(1030)))
        self.put_at_source("/vault/z z", b"current")
        self.assertRegex(self.run_import("vault", status=1, copied=26),
                         r"vault: 1006 older versions .*, 1 of them still locked\n")

    def test_buckets_that_the_access_key_cannot_see(self):
        document = policy(statement("Allow", "*", "plain"), statement("Allow", "*", "plain/*"))
        self.minio.mc("admin", "user", "add", "store", "app", "secret-of-app")
        self.minio.mc("admin", "policy", "create", "store", "app", access.file_with(json.dumps(document)))
        self.minio.mc("admin", "policy", "attach", "store", "app", "--user", "app")
        self.put_at_source("/plain", tagging(b"x"), tagging="")
        self.source = S3(self.source.port, ("app", "secret-of-app"))
        output = self.run_import(*self.minio.import_options, status=1)
        self.assertEqual(sorted(re.findall(r"import /(\w+)/: it is on MinIO's drives", output)),
                         ["history", "vault"])
        self.assertIn("Buckets:\n  /plain/ with bucket tags\n", output)
        self.run_import(*self.minio.import_options, "plain")
