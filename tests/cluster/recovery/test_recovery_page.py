"""Runs the procedures for recovery as written, and then reads the disks without larder.

procedures.run() takes the commands from a section of the manual, fills in their placeholders, and runs them.
A test supplies functions instead of the `systemctl` lines. With shards, each master has the index for a part
of the keys.
"""
import collections
import dataclasses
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
SERVICES = "tools/manual/internals/larder-services.7.md"

# These are the headings of the procedures. This file runs the first two.
CHECK = "Check that all is well"
INDEX = "Restore or rebuild the index"
# clients/machine_jobs/test_new_index.py takes the steps of the first of these, and runs the other two.
SERVER_INDEX = ["The index is corrupt or lost", "Restore the index from a backup",
                "Rebuild the index from the objects"]
ERASE = "Before you erase an old disk"  # clients/machine_jobs/test_recover_command.py runs this one.
UNKNOWN = "Bring back unknown objects"  # test_recover_unknown.py runs this command.
CLOCK = "The master does not trust its clock"  # test_wrong_clock.py runs this one.
TOO_LATE = "A disk returns too late"  # clients/machine_jobs/test_disk_commands.py runs these commands.
SNAPSHOTS = "Two machines were restored from snapshots"  # test_failover_snapshots.py takes these steps.
TAR_COPY = "Restore a copy of a running store"  # test_tar_copy.py takes these steps.
EXTRA = "Extra files"  # test_recover_unknown.py runs this one.
LOSS = "Acknowledge a loss"  # test_acknowledged_losses.py runs this one.
ETCD = ["etcd has reached its quota", "etcd was lost or rolled back"]  # No test follows their text.


@dataclasses.dataclass
class Way:
    """A way through the procedure INDEX. The reader skips the commands that contain a string in `skips`."""

    rebuilds: bool
    skips: list


RESTORE = Way(rebuilds=False, skips=["larder rebuild"])
REBUILD = Way(rebuilds=True, skips=["larder restore", "--repair"])
REBUILD_AND_REPAIR = Way(rebuilds=True, skips=["larder restore"])


def index_of(master):
    return master.argv[master.argv.index("--db") + 1]


def follow_procedure(store, master, start, way, shard=None):
    """Recovers the index of one master. start() takes the place of `systemctl start`."""
    instead = {}
    for step in procedures.steps(SERVICES, INDEX):
        for line in step:
            if line.startswith("systemctl stop"):
                instead[line] = master.stop
            elif line.startswith("systemctl start"):
                instead[line] = start
            elif any(text in line for text in way.skips):
                instead[line] = lambda: None

    options = []
    if shard:
        options += ["--shard", shard]
    if way.rebuilds and shard:
        options += ["--join", store.url]
    elif way.rebuilds:
        options += ["--volumes", ",".join(store.names())]
    procedures.run(store, SERVICES, INDEX, fill={"INDEX": index_of(master), "OPTIONS": options},
                   instead=instead)


