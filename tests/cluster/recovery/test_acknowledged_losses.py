"""`larder lost --acknowledge` takes a lost object out of health and drains, and lets it return.

An object is lost if it has no readable replica. It then makes `larder status` fail, and keeps a drain from
finishing, until an administrator acknowledges the loss. The index keeps its record, so that the files can
still come back from an old disk. The tests lose an object by moving its files to such a directory.

In the class Replicas, `self.bucket` has object lock. put() stores a version of `self.object_key` in it and
returns the version's ID, and is_locked() asserts that a version is intact and cannot be deleted.
"""
import glob
import os
import shutil
import unittest

import coding
import procedures
from command_runner import ANY, run_command
from corruption import flip_in_file, url_of
from fixtures import Fixture
from harness import BIN, fetch
from healing import wait_state
from locks import LATE, MODE, UNTIL, LockTest
from masters import MastersTest, have_etcd
from s3 import MIB
from s3_stores import ANN, READER, ROOT, basic, credentials
from shards import ShardsTest
from terminals import on_terminal
from timing import real_timeouts
from tool_cases import BackupTest
from waiting import wait_for

# A commit of each release.
RELEASE_1_4 = "7081097b"

REMEDY = "'larder lost --acknowledge KEY'"
ONE_LOSS = "the loss of 1 object has been acknowledged"


def paths_of(store, key):
    return [file.path for file in coding.files_of(store, key)]


def first_volume_of(store, key):
    """Returns the first volume on which the index expects a file of the key."""
    return store.volume_of(store.record(key)["volumes"][0])


def volume_other_than(store, excluded):
    return next(volume for volume in store.volumes if volume is not excluded)


class LossTest(BackupTest):
    def put_and_lose_object(self, store):
        """Stores "/lost", moves its files to an old disk, and returns that disk's directory."""
        self.expect(store.put("/lost", "value"), 201)
        return self.move_to_old_disk(store, paths_of(store, "/lost"))

    def move_to_old_disk(self, store, paths):
        """Moves the files out of the store, lets `verify` notice that, and returns their new directory."""
        old_disk = store.path("old")
        for path in paths:
            # On a disk, each file is two directories deep.
            target = os.path.join(old_disk, *path.split("/")[-3:])
            os.makedirs(os.path.dirname(target), exist_ok=True)
            shutil.move(path, target)
        store.run_larder("verify", "--settle", "1ms", exit_status=1)
        return old_disk

    def recover(self, store, old_disk, *, onto):
        """Follows larder-by-hand(7), 'Copy files from an old disk with rsync'. No loss may remain."""
        missing = store.run_larder("verify", "--missing-files", "--settle", "1ms", exit_status=1).stdout
        run_command("rsync", "-aXu", "--ignore-missing-args", "--files-from=-", old_disk, onto.dir,
                    data=missing)
        store.run_larder("scrub", "--wait")
        store.run_larder("repair", "--wait")

        self.assertEqual(store.run_larder("lost").output, "")
        wait_for("the status has no loss", lambda: not store.admin("/admin/status")["problems"])

    def acknowledge(self, store, *args):
        finished = store.run_larder("lost", "--acknowledge", *args)
        self.assertRegex(finished.stdout, "^acknowledged /")

    def assert_healthy(self, store, text=ONE_LOSS):
        """Waits until `larder status` succeeds, and mentions the acknowledged loss."""
        def is_healthy():
            status = store.run_larder("status", exit_status=ANY)
            return status.exit_status == 0 and text in status.stdout

        wait_for("the status succeeds, and counts the loss", is_healthy, every=0.2)

    def ask_master_to_acknowledge(self, store, key, headers=None):
        """Sends the request that `larder lost --acknowledge` would send, without the command's own checks."""
        return fetch("POST", store.url + "/admin/acknowledge-loss?key=" + key, headers=headers)

    def restore_from_new_backup(self, store):
        """Backs up the index, loses it, restores it, and returns the finished `verify --repair`."""
        backup, _ = self.backup(store)
        self.lose_index(store)
        self.start_restored(store, backup)
        return store.run_larder("verify", "--repair", exit_status=ANY)


