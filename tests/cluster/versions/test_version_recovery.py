"""Rebuild, verify and restore keep versions, delete markers, tags, locks and bucket settings.

Each test records what a client sees, loses an index, and compares the view after the recovery. `larder
rebuild` recreates the index from the files. `larder restore` loads a backup, which self.repair() then brings
up to date with `larder verify --repair`. lose_index() kills a master and deletes its index. A shard is a
master that owns a share of the keys.
"""
import base64
import collections
import glob
import hashlib
import os
import random
from urllib.parse import unquote
from xml.etree import ElementTree

import harness
from s3 import S3Test, texts, with_endpoint
from shards import ShardsTest
from timing import racing
from tool_cases import BackupTest

# The index keeps an older version under its key, \x01 and hexadecimal digits. The second name thus sorts
# among the versions of the first. The last name is as long as S3 allows.
NAMES = ["a", "a\x01fffffe", "a/b", "b", "c", "d", "n" * 1024]
UNTIL = "2099-01-01T00:00:00Z"
EMPTY_MD5 = "1B2M2Y8AsgTpgAmY7PhCfg=="  # The Content-MD5 of an empty body.
FORMAT_OFFSET = 11  # A backup begins with a magic string of 8 bytes, and a big-endian format number of 4.
FORMAT_WITH_VERSIONS = 2  # This format shows that the index has the mark that keeps older masters out.

Row = collections.namedtuple("Row", "path version kind is_latest etag")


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
        """Returns the versions and the delete markers in the order of the listing."""
        page = self.read_back(bucket, versions="", encoding_type="url")
        rows = []
        for entry in ElementTree.fromstring(page.body):
            kind = entry.tag.rpartition("}")[2]
            if kind in ("Version", "DeleteMarker"):
                path = bucket + "/" + unquote(entry.findtext("{*}Key"))
                rows.append(Row(path, entry.findtext("{*}VersionId"), kind, entry.findtext("{*}IsLatest"),
                                entry.findtext("{*}ETag")))
        return rows

    def read_version(self, row):
        response = self.read_back(row.path, versionId=row.version)
        tagging = self.read_back(row.path, tagging="", versionId=row.version)
        return {"body": response.body,
                "tags": texts(tagging, "TagSet/Tag/Value"),
                "lock": {name: value for name, value in response.headers.items() if "lock" in name}}

    def client_view(self):
        """Returns all that a client can find out about the versions in the store."""
        view = []
        for name in texts(self.read_back("/"), "Buckets/Bucket/Name"):
            bucket = "/" + name
            versioning_setting = self.read_back(bucket, versioning="").body
            view.append(versioning_setting)

            for row in self.versions(bucket):
                view.append(row)
                if row.kind == "Version":
                    view.append(self.read_version(row))

            current_keys = texts(self.read_back(bucket, encoding_type="url"), "Contents/Key")
            view.append(current_keys)
        return view

    def change_randomly(self, rng, steps):
        """Of the steps, 40% write, 15% delete a key, 10% switch versioning, 20% delete a version, and the
        others tag a version."""
        for _ in range(steps):
            action = rng.random()
            path = self.bucket + "/" + rng.choice(NAMES)
            if action < 0.4:
                self.write(path, rng.randbytes(rng.choice([0, 5, 50])), {"x-amz-tagging": "t=first"})
            elif action < 0.55:
                self.expect(self.s3.delete(path), 204)
            elif action < 0.65:
                self.set_versioning(rng.choice(["Enabled", "Enabled", "Suspended"]))
            elif rows := self.versions(self.bucket):
                row = rng.choice(rows)
                if action < 0.85:
                    self.expect(self.s3.delete(row.path, versionId=row.version), 204)
                elif row.kind == "Version":
                    self.set_tag(row.path, rng.randrange(1000), versionId=row.version)

    def begin_history(self, store, *, seed):
        """Writes objects from before versioning, and then a random history. Returns the random generator."""
        rng = random.Random(harness.seed(seed))
        for name in NAMES[1:]:
            self.write(self.bucket + "/" + name, b"before versioning")
        self.expect(store.request("UNLINK", self.bucket + "/d"), 204)
        self.set_versioning("Enabled")
        self.change_randomly(rng, steps=50)
        return rng

    def rebuild(self, store):
        return store.run_larder("rebuild", "--db", store.path("index"), "--replicas", "2",
                                "--subvolumes", "2", "--volumes", ",".join(store.names()))


