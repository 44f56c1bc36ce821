"""Requests for versions: listings against a model, the native API, and other shards and masters.

The null version is the one that is written without versioning, or while it is suspended. The index keeps an
older version under a "version key", which is /admin/s3/h, the object's key, \\x01, and the complement of the
version's number in hexadecimal. A shard is a master that owns a share of the keys.

Each test has the S3 client self.s3 and its own self.bucket. A model maps each name in the bucket to the list
of its versions, newest first.
"""
import collections
import json
import random
import unittest
from urllib.parse import quote, unquote
from xml.etree import ElementTree

from harness import free_port
from masters import have_etcd
from s3 import S3Test, endpoint_of, text, texts, with_endpoint
from shards import Groups, Shards, ShardsTest
from waiting import wait_for

# The keys with \x01 have version keys that sort among those of "a".
NAMES = ["a", "a\x01", "a\x01b", "a\x01z/x", "a b", "a/", "a/b", "a/b/c", "a0", "b/1", "b/2", "c%", "ü"]

Row = collections.namedtuple("Row", "name version is_marker is_latest")  # An entry of a listing.
Version = collections.namedtuple("Version", "id body")  # A delete marker's body is None.

LISTINGS = {
    "everything": {"prefix": "", "delimiter": ""},
    "the top folder": {"prefix": "", "delimiter": "/"},
    "a prefix that is also a key": {"prefix": "a", "delimiter": "/"},
    "a subfolder": {"prefix": "a/", "delimiter": "/"},
    "a prefix that looks like a version key": {"prefix": "a\x01", "delimiter": ""},
    "a letter as the delimiter": {"prefix": "", "delimiter": "b"},
}


def row_of(entry):
    return Row(name=unquote(entry.findtext("{*}Key")), version=entry.findtext("{*}VersionId"),
               is_marker=entry.tag.endswith("Marker"), is_latest=entry.findtext("{*}IsLatest") == "true")


def listing_order(name):
    """Returns a sort key that puts a name after those that continue it with \\x01, as version keys do."""
    return name + "\x01g"


def expected_listing(model, prefix, delimiter):
    """Returns the rows and the folders that a listing of versions must have."""
    rows = []
    folders = set()
    for name in sorted(model, key=listing_order):
        if not name.startswith(prefix):
            continue
        for position, version in enumerate(model[name]):
            if delimiter and delimiter in name.removeprefix(prefix):
                folder_end = name.index(delimiter, len(prefix)) + 1
                folders.add(name[:folder_end])
            else:
                rows.append(Row(name, version.id, is_marker=version.body is None, is_latest=position == 0))
    return rows, sorted(folders)


