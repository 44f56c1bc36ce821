"""Rebuild, verify and restore keep versions, delete markers, tags, locks and bucket settings."""
import base64
import glob
import hashlib
import json
import os
import random
from urllib.parse import unquote
from xml.etree import ElementTree

import harness
from s3 import S3Test, texts, with_endpoint
from shards import ShardsTest
from timing import racing
from tool_cases import BackupTest

# The second name sorts among the version keys of the first, and the last is as long as S3 allows.
NAMES = ["a", "a\x01fffffe", "a/b", "b", "c", "d", "n" * 1024]
UNTIL = "2099-01-01T00:00:00Z"


class VersionsTest(S3Test, BackupTest):
    def put_document(self, path, document, **query):
        body = document.encode()
        digest = base64.b64encode(hashlib.md5(body).digest()).decode()
        return self.ok(self.s3.put(path, body, {"Content-MD5": digest}, **query))

    def set_versioning(self, status):
        self.put_document(self.bucket, f"<VersioningConfiguration><Status>{status}</Status>"
                                  "</VersioningConfiguration>", versioning="")

    def set_tag(self, path, value, **query):
        self.put_document(path, f"<Tagging><TagSet><Tag><Key>t</Key><Value>{value}</Value></Tag>"
                                "</TagSet></Tagging>", tagging="", **query)

    def write(self, path, body, fields=None):
        return self.ok(self.s3.put(path, body, fields)).headers.get("x-amz-version-id")

    def read_back(self, path, **query):
        """A master that has just started refuses requests until it has reached the volumes and shards."""
        return self.patiently(lambda: self.s3.get(path, **query), 200)

    def versions(self, bucket):
        """Returns (path, version ID, kind, whether it is the latest, ETag) in the order of the listing."""
        page = self.read_back(bucket, versions="", encoding_type="url")
        rows = []
        for entry in ElementTree.fromstring(page.body):
            kind = entry.tag.rpartition("}")[2]
            if kind in ("Version", "DeleteMarker"):
                path = bucket + "/" + unquote(entry.findtext("{*}Key"))
                rows.append((path, entry.findtext("{*}VersionId"),
                             kind, entry.findtext("{*}IsLatest"), entry.findtext("{*}ETag")))
        return rows

    def state(self):
        """Returns all that a client can find out about the versions in the store."""
        found = []
        for bucket in ("/" + name for name in texts(self.read_back("/"), "Buckets/Bucket/Name")):
            found.append(self.read_back(bucket, versioning="").body)
            for row in self.versions(bucket):
                found.append(row)
                if row[2] == "Version":
                    answer = self.read_back(row[0], versionId=row[1])
                    tags = self.read_back(row[0], tagging="", versionId=row[1])
                    found.append((answer.body, texts(tags, "TagSet/Tag/Value"),
                                  {name: value for name, value in answer.headers.items() if "lock" in name}))
            found.append(texts(self.read_back(bucket, encoding_type="url"), "Contents/Key"))
        return found

    def change_randomly(self, rng, steps):
        for _ in range(steps):
            action, path = rng.random(), self.bucket + "/" + rng.choice(NAMES)
            if action < 0.4:
                self.write(path, rng.randbytes(rng.choice([0, 5, 50])), {"x-amz-tagging": "t=first"})
            elif action < 0.55:
                self.expect(self.s3.delete(path), 204)
            elif action < 0.65:
                self.set_versioning(rng.choice(["Enabled", "Enabled", "Suspended"]))
            elif rows := self.versions(self.bucket):
                path, version, kind, *_ = rng.choice(rows)
                if action < 0.85:
                    self.expect(self.s3.delete(path, versionId=version), 204)
                elif kind == "Version":
                    self.set_tag(path, rng.randrange(1000), versionId=version)

    def begin_history(self, c, seed):
        """Writes objects from before versioning, and then a random history."""
        rng = random.Random(harness.seed(seed))
        for name in NAMES[1:]:
            self.write(self.bucket + "/" + name, b"before versioning")
        self.expect(c.request("UNLINK", self.bucket + "/" + NAMES[-2]), 204)
        self.set_versioning("Enabled")
        self.change_randomly(rng, 50)
        return rng

    def while_a_volume_is_down(self, c, change):
        """Leaves the master stopped, so that the volume still has the files of deleted versions."""
        c.volumes[0].stop()
        change()
        expected = self.state()
        self.lose_index(c)
        c.volumes[0].start()
        return expected

    def rebuild(self, c):
        return self.run_tool(c, 0, "rebuild", "--db", c.path("index"), "--replicas", "2", "--subvolumes", "2",
                             "--volumes", ",".join(c.names())).stdout.decode()


