"""S3 confirms encryption only while every volume declares that its disks are encrypted.

A volume server declares that with --encrypted-disks, and reports it to the master. To confirm encryption is
to return the header x-amz-server-side-encryption. Policies can have conditions on that header.

`self.s3` is an S3 client, and `self.bucket` is the path of a new bucket, such as /bucket-001. A keyword
argument of a request is a query parameter.
"""

from harness import fetch
from s3 import text
from s3_stores import ROOT, ShardedS3Test, basic, credentials
from sessions import Session, assume_role, policy, statement
from waiting import wait_for

ENCRYPTION_HEADER = "x-amz-server-side-encryption"
METHOD = ("<ApplyServerSideEncryptionByDefault><SSEAlgorithm>%s</SSEAlgorithm>%s"
          "</ApplyServerSideEncryptionByDefault>")
AES = METHOD % ("AES256", "")
NOT_FOUND = "ServerSideEncryptionConfigurationNotFoundError"


class Encryption(ShardedS3Test):
    def configure(self, rule):
        body = "<ServerSideEncryptionConfiguration><Rule>%s</Rule></ServerSideEncryptionConfiguration>" % rule
        return self.s3.put(self.bucket, body.encode(), encryption="")

    def confirmations(self, key):
        """Returns the values of the header in the responses to all requests about an object's data."""
        asked = {ENCRYPTION_HEADER: "AES256"}
        created = self.s3.post(key, None, asked, uploads="")
        upload = text(self.ok(created), "UploadId")
        responses = [created, self.s3.put(key, b"v", uploadId=upload, partNumber=1),
                     self.s3.complete(key, upload, [b"v"]), self.s3.put(key, b"v", asked),
                     self.s3.put(key, b"v"), self.s3.copy(key, key + "2", asked), self.s3.get(key),
                     self.s3.head(key)]
        return {self.ok(response).headers.get(ENCRYPTION_HEADER) for response in responses}

    def test_confirmed_only_while_all_disks_are_encrypted(self):
        store = self.start_s3_store(volumes=2, volume_options=["--encrypted-disks"])
        self.assert_s3_error(self.s3.get(self.bucket, encryption=""), 404, NOT_FOUND)
        wait_for("the volumes have declared their encryption", lambda: self.configure(AES).status == 200)

        # A rule for AES256 is stored with its options. KMS and malformed rules are refused.
        self.ok(self.configure(METHOD % ("AES256", "<KMSMasterKeyID/>") +
                               "<BucketKeyEnabled>true</BucketKeyEnabled>"
                               "<BlockedEncryptionTypes><EncryptionType>SSE-C</EncryptionType>"
                               "</BlockedEncryptionTypes>"))
        for rule in (METHOD % ("aws:kms", ""), METHOD % ("AES256", "<KMSMasterKeyID>k</KMSMasterKeyID>")):
            self.assert_s3_error(self.configure(rule), 501, "NotImplemented")
        for rule in ("<Other/>", "<ApplyServerSideEncryptionByDefault/>",
                     AES + "</Rule><Rule>" + AES,  # This makes two rules.
                     AES + "<BucketKeyEnabled>maybe</BucketKeyEnabled>"):
            self.assert_s3_error(self.configure(rule), 400, "MalformedXML")
        stored = self.ok(self.s3.get(self.bucket, encryption=""))
        self.assertEqual(text(stored, "Rule/ApplyServerSideEncryptionByDefault/SSEAlgorithm"), "AES256")
        self.assertEqual(text(stored, "Rule/BucketKeyEnabled"), "true")
        self.assertEqual(text(stored, "Rule/BlockedEncryptionTypes/EncryptionType"), "SSE-C")

        # Every response confirms the encryption.
        self.assertEqual(self.confirmations(self.bucket + "/k"), {"AES256"})
        self.assert_s3_error(self.s3.put(self.bucket + "/k", b"v", {ENCRYPTION_HEADER: "aws:kms"}), 501,
                             "NotImplemented")

        # The rule can be deleted and set again.
        self.expect(self.s3.delete(self.bucket, encryption=""), 204)
        self.assert_s3_error(self.s3.get(self.bucket, encryption=""), 404, NOT_FOUND)
        self.ok(self.configure(AES))

        # As soon as one volume lacks the option, nothing is confirmed any more.
        store.volumes[1].stop()
        store.volumes[1].argv.remove("--encrypted-disks")
        store.volumes[1].start()
        wait_for("the volume's report", lambda: self.s3.get(self.bucket, encryption="").status == 404)
        store.settle()
        refusal = self.configure(AES)
        self.assert_s3_error(refusal, 501, "NotImplemented")
        self.assertIn("--encrypted-disks", text(refusal, "Message"))
        self.assertEqual(self.confirmations(self.bucket + "/k"), {None})
        self.expect(self.s3.delete(self.bucket, encryption=""), 204)

    def test_a_forwarded_write_is_confirmed(self):
        self.sharded(2, volume_options=["--encrypted-disks"])
        # Only shard 1 has an S3 endpoint, so it forwards the requests for this key of shard 2.
        key = next(self.keys_at(2, [1, 2]))
        wait_for("the confirmations", lambda: self.confirmations(key) == {"AES256"}, every=0.1)


