"""`larder lost --acknowledge` takes a lost object out of health and drains, and lets it return."""
import glob
import os
import shutil
import subprocess
import unittest

import coding
import procedures
from corruption import flip_in_file, url_of
from harness import BIN, SLOW, build_release, fetch, from_release, poll
from healing import wait_state
from locks import LATE, MODE, UNTIL, LockTest
from masters import MastersTest, have_etcd
from s3 import MIB
from s3_stores import ANN, READER, ROOT, basic, credentials
from shards import ShardsTest
from terminals import on_terminal
from timing import real_timeouts
from tool_cases import BackupTest, run
from waiting import wait_for

EARLIER = "bcd1197c"
ONE_LOSS = "the loss of 1 object has been acknowledged"


class LossTest(BackupTest):
    def lose_files(self, c):
        """Moves the files of "/lost" to an old disk."""
        self.expect(c.put("/lost", "value"), 201)
        self.move_away(c, [file.path for file in coding.files_of(c, "/lost")])

    def move_away(self, c, paths):
        self.old = c.path("old")
        for path in paths:
            target = os.path.join(self.old, *path.split("/")[-3:])
            os.makedirs(os.path.dirname(target), exist_ok=True)
            shutil.move(path, target)
        run(self, c, 1, "verify", "--settle", "1ms")

    def recover(self, c, volume):
        """The steps are those of larder-by-hand(7), 'Copy files from an old disk with rsync'."""
        missing = self.run_tool(c, 1, "verify", "--missing-files", "--settle", "1ms").stdout
        subprocess.run(["rsync", "-aXu", "--ignore-missing-args", "--files-from=-", self.old, volume.dir],
                       input=missing, check=True)
        c.larder("scrub", "--wait")
        run(self, c, 0, "repair", "--wait")
        self.assertEqual(run(self, c, 0, "lost"), "")
        wait_for("the status has no loss", lambda: not c.admin("/admin/status")["problems"])

    def acknowledge(self, c, *args):
        self.assertRegex(run(self, c, 0, "lost", "--acknowledge", *args), "^acknowledged /")

    def assert_healthy(self, c, text=ONE_LOSS):
        poll("the status succeeds, and counts the loss", 60 * SLOW, every=0.2,
             condition=lambda: (done := c.larder("status")).returncode == 0 and text.encode() in done.stdout)

    def refusal(self, c, key):
        return self.expect(fetch("POST", c.url + "/admin/acknowledge-loss?key=" + key), 409).body.decode()


