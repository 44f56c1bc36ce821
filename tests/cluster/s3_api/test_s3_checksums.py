"""Every checksum that an S3 client names is verified or refused, and is returned later.

A multipart object's checksum is either FULL_OBJECT, which covers its bytes, or COMPOSITE, which covers its
parts' checksums.
"""
import functools
import hashlib
import shutil
import zlib

from s3 import PART, S3Test, b64, delete_document, etag, files_of, text, texts

PARTS = [PART, b"the end"]
WHOLE = b"".join(PARTS)
MODE = {"x-amz-checksum-mode": "ENABLED"}
WRONG_CRC32 = {"x-amz-checksum-crc32": "AAAAAA=="}  # This is the CRC32 of an empty body.
STREAMING = {"x-amz-content-sha256": "STREAMING-UNSIGNED-PAYLOAD-TRAILER"}


def reflected_crc(polynomial, size, data):
    """Computes the CRCs that Python's library lacks. `size` is in bytes."""
    table = list(range(256))
    for _ in range(8):
        table = [entry >> 1 ^ (polynomial if entry & 1 else 0) for entry in table]
    ones = (1 << 8 * size) - 1
    crc = ones
    for byte in data:
        crc = table[(crc ^ byte) & 255] ^ crc >> 8
    return (crc ^ ones).to_bytes(size, "big")


@functools.cache
def digest(algorithm, data):
    if algorithm == "CRC32":
        return zlib.crc32(data).to_bytes(4, "big")
    if algorithm == "CRC32C":
        return reflected_crc(polynomial=0x82F63B78, size=4, data=data)
    if algorithm == "CRC64NVME":
        return reflected_crc(polynomial=0x9A6C9329AC4BC9B5, size=8, data=data)
    return hashlib.new(algorithm, data).digest()


def checksum(algorithm, data):
    return b64(digest(algorithm, data))


def composite(algorithm, parts):
    """Returns the checksum of the parts' checksums, followed by the number of parts."""
    joined = b"".join(digest(algorithm, part) for part in parts)
    return "%s-%d" % (checksum(algorithm, joined), len(parts))


def header(algorithm):
    return "x-amz-checksum-" + algorithm.lower()


def completion_document(algorithm, checksums):
    """Returns the body of a CompleteMultipartUpload request for PARTS, which claims these checksums."""
    parts = (f"<Part><PartNumber>{number}</PartNumber><ETag>{etag(part)}</ETag>"
             f"<Checksum{algorithm}>{claimed}</Checksum{algorithm}></Part>"
             for number, (part, claimed) in enumerate(zip(PARTS, checksums), 1))
    return ("<CompleteMultipartUpload>%s</CompleteMultipartUpload>" % "".join(parts)).encode()


class Checksums(S3Test):
    def upload_parts(self, key, algorithm, kind):
        """Returns an open upload of PARTS, and the checksums of those."""
        upload = self.begin_multipart(key, (), {"x-amz-checksum-algorithm": algorithm,
                                                "x-amz-checksum-type": kind})
        checksums = [checksum(algorithm, part) for part in PARTS]
        for number, part in enumerate(PARTS, 1):
            headers = {header(algorithm): checksum(algorithm, part)}
            self.ok(self.s3.put(key, part, headers, uploadId=upload, partNumber=number))
        return upload, checksums

    def assert_checksum(self, key, algorithm, value):
        """Checks that GetObjectAttributes and HEAD report this checksum, and that the header in which the
        store keeps it stays internal."""
        kind = "COMPOSITE" if "-" in value else "FULL_OBJECT"
        attributes = self.ok(self.s3.get(key, {"x-amz-object-attributes": "Checksum"}, attributes=""))
        # Only the header has the number of parts after a composite checksum.
        self.assertEqual(text(attributes, "Checksum/Checksum" + algorithm), value.partition("-")[0])
        self.assertEqual(text(attributes, "Checksum/ChecksumType"), kind)

        headers = self.ok(self.s3.head(key, MODE)).headers
        self.assertEqual(headers.get(header(algorithm)), value)
        self.assertEqual(headers.get("x-amz-checksum-type"), kind)
        self.assertNotIn("larder-checksum", headers)


