"""Every checksum that an S3 client names is verified or refused, and is returned later.

A multipart object's checksum is either FULL_OBJECT, which covers its bytes, or COMPOSITE, which covers its
parts' checksums. "AAAAAA==" is the CRC32 of an empty body, and serves as a wrong checksum.
"""
import functools
import hashlib
import shutil
import zlib

from s3 import PART, S3Test, b64, delete_document, etag, files_of, text, texts

PARTS = [PART, b"the end"]
WHOLE = b"".join(PARTS)
MODE = {"x-amz-checksum-mode": "ENABLED"}
STREAMING = {"x-amz-content-sha256": "STREAMING-UNSIGNED-PAYLOAD-TRAILER"}


def reflected_crc(polynomial, size, data):
    """Computes the CRCs that Python's library lacks. `size` is in bytes."""
    table = list(range(256))
    for _ in range(8):
        table = [entry >> 1 ^ (polynomial if entry & 1 else 0) for entry in table]
    crc = ones = (1 << 8 * size) - 1
    for byte in data:
        crc = table[(crc ^ byte) & 255] ^ crc >> 8
    return (crc ^ ones).to_bytes(size, "big")


@functools.cache
def digest(algorithm, data):
    if algorithm == "CRC32":
        return zlib.crc32(data).to_bytes(4, "big")
    if algorithm == "CRC32C":
        return reflected_crc(0x82F63B78, 4, data)
    if algorithm == "CRC64NVME":
        return reflected_crc(0x9A6C9329AC4BC9B5, 8, data)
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
        self.assertEqual([text(attributes, "Checksum/Checksum" + name) for name in (algorithm, "Type")],
                         [value.partition("-")[0], kind])
        headers = self.ok(self.s3.head(key, MODE)).headers
        self.assertEqual((headers.get(header(algorithm)), headers.get("x-amz-checksum-type")),
                         (value, kind))
        self.assertNotIn("larder-checksum", headers)