class Replicas(LossTest, LockTest):
    def small_store(self, replicas=2, **options):
        return self.new_cluster(volumes=3, replicas=replicas, subvolumes=1, **options)

    def store_with_lost_locked_version(self):
        """Returns the store, the ID of the lost version of `self.object_key`, and the old disk."""
        store = self.start_s3_store(volumes=3, replicas=2, subvolumes=1)
        version = self.put({MODE: "COMPLIANCE", UNTIL: LATE})
        paths = [os.path.join(volume.dir, name) for volume in store.volumes for name in store.files(volume)]
        old_disk = self.move_to_old_disk(store, [path for path in paths if path.endswith("." + version)])
        return store, version, old_disk

    def test_lost_lists_a_version_under_its_key_folder_and_bucket(self):
        store, version, _ = self.store_with_lost_locked_version()
        selections = {
            "the whole store": [],
            "the key": ["s3:/" + self.object_key],
            "a folder": [self.bucket + "/"],
            "the bucket": ["s3:/" + self.bucket],
        }

        for name, arguments in selections.items():
            with self.subTest(name):
                finished = store.run_larder("lost", *arguments)
                self.assertEqual(finished.stdout, f"unreadable   {self.object_key}, version {version}\n")
                self.assertEqual(finished.stderr, "")

        finished = store.run_larder("lost", self.object_key + "2")
        self.assertIn("not known to be lost", finished.stderr)

    def test_an_acknowledged_version_holds_up_nothing_and_keeps_its_lock(self):
        store, version, old_disk = self.store_with_lost_locked_version()
        holder = first_volume_of(store, self.object_key)

        # The lost version cannot be deleted. It fails the status and holds up a drain, and both name the
        # remedy.
        self.assert_denied(self.s3.delete(self.object_key, versionId=version))
        status = store.run_larder("status", exit_status=1)
        self.assertIn(REMEDY, status.stdout)
        drain = store.run_larder("drain", "--wait", "--patience", "1s", holder.address, exit_status=1)
        self.assertIn(REMEDY, drain.stderr)

        # The acknowledgement stays with the version when a newer one moves it to another record.
        self.acknowledge(store, self.object_key)
        self.put()
        finished = store.run_larder("lost")
        self.assertEqual(finished.stdout, f"acknowledged {self.object_key}, version {version}\n")
        self.assertEqual(finished.stderr, "")

        # The volume can now be drained and removed. It has no file of the version, so neither command
        # advises "Keep its disks".
        drain = store.run_larder("drain", "--wait", holder.address)
        self.assertNotIn("Keep", drain.output)
        removal = store.run_larder("remove-volume", holder.address)
        self.assertNotIn("Keep", removal.output)
        holder.stop()

        # The store is healthy after a restart, and the version is still locked and unreadable.
        store.master.stop()
        store.start_master()
        self.assert_healthy(store)
        store.run_larder("repair", "--wait")
        store.run_larder("scrub", "--wait")
        store.run_larder("rebalance")
        finished = store.run_larder("verify", "--settle", "1ms")
        self.assertIn("1 lost object acknowledged; all is well", finished.stdout)
        self.assert_denied(self.s3.delete(self.object_key, versionId=version))
        self.expect(self.s3.get(self.object_key, versionId=version), 503)

        # The version returns with its lock.
        self.recover(store, old_disk, onto=volume_other_than(store, holder))
        self.is_locked(version)
        finished = store.run_larder("verify", "--deep")
        self.assertNotIn("acknowledged", finished.output)

    def test_a_second_loss_is_reported_again(self):
        store = self.small_store()
        old_disk = self.put_and_lose_object(store)

        # The manual's procedure acknowledges the loss.
        procedures.run(store, "tools/manual/larder-recovery.7.md", "Acknowledge a loss", {"KEY": "lost"})
        self.assertIn(ONE_LOSS, store.run_larder("status").stdout)
        _, terminal_output = on_terminal(store, "status")
        self.assertIn(ONE_LOSS, terminal_output)

        # The recovery ends the acknowledgement.
        self.recover(store, old_disk, onto=first_volume_of(store, "/lost"))
        self.move_to_old_disk(store, paths_of(store, "/lost"))
        store.run_larder("status", exit_status=1)

    def test_a_new_object_is_not_acknowledged(self):
        store = self.small_store(master_options=["--overwrite"])
        self.put_and_lose_object(store)
        self.acknowledge(store, "/lost")

        self.expect(store.put("/lost", "new"), 200, 201, 204)
        self.move_to_old_disk(store, paths_of(store, "/lost"))

        finished = store.run_larder("lost")
        self.assertEqual(finished.stdout, "unreadable   /lost\n")
        self.assertEqual(finished.stderr, "")

    def test_an_intact_object_is_refused_by_the_master_and_by_the_command(self):
        store = self.small_store()
        self.put_and_lose_object(store)
        self.expect(store.put("/intact", "value"), 201)

        refusal = self.expect(self.ask_master_to_acknowledge(store, "/intact"), 409)
        self.assertIn(b"can be read", refusal.body)

        finished = store.run_larder("lost", "--acknowledge", "/intact", exit_status=1)
        self.assertIn("not known to be lost", finished.stderr)

    def test_an_acknowledgement_must_name_an_object(self):
        store = self.small_store()

        finished = store.run_larder("lost", "--acknowledge", exit_status=2)
        self.assertIn("keys or --all", finished.stderr)

        bucket_settings = "/admin/s3/c/bucket"  # This is an internal key.
        refusal = self.expect(self.ask_master_to_acknowledge(store, bucket_settings), 409)
        self.assertIn(b"Set those again", refusal.body)

        self.expect(self.ask_master_to_acknowledge(store, "/absent"), 404)

    def test_a_lost_object_whose_replica_has_returned_is_refused(self):
        store = self.small_store()
        old_disk = self.put_and_lose_object(store)
        # The index does not know that this replica is back.
        run_command("rsync", "-aX", old_disk + "/", first_volume_of(store, "/lost").dir)

        finished = store.run_larder("lost", "--acknowledge", "/lost", exit_status=1)

        self.assertIn("can be read", finished.stderr)
        self.assertEqual(self.expect(store.get("/lost"), 200).body, b"value")

    def test_a_volume_must_be_given_up_first(self):
        store = self.small_store(replicas=1)
        self.expect(store.put("/lost", "value"), 201)
        (place,) = store.places_with("/lost")
        dead = store.volume_of(place)
        dead.kill()
        wait_state(store, dead, "down")

        # The loss can be acknowledged only after the offline volume has been given up.
        finished = store.run_larder("lost", "--acknowledge", "--all", exit_status=1)
        self.assertIn(dead.address + " is offline", finished.stderr)
        store.run_larder("remove-volume", "--lost", "--allow-loss", dead.address)
        self.acknowledge(store, "--all")
        self.assert_healthy(store)

        # The acknowledgement survives a restore, which does not drop the object from the index.
        repair = self.restore_from_new_backup(store)
        self.assertNotIn("dropped", repair.stderr)
        self.assert_healthy(store)

        # The object can still be recovered from the volume's disk.
        self.recover(store, dead.dir, onto=volume_other_than(store, dead))
        self.assertEqual(self.expect(store.get("/lost"), 200).body, b"value")

    def test_only_an_admin_may_acknowledge(self):
        store = self.small_store(master_options=credentials(self))
        key = "/home/ann/a"  # ANN may write this key.

        self.expect(self.ask_master_to_acknowledge(store, key), 401)
        self.expect(self.ask_master_to_acknowledge(store, key, basic(READER)), 403)
        self.expect(self.ask_master_to_acknowledge(store, key, basic(ANN)), 403)
        # The key does not exist, so 404 shows that the request was authorized.
        self.expect(self.ask_master_to_acknowledge(store, key, basic(ROOT)), 404)

    def test_an_acknowledgement_by_release_1_4_survives_the_upgrade(self):
        fixture = Fixture(self, RELEASE_1_4, "acknowledged-loss")
        store = self.small_store(release=fixture.programs)
        if fixture.is_new:
            self.old_disk = self.put_and_lose_object(store)
            self.acknowledge(store, "/lost")
        fixture.load(store, remember=["old_disk"])

        store.restart_as(BIN)
        store.run_larder("confirm-clock")  # The status would warn that the store has been off for long.

        self.assert_healthy(store)
        self.recover(store, self.old_disk, onto=store.volumes[0])


