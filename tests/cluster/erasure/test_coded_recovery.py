"""A rebuild, or a backup from before the conversion, recovers every mixture of forms.

A form of an object is its replicas, or its fragments of one erasure code. A fragment is sealed once an
extended attribute has the manifest, which lists the MD5s of the object and of all its fragments.

write() stores an object as replicas, encode() converts it to fragments, and write_coded() does both. They
return the files, which put_back() can recreate, and is_intact() checks every object in `self.values`.
delete_and_wait() deletes a key, and waits until its record is gone. recover() discards the index. It then restores the
backup from earlier_index(), which exists only if RESTORES is true, and otherwise rebuilds the index from the
disks.
"""
import os
import urllib.parse

from coded_recovery import CODED, REPLICAS, SIZE, Recovery, put_back, remove, save
from coding import PAUSED, content, files_of, labels_of, labels_on_disks, wait_labels
from command_runner import FAILURE, run_command, run_larder
from corruption import remove_attributes
from harness import build_release, from_release
from healing import wait_state
from locks import LATE, MODE, UNTIL
from rebuilds import tagging
from shards import ShardsTest
from waiting import wait_for

EARLIER = "48906a19"  # a commit from before erasure coding


class Rebuild(Recovery):
    def test_mixtures_of_forms(self):
        store = self.start_store(volumes=4, subvolumes=2)

        # `names` need each way of naming a file. Each of the `cases` is named after what happens to it.
        names = ["/plain", "/???", "/" + "x" * 186, "/" + "x" * 373, "/" + "long" * 200]
        cases = ["/both???", "/unsealed", "/half-sealed", "/bare", "/one-lost", "/truncated", "/two-codes",
                 "/overwritten", "/reused", "/unlinked", "/deleted"]
        replicas = {key: self.write(key) for key in names + cases}
        backup = self.earlier_index()
        self.encode(*replicas)
        fragments = {key: save(files_of(store, key)) for key in cases}

        # The code changes, and clients delete, overwrite and unlink some objects.
        self.switch("3+1")
        self.encode("/two-codes")
        self.delete_and_wait("/deleted")
        self.delete_and_wait("/reused")
        self.write("/reused", "again")
        self.write("/overwritten", "again")
        self.encode("/overwritten")
        self.expect(store.request("UNLINK", "/unlinked"), 204)
        del self.values["/unlinked"]
        store.settle()
        before = self.records(store)
        store.master.stop()

        # Two conversions seem to have been interrupted before all their fragments had a manifest.
        for key in "/unsealed", "/half-sealed":
            put_back(replicas[key])
            remove(files_of(store, key)[:3])
            put_back(fragments[key], sealed=False)
        put_back(fragments["/half-sealed"][:1])

        # Files of earlier forms and of earlier objects return.
        put_back(replicas["/both???"][:1] + fragments["/two-codes"][:2])
        put_back(fragments["/overwritten"] + replicas["/overwritten"] + fragments["/reused"][:1])
        put_back(fragments["/deleted"], sealed=False)

        # Some fragments lose their attributes, vanish or are truncated.
        remove_attributes(*[file.path for file in files_of(store, "/bare")[:2]])
        remove(files_of(store, "/one-lost")[:1])
        os.truncate(files_of(store, "/truncated")[1].path, 100)

        # Recovery chooses one form for each object.
        self.assertRegex(self.recover(backup), "no manifest +2 ")
        forms = dict.fromkeys(["/unsealed", "/half-sealed", "/reused"], REPLICAS)
        forms |= dict.fromkeys(["/two-codes", "/overwritten"], labels_of("3+1"))
        for key in self.values:
            wait_labels(store, key, forms.get(key, CODED))

        # The records of the undisturbed objects are as before, and the deleted key stays deleted.
        after = self.records(store)
        for key in map(urllib.parse.quote, [*names, "/unlinked"]):
            self.assertEqual(after[key], before[key])
        self.is_intact()
        self.expect(store.get("/deleted"), 404)
        self.assertEqual(files_of(store, "/deleted"), [])

    def test_versions_keep_their_metadata_and_locks(self):
        store = self.start_store()
        headers = {MODE: "COMPLIANCE", UNTIL: LATE, "content-type": "text/odd", "x-amz-meta-a": "b"}

        def put_version(value):
            return self.ok(self.s3.put(self.object_key, value, headers)).headers["x-amz-version-id"]

        # Two versions are older than the backup. A delete marker and a third version are newer.
        ids = [put_version(content(n, SIZE + n)) for n in range(2)]
        self.ok(self.s3.put(self.object_key, tagging("kept"), tagging=""))
        backup = self.earlier_index()
        self.expect(self.s3.delete(self.object_key), 204)
        ids.append(put_version(content(2, SIZE)))
        store.run_larder("rebalance")
        store.settle()

        # The delete marker keeps its replicas.
        self.assertEqual(labels_on_disks(store, self.object_key), sorted(CODED * 3) + REPLICAS)

        def observe():
            names = [*headers, "etag", "last-modified", "content-length", "x-amz-tagging-count"]
            responses = [self.read_back(self.object_key, versionId=version) for version in ids]
            return (self.read_back(self.bucket, versions="").body, [
                (response.body, [response.headers.get(name) for name in names]) for response in responses])

        before = observe()
        self.recover(backup)
        self.assertEqual(observe(), before)
        for version in ids:
            self.assert_denied(self.s3.delete(self.object_key, versionId=version))
        self.is_intact()


