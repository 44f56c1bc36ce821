"""S3 confirms encryption only while every volume declares that its disks are encrypted.

A volume server declares that with --encrypted-disks, and reports it to the master. To confirm encryption is
to return the header x-amz-server-side-encryption. Policies can have conditions on that header.

Starting a store provides the S3 client `self.s3`, and `self.bucket`, the path of a new bucket such as
/bucket-001. A keyword argument of a request is a query parameter.
"""

from harness import fetch
from s3 import text
from s3_stores import ROOT, ShardedS3Test, basic, credentials
from sessions import Session, assume_role, policy, statement
from waiting import wait_for, wait_for_log

ENCRYPTION_HEADER = "x-amz-server-side-encryption"
NOT_FOUND = "ServerSideEncryptionConfigurationNotFoundError"
ENCRYPTED_DISKS = ["--encrypted-disks"]

# These are the headers of uploads that ask for encryption, and of uploads that do not.
ASKING = [{ENCRYPTION_HEADER: "AES256"}, {ENCRYPTION_HEADER: "aes256"}]
NOT_ASKING = [{}, {ENCRYPTION_HEADER: ""}]


def encrypt_with(algorithm, more=""):
    """Returns the content of a rule for a bucket's default encryption."""
    return (f"<ApplyServerSideEncryptionByDefault><SSEAlgorithm>{algorithm}</SSEAlgorithm>{more}"
            "</ApplyServerSideEncryptionByDefault>")


AES = encrypt_with("AES256")


def restart_without_encrypted_disks(volume):
    volume.stop()
    volume.argv.remove("--encrypted-disks")
    volume.start()

