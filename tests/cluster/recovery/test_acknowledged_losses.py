"""`larder lost --acknowledge` takes a lost object out of health and drains, and lets it return.

An object is lost if it has no readable replica. It then makes `larder status` fail, and keeps a drain from
finishing, until an administrator acknowledges the loss. The index keeps its record, so that the files can
still come back from an old disk, which is the directory `self.old` here.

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
from harness import BIN, build_release, fetch, from_release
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

EARLIER = "bcd1197c"  # A commit of release 1.3.0.
RELEASE_1_4 = "7081097b"
ONE_LOSS = "the loss of 1 object has been acknowledged"


class LossTest(BackupTest):
    def lose_object(self, store):
        """Stores "/lost", and moves its files to an old disk."""
        self.expect(store.put("/lost", "value"), 201)
        self.move_to_old_disk(store, [file.path for file in coding.files_of(store, "/lost")])

    def move_to_old_disk(self, store, paths):
        """Moves the files out of the store, and lets `verify` notice that."""
        self.old = store.path("old")
        for path in paths:
            target = os.path.join(self.old, *path.split("/")[-3:])
            os.makedirs(os.path.dirname(target), exist_ok=True)
            shutil.move(path, target)
        store.run_larder("verify", "--settle", "1ms", exit_status=1)

    def recover_from_old_disk(self, store, volume):
        """The steps are those of larder-by-hand(7), 'Copy files from an old disk with rsync'."""
        missing = store.run_larder("verify", "--missing-files", "--settle", "1ms", exit_status=1).stdout
        run_command("rsync", "-aXu", "--ignore-missing-args", "--files-from=-", self.old, volume.dir,
                    data=missing)
        store.run_larder("scrub", "--wait")
        store.run_larder("repair", "--wait")
        self.assertEqual(store.run_larder("lost").output, "")
        wait_for("the status has no loss", lambda: not store.admin("/admin/status")["problems"])

    def acknowledge(self, store, *args):
        self.assertRegex(store.run_larder("lost", "--acknowledge", *args).stdout, "^acknowledged /")

    def assert_healthy(self, store, text=ONE_LOSS):
        def is_healthy():
            status = store.run_larder("status", exit_status=ANY)
            return status.exit_status == 0 and text in status.stdout
        wait_for("the status succeeds, and counts the loss", is_healthy, every=0.2)

    def refusal_to_acknowledge(self, store, key):
        return self.expect(fetch("POST", store.url + "/admin/acknowledge-loss?key=" + key), 409).body.decode()


class Replicas(LossTest, LockTest):
    def small_store(self, **options):
        return self.new_cluster(**{"volumes": 3, "replicas": 2, "subvolumes": 1, **options})

    def test_a_locked_version(self):
        store = self.start_s3_store(volumes=3, replicas=2, subvolumes=1)
        version = self.put({MODE: "COMPLIANCE", UNTIL: LATE})
        holder = store.volume_of(store.record(self.object_key)["volumes"][0])
        files = [os.path.join(volume.dir, name) for volume in store.volumes for name in store.files(volume)
                 if name.endswith("." + version)]
        self.move_to_old_disk(store, files)

        # The lost version cannot be deleted. It fails the status and holds up a drain, and both name the
        # remedy.
        self.assert_denied(self.s3.delete(self.object_key, versionId=version))
        self.assertIn("'larder lost --acknowledge KEY'", store.run_larder("status", exit_status=1).stdout)
        drain_output = store.run_larder("drain", "--wait", "--patience", "1s", holder.address,
                                        exit_status=1).output
        self.assertIn("'larder lost --acknowledge KEY'", drain_output)
        finished = store.run_larder("lost")
        self.assertEqual(finished.output, f"unreadable   {self.object_key}, version {version}\n")

        # `lost` accepts a key, a folder or a bucket.
        for name in "s3:/" + self.object_key, self.bucket + "/", "s3:/" + self.bucket:
            finished = store.run_larder("lost", name)
            self.assertEqual(finished.output, f"unreadable   {self.object_key}, version {version}\n")
        self.assertIn("not known to be lost", store.run_larder("lost", self.object_key + "2").stderr)

        # After the acknowledgement, the volume can be drained and removed.
        self.acknowledge(store, self.object_key)
        self.put()  # The lost version moves to another record.
        finished = store.run_larder("lost")
        self.assertEqual(finished.output, f"acknowledged {self.object_key}, version {version}\n")
        # The volume has no file of the version, so neither command advises "Keep its disks".
        self.assertNotIn("Keep", store.run_larder("drain", "--wait", holder.address).output)
        self.assertNotIn("Keep", store.run_larder("remove-volume", holder.address).output)
        holder.stop()

        # The store is healthy after a restart, and the version is still locked and unreadable.
        store.master.stop()
        store.start_master()
        self.assert_healthy(store)
        for command in ("repair", "--wait"), ("scrub", "--wait"), ("rebalance",):
            store.run_larder(*command)
        finished = store.run_larder("verify", "--settle", "1ms")
        self.assertIn("1 lost object acknowledged; all is well", finished.stdout)
        self.assert_denied(self.s3.delete(self.object_key, versionId=version))
        self.expect(self.s3.get(self.object_key, versionId=version), 503)

        # The version returns with its lock.
        self.recover_from_old_disk(store, next(volume for volume in store.volumes if volume is not holder))
        self.is_locked(version)
        self.assertNotIn("acknowledged", store.run_larder("verify", "--deep").output)

    def test_a_second_loss_is_reported_again(self):
        store = self.small_store()
        self.lose_object(store)
        procedures.run(store, "tools/manual/larder-recovery.7.md", "Acknowledge a loss", {"KEY": "lost"})
        self.assertIn(ONE_LOSS, store.run_larder("status").stdout)
        self.assertIn(ONE_LOSS, on_terminal(store, "status")[1])

        # The recovery ends the acknowledgement.
        self.recover_from_old_disk(store, store.volume_of(store.record("/lost")["volumes"][0]))
        self.move_to_old_disk(store, [file.path for file in coding.files_of(store, "/lost")])
        store.run_larder("status", exit_status=1)

    def test_a_new_object_is_not_acknowledged(self):
        store = self.small_store(master_options=["--overwrite"])
        self.lose_object(store)
        self.acknowledge(store, "/lost")
        self.expect(store.put("/lost", "new"), 200, 201, 204)
        self.move_to_old_disk(store, [file.path for file in coding.files_of(store, "/lost")])
        self.assertEqual(store.run_larder("lost").output, "unreadable   /lost\n")

    def test_a_readable_object_is_refused(self):
        store = self.small_store()
        self.lose_object(store)
        self.expect(store.put("/intact", "value"), 201)
        self.assertIn("can be read", self.refusal_to_acknowledge(store, "/intact"))

        # Only an object that is known to be lost can be acknowledged.
        finished = store.run_larder("lost", "--acknowledge", "/intact", exit_status=1)
        self.assertIn("not known to be lost", finished.stderr)
        self.assertIn("keys or --all", store.run_larder("lost", "--acknowledge", exit_status=2).stderr)
        # This internal key holds a bucket's settings.
        self.assertIn("Set those again", self.refusal_to_acknowledge(store, "/admin/s3/c/bucket"))
        self.expect(fetch("POST", store.url + "/admin/acknowledge-loss?key=/absent"), 404)

        # The index does not know that this replica is back.
        run_command("rsync", "-aX", self.old + "/", store.volume_of(store.record("/lost")["volumes"][0]).dir)
        self.assertIn("can be read", store.run_larder("lost", "--acknowledge", "/lost", exit_status=1).stderr)
        self.assertEqual(self.expect(store.get("/lost"), 200).body, b"value")

    def test_a_volume_must_be_given_up_first(self):
        store = self.small_store(replicas=1)
        self.expect(store.put("/lost", "value"), 201)
        [dead] = map(store.volume_of, store.places_with("/lost"))
        dead.kill()
        wait_state(store, dead, "down")

        # The loss can be acknowledged only after the offline volume has been given up.
        finished = store.run_larder("lost", "--acknowledge", "--all", exit_status=1)
        self.assertIn(dead.address + " is offline", finished.stderr)
        store.run_larder("remove-volume", "--lost", "--yes", dead.address)
        self.acknowledge(store, "--all")
        self.assert_healthy(store)

        # The acknowledgement survives a restore.
        backup, _ = self.backup(store)
        self.lose_index(store)
        self.start_restored(store, backup)
        self.assertNotIn("dropped", store.run_larder("verify", "--repair", exit_status=ANY).stderr)
        self.assert_healthy(store)

        # The object can still be recovered from the old disk.
        self.old = dead.dir
        self.recover_from_old_disk(store, next(volume for volume in store.volumes if volume is not dead))
        self.assertEqual(self.expect(store.get("/lost"), 200).body, b"value")

    def test_only_an_admin_may_acknowledge(self):
        store = self.small_store(master_options=credentials(self))
        url = store.url + "/admin/acknowledge-loss?key=/home/ann/a"
        # The key does not exist, so 404 shows that the request was authorized.
        for headers, status in ({}, 401), (basic(READER), 403), (basic(ANN), 403), (basic(ROOT), 404):
            self.expect(fetch("POST", url, None, headers), status)

    def test_a_loss_that_release_1_4_has_acknowledged(self):
        def run_master_of(programs):
            store.master.stop()
            store.master.argv = from_release(programs, store.master.argv)
            store.start_master()

        store = self.small_store()
        run_master_of(build_release(RELEASE_1_4))
        self.lose_object(store)
        self.acknowledge(store, "/lost")
        run_master_of(BIN)
        self.assert_healthy(store)
        self.recover_from_old_disk(store, store.volumes[0])

    def test_an_earlier_release(self):
        programs = build_release(EARLIER)
        store = self.small_store()
        self.lose_object(store)
        self.acknowledge(store, "/lost")

        # The earlier command shows the acknowledged loss.
        self.assertIn(ONE_LOSS, store.run_larder("status", programs=programs).stdout)

        # The earlier master counts the object as lost again, and cannot acknowledge it.
        store.master.stop()
        store.master.argv = from_release(programs, store.master.argv)
        store.start_master()
        wait_for("the master has counted its objects",
                 lambda: store.admin("/admin/status")["census"]["whole"])
        self.assertIn("no available replica", store.run_larder("status", exit_status=1).stdout)
        self.assertIn("too old", store.run_larder("lost", "--acknowledge", "/lost", exit_status=1).stderr)

        # If the object is recovered under that release, the acknowledgement is gone after the upgrade.
        self.recover_from_old_disk(store, store.volumes[0])
        store.master.stop()
        store.master.argv = from_release(BIN, store.master.argv)
        store.start_master()
        self.assertNotIn("loss_acknowledged", store.record("/lost"))


class Remnants(LossTest, coding.CodedTest):
    """Some files of the lost object are still in the store, but they are not enough to read it."""

    def test_a_fragment_is_kept(self):
        store = self.coded_store("2+1", volumes=4)  # An object has three fragments, and needs two.
        value = self.put_coded(store, "/lost")
        *gone, kept = coding.files_of(store, "/lost")
        holder = store.volume_of(store.record("/lost")["volumes"][2])
        self.move_to_old_disk(store, [file.path for file in gone])
        self.acknowledge(store, "/lost")

        # The acknowledgement survives a restore.
        backup, _ = self.backup(store)
        self.lose_index(store)
        self.start_restored(store, backup)
        store.run_larder("verify", "--repair", exit_status=ANY)
        self.assert_healthy(store)

        # Neither a scrub nor the removal of its volume deletes the last fragment.
        store.run_larder("scrub", "--wait")
        self.assertIn("Keep its disks", store.run_larder("drain", "--wait", holder.address).stdout)
        self.assertIn("Keep its disks", store.run_larder("remove-volume", holder.address).stdout)
        self.assertEqual(coding.files_of(store, "/lost"), [kept])
        self.assert_healthy(store)

        # The object can still be recovered.
        self.recover_from_old_disk(store, next(volume for volume in store.volumes if volume is not holder))
        self.assert_reads(store, "/lost", value)

    def store_with_quarantined_object(self, offsets):
        """Corrupts both replicas of an object that has block checksums, while no master can repair them."""
        store = self.start_s3_store(volumes=2, subvolumes=1)
        self.value = coding.content("lost", 2 * MIB)
        self.expect(store.put("/lost", self.value), 201)
        store.settle()
        store.client.close()
        store.master.stop()
        for file, offset in zip(coding.files_of(store, "/lost"), offsets):
            flip_in_file(file.path, offset)
            # The volume server finds the corruption when it reads that block, and quarantines the file.
            fetch("GET", url_of(store, file.path), None,
                  {"Larder-Internal": "1", "Range": f"bytes={offset}-{offset}"})
        wait_for("both are in the quarantine", lambda: len(self.quarantined(store)) == 2)
        store.start_master()
        return store

    def quarantined(self, store):
        return sorted(glob.glob(store.path("volume*/.larder/quarantine/*%*")))

    def test_a_salvageable_object_is_refused(self):
        """The replicas are corrupt in different blocks, so together they still have the complete object."""
        store = self.store_with_quarantined_object([0, MIB])
        self.refusal_to_acknowledge(store, "/lost")
        self.assert_reads(store, "/lost", self.value)

    def test_the_intact_blocks_stay_readable(self):
        store = self.store_with_quarantined_object([MIB, MIB])
        files = self.quarantined(store)

        # The acknowledgement satisfies the scrub, and removes no file.
        store.run_larder("scrub", "--wait", exit_status=1)
        self.acknowledge(store, "/lost")
        store.run_larder("scrub", "--wait")
        self.assert_healthy(store)
        self.assertEqual(self.quarantined(store), files)

        # Only one block of 32 KiB is lost, so the disks are still worth keeping.
        finished = store.run_larder("get", "--salvage", "/lost", store.path("rest"), exit_status=1)
        self.assertIn("32768 of 2097152 bytes", finished.stderr)
        store.catch_up()
        removal_output = store.run_larder("remove-volume", "--lost", "--yes", store.volumes[0].address).output
        self.assertIn("Keep its disks", removal_output)


class SeveralMasters(LossTest, ShardsTest, MastersTest):
    def test_shards(self):
        store = self.new_store(shards=2, volumes=3, replicas=2, subvolumes=1)
        keys = [store.key_of(shard) for shard in store.shards]
        for key in keys:
            self.expect(store.put(key, "value"), 201)
        self.move_to_old_disk(store, [file.path for key in keys for file in coding.files_of(store, key)])
        self.acknowledge(store, "--all")
        self.assert_healthy(store, "the loss of 2 objects")

        # The acknowledgements move with their keys when a shard leaves.
        store.remove(store.shards[1])
        self.assert_healthy(store, "the loss of 2 objects")
        holder = store.record(keys[1])["volumes"][0]
        store.run_larder("drain", "--wait", holder)

    @real_timeouts
    @unittest.skipUnless(have_etcd(), "needs etcd 3.4 or later")
    def test_a_follower_and_a_failover(self):
        store = self.new_masters(masters=2, etcds=1, volumes=2, subvolumes=1)
        self.lose_object(store)
        [follower] = store.followers()
        store.run_larder("lost", "-m", follower.url, "--acknowledge", "/lost", master=False)
        store.writer().stop()  # writer() waits for a leader, and returns it.
        self.assertIs(store.writer(), follower)
        store.url = follower.url
        self.assert_healthy(store)


if __name__ == "__main__":
    unittest.main()