class Restore(Rebuild):
    RESTORES = True


class Sharded(Recovery, ShardsTest):
    def test_one_shard_is_rebuilt_and_then_all_are_merged(self):
        self.code, self.values = "2+1", {}
        store = self.cluster = self.new_store(shards=2, volumes=3, subvolumes=1, master_options=[
            "--erasure", self.code, "--erasure-above", "64", "--grace", "0", *PAUSED])

        for key in map(store.key_of, store.shards):
            self.values[key] = content(key, SIZE)
            self.expect(store.at(store.owner(key), "PUT", key, self.values[key]), 201)

            def is_converted(key=key):
                store.at(store.owner(key), "REBALANCE", key)
                return labels_on_disks(store, key) == CODED
            wait_for("only fragments are left", is_converted, every=0.2)
        before = self.records(store)
        second = store.shards[1]

        # The second shard rebuilds its own index.
        store.lose_index(second)
        store.run_larder("rebuild", "--db", second.argv[second.argv.index("--db") + 1], "--join", store.url)
        second.start()
        store.settle()
        self.is_intact()

        # A rebuild of the whole store puts the records of both shards into one index.
        second.stop()
        self.recover(None)
        self.assertEqual(self.records(store), before)
        self.is_intact()


class EarlierRelease(Recovery):
    def test_its_command_cannot_strand_an_object(self):
        earlier = build_release(EARLIER)
        store = self.start_store()
        self.write_coded("/key")
        store.run_larder("rebalance", "--all", programs=earlier)
        self.assertEqual(store.run_larder("get", "/key", programs=earlier).stdout_bytes, self.values["/key"])

        # With one volume down, the earlier command cannot give up a second one.
        store.volumes[0].stop()
        wait_state(store, store.volumes[0], "down")
        refusal = run_larder("remove-volume", "--lost", "-y", store.volumes[1].address, "--master", store.url,
                             programs=earlier, exit_status=FAILURE)
        self.assertIn("last available", refusal.stderr)

        self.start_volumes(store, store.volumes[:1])
        self.is_intact()

    def test_its_repair_rebuild_and_master_refuse_a_coded_store(self):
        earlier = build_release(EARLIER)
        store = self.start_store()
        self.write("/key")
        backup = self.backup(store)[0]
        self.encode("/key")
        files = store.all_files()
        current = store.master.argv

        def refusal_of(*argv):
            """Checks that a command fails and changes no file, and returns its message."""
            finished = run_command(*argv, exit_status=FAILURE)
            self.assertEqual(store.all_files(), files)
            return finished.stderr

        # The earlier command can neither repair nor rebuild the index, because a volume that has had
        # fragments responds to its listings with 412.
        repair = [earlier + "/larder", "verify", "--repair", "--master", store.url]
        self.assertIn("412", refusal_of(*repair))
        self.assertIn("412", refusal_of(*repair, "--adopt"))
        self.assertFalse(store.admin("/admin/status").get("restored"))
        self.lose_index(store)
        self.assertIn("412", refusal_of(earlier + "/larder", *self.rebuild_options()))
        self.assertFalse(os.path.exists(store.path("index")))

        # The backup predates the fragments, so the earlier master accepts it. Only the volumes stop the
        # earlier release.
        without_erasure = [word for previous, word in zip(["", *current], current)
                           if "--erasure" not in previous + word]
        old_master = from_release(earlier, without_erasure)
        store.master.argv = old_master
        self.start_restored(store, backup)
        self.assertIn("412", refusal_of(*repair))

        # The earlier master refuses an index that the current release has rebuilt.
        store.master.argv = current
        self.lose_index(store)
        store.run_larder(*self.rebuild_options())
        self.assertIn("index", refusal_of(*old_master))
        store.start_master()
        self.is_intact()