class RecoveryPageTest(ShardsTest):
    def store_with_backup(self, shards, **options):
        """Returns a store in which keys were added and deleted after a backup. `self.objects` has the keys
        and the contents that remain."""
        store = self.new_store(shards=shards, master_options=["--grace", "0s"], **options)
        self.objects = {}

        def put_objects(numbers):
            for number in numbers:
                content = b"object %d" % number
                self.expect(store.put(f"/k{number}", content), 201)
                self.objects[b"/k%d" % number] = content

        put_objects(range(6))
        store.run_larder("backup", store.path("index.backup"))
        put_objects(range(6, 12))
        self.expect(store.delete("/k0"), 204)
        del self.objects[b"/k0"]
        store.wait_idle()
        return store

    def recover(self, store, master, way, shard=None):
        """Deletes the master's index, follows the procedure, and checks the store."""
        store.lose_index(master)

        def start():  # systemctl returns when the master is ready, or after five seconds
            with racing():  # A restored shard leaves the status partial until a later step.
                master.start()
            if way.rebuilds:
                wait_for("the master is ready", lambda: store.admin("/admin/status", master)["ready"])
                store.wait_connected()

        follow_procedure(store, master, start, way, shard)
        self.assert_intact(store)

    def assert_intact(self, store):
        """Checks the store with larder, and then that every volume has exactly the expected files."""
        self.assertRegex(store.run_larder("verify").stdout, r"all is well\n\Z")
        wait_for("the status is good",
                 lambda: store.run_larder("status", exit_status=ANY).exit_status == 0, every=0.2)

        found = collections.defaultdict(list)
        for volume in store.volumes:
            for path in store.files(volume):
                _, _, path_on_disk = path.partition("/")
                key = key_of_path(path_on_disk)[0]
                with open(os.path.join(volume.dir, path), "rb") as file:
                    found[key].append((volume.name, file.read()))
        self.assertEqual(found, {key: [(volume.name, data) for volume in store.volumes]
                                 for key, data in self.objects.items()})

    def test_every_procedure_is_tested(self):
        """This fails if a page gets a new section with commands. The constants above say what tests each."""
        self.assertEqual(procedures.headings(PAGE, blocks=True),
                         [CHECK, *SERVER_INDEX, EXTRA, ERASE, UNKNOWN, TOO_LATE, SNAPSHOTS, TAR_COPY,
                          LOSS, CLOCK])
        separate = procedures.headings(SERVICES, blocks=True)
        self.assertEqual(separate[separate.index(INDEX):], [INDEX, *ETCD])

    def test_a_single_index_is_restored_rebuilt_and_checked(self):
        store = self.store_with_backup(shards=1)
        self.recover(store, store.master, RESTORE)
        self.recover(store, store.master, REBUILD)

        # The check repairs a missing replica.
        volume = store.volumes[0]
        replica = store.files(volume)[0]
        os.remove(os.path.join(volume.dir, replica))
        output = procedures.run(store, PAGE, CHECK)
        procedures.assert_shown(PAGE, CHECK, output)
        self.assert_intact(store)

    @unittest.skipUnless(have_etcd(), "needs etcd 3.4 or later")
    def test_the_index_of_a_leader_and_its_follower_is_restored_and_rebuilt(self):
        store = self.store_with_backup(shards=1, kind=Groups, masters=2, etcds=1)
        first, second = store.masters

        def lose_both_indexes(new_prefix):
            """A recovered index begins a new cluster, under a new prefix in etcd."""
            for master in store.masters:
                store.lose_index(master)
                master.argv += ["--cluster-prefix", new_prefix]

        def start_both():
            first.start()
            wait_for("the first master is the leader", lambda: store.report(first)["writes"])
            second.start()

        def start_both_and_wait_until_ready():
            start_both()
            wait_for("the master is ready", lambda: store.admin("/admin/status", first)["ready"])

        # A restored index becomes ready only in a later step of the procedure.
        lose_both_indexes(new_prefix="/restored")
        follow_procedure(store, first, start_both, RESTORE)
        self.assert_intact(store)

        lose_both_indexes(new_prefix="/rebuilt")
        follow_procedure(store, first, start_both_and_wait_until_ready, REBUILD)
        self.assert_intact(store)

    def test_the_index_of_one_shard_is_restored_and_rebuilt(self):
        store = self.store_with_backup(shards=2)
        self.recover(store, store.shards[1], RESTORE, shard="2")
        # If only one shard is lost, its rebuilt index must be complete even without the last step.
        self.recover(store, store.shards[1], REBUILD, shard="2")

    def test_the_indexes_of_two_shards_are_rebuilt_in_turn(self):
        store = self.store_with_backup(shards=3)
        second, third = store.shards[1:]
        for master in second, third:
            store.lose_index(master)
        # The last step waits until all shards are running.
        follow_procedure(store, second, second.start, REBUILD, shard="2")
        with racing():  # The status stays partial until the index is repaired.
            follow_procedure(store, third, third.start, REBUILD_AND_REPAIR, shard="3")
            self.assert_intact(store)

    def test_one_rebuild_replaces_the_indexes_of_all_shards(self):
        store = self.store_with_backup(shards=2)
        store.lose_index(store.shards[1])
        self.recover(store, store.master, REBUILD)


if __name__ == "__main__":
    unittest.main()
