"""The S3 endpoint: buckets, objects and listings.

Each test has an S3 client `self.s3` and a new `self.bucket`. `self.cluster` sends requests to the native API.
The store keeps its own records under /admin/s3/, such as /admin/s3/b/BUCKET for a bucket, and no S3 client
may reach them.
"""
import hashlib
import random
import zlib
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import unquote_to_bytes

import harness
from s3 import MIB, PART, S3Test, b64, delete_document, endpoint_of, etag, files_of, sha256, text, texts

FIELDS = {"content-type": "text/x-odd", "cache-control": "no-cache", "content-language": "de",
          "content-disposition": "inline", "content-encoding": "gzip", "expires": "0",
          "x-amz-meta-mtime": "17.5", "x-amz-meta-empty": ""}
PAST = "Sat, 29 Oct 1994 19:43:31 GMT"
FUTURE = "Fri, 29 Oct 2100 19:43:31 GMT"
REPLACE = {"x-amz-metadata-directive": "REPLACE"}
# DeleteObjects accepts at most 1,000 names. One name is repeated, and most have the greatest length.
THOUSAND_NAMES = [" a&b ", "c", "c"] + ["%01024d" % number for number in range(997)]
EIGHT_VALUES = [bytes([number]) * 20000 * number for number in range(8)]  # They differ in bytes and size.


def finish_upload(connection, value):
    """Sends the byte that put_all_but_last_byte() has withheld, and returns the response."""
    connection.send(value[-1:])
    return connection.answer()


def model_listing(names, prefix, delimiter, marker):
    """Returns what a listing of these names must have, as pairs of a name and whether it is a folder."""
    entries = set()
    for name in names:
        if not name.startswith(prefix):
            continue
        if delimiter and delimiter in name[len(prefix):]:
            end_of_folder = name.index(delimiter, len(prefix)) + len(delimiter)
            entries.add((name[:end_of_folder], True))
        else:
            entries.add((name, False))
    return sorted((name, is_folder) for name, is_folder in entries if name > marker)


def bucket_names(response):
    return texts(response, "Buckets/Bucket/Name")


