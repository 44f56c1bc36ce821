"""A volume that was given up stays out while it has its old files, however it returns.

To give up a volume (`remove-volume --lost`) is to tell the store that it will not return. Its old files could
bring deleted objects back, so the master refuses such a volume, and shows it as "foreign". Every volume has a
member list, which names the store's volumes and records the losses, so that this knowledge outlasts the
index.

fill() stores the keys /heal/0, /heal/1 and so on. repair() runs `larder verify --repair`, which reconciles a
restored index with the files on the volumes.

DivergedTest covers a master whose index has changes that the rest of its cluster has abandoned.
"""
import json
import os
import pathlib
import shutil

from command_runner import ANY
from healing import HealingTest
from masters import MastersTest
from tool_cases import BackupTest
from waiting import wait_for, wait_for_log

REFUSAL = "has files from before the store"
# Deleted files are removed at once, and a write succeeds while one of three volumes is missing.
MASTER_OPTIONS = ["--grace", "0s", "--min-replicas", "2"]


def member_list(volume):
    return pathlib.Path(volume.dir, ".larder/members")


class GivenUpTest(HealingTest, BackupTest):
    def give_up_and_change_objects(self, store, lost):
        """Gives up a volume that has every key, and then deletes /heal/0 and rewrites /heal/1.

        Afterwards, `self.values` has the store's objects, and `self.old_files` the volume's files."""
        self.values = self.fill(store, count=4)
        self.old_files = store.files(lost)
        self.assertEqual(len(self.old_files), len(self.values))
        wait_for("the volumes have the member list",
                 lambda: all(member_list(volume).exists() for volume in store.volumes))

        lost.kill()
        store.volumes.remove(lost)
        store.run_larder("remove-volume", "--lost", lost.address)

        for key in "/heal/0", "/heal/1":
            self.soon(lambda key=key: store.delete(key), 204)
            del self.values[key]
        wait_for("the deletions have left no trace",
                 lambda: not store.record("/heal/0") and not store.record("/heal/1"))
        self.values["/heal/1"] = b"rewritten"
        self.soon(lambda: store.put("/heal/1", b"rewritten"), 201)

        def knows_of_the_loss(volume):
            return json.loads(member_list(volume).read_text()).get("given_up")

        wait_for("the volumes know of the loss", lambda: all(map(knows_of_the_loss, store.volumes)))

    def assert_stays_out(self, store, lost, *options):
        """Checks that the volume cannot be added, and that neither the objects nor its files have changed."""
        refusal = store.run_larder("add-volume", *options, lost.address, exit_status=1).stderr
        self.assertRegex(refusal, REFUSAL + ".*nothing on it is erased.*A disk returns too late")
        self.assertEqual(sorted(store.list()["keys"]), sorted(self.values))
        for key, value in self.values.items():
            self.assertEqual(self.expect(store.get(key), 200).body, value)
        self.assertEqual(store.files(lost), self.old_files)

    def rebuild(self, store, volumes, *options, exit_status=0):
        return store.run_larder("rebuild", "--db", store.path("index"), "--replicas", "3",
                                "--subvolumes", store.subvolumes, "--volumes", ",".join(volumes), *options,
                                exit_status=exit_status)

    def test_the_volume_stays_out_at_any_address_and_after_a_rebuild(self):
        """Each attempt builds on what the store has learned from the earlier ones."""
        store = self.new_cluster(volumes=3, replicas=3, master_options=MASTER_OPTIONS)
        lost = store.volumes[0]
        self.give_up_and_change_objects(store, lost)
        members = store.names()

        # The volume returns at its old address.
        store.volumes.append(lost)
        lost.start()
        self.assert_stays_out(store, lost)
        self.assert_stays_out(store, lost, "--replace")

        # It registers itself from another address.
        lost.stop()
        moved = store.new_volume(directory=lost.dir, options=["--master", store.master.address])
        wait_for_log(moved, REFUSAL)
        self.assert_stays_out(store, moved)

        # The master has it on its command line, and the store is repaired.
        store.client.close()
        store.master.stop()
        store.master = store.new_master(volumes=[*members, moved.address])
        store.start_master(ready=False)
        self.wait_state(store, moved, "foreign")
        wait_for("the member list names it",
                 lambda: moved.address in member_list(store.volumes[0]).read_text())
        refused_repair = store.run_larder("verify", "--repair", exit_status=2)
        self.assertIn(REFUSAL, refused_repair.stderr)
        self.repair(store, "--adopt")  # This adds the files that the index lacks, but not that volume's.
        self.assert_stays_out(store, moved)

        # A rebuild refuses the volume at its new address, and works without it.
        store.client.close()
        store.master.stop()
        refused_rebuild = self.rebuild(store, [*members, moved.address], exit_status=1)
        self.assertIn("has given up the volume", refused_rebuild.stderr)
        self.rebuild(store, members)  # The old index does not ask for it.

        # After a rebuild from nothing, the old address on the command line does not make it a member again.
        shutil.rmtree(store.path("index"))
        self.rebuild(store, [*members, lost.address], "--without", lost.address)
        store.master = store.new_master(volumes=[*members, lost.address])
        store.start_master()
        self.assertEqual(sorted(self.states(store)), sorted(members))
        self.assert_stays_out(store, moved)

        # An empty directory takes its place, and the old one still stays out.
        lost.argv += ["--dir", store.path("empty")]
        lost.start()
        store.run_larder("add-volume", lost.address)
        self.wait_state(store, lost, "up")
        self.assert_stays_out(store, moved)

    def test_the_volume_stays_out_after_a_backup_was_restored(self):
        """The backup has never had the volume, which registers before the index is reconciled."""
        store = self.new_cluster(volumes=2, replicas=3, master_options=MASTER_OPTIONS)
        backup, _ = self.backup(store)
        lost = store.new_volume(options=["--master", store.master.address])
        self.wait_state(store, lost, "up")
        self.give_up_and_change_objects(store, lost)

        self.lose_index(store)
        self.start_restored(store, backup)
        store.volumes.append(lost)
        lost.start()
        wait_for("it has registered", lambda: lost.address in self.states(store))
        self.repair(store)
        self.assert_stays_out(store, lost)

        # As the refusal advises, the volume rejoins with an empty directory, and the old one is searched.
        lost.stop()
        os.rename(lost.dir, lost.dir + ".old")
        lost.start()
        store.run_larder("add-volume", "--replace", lost.address)
        recovery = store.run_larder("recover", lost.dir + ".old", exit_status=1)
        # The deleted key is only reported as one that the index does not know.
        self.assertRegex(recovery.stdout, r"unknown +/heal/0")

        # The master may have counted its objects during the repair, and counts again only after a pause.
        wait_for("the status succeeds",
                 lambda: store.run_larder("status", exit_status=ANY).exit_status == 0, every=0.2)
        self.wait_healed(store, self.values, copies=3)


