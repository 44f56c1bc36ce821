"""Runs the procedures of larder-recovery(7) as written, and then reads the disks without larder."""
import collections
import os
import shutil
import unittest

import procedures
from harness import key_of_path, poll
from shards import ShardsTest

PAGE = "tools/larder/larder-recovery.7.md"
CHECK, REBUILD, RESTORE = "Is all well again?", "Rebuild", "Restore"
REBUILD_SHARD, RESTORE_SHARD = "Rebuild one shard", "Restore shards from a backup"


class RecoveryPageTest(ShardsTest):
    def used_store(self, shards):
        """Returns a store in which keys were added and deleted after a backup."""
        store = self.new_store(shards=shards, master_options=["--grace", "0s"])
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
        index = master.argv[master.argv.index("--db") + 1]
        master.kill()
        shutil.rmtree(index)

        def start():  # systemctl returns when the master is ready, or after five seconds
            master.start()
            if heading in (REBUILD, REBUILD_SHARD):
                poll("the master is ready", 30, lambda: store.admin("/admin/status", master)["ready"])

        fill = {"DIR": index, "VOLUMES": ",".join(store.names()), "URL": store.url, "NAME": "2"}
        self.confirm(store, procedures.run(store, PAGE, heading, fill, {
            "systemctl stop larder-master": master.stop, "systemctl start larder-master": start}))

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
        self.assertEqual(procedures.headings(PAGE), [CHECK, REBUILD, RESTORE, REBUILD_SHARD, RESTORE_SHARD])

    def test_one_index(self):
        store = self.used_store(1)
        self.recover(store, RESTORE, store.master)
        self.recover(store, REBUILD, store.master)
        os.remove(os.path.join(store.volumes[0].dir, store.files(store.volumes[0])[0]))
        self.confirm(store, procedures.run(store, PAGE, CHECK))

    def test_shards(self):
        store = self.used_store(2)
        self.recover(store, RESTORE_SHARD, store.shards[1])
        self.recover(store, REBUILD_SHARD, store.shards[1])


if __name__ == "__main__":
    unittest.main()