class Encryption(ShardedS3Test):
    def put_rule(self, rule):
        body = f"<ServerSideEncryptionConfiguration><Rule>{rule}</Rule></ServerSideEncryptionConfiguration>"
        return self.s3.put(self.bucket, body.encode(), encryption="")

    def get_rule(self):
        return self.s3.get(self.bucket, encryption="")

    def start_store_with_encrypted_bucket(self, *master_options):
        store = self.start_s3_store(*master_options, volumes=2, volume_options=ENCRYPTED_DISKS)
        self.assert_s3_error(self.get_rule(), 404, NOT_FOUND)
        wait_for("the volumes have declared their encryption", lambda: self.put_rule(AES).status == 200)
        return store

    def confirmed_algorithms(self, key):
        """Writes and reads a key in every way, and returns the set of the encryption header's values in the
        responses. None stands for a response without the header."""
        asking = {ENCRYPTION_HEADER: "AES256"}
        created = self.s3.post(key, None, asking, uploads="")
        upload = text(self.ok(created), "UploadId")
        responses = [
            created,
            self.s3.put(key, b"v", uploadId=upload, partNumber=1),
            self.s3.complete(key, upload, [b"v"]),
            self.s3.put(key, b"v", asking),
            self.s3.put(key, b"v"),
            self.s3.copy(key, key + "2", asking),
            self.s3.get(key),
            self.s3.head(key),
        ]
        return {self.ok(response).headers.get(ENCRYPTION_HEADER) for response in responses}

    def test_a_rule_is_stored_with_its_options_and_survives_refused_changes(self):
        self.start_store_with_encrypted_bucket()
        options = ("<BucketKeyEnabled>true</BucketKeyEnabled>"
                   "<BlockedEncryptionTypes><EncryptionType>SSE-C</EncryptionType></BlockedEncryptionTypes>")
        self.ok(self.put_rule(encrypt_with("AES256", "<KMSMasterKeyID/>") + options))

        rules_with_kms = {
            "the algorithm of KMS": encrypt_with("aws:kms"),
            "a KMS key": encrypt_with("AES256", "<KMSMasterKeyID>k</KMSMasterKeyID>"),
        }
        for case, rule in rules_with_kms.items():
            with self.subTest(case):
                self.assert_s3_error(self.put_rule(rule), 501, "NotImplemented")

        malformed_rules = {
            "an unknown element": "<Other/>",
            "no algorithm": "<ApplyServerSideEncryptionByDefault/>",
            "two rules": AES + "</Rule><Rule>" + AES,
            "an invalid boolean": AES + "<BucketKeyEnabled>maybe</BucketKeyEnabled>",
        }
        for case, rule in malformed_rules.items():
            with self.subTest(case):
                self.assert_s3_error(self.put_rule(rule), 400, "MalformedXML")

        stored = self.ok(self.get_rule())
        self.assertEqual(text(stored, "Rule/ApplyServerSideEncryptionByDefault/SSEAlgorithm"), "AES256")
        self.assertEqual(text(stored, "Rule/BucketKeyEnabled"), "true")
        self.assertEqual(text(stored, "Rule/BlockedEncryptionTypes/EncryptionType"), "SSE-C")
        self.assertEqual(self.confirmed_algorithms(self.bucket + "/k"), {"AES256"})

    def test_an_upload_that_asks_for_kms_is_refused(self):
        self.start_store_with_encrypted_bucket()

        refusal = self.s3.put(self.bucket + "/k", b"v", {ENCRYPTION_HEADER: "aws:kms"})

        self.assert_s3_error(refusal, 501, "NotImplemented")
        self.assertIn(f"set {ENCRYPTION_HEADER} to AES256", text(refusal, "Message"))

    def test_a_copy_onto_itself_that_only_asks_for_encryption_is_refused(self):
        """After such a copy, `s3cmd mv --server-side-encryption` would delete the object."""
        self.start_store_with_encrypted_bucket()
        key = self.bucket + "/k"
        self.ok(self.s3.put(key, b"v"))

        refusal = self.s3.copy(key, key, {ENCRYPTION_HEADER: "AES256"})

        self.assert_s3_error(refusal, 400, "InvalidRequest")

    def test_a_rule_can_be_deleted_and_set_again(self):
        self.start_store_with_encrypted_bucket()

        self.expect(self.s3.delete(self.bucket, encryption=""), 204)

        self.assert_s3_error(self.get_rule(), 404, NOT_FOUND)
        self.ok(self.put_rule(AES))

    def test_nothing_is_confirmed_once_a_volume_lacks_the_option(self):
        store = self.start_store_with_encrypted_bucket("--allow-unencrypted")
        self.assertEqual(self.confirmed_algorithms(self.bucket + "/k"), {"AES256"})

        restart_without_encrypted_disks(store.volumes[1])
        wait_for("the master no longer shows the rule", lambda: self.get_rule().status == 404)
        store.settle()

        refusal = self.put_rule(AES)
        self.assert_s3_error(refusal, 501, "NotImplemented")
        self.assertIn("--encrypted-disks", text(refusal, "Message"))
        self.assertEqual(self.confirmed_algorithms(self.bucket + "/k"), {None})
        self.expect(self.s3.delete(self.bucket, encryption=""), 204)

        log = wait_for_log(store.master, "nothing is encrypted")
        self.assertEqual(log.count("nothing is encrypted"), 1)

    def test_an_upload_that_asks_for_encryption_is_refused_without_encrypted_disks(self):
        self.start_s3_store(volumes=1)
        source, key = self.bucket + "/source", self.bucket + "/k"
        self.ok(self.s3.put(source, b"v"))

        for asking in ASKING:
            for refusal in (self.s3.put(key, b"v", asking),
                            self.s3.copy(source, key, asking),
                            self.s3.post(key, None, asking, uploads="")):
                self.assert_s3_error(refusal, 501, "NotImplemented")
                self.assertRegex(text(refusal, "Message"), "allow-unencrypted.*larder-encryption")
        self.expect(self.s3.get(key), 404)

    def test_a_restarted_master_remembers_what_an_offline_volume_has_declared(self):
        store = self.start_s3_store(volumes=3, volume_options=ENCRYPTED_DISKS)
        volume = store.volumes[0]

        def upload_after_restart_without_the_volume():
            store.settle()
            store.master.stop()
            volume.stop()
            store.start_master(ready=False)
            store.catch_up()
            return self.s3.put(self.bucket + "/k", b"v", {ENCRYPTION_HEADER: "AES256"})

        upload = self.ok(upload_after_restart_without_the_volume())
        self.assertEqual(upload.headers.get(ENCRYPTION_HEADER), "AES256")

        # A repair could copy the object to the undeclared volume when it returns.
        volume.argv.remove("--encrypted-disks")
        volume.start()
        self.assert_s3_error(upload_after_restart_without_the_volume(), 501, "NotImplemented")

    def test_a_forwarded_write_is_confirmed(self):
        self.sharded(shards=2, volume_options=ENCRYPTED_DISKS)
        # Only shard 1 has an S3 endpoint, so it forwards the requests for this key of shard 2.
        key = next(self.keys_at(name=2, names=[1, 2]))

        wait_for("every response confirms the encryption",
                 lambda: self.confirmed_algorithms(key) == {"AES256"}, every=0.1)