class Replicas(LossTest, LockTest):
    def small_store(self, **options):
        return self.new_cluster(**{"volumes": 3, "replicas": 2, "subvolumes": 1, **options})

    def test_a_locked_version(self):
        c = self.store(volumes=3, replicas=2, subvolumes=1)
        version = self.put({MODE: "COMPLIANCE", UNTIL: LATE})
        holder = c.volume_of(c.record(self.object_key)["volumes"][0])
        files = [os.path.join(volume.dir, name) for volume in c.volumes for name in c.files(volume)
                 if name.endswith("." + version)]
        self.move_away(c, files)
        self.denied(self.s3.delete(self.object_key, versionId=version))
        self.assertIn("'larder lost --acknowledge KEY'", run(self, c, 1, "status"))
        said = run(self, c, 1, "drain", "--wait", "--patience", "1s", holder.address)
        self.assertIn("'larder lost --acknowledge KEY'", said)
        self.assertEqual(run(self, c, 0, "lost"), f"unreadable   {self.object_key}, version {version}\n")

        for name in "s3:/" + self.object_key, self.bucket + "/", "s3:/" + self.bucket:
            self.assertEqual(run(self, c, 0, "lost", name),
                             f"unreadable   {self.object_key}, version {version}\n")
        self.assertIn("not known to be lost", run(self, c, 0, "lost", self.object_key + "2"))

        self.acknowledge(c, self.object_key)
        self.put()  # The lost version moves to another record.
        self.assertEqual(run(self, c, 0, "lost"), f"acknowledged {self.object_key}, version {version}\n")
        self.assertNotIn("Keep", run(self, c, 0, "drain", "--wait", holder.address))
        self.assertNotIn("Keep", run(self, c, 0, "remove-volume", holder.address))
        holder.stop()
        c.master.stop()
        c.start_master()
        self.assert_healthy(c)
        for command in ("repair", "--wait"), ("scrub", "--wait"), ("rebalance",):
            run(self, c, 0, *command)
        self.assertIn("1 lost object acknowledged; all is well", run(self, c, 0, "verify", "--settle", "1ms"))
        self.denied(self.s3.delete(self.object_key, versionId=version))
        self.expect(self.s3.get(self.object_key, versionId=version), 503)

        self.recover(c, next(volume for volume in c.volumes if volume is not holder))
        self.is_locked(version)
        self.assertNotIn("acknowledged", run(self, c, 0, "verify", "--deep"))

    def test_a_second_loss_is_reported_again(self):
        c = self.small_store()
        self.lose_files(c)
        procedures.run(c, "tools/manual/larder-recovery.7.md", "Acknowledge a loss", {"KEY": "lost"})
        self.assertIn(ONE_LOSS, run(self, c, 0, "status"))
        self.assertIn(ONE_LOSS, on_terminal(c, "status")[1])
        self.recover(c, c.volume_of(c.record("/lost")["volumes"][0]))
        self.move_away(c, [file.path for file in coding.files_of(c, "/lost")])
        run(self, c, 1, "status")

    def test_a_new_object_is_not_acknowledged(self):
        c = self.small_store(master_options=["--overwrite"])
        self.lose_files(c)
        self.acknowledge(c, "/lost")
        self.expect(c.put("/lost", "new"), 200, 201, 204)
        self.move_away(c, [file.path for file in coding.files_of(c, "/lost")])
        self.assertEqual(run(self, c, 0, "lost"), "unreadable   /lost\n")

    def test_a_readable_object_is_refused(self):
        c = self.small_store()
        self.lose_files(c)
        self.expect(c.put("/intact", "value"), 201)
        self.assertIn("can be read", self.refusal(c, "/intact"))
        self.assertIn("not known to be lost", run(self, c, 1, "lost", "--acknowledge", "/intact"))
        self.assertIn("keys or --all", run(self, c, 2, "lost", "--acknowledge"))
        self.assertIn("Set those again", self.refusal(c, "/admin/s3/c/bucket"))
        self.expect(fetch("POST", c.url + "/admin/acknowledge-loss?key=/absent"), 404)
        # The index does not know that this replica is back.
        subprocess.run(["rsync", "-aX", self.old + "/", c.volume_of(c.record("/lost")["volumes"][0]).dir],
                       check=True)
        self.assertIn("can be read", run(self, c, 1, "lost", "--acknowledge", "/lost"))
        self.assertEqual(self.expect(c.get("/lost"), 200).body, b"value")

    def test_a_volume_must_be_given_up_first(self):
        c = self.small_store(replicas=1)
        self.expect(c.put("/lost", "value"), 201)
        [dead] = map(c.volume_of, c.places_with("/lost"))
        dead.kill()
        wait_state(c, dead, "down")
        self.assertIn(dead.address + " is offline", run(self, c, 1, "lost", "--acknowledge", "--all"))
        run(self, c, 0, "remove-volume", "--lost", "--yes", dead.address)
        self.acknowledge(c, "--all")
        self.assert_healthy(c)

        backup, _ = self.backup(c)
        self.lose_index(c)
        self.start_restored(c, backup)
        self.assertNotIn(b"dropped", c.larder("verify", "--repair").stderr)
        self.assert_healthy(c)
        self.old = dead.dir
        self.recover(c, next(volume for volume in c.volumes if volume is not dead))
        self.assertEqual(self.expect(c.get("/lost"), 200).body, b"value")

    def test_only_an_admin_may_acknowledge(self):
        c = self.small_store(master_options=credentials(self))
        url = c.url + "/admin/acknowledge-loss?key=/home/ann/a"
        for headers, status in ({}, 401), (basic(READER), 403), (basic(ANN), 403), (basic(ROOT), 404):
            self.expect(fetch("POST", url, None, headers), status)

    def test_a_loss_that_release_1_4_has_acknowledged(self):
        def run_master_of(programs):
            c.master.stop()
            c.master.argv = from_release(programs, c.master.argv)
            c.start_master()
        c = self.small_store()
        run_master_of(build_release("7081097b"))
        self.lose_files(c)
        self.acknowledge(c, "/lost")
        run_master_of(BIN)
        self.assert_healthy(c)
        self.recover(c, c.volumes[0])

    def test_an_earlier_release(self):
        programs = build_release(EARLIER)
        c = self.small_store()
        self.lose_files(c)
        self.acknowledge(c, "/lost")

        # The earlier command shows the acknowledged loss.
        done = subprocess.run([programs + "/larder", "status", "-m", c.url], capture_output=True, text=True)
        self.assertEqual((done.returncode, ONE_LOSS in done.stdout), (0, True), done)

        # The earlier master counts the object as lost again, and cannot acknowledge it.
        c.master.stop()
        c.master.argv = from_release(programs, c.master.argv)
        c.start_master()
        wait_for("the master has counted its objects", lambda: c.admin("/admin/status")["census"]["whole"])
        self.assertIn("no available replica", run(self, c, 1, "status"))
        self.assertIn("too old", run(self, c, 1, "lost", "--acknowledge", "/lost"))

        # If the object is recovered under that release, the acknowledgement is gone after the upgrade.
        self.recover(c, c.volumes[0])
        c.master.stop()
        c.master.argv = from_release(BIN, c.master.argv)
        c.start_master()
        self.assertNotIn("loss_acknowledged", c.record("/lost"))