class DivergedTest(MastersTest):
    def test_a_master_with_an_index_from_an_abandoned_history_does_not_start(self):
        """etcd and two masters go back to a snapshot, and then pass the third master's sequence number."""
        store = self.new_masters()
        (etcd,) = store.etcds
        ahead, *others = store.masters
        self.expect(store.put_soon(ahead, "/before", "x"), 201)
        store.catch_up()

        # Take a snapshot of everything except the index of the master `ahead`.
        for server in (*store.masters, etcd, *store.volumes):
            server.stop()
        restored = [store.path("etcd1"), *(master.dir for master in others),
                    *(volume.dir for volume in store.volumes)]
        for directory in restored:
            shutil.copytree(directory, directory + ".snapshot")

        # All three masters apply a write that the snapshot lacks.
        for server in (*store.volumes, etcd):
            server.start()
        store.start_master()
        self.expect(store.put_soon(ahead, "/abandoned", "x"), 201)
        self.wait_same(store)
        sequence_number = store.state(ahead)["applied"]  # It counts the changes to the index.

        # Go back to the snapshot, and write until the other masters have passed that sequence number.
        for server in (*store.masters, etcd, *store.volumes):
            server.stop()
        for directory in restored:
            shutil.rmtree(directory)
            os.rename(directory + ".snapshot", directory)
        for server in (*store.volumes, etcd, *others):
            server.start()
        for number in range(sequence_number):
            self.expect(store.put_soon(others[0], f"/later/{number}", "x", seconds=30), 201)

        # refuse() starts the third master, and expects it to exit with this message.
        self.refuse(ahead, why="the store has gone on without them")

        # Without its index, it starts and catches up with the others.
        os.rename(ahead.dir, ahead.dir + ".old")
        ahead.start()
        self.wait_same(store)
        self.expect(store.get_at(ahead, "/later/0"), 200)
