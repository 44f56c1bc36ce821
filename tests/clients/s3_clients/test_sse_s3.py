"""Real clients verify their transfers in a store that encrypts with its own key, as they do on MinIO."""
import os
import pathlib

from access import Secret
from client_store import CA, MIB, ClientTest, Store, random_bytes
from kinds import set_tags
from real_minio import ROOT_PASSWORD, ROOT_USER, Minio
from s3 import PART, etag, joined_etag, text, texts
from s3_stores import DEFAULT_ENCRYPTION
from store_keys import AES256, bytes_below
from supervised import Endpoint

FILES = {"empty": b"", "a small+one": random_bytes(100), "large": random_bytes(17 * MIB)}
KMS = {"MINIO_KMS_SECRET_KEY": "test:" + "A" * 43 + "="}


class EncryptingStore(Store):
    def start(self):
        credentials = pathlib.Path(self.path("credentials"))
        self.account = tuple(credentials.read_text().split()[:2])
        credentials.write_text("%s %s admin #root-user\n" % self.account)

        secret = Secret()
        self.master.argv += ["--store-key", "--overwrite", *secret.options]
        for volume in self.volumes:
            volume.argv += secret.options
        super().start()


class Clients(ClientTest):
    @classmethod
    def setUpClass(cls):
        cls.cluster = EncryptingStore(tls=True, volumes=1)

    def setUp(self):
        super().setUp()
        os.environ |= {"AWS_CA_BUNDLE": CA.cert, "SSL_CERT_FILE": CA.cert}  # ClientTest restores them.
        self.s3 = Endpoint(self.cluster.s3_url, self.cluster.account)
        self.expect(self.s3.put("/" + self.bucket), 200)
        self.write_files("up", FILES)

    def assert_round_trip(self):
        self.expect_files("down", FILES)
        stored = bytes_below(self.cluster.volumes[0].dir)
        for name in "a small+one", "large":
            self.assertNotIn(FILES[name][:50], stored)

    def test_aws_asks_for_encryption(self):
        self.run_client("aws", "s3", "sync", "--sse", "AES256", "up", self.uri + "/a")
        self.run_client("aws", "s3", "sync", "--sse", "AES256", self.uri + "/a", self.uri + "/b")
        self.run_client("aws", "s3", "sync", self.uri + "/b", "down")
        self.assert_round_trip()

    def test_cloudformation_packages_a_function(self):
        (self.home / "stack.yaml").write_text(
            "Resources:\n  F:\n    Type: AWS::Lambda::Function\n    Properties:\n      Code: up\n")
        self.run_client("aws", "cloudformation", "package", "--template-file", "stack.yaml",
                        "--s3-bucket", self.bucket)

        name = text(self.s3.get("/" + self.bucket), "Contents/Key")
        self.assertLessEqual(AES256.items(), self.s3.head(f"/{self.bucket}/{name}").headers.items())

    def test_rclone_compares_the_md5s(self):
        del os.environ["AWS_CA_BUNDLE"]  # rclone's library rejects that variable.
        rclone = ["rclone", "--retries=1", "--low-level-retries=1", "--s3-provider=Other", "--s3-env-auth",
                  "--s3-endpoint", self.cluster.s3_url, "--s3-server-side-encryption=AES256"]
        self.run_client(*rclone, "sync", "up", f":s3:{self.bucket}")
        check = self.run_client(*rclone, "check", "up", f":s3:{self.bucket}")
        self.assertNotIn("could not be checked", check.output)
        self.run_client(*rclone, "sync", f":s3:{self.bucket}", "down")
        self.assert_round_trip()

    def test_s3cmd_compares_the_etags(self):
        s3cmd = ["s3cmd", "--host", self.cluster.s3_address, "--host-bucket", self.cluster.s3_address,
                 "--ca-certs", CA.cert, "--server-side-encryption"]
        self.assertNotIn("WARNING", self.run_client(*s3cmd, "sync", "up/", self.uri).output)
        self.assertNotIn("WARNING", self.run_client(*s3cmd, "sync", self.uri + "/", "down/").output)
        self.assert_round_trip()

    def test_mc_sets_the_default(self):
        mc = self.mc_command()
        self.run_client(*mc, "encrypt", "set", "sse-s3", "store/" + self.bucket)
        self.run_client(*mc, "cp", "--recursive", "up/", f"store/{self.bucket}/")
        self.run_client(*mc, "cp", "--recursive", f"store/{self.bucket}/", "down/")
        self.assert_round_trip()

    def test_minio_gives_the_same_responses(self):
        minio = Minio(self, **KMS)
        self.assertEqual(self.observe(self.s3, "/compared"), self.observe(minio.s3, "/compared"))

    def test_an_imported_object_stays_encrypted(self):
        minio = Minio(self, **KMS)
        self.expect(minio.s3.put("/imported"), 200)
        self.expect(minio.s3.put("/imported/large", FILES["large"], AES256), 200)
        variables = {"AWS_ACCESS_KEY_ID": ROOT_USER, "AWS_SECRET_ACCESS_KEY": ROOT_PASSWORD,
                     "LARDER_ACCESS_KEY": self.cluster.account[0],
                     "LARDER_SECRET_KEY": self.cluster.account[1], "LARDER_TLS_CA": CA.cert}

        # Later runs recognize the object by its masked stamp, and change only its tags.
        times = set()
        for number in "1", "2", "3":
            self.expect(set_tags(minio.s3, "/imported/large", {"run": number}), 200)
            self.cluster.run_larder("import", minio.url, "imported", variables=variables)
            self.assertEqual(text(self.s3.get("/imported/large", tagging=""), "TagSet/Tag/Value"), number)
            times.add(text(self.s3.get("/imported"), "Contents/LastModified"))
        self.assertEqual(len(times), 1)

        response = self.s3.get("/imported/large")
        self.assertEqual((response.body, response.headers["etag"]), (FILES["large"], etag(FILES["large"])))
        self.assertNotIn(FILES["large"][:50], bytes_below(self.cluster.volumes[0].dir))

    def observe(self, s3, bucket):
        """Returns the status, the ETag and the confirmed encryption of each response, and a listing."""
        responses = [s3.put(bucket), s3.put(bucket + "/plain", b"plain"),
                     s3.put(bucket + "/asked", b"asked", AES256),
                     s3.copy(bucket + "/asked", bucket + "/plain-copy"),
                     s3.put(bucket, DEFAULT_ENCRYPTION, encryption=""),
                     s3.put(bucket + "/default", b"default"),
                     s3.put(bucket + "/default", b"refused", {"If-Match": etag(b"other")})]

        self.expect(s3.copy(bucket + "/plain", bucket + "/plain", AES256), 200)  # MinIO does not confirm it.

        parts = [PART, b"end"]
        upload = text(s3.post(bucket + "/parts", uploads=""), "UploadId")
        for number, part in enumerate(parts, 1):
            responses.append(s3.put(bucket + "/parts", part, uploadId=upload, partNumber=number))
        self.expect(s3.complete(bucket + "/parts", upload, parts), 200)

        names = texts(s3.get(bucket), "Contents/Key")
        responses += [s3.get(f"{bucket}/{name}", {"range": "bytes=1-2"}) for name in names]
        self.assertIn(joined_etag(parts), texts(s3.get(bucket), "Contents/ETag"))
        return names, texts(s3.get(bucket), "Contents/Size"), [
            (response.status, response.status < 300 and response.headers.get("x-amz-server-side-encryption"))
            for response in responses]