class OneIndexTest(VersionsTest):
    def lock_versions(self):
        """Returns the path and ID of a version whose retention is in its own file."""
        self.ok(self.s3.put("/locked", None, {"x-amz-bucket-object-lock-enabled": "true"}))
        version = self.write("/locked/k", b"", {
            "x-amz-object-lock-mode": "COMPLIANCE", "x-amz-object-lock-retain-until-date": UNTIL,
            "Content-MD5": "1B2M2Y8AsgTpgAmY7PhCfg=="})
        self.on_hold = self.write("/locked/k", b"held")
        return version

    def hold(self):
        self.put_document("/locked/k", "<LegalHold><Status>ON</Status></LegalHold>", legal_hold="",
                          versionId=self.on_hold)

    def check(self, c, expected, retained):
        for version in retained, self.on_hold:  # This comes first, while the index has no metadata.
            self.patiently(lambda version=version: self.s3.delete("/locked/k", versionId=version), 403)
        self.assertEqual(self.state(), expected)
        self.assertTrue(self.verify(c)["ok"])
        self.assertEqual(self.state(), expected)

    def delete_many_versions(self, versions):
        objects = "".join(f"<Object><Key>many</Key><VersionId>{v}</VersionId></Object>" for v in versions)
        response = self.ok(self.s3.post("/locked", f"<Delete>{objects}</Delete>".encode(), delete=""))
        self.assertCountEqual(texts(response, "Deleted/VersionId"), versions)

    def test_rebuild(self):
        c = self.store(volumes=3, replicas=2)
        rng, retained = self.begin_history(c, 1), self.lock_versions()
        self.hold()

        def change():
            self.change_randomly(rng, 40)
            self.delete_many_versions(many[:0:-1])
        many = [self.write("/locked/many", b"%d" % n) for n in range(12)]
        expected = self.while_a_volume_is_down(c, change)
        self.rebuild(c)
        c.start_master()
        self.check(c, expected, retained)

    def test_restore(self):
        c = self.store(volumes=3, replicas=2)
        rng, retained = self.begin_history(c, 2), self.lock_versions()
        path, _ = self.backup(c)
        self.hold()
        self.change_randomly(rng, 30)
        expected = self.while_a_volume_is_down(c, lambda: self.change_randomly(rng, 20))
        self.start_restored(c, path)
        self.repair(c)
        self.check(c, expected, retained)

    def test_commands_understand_versions(self):
        c = self.store(volumes=2)
        path = self.bucket + "/k"
        self.write(path, b"null")
        backup, _ = self.backup(c)
        self.set_versioning("Enabled")
        old = self.write(path, b"older")
        self.expect(self.s3.delete(path), 204)
        current = self.write(path, b"current")
        expected = self.state()
        self.assertEqual(self.run_tool(c, 0, "ls").stdout.decode().split(), [path])

        def file_of(version):
            return glob.glob(f"{c.volumes[0].dir}/sv*/*/*/*.{version}")[0]

        os.remove(file_of(current))
        os.remove(file_of(old))
        report = json.loads(self.run_tool(c, 1, "verify", "--deep", "--json", "--settle", "1ms").stdout)
        self.assertEqual({(found["key"], found["version"], found["problem"]) for found in report["findings"]},
                         {(path, current, "missing"), (path, old, "missing")})
        self.repair(c, "--deep", "--settle", "1ms")
        self.assertTrue(self.verify(c)["ok"] and file_of(current) and file_of(old))

        self.run_tool(c, 0, "add-volume", c.new_volume().address)
        self.run_tool(c, 0, "rebalance")
        self.assertEqual(self.run_tool(c, 0, "rebalance", "--dry-run").stdout, b"")
        records = self.records(c)

        self.lose_index(c)
        summary = self.rebuild(c)
        for row in "live keys +1 ", "noncurrent +2 ", "delete markers +1 ", "internal keys +2 ":
            self.assertRegex(summary, row)
        c.start_master()
        self.assertEqual(self.backup_format(c), 2)
        self.assertEqual((self.records(c), self.state()), (records, expected))

        self.lose_index(c)
        self.start_restored(c, backup)
        self.repair(c)
        self.assertEqual((self.records(c), self.state()), (records, expected))
        self.assertEqual(self.backup_format(c), 2)

    def backup_format(self, c):
        """Format 2 shows that the index has the mark that keeps older masters out."""
        path, _ = self.backup(c, "marked")
        number = self.read(path)[11]
        os.remove(path)
        return number


class ShardTest(VersionsTest, ShardsTest):
    def test_one_shard_is_rebuilt_and_restored(self):
        store = self.new_store(**with_endpoint(volumes=1))
        second = store.join([])
        self.enter(store.master)
        db = second.argv[second.argv.index("--db") + 1]
        rng = self.begin_history(store, 3)
        backup, _ = self.backup(store)
        self.change_randomly(rng, 30)
        expected = self.state()

        store.lose_index(second)
        self.run_tool(store, 0, "rebuild", "--db", db, "--join", store.master.url)
        second.start()
        store.wait_settled()
        self.assertEqual(self.state(), expected)

        store.lose_index(second)
        self.run_tool(store, 0, "restore", backup, "--db", db, "--shard", "2")
        with racing():  # The status stays partial until the index is repaired.
            second.start()
        self.repair(store)
        store.wait_settled()
        self.assertEqual(self.state(), expected)
        self.run_tool(store, 0, "verify", "--settle", "1ms")
