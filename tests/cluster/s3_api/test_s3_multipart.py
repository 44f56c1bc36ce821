"""The S3 endpoint: multipart uploads, including failures of volumes and masters.

begin_multipart() begins an upload, sends the given parts, and returns its ID. wait_no_uploads() waits until
the files of the bucket's uploads and parts are gone. PART has 5 MiB, the minimum for all parts but the last.
"""
import os
import shutil
import unittest
from concurrent.futures import ThreadPoolExecutor

from s3 import PART, S3Test, corrupt_start, etag, files_of, joined_etag, parts_document, text, texts
from timing import racing
from waiting import wait_for

PARTS = [PART, b"the end"]
WHOLE = b"".join(PARTS)
FIELDS = {"content-type": "a/b", "x-amz-meta-a": "b"}


class UploadTest(S3Test):
    SHARED = True

    def test_the_volumes_join_the_named_parts_into_an_object(self):
        s3 = self.s3
        key = self.bucket + "/k"
        parts = [PART, PART[::-1], b"the end"]

        # Part 3 is replaced, and the completion omits part 4. An open upload is not listed as an object.
        upload = self.begin_multipart(key, [*parts[:2], b"sent again", b"not named"], FIELDS)
        self.ok(s3.put(key, parts[2], uploadId=upload, partNumber=3))
        self.assertEqual(texts(s3.get(self.bucket), "Contents"), [])

        # Concurrent and repeated completions succeed, but only with the same parts.
        with ThreadPoolExecutor(3) as pool:
            responses = list(pool.map(lambda _: s3.complete(key, upload, parts), range(3)))
        self.wait_no_uploads(self.cluster)
        for response in (*responses, s3.complete(key, upload, parts, {"If-None-Match": "*"})):
            self.assertEqual(text(self.ok(response), "ETag"), joined_etag(parts))
        self.assert_s3_error(s3.complete(key, upload, parts[:1]), 404, "NoSuchUpload")

        # The object is complete, and its parts did not pass through the master.
        self.assert_object(key, b"".join(parts), {**FIELDS, "etag": joined_etag(parts)})
        self.assertEqual(text(s3.get(self.bucket), "Contents/ETag"), joined_etag(parts))
        self.assertNotIn("parts-through-master", self.cluster.master.log_text())

        # Each part can be read by its number, and its size is listed.
        for number, part in enumerate(parts, 1):
            response = self.expect(s3.get(key, partNumber=number), 206)
            self.assertEqual(etag(response.body), etag(part))
            self.assertEqual(response.headers["x-amz-mp-parts-count"], "3")
        self.assert_s3_error(s3.get(key, partNumber=4), 400, "InvalidPart")
        self.assert_s3_error(s3.get(key, partNumber=0), 400, "InvalidArgument")
        attributes = s3.get(key, {"x-amz-object-attributes": "ObjectParts", "x-amz-part-number-marker": 1},
                            attributes="")
        self.assertEqual(texts(attributes, "ObjectParts/Part/Size"), [str(len(part)) for part in parts[1:]])

        # An object from a plain PUT has only part 1.
        self.ok(s3.put(key, b"v", {"If-Match": joined_etag(parts)}))
        self.assertEqual(s3.get(key, partNumber=1).body, b"v")
        self.assert_s3_error(s3.get(key, partNumber=2), 400, "InvalidPart")

    def test_an_invalid_list_of_parts_or_a_wrong_key_is_refused(self):
        key = self.bucket + "/k"
        upload = self.begin_multipart(key, [b"a", b"b"])

        def complete_with(*numbered_parts):
            return self.s3.post(key, parts_document(numbered_parts), uploadId=upload)

        self.assert_s3_error(complete_with(), 400, "MalformedXML")
        self.assert_s3_error(complete_with((1, b"x")), 400, "InvalidPart")  # Part 1 has another ETag.
        self.assert_s3_error(complete_with((3, b"a")), 400, "InvalidPart")  # There is no part 3.
        self.assert_s3_error(complete_with((2, b"b"), (1, b"a")), 400, "InvalidPartOrder")
        self.assert_s3_error(complete_with((1, b"a"), (2, b"b")), 400, "EntityTooSmall")
        self.assert_s3_error(self.s3.complete(key + "2", upload, [b"a"]), 404, "NoSuchUpload")

        # The upload is still open, and has both parts.
        listing = self.ok(self.s3.get(key, uploadId=upload))
        self.assertEqual(texts(listing, "Part/PartNumber"), ["1", "2"])

    def test_an_abort_with_the_wrong_key_does_not_report_success(self):
        key = self.bucket + "/k"
        upload = self.begin_multipart(key, [b"a"])

        self.assert_s3_error(self.s3.delete(key + "2", uploadId=upload), 404, "NoSuchUpload")
        self.ok(self.s3.get(key, uploadId=upload))

        # An ID that is not bound to a key may belong to an upload that has ended.
        self.expect(self.s3.delete(key, uploadId="0" * 32), 204)

    def test_a_part_number_must_be_between_1_and_10000(self):
        key = self.bucket + "/k"
        upload = self.begin_multipart(key, [b"a", b"b"])

        for number in (0, 10001, "x"):
            response = self.s3.put(key, b"", uploadId=upload, partNumber=number)
            self.assert_s3_error(response, 400, "InvalidArgument")

    def test_an_abort_after_a_failed_condition_ends_the_upload_and_keeps_the_object(self):
        s3 = self.s3
        key = self.bucket + "/k"
        upload = self.begin_multipart(key, [b"a", b"b"])

        # Another upload creates the object, so that If-None-Match fails.
        self.put_in_parts(key, [b""])
        response = s3.complete(key, upload, [b"a"], {"If-None-Match": "*"})
        self.assert_s3_error(response, 412, "PreconditionFailed")

        # An abort can be repeated. It ends the upload even for a part that is still arriving.
        late = self.put_all_but_last_byte(key, b"late", uploadId=upload, partNumber=3)
        self.expect(s3.delete(key, uploadId=upload), 204)
        self.wait_no_uploads(self.cluster)
        self.expect(s3.delete(key, uploadId=upload), 204)
        self.assert_s3_error(s3.get(key, uploadId=upload), 404, "NoSuchUpload")
        self.assert_s3_error(s3.put(key, b"", uploadId=upload, partNumber=1), 404, "NoSuchUpload")
        self.assert_s3_error(s3.complete(key, upload, [b"a"]), 404, "NoSuchUpload")
        late.send(b"e")  # This is the last byte of b"late".
        self.assert_s3_error(late.answer(), 404, "NoSuchUpload")

        self.wait_no_uploads(self.cluster)
        self.assert_object(key, b"")

    def test_an_object_and_a_range_of_it_can_be_copied_as_parts(self):
        s3 = self.s3
        key = self.bucket + "/k"
        self.ok(s3.put(key, PART))
        upload = self.begin_multipart(key)

        def copy(span):
            return s3.copy(key, key, {"x-amz-copy-source-range": span}, uploadId=upload,
                           partNumber=10000)

        self.ok(s3.copy(key, key, uploadId=upload, partNumber=7))
        # The range of a copy needs an end, which must lie within the source.
        self.assert_s3_error(copy("bytes=1-"), 400, "InvalidArgument")
        self.assert_s3_error(copy("bytes=0-%d" % len(PART)), 416, "InvalidRange")
        self.assertEqual(text(copy("bytes=2-4"), "ETag"), etag(PART[2:5]))

        # The listing has part 7 on its first page, and then the three bytes of part 10,000.
        page = s3.get(key, uploadId=upload, max_parts=1)
        self.assertEqual(text(page, "IsTruncated"), "true")
        self.assertEqual(text(page, "NextPartNumberMarker"), "7")
        page = s3.get(key, uploadId=upload, part_number_marker=7)
        self.assertEqual(texts(page, "Part/Size"), ["3"])
        self.ok(s3.post(key, parts_document([(7, PART), (10000, PART[2:5])]), uploadId=upload))
        self.assert_object(key, PART + PART[2:5])

    def begin_five_uploads(self):
        """Returns the name and the ID of each upload."""
        return [(name, self.begin_multipart(self.bucket + "/" + name))
                for name in ("a", "a", "a/b", "a b", "c")]

    def test_pages_of_uploads_are_sorted_by_key_and_then_by_id(self):
        uploads = self.begin_five_uploads()

        key_marker = ""
        id_marker = ""
        for name, upload in sorted(uploads):
            page = self.s3.get(self.bucket, uploads="", max_uploads=1, key_marker=key_marker,
                               upload_id_marker=id_marker)
            self.assertEqual(text(page, "Upload/Key"), name)
            self.assertEqual(text(page, "Upload/UploadId"), upload)
            key_marker = text(page, "NextKeyMarker")
            id_marker = text(page, "NextUploadIdMarker")
        self.assertEqual(text(page, "IsTruncated"), "false")

    def test_a_listing_of_uploads_heeds_a_prefix_a_delimiter_and_a_marker(self):
        self.begin_five_uploads()

        page = self.s3.get(self.bucket, uploads="", prefix="a", delimiter="/", key_marker="a")

        self.assertEqual(texts(page, "Upload/Key"), ["a b"])
        self.assertEqual(texts(page, "*/Prefix"), ["a/"])