class BucketTest(S3Test):
    SHARED = True

    def test_a_bucket_that_is_created_again_is_listed_once(self):
        self.ok(self.s3.put(self.bucket, b"<CreateBucketConfiguration/>"))
        self.ok(self.s3.head(self.bucket))
        self.ok(self.s3.put(self.bucket + "/k", b"v"))

        self.assertEqual(bucket_names(self.s3.get("/")).count(self.bucket[1:]), 1)

    def test_a_bucket_can_be_deleted_only_when_it_is_empty_and_is_then_gone(self):
        s3 = self.s3
        key = self.bucket + "/k"
        self.ok(s3.put(key, b"v"))
        self.assert_s3_error(s3.delete(self.bucket), 409, "BucketNotEmpty")

        self.expect(s3.delete(key), 204)
        self.expect(s3.delete(key), 204)  # Deleting a missing key succeeds too.
        self.expect(s3.delete(self.bucket), 204)

        self.assertNotIn(self.bucket[1:], bucket_names(s3.get("/")))
        self.assert_s3_error(s3.get(self.bucket), 404, "NoSuchBucket")
        self.assert_s3_error(s3.delete(self.bucket), 404, "NoSuchBucket")
        self.assert_s3_error(s3.get(key), 404, "NoSuchBucket")
        self.assert_s3_error(s3.put(key, b"v"), 404, "NoSuchBucket")
        self.assert_s3_error(s3.delete(key), 404, "NoSuchBucket")
        self.assert_s3_error(s3.post(key, uploads=""), 404, "NoSuchBucket")

    def test_invalid_and_reserved_names_are_refused(self):
        for name in ("ab", "Upper", "a_b", "a..b", "-ab", "ab-", "10.0.0.1", "a" * 64, "admin"):
            with self.subTest(name):
                self.assert_s3_error(self.s3.put("/" + name), 400, "InvalidBucketName")
        self.assert_s3_error(self.s3.get("/admin/s3/b" + self.bucket), 400, "InvalidBucketName")

    def test_buckets_are_listed_in_pages(self):
        self.ok(self.s3.put("/page-a"))
        self.ok(self.s3.put("/page-b"))

        first = self.s3.get("/", prefix="page", max_buckets=1)
        rest = self.s3.get("/", prefix="page", continuation_token=text(first, "ContinuationToken"))

        self.assertEqual(bucket_names(first), ["page-a"])
        self.assertEqual(bucket_names(rest), ["page-b"])

    def test_the_native_api_and_s3_see_the_same_buckets_and_objects(self):
        native = self.cluster
        self.expect(native.put("/plain/k", "v", Content_Type="a/b"), 201)
        self.assertIn("plain", bucket_names(self.s3.get("/")))
        self.assert_object("/plain/k", b"v", {"content-type": "a/b"})

        self.ok(self.s3.put("/plain/k", b""))
        self.assertEqual(self.ok(native.get("/plain/k")).body, b"")
        # Unlike S3, the native API does not overwrite by default.
        self.soon(lambda: native.put("/plain/k", "w"), 403)

        # The bucket outlives its last key. The record that keeps it, under /admin/, is not listed.
        self.expect(self.s3.delete("/plain/k"), 204)
        self.ok(self.s3.head("/plain"))
        self.assertEqual(native.list("/adm")["keys"], [])

    def test_the_bucket_may_be_in_the_host_name(self):
        hosted = endpoint_of(self.cluster.master, host=self.bucket[1:] + ".S3.example:9000")
        path_style = endpoint_of(self.cluster.master, host="s3.example")  # This is the store's --s3-domain.

        self.ok(hosted.put("/a/b", b"v"))

        self.assertEqual(texts(hosted.get("/"), "Contents/Key"), ["a/b"])
        self.ok(path_style.get(self.bucket + "/a/b"))

    def test_a_request_for_an_unsupported_setting_does_not_change_the_object(self):
        key = self.bucket + "/k"
        self.ok(self.s3.put(key, b"v"))

        # Deleting two of these settings of a bucket succeeds, although they are not set.
        status_of_deletion_from_bucket = {"website": 204, "encryption": 204,
                                          "logging": 501, "attributes": 501}
        for setting, status in status_of_deletion_from_bucket.items():
            with self.subTest(setting):
                query = {setting: ""}
                self.assert_s3_error(self.s3.put(self.bucket, b"<x/>", **query), 501, "NotImplemented")
                self.expect(self.s3.delete(self.bucket, **query), status)
                self.assert_s3_error(self.s3.put(key, b"<x/>", **query), 501, "NotImplemented")
                self.expect(self.s3.delete(key, **query), 501)

        self.assert_object(key, b"v")

    def test_a_refused_request_for_a_range_a_copy_a_part_or_a_version_does_not_change_the_object(self):
        s3 = self.s3
        key = self.bucket + "/k"
        self.ok(s3.put(key, b"v"))

        self.assert_s3_error(s3.put(key, b"w", {"Content-Range": "bytes 1-1/2"}), 501, "NotImplemented")
        self.assert_s3_error(s3.put(key, b"", x_amz_copy_source="a/b"), 404, "NoSuchBucket")
        self.assert_s3_error(s3.put(key, b"w", partNumber=1), 404, "NoSuchUpload")
        self.assert_s3_error(s3.delete(key, uploadId=""), 404, "NoSuchUpload")
        self.assert_s3_error(s3.delete(key, versionId="3"), 400, "InvalidArgument")

        self.assert_object(key, b"v")

    def test_a_request_for_a_setting_of_a_bucket_gets_no_listing(self):
        self.assert_s3_error(self.s3.get(self.bucket, policy=""), 404, "NoSuchBucketPolicy")
        self.assertIn(b"<LocationConstraint", self.s3.get(self.bucket, location="").body)
        self.assertIn(b"<VersioningConfiguration", self.s3.get(self.bucket, versioning="").body)

    def test_setting_an_acl_does_not_overwrite_the_object(self):
        key = self.bucket + "/k"
        self.ok(self.s3.put(key, b"v"))

        for path in (self.bucket, key):
            current_acl = self.ok(self.s3.get(path, acl="")).body
            self.ok(self.s3.put(path, current_acl, acl=""))
            self.ok(self.s3.put(path, None, {"x-amz-acl": "private"}, acl=""))
            self.expect(self.s3.put(path, None, {"x-amz-acl": "log-delivery-write"}, acl=""), 501)

        self.assert_object(key, b"v")

    def list_all_pages(self, kind, marker, **query):
        """Returns the entries after `marker` as pairs of a name and whether it is a folder."""
        first_page_of = {
            "v1": {"marker": marker},
            "v2": {"list_type": 2, "start_after": marker},
            "versions": {"versions": "", "key_marker": marker},
        }
        query.update(first_page_of[kind])

        found = []
        while True:
            page = self.ok(self.s3.get(self.bucket, encoding_type="url", **query))
            keys = [unquote_to_bytes(key) for key in texts(page, "*/Key")]
            folders = [unquote_to_bytes(name) for name in texts(page, "CommonPrefixes/Prefix")]
            self.assertEqual(keys, sorted(keys))
            self.assertEqual(folders, sorted(folders))
            found += sorted([(key, False) for key in keys] + [(name, True) for name in folders])
            if text(page, "IsTruncated") == "false":
                return found

            self.assertEqual(len(keys + folders), query["max_keys"])
            if kind == "v2":
                self.assertEqual(int(text(page, "KeyCount")), query["max_keys"])
                query["continuation_token"] = text(page, "NextContinuationToken")
            elif kind == "v1":
                query["marker"] = unquote_to_bytes(text(page, "NextMarker") or "") or keys[-1]
            else:
                query["key_marker"] = unquote_to_bytes(text(page, "NextKeyMarker"))

    def test_random_listings_of_every_kind_match_a_model(self):
        rng = random.Random(harness.seed(31))

        def random_word(lengths):
            return bytes(rng.choices(b"aaa///0.+ %&\n\x01\xff\xff", k=rng.choice(lengths)))

        def put(name):
            self.ok(self.s3.put(self.bucket.encode() + b"/" + name, name))

        names = sorted({random_word(lengths=(1, 2, 3, 4, 5)) for _ in range(90)})
        with ThreadPoolExecutor(8) as pool:
            list(pool.map(put, names))

        for _ in range(150):
            prefix = random_word(lengths=(0, 0, 1, 2))
            delimiter = random_word(lengths=(0, 1, 1, 2))
            marker = random_word(lengths=(0, 0, 1, 2, 3))
            kind = rng.choice(["v1", "v2", "versions"])
            max_keys = rng.choice([1, 2, 7, 7, 1000])

            listed = self.list_all_pages(kind, marker, prefix=prefix, delimiter=delimiter, max_keys=max_keys)

            self.assertEqual(listed, model_listing(names, prefix, delimiter, marker),
                             f"{kind=} {prefix=} {delimiter=} {marker=} {max_keys=}")

    def test_a_listing_describes_an_object_and_names_its_owner_only_on_request(self):
        self.ok(self.s3.put(self.bucket + "/<ä&\r\n", b"abc"))

        page = self.s3.get(self.bucket, list_type=2, continuation_token="")
        self.assertEqual(text(page, "Contents/Key"), "<ä&\r\n")
        self.assertEqual(text(page, "Contents/Size"), "3")
        self.assertEqual(text(page, "Contents/ETag"), etag(b"abc"))
        self.assertIsNone(text(page, "Contents/Owner"))
        self.assertEqual(text(page, "ContinuationToken"), "")

        page = self.s3.get(self.bucket, list_type=2, fetch_owner="true")
        self.assertTrue(text(page, "Contents/Owner/ID"))

    def test_a_listing_accepts_zero_keys_but_no_invalid_limit_or_token(self):
        self.ok(self.s3.put(self.bucket + "/k", b"abc"))

        self.assertEqual(self.list_all_pages("v1", marker="", max_keys=0), [])
        for query in ({"max_keys": "x"}, {"max_keys": -1}, {"continuation_token": "!"}):
            self.assert_s3_error(self.s3.get(self.bucket, list_type=2, **query), 400, "InvalidArgument")

    def test_an_invalid_delete_objects_request_deletes_nothing(self):
        self.ok(self.s3.put(self.bucket + "/stays", b"v"))
        valid = delete_document(["stays"])
        malformed = {
            "more than 1,000 keys": delete_document(["stays", *THOUSAND_NAMES]),
            "a truncated document": valid[:-1],
            "an empty body": b"",
            "a document type": b"<!DOCTYPE Delete>" + valid,
            "an empty key": delete_document([""]),
        }

        for case, body in malformed.items():
            with self.subTest(case):
                self.assert_s3_error(self.s3.post(self.bucket, body, delete=""), 400, "MalformedXML")
        with_wrong_md5 = self.s3.post(self.bucket, valid, {"Content-MD5": b64(bytes(16))}, delete="")
        self.assert_s3_error(with_wrong_md5, 400, "BadDigest")

        self.assertEqual(texts(self.s3.get(self.bucket), "Contents/Key"), ["stays"])

    def test_delete_objects_reports_every_named_key_unless_it_is_quiet(self):
        for name in (" a&b ", "c", "stays"):
            self.ok(self.s3.put(self.bucket + "/" + name, b"v"))

        response = self.ok(self.s3.post(self.bucket, delete_document(THOUSAND_NAMES), delete=""))
        self.assertCountEqual(texts(response, "Deleted/Key"), THOUSAND_NAMES)

        response = self.s3.post(self.bucket, delete_document(["c"], "<Quiet>true</Quiet>"), delete="")
        self.assertEqual(texts(response, "*"), [])
        self.assertEqual(texts(self.s3.get(self.bucket), "Contents/Key"), ["stays"])