class VersionTest(S3Test, ShardsTest):
    def set_versioning(self, status="Enabled"):
        body = "<VersioningConfiguration><Status>%s</Status></VersioningConfiguration>" % status
        # A master that has just started refuses this until it knows the releases of the other servers.
        self.patiently(lambda: self.s3.put(self.bucket, body.encode(), versioning=""), 200)

    def put(self, key, body):
        return self.ok(self.s3.put(key, body)).headers.get("x-amz-version-id", "null")

    def pages(self, size, **query):
        """Yields the rows and the folders of each page of the listing of versions."""
        query.update({"max-keys": size, "encoding-type": "url", "versions": ""})
        while True:
            page = self.ok(self.s3.get(self.bucket, **query))
            rows = [row_of(entry) for entry in ElementTree.fromstring(page.body)
                    if entry.find("{*}Key") is not None]
            folders = [unquote(name) for name in texts(page, "CommonPrefixes/Prefix")]
            self.assertLessEqual(len(rows) + len(folders), size)
            yield rows, folders
            if text(page, "IsTruncated") == "false":
                return
            query["key-marker"] = unquote(text(page, "NextKeyMarker"))
            query["version-id-marker"] = text(page, "NextVersionIdMarker") or ""

    def add_version(self, model, name, body):
        """Writes a version, or a delete marker if `body` is None, and records it in the model."""
        key = f"{self.bucket}/{name}"
        if body is None:
            version_id = self.expect(self.s3.delete(key), 204).headers["x-amz-version-id"]
        else:
            version_id = self.put(key, body)

        # A new null version replaces the old one.
        older = [version for version in model[name] if version.id != version_id]
        model[name] = [Version(version_id, body), *older]

    def change_at_random(self, seed):
        """Makes random changes in each state of versioning, and returns the model."""
        rng = random.Random(seed)
        model = {name: [] for name in NAMES}

        # Before versioning, there are only PUTs.
        for step in range(6):
            self.add_version(model, rng.choice(NAMES), b"%d" % step)

        for status in ("Enabled", "Suspended", "Enabled"):
            self.set_versioning(status)
            for step in range(30):
                name = rng.choice(NAMES)
                dice = rng.random()
                if dice > 0.85 and model[name]:
                    version = model[name].pop(rng.randrange(len(model[name])))
                    self.expect(self.s3.delete(f"{self.bucket}/{name}", versionId=version.id), 204)
                elif dice > 0.6:
                    self.add_version(model, name, body=None)
                else:
                    self.add_version(model, name, b"%d" % step)
        return model

    def check_version_listing(self, model, page_size, prefix, delimiter):
        expected_rows, expected_folders = expected_listing(model, prefix, delimiter)

        rows = []
        folders = []
        for page_rows, page_folders in self.pages(page_size, prefix=prefix, delimiter=delimiter):
            rows += page_rows
            folders += page_folders

        # The order of keys that continue another key with \x01 is not specified.
        self.assertEqual(sorted(rows, key=lambda row: listing_order(row.name)), expected_rows)
        ordinary_names = [row.name for row in rows if "\x01" not in row.name]
        self.assertEqual(ordinary_names, sorted(ordinary_names))
        self.assertEqual(folders, expected_folders)

    def check_read(self, response, version, marker_status):
        if version.body is None:
            self.expect(response, marker_status)
        else:
            self.assertEqual(self.ok(response).body, version.body)
        self.assertEqual(response.headers["x-amz-version-id"], version.id)

    def assert_matches_model(self, model):
        for case, query in LISTINGS.items():
            for page_size in (1, 3, 1000):
                with self.subTest(case, page_size=page_size):
                    self.check_version_listing(model, page_size, **query)

        # The ordinary listing leaves out the keys whose newest version is a delete marker.
        newest = {name: versions[0] for name, versions in model.items() if versions}
        listing = self.ok(self.s3.get(self.bucket, encoding_type="url"))
        self.assertEqual([unquote(name) for name in texts(listing, "Contents/Key")],
                         sorted(name for name, version in newest.items() if version.body is not None))

        # Each version can be read by its ID, and the newest also without it.
        for name, versions in model.items():
            for version in versions:
                response = self.s3.get(f"{self.bucket}/{name}", versionId=version.id)
                self.check_read(response, version, marker_status=405)
        for name, version in newest.items():
            response = self.s3.get(f"{self.bucket}/{name}")
            self.check_read(response, version, marker_status=404)

    def empty_while_listing(self):
        """Deletes each page with DeleteObjects before it asks for the next."""
        for rows, _ in self.pages(size=7):
            self.assert_s3_error(self.s3.delete(self.bucket), 409, "BucketNotEmpty")
            plain = [row for row in rows if "\x01" not in row.name]  # XML cannot hold that character.
            for row in set(rows) - set(plain):
                self.expect(self.s3.delete(f"{self.bucket}/{row.name}", versionId=row.version), 204)

            objects = "".join(f"<Object><Key>{row.name}</Key><VersionId>{row.version}</VersionId></Object>"
                              for row in plain)
            response = self.ok(self.s3.post(self.bucket, ("<Delete>%s</Delete>" % objects).encode(),
                                            delete=""))
            self.assertCountEqual(texts(response, "Deleted/VersionId"), [row.version for row in plain])
            self.assertCountEqual(texts(response, "Deleted/DeleteMarkerVersionId"),
                                  [row.version for row in plain if row.is_marker])
        self.expect(self.s3.delete(self.bucket), 204)


