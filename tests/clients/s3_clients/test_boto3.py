"""Tests boto3, over HTTP and over TLS.

boto3 sends bodies with their SHA-256 over HTTP, and in chunks with a trailing checksum over TLS.
expect_stored() reads objects through larder's native API, to check that no framing was stored with them.
"""
import concurrent.futures
import contextlib
import gzip
import hashlib
import io
import os
import urllib.parse

from client_store import MIB, ODD_NAMES, ClientTest, random_bytes
from harness import Raw
from waiting import wait_for

from botocore.exceptions import ClientError  # `client_store` puts it on the path.


class Plain(ClientTest):
    def setUp(self):
        super().setUp()
        self.s3 = self.cluster.boto3()
        self.s3.create_bucket(Bucket=self.bucket)
        self.target = {"Bucket": self.bucket, "Key": "key"}

    def put(self, name, data, **more):
        return self.s3.put_object(Bucket=self.bucket, Key=name, Body=data, **more)

    def get(self, name, **more):
        return self.s3.get_object(Bucket=self.bucket, Key=name, **more)["Body"].read()

    def listed_keys(self, operation="list_objects_v2", **more):
        pages = self.s3.get_paginator(operation).paginate(Bucket=self.bucket, **more)
        return [entry["Key"] for page in pages for entry in page.get("Contents", ())]

    @contextlib.contextmanager
    def assert_refused(self, code):
        with self.assertRaises(ClientError) as caught:
            yield
        self.assertEqual(caught.exception.response["Error"]["Code"], code)

    def test_sizes(self):
        for size in (0, 1, 65535, 65536, 65537, MIB, 3 * MIB + 1):
            data = random_bytes(size)
            self.assertEqual(self.put("key", data)["ETag"], '"%s"' % hashlib.md5(data).hexdigest())
            self.assertTrue(self.get("key") == data, size)
            self.expect_stored({"key": data})
        self.assertEqual(self.get("key", Range="bytes=-5"), data[-5:])
        with self.assert_refused("InvalidRange"):
            self.get("key", Range="bytes=%d-" % size)

    def test_odd_names(self):
        names = sorted([*ODD_NAMES, "a", "a/", "a/b", "a//b", "/b", "a/../c", "./d", " ", "new\nline\r",
                        "\ttab", "\u00e9", "x" * 1024, "ü" * 512], key=str.encode)
        for name in names:
            self.put(name, name.encode())
        for name in names:
            self.assertEqual(self.get(name), name.encode())
        for operation in ("list_objects", "list_objects_v2"):
            self.assertEqual(self.listed_keys(operation, PaginationConfig={"PageSize": 1}), names)

        done = self.s3.delete_objects(Bucket=self.bucket,
                                      Delete={"Objects": [{"Key": name} for name in names]})
        self.assertCountEqual([entry["Key"] for entry in done["Deleted"]], names)
        self.assertEqual(self.listed_keys(), [])

    def test_metadata_survives_parts_and_copies(self):
        fields = {"ContentType": "text/csv", "ContentEncoding": "gzip", "CacheControl": "max-age=5",
                  "ContentDisposition": 'attachment; filename="a b"', "Metadata": {"owner": "a  b"}}
        # boto3 uses a multipart upload from 8 MiB on.
        for size in (10, 9 * MIB):
            data = gzip.compress(random_bytes(size), 0)
            self.s3.upload_fileobj(io.BytesIO(data), **self.target, ExtraArgs=dict(fields))
            self.s3.copy_object(Bucket=self.bucket, Key="copy", CopySource=self.target)
            for name in ("key", "copy"):
                head = self.s3.head_object(Bucket=self.bucket, Key=name)
                self.assertEqual({field: head.get(field) for field in fields}, fields)
                self.assertTrue(self.get(name) == data)

    def test_checksums(self):
        for algorithm in ("CRC32", "SHA1", "SHA256"):
            self.put("key", b"right", ChecksumAlgorithm=algorithm)
            self.assertEqual(self.get("key", ChecksumMode="ENABLED"), b"right")
        with self.assert_refused("BadDigest"):
            self.put("key", random_bytes(MIB), ChecksumCRC32="AAAAAA==")
        self.assertEqual(self.get("key"), b"right")

    def test_refusals_do_not_disturb_the_next_request(self):
        etag = self.put("key", b"first", IfNoneMatch="*")["ETag"]
        for data in (b"", b"small", random_bytes(2 * MIB)):
            with self.assert_refused("PreconditionFailed"):
                self.put("key", data, IfNoneMatch="*")
            with self.assert_refused("NoSuchBucket"):
                self.s3.put_object(Bucket="missing", Key="key", Body=data)
            with self.assert_refused("NoSuchKey"):
                self.get("missing")
        with self.assert_refused("SignatureDoesNotMatch"):
            self.cluster.boto3(secret="mistyped").put_object(**self.target, Body=data)
        self.put("key", b"second", IfMatch=etag)

    def test_writers_of_one_key_all_succeed(self):
        values = [random_bytes(100000 + n) for n in range(16)]
        with concurrent.futures.ThreadPoolExecutor(8) as pool:
            list(pool.map(lambda data: self.put("key", data), values))
        self.assertTrue(self.get("key") in values)

    def test_presigned_urls(self):
        target = {"Bucket": self.bucket, "Key": "a b+ü/key"}
        # These are boto3's names for Signature Versions 2 and 4.
        for version in ("s3", "s3v4"):
            sign = self.cluster.boto3(signature_version=version).generate_presigned_url
            self.write_files(".", {"file": version.encode()})
            self.expect(self.curl_url(sign("put_object", target), "-T", self.home / "file"), 200)
            url = sign("get_object", {**target, "ResponseContentType": "text/x; a=b"})
            response = self.expect(self.curl_url(url), 200)
            self.assertEqual((response.body, response.headers["content-type"]),
                             (version.encode(), "text/x; a=b"))

            # The URL works for no other object or method, and not after its expiry.
            self.expect(self.curl_url(url.replace("/key", "/other")), 403)
            self.expect(self.curl_url(url, "-X", "DELETE"), 403)
            brief = sign("get_object", target, ExpiresIn=1)
            # The deadline proves that the store does not add its tolerance for wrong clocks.
            wait_for("the URL has expired", lambda: self.curl_url(brief).status == 403, within=10, every=0.5)

    def test_put_that_breaks_off_leaves_the_old_value(self):
        etag = self.put("key", b"old")["ETag"]
        url = urllib.parse.urlsplit(self.s3.generate_presigned_url("put_object", self.target))
        # The client announces 17 MiB, sends 16 MiB, and closes the connection.
        with Raw(url.port, tls=self.TLS).sock as sock:
            sock.sendall(("PUT %s?%s HTTP/1.1\r\nHost: %s\r\nContent-Length: %d\r\n\r\n" % (
                url.path, url.query, url.netloc, 17 * MIB)).encode() + random_bytes(16 * MIB))
            self.assertEqual(self.get("key"), b"old")
        # The condition proves that the object is still the old one.
        self.put("key", b"new", IfMatch=etag)

    def test_upload_goes_on_after_all_servers_were_killed(self):
        first, last = random_bytes(5 * MIB), b"the end"
        upload = {**self.target, "UploadId": self.s3.create_multipart_upload(**self.target)["UploadId"]}
        self.s3.upload_part(**upload, PartNumber=2, Body=last)
        self.s3.upload_part(**upload, PartNumber=1, Body=b"to be replaced")

        for server in self.cluster.servers():
            server.kill()
        self.cluster.start()

        # The unfinished upload is not visible as an object, and a part can still be replaced.
        self.assertEqual(self.listed_keys(), [])
        self.s3.upload_part(**upload, PartNumber=1, Body=first)
        parts = [{"PartNumber": part["PartNumber"], "ETag": part["ETag"]}
                 for part in self.s3.list_parts(**upload)["Parts"]]

        # Completing it twice gives the same ETag.
        etag = '"%s-2"' % hashlib.md5(hashlib.md5(first).digest() + hashlib.md5(last).digest()).hexdigest()
        for _ in range(2):
            done = self.s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts})
            self.assertEqual(done["ETag"], etag)
        self.expect_stored({"key": first + last})

    def test_abort_frees_the_space(self):
        size = 123457  # No other object has this size.

        def on_disk():
            for volume in self.cluster.volumes:
                for path in self.cluster.files(volume):
                    with contextlib.suppress(FileNotFoundError):
                        if os.path.getsize(os.path.join(volume.dir, path)) == size:
                            return True
            return False

        upload = {**self.target, "UploadId": self.s3.create_multipart_upload(**self.target)["UploadId"]}
        self.s3.upload_part(**upload, PartNumber=1, Body=random_bytes(size))
        self.assertTrue(on_disk())

        self.s3.abort_multipart_upload(**upload)
        with self.assert_refused("NoSuchUpload"):
            self.s3.upload_part(**upload, PartNumber=2, Body=b"late")
        wait_for("the part is gone", lambda: not on_disk(), every=0.2)


class Tls(Plain):
    TLS = True