class ValueTest(S3Test):
    SHARED = True

    def setUp(self):
        super().setUp()
        self.object_key = self.bucket + "/k"  # The object does not exist yet.

    def test_objects_of_any_size_keep_their_headers(self):
        # The master buffers an object of up to 64 KiB, and streams a larger one.
        for size in (0, 1, 65536, 65537, 0, 2 * MIB):
            value = PART[:size]
            response = self.ok(self.s3.put(self.object_key, value, FIELDS, x_id="PutObject"))

            self.assertEqual(response.headers["etag"], etag(value))
            self.assert_object(self.object_key, value, {**FIELDS, "etag": etag(value)})
            self.assertEqual(self.s3.head(self.object_key).headers["content-length"], str(size))

    def test_a_parameter_overrides_a_header_of_the_response_but_cannot_inject_another(self):
        self.ok(self.s3.put(self.object_key, PART[:2 * MIB], FIELDS))

        response = self.s3.head(self.object_key, response_content_type="a/b")
        self.assertEqual(response.headers["content-type"], "a/b")

        response = self.expect(self.s3.head(self.object_key, response_expires="1\r\nMore: x"), 400)
        self.assertNotIn("more", response.headers)

    def test_names_and_metadata_are_accepted_up_to_their_limits(self):
        s3 = self.s3
        longest_bucket = "/" + "b" * 63
        key = longest_bucket + "/" + "ÿ" * 512  # This name has 1,024 bytes.
        most_headers = {"x-amz-meta-%02d" % number: "v" * 30 for number in range(64)}

        # The longest bucket name, the longest key and the most metadata work together.
        self.ok(s3.put(longest_bucket))
        self.ok(s3.put(key, b"v", most_headers))
        self.assert_object(key, b"v", most_headers)
        self.ok(s3.copy(key, key, REPLACE))
        self.put_in_parts(key, [b"w"], most_headers)
        self.assert_object(key, b"w", most_headers)

        # Anything beyond the limits is refused.
        self.assert_s3_error(s3.put(key + "x", b"v"), 400, "KeyTooLongError")
        self.assert_s3_error(s3.put(key, b"v", {"x-amz-meta-a": "v" * 2048}), 400, "MetadataTooLarge")

    def test_a_put_without_a_content_length_is_refused(self):
        self.assert_s3_error(self.s3.put(self.object_key, body=None), 411, "MissingContentLength")

    def test_a_key_with_a_null_byte_is_refused(self):
        self.assert_s3_error(self.s3.get(self.bucket + "/\0"), 400, "InvalidURI")

    def test_a_range_is_served_unless_it_begins_after_the_end(self):
        key = self.object_key
        self.ok(self.s3.put(key, b"012345"))

        for asked, body in (("1-2", b"12"), ("4-", b"45"), ("-1", b"5"), ("0-99", b"012345")):
            response = self.expect(self.s3.get(key, {"Range": "bytes=" + asked}), 206)
            self.assertEqual(response.body, body)
        self.assert_s3_error(self.s3.get(key, {"Range": "bytes=6-"}), 416, "InvalidRange")

        self.ok(self.s3.put(key, b""))
        self.assert_s3_error(self.s3.get(key, {"Range": "bytes=0-"}), 416, "InvalidRange")

    def test_get_and_copy_evaluate_the_same_conditions(self):
        key = self.object_key
        self.ok(self.s3.put(key, b"012345"))
        tag = etag(b"012345")
        last_modified = self.s3.head(key).headers["last-modified"]

        def check(condition, value, get, copy):
            with self.subTest(condition, value=value):
                self.expect(self.s3.get(key, {"If-" + condition: value}), get)
                self.expect(self.s3.copy(key, key + "2", {"x-amz-copy-source-if-" + condition: value}), copy)

        check("Match", tag, get=200, copy=200)
        check("Match", tag.strip('"'), get=200, copy=200)
        check("Match", "x", get=412, copy=412)
        check("None-Match", tag, get=304, copy=412)
        check("None-Match", "x", get=200, copy=200)
        check("Modified-Since", PAST, get=200, copy=200)
        check("Modified-Since", last_modified, get=304, copy=412)
        check("Unmodified-Since", PAST, get=412, copy=412)
        check("Unmodified-Since", FUTURE, get=200, copy=200)

    def test_a_put_whose_condition_fails_is_refused_before_its_body(self):
        self.ok(self.s3.put(self.object_key, b"012345", {"If-None-Match": "*"}))

        for condition in ({"If-None-Match": "*"}, {"If-None-Match": etag(b"012345")}, {"If-Match": "x"}):
            headers = {"Expect": "100-continue", **condition}
            with self.s3.begin("PUT", self.object_key, b"v", headers) as connection:
                self.assert_s3_error(connection.answer(), 412, "PreconditionFailed")

    def test_put_and_delete_compare_if_match_with_the_current_etag(self):
        s3 = self.s3
        key = self.object_key
        if_digits = {"If-Match": etag(b"012345")}
        if_empty = {"If-Match": etag(b"")}

        self.assert_s3_error(s3.get(key), 404, "NoSuchKey")
        self.assert_s3_error(s3.put(key, b"v", if_digits), 404, "NoSuchKey")

        self.ok(s3.put(key, b"012345"))
        self.ok(s3.put(key, b"", if_digits))

        self.assert_s3_error(s3.delete(key, if_digits), 412, "PreconditionFailed")
        self.expect(s3.delete(key, if_empty), 204)
        self.assert_s3_error(s3.delete(key, if_empty), 404, "NoSuchKey")

    def test_a_missing_or_internal_source_is_not_copied(self):
        copy = self.bucket + "/copy"
        self.assert_s3_error(self.s3.copy(self.bucket + "/a +?%", copy), 404, "NoSuchKey")
        self.assert_s3_error(self.s3.copy("/nowhere/k", copy), 404, "NoSuchBucket")
        self.assert_s3_error(self.s3.copy("/admin/s3/b" + self.bucket, copy), 400, "InvalidArgument")

    def test_a_copy_keeps_the_headers_and_a_copy_onto_itself_must_replace_them(self):
        source = self.bucket + "/a +?%"
        copy = self.bucket + "/copy"

        for value in (b"", PART[:MIB]):
            self.ok(self.s3.put(source, value, FIELDS))

            response = self.s3.copy(source.removeprefix("/"), copy)  # The first slash is optional.
            self.assertEqual(text(response, "ETag"), etag(value))
            self.assert_object(copy, value, FIELDS)

            self.assert_s3_error(self.s3.copy(source, source), 400, "InvalidRequest")
            self.ok(self.s3.copy(source, source, {**REPLACE, "x-amz-meta-new": "1"}))
            self.assert_object(source, value, {"x-amz-meta-new": "1", "x-amz-meta-mtime": None})

    def test_a_copy_onto_itself_does_not_undo_a_concurrent_write(self):
        key = self.object_key
        self.ok(self.s3.put(key, b"old"))

        writer = self.put_all_but_last_byte(key, b"new")
        with self.s3.begin("PUT", key, None, {"x-amz-copy-source": key, **REPLACE}) as copier:
            self.assert_object(key, b"old")
            self.ok(finish_upload(writer, b"new"))
            self.expect(copier.answer(), 200, 503)

        self.assert_object(key, b"new")

    def test_bad_checksums_store_nothing(self):
        wrong_headers = [
            ({"Content-MD5": b64(bytes(16))}, "BadDigest"),
            ({"Content-MD5": ""}, "InvalidDigest"),
            ({"x-amz-checksum-crc32": b64(b"1234")}, "BadDigest"),
            ({"x-amz-content-sha256": sha256(b"x")}, "XAmzContentSHA256Mismatch"),
        ]
        for value in (b"", b"v", PART[:MIB]):
            for header, code in wrong_headers:
                self.assert_s3_error(self.s3.put(self.object_key, value, header), 400, code)

        self.expect(self.s3.get(self.object_key), 404)
        self.assertEqual(files_of(self.cluster, self.bucket), [])

    def test_an_aws_chunked_body_is_stored_with_the_checksum_of_its_trailer(self):
        s3 = self.s3
        key = self.object_key
        value = PART[:MIB]
        crc_header = "x-amz-checksum-crc32"
        crc = b64(zlib.crc32(value).to_bytes(4, "big"))
        body = b"%x\r\n%s\r\n0\r\n%s:%s\r\n\r\n" % (len(value), value, crc_header.encode(), crc.encode())
        headers = {"x-amz-content-sha256": "STREAMING-UNSIGNED-PAYLOAD-TRAILER",
                   "x-amz-trailer": crc_header, "x-amz-decoded-content-length": len(value),
                   "Content-Encoding": "gzip, aws-chunked",
                   "Content-MD5": b64(hashlib.md5(value).digest())}

        # A truncated body is refused. A complete body may be wrapped in HTTP chunks as well.
        self.assert_s3_error(s3.put(key, body[:-99], headers), 400, "IncompleteBody")
        in_http_chunks = b"%x\r\n%s\r\n0\r\n\r\n" % (len(body), body)
        self.ok(s3.put(key, in_http_chunks, {**headers, "Transfer-Encoding": "chunked"}))
        self.assert_object(key, value, {"content-encoding": "gzip", crc_header: None})

        # The checksum is returned on request, but not with a range.
        with_checksum = {"x-amz-checksum-mode": "ENABLED"}
        self.assertEqual(s3.head(key, with_checksum).headers[crc_header], crc)
        self.assertNotIn(crc_header, s3.get(key, {**with_checksum, "Range": "bytes=1-2"}).headers)
        attributes = s3.get(key, {"x-amz-object-attributes": "ETag,Checksum,ObjectParts"}, attributes="")
        self.assertEqual(text(attributes, "ETag"), etag(value).strip('"'))
        self.assertEqual(text(attributes, "*/ChecksumCRC32"), crc)
        self.assertIsNone(text(attributes, "ObjectParts"))

    def test_exactly_one_of_several_concurrent_conditional_writes_wins(self):
        def create(value):
            return self.s3.put(self.object_key, value, {"If-None-Match": "*"}).status

        with ThreadPoolExecutor(8) as pool:
            statuses = list(pool.map(create, EIGHT_VALUES))

        self.assertEqual(sorted(statuses), [200] + [412] * 7)
        winner = EIGHT_VALUES[statuses.index(200)]
        self.assert_object(self.object_key, winner)

    def test_readers_never_see_a_mixture_of_concurrent_writes(self):
        def write_and_read(value):
            self.ok(self.s3.put(self.object_key, value))
            return self.ok(self.s3.get(self.object_key))

        with ThreadPoolExecutor(8) as pool:
            for response in pool.map(write_and_read, EIGHT_VALUES * 3):
                self.assertTrue(response.body in EIGHT_VALUES, "no client has written these bytes")
                self.assertEqual(response.headers["etag"], etag(response.body))

    def test_clients_that_disconnect_leave_the_object_unchanged_and_unlocked(self):
        s3 = self.s3
        key = self.object_key
        self.ok(s3.put(key, PART))

        # Clients disconnect during uploads, a deletion and a copy.
        for value in (b"short", bytes(MIB)):
            self.put_all_but_last_byte(key, value).close()
        document = delete_document(["k"])
        with s3.begin("POST", self.bucket, document + b" ", delete="") as connection:
            connection.send(document)  # Only the announced space is missing.
        s3.begin("PUT", key + "2", None, {"x-amz-copy-source": key}).close()

        # Others disconnect before and after the head of a download or a listing.
        for path in (key, self.bucket, "/") * 3:
            s3.begin("GET", path).close()
            with s3.begin("GET", path) as connection:
                connection.head()

        self.assert_object(key, PART)
        self.expect(s3.delete(key), 204)


