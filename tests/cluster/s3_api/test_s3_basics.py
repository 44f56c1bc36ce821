"""The S3 endpoint: buckets, objects and listings.

`self.cluster` sends requests to the native API. assert_object() checks an object's bytes and headers with a GET. put_all_but_last_byte()
sends a PUT except for its last byte, and returns the connection. The store keeps its own records under
/admin/s3/, such as /admin/s3/b/BUCKET for a bucket, and no S3 client may reach them.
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
PAST, FUTURE = "Sat, 29 Oct 1994 19:43:31 GMT", "Fri, 29 Oct 2100 19:43:31 GMT"
REPLACE = {"x-amz-metadata-directive": "REPLACE"}


class BucketTest(S3Test):
    SHARED = True

    def test_creating_and_deleting(self):
        s3, bucket = self.s3, self.bucket
        self.ok(s3.put(bucket, b"<CreateBucketConfiguration/>"))
        self.ok(s3.head(bucket))
        self.ok(s3.put(bucket + "/k", b"v"))
        self.assertEqual(texts(s3.get("/"), "Buckets/Bucket/Name").count(bucket[1:]), 1)

        # Only an empty bucket can be deleted. Deleting a key twice succeeds.
        self.assert_s3_error(s3.delete(bucket), 409, "BucketNotEmpty")
        for path in (bucket + "/k", bucket + "/k", bucket):
            self.expect(s3.delete(path), 204)
        self.assertNotIn(bucket[1:], texts(s3.get("/"), "Buckets/Bucket/Name"))

        for response in (s3.get(bucket), s3.delete(bucket),
                         s3.get(bucket + "/k"), s3.put(bucket + "/k", b"v"), s3.delete(bucket + "/k"),
                         s3.post(bucket + "/k", uploads="")):
            self.assert_s3_error(response, 404, "NoSuchBucket")

    def test_names(self):
        for name in ("ab", "Upper", "a_b", "a..b", "-ab", "ab-", "10.0.0.1", "a" * 64, "admin"):
            self.assert_s3_error(self.s3.put("/" + name), 400, "InvalidBucketName")
        self.assert_s3_error(self.s3.get("/admin/s3/b" + self.bucket), 400, "InvalidBucketName")

    def test_pages_of_buckets(self):
        for name in ("/page-a", "/page-b"):
            self.ok(self.s3.put(name))
        first = self.s3.get("/", prefix="page", max_buckets=1)
        rest = self.s3.get("/", prefix="page", continuation_token=text(first, "ContinuationToken"))
        self.assertEqual([texts(page, "Buckets/Bucket/Name") for page in (first, rest)],
                         [["page-a"], ["page-b"]])

    def test_both_endpoints(self):
        """The native API and S3 see the same buckets and objects."""
        cluster, s3 = self.cluster, self.s3
        self.expect(cluster.put("/plain/k", "v", Content_Type="a/b"), 201)
        self.assertIn("plain", texts(s3.get("/"), "Buckets/Bucket/Name"))
        self.assert_object("/plain/k", b"v", {"content-type": "a/b"})
        self.ok(s3.put("/plain/k", b""))
        self.assertEqual(self.ok(cluster.get("/plain/k")).body, b"")
        # Unlike S3, the native API does not overwrite by default.
        self.soon(lambda: cluster.put("/plain/k", "w"), 403)

        # The bucket outlives its last key. The record that keeps it, under /admin/, is not listed.
        self.expect(s3.delete("/plain/k"), 204)
        self.ok(s3.head("/plain"))
        self.assertEqual(cluster.list("/adm")["keys"], [])

    def test_bucket_in_the_host(self):
        hosted = endpoint_of(self.cluster.master, host=self.bucket[1:] + ".S3.example:9000")
        self.ok(hosted.put("/a/b", b"v"))
        self.assertEqual(texts(hosted.get("/"), "Contents/Key"), ["a/b"])
        self.ok(endpoint_of(self.cluster.master, host="s3.example").get(self.bucket + "/a/b"))

    def test_a_request_for_a_setting_does_not_reach_the_object(self):
        s3, bucket, key = self.s3, self.bucket, self.bucket + "/k"
        self.ok(s3.put(key, b"v"))

        # A request for a setting, a range or a part never changes or deletes the object itself.
        for name in ("website", "encryption", "logging", "attributes"):
            for path in (bucket, key):
                self.assert_s3_error(s3.put(path, b"<x/>", **{name: ""}), 501, "NotImplemented")
                # Deleting these two settings of a bucket succeeds, although they are not set.
                unset = path == bucket and name in ("website", "encryption")
                self.expect(s3.delete(path, **{name: ""}), 204 if unset else 501)
        self.assert_s3_error(s3.put(key, b"w", {"Content-Range": "bytes 1-1/2"}), 501, "NotImplemented")
        self.assert_s3_error(s3.put(key, b"", x_amz_copy_source="a/b"), 404, "NoSuchBucket")
        self.assert_s3_error(s3.put(key, b"w", partNumber=1), 404, "NoSuchUpload")
        self.assert_s3_error(s3.delete(key, uploadId=""), 404, "NoSuchUpload")
        self.assert_s3_error(s3.delete(key, versionId="3"), 400, "InvalidArgument")

        # A request for a bucket's setting gets that setting, and not a listing.
        self.assert_s3_error(s3.get(bucket, policy=""), 404, "NoSuchBucketPolicy")
        self.assertIn(b"<LocationConstraint", s3.get(bucket, location="").body)
        self.assertIn(b"<VersioningConfiguration", s3.get(bucket, versioning="").body)

        # Setting an ACL does not overwrite the object either.
        for path in (bucket, key):
            self.ok(s3.put(path, self.ok(s3.get(path, acl="")).body, acl=""))
            self.ok(s3.put(path, None, {"x-amz-acl": "private"}, acl=""))
            self.expect(s3.put(path, None, {"x-amz-acl": "log-delivery-write"}, acl=""), 501)
        self.assert_object(key, b"v")

    def list_all_pages(self, kind, marker, **query):
        """Returns the entries after `marker` as pairs of a name and whether it is a folder."""
        found = []
        query.update({"v1": {"marker": marker}, "v2": {"list_type": 2, "start_after": marker},
                      "versions": {"versions": "", "key_marker": marker}}[kind])
        while True:
            page = self.ok(self.s3.get(self.bucket, encoding_type="url", **query))
            keys = [unquote_to_bytes(key) for key in texts(page, "*/Key")]
            folders = [unquote_to_bytes(name) for name in texts(page, "CommonPrefixes/Prefix")]
            self.assertEqual((keys, folders), (sorted(keys), sorted(folders)))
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

    def test_lists_against_a_model(self):
        seed = harness.seed(31)
        rng = random.Random(seed)

        def word(*lengths):
            return bytes(rng.choices(b"aaa///0.+ %&\n\x01\xff\xff", k=rng.choice(lengths)))

        names = sorted({word(1, 2, 3, 4, 5) for _ in range(90)})
        with ThreadPoolExecutor(8) as pool:
            for response in pool.map(lambda name: self.s3.put(self.bucket.encode() + b"/" + name, name),
                                     names):
                self.ok(response)

        # Random listings of all three kinds return what this simple model does.
        for _ in range(150):
            prefix, delimiter, marker = word(0, 0, 1, 2), word(0, 1, 1, 2), word(0, 0, 1, 2, 3)
            model = set()
            for name in names:
                if not name.startswith(prefix):
                    continue
                at = name.find(delimiter, len(prefix)) if delimiter else -1
                model.add((name, False) if at < 0 else (name[:at + len(delimiter)], True))
            kind = rng.choice(["v1", "v2", "versions"])
            self.assertEqual(self.list_all_pages(kind, marker, prefix=prefix, delimiter=delimiter,
                                                 max_keys=rng.choice([1, 2, 7, 7, 1000])),
                             sorted(entry for entry in model if entry[0] > marker),
                             (seed, kind, prefix, delimiter, marker))

    def test_the_elements_of_a_listing(self):
        s3, bucket = self.s3, self.bucket
        self.ok(s3.put(bucket + "/<ä&\r\n", b"abc"))
        page = s3.get(bucket, list_type=2, continuation_token="")
        self.assertEqual([text(page, "Contents/" + element) for element in ("Key", "Size", "ETag", "Owner")],
                         ["<ä&\r\n", "3", etag(b"abc"), None])
        self.assertEqual(text(page, "ContinuationToken"), "")
        self.assertTrue(text(s3.get(bucket, list_type=2, fetch_owner="true"), "Contents/Owner/ID"))
        self.assertEqual(self.list_all_pages("v1", "", max_keys=0), [])
        for query in ({"max_keys": "x"}, {"max_keys": -1}, {"continuation_token": "!"}):
            self.assert_s3_error(s3.get(bucket, list_type=2, **query), 400, "InvalidArgument")

    def test_delete_many(self):
        s3, bucket = self.s3, self.bucket
        for name in (" a&b ", "c", "stays"):
            self.ok(s3.put(bucket + "/" + name, b"v"))
        names = [" a&b ", "c", "c"] + ["%01024d" % number for number in range(997)]

        # A request is refused if it is malformed, has more than 1,000 keys or has a wrong digest.
        for body in (delete_document(["stays", *names]), delete_document(["stays"])[:-1], b"",
                     b"<!DOCTYPE Delete>" + delete_document(["stays"]), delete_document([""])):
            self.assert_s3_error(s3.post(bucket, body, delete=""), 400, "MalformedXML")
        self.assert_s3_error(s3.post(bucket, delete_document(["stays"]), {"Content-MD5": b64(bytes(16))},
                                     delete=""), 400, "BadDigest")

        # Every named key is reported as deleted, except in quiet mode.
        response = self.ok(s3.post(bucket, delete_document(names), delete=""))
        self.assertCountEqual(texts(response, "Deleted/Key"), names)
        response = s3.post(bucket, delete_document(["c"], "<Quiet>true</Quiet>"), delete="")
        self.assertEqual(texts(response, "*"), [])
        self.assertEqual(texts(s3.get(bucket), "Contents/Key"), ["stays"])


class ValueTest(S3Test):
    SHARED = True

    def test_sizes_and_fields(self):
        key = self.bucket + "/k"
        # The master buffers an object of up to 64 KiB, and streams a larger one.
        for size in (0, 1, 65536, 65537, 0, 2 * MIB):
            response = self.ok(self.s3.put(key, PART[:size], FIELDS, x_id="PutObject"))
            self.assertEqual(response.headers["etag"], etag(PART[:size]))
            self.assert_object(key, PART[:size], {**FIELDS, "etag": etag(PART[:size])})
            self.assertEqual(self.s3.head(key).headers["content-length"], str(size))
        self.assertEqual(self.s3.head(key, response_content_type="a/b").headers["content-type"], "a/b")
        # A parameter that overrides a header of the response cannot inject another header.
        response = self.expect(self.s3.head(key, response_expires="1\r\nMore: x"), 400)
        self.assertNotIn("more", response.headers)

    def test_limits(self):
        s3, key = self.s3, "/%s/%s" % ("b" * 63, "ÿ" * 512)
        most_headers = {"x-amz-meta-%02d" % number: "v" * 30 for number in range(64)}

        # The longest bucket name, the longest key and the most metadata work together.
        self.ok(s3.put("/" + "b" * 63))
        self.ok(s3.put(key, b"v", most_headers))
        self.assert_object(key, b"v", most_headers)
        self.ok(s3.copy(key, key, REPLACE))
        self.put_in_parts(key, [b"w"], most_headers)
        self.assert_object(key, b"w", most_headers)

        # Anything beyond the limits is refused.
        self.assert_s3_error(s3.put(key + "x", b"v"), 400, "KeyTooLongError")
        self.assert_s3_error(s3.put(key, b"v", {"x-amz-meta-a": "v" * 2048}), 400, "MetadataTooLarge")
        self.assert_s3_error(s3.put(key), 411, "MissingContentLength")  # This PUT has no Content-Length.
        self.assert_s3_error(s3.get(self.bucket + "/\0"), 400, "InvalidURI")

    def test_ranges_and_conditions(self):
        s3, key, tag = self.s3, self.bucket + "/k", etag(b"012345")
        self.assert_s3_error(s3.get(key), 404, "NoSuchKey")
        self.assert_s3_error(s3.put(key, b"v", {"If-Match": tag}), 404, "NoSuchKey")
        self.ok(s3.put(key, b"012345", {"If-None-Match": "*"}))

        # A range is served unless it begins after the end.
        for asked, body in (("1-2", b"12"), ("4-", b"45"), ("-1", b"5"), ("0-99", b"012345")):
            self.assertEqual(self.expect(s3.get(key, {"Range": "bytes=" + asked}), 206).body, body)
        self.assert_s3_error(s3.get(key, {"Range": "bytes=6-"}), 416, "InvalidRange")

        # GET and CopyObject evaluate the same conditions, but a copy fails with 412 instead of 304.
        for name, value, status in (
                ("Match", tag, 200), ("Match", tag[1:-1], 200), ("Match", "x", 412),
                ("None-Match", tag, 304), ("None-Match", "x", 200), ("Modified-Since", PAST, 200),
                ("Modified-Since", s3.head(key).headers["last-modified"], 304),
                ("Unmodified-Since", PAST, 412), ("Unmodified-Since", FUTURE, 200)):
            self.expect(s3.get(key, {"If-" + name: value}), status)
            self.expect(s3.copy(key, key + "2", {"x-amz-copy-source-if-" + name: value}),
                        200 if status == 200 else 412)

        # A PUT whose condition fails is refused before its body is sent.
        for fields in ({"If-None-Match": "*"}, {"If-None-Match": tag}, {"If-Match": "x"}):
            with s3.begin("PUT", key, b"v", {"Expect": "100-continue", **fields}) as connection:
                self.assert_s3_error(connection.answer(), 412, "PreconditionFailed")

        # PUT and DELETE compare If-Match with the current ETag. An empty object has no valid range.
        self.ok(s3.put(key, b"", {"If-Match": tag}))
        self.assert_s3_error(s3.get(key, {"Range": "bytes=0-"}), 416, "InvalidRange")
        self.assert_s3_error(s3.delete(key, {"If-Match": tag}), 412, "PreconditionFailed")
        self.expect(s3.delete(key, {"If-Match": etag(b"")}), 204)
        self.assert_s3_error(s3.delete(key, {"If-Match": etag(b"")}), 404, "NoSuchKey")

    def test_copies(self):
        s3, key, copy = self.s3, self.bucket + "/a +?%", self.bucket + "/copy"
        self.assert_s3_error(s3.copy(key, copy), 404, "NoSuchKey")
        self.assert_s3_error(s3.copy("/nowhere/k", copy), 404, "NoSuchBucket")
        self.assert_s3_error(s3.copy("/admin/s3/b" + self.bucket, copy), 400, "InvalidArgument")

        # A copy keeps the headers. A copy onto itself must replace them.
        for value in (b"", PART[:MIB]):
            self.ok(s3.put(key, value, FIELDS))
            self.assertEqual(text(s3.copy(key[1:], copy), "ETag"), etag(value))
            self.assert_object(copy, value, FIELDS)
            self.assert_s3_error(s3.copy(key, key), 400, "InvalidRequest")
            self.ok(s3.copy(key, key, {**REPLACE, "x-amz-meta-new": "1"}))
            self.assert_object(key, value, {"x-amz-meta-new": "1", "x-amz-meta-mtime": None})

    def test_copy_onto_itself_undoes_no_write(self):
        key = self.bucket + "/k"
        self.ok(self.s3.put(key, b"old"))
        writer = self.put_all_but_last_byte(key, b"new")
        with self.s3.begin("PUT", key, None, {"x-amz-copy-source": key, **REPLACE}) as copier:
            self.assert_object(key, b"old")
            self.ok(writer.send(b"w").answer())  # This is the last byte of b"new".
            self.expect(copier.answer(), 200, 503)
        self.assert_object(key, b"new")

    def test_bad_checksums_store_nothing(self):
        for value in (b"", b"v", PART[:MIB]):
            for name, wrong, code in (
                    ("Content-MD5", b64(bytes(16)), "BadDigest"),
                    ("Content-MD5", "", "InvalidDigest"),
                    ("x-amz-checksum-crc32", b64(b"1234"), "BadDigest"),
                    ("x-amz-content-sha256", sha256(b"x"), "XAmzContentSHA256Mismatch")):
                self.assert_s3_error(self.s3.put(self.bucket + "/k", value, {name: wrong}), 400, code)
        self.expect(self.s3.get(self.bucket + "/k"), 404)
        self.assertEqual(files_of(self.cluster, self.bucket), [])

    def test_chunks_and_their_checksum(self):
        s3, key, value = self.s3, self.bucket + "/k", PART[:MIB]
        name, crc = "x-amz-checksum-crc32", b64(zlib.crc32(value).to_bytes(4, "big"))
        body = b"%x\r\n%s\r\n0\r\n%s:%s\r\n\r\n" % (MIB, value, name.encode(), crc.encode())
        fields = {"x-amz-content-sha256": "STREAMING-UNSIGNED-PAYLOAD-TRAILER",
                  "x-amz-trailer": name, "x-amz-decoded-content-length": MIB,
                  "Content-Encoding": "gzip, aws-chunked",
                  "Content-MD5": b64(hashlib.md5(value).digest())}

        # A truncated body is refused. A complete body may be wrapped in HTTP chunks as well.
        self.assert_s3_error(s3.put(key, body[:-99], fields), 400, "IncompleteBody")
        self.ok(s3.put(key, b"%x\r\n%s\r\n0\r\n\r\n" % (len(body), body),
                       {**fields, "Transfer-Encoding": "chunked"}))
        self.assert_object(key, value, {"content-encoding": "gzip", name: None})

        # The checksum is returned on request, but not with a range.
        mode = {"x-amz-checksum-mode": "ENABLED"}
        self.assertEqual(s3.head(key, mode).headers[name], crc)
        self.assertNotIn(name, s3.get(key, {**mode, "Range": "bytes=1-2"}).headers)
        attributes = s3.get(key, {"x-amz-object-attributes": "ETag,Checksum,ObjectParts"}, attributes="")
        self.assertEqual([text(attributes, element)
                          for element in ("ETag", "*/ChecksumCRC32", "ObjectParts")],
                         [etag(value)[1:-1], crc, None])

    def test_writers_at_the_same_time(self):
        key, values = self.bucket + "/k", [bytes([number]) * 20000 * number for number in range(8)]

        def write_and_read(value):
            self.ok(self.s3.put(key, value))
            response = self.ok(self.s3.get(key))
            return response.body in values and response.headers["etag"] == etag(response.body)

        def create(value):
            return self.s3.put(key, value, {"If-None-Match": "*"}).status

        with ThreadPoolExecutor(8) as pool:
            # Exactly one conditional write wins.
            statuses = list(pool.map(create, values))
            self.assertEqual(sorted(statuses), [200] + [412] * 7)
            self.assert_object(key, values[statuses.index(200)])

            # Readers never see a mixture of two writes.
            self.assertTrue(all(pool.map(write_and_read, values * 3)))

    def test_clients_that_leave(self):
        s3, key = self.s3, self.bucket + "/k"
        self.ok(s3.put(key, PART))

        # Clients leave during uploads, a deletion, a copy and downloads. The object stays as it is.
        for value in (b"short", bytes(MIB)):
            self.put_all_but_last_byte(key, value).close()
        body = delete_document(["k"]) + b" "
        s3.begin("POST", self.bucket, body, delete="").send(body[:-1]).close()
        s3.begin("PUT", key + "2", None, {"x-amz-copy-source": key}).close()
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
        values = {self.bucket + "/" + name: PART[:size] for name, size in (
            ("alone", MIB), ("new", MIB), ("small", 9), ("old", MIB))}
        self.ok(self.s3.put(self.bucket + "/old", b"before"))

        # Uploads that have not sent their last byte do not block other writers.
        writers = {key: self.put_all_but_last_byte(key, value, FIELDS) for key, value in values.items()}
        second = self.put_all_but_last_byte(self.bucket + "/old", b"second")
        for key in list(values)[1:]:
            self.ok(self.s3.put(key, b"between"))
            self.assert_object(key, b"between")
        self.ok(second.send(b"d").answer())  # This is the last byte of b"second".
        self.assert_object(self.bucket + "/old", b"second")

        # They replace the other writers' objects when they finish.
        for key, value in values.items():
            self.assertEqual(self.ok(writers[key].send(value[-1:]).answer()).headers["etag"],
                             etag(value))

        # The headers are those of the last writer, and no extra file remains.
        cluster.wait_idle()
        for key, value in values.items():
            self.assert_object(key, value, {**FIELDS, "etag": etag(value)})
            self.assertEqual(len(files_of(cluster, key)), 3)  # These are the three replicas.

    def test_a_paused_upload_fails_after_a_conflicting_change(self):
        self.start_s3_store(volumes=2)
        s3, value = self.s3, PART[:MIB]
        made, changed, deleted, abandoned = keys = [self.bucket + "/%d" % number for number in range(4)]
        for key in (changed, deleted):
            self.ok(s3.put(key, b"before"))

        # Each upload comes with the status that it must get in the end.
        writers = [(self.put_all_but_last_byte(made, value, {"If-None-Match": "*"}), 412),
                   (self.put_all_but_last_byte(changed, value, {"If-Match": etag(b"before")}), 412),
                   (self.put_all_but_last_byte(deleted, value), 503)]

        # The keys change while the uploads are in progress, so none of the uploads replaces the newer object.
        with self.put_all_but_last_byte(abandoned, value):
            self.expect(s3.delete(deleted), 204)
            for key in keys:
                self.ok(s3.put(key, b"between"))
        for writer, status in writers:
            self.expect(writer.send(value[-1:]).answer(), status)
        for key in keys:
            self.assert_object(key, b"between")
