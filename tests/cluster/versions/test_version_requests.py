"""Requests for versions: listings against a model, the native API, and other shards and masters."""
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


class VersionTest(S3Test, ShardsTest):
    def versioning(self, status="Enabled"):
        body = "<VersioningConfiguration><Status>%s</Status></VersioningConfiguration>" % status
        # A master that has just started refuses this until it knows the releases of the other servers.
        self.patiently(lambda: self.s3.put(self.bucket, body.encode(), versioning=""), 200)

    def put(self, key, body):
        return self.ok(self.s3.put(key, body)).headers.get("x-amz-version-id", "null")

    def pages(self, size, **query):
        """Yields the versions of each page as (name, ID, is a marker, is the latest), and its folders."""
        query.update({"max-keys": size, "encoding-type": "url", "versions": ""})
        while True:
            page = self.ok(self.s3.get(self.bucket, **query))
            rows = [(unquote(e.findtext("{*}Key")), e.findtext("{*}VersionId"), e.tag.endswith("Marker"),
                     e.findtext("{*}IsLatest") == "true")
                    for e in ElementTree.fromstring(page.body) if e.find("{*}Key") is not None]
            folders = [unquote(name) for name in texts(page, "CommonPrefixes/Prefix")]
            self.assertLessEqual(len(rows) + len(folders), size)
            yield rows, folders
            if text(page, "IsTruncated") == "false":
                return
            query["key-marker"] = unquote(text(page, "NextKeyMarker"))
            query["version-id-marker"] = text(page, "NextVersionIdMarker") or ""

    def change_at_random(self, seed):
        """Returns each name's versions, newest first, as (ID, body). A marker's body is None."""
        rng, model = random.Random(seed), {name: [] for name in NAMES}
        for status in (None, "Enabled", "Suspended", "Enabled"):
            if status:
                self.versioning(status)
            for n in range(30 if status else 6):
                name, dice = rng.choice(NAMES), rng.random() if status else 0
                key, versions = self.bucket + "/" + name, model[name]
                if dice > 0.85 and versions:
                    version, _ = versions.pop(rng.randrange(len(versions)))
                    self.expect(self.s3.delete(key, versionId=version), 204)
                    continue
                if dice > 0.6:
                    new = self.expect(self.s3.delete(key), 204).headers["x-amz-version-id"], None
                else:
                    new = self.put(key, b"%d" % n), b"%d" % n
                model[name] = [new, *(old for old in versions if old[0] != new[0])]
        return model

    def check(self, model):
        rows = [(name, version, body is None, i == 0) for name in sorted(model, key=lambda n: n + "\x01g")
                for i, (version, body) in enumerate(model[name])]
        for prefix, delimiter in (("", ""), ("", "/"), ("a", "/"), ("a/", "/"), ("a\x01", ""), ("", "b")):
            inside = [row for row in rows if row[0].startswith(prefix)]
            cuts = [row[0].find(delimiter, len(prefix)) + 1 if delimiter else 0 for row in inside]
            for size in (1, 3, 1000):
                pages = list(self.pages(size, prefix=prefix, delimiter=delimiter))
                listed = [row for page, _ in pages for row in page]
                # The order of keys that continue another key with \x01 is not specified.
                self.assertEqual(sorted(listed, key=lambda row: row[0] + "\x01g"),
                                 [row for row, cut in zip(inside, cuts) if not cut])
                plain = [row[0] for row in listed if "\x01" not in row[0]]
                self.assertEqual(plain, sorted(plain))
                self.assertEqual([name for _, folders in pages for name in folders],
                                 sorted({row[0][:cut] for row, cut in zip(inside, cuts) if cut}))
        current = texts(self.ok(self.s3.get(self.bucket, **{"encoding-type": "url"})), "Contents/Key")
        self.assertEqual([unquote(name) for name in current],
                         sorted(name for name, versions in model.items() if versions and versions[0][1]))
        for name, versions in model.items():
            for i, (version, body) in enumerate(versions):
                for query in [{"versionId": version}] + [{}] * (i == 0):
                    response = self.s3.get(self.bucket + "/" + name, **query)
                    self.expect(response, 200 if body else 405 if query else 404)
                    self.assertEqual(response.headers["x-amz-version-id"], version)
                    self.assertEqual(body and response.body, body)

    def empty_while_listing(self):
        """Deletes each page with DeleteObjects before it asks for the next."""
        for rows, _ in self.pages(7):
            self.refused(self.s3.delete(self.bucket), 409, "BucketNotEmpty")
            plain = [row for row in rows if "\x01" not in row[0]]  # XML cannot hold that character.
            for name, version, _, _ in set(rows) - set(plain):
                self.expect(self.s3.delete(self.bucket + "/" + name, versionId=version), 204)
            objects = "".join("<Object><Key>%s</Key><VersionId>%s</VersionId></Object>" % row[:2]
                              for row in plain)
            response = self.ok(self.s3.post(self.bucket, ("<Delete>%s</Delete>" % objects).encode(),
                                            delete=""))
            self.assertCountEqual(texts(response, "Deleted/VersionId"), [row[1] for row in plain])
            self.assertCountEqual(texts(response, "Deleted/DeleteMarkerVersionId"),
                                  [row[1] for row in plain if row[2]])
        self.expect(self.s3.delete(self.bucket), 204)


