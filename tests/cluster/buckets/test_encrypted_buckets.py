"""S3 confirms encryption only while every volume declares that its disks are encrypted."""
from harness import SLOW, poll
from s3 import text
from s3_stores import ShardedS3Test

HEADER = "x-amz-server-side-encryption"
METHOD = ("<ApplyServerSideEncryptionByDefault><SSEAlgorithm>%s</SSEAlgorithm>%s"
          "</ApplyServerSideEncryptionByDefault>")
AES = METHOD % ("AES256", "")
NOT_FOUND = "ServerSideEncryptionConfigurationNotFoundError"


class Encryption(ShardedS3Test):
    def configure(self, rule):
        body = "<ServerSideEncryptionConfiguration><Rule>%s</Rule></ServerSideEncryptionConfiguration>" % rule
        return self.s3.put(self.b, body.encode(), encryption="")

    def confirmations(self, key):
        """Returns the values of the header in the responses to all requests about an object's data."""
        asked = {HEADER: "AES256"}
        created = self.s3.post(key, None, asked, uploads="")
        upload = text(self.ok(created), "UploadId")
        responses = [created, self.s3.put(key, b"v", uploadId=upload, partNumber=1),
                     self.s3.complete(key, upload, [b"v"]), self.s3.put(key, b"v", asked),
                     self.s3.put(key, b"v"), self.s3.copy(key, key + "2", asked), self.s3.get(key),
                     self.s3.head(key)]
        return {self.ok(response).headers.get(HEADER) for response in responses}

    def test_confirmed_only_while_all_disks_are_encrypted(self):
        c = self.store(volumes=2, volume_options=["--encrypted-disks"])
        self.refused(self.s3.get(self.b, encryption=""), 404, NOT_FOUND)
        poll("the volumes' reports", 10 * SLOW, lambda: self.configure(AES).status == 200)
        self.ok(self.configure(METHOD % ("AES256", "<KMSMasterKeyID/>") +
                               "<BucketKeyEnabled>true</BucketKeyEnabled>"
                               "<BlockedEncryptionTypes><EncryptionType>SSE-C</EncryptionType>"
                               "</BlockedEncryptionTypes>"))
        for rule in (METHOD % ("aws:kms", ""), METHOD % ("AES256", "<KMSMasterKeyID>k</KMSMasterKeyID>")):
            self.refused(self.configure(rule), 501, "NotImplemented")
        for rule in ("<Other/>", "<ApplyServerSideEncryptionByDefault/>", AES + "</Rule><Rule>" + AES,
                     AES + "<BucketKeyEnabled>maybe</BucketKeyEnabled>"):
            self.refused(self.configure(rule), 400, "MalformedXML")
        stored = self.ok(self.s3.get(self.b, encryption=""))
        self.assertEqual([text(stored, "Rule/" + path) for path in (
            "ApplyServerSideEncryptionByDefault/SSEAlgorithm", "BucketKeyEnabled",
            "BlockedEncryptionTypes/EncryptionType")], ["AES256", "true", "SSE-C"])
        self.assertEqual(self.confirmations(self.b + "/k"), {"AES256"})
        self.refused(self.s3.put(self.b + "/k", b"v", {HEADER: "aws:kms"}), 501, "NotImplemented")
        self.expect(self.s3.delete(self.b, encryption=""), 204)
        self.refused(self.s3.get(self.b, encryption=""), 404, NOT_FOUND)
        self.ok(self.configure(AES))

        c.volumes[1].stop()
        c.volumes[1].argv.remove("--encrypted-disks")
        c.volumes[1].start()
        poll("the volume's report", 10 * SLOW, lambda: self.s3.get(self.b, encryption="").status == 404)
        c.settle()
        refusal = self.configure(AES)
        self.refused(refusal, 501, "NotImplemented")
        self.assertIn("--encrypted-disks", text(refusal, "Message"))
        self.assertEqual(self.confirmations(self.b + "/k"), {None})
        self.expect(self.s3.delete(self.b, encryption=""), 204)

    def test_a_forwarded_write_is_confirmed(self):
        self.sharded(2, volume_options=["--encrypted-disks"])
        key = next(self.keys_at(2, [1, 2]))
        poll("the confirmations", 10 * SLOW, lambda: self.confirmations(key) == {"AES256"}, every=0.1)