class OneIndexTest(VersionsTest):
    def write_two_versions_in_a_lock_bucket(self):
        """Returns the IDs of two versions of /locked/k. The first has a retention in its own file, and the
        second has no lock yet."""
        self.ok(self.s3.put("/locked", fields={"x-amz-bucket-object-lock-enabled": "true"}))
        retained = self.write("/locked/k", b"", {
            "x-amz-object-lock-mode": "COMPLIANCE", "x-amz-object-lock-retain-until-date": UNTIL,
            "Content-MD5": EMPTY_MD5})
        unlocked = self.write("/locked/k", b"held")
        return retained, unlocked

    def put_legal_hold(self, version):
        self.put_document("/locked/k", "<LegalHold><Status>ON</Status></LegalHold>", legal_hold="",
                          versionId=version)

    def check_recovered(self, store, expected, locked_versions):
        for version in locked_versions:  # This comes first, while the index has no metadata.
            self.patiently(lambda version=version: self.s3.delete("/locked/k", versionId=version), 403)
        self.assertEqual(self.client_view(), expected)
        # `larder verify --deep` finds nothing, and changes nothing that a client sees.
        self.assertTrue(self.verify(store)["ok"])
        self.assertEqual(self.client_view(), expected)

    def delete_many_versions(self, versions):
        objects = "".join(f"<Object><Key>many</Key><VersionId>{version}</VersionId></Object>"
                          for version in versions)
        response = self.ok(self.s3.post("/locked", f"<Delete>{objects}</Delete>".encode(), delete=""))
        self.assertCountEqual(texts(response, "Deleted/VersionId"), versions)

    def test_a_rebuild_recovers_what_clients_saw(self):
        store = self.start_s3_store(volumes=3, replicas=2)
        rng = self.begin_history(store, seed=1)
        retained, held = self.write_two_versions_in_a_lock_bucket()
        self.put_legal_hold(held)
        _oldest, *newer = [self.write("/locked/many", b"%d" % number) for number in range(12)]

        # A volume misses the last changes. It returns only after the master is gone, so it still has the
        # files of the deleted versions.
        store.volumes[0].stop()
        self.change_randomly(rng, steps=40)
        self.delete_many_versions(newer[::-1])
        expected = self.client_view()
        self.lose_index(store)
        store.volumes[0].start()

        self.rebuild(store)
        store.start_master()

        self.check_recovered(store, expected, locked_versions=[retained, held])

    def test_a_restore_and_a_repair_recover_the_changes_since_the_backup(self):
        store = self.start_s3_store(volumes=3, replicas=2)
        rng = self.begin_history(store, seed=2)
        retained, held = self.write_two_versions_in_a_lock_bucket()
        backup, _ = self.backup(store)
        self.put_legal_hold(held)
        self.change_randomly(rng, steps=30)

        # A volume misses the last changes. It returns only after the master is gone, so it still has the
        # files of the deleted versions.
        store.volumes[0].stop()
        self.change_randomly(rng, steps=20)
        expected = self.client_view()
        self.lose_index(store)
        store.volumes[0].start()

        self.start_restored(store, backup)
        self.repair(store)

        self.check_recovered(store, expected, locked_versions=[retained, held])

    def test_commands_understand_versions(self):
        store = self.start_s3_store(volumes=2)
        path = self.bucket + "/k"
        self.write(path, b"null")
        backup, _ = self.backup(store)
        self.set_versioning("Enabled")
        old = self.write(path, b"older")
        self.expect(self.s3.delete(path), 204)
        current = self.write(path, b"current")
        expected = self.client_view()

        # `ls` lists the key only once.
        self.assertEqual(store.run_larder("ls").stdout.split(), [path])

        def file_of(version):
            return glob.glob(f"{store.volumes[0].dir}/sv*/*/*/*.{version}")[0]

        # `verify` names missing files with their versions, and repairs them.
        os.remove(file_of(current))
        os.remove(file_of(old))
        report = store.run_larder("verify", "--deep", "--json", "--settle", "1ms", exit_status=1).json()
        self.assertEqual({(found["key"], found["version"], found["problem"]) for found in report["findings"]},
                         {(path, current, "missing"), (path, old, "missing")})
        self.repair(store, "--deep", "--settle", "1ms")
        self.assertTrue(self.verify(store)["ok"])
        self.assertTrue(os.path.exists(file_of(current)))
        self.assertTrue(os.path.exists(file_of(old)))

        # After a rebalance, nothing is left to move.
        third_volume = store.new_volume()
        store.run_larder("add-volume", third_volume.address)
        store.run_larder("rebalance")
        self.assertEqual(store.run_larder("rebalance", "--dry-run").stdout, "")
        records = self.records(store)

        # A rebuild counts each kind of record, and gives the same index.
        self.lose_index(store)
        summary = self.rebuild(store).stdout
        for row in "live keys +1 ", "noncurrent +2 ", "delete markers +1 ", "internal keys +2 ":
            self.assertRegex(summary, row)
        store.start_master()
        self.assertEqual(self.backup_format(store), FORMAT_WITH_VERSIONS)
        self.assertEqual(self.records(store), records)
        self.assertEqual(self.client_view(), expected)

        # So does the restore of a backup from before versioning.
        self.lose_index(store)
        self.start_restored(store, backup)
        self.repair(store)
        self.assertEqual(self.records(store), records)
        self.assertEqual(self.client_view(), expected)
        self.assertEqual(self.backup_format(store), FORMAT_WITH_VERSIONS)

    def backup_format(self, store):
        """Takes a backup, and returns the number of its format."""
        path, _ = self.backup(store, "marked")
        number = self.read(path)[FORMAT_OFFSET]
        os.remove(path)
        return number


class ShardTest(VersionsTest, ShardsTest):
    def test_one_shard_is_rebuilt_and_restored(self):
        store = self.new_store(**with_endpoint(volumes=1))
        second = store.join(options=[])
        self.use_new_bucket(store.master)
        db = second.option("--db")
        rng = self.begin_history(store, seed=3)
        backup, _ = self.backup(store)
        self.change_randomly(rng, steps=30)
        expected = self.client_view()

        # The second shard's index is rebuilt.
        store.lose_index(second)
        store.run_larder("rebuild", "--db", db, "--join", store.master.url)
        second.start()
        store.wait_settled()
        self.assertEqual(self.client_view(), expected)

        # It is then restored from the older backup.
        store.lose_index(second)
        store.run_larder("restore", backup, "--db", db, "--shard", "2")
        with racing():  # The status stays partial until the index is repaired.
            second.start()
        self.repair(store)
        store.wait_settled()
        self.assertEqual(self.client_view(), expected)
        store.run_larder("verify", "--settle", "1ms")