class ChecksumTest(Checksums):
    SHARED = True

    def check_completion(self, algorithm, kind, right):
        """Checks that a completion verifies all its claims. `right` is the checksum of the object."""
        key = "%s/%s-%s" % (self.bucket, algorithm, kind)
        upload, checksums = self.upload_parts(key, algorithm, kind)
        wrong = checksum(algorithm, b"wrong")
        complete = functools.partial(self.s3.post, key, uploadId=upload)
        body = completion_document(algorithm, checksums)
        body_with_wrong_part = completion_document(algorithm, [checksums[0], wrong])

        # A wrong checksum, part, size or algorithm stores nothing, and keeps the upload.
        self.assert_s3_error(complete(body, {header(algorithm): wrong}), 400, "BadDigest")
        self.assert_s3_error(complete(body_with_wrong_part), 400, "InvalidPart")
        self.assert_s3_error(complete(body, {"x-amz-mp-object-size": 7}), 400, "InvalidRequest")
        self.assert_s3_error(complete(body, {header("SHA1"): checksum("SHA1", WHOLE)}), 400, "InvalidRequest")
        self.assertEqual(files_of(self.cluster, key), [])
        listed = self.s3.get(key, uploadId=upload)
        self.assertEqual(texts(listed, "Part/Checksum" + algorithm), checksums)
        self.assertEqual(text(listed, "ChecksumType"), kind)

        # The right request can be repeated, but a repetition with a wrong checksum is still refused.
        for _ in range(2):
            response = self.ok(complete(body, {header(algorithm): right, "x-amz-mp-object-size": len(WHOLE)}))
            self.assertEqual(text(response, "Checksum" + algorithm), right)
        self.assert_s3_error(complete(body, {header(algorithm): wrong}), 400, "BadDigest")
        self.assert_checksum(key, algorithm, right)

    def test_a_completion_verifies_a_checksum_of_the_full_object(self):
        for algorithm in "CRC32", "CRC32C", "CRC64NVME":
            with self.subTest(algorithm):
                self.check_completion(algorithm, "FULL_OBJECT", right=checksum(algorithm, WHOLE))

    def test_a_completion_verifies_a_composite_checksum(self):
        for algorithm in "CRC32", "SHA256":
            with self.subTest(algorithm):
                self.check_completion(algorithm, "COMPOSITE", right=composite(algorithm, PARTS))

    def test_parts_that_came_without_checksums(self):
        key = self.bucket + "/k"
        upload = self.begin_multipart(key, PARTS)
        checksums = [checksum("SHA1", part) for part in PARTS]
        complete = functools.partial(self.s3.post, key, uploadId=upload)

        # Checksums that are first named in the completion are verified too.
        swapped_checksums = completion_document("SHA1", checksums[::-1])
        self.assert_s3_error(complete(swapped_checksums), 400, "InvalidPart")
        unknown_algorithm = completion_document("SHA512", checksums)
        self.assert_s3_error(complete(unknown_algorithm), 400, "MalformedXML")
        body = completion_document("SHA1", checksums)
        self.assert_s3_error(complete(body, WRONG_CRC32), 400, "BadDigest")

        self.ok(complete(body, {header("CRC32"): checksum("CRC32", WHOLE)}))
        self.assert_checksum(key, "CRC32", checksum("CRC32", WHOLE))

    def put_source_with_crc32(self):
        source = self.bucket + "/source"
        self.ok(self.s3.put(source, b"value", {header("CRC32"): checksum("CRC32", b"value")}))
        return source

    def test_a_copy_with_a_wrong_checksum_is_not_stored(self):
        source = self.put_source_with_crc32()

        self.assert_s3_error(self.s3.copy(source, self.bucket + "/copy", WRONG_CRC32), 400, "BadDigest")
        self.expect(self.s3.head(self.bucket + "/copy"), 404)

    def test_a_copy_keeps_the_checksum_of_its_source_or_gets_the_requested_algorithm(self):
        source = self.put_source_with_crc32()
        key = self.bucket + "/copy"

        for algorithm, headers in (("CRC32", {}), ("SHA1", {"x-amz-checksum-algorithm": "SHA1"})):
            response = self.ok(self.s3.copy(source, key, headers))
            self.assertEqual(text(response, "Checksum" + algorithm), checksum(algorithm, b"value"))
            self.assert_checksum(key, algorithm, checksum(algorithm, b"value"))

    def test_a_copied_part_gets_the_checksum_of_its_range(self):
        source = self.put_source_with_crc32()
        key = self.bucket + "/copy"
        upload = self.begin_multipart(key, fields={"x-amz-checksum-algorithm": "SHA256"})
        part = b"value"[1:4]

        span = {"x-amz-copy-source-range": "bytes=1-3"}
        response = self.ok(self.s3.copy(source, key, span, uploadId=upload, partNumber=1))
        self.assertEqual(text(response, "ChecksumSHA256"), checksum("SHA256", part))
        self.ok(self.s3.complete(key, upload, [part]))
        self.assert_checksum(key, "SHA256", composite("SHA256", [part]))

        # A copy of a multipart object gets a checksum of its content instead of the composite checksum.
        self.ok(self.s3.copy(key, source))
        self.assert_checksum(source, "SHA256", checksum("SHA256", part))

    def test_what_cannot_be_verified_is_refused(self):
        s3 = self.s3
        key = self.bucket + "/k"
        source = self.bucket + "/source"
        self.ok(s3.put(source, b"v"))
        upload = self.begin_multipart(key, [b"v"])

        # Every kind of write refuses these headers.
        unverifiable = {
            "a checksum with an unknown algorithm": {header("XXHASH64"): "AAAAAAAAAAA="},
            "a request for an unknown algorithm": {"x-amz-checksum-algorithm": "NEW"},
            "a trailer without aws-chunked framing": {"x-amz-trailer": header("CRC32")},
        }
        for case, headers in unverifiable.items():
            with self.subTest(case):
                self.expect(s3.put(key, b"v", headers), 400)
                self.expect(s3.copy(source, key, headers), 400)
                self.expect(s3.put(key, b"v", headers, uploadId=upload, partNumber=1), 400)
                self.expect(s3.copy(source, key, headers, uploadId=upload, partNumber=1), 400)
                self.expect(s3.post(key, None, headers, uploads=""), 400)
                self.expect(s3.complete(key, upload, [b"v"], headers), 400)
                self.expect(s3.post(self.bucket, delete_document(["source"]), headers, delete=""), 400)

        # A trailer is verified even if it was not announced.
        unannounced = b"1\r\nv\r\n0\r\nx-amz-checksum-crc32:AAAAAA==\r\n\r\n"
        self.assert_s3_error(s3.put(key, unannounced, STREAMING), 400, "BadDigest")
        self.assertEqual(texts(s3.get(self.bucket), "Contents/Key"), ["source"])

    def test_framing_is_never_stored(self):
        """These headers announce aws-chunked framing, but x-amz-content-sha256 says that there is none."""
        for fields in ({"Content-Encoding": "aws-chunked"}, {"x-amz-decoded-content-length": 1}):
            response = self.s3.put(self.bucket + "/k", b"1\r\nv\r\n0\r\n\r\n",
                                   {"x-amz-content-sha256": "UNSIGNED-PAYLOAD", **fields})
            self.assert_s3_error(response, 400, "InvalidRequest")
        self.expect(self.s3.head(self.bucket + "/k"), 404)


