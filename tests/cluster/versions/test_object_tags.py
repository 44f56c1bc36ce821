"""Object tags, and the sidecars that hold later changes to them.

An object's first tags are stored in the attributes of its file. A sidecar is a small internal object that
holds the tags if they are changed later, or if they do not fit there.
"""
import shutil

from s3 import S3Test, files_of, texts, with_endpoint
from shards import Shards, ShardsTest
from waiting import wait_for

SIDECARS = "/admin/s3/h"  # The key of a sidecar begins with this prefix and its object's key.
LARGEST = {str(n) + "€" * 127: "€" * 256 for n in range(10)}  # S3's limits on the number and length of tags.
LARGE = {"%0128d" % n: "%0256d" % n for n in range(10)}  # Too large for a file's attributes.
LARGE_HEADERS = {"x-amz-tagging": "&".join("%s=%s" % tag for tag in LARGE.items()),
                 "x-amz-meta-m": "m" * 2000}


def tagging(pairs):
    tags = "".join("<Tag><Key>%s</Key><Value>%s</Value></Tag>" % pair for pair in pairs)
    return ("<Tagging><TagSet>%s</TagSet></Tagging>" % tags).encode()


class TagsTest(S3Test):
    def tag(self, key, tags, **query):
        return self.ok(self.s3.put(key, tagging(tags.items()), tagging="", **query))

    def assert_tags(self, key, tags, **query):
        """Checks the tags, and their number in the response to a HEAD."""
        answer = self.ok(self.s3.get(key, tagging="", **query))
        self.assertEqual(dict(zip(texts(answer, "TagSet/Tag/Key"), texts(answer, "TagSet/Tag/Value"))), tags)
        count = self.ok(self.s3.head(key, **query)).headers.get("x-amz-tagging-count")
        self.assertEqual(count, str(len(tags)) if tags else None)

    def rebuild(self, store):
        store.master.kill()
        shutil.rmtree(store.path("index"))
        store.run_larder("rebuild", "--db", store.path("index"), "--replicas", str(len(store.volumes)),
                         "--subvolumes", "2", "--volumes", ",".join(store.names()), master=False)
        store.start_master()


class Requests(TagsTest):
    SHARED = True  # These tests share the store self.cluster.

    def test_a_change_leaves_the_object_as_it_is(self):
        key = self.bucket + "/k"
        self.ok(self.s3.put(key, b"value", {"x-amz-tagging": "a=1&b=2", "x-amz-meta-m": "kept"}))
        before = self.s3.head(key).headers
        self.assert_tags(key, {"a": "1", "b": "2"})
        for tags in ({"c": "3"}, LARGEST, {}, {"d": "4"}):
            self.tag(key, tags)
            self.assert_tags(key, tags)
        self.expect(self.s3.delete(key, tagging=""), 204)
        self.assert_tags(key, {})
        self.assert_object(key, b"value", {name: before[name] for name in ("etag", "last-modified", "x-amz-meta-m")})

    def test_copies_and_multipart_uploads(self):
        key, copy = self.bucket + "/k", self.bucket + "/copy"
        self.put_in_parts(key, [b"part"], {"x-amz-tagging": "a=1"})
        self.assert_tags(key, {"a": "1"})
        self.tag(key, {"b": "2"})

        cases = [
            # The headers of the copy request, and the tags that the copy gets.
            ({}, {"b": "2"}),
            ({"x-amz-metadata-directive": "REPLACE", "x-amz-tagging": "c=3"}, {"b": "2"}),
            ({"x-amz-tagging-directive": "REPLACE", "x-amz-tagging": "c=3"}, {"c": "3"}),
            ({"x-amz-tagging-directive": "REPLACE"}, {}),
        ]
        for fields, tags in cases:
            self.ok(self.s3.copy(key, copy, fields))
            self.assert_tags(copy, tags)
        self.assert_s3_error(self.s3.copy(key, copy, {"x-amz-tagging-directive": "MERGE"}), 400, "InvalidArgument")

        # A copy through the native API keeps the tags.
        self.expect(self.cluster.request("PUT", copy + "2", query="from=" + key), 201)
        self.assert_tags(copy + "2", {"b": "2"})

    def test_refusals(self):
        key = self.bucket + "/k"
        self.assert_s3_error(self.s3.put(key, tagging([("a", "1")]), tagging=""), 404, "NoSuchKey")
        self.assert_s3_error(self.s3.get("/no-bucket/k", tagging=""), 404, "NoSuchBucket")
        self.assert_s3_error(self.s3.put(key, b"", {"x-amz-tagging": "a=1&a=2"}), 400, "InvalidTag")
        self.expect(self.s3.head(key), 404)

        # Invalid tags and malformed documents leave the object's tags as they are.
        self.ok(self.s3.put(key, b"", {"x-amz-tagging": "a=1"}))
        invalid_tags = [
            [(number, number) for number in range(11)],  # more than 10 tags
            [("k" * 129, "")],  # a name of more than 128 characters
            [("k", "v" * 257)],  # a value of more than 256 characters
            [("", "v")],  # an empty name
            [("a", 1), ("a", 2)],  # a repeated name
            [("aws:a", 1)],  # a reserved prefix
            [("a", "line&#10;break")],  # a control character
        ]
        for pairs in invalid_tags:
            self.assert_s3_error(self.s3.put(key, tagging(pairs), tagging=""), 400, "InvalidTag")
        for body in (b"", b"<Tagging/>", b"<Other><TagSet/></Other>", b"<Tagging><TagSet>",
                     b"<Tagging><TagSet><Tag><Key>a</Key></Tag></TagSet></Tagging>"):
            self.assert_s3_error(self.s3.put(key, body, tagging=""), 400, "MalformedXML")
        self.assert_tags(key, {"a": "1"})

    def test_clients_cannot_send_the_internal_header(self):
        self.ok(self.s3.put(self.bucket + "/s3", b"1", {"Larder-Tags": "a=1"}))
        self.expect(self.cluster.request("PUT", self.bucket + "/native", b"1", {"Larder-Tags": "a=1"}), 201)
        self.assert_tags(self.bucket + "/s3", {})
        self.assert_tags(self.bucket + "/native", {})
        # Nor do clients receive that header when the master relays a tagged object.
        self.ok(self.s3.put(self.bucket + "/k", b"1", {"x-amz-tagging": "a=1"}))
        relayed = self.ok(self.cluster.request("GET", self.bucket + "/k", query="relay"))
        self.assertNotIn("larder-tags", relayed.headers)

    def test_the_sidecar_goes_with_its_object(self):
        key = self.bucket + "/k"

        self.ok(self.s3.put(key, b"same"))
        for fate in "deleted", "overwritten", "unlinked":
            self.tag(key, {"a": "1"})
            self.assertTrue(files_of(self.cluster, SIDECARS + key))

            if fate == "deleted":
                self.expect(self.s3.delete(key), 204)
            elif fate == "unlinked":
                self.expect(self.cluster.request("UNLINK", key), 204)
            self.ok(self.s3.put(key, b"same"))

            self.assert_tags(key, {})
            wait_for("the sidecar is removed", lambda: not files_of(self.cluster, SIDECARS + key))