class Remnants(LossTest, coding.CodedTest):
    def test_a_fragment_is_kept(self):
        c = self.coded_store("2+1", volumes=4)
        value = self.put_coded(c, "/lost")
        *gone, kept = coding.files_of(c, "/lost")
        holder = c.volume_of(c.record("/lost")["volumes"][2])
        self.move_away(c, [file.path for file in gone])
        self.acknowledge(c, "/lost")

        # The acknowledgement survives a restore.
        backup, _ = self.backup(c)
        self.lose_index(c)
        self.start_restored(c, backup)
        c.larder("verify", "--repair")
        self.assert_healthy(c)

        # Neither a scrub nor the removal of its volume deletes the last fragment.
        run(self, c, 0, "scrub", "--wait")
        self.assertIn("Keep its disks", run(self, c, 0, "drain", "--wait", holder.address))
        self.assertIn("Keep its disks", run(self, c, 0, "remove-volume", holder.address))
        self.assertEqual(coding.files_of(c, "/lost"), [kept])
        self.assert_healthy(c)

        # The object can still be recovered.
        self.recover(c, next(volume for volume in c.volumes if volume is not holder))
        self.reads(c, "/lost", value)

    def quarantine(self, offsets):
        """Corrupts both replicas of an object that has block checksums, while no master can repair them."""
        c, self.value = self.store(volumes=2, subvolumes=1), coding.content("lost", 2 * MIB)
        self.expect(c.put("/lost", self.value), 201)
        c.settle()
        c.client.close()
        c.master.stop()
        for file, offset in zip(coding.files_of(c, "/lost"), offsets):
            flip_in_file(file.path, offset)
            fetch("GET", url_of(c, file.path), None,
                  {"Larder-Internal": "1", "Range": f"bytes={offset}-{offset}"})
        wait_for("both are in the quarantine", lambda: len(self.quarantined(c)) == 2)
        c.start_master()
        return c

    def quarantined(self, c):
        return sorted(glob.glob(c.path("volume*/.larder/quarantine/*%*")))

    def test_a_salvageable_object_is_refused(self):
        c = self.quarantine([0, MIB])
        self.refusal(c, "/lost")
        self.reads(c, "/lost", self.value)

    def test_the_intact_blocks_stay_readable(self):
        c = self.quarantine([MIB, MIB])
        files = self.quarantined(c)
        run(self, c, 1, "scrub", "--wait")
        self.acknowledge(c, "/lost")
        run(self, c, 0, "scrub", "--wait")
        self.assert_healthy(c)
        self.assertEqual(self.quarantined(c), files)
        self.assertIn("32768 of 2097152 bytes", run(self, c, 1, "get", "--salvage", "/lost", c.path("rest")))
        c.catch_up()
        said = run(self, c, 0, "remove-volume", "--lost", "--yes", c.volumes[0].address)
        self.assertIn("Keep its disks", said)


class SeveralMasters(LossTest, ShardsTest, MastersTest):
    def test_shards(self):
        c = self.new_store(shards=2, volumes=3, replicas=2, subvolumes=1)
        keys = [c.key_of(shard) for shard in c.shards]
        for key in keys:
            self.expect(c.put(key, "value"), 201)
        self.move_away(c, [file.path for key in keys for file in coding.files_of(c, key)])
        self.acknowledge(c, "--all")
        self.assert_healthy(c, "the loss of 2 objects")
        c.remove(c.shards[1])
        self.assert_healthy(c, "the loss of 2 objects")
        holder = c.record(keys[1])["volumes"][0]
        run(self, c, 0, "drain", "--wait", holder)

    @real_timeouts
    @unittest.skipUnless(have_etcd(), "needs etcd 3.4 or later")
    def test_a_follower_and_a_failover(self):
        c = self.new_masters(masters=2, etcds=1, volumes=2, subvolumes=1)
        self.lose_files(c)
        [follower] = c.followers()
        self.run_tool(c, 0, "lost", "-m", follower.url, "--acknowledge", "/lost", master=False)
        c.writer().stop()
        self.assertIs(c.writer(), follower)
        c.url = follower.url
        self.assert_healthy(c)


if __name__ == "__main__":
    unittest.main()
