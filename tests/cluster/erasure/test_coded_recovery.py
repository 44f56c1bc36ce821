"""A rebuild, or a backup from before the conversion, recovers every mixture of forms."""
import os
import subprocess
import urllib.parse

from coded_recovery import CODED, REPLICAS, SIZE, Recovery, put_back, remove, save
from coding import PAUSED, content, files_of, labels_of, labels_on_disks, wait_labels
from corruption import strip
from harness import SLOW, build_release, from_release, poll
from healing import wait_state
from locks import LATE, MODE, UNTIL
from rebuilds import tagging
from shards import ShardsTest


class Rebuild(Recovery):
    def test_mixtures_of_forms(self):
        c = self.begin(volumes=4, subvolumes=2)
        names = ["/plain", "/???", "/" + "x" * 186, "/" + "x" * 373, "/" + "long" * 200]
        cases = ["/both???", "/unsealed", "/half-sealed", "/bare", "/one-lost", "/truncated", "/two-codes",
                 "/overwritten", "/reused", "/unlinked", "/deleted"]
        replicas = {key: self.write(key) for key in names + cases}
        backup = self.earlier_index()
        self.encode(*replicas)
        fragments = {key: save(files_of(c, key)) for key in cases}
        self.switch("3+1")
        self.encode("/two-codes")
        self.forget("/deleted")
        self.forget("/reused")
        self.write("/reused", "again")
        self.write("/overwritten", "again")
        self.encode("/overwritten")
        self.expect(c.request("UNLINK", "/unlinked"), 204)
        del self.values["/unlinked"]
        c.settle()
        before = self.records(c)
        c.master.stop()

        for key in "/unsealed", "/half-sealed":
            put_back(replicas[key])
            remove(files_of(c, key)[:3])
            put_back(fragments[key], sealed=False)
        put_back(fragments["/half-sealed"][:1] + replicas["/both???"][:1] + fragments["/two-codes"][:2])
        put_back(fragments["/overwritten"] + replicas["/overwritten"] + fragments["/reused"][:1])
        put_back(fragments["/deleted"], sealed=False)
        strip(*[file.path for file in files_of(c, "/bare")[:2]])
        remove(files_of(c, "/one-lost")[:1])
        os.truncate(files_of(c, "/truncated")[1].path, 100)

        self.assertRegex(self.recover(backup), "no manifest +2 ")
        forms = dict.fromkeys(["/unsealed", "/half-sealed", "/reused"], REPLICAS)
        forms |= dict.fromkeys(["/two-codes", "/overwritten"], labels_of("3+1"))
        for key in self.values:
            wait_labels(c, key, forms.get(key, CODED))
        after = self.records(c)
        for key in map(urllib.parse.quote, [*names, "/unlinked"]):
            self.assertEqual(after[key], before[key])
        self.is_intact()
        self.expect(c.get("/deleted"), 404)
        self.assertEqual(files_of(c, "/deleted"), [])

    def test_versions_keep_their_metadata_and_locks(self):
        c = self.begin()
        headers = {MODE: "COMPLIANCE", UNTIL: LATE, "content-type": "text/odd", "x-amz-meta-a": "b"}
        ids = [self.ok(self.s3.put(self.object_key, content(n, SIZE + n),
                                   headers)).headers["x-amz-version-id"]
               for n in range(2)]
        self.ok(self.s3.put(self.object_key, tagging("kept"), tagging=""))
        backup = self.earlier_index()
        self.expect(self.s3.delete(self.object_key), 204)
        ids.append(self.ok(self.s3.put(self.object_key, content(2, SIZE),
                                       headers)).headers["x-amz-version-id"])
        self.run_tool(c, 0, "rebalance")
        c.settle()
        self.assertEqual(labels_on_disks(c, self.object_key), sorted(CODED * 3) + REPLICAS)

        def observe():
            names = [*headers, "etag", "last-modified", "content-length", "x-amz-tagging-count"]
            responses = [self.read_back(self.object_key, versionId=version) for version in ids]
            return (self.read_back(self.bucket, versions="").body,
                    [(r.body, [r.headers.get(name) for name in names]) for r in responses])

        before = observe()
        self.recover(backup)
        self.assertEqual(observe(), before)
        for version in ids:
            self.denied(self.s3.delete(self.object_key, versionId=version))
        self.is_intact()