class Recovery(TagsTest, ShardsTest):
    def test_new_objects_with_large_tags(self):
        store = self.start_s3_store(volumes=1)
        put, joined, copy, native = keys = [self.bucket + name
                                            for name in ("/put", "/joined", "/copy", "/native")]
        self.ok(self.s3.put(put, b"value", LARGE_HEADERS))
        self.put_in_parts(joined, [b"value"], LARGE_HEADERS)
        self.ok(self.s3.copy(put, copy))
        self.expect(store.request("PUT", native, query="from=" + put), 201)

        def assert_complete():
            for key in keys:
                self.assert_tags(key, LARGE)
                self.assert_object(key, b"value", {"x-amz-meta-m": LARGE_HEADERS["x-amz-meta-m"]})

        assert_complete()
        self.rebuild(store)
        assert_complete()

    def test_a_new_object_does_not_inherit_a_sidecar_that_has_survived(self):
        store = self.start_s3_store(volumes=1)
        key = self.bucket + "/k"
        self.ok(self.s3.put(key, b"same"))
        self.tag(key, {"a": "1"})
        (sidecar,) = files_of(store, SIDECARS + key)

        # The sidecar returns after its object has been deleted, and a rebuild finds it.
        shutil.copy2(sidecar, store.path("saved"))
        self.expect(self.s3.delete(key), 204)
        store.wait_idle()
        shutil.copy2(store.path("saved"), sidecar)
        self.rebuild(store)
        self.ok(self.s3.put(key, b"same"))
        self.assert_tags(key, {})

    def test_shards(self):
        store = self.new_store(Shards, **with_endpoint(volumes=1))
        self.use_new_bucket(store.master)
        keys = ["%s/k%d" % (self.bucket, n) for n in range(12)]
        for key in keys:
            self.ok(self.s3.put(key, b"value"))
            self.tag(key, {"before": key})

        # After a shard has joined, the tags are intact, and can be changed, copied and set by an upload.
        store.join([])
        for key in keys:
            self.assert_tags(key, {"before": key})
            self.tag(key, {"after": key})
            self.ok(self.s3.copy(key, key + "-copy"))
            self.assert_tags(key + "-copy", {"after": key})
            self.put_in_parts(key, [b"part"], LARGE_HEADERS)
            self.assert_tags(key, LARGE)