class FailureTest(S3Test):
    def part_files(self, cluster, key, upload, number):
        """Returns the replicas of a part, which the store keeps as an object with this internal key."""
        return files_of(cluster, "/admin/s3/p%s\1%s/%05d" % (key, upload, number))

    def test_a_completion_can_be_repeated_after_the_master_is_killed(self):
        cluster = self.start_s3_store()
        key = self.bucket + "/k"
        body = parts_document(enumerate(PARTS, 1))
        upload = self.begin_multipart(key, PARTS, FIELDS)

        # The master dies while it joins the parts, and while a replacement of part 1 is arriving.
        self.put_all_but_last_byte(key, PART[::-1], uploadId=upload, partNumber=1)
        with self.s3.begin("POST", key, body, uploadId=upload).send(body):
            wait_for("the join has begun", lambda: cluster.record(key), every=0.002)
            cluster.master.kill()

        with racing():  # The retry must not wait for the janitor.
            cluster.start_master()
        self.ok(self.s3.complete(key, upload, PARTS))
        self.assert_object(key, WHOLE, FIELDS)
        self.wait_no_uploads(cluster)

    def test_an_abandoned_upload_is_removed(self):
        cluster = self.start_s3_store(volumes=1)
        upload = self.begin_multipart(self.bucket + "/k", [b"v"] * 140)  # more than are removed at a time
        cluster.master.stop()
        cluster.master.argv += ["--abandon-after", "100ms"]
        cluster.start_master()
        self.wait_no_uploads(cluster)
        self.assert_s3_error(self.s3.get(self.bucket + "/k", uploadId=upload), 404, "NoSuchUpload")
        self.ok(self.s3.head(self.bucket))

    def test_a_completion_needs_one_intact_and_available_replica_of_each_part(self):
        cluster = self.start_s3_store()
        key = self.bucket + "/k"

        # One intact replica of each part is enough.
        for corrupt_replicas in (1, 2):
            upload = self.begin_multipart(key, PARTS)
            for path in self.part_files(cluster, key, upload, number=2)[:corrupt_replicas]:
                corrupt_start(path)
            wait_for("the upload is completed",
                     lambda upload=upload: self.s3.complete(key, upload, PARTS).status == 200)
            self.assert_object(key, WHOLE)

        # If all replicas of a part are corrupt, the completion fails and the old object remains.
        upload = self.begin_multipart(key, [b"all damaged"])
        for path in self.part_files(cluster, key, upload, number=1):
            corrupt_start(path)
        self.assert_s3_error(self.s3.complete(key, upload, [b"all damaged"]), 400, "InvalidPart")
        self.assert_object(key, WHOLE)

        # An upload can be completed while a volume is down.
        upload = self.begin_multipart(key, [b"on two"])
        cluster.volumes[0].kill()
        self.ok(self.s3.complete(key, upload, [b"on two"]))
        self.assert_object(key, b"on two")

    @unittest.skipUnless(shutil.which("nginx") or os.path.exists("/usr/sbin/nginx"), "no nginx")
    def test_parts_are_joined_and_verified_with_nginx_as_the_volume_server(self):
        cluster = self.start_s3_store(nginx=True, volumes=2)
        key = self.bucket + "/k"
        for parts in ([b""], PARTS):
            self.put_in_parts(key, parts, FIELDS)
            self.assert_object(key, b"".join(parts), {**FIELDS, "etag": joined_etag(parts)})
        self.assertEqual(self.s3.get(key, partNumber=2).body, PARTS[1])
        self.wait_no_uploads(cluster)

        # If all replicas of a part are corrupt, the completion fails and the old object remains. With nginx,
        # the part counts as unavailable instead of lost, so the status is 503.
        upload = self.begin_multipart(key, PARTS)
        for path in self.part_files(cluster, key, upload, number=1):
            corrupt_start(path)
        self.assert_s3_error(self.s3.complete(key, upload, PARTS), 503, "ServiceUnavailable")
        self.assert_object(key, WHOLE)