class ChecksumTest(Checksums):
    SHARED = True

    def test_complete_verifies_everything(self):
        for algorithm, kind in (("CRC32", "FULL_OBJECT"), ("CRC32C", "FULL_OBJECT"),
                                ("CRC64NVME", "FULL_OBJECT"), ("CRC32", "COMPOSITE"),
                                ("SHA256", "COMPOSITE")):
            key = "%s/%s-%s" % (self.bucket, algorithm, kind)
            upload, checksums = self.upload_parts(key, algorithm, kind)
            right = (composite(algorithm, PARTS) if kind == "COMPOSITE"
                     else checksum(algorithm, WHOLE))
            wrong = checksum(algorithm, b"wrong")
            complete = functools.partial(self.s3.post, key, uploadId=upload)
            body = completion_document(algorithm, checksums)

            # A wrong checksum, part, size or algorithm stores nothing, and keeps the upload.
            self.assert_s3_error(complete(body, {header(algorithm): wrong}), 400, "BadDigest")
            self.assert_s3_error(complete(completion_document(algorithm, [checksums[0], wrong])), 400, "InvalidPart")
            self.assert_s3_error(complete(body, {"x-amz-mp-object-size": 7}), 400, "InvalidRequest")
            self.assert_s3_error(complete(body, {header("SHA1"): checksum("SHA1", WHOLE)}), 400,
                                 "InvalidRequest")
            self.assertEqual(files_of(self.cluster, key), [])
            listed = self.s3.get(key, uploadId=upload)
            self.assertEqual(texts(listed, "Part/Checksum" + algorithm), checksums)
            self.assertEqual(text(listed, "ChecksumType"), kind)

            # The right request can be repeated, but a repetition with a wrong checksum is still refused.
            for _ in range(2):
                response = complete(body, {header(algorithm): right, "x-amz-mp-object-size": len(WHOLE)})
                self.assertEqual(text(self.ok(response), "Checksum" + algorithm), right)
            self.assert_s3_error(complete(body, {header(algorithm): wrong}), 400, "BadDigest")
            self.assert_checksum(key, algorithm, right)

    def test_parts_that_came_without_checksums(self):
        key = self.bucket + "/k"
        upload = self.begin_multipart(key, PARTS)
        checksums = [checksum("SHA1", part) for part in PARTS]
        complete = functools.partial(self.s3.post, key, uploadId=upload)

        # Checksums that are first named in the completion are verified too.
        self.assert_s3_error(complete(completion_document("SHA1", checksums[::-1])), 400, "InvalidPart")
        self.assert_s3_error(complete(completion_document("SHA512", checksums)), 400, "MalformedXML")
        body = completion_document("SHA1", checksums)
        self.assert_s3_error(complete(body, {header("CRC32"): "AAAAAA=="}), 400, "BadDigest")
        self.ok(complete(body, {header("CRC32"): checksum("CRC32", WHOLE)}))
        self.assert_checksum(key, "CRC32", checksum("CRC32", WHOLE))

    def test_copies(self):
        s3, source, key = self.s3, self.bucket + "/source", self.bucket + "/copy"
        self.ok(s3.put(source, b"value", {header("CRC32"): checksum("CRC32", b"value")}))

        # A copy with a wrong checksum is not stored.
        self.assert_s3_error(s3.copy(source, key, {header("CRC32"): "AAAAAA=="}), 400, "BadDigest")
        self.expect(s3.head(key), 404)

        # A copy keeps the source's checksum, or gets one with the requested algorithm.
        for algorithm, fields in (("CRC32", {}), ("SHA1", {"x-amz-checksum-algorithm": "SHA1"})):
            response = self.ok(s3.copy(source, key, fields))
            self.assertEqual(text(response, "Checksum" + algorithm), checksum(algorithm, b"value"))
            self.assert_checksum(key, algorithm, checksum(algorithm, b"value"))

        # A copied part gets the checksum of its range.
        upload = self.begin_multipart(key, (), {"x-amz-checksum-algorithm": "SHA256"})
        response = s3.copy(source, key, {"x-amz-copy-source-range": "bytes=1-3"}, uploadId=upload,
                           partNumber=1)
        self.assertEqual(text(self.ok(response), "ChecksumSHA256"), checksum("SHA256", b"alu"))
        self.ok(s3.complete(key, upload, [b"alu"]))
        self.assert_checksum(key, "SHA256", composite("SHA256", [b"alu"]))

        # A copy of a multipart object gets a checksum of its content instead of the composite checksum.
        self.ok(s3.copy(key, source))
        self.assert_checksum(source, "SHA256", checksum("SHA256", b"alu"))

    def test_what_cannot_be_verified_is_refused(self):
        s3, key, source = self.s3, self.bucket + "/k", self.bucket + "/source"
        self.ok(s3.put(source, b"v"))
        upload = self.begin_multipart(key, [b"v"])

        # Every kind of write refuses an unknown algorithm, or a trailer that cannot arrive.
        for fields in ({header("XXHASH64"): "AAAAAAAAAAA="}, {"x-amz-checksum-algorithm": "NEW"},
                       {"x-amz-trailer": header("CRC32")}):
            for response in (s3.put(key, b"v", fields), s3.copy(source, key, fields),
                             s3.put(key, b"v", fields, uploadId=upload, partNumber=1),
                             s3.copy(source, key, fields, uploadId=upload, partNumber=1),
                             s3.post(key, None, fields, uploads=""),
                             s3.complete(key, upload, [b"v"], fields),
                             s3.post(self.bucket, delete_document(["source"]), fields, delete="")):
                self.expect(response, 400)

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

    def test_a_pause_before_the_trailer(self):
        """For some sizes of the stored headers, adding the checksum moves them in memory."""
        cluster = self.start_s3_store()
        name, value = header("SHA256"), checksum("SHA256", b"data")
        data, trailer = b"4\r\ndata\r\n", ("0\r\n%s:%s\r\n\r\n" % (name, value)).encode()

        uploads = []
        for size in range(10, 500, 40):
            key, stored = "%s/%d" % (self.bucket, size), {"x-amz-meta-pad": "p" * size}
            connection = self.s3.begin("PUT", key, data + trailer, {
                **STREAMING, **stored, "x-amz-trailer": name, "x-amz-decoded-content-length": 4,
                "Expect": "100-continue"})
            self.addCleanup(connection.close)
            self.expect(connection.answer(), 100)
            uploads.append((key, stored, connection.send(data)))

        # The trailers arrive later, and both the headers and the checksum are stored intact.
        for key, stored, connection in uploads:
            # A PUT unlocks its key when its body has paused for a second. UNLINK detects that moment: it gets
            # 409 while the key is locked, and then 404 because the object does not exist yet.
            self.soon(lambda key=key: cluster.request("UNLINK", key), 404)
            self.ok(connection.send(trailer).answer("PUT"))
            self.assert_object(key, b"data", stored)
            self.assert_checksum(key, "SHA256", value)

    def test_checksums_in_trailers(self):
        cluster = self.start_s3_store()
        # The master buffers an object of up to 64 KiB, and streams a larger one.
        sizes = (0, 5, 65536, 65537, 1024 * 1024 - 100, 1024 * 1024)
        values = {"%s/%d" % (self.bucket, size): PART[:size] for size in sizes}
        for key, value in values.items():
            self.ok(self.s3.put(key, b"older", {header("CRC32"): checksum("CRC32", b"older")}))
            body = (b"%x\r\n%s\r\n" % (len(value), value) if value else b"") + (
                "0\r\n%s:%s\r\n\r\n" % (header("CRC32"), checksum("CRC32", value))).encode()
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
        joined, moved = self.bucket + "/joined", self.bucket + "/moved"
        upload, checksums = self.upload_parts(joined, "SHA256", "COMPOSITE")
        self.ok(self.s3.post(joined, completion_document("SHA256", checksums), uploadId=upload))

        cluster.run_larder("mv", joined, moved)

        self.assert_checksum(moved, "SHA256", composite("SHA256", PARTS))
        parts = self.s3.get(moved, {"x-amz-object-attributes": "ObjectParts"}, attributes="")
        self.assertEqual(texts(parts, "ObjectParts/Part/ChecksumSHA256"), checksums)
        self.assertEqual(self.s3.get(moved, partNumber="2").body, PARTS[1])

    def test_checksums_survive_a_rebuild(self):
        cluster = self.start_s3_store()
        joined, copy = self.bucket + "/joined", self.bucket + "/copy"
        upload, checksums = self.upload_parts(joined, "SHA256", "COMPOSITE")
        self.ok(self.s3.post(joined, completion_document("SHA256", checksums), uploadId=upload))
        self.ok(self.s3.copy(joined, copy, {"x-amz-checksum-algorithm": "CRC32"}))
        self.wait_no_uploads(cluster)

        self.rebuild(cluster)
        self.assert_checksum(joined, "SHA256", composite("SHA256", PARTS))
        self.assert_checksum(copy, "CRC32", checksum("CRC32", WHOLE))
        attributes = self.s3.get(joined, {"x-amz-object-attributes": "ObjectParts"}, attributes="")
        self.assertEqual(texts(attributes, "ObjectParts/Part/ChecksumSHA256"), checksums)