class RebuildTest(Checksums):
    def rebuild(self, cluster):
        """Deletes the index, and rebuilds it from the files on the volumes."""
        cluster.master.stop()
        shutil.rmtree(cluster.path("index"))
        cluster.run_larder("rebuild", "--db", cluster.path("index"), "--subvolumes", "2",
                           "--volumes", ",".join(cluster.names()), master=False)
        cluster.start_master()

    def test_a_trailer_that_arrives_after_a_pause_is_stored_intact(self):
        """For some sizes of the stored headers, adding the checksum moves them in memory."""
        cluster = self.start_s3_store()
        value = checksum("SHA256", b"data")
        chunk = b"4\r\ndata\r\n"
        trailer = ("0\r\n%s:%s\r\n\r\n" % (header("SHA256"), value)).encode()
        framing = {**STREAMING, "x-amz-trailer": header("SHA256"), "x-amz-decoded-content-length": 4,
                   "Expect": "100-continue"}

        uploads = []
        for size in range(10, 500, 40):
            key = "%s/%d" % (self.bucket, size)
            stored = {"x-amz-meta-pad": "p" * size}
            connection = self.s3.begin("PUT", key, chunk + trailer, framing | stored)
            self.addCleanup(connection.close)
            self.expect(connection.answer(), 100)
            connection.send(chunk)
            uploads.append((key, stored, connection))

        # The trailers arrive later, and both the headers and the checksum are stored intact.
        for key, stored, connection in uploads:
            # A PUT unlocks its key when its body has paused for a second. UNLINK detects that moment: it gets
            # 409 while the key is locked, and then 404 because the object does not exist yet.
            self.soon(lambda key=key: cluster.request("UNLINK", key), 404)
            self.ok(connection.send(trailer).answer("PUT"))
            self.assert_object(key, b"data", stored)
            self.assert_checksum(key, "SHA256", value)

    def test_a_checksum_in_a_trailer_replaces_the_old_one_and_survives_a_rebuild(self):
        cluster = self.start_s3_store()
        # The master buffers an object of up to 64 KiB, and streams a larger one.
        sizes = (0, 5, 65536, 65537, 1024 * 1024 - 100, 1024 * 1024)
        values = {"%s/%d" % (self.bucket, size): PART[:size] for size in sizes}
        for key, value in values.items():
            self.ok(self.s3.put(key, b"older", {header("CRC32"): checksum("CRC32", b"older")}))
            chunk = b"%x\r\n%s\r\n" % (len(value), value) if value else b""
            trailer = "0\r\n%s:%s\r\n\r\n" % (header("CRC32"), checksum("CRC32", value))
            body = chunk + trailer.encode()
            self.ok(self.s3.put(key, body, {**STREAMING, "x-amz-trailer": header("CRC32"),
                                            "x-amz-decoded-content-length": len(value),
                                            "x-amz-meta-owner": "ann"}))
            self.assert_checksum(key, "CRC32", checksum("CRC32", value))

        # A rebuild recovers the checksums, whatever the size of the object.
        self.rebuild(cluster)
        for key, value in values.items():
            self.assert_object(key, value, {"x-amz-meta-owner": "ann"})
            self.assert_checksum(key, "CRC32", checksum("CRC32", value))

    def test_larder_mv_keeps_a_composite_checksum(self):
        cluster = self.start_s3_store()
        joined = self.bucket + "/joined"
        moved = self.bucket + "/moved"
        upload, checksums = self.upload_parts(joined, "SHA256", "COMPOSITE")
        self.ok(self.s3.post(joined, completion_document("SHA256", checksums), uploadId=upload))

        cluster.run_larder("mv", joined, moved)

        self.assert_checksum(moved, "SHA256", composite("SHA256", PARTS))
        parts = self.s3.get(moved, {"x-amz-object-attributes": "ObjectParts"}, attributes="")
        self.assertEqual(texts(parts, "ObjectParts/Part/ChecksumSHA256"), checksums)
        self.assertEqual(self.s3.get(moved, partNumber="2").body, PARTS[1])

    def test_checksums_survive_a_rebuild(self):
        cluster = self.start_s3_store()
        joined = self.bucket + "/joined"
        copy = self.bucket + "/copy"
        upload, checksums = self.upload_parts(joined, "SHA256", "COMPOSITE")
        self.ok(self.s3.post(joined, completion_document("SHA256", checksums), uploadId=upload))
        self.ok(self.s3.copy(joined, copy, {"x-amz-checksum-algorithm": "CRC32"}))
        self.wait_no_uploads(cluster)

        self.rebuild(cluster)
        self.assert_checksum(joined, "SHA256", composite("SHA256", PARTS))
        self.assert_checksum(copy, "CRC32", checksum("CRC32", WHOLE))
        attributes = self.s3.get(joined, {"x-amz-object-attributes": "ObjectParts"}, attributes="")
        self.assertEqual(texts(attributes, "ObjectParts/Part/ChecksumSHA256"), checksums)