class OneMaster(VersionTest):
    SHARED = True

    def test_random_histories(self):
        self.check(self.change_at_random(1))
        self.empty_while_listing()

    def test_invalid_requests(self):
        self.versioning()
        version = self.put(self.bucket + "/k", b"v")
        for markers in ({"version-id-marker": version}, {"key-marker": "k", "version-id-marker": "x"}):
            self.refused(self.s3.get(self.bucket, versions="", **markers), 400, "InvalidArgument")
        self.refused(self.s3.put(self.bucket + "/k", b"w", versionId=version), 400, "InvalidArgument")
        self.assertEqual(list(self.pages(0)), [([], [])])

    def test_a_bucket_with_only_history_exists(self):
        self.versioning()
        self.expect(self.s3.delete(self.bucket + "/k"), 204)
        self.ok(self.cluster.request("DELETE", "/admin/stored/admin/s3/b" + self.bucket))
        self.ok(self.s3.head(self.bucket))
        self.refused(self.s3.delete(self.bucket), 409, "BucketNotEmpty")

    def test_native_api(self):
        c, key = self.cluster, self.bucket + "/a key"
        self.versioning()
        one = self.expect(c.put(key, b"one"), 201).headers["larder-version"]
        two = self.put(key, b"second")
        self.assertEqual(c.request("GET", key, follow=False).headers["larder-version"], two)
        old = self.ok(c.request("GET", key, query="versionId=" + one))
        self.assertEqual((old.body, old.headers["larder-version"]), (b"one", one))
        deleted = self.expect(c.delete(key), 204).headers
        marker = deleted["larder-version"]
        self.assertEqual(deleted["larder-delete-marker"], "true")
        missing = self.expect(c.request("HEAD", key, query="versionId=" + marker), 404)
        self.assertEqual(missing.headers["larder-delete-marker"], "true")

        listed, start = [], ""
        for _ in range(3):
            page = json.loads(self.ok(c.request("GET", self.bucket,
                                                query="list&versions&limit=1" + start)).body)
            listed += [(e["key"], e["version"], e["latest"], e["marker"], e["size"])
                       for e in page["versions"]]
            start = "&start=" + page["next"]
        self.assertEqual(page["next"], "")
        self.assertEqual(listed, [(quote(key), marker, True, True, 0), (quote(key), two, False, False, 6),
                                  (quote(key), one, False, False, 3)])

        copy = self.expect(c.request("PUT", key, query="from=%s&versionId=%s" % (quote(key), one)), 201)
        self.assertEqual(c.get(key).body, b"one")
        for status in (204, 404):
            self.expect(c.request("DELETE", key, query="versionId=" + copy.headers["larder-version"]), status)
        self.expect(c.request("DELETE", key, query="versionId=" + marker), 204)
        for method, query in (("PUT", ""), ("UNLINK", ""), ("DELETE", "unlink&"), ("GET", "record&")):
            body = b"v" if method == "PUT" else None
            self.expect(c.request(method, key, body, query=query + "versionId=" + one), 400)
        # The route for other shards must not be a way around the rules for versions.
        version_key = "/admin/s3/h%s\x01%016xv" % (key, 2 ** 64 - 1 - int(one[:-1]))
        self.expect(c.request("DELETE", "/admin/stored" + version_key), 400)
        self.assertEqual(c.get(key).body, b"second")


class SeveralMasters(VersionTest):
    def test_shards(self):
        store = self.new_store(Shards, **with_endpoint(volumes=1))
        store.join([])
        self.enter(store.master)
        model = self.change_at_random(2)
        store.join([])
        self.check(model)
        for name, versions in model.items():
            for version, body in [entry for entry in versions if entry[1]][-1:]:
                source = "%s/%s?versionId=%s" % (self.bucket, quote(name), version)
                copy = self.ok(self.s3.put(self.bucket + "/copy", b"", x_amz_copy_source=source))
                self.assertEqual(copy.headers["x-amz-copy-source-version-id"], version)
                self.has(self.bucket + "/copy", body, {"x-amz-version-id": copy.headers["x-amz-version-id"]})
        self.empty_while_listing()

    @unittest.skipUnless(have_etcd(), "needs etcd 3.4 or later")
    def test_a_follower(self):
        store = self.new_store(Groups, masters=2, etcds=1, volumes=1, subvolumes=1)
        follower = next(m for m in store.join_group() if not store.report(m)["writes"])
        follower.stop()
        follower.argv += ["--s3", str(free_port())]
        follower.start()
        wait_for("it serves", lambda: endpoint_of(follower).put("/ready").status == 200)
        self.enter(follower)
        self.versioning()
        version = self.put(self.bucket + "/k", b"v")
        deleted = self.expect(self.s3.delete(self.bucket + "/k"), 204).headers
        self.assertEqual(deleted["x-amz-delete-marker"], "true")
        self.assertEqual(list(self.pages(9)), [
            ([("k", deleted["x-amz-version-id"], True, True), ("k", version, False, False)], [])])
