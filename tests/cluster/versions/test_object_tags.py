"""Object tags, and the sidecars that hold later changes to them.

An object's first tags are stored in the attributes of its file. A sidecar is a small internal object that
holds the tags if they are changed later, or if they do not fit there. Each test has the S3 client self.s3 and
its own self.bucket. A shard is a master that owns a share of the keys.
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
        response = self.ok(self.s3.get(key, tagging="", **query))
        names = texts(response, "TagSet/Tag/Key")
        values = texts(response, "TagSet/Tag/Value")
        self.assertEqual(dict(zip(names, values)), tags)

        count = self.ok(self.s3.head(key, **query)).headers.get("x-amz-tagging-count")
        self.assertEqual(count, str(len(tags)) if tags else None)

    def lose_and_rebuild_index(self, store):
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

        unchanged = {name: before[name] for name in ("etag", "last-modified", "x-amz-meta-m")}
        self.assert_object(key, b"value", unchanged)

    def put_retagged_multipart_object(self):
        """Uploads an object with the tag a=1, changes its tags to b=2, and returns its key."""
        key = self.bucket + "/k"
        self.put_in_parts(key, [b"part"], {"x-amz-tagging": "a=1"})
        self.assert_tags(key, {"a": "1"})
        self.tag(key, {"b": "2"})
        return key

    def test_a_copy_gets_the_current_tags_unless_the_tagging_directive_replaces_them(self):
        source = self.put_retagged_multipart_object()
        copy = self.bucket + "/copy"

        self.ok(self.s3.copy(source, copy))
        self.assert_tags(copy, {"b": "2"})

        # The directive for metadata does not apply to tags.
        self.ok(self.s3.copy(source, copy, {"x-amz-metadata-directive": "REPLACE", "x-amz-tagging": "c=3"}))
        self.assert_tags(copy, {"b": "2"})

        self.ok(self.s3.copy(source, copy, {"x-amz-tagging-directive": "REPLACE", "x-amz-tagging": "c=3"}))
        self.assert_tags(copy, {"c": "3"})

        self.ok(self.s3.copy(source, copy, {"x-amz-tagging-directive": "REPLACE"}))
        self.assert_tags(copy, {})

        refusal = self.s3.copy(source, copy, {"x-amz-tagging-directive": "MERGE"})
        self.assert_s3_error(refusal, 400, "InvalidArgument")

    def test_a_native_copy_gets_the_current_tags(self):
        source = self.put_retagged_multipart_object()
        copy = self.bucket + "/copy"

        self.expect(self.cluster.request("PUT", copy, query="from=" + source), 201)

        self.assert_tags(copy, {"b": "2"})

    def test_requests_for_tags_name_a_missing_key_or_bucket(self):
        response = self.s3.put(self.bucket + "/k", tagging([("a", "1")]), tagging="")
        self.assert_s3_error(response, 404, "NoSuchKey")
        self.expect(self.s3.head(self.bucket + "/k"), 404)

        response = self.s3.get("/no-bucket/k", tagging="")
        self.assert_s3_error(response, 404, "NoSuchBucket")

    def test_an_upload_with_a_repeated_tag_stores_nothing(self):
        key = self.bucket + "/k"

        response = self.s3.put(key, b"", {"x-amz-tagging": "a=1&a=2"})

        self.assert_s3_error(response, 400, "InvalidTag")
        self.expect(self.s3.head(key), 404)

    def test_invalid_tags_change_nothing(self):
        key = self.bucket + "/k"
        self.ok(self.s3.put(key, b"", {"x-amz-tagging": "a=1"}))
        cases = {
            "more than 10 tags": [(number, number) for number in range(11)],
            "a name of more than 128 characters": [("k" * 129, "")],
            "a value of more than 256 characters": [("k", "v" * 257)],
            "an empty name": [("", "v")],
            "a repeated name": [("a", 1), ("a", 2)],
            "a reserved prefix": [("aws:a", 1)],
            "a control character": [("a", "line&#10;break")],
        }

        for name, pairs in cases.items():
            with self.subTest(name):
                self.assert_s3_error(self.s3.put(key, tagging(pairs), tagging=""), 400, "InvalidTag")

        self.assert_tags(key, {"a": "1"})

    def test_a_malformed_document_changes_nothing(self):
        key = self.bucket + "/k"
        self.ok(self.s3.put(key, b"", {"x-amz-tagging": "a=1"}))
        cases = {
            "an empty body": b"",
            "no TagSet": b"<Tagging/>",
            "another root": b"<Other><TagSet/></Other>",
            "unclosed elements": b"<Tagging><TagSet>",
            "a tag without a value": b"<Tagging><TagSet><Tag><Key>a</Key></Tag></TagSet></Tagging>",
        }

        for name, body in cases.items():
            with self.subTest(name):
                self.assert_s3_error(self.s3.put(key, body, tagging=""), 400, "MalformedXML")

        self.assert_tags(key, {"a": "1"})

    def test_clients_cannot_send_the_internal_header(self):
        self.ok(self.s3.put(self.bucket + "/s3", b"1", {"Larder-Tags": "a=1"}))
        self.expect(self.cluster.request("PUT", self.bucket + "/native", b"1", {"Larder-Tags": "a=1"}), 201)

        self.assert_tags(self.bucket + "/s3", {})
        self.assert_tags(self.bucket + "/native", {})

    def test_clients_do_not_receive_the_internal_header_when_the_master_relays_an_object(self):
        self.ok(self.s3.put(self.bucket + "/k", b"1", {"x-amz-tagging": "a=1"}))
        relayed = self.ok(self.cluster.request("GET", self.bucket + "/k", query="relay"))
        self.assertNotIn("larder-tags", relayed.headers)

    def test_the_sidecar_goes_with_its_object(self):
        key = self.bucket + "/k"
        self.ok(self.s3.put(key, b"same"))

        def add_sidecar():
            self.tag(key, {"a": "1"})
            self.assertTrue(files_of(self.cluster, SIDECARS + key))

        def assert_sidecar_is_gone():
            self.assert_tags(key, {})
            wait_for("the sidecar is removed", lambda: not files_of(self.cluster, SIDECARS + key))

        # The object is deleted, and written again with the same content.
        add_sidecar()
        self.expect(self.s3.delete(key), 204)
        self.ok(self.s3.put(key, b"same"))
        assert_sidecar_is_gone()

        # It is overwritten.
        add_sidecar()
        self.ok(self.s3.put(key, b"same"))
        assert_sidecar_is_gone()

        # It is unlinked, and written again.
        add_sidecar()
        self.expect(self.cluster.request("UNLINK", key), 204)
        self.ok(self.s3.put(key, b"same"))
        assert_sidecar_is_gone()


class Recovery(TagsTest, ShardsTest):
    def test_large_tags_from_every_kind_of_write_survive_a_rebuild(self):
        store = self.start_s3_store(volumes=1)
        uploaded = self.bucket + "/put"
        multipart = self.bucket + "/joined"
        s3_copy = self.bucket + "/copy"
        native_copy = self.bucket + "/native"
        self.ok(self.s3.put(uploaded, b"value", LARGE_HEADERS))
        self.put_in_parts(multipart, [b"value"], LARGE_HEADERS)
        self.ok(self.s3.copy(uploaded, s3_copy))
        self.expect(store.request("PUT", native_copy, query="from=" + uploaded), 201)

        def assert_complete():
            for key in (uploaded, multipart, s3_copy, native_copy):
                self.assert_tags(key, LARGE)
                self.assert_object(key, b"value", {"x-amz-meta-m": LARGE_HEADERS["x-amz-meta-m"]})

        assert_complete()
        self.lose_and_rebuild_index(store)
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
        self.lose_and_rebuild_index(store)
        self.ok(self.s3.put(key, b"same"))
        self.assert_tags(key, {})

    def test_tags_move_with_their_keys_to_a_new_shard(self):
        store = self.new_store(Shards, **with_endpoint(volumes=1))
        self.use_new_bucket(store.master)
        keys = ["%s/k%d" % (self.bucket, n) for n in range(12)]
        for key in keys:
            self.ok(self.s3.put(key, b"value"))
            self.tag(key, {"before": key})

        # After a shard has joined, the tags are intact, and can be changed, copied and set by an upload.
        store.join(options=[])
        for key in keys:
            self.assert_tags(key, {"before": key})
            self.tag(key, {"after": key})
            self.ok(self.s3.copy(key, key + "-copy"))
            self.assert_tags(key + "-copy", {"after": key})
            self.put_in_parts(key, [b"part"], LARGE_HEADERS)
            self.assert_tags(key, LARGE)
