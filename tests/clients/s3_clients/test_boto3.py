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


def multipart_etag(*parts):
    """Returns S3's ETag for a multipart upload: the MD5 of the parts' MD5s, and the number of parts."""
    digests = b"".join(hashlib.md5(part).digest() for part in parts)
    return f'"{hashlib.md5(digests).hexdigest()}-{len(parts)}"'


class Plain(ClientTest):
    """Each test has an empty bucket. `self.target` has boto3's arguments for the object "key" in it."""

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

    def begin_multipart_upload(self):
        """Begins an upload to "key", and returns the arguments that identify it in later calls."""
        response = self.s3.create_multipart_upload(**self.target)
        return {**self.target, "UploadId": response["UploadId"]}

    def has_file_of_size(self, size):
        """Returns whether any volume has a file of this size."""
        for volume in self.cluster.volumes:
            for path in self.cluster.files(volume):
                with contextlib.suppress(FileNotFoundError):  # The volume has just removed the file.
                    if os.path.getsize(os.path.join(volume.dir, path)) == size:
                        return True
        return False

    def test_objects_of_every_size_are_stored_intact(self):
        for size in (0, 1, 65535, 65536, 65537, MIB, 3 * MIB + 1):
            with self.subTest(size=size):
                data = random_bytes(size)

                response = self.put("key", data)

                self.assertEqual(response["ETag"], '"%s"' % hashlib.md5(data).hexdigest())
                self.assertTrue(self.get("key") == data)
                self.expect_stored({"key": data})

    def test_a_range_reaches_the_last_bytes_but_cannot_begin_after_them(self):
        data = random_bytes(3 * MIB + 1)
        self.put("key", data)

        self.assertEqual(self.get("key", Range="bytes=-5"), data[-5:])
        with self.assert_refused("InvalidRange"):
            self.get("key", Range="bytes=%d-" % len(data))

    def test_odd_keys_can_be_stored_listed_and_deleted(self):
        like_paths = ["a", "a/", "a/b", "a//b", "/b", "a/../c", "./d"]
        with_white_space = [" ", "new\nline\r", "\ttab"]
        composed_accent = "\u00e9"  # ODD_NAMES has the same letter as two code points.
        longest = ["x" * 1024, "ü" * 512]  # A key may have 1,024 bytes.
        names = [*ODD_NAMES, *like_paths, *with_white_space, composed_accent, *longest]
        names.sort(key=str.encode)  # S3 lists keys in the order of their bytes.

        for name in names:
            self.put(name, name.encode())
        for name in names:
            self.assertEqual(self.get(name), name.encode())

        # With one key per page, each next page must continue after an odd key.
        for operation in ("list_objects", "list_objects_v2"):
            self.assertEqual(self.listed_keys(operation, PaginationConfig={"PageSize": 1}), names)

        done = self.s3.delete_objects(Bucket=self.bucket,
                                      Delete={"Objects": [{"Key": name} for name in names]})
        self.assertCountEqual([entry["Key"] for entry in done["Deleted"]], names)
        self.assertEqual(self.listed_keys(), [])

    def test_metadata_survives_multipart_uploads_and_copies(self):
        headers = {"ContentType": "text/csv", "ContentEncoding": "gzip", "CacheControl": "max-age=5",
                   "ContentDisposition": 'attachment; filename="a b"', "Metadata": {"owner": "a  b"}}
        # boto3 uses a multipart upload from 8 MiB on.
        for case, size in {"a single PUT": 10, "a multipart upload": 9 * MIB}.items():
            with self.subTest(case):
                data = gzip.compress(random_bytes(size), compresslevel=0)

                self.s3.upload_fileobj(io.BytesIO(data), **self.target, ExtraArgs=dict(headers))
                self.s3.copy_object(Bucket=self.bucket, Key="copy", CopySource=self.target)

                for key in ("key", "copy"):
                    head = self.s3.head_object(Bucket=self.bucket, Key=key)
                    self.assertEqual({name: head.get(name) for name in headers}, headers)
                    self.assertTrue(self.get(key) == data)

    def test_a_download_matches_the_checksum_of_its_upload(self):
        for algorithm in ("CRC32", "SHA1", "SHA256"):
            with self.subTest(algorithm):
                self.put("key", b"right", ChecksumAlgorithm=algorithm)

                # With ChecksumMode, boto3 verifies the download.
                self.assertEqual(self.get("key", ChecksumMode="ENABLED"), b"right")

    def test_a_put_with_a_wrong_checksum_leaves_the_old_object(self):
        self.put("key", b"right", ChecksumAlgorithm="SHA256")

        with self.assert_refused("BadDigest"):
            self.put("key", random_bytes(MIB), ChecksumCRC32="AAAAAA==")

        self.assertEqual(self.get("key"), b"right")

    def test_refusals_do_not_disturb_the_next_request(self):
        etag = self.put("key", b"first", IfNoneMatch="*")["ETag"]
        large = random_bytes(2 * MIB)

        # boto3 reuses its connection, so the body of a refused PUT could be mistaken for the next request.
        for data in (b"", b"small", large):
            with self.assert_refused("PreconditionFailed"):
                self.put("key", data, IfNoneMatch="*")
            with self.assert_refused("NoSuchBucket"):
                self.s3.put_object(Bucket="missing", Key="key", Body=data)
            with self.assert_refused("NoSuchKey"):
                self.get("missing")
        with self.assert_refused("SignatureDoesNotMatch"):
            self.cluster.boto3(secret="mistyped").put_object(**self.target, Body=large)

        # The condition proves that no refused PUT has changed the object.
        self.put("key", b"second", IfMatch=etag)

    def test_concurrent_writers_of_one_key_all_succeed(self):
        contents = [random_bytes(100000 + number) for number in range(16)]

        with concurrent.futures.ThreadPoolExecutor(max_workers=8) as pool:
            uploads = [pool.submit(self.put, "key", data) for data in contents]

        for upload in uploads:
            upload.result()  # This raises the upload's error, if it had one.
        self.assertTrue(self.get("key") in contents)

    def assert_presigned_urls_work(self, signature_version):
        presign = self.cluster.boto3(signature_version=signature_version).generate_presigned_url
        target = {"Bucket": self.bucket, "Key": "a b+ü/key"}
        content = signature_version.encode()
        self.write_files(".", {"file": content})

        # curl needs no credentials for an upload or a download.
        put_url = presign("put_object", target)
        self.expect(self.curl_url(put_url, "-T", self.home / "file"), 200)
        get_url = presign("get_object", {**target, "ResponseContentType": "text/x; a=b"})
        download = self.expect(self.curl_url(get_url), 200)
        self.assertEqual(download.body, content)
        self.assertEqual(download.headers["content-type"], "text/x; a=b")

        # The URL works for no other object or method.
        self.expect(self.curl_url(get_url.replace("/key", "/other")), 403)
        self.expect(self.curl_url(get_url, "-X", "DELETE"), 403)

        # A URL expires. The deadline proves that the store does not add its tolerance for wrong clocks.
        brief_url = presign("get_object", target, ExpiresIn=1)
        wait_for("the URL has expired", lambda: self.curl_url(brief_url).status == 403, within=10, every=0.5)

    def test_a_url_with_signature_version_2_allows_only_what_was_signed(self):
        self.assert_presigned_urls_work(signature_version="s3")

    def test_a_url_with_signature_version_4_allows_only_what_was_signed(self):
        self.assert_presigned_urls_work(signature_version="s3v4")

    def test_an_incomplete_put_leaves_the_old_object(self):
        etag = self.put("key", b"old")["ETag"]
        url = urllib.parse.urlsplit(self.s3.generate_presigned_url("put_object", self.target))
        head = f"PUT {url.path}?{url.query} HTTP/1.1\r\nHost: {url.netloc}\r\n"
        head += f"Content-Length: {17 * MIB}\r\n\r\n"

        # The client announces 17 MiB, sends 16 MiB, and closes the connection.
        with Raw(url.port, tls=self.TLS).sock as sock:
            sock.sendall(head.encode() + random_bytes(16 * MIB))
            self.assertEqual(self.get("key"), b"old")

        # The condition proves that the object is still the old one.
        self.put("key", b"new", IfMatch=etag)

    def test_a_multipart_upload_continues_after_all_servers_were_killed(self):
        first = random_bytes(5 * MIB)  # Only the last part may be smaller than this.
        last = b"the end"
        upload = self.begin_multipart_upload()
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
        etag = multipart_etag(first, last)
        for _ in range(2):
            done = self.s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts})
            self.assertEqual(done["ETag"], etag)
        self.expect_stored({"key": first + last})

    def test_an_abort_frees_the_space_of_the_parts(self):
        unique_size = 123457  # No other object in the shared store has this size.
        upload = self.begin_multipart_upload()
        self.s3.upload_part(**upload, PartNumber=1, Body=random_bytes(unique_size))
        self.assertTrue(self.has_file_of_size(unique_size))

        self.s3.abort_multipart_upload(**upload)

        with self.assert_refused("NoSuchUpload"):
            self.s3.upload_part(**upload, PartNumber=2, Body=b"late")
        wait_for("the part is gone", lambda: not self.has_file_of_size(unique_size), every=0.2)


class Tls(Plain):
    TLS = True
