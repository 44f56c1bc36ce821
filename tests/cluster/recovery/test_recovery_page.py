"""Runs the procedures for recovery as written, and then reads the disks without larder.

procedures.run() takes the commands from a section of the manual, fills in their placeholders, and runs them.
A test supplies functions instead of the `systemctl` lines. With shards, each master has the index for a part
of the keys.
"""
import collections
import os
import unittest

import procedures
from command_runner import ANY
from harness import key_of_path
from masters import have_etcd
from shards import Groups, ShardsTest
from timing import racing
from waiting import wait_for

PAGE = "tools/manual/larder-recovery.7.md"
SERVICES = "tools/manual/larder-services.7.md"
CHECK, INDEX = "Check that all is well", "Restore or rebuild the index"
# The commands that a reader skips to take each way through that procedure.
RESTORE, REBUILD = ["larder rebuild"], ["larder restore", "--repair"]
# clients/machine_jobs/test_new_index.py runs these two.
SERVER_INDEX = ["Restore the index from a backup", "Rebuild the index from the objects"]
ERASE = "Before you erase an old disk"  # clients/machine_jobs/test_recover_command.py runs this one.
UNKNOWN = "Bring back unknown objects"  # test_recover_unknown.py runs this command.
CLOCK = "The master does not trust its clock"  # test_wrong_clock.py runs this one.
TOO_LATE = "A disk returns too late"  # clients/machine_jobs/test_disk_commands.py runs these commands.
OLDER_COPY = "An older copy of a disk was put back"  # test_failover_snapshots.py takes these steps.
TAR_COPY = "Restore a copy of a running store"  # test_tar_copy.py takes these steps.
EXTRA = "Extra files"  # test_recover_unknown.py runs this one.
LOSS = "Acknowledge a loss"  # test_acknowledged_losses.py runs this one.
ETCD = ["etcd has reached its quota", "etcd was lost or rolled back"]  # No test follows their text.


def index_of(master):
    return master.argv[master.argv.index("--db") + 1]


def follow_procedure(store, master, start, skip, shard=None):
    """Recovers the index of one master, without the commands that contain a string in `skip`."""
    instead = {}
    for line in (line for step in procedures.steps(SERVICES, INDEX) for line in step):
        if line.startswith("systemctl "):
            instead[line] = {"stop": master.stop, "start": start}[line.split()[1]]
        elif any(text in line for text in skip):
            instead[line] = lambda: None

    options = ["--shard", shard] if shard else []
    if "larder restore" in skip:
        options += ["--join", store.url] if shard else ["--volumes", ",".join(store.names())]
    procedures.run(store, SERVICES, INDEX, {"INDEX": index_of(master), "OPTIONS": options}, instead)


class RecoveryPageTest(ShardsTest):
    def store_with_backup(self, shards, **options):
        """Returns a store in which keys were added and deleted after a backup."""
        store = self.new_store(shards=shards, master_options=["--grace", "0s"], **options)
        self.objects = {}
        for i in range(12):
            if i == 6:
                store.run_larder("backup", store.path("index.backup"))
            self.objects[b"/k%d" % i] = b"object %d" % i
            self.expect(store.put("/k%d" % i, b"object %d" % i), 201)
        self.expect(store.delete("/k0"), 204)
        del self.objects[b"/k0"]
        store.wait_idle()
        return store

    def recover(self, store, master, skip, shard=None):
        """Deletes the master's index, follows the procedure, and checks the store."""
        store.lose_index(master)

        def start():  # systemctl returns when the master is ready, or after five seconds
            with racing():  # A restored shard leaves the status partial until a later step.
                master.start()
            if "larder restore" in skip:
                wait_for("the master is ready", lambda: store.admin("/admin/status", master)["ready"])
                store.wait_connected()

        follow_procedure(store, master, start, skip, shard)
        self.assert_intact(store)

    def assert_intact(self, store):
        """Checks the store with larder, and then that every volume has exactly the expected files."""
        self.assertRegex(store.run_larder("verify").stdout, r"all is well\n\Z")
        wait_for("the status is good",
                 lambda: store.run_larder("status", exit_status=ANY).exit_status == 0, every=0.2)

        found = collections.defaultdict(list)
        for volume in store.volumes:
            for path in store.files(volume):
                with open(os.path.join(volume.dir, path), "rb") as file:
                    found[key_of_path(path.partition("/")[2])[0]].append((volume.name, file.read()))
        self.assertEqual(found, {key: [(volume.name, data) for volume in store.volumes]
                                 for key, data in self.objects.items()})

    def test_every_procedure_is_tested(self):
        """This fails if a page gets a new section with commands. The constants above say what tests each."""
        self.assertEqual(procedures.headings(PAGE, blocks=True),
                         [CHECK, *SERVER_INDEX, EXTRA, ERASE, UNKNOWN, TOO_LATE, OLDER_COPY, TAR_COPY,
                          LOSS, CLOCK])
        separate = procedures.headings(SERVICES, blocks=True)
        self.assertEqual(separate[separate.index(INDEX):], [INDEX, *ETCD])

    def test_one_index(self):
        store = self.store_with_backup(shards=1)
        self.recover(store, store.master, RESTORE)
        self.recover(store, store.master, REBUILD)

        # The check repairs a missing replica.
        os.remove(os.path.join(store.volumes[0].dir, store.files(store.volumes[0])[0]))
        procedures.assert_shown(PAGE, CHECK, procedures.run(store, PAGE, CHECK))
        self.assert_intact(store)

    @unittest.skipUnless(have_etcd(), "needs etcd 3.4 or later")
    def test_cluster(self):
        store = self.store_with_backup(shards=1, kind=Groups, masters=2, etcds=1)
        first, second = store.masters

        def start():
            first.start()
            wait_for("the first master is the leader", lambda: store.report(first)["writes"])
            second.start()
            if way == REBUILD:
                wait_for("the master is ready", lambda: store.admin("/admin/status", first)["ready"])

        # Each recovered index begins a new cluster, under a new prefix in etcd.
        for prefix, way in ("/restored", RESTORE), ("/rebuilt", REBUILD):
            for master in store.masters:
                store.lose_index(master)
                master.argv += ["--cluster-prefix", prefix]
            follow_procedure(store, first, start, way)
            self.assert_intact(store)

    def test_shards(self):
        store = self.store_with_backup(shards=2)
        self.recover(store, store.shards[1], RESTORE, shard="2")
        # If only one shard is lost, its rebuilt index must be complete even without the last step.
        self.recover(store, store.shards[1], REBUILD, shard="2")

    def test_several_shards(self):
        store = self.store_with_backup(shards=3)
        second, third = store.shards[1:]
        for master in second, third:
            store.lose_index(master)
        # The last step waits until all shards are running.
        follow_procedure(store, second, second.start, REBUILD, shard="2")
        with racing():  # The status stays partial until the index is repaired.
            # This is a rebuild that includes the last step, `larder verify --repair`.
            follow_procedure(store, third, third.start, ["larder restore"], shard="3")
            self.assert_intact(store)

    def test_all_shards(self):
        store = self.store_with_backup(shards=2)
        store.lose_index(store.shards[1])
        self.recover(store, store.master, REBUILD)


if __name__ == "__main__":
    unittest.main()
