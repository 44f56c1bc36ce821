"""Runs the procedures of larder-recovery(7) as written, and then reads the disks without larder."""
import collections
import os
import unittest

import procedures
from harness import key_of_path, poll
from masters import have_etcd
from shards import Groups, ShardsTest

PAGE = "tools/manual/larder-recovery.7.md"
CHECK, REBUILD, RESTORE = "Is all well again?", "Rebuild", "Restore"
REBUILD_SHARD, RESTORE_SHARD = "Rebuild one shard", "Restore shards from a backup"
REBUILD_SEVERAL, REBUILD_ALL = "Rebuild several shards", "Rebuild all shards"
STOP, START = "systemctl stop larder-master", "systemctl start larder-master"


def index_of(master):
    return master.argv[master.argv.index("--db") + 1]


class RecoveryPageTest(ShardsTest):
    def used_store(self, shards, **options):
        """Returns a store in which keys were added and deleted after a backup."""
        store = self.new_store(shards=shards, master_options=["--grace", "0s"], **options)
        self.objects = {}
        for i in range(12):
            if i == 6:
                self.assertEqual(store.larder("backup", store.path("index.backup")).returncode, 0)
            self.objects[b"/k%d" % i] = b"object %d" % i
            self.expect(store.put("/k%d" % i, b"object %d" % i), 201)
        self.expect(store.delete("/k0"), 204)
        del self.objects[b"/k0"]
        store.wait_idle()
        return store

    def recover(self, store, heading, master):
        store.lose_index(master)

        def start():  # systemctl returns when the master is ready, or after five seconds
            master.start()
            if heading in (REBUILD, REBUILD_SHARD, REBUILD_ALL):
                poll("the master is ready", 30, lambda: store.admin("/admin/status", master)["ready"])
                store.wait_connected()

        fill = {"DIR": index_of(master), "VOLUMES": ",".join(store.names()), "URL": store.url, "NAME": "2"}
        self.confirm(store, procedures.run(store, PAGE, heading, fill, {STOP: master.stop, START: start}))

    def confirm(self, store, output):
        self.assertTrue(output.rstrip().endswith("all is well"), output)
        poll("the status is good", 30, lambda: store.larder("status").returncode == 0, every=0.2)
        found = collections.defaultdict(list)
        for volume in store.volumes:
            for path in store.files(volume):
                with open(os.path.join(volume.dir, path), "rb") as f:
                    found[key_of_path(path.partition("/")[2])[0]].append((volume.name, f.read()))
        self.assertEqual(found, {key: [(volume.name, data) for volume in store.volumes]
                                 for key, data in self.objects.items()})

    def test_every_procedure_is_tested(self):
        self.assertEqual(procedures.headings(PAGE), [
            CHECK, REBUILD, RESTORE, REBUILD_SHARD, REBUILD_SEVERAL, REBUILD_ALL, RESTORE_SHARD])

    def test_one_index(self):
        store = self.used_store(1)
        self.recover(store, RESTORE, store.master)
        self.recover(store, REBUILD, store.master)
        os.remove(os.path.join(store.volumes[0].dir, store.files(store.volumes[0])[0]))
        self.confirm(store, procedures.run(store, PAGE, CHECK))

    @unittest.skipUnless(have_etcd(), "no etcd")
    def test_cluster(self):
        store = self.used_store(1, kind=Groups, masters=2, etcds=1)
        first, second = store.masters

        def start():
            first.start()
            poll("it is the leader", 30, lambda: store.report(first)["writes"])
            second.start()
            if heading == REBUILD:
                poll("the master is ready", 30, lambda: store.admin("/admin/status", first)["ready"])

        for heading in RESTORE, REBUILD:
            for master in store.masters:
                store.lose_index(master)
                master.argv += ["--cluster-prefix", "/" + heading]
            fill = {"DIR": index_of(first), "VOLUMES": ",".join(store.names())}
            self.confirm(store, procedures.run(store, PAGE, heading, fill, {STOP: first.stop, START: start}))

    def test_shards(self):
        store = self.used_store(2)
        self.recover(store, RESTORE_SHARD, store.shards[1])
        self.recover(store, REBUILD_SHARD, store.shards[1])

    def test_several_shards(self):
        store = self.used_store(3)
        second, third = store.shards[1:]
        for master in second, third:
            store.lose_index(master)
        # Steps 1 to 3 are done for each shard. The first round skips the later steps.
        later = {line: lambda: None for step in procedures.steps(PAGE, REBUILD_SEVERAL)[3:] for line in step}
        for name, master, skipped in ("2", second, later), ("3", third, {}):
            fill = {"DIR": index_of(master), "URL": store.url, "NAME": name}
            output = procedures.run(store, PAGE, REBUILD_SEVERAL, fill,
                                    {STOP: master.stop, START: master.start, **skipped})
        self.confirm(store, output)

    def test_all_shards(self):
        store = self.used_store(2)
        store.lose_index(store.shards[1])
        self.recover(store, REBUILD_ALL, store.master)


if __name__ == "__main__":
    unittest.main()
