"""Requests for versions: listings against a model, the native API, and other shards and masters.

The null version is the one that is written without versioning, or while it is suspended. The index keeps an
older version under a "version key", which is /admin/s3/h, the object's key, \\x01, and the complement of the
version's number in hexadecimal. A shard is a master that owns a share of the keys.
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

Row = collections.namedtuple("Row", "name version is_marker is_latest")


def row_of(entry):
    return Row(name=unquote(entry.findtext("{*}Key")), version=entry.findtext("{*}VersionId"),
               is_marker=entry.tag.endswith("Marker"), is_latest=entry.findtext("{*}IsLatest") == "true")


def listing_order(name):
    """Returns a sort key that puts a name after those that continue it with \\x01, as version keys do."""
    return name + "\x01g"


class VersionTest(S3Test, ShardsTest):
    def versioning(self, status="Enabled"):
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

    def change_at_random(self, seed):
        """Returns each name's versions, newest first, as (ID, body). A marker's body is None."""
        rng = random.Random(seed)
        model = {name: [] for name in NAMES}
        for status in (None, "Enabled", "Suspended", "Enabled"):
            if status:
                self.versioning(status)
            for n in range(30 if status else 6):
                name = rng.choice(NAMES)
                dice = rng.random() if status else 0  # Before versioning, there are only PUTs.
                key, versions = self.bucket + "/" + name, model[name]
                if dice > 0.85 and versions:
                    version, _ = versions.pop(rng.randrange(len(versions)))
                    self.expect(self.s3.delete(key, versionId=version), 204)
                    continue

                if dice > 0.6:
                    body = None
                    version = self.expect(self.s3.delete(key), 204).headers["x-amz-version-id"]
                else:
                    body = b"%d" % n
                    version = self.put(key, body)

                # A new null version replaces the old one.
                model[name] = [(version, body), *(old for old in versions if old[0] != version)]
        return model

    def check_version_listings(self, model):
        rows = [Row(name, version, is_marker=body is None, is_latest=i == 0)
                for name in sorted(model, key=listing_order) for i, (version, body) in enumerate(model[name])]
        for prefix, delimiter in (("", ""), ("", "/"), ("a", "/"), ("a/", "/"), ("a\x01", ""), ("", "b")):
            expected_rows = []
            expected_folders = set()
            for row in rows:
                if not row.name.startswith(prefix):
                    continue
                folder_length = row.name.find(delimiter, len(prefix)) + 1 if delimiter else 0
                if folder_length:
                    expected_folders.add(row.name[:folder_length])
                else:
                    expected_rows.append(row)

            for size in (1, 3, 1000):
                pages = list(self.pages(size, prefix=prefix, delimiter=delimiter))
                listed = [row for page, _ in pages for row in page]
                # The order of keys that continue another key with \x01 is not specified.
                self.assertEqual(sorted(listed, key=lambda row: listing_order(row.name)), expected_rows)
                plain = [row.name for row in listed if "\x01" not in row.name]
                self.assertEqual(plain, sorted(plain))
                self.assertEqual([name for _, folders in pages for name in folders], sorted(expected_folders))

    def assert_matches_model(self, model):
        self.check_version_listings(model)

        current = texts(self.ok(self.s3.get(self.bucket, **{"encoding-type": "url"})), "Contents/Key")
        self.assertEqual([unquote(name) for name in current],
                         sorted(name for name, versions in model.items() if versions and versions[0][1]))

        # Each version can be read by its ID, and the newest also without it.
        for name, versions in model.items():
            for i, (version, body) in enumerate(versions):
                for query in [{"versionId": version}] + [{}] * (i == 0):
                    response = self.s3.get(self.bucket + "/" + name, **query)
                    # A delete marker gets 405 if it is asked for by its ID, and otherwise 404.
                    self.expect(response, 200 if body else 405 if query else 404)
                    self.assertEqual(response.headers["x-amz-version-id"], version)
                    self.assertEqual(body and response.body, body)

    def empty_while_listing(self):
        """Deletes each page with DeleteObjects before it asks for the next."""
        for rows, _ in self.pages(7):
            self.assert_s3_error(self.s3.delete(self.bucket), 409, "BucketNotEmpty")
            plain = [row for row in rows if "\x01" not in row.name]  # XML cannot hold that character.
            for name, version, _, _ in set(rows) - set(plain):
                self.expect(self.s3.delete(self.bucket + "/" + name, versionId=version), 204)
            objects = "".join(f"<Object><Key>{row.name}</Key><VersionId>{row.version}</VersionId></Object>"
                              for row in plain)
            response = self.ok(self.s3.post(self.bucket, ("<Delete>%s</Delete>" % objects).encode(),
                                            delete=""))
            self.assertCountEqual(texts(response, "Deleted/VersionId"), [row.version for row in plain])
            self.assertCountEqual(texts(response, "Deleted/DeleteMarkerVersionId"),
                                  [row.version for row in plain if row.is_marker])
        self.expect(self.s3.delete(self.bucket), 204)


class OneMaster(VersionTest):
    SHARED = True

    def test_random_histories(self):
        self.assert_matches_model(self.change_at_random(1))
        self.empty_while_listing()

    def test_invalid_requests(self):
        self.versioning()
        version = self.put(self.bucket + "/k", b"v")
        # A version marker needs a key marker, and "x" is not a valid version ID.
        for markers in ({"version-id-marker": version}, {"key-marker": "k", "version-id-marker": "x"}):
            self.assert_s3_error(self.s3.get(self.bucket, versions="", **markers), 400, "InvalidArgument")
        self.assert_s3_error(self.s3.put(self.bucket + "/k", b"w", versionId=version), 400, "InvalidArgument")
        self.assertEqual(list(self.pages(0)), [([], [])])  # max-keys=0 gives one empty page.

    def test_a_bucket_with_only_history_exists(self):
        self.versioning()
        self.expect(self.s3.delete(self.bucket + "/k"), 204)
        # This deletes the internal key that marks the bucket, so only the delete marker is left.
        self.ok(self.cluster.request("DELETE", "/admin/stored/admin/s3/b" + self.bucket))
        self.ok(self.s3.head(self.bucket))
        self.assert_s3_error(self.s3.delete(self.bucket), 409, "BucketNotEmpty")

    def test_native_api(self):
        store = self.cluster
        key = self.bucket + "/a key"
        self.versioning()

        # Writes and reads name their version, and a read can choose one.
        one = self.expect(store.put(key, b"one"), 201).headers["larder-version"]
        two = self.put(key, b"second")
        self.assertEqual(store.request("GET", key, follow=False).headers["larder-version"], two)
        old = self.ok(store.request("GET", key, query="versionId=" + one))
        self.assertEqual((old.body, old.headers["larder-version"]), (b"one", one))

        # A delete adds a marker.
        deleted = self.expect(store.delete(key), 204).headers
        marker = deleted["larder-version"]
        self.assertEqual(deleted["larder-delete-marker"], "true")
        missing = self.expect(store.request("HEAD", key, query="versionId=" + marker), 404)
        self.assertEqual(missing.headers["larder-delete-marker"], "true")

        # The listing has all three, one on each page.
        listed, start = [], ""
        for _ in range(3):
            response = self.ok(store.request("GET", self.bucket, query="list&versions&limit=1" + start))
            page = json.loads(response.body)
            listed += [(entry["key"], entry["version"], entry["latest"], entry["marker"], entry["size"])
                       for entry in page["versions"]]
            start = "&start=" + page["next"]
        self.assertEqual(page["next"], "")
        self.assertEqual(listed, [(quote(key), marker, True, True, 0), (quote(key), two, False, False, 6),
                                  (quote(key), one, False, False, 3)])

        # An old version can be copied, and a version or a marker can be deleted.
        copy = self.expect(store.request("PUT", key, query="from=%s&versionId=%s" % (quote(key), one)), 201)
        self.assertEqual(store.get(key).body, b"one")
        for status in (204, 404):
            self.expect(store.request("DELETE", key, query="versionId=" + copy.headers["larder-version"]),
                        status)
        self.expect(store.request("DELETE", key, query="versionId=" + marker), 204)

        # Other requests refuse a version ID.
        for method, query in (("PUT", ""), ("UNLINK", ""), ("DELETE", "unlink&"), ("GET", "record&")):
            body = b"v" if method == "PUT" else None
            self.expect(store.request(method, key, body, query=query + "versionId=" + one), 400)

        # /admin/stored is the route by which shards reach each other's keys. It must not be a way around the
        # rules for versions.
        version_key = "/admin/s3/h%s\x01%016xv" % (key, 2 ** 64 - 1 - int(one[:-1]))
        self.expect(store.request("DELETE", "/admin/stored" + version_key), 400)
        self.assertEqual(store.get(key).body, b"second")


class SeveralMasters(VersionTest):
    def test_shards(self):
        store = self.new_store(Shards, **with_endpoint(volumes=1))
        store.join([])
        self.use_new_bucket(store.master)
        model = self.change_at_random(2)
        store.join([])
        self.assert_matches_model(model)

        # The oldest version of each key can be copied, whichever shard has it.
        for name, versions in model.items():
            for version, body in [entry for entry in versions if entry[1]][-1:]:
                source = "%s/%s?versionId=%s" % (self.bucket, quote(name), version)
                copy = self.ok(self.s3.put(self.bucket + "/copy", b"", x_amz_copy_source=source))
                self.assertEqual(copy.headers["x-amz-copy-source-version-id"], version)
                self.assert_object(self.bucket + "/copy", body, {"x-amz-version-id": copy.headers["x-amz-version-id"]})
        self.empty_while_listing()

    @unittest.skipUnless(have_etcd(), "needs etcd 3.4 or later")
    def test_a_follower(self):
        store = self.new_store(Groups, masters=2, etcds=1, volumes=1, subvolumes=1)
        # A second shard of two masters joins. The client uses the one that is not its leader.
        follower = next(master for master in store.join_group() if not store.report(master)["writes"])
        follower.stop()
        follower.argv += ["--s3", str(free_port())]
        follower.start()
        wait_for("the follower serves", lambda: endpoint_of(follower).put("/ready").status == 200)
        self.use_new_bucket(follower)
        self.versioning()
        version = self.put(self.bucket + "/k", b"v")
        deleted = self.expect(self.s3.delete(self.bucket + "/k"), 204).headers
        self.assertEqual(deleted["x-amz-delete-marker"], "true")
        self.assertEqual(list(self.pages(9)), [
            ([("k", deleted["x-amz-version-id"], True, True), ("k", version, False, False)], [])])