class Remnants(LossTest, coding.CodedTest):
    """Some files of the lost object are still in the store, but they are not enough to read it."""

    def test_a_fragment_is_kept(self):
        store = self.coded_store("2+1", volumes=4)  # An object has three fragments, and needs two.
        value = self.put_coded(store, "/lost")
        *gone, kept = coding.files_of(store, "/lost")
        holder = store.volume_of(store.record("/lost")["volumes"][-1])  # It has the fragment that is kept.
        old_disk = self.move_to_old_disk(store, [file.path for file in gone])
        self.acknowledge(store, "/lost")

        # The acknowledgement survives a restore.
        self.restore_from_new_backup(store)
        self.assert_healthy(store)

        # Neither a scrub nor the removal of its volume deletes the last fragment.
        store.run_larder("scrub", "--wait")
        drain = store.run_larder("drain", "--wait", holder.address)
        self.assertIn("Keep its disks", drain.stdout)
        removal = store.run_larder("remove-volume", holder.address)
        self.assertIn("Keep its disks", removal.stdout)
        self.assertEqual(coding.files_of(store, "/lost"), [kept])
        self.assert_healthy(store)

        # The object can still be recovered.
        self.recover(store, old_disk, onto=volume_other_than(store, holder))
        self.assert_reads(store, "/lost", value)

    def store_with_quarantined_object(self, value, corrupt_offsets):
        """Stores "/lost" with two replicas, and corrupts each at its offset while no master can repair it."""
        store = self.start_s3_store(volumes=2, subvolumes=1)
        self.expect(store.put("/lost", value), 201)
        store.settle()
        store.client.close()
        store.master.stop()

        for file, offset in zip(coding.files_of(store, "/lost"), corrupt_offsets, strict=True):
            flip_in_file(file.path, offset)
            # The volume server finds the corruption when it reads that block, and quarantines the file.
            fetch("GET", url_of(store, file.path),
                  headers={"Larder-Internal": "1", "Range": f"bytes={offset}-{offset}"})
        wait_for("both are in the quarantine", lambda: len(self.quarantined(store)) == 2)
        store.start_master()
        return store

    def quarantined(self, store):
        return sorted(glob.glob(store.path("volume*/.larder/quarantine/*%*")))

    def test_a_salvageable_object_is_refused(self):
        """The replicas are corrupt in different blocks, so together they still have the complete object."""
        value = coding.content("lost", 2 * MIB)  # An object of this size has a checksum for each block.
        store = self.store_with_quarantined_object(value, corrupt_offsets=[0, MIB])

        self.expect(self.ask_master_to_acknowledge(store, "/lost"), 409)

        self.assert_reads(store, "/lost", value)

    def test_the_intact_blocks_stay_readable(self):
        value = coding.content("lost", 2 * MIB)
        store = self.store_with_quarantined_object(value, corrupt_offsets=[MIB, MIB])
        files = self.quarantined(store)

        # The acknowledgement satisfies the scrub, and removes no file.
        store.run_larder("scrub", "--wait", exit_status=1)
        self.acknowledge(store, "/lost")
        store.run_larder("scrub", "--wait")
        self.assert_healthy(store)
        self.assertEqual(self.quarantined(store), files)

        # Only one block of 32 KiB is lost, so the disks are still worth keeping.
        finished = store.run_larder("get", "--salvage", "/lost", store.path("rest"), exit_status=1)
        self.assertIn(f"{32 * 1024} of {len(value)} bytes", finished.stderr)
        store.catch_up()
        removal = store.run_larder("remove-volume", "--lost", "--allow-loss", store.volumes[0].address)
        self.assertIn("Keep its disks", removal.stdout)