class Policies(ShardedS3Test):
    """Each test has a store with encrypted disks, and the object `self.source` for copies."""

    def setUp(self):
        self.store = self.start_s3_store(*credentials(self), account=ROOT, volumes=1,
                                         volume_options=ENCRYPTED_DISKS)
        self.target = self.bucket + "/k"
        self.source = self.bucket + "/source"
        self.ok(self.s3.put(self.source, b"v"))

        # This policy allows only uploads that ask for encryption.
        self.session_policy = policy(self.upload_statement("Allow", "StringEquals", "AES256"),
                                     statement("s3:GetObject", "*"))
        wait_for("the volume has declared its encryption, so that the condition is accepted",
                 lambda: assume_role(self.s3, Policy=self.session_policy).status == 200)

    def upload_statement(self, effect, operator, value, **more):
        """Returns a policy statement about the uploads whose encryption header meets a condition."""
        return statement("s3:PutObject", f"arn:aws:s3:::{self.bucket[1:]}/*", effect,
                         Condition={operator: {"s3:" + ENCRYPTION_HEADER: value}}, **more)

    def put_denying_policy(self, operator, value):
        document = policy(self.upload_statement("Deny", operator, value, Principal="*"))
        return self.s3.put(self.bucket, document.encode(), policy="")

    def assert_uploads(self, s3, *, allowed, denied):
        """Tries a PUT, a copy and a multipart upload with each set of headers in the two lists."""
        key = self.target
        for headers in denied:
            self.assert_s3_error(s3.put(key, b"v", headers), 403, "AccessDenied")
            self.assert_s3_error(s3.copy(self.source, key, headers), 403, "AccessDenied")
            self.assert_s3_error(s3.post(key, None, headers, uploads=""), 403, "AccessDenied")

        for headers in allowed:
            self.ok(s3.put(key, b"v", headers))
            self.ok(s3.copy(self.source, key, headers))

            # Only the first request of a multipart upload needs the header.
            created = self.ok(s3.post(key, None, headers, uploads=""))
            upload = text(created, "UploadId")
            self.ok(s3.copy(self.source, key, uploadId=upload, partNumber=1))
            self.ok(s3.put(key, b"part", uploadId=upload, partNumber=1))
            self.ok(s3.complete(key, upload, [b"part"]))
            self.assert_object(key, b"part")

    def restart_store_without_encrypted_disks(self):
        self.store.master.stop()
        self.store.master.argv.append("--allow-unencrypted")  # Only the policies refuse uploads then.
        restart_without_encrypted_disks(self.store.volumes[0])
        self.store.start_master()

    def test_a_policy_can_deny_the_uploads_that_ask_for_encryption(self):
        self.expect(self.put_denying_policy("StringEquals", "AES256"), 204)

        self.assert_uploads(self.s3, allowed=NOT_ASKING, denied=ASKING)

    def test_a_policy_can_require_encryption(self):
        for operator, value in ("StringNotEquals", "AES256"), ("Null", "true"):
            with self.subTest(operator):
                self.expect(self.put_denying_policy(operator, value), 204)
                self.assert_uploads(self.s3, allowed=ASKING, denied=NOT_ASKING)

        refusal = self.s3.put(self.target, b"v")
        self.assertIn(ENCRYPTION_HEADER, text(refusal, "Message"))

    def test_neither_a_stray_part_nor_the_native_api_gets_around_the_policy(self):
        self.expect(self.put_denying_policy("Null", "true"), 204)

        self.expect(self.s3.put(self.target, b"v", partNumber=1), 400, 404)
        self.expect(self.s3.put(self.target, b"v", partNumber=1, uploadId=""), 400, 404)
        self.expect(self.s3.put(self.target, b"v", uploadId=""), 400, 404)

        headers = {**basic(ROOT), ENCRYPTION_HEADER: "AES256"}
        native = fetch("PUT", self.store.master.url + self.target, b"v", headers)
        self.expect(native, 403)
        self.assertIn(b"through S3", native.body)

    def test_without_encrypted_disks_a_new_policy_with_the_condition_is_refused(self):
        self.expect(self.put_denying_policy("Null", "true"), 204)
        self.restart_store_without_encrypted_disks()
        explanation = ENCRYPTION_HEADER + ".*--encrypted-disks"

        refusal = self.expect(self.put_denying_policy("StringNotEquals", "AES256"), 501)
        self.assertRegex(refusal.body.decode(), explanation)

        refusal = self.expect(assume_role(self.s3, Policy=self.session_policy), 501)
        self.assertRegex(refusal.body.decode(), explanation)

        # --public changes the stored policy, which has the condition, so the result counts as new.
        as_root = {"LARDER_ACCESS_KEY": ROOT[0], "LARDER_SECRET_KEY": ROOT[1]}
        refusal = self.store.run_larder("bucket", self.bucket[1:], "--public", "on", variables=as_root,
                                        exit_status=1)
        self.assertIn("--encrypted-disks", refusal.stderr)

    def test_without_encrypted_disks_existing_policies_are_still_enforced(self):
        session = Session.of(self.s3, Policy=self.session_policy)
        self.expect(self.put_denying_policy("Null", "true"), 204)

        self.restart_store_without_encrypted_disks()

        # The bucket's policy applies. It is not new, so it may also be stored again.
        self.expect(self.put_denying_policy("Null", "true"), 204)
        self.assert_uploads(self.s3, allowed=ASKING, denied=NOT_ASKING)

        # The session's policy applies even without the bucket's policy.
        self.expect(self.s3.delete(self.bucket, policy=""), 204)
        self.assert_uploads(session, allowed=ASKING, denied=NOT_ASKING)