class Policies(ShardedS3Test):
    def rule(self, effect, operator, value, **more):
        return statement("s3:PutObject", f"arn:aws:s3:::{self.bucket[1:]}/*", effect,
                         Condition={operator: {"s3:" + ENCRYPTION_HEADER: value}}, **more)

    def deny(self, operator, value):
        """Sets a bucket policy that denies the uploads whose encryption header meets the condition."""
        return self.s3.put(self.bucket, policy(self.rule("Deny", operator, value, Principal="*")).encode(),
                           policy="")

    def expect_uploads(self, s3, key, allowed, denied):
        """Tries a PUT, a copy and a multipart upload with each set of headers in the two lists."""
        def attempts(headers):
            return [s3.put(key, b"v", headers), s3.copy(self.bucket + "/source", key, headers),
                    s3.post(key, None, headers, uploads="")]

        for headers in denied:
            for response in attempts(headers):
                self.assert_s3_error(response, 403, "AccessDenied")
        for headers in allowed:
            *_, created = map(self.ok, attempts(headers))
            upload = text(created, "UploadId")
            self.ok(s3.copy(self.bucket + "/source", key, uploadId=upload, partNumber=1))
            self.ok(s3.put(key, b"part", uploadId=upload, partNumber=1))
            self.ok(s3.complete(key, upload, [b"part"]))
            self.assert_object(key, b"part")

    def test_accepted_only_with_encrypted_disks_but_always_enforced(self):
        store = self.start_s3_store(*credentials(self), account=ROOT, volumes=1, volume_options=["--encrypted-disks"])
        key = self.bucket + "/k"
        asking = [{ENCRYPTION_HEADER: "AES256"}, {ENCRYPTION_HEADER: "aes256"}]
        not_asking = [{}, {ENCRYPTION_HEADER: ""}]
        self.ok(self.s3.put(self.bucket + "/source", b"v"))
        # This session policy allows only uploads that ask for encryption. assume_role() sends an AssumeRole, which
        # accepts the condition once the volume has declared its encryption.
        narrow = policy(self.rule("Allow", "StringEquals", "AES256"), statement("s3:GetObject", "*"))
        wait_for("the volume's report", lambda: assume_role(self.s3, Policy=narrow).status == 200)
        session = Session.of(self.s3, Policy=narrow)

        # A policy can deny the uploads that ask for encryption, or those that do not.
        self.expect(self.deny("StringEquals", "AES256"), 204)
        self.expect_uploads(self.s3, key, not_asking, asking)
        for condition in ("StringNotEquals", "AES256"), ("Null", "true"):
            self.expect(self.deny(*condition), 204)
            self.expect_uploads(self.s3, key, asking, not_asking)
        self.assertIn(ENCRYPTION_HEADER, text(self.s3.put(key, b"v"), "Message"))

        # Neither a part without a valid upload ID nor the native API gets around the policy.
        for query in ({"partNumber": 1}, {"partNumber": 1, "uploadId": ""}, {"uploadId": ""}):
            self.expect(self.s3.put(key, b"v", **query), 400, 404)
        native = self.expect(fetch("PUT", store.master.url + key + "2", b"v",
                                   {**basic(ROOT), **asking[0]}), 403)
        self.assertIn(b"through S3", native.body)

        # Without encrypted disks, a new policy with this condition is refused.
        store.master.stop()
        store.volumes[0].stop()
        store.volumes[0].argv.remove("--encrypted-disks")
        store.volumes[0].start()
        store.start_master()
        for refusal in self.deny("StringNotEquals", "AES256"), assume_role(self.s3, Policy=narrow):
            self.assertRegex(self.expect(refusal, 501).body.decode(),
                             ENCRYPTION_HEADER + ".*--encrypted-disks")
        root_key = {"LARDER_ACCESS_KEY": ROOT[0], "LARDER_SECRET_KEY": ROOT[1]}
        # --public changes the stored policy, which has the condition, so the result counts as new.
        refusal = store.run_larder("bucket", self.bucket[1:], "--public", "on", variables=root_key,
                                   exit_status=1)
        self.assertIn("--encrypted-disks", refusal.stderr)

        # The existing bucket policy and session policy are still enforced.
        self.expect(self.deny("Null", "true"), 204)  # The bucket already has this very policy.
        self.expect_uploads(self.s3, key, asking, not_asking)
        self.expect(self.s3.delete(self.bucket, policy=""), 204)
        self.expect_uploads(session, key, asking, not_asking)