class SeveralMasters(LossTest, ShardsTest, MastersTest):
    def test_an_acknowledgement_moves_with_its_key_when_a_shard_leaves(self):
        store = self.new_store(shards=2, volumes=3, replicas=2, subvolumes=1)
        staying_shard, leaving_shard = store.shards
        staying_key = store.key_of(staying_shard)
        moving_key = store.key_of(leaving_shard)
        for key in staying_key, moving_key:
            self.expect(store.put(key, "value"), 201)
        self.move_to_old_disk(store, paths_of(store, staying_key) + paths_of(store, moving_key))
        self.acknowledge(store, "--all")
        self.assert_healthy(store, "the loss of 2 objects")

        store.remove(leaving_shard)

        # The moved object neither fails the status nor holds up a drain.
        self.assert_healthy(store, "the loss of 2 objects")
        holder = store.record(moving_key)["volumes"][0]
        store.run_larder("drain", "--wait", holder)

    @real_timeouts
    @unittest.skipUnless(have_etcd(), "needs etcd 3.4 or later")
    def test_an_acknowledgement_through_a_follower_survives_a_failover(self):
        store = self.new_masters(masters=2, etcds=1, volumes=2, subvolumes=1)
        self.put_and_lose_object(store)
        [follower] = store.followers()
        store.run_larder("lost", "-m", follower.url, "--acknowledge", "/lost", master=False)

        store.writer().stop()  # writer() waits for a leader, and returns it.
        self.assertIs(store.writer(), follower)

        store.url = follower.url  # Commands now go to the new leader.
        self.assert_healthy(store)


if __name__ == "__main__":
    unittest.main()