class Restore(Rebuild):
    RESTORES = True


class Sharded(Recovery, ShardsTest):
    def test_one_shard_is_rebuilt_and_then_all_are_merged(self):
        self.code, self.values = "2+1", {}
        c = self.cluster = self.new_store(shards=2, volumes=3, subvolumes=1, master_options=[
            "--erasure", self.code, "--erasure-above", "64", "--grace", "0", *PAUSED])
        for key in map(c.key_of, c.shards):
            self.values[key] = content(key, SIZE)
            self.expect(c.at(c.owner(key), "PUT", key, self.values[key]), 201)
            poll("only fragments are left", 60 * SLOW, every=0.2, condition=lambda key=key:
                 c.at(c.owner(key), "REBALANCE", key) and labels_on_disks(c, key) == CODED)
        before, second = self.records(c), c.shards[1]

        # The second shard rebuilds its own index.
        c.lose_index(second)
        self.run_tool(c, 0, "rebuild", "--db", second.argv[second.argv.index("--db") + 1], "--join", c.url)
        second.start()
        c.settle()
        self.is_intact()

        # A rebuild of the whole store puts the records of both shards into one index.
        second.stop()
        self.recover(None)
        self.assertEqual(self.records(c), before)
        self.is_intact()


class EarlierRelease(Recovery):
    def test_its_command_cannot_strand_an_object(self):
        command, c = build_release("48906a19") + "/larder", self.begin()
        self.write_coded("/key")

        def run(*argv):
            return subprocess.run([command, *argv, "--master", c.url], capture_output=True, timeout=60 * SLOW)

        self.assertEqual(run("rebalance", "--all").returncode, 0)
        self.assertEqual(run("get", "/key").stdout, self.values["/key"])
        c.volumes[0].stop()
        wait_state(c, c.volumes[0], "down")
        self.assertIn(b"last available", run("remove-volume", "--lost", "-y", c.volumes[1].address).stderr)
        self.start_volumes(c, c.volumes[:1])
        self.is_intact()

    def test_refuses_and_changes_nothing(self):
        earlier = build_release("48906a19")
        c = self.begin()
        self.write("/key")
        backup = self.backup(c)[0]
        self.encode("/key")
        files, current = c.all_files(), c.master.argv

        def refuses(*argv):
            done = subprocess.run(argv, capture_output=True, text=True, timeout=60 * SLOW)
            self.assertGreater(done.returncode, 0, done.stdout)
            self.assertEqual(c.all_files(), files)
            return done.stderr

        repair = [earlier + "/larder", "verify", "--repair", "--master", c.url]
        self.assertIn("412", refuses(*repair))
        self.assertIn("412", refuses(*repair, "--adopt"))
        self.assertFalse(c.admin("/admin/status").get("restored"))
        self.lose_index(c)
        self.assertIn("412", refuses(earlier + "/larder", *self.rebuild_options()))
        self.assertFalse(os.path.exists(c.path("index")))

        # This backup is not marked, so only the volumes stop the earlier release.
        old_master = from_release(earlier, [word for before, word in zip(["", *current], current)
                                            if "--erasure" not in before + word])
        c.master.argv = old_master
        self.start_restored(c, backup)
        self.assertIn("412", refuses(*repair))
        c.master.argv = current
        self.lose_index(c)
        self.run_tool(c, 0, *self.rebuild_options())
        self.assertIn("index", refuses(*old_master))
        c.start_master()
        self.is_intact()