class PauseTest(S3Test):
    """An upload that pauses does not block other writes to its key."""

    def test_the_upload_that_ends_last_wins(self):
        cluster = self.start_s3_store()
        alone = self.bucket + "/alone"
        new = self.bucket + "/new"
        small = self.bucket + "/small"
        old = self.bucket + "/old"
        values = {alone: PART[:MIB], new: PART[:MIB], small: PART[:9], old: PART[:MIB]}
        self.ok(self.s3.put(old, b"before"))

        # Uploads that have not sent their last byte do not block other writers.
        paused = {key: self.put_all_but_last_byte(key, value, FIELDS) for key, value in values.items()}
        second_paused = self.put_all_but_last_byte(old, b"second")
        for key in new, small, old:
            self.ok(self.s3.put(key, b"between"))
            self.assert_object(key, b"between")
        self.ok(finish_upload(second_paused, b"second"))
        self.assert_object(old, b"second")

        # They replace the other writers' objects when they finish.
        for key, value in values.items():
            response = self.ok(finish_upload(paused[key], value))
            self.assertEqual(response.headers["etag"], etag(value))

        # The headers are those of the last writer, and no extra file remains.
        cluster.wait_idle()
        for key, value in values.items():
            self.assert_object(key, value, {**FIELDS, "etag": etag(value)})
            self.assertEqual(len(files_of(cluster, key)), cluster.replicas)

    def test_a_paused_upload_fails_after_a_conflicting_change(self):
        self.start_s3_store(volumes=2)
        value = PART[:MIB]
        keys = [self.bucket + "/%d" % number for number in range(4)]
        created, changed, deleted, abandoned = keys
        self.ok(self.s3.put(changed, b"before"))
        self.ok(self.s3.put(deleted, b"before"))

        if_absent = self.put_all_but_last_byte(created, value, {"If-None-Match": "*"})
        if_unchanged = self.put_all_but_last_byte(changed, value, {"If-Match": etag(b"before")})
        overtaken_by_a_delete = self.put_all_but_last_byte(deleted, value)

        # The keys change while the uploads are in progress. The fourth upload's client then disconnects.
        with self.put_all_but_last_byte(abandoned, value):
            self.expect(self.s3.delete(deleted), 204)
            for key in keys:
                self.ok(self.s3.put(key, b"between"))

        # None of the uploads replaces the newer object.
        self.expect(finish_upload(if_absent, value), 412)
        self.expect(finish_upload(if_unchanged, value), 412)
        self.expect(finish_upload(overtaken_by_a_delete, value), 503)
        for key in keys:
            self.assert_object(key, b"between")
