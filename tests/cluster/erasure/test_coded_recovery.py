"""Tests that a rebuild, or a backup from before the conversion, recovers every mixture of forms.

A form of an object is its replicas, or its fragments of one erasure code, which is 2+1 at first. A fragment
is sealed once an extended attribute has the manifest, which lists the MD5s of the object and its fragments.

write() stores an object as replicas, encode() converts it to fragments, and write_coded() does both. They
return copies of the files for put_back(). is_intact() asserts that every object in `self.values` can be read.
recover() discards the index. In the class Restore, it then restores the backup from earlier_index(). In the
other classes, there is no backup, and recover() rebuilds the index from the disks.
"""
import os
import urllib.parse

from coded_recovery import CODED, REPLICAS, SIZE, Recovery, put_back, remove, save
from coding import PAUSED, content, files_of, labels_of, labels_on_disks, wait_labels
from corruption import remove_attributes
from locks import LATE, MODE, UNTIL
from rebuilds import tagging
from shards import ShardsTest
from waiting import wait_for


class Rebuild(Recovery):
    def test_each_object_recovers_the_right_form_from_a_mixture_of_files(self):
        """All cases share one store, so that the same recovery must tell them apart."""
        store = self.start_store(volumes=4, subvolumes=2)

        # These objects are only converted. Their keys need each way of naming a file: "???" has a "/" in
        # base64, and a long key does not fit in one file name.
        undisturbed = ["/plain", "/???", "/" + "x" * 186, "/" + "x" * 373, "/" + "long" * 200]

        # Each of these keys is named after what happens to it, and has the files that it must end up with.
        expected_files = {
            "/both???": CODED,
            "/unsealed": REPLICAS,
            "/half-sealed": REPLICAS,
            "/bare": CODED,
            "/one-lost": CODED,
            "/truncated": CODED,
            "/two-codes": labels_of("3+1"),
            "/overwritten": labels_of("3+1"),
            "/reused": REPLICAS,
        }
        keys = [*undisturbed, *expected_files, "/unlinked", "/deleted"]

        # The test keeps a copy of each object's replicas and of its 2+1 fragments.
        replicas = {}
        for key in keys:
            replicas[key] = self.write(key)
        backup = self.earlier_index()
        self.encode(*keys)
        fragments = {key: save(files_of(store, key)) for key in keys}

        # The code changes, and clients delete, overwrite and unlink some objects.
        self.switch("3+1")  # The master restarts with this code.
        self.encode("/two-codes")
        self.delete_and_wait("/deleted")
        self.delete_and_wait("/reused")
        self.write("/reused", seed="again")
        self.write("/overwritten", seed="again")
        self.encode("/overwritten")
        self.expect(store.request("UNLINK", "/unlinked"), 204)
        del self.values["/unlinked"]
        store.settle()
        records_before = self.records(store)
        store.master.stop()

        # Two conversions seem to have been interrupted: one before its first seal, and one after it.
        for key in "/unsealed", "/half-sealed":
            remove(files_of(store, key))
            put_back(replicas[key])
            put_back(fragments[key], sealed=False)
        put_back(fragments["/half-sealed"][:1])

        # Some files of an object's earlier form return.
        put_back(replicas["/both???"][:1])
        put_back(fragments["/two-codes"][:2])

        # Files of objects that were replaced or deleted return.
        put_back(fragments["/overwritten"])
        put_back(replicas["/overwritten"])
        put_back(fragments["/reused"][:1])
        put_back(fragments["/deleted"], sealed=False)

        # Some fragments lose their attributes, vanish or are truncated.
        for file in files_of(store, "/bare")[:2]:
            remove_attributes(file.path)
        remove(files_of(store, "/one-lost")[:1])
        os.truncate(files_of(store, "/truncated")[1].path, 100)

        report = self.recover(backup)

        # Recovery chooses one form for each object.
        self.assertRegex(report, "no manifest +2 ")  # These are the two fragments of /bare.
        for key in undisturbed:
            wait_labels(store, key, CODED)
        for key, labels in expected_files.items():
            wait_labels(store, key, labels)

        # The records of the undisturbed objects and of the unlinked object are as before.
        records_after = self.records(store)
        for key in [*undisturbed, "/unlinked"]:
            quoted_key = urllib.parse.quote(key)
            self.assertEqual(records_after[quoted_key], records_before[quoted_key])
        self.is_intact()

        # The deleted key stays deleted.
        self.expect(store.get("/deleted"), 404)
        self.assertEqual(files_of(store, "/deleted"), [])

    def test_versions_keep_their_metadata_and_locks(self):
        store = self.start_store()
        headers = {MODE: "COMPLIANCE", UNTIL: LATE, "content-type": "text/odd", "x-amz-meta-a": "b"}

        def put_version(value):
            return self.ok(self.s3.put(self.object_key, value, headers)).headers["x-amz-version-id"]

        # Two versions are older than the backup. A delete marker and a third version are newer.
        version_ids = []
        version_ids.append(put_version(content(0, SIZE)))
        version_ids.append(put_version(content(1, SIZE + 1)))
        self.ok(self.s3.put(self.object_key, tagging("kept"), tagging=""))
        backup = self.earlier_index()
        self.expect(self.s3.delete(self.object_key), 204)
        version_ids.append(put_version(content(2, SIZE)))
        store.run_larder("rebalance")
        store.settle()

        # The three versions are converted, but the delete marker keeps its replicas.
        self.assertEqual(labels_on_disks(store, self.object_key), sorted(CODED * 3) + REPLICAS)

        def visible_state():
            """Returns the listing of the versions, and the body and the headers of each version."""
            state = {"listing": self.read_back(self.bucket, versions="").body}
            for version in version_ids:
                response = self.read_back(self.object_key, versionId=version)
                state[version, "body"] = response.body
                for name in [*headers, "etag", "last-modified", "content-length", "x-amz-tagging-count"]:
                    state[version, name] = response.headers.get(name)
            return state

        before = visible_state()

        self.recover(backup)

        self.assertEqual(visible_state(), before)
        for version in version_ids:
            self.assert_denied(self.s3.delete(self.object_key, versionId=version))
        self.is_intact()


class Restore(Rebuild):
    RESTORES = True


class Sharded(Recovery, ShardsTest):
    def test_one_shard_is_rebuilt_and_then_all_are_merged(self):
        store = self.new_store(shards=2, volumes=3, subvolumes=1, master_options=[
            "--erasure", "2+1", "--erasure-above", "64", "--grace", "0", *PAUSED])

        # recover() and is_intact() need these attributes, which start_store() would have set.
        self.cluster = store
        self.values = {}

        # Each shard gets one coded object.
        for shard in store.shards:
            key = store.key_of(shard)
            self.values[key] = content(key, SIZE)
            self.expect(store.at(shard, "PUT", key, self.values[key]), 201)

            def is_converted(shard=shard, key=key):
                store.at(shard, "REBALANCE", key)
                return labels_on_disks(store, key) == CODED
            wait_for("only fragments are left", is_converted, every=0.2)
        before = self.records(store)
        _, second = store.shards

        # The second shard rebuilds its own index.
        store.lose_index(second)
        store.run_larder("rebuild", "--db", second.option("--db"), "--join", store.url)
        second.start()
        store.settle()
        self.is_intact()

        # A rebuild of the whole store puts the records of both shards into one index.
        second.stop()
        self.recover(backup=None)
        self.assertEqual(self.records(store), before)
        self.is_intact()