class OneMaster(VersionTest):
    SHARED = True  # These tests share the store self.cluster.

    def test_listings_and_reads_of_random_histories_match_the_model(self):
        model = self.change_at_random(seed=1)

        self.assert_matches_model(model)
        self.empty_while_listing()

    def test_a_listing_refuses_invalid_markers(self):
        self.set_versioning()
        version = self.put(self.bucket + "/k", b"v")

        without_key_marker = self.s3.get(self.bucket, versions="", version_id_marker=version)
        self.assert_s3_error(without_key_marker, 400, "InvalidArgument")

        invalid_id = self.s3.get(self.bucket, versions="", key_marker="k", version_id_marker="x")
        self.assert_s3_error(invalid_id, 400, "InvalidArgument")

    def test_a_put_refuses_a_version_id(self):
        self.set_versioning()
        version = self.put(self.bucket + "/k", b"v")

        response = self.s3.put(self.bucket + "/k", b"w", versionId=version)

        self.assert_s3_error(response, 400, "InvalidArgument")

    def test_a_listing_of_zero_keys_has_one_empty_page(self):
        self.set_versioning()
        self.put(self.bucket + "/k", b"v")

        [(rows, folders)] = self.pages(size=0)

        self.assertEqual(rows, [])
        self.assertEqual(folders, [])

    def test_a_bucket_with_only_history_exists(self):
        self.set_versioning()
        self.expect(self.s3.delete(self.bucket + "/k"), 204)
        # This deletes the internal key that marks the bucket, so only the delete marker is left.
        self.ok(self.cluster.request("DELETE", "/admin/stored/admin/s3/b" + self.bucket))
        self.ok(self.s3.head(self.bucket))
        self.assert_s3_error(self.s3.delete(self.bucket), 409, "BucketNotEmpty")

    def test_the_native_api_writes_lists_copies_and_deletes_versions(self):
        store = self.cluster
        key = self.bucket + "/a key"
        self.set_versioning()

        # Writes and reads name their version, and a read can choose one.
        one = self.expect(store.put(key, b"one"), 201).headers["larder-version"]
        two = self.put(key, b"second")
        self.assertEqual(store.request("GET", key, follow=False).headers["larder-version"], two)
        old = self.ok(store.request("GET", key, query="versionId=" + one))
        self.assertEqual(old.body, b"one")
        self.assertEqual(old.headers["larder-version"], one)

        # A delete adds a marker.
        deleted = self.expect(store.delete(key), 204).headers
        marker = deleted["larder-version"]
        self.assertEqual(deleted["larder-delete-marker"], "true")
        missing = self.expect(store.request("HEAD", key, query="versionId=" + marker), 404)
        self.assertEqual(missing.headers["larder-delete-marker"], "true")

        # The listing has all three, one on each page.
        listed = []
        start = ""
        for _ in range(3):
            response = self.ok(store.request("GET", self.bucket, query="list&versions&limit=1" + start))
            page = json.loads(response.body)
            [entry] = page["versions"]
            listed.append({name: entry[name] for name in ("key", "version", "latest", "marker", "size")})
            start = "&start=" + page["next"]
        self.assertEqual(page["next"], "")
        self.assertEqual(listed, [
            {"key": quote(key), "version": marker, "latest": True, "marker": True, "size": 0},
            {"key": quote(key), "version": two, "latest": False, "marker": False, "size": len(b"second")},
            {"key": quote(key), "version": one, "latest": False, "marker": False, "size": len(b"one")}])

        # An old version can be copied.
        copy = self.expect(store.request("PUT", key, query="from=%s&versionId=%s" % (quote(key), one)), 201)
        self.assertEqual(store.get(key).body, b"one")

        # A version can be deleted once, and so can a marker. That makes the second version current again.
        copy_id = copy.headers["larder-version"]
        self.expect(store.request("DELETE", key, query="versionId=" + copy_id), 204)
        self.expect(store.request("DELETE", key, query="versionId=" + copy_id), 404)
        self.expect(store.request("DELETE", key, query="versionId=" + marker), 204)

        # Other requests refuse a version ID.
        self.expect(store.request("PUT", key, b"v", query="versionId=" + one), 400)
        self.expect(store.request("UNLINK", key, query="versionId=" + one), 400)
        self.expect(store.request("DELETE", key, query="unlink&versionId=" + one), 400)
        self.expect(store.request("GET", key, query="record&versionId=" + one), 400)

        # /admin/stored is the route by which shards reach each other's keys. It must not be a way around the
        # rules for versions.
        complement = 2 ** 64 - 1 - int(one.removesuffix("v"))
        version_key = f"/admin/s3/h{key}\x01{complement:016x}v"
        self.expect(store.request("DELETE", "/admin/stored" + version_key), 400)
        self.assertEqual(store.get(key).body, b"second")


class SeveralMasters(VersionTest):
    def test_shards(self):
        """The histories are written to two shards, and are read after a third has joined."""
        store = self.new_store(Shards, **with_endpoint(volumes=1))
        store.join(options=[])
        self.use_new_bucket(store.master)
        model = self.change_at_random(seed=2)

        store.join(options=[])

        self.assert_matches_model(model)

        # The oldest version of each key can be copied, whichever shard has it.
        target = self.bucket + "/copy"
        for name, versions in model.items():
            with_content = [version for version in versions if version.body is not None]
            if not with_content:
                continue
            oldest = with_content[-1]
            source = f"{self.bucket}/{quote(name)}?versionId={oldest.id}"
            copy = self.ok(self.s3.put(target, b"", x_amz_copy_source=source))
            self.assertEqual(copy.headers["x-amz-copy-source-version-id"], oldest.id)
            self.assert_object(target, oldest.body, {"x-amz-version-id": copy.headers["x-amz-version-id"]})

        self.empty_while_listing()

    @unittest.skipUnless(have_etcd(), "needs etcd 3.4 or later")
    def test_a_follower_of_another_shard_writes_and_lists_versions(self):
        store = self.new_store(Groups, masters=2, etcds=1, volumes=1, subvolumes=1)
        # A second shard of two masters joins. The client uses the one that is not its leader.
        follower = next(master for master in store.join_group() if not store.report(master)["writes"])
        follower.stop()
        follower.argv += ["--s3", str(free_port())]
        follower.start()
        wait_for("the follower serves", lambda: endpoint_of(follower).put("/ready").status == 200)
        self.use_new_bucket(follower)
        self.set_versioning()
        version = self.put(self.bucket + "/k", b"v")
        deleted = self.expect(self.s3.delete(self.bucket + "/k"), 204).headers

        self.assertEqual(deleted["x-amz-delete-marker"], "true")
        [(rows, folders)] = self.pages(size=9)
        self.assertEqual(rows, [Row("k", deleted["x-amz-version-id"], is_marker=True, is_latest=True),
                                Row("k", version, is_marker=False, is_latest=False)])
        self.assertEqual(folders, [])
