"""Status, metrics, the console and `repair --wait` agree with the disks when disks or volumes go.

A "disk" here is a subvolume, which is a directory of a volume such as sv00. The census is the master's count
of the keys by their number of available replicas, and "below" counts the under-replicated keys.

The module `replicas` reads the disks without larder. Its under_replicated() returns the keys that have too
few intact files, and assert_healthy() checks both the status and the disks. wait_recorded() waits until the
indexes know the identity of every disk, without which a master could not notice a replacement.
"""
import glob
import os
import shutil
import unittest

import replicas
from command_runner import ANY
from console import Console
from harness import ClusterTest
from masters import MastersTest
from shards import ShardsTest
from timing import races, racing
from waiting import wait_for, wait_for_log

NO_FREE_SPACE = ["--reserve", "1000TiB"]  # No disk is this large, so the volume accepts no replica.


def stop_and_replace_disk(volume, disk):
    """Leaves the volume stopped with an empty disk. As in the manual's procedure, this also deletes the
    volume's record of the ID that the disk must have."""
    volume.stop()
    os.remove(f"{volume.dir}/.larder/subvolumes/{disk}")
    shutil.rmtree(f"{volume.dir}/{disk}")
    os.mkdir(f"{volume.dir}/{disk}")


def remove_last_options(volume, options):
    volume.argv = volume.argv[:-len(options)]


def status_text(cluster):
    """Returns the output of `larder status` for a wait, during which the store may or may not be healthy."""
    return cluster.run_larder("status", exit_status=ANY).stdout


def wait_for_under_replicated(cluster, expected):
    """Waits until a complete census has found that many under-replicated keys, and returns the census."""
    def counted():
        census = cluster.admin("/admin/status")["census"]
        return census if census["whole"] and census["below"] == expected else None
    return wait_for("status counts %d under-replicated keys" % expected, counted, every=0.1)


class ReplacedTest(ClusterTest):
    def test_repair_starts_by_itself_after_a_master_restart(self):
        cluster = self.new_cluster(volumes=3, subvolumes=2)
        objects = replicas.fill(cluster)
        wait_for_under_replicated(cluster, 0)
        replicas.wait_recorded(cluster, [cluster.master])

        # The disk is replaced while the master is down.
        cluster.master.kill()
        stop_and_replace_disk(cluster.volumes[0], "sv00")
        cluster.volumes[0].start()
        self.assertTrue(replicas.under_replicated(cluster, objects))

        cluster.start_master()

        wait_for("the disk is refilled", lambda: not replicas.under_replicated(cluster, objects), every=0.1)
        self.assertIn("disk=sv00 event=disk-replaced", cluster.master.log_text())

    @races  # The commands must wait for the repair themselves.
    def test_a_disk_that_is_lost_together_with_the_index_is_refilled(self):
        cluster = self.new_cluster(volumes=3, subvolumes=2)
        objects = replicas.fill(cluster)
        cluster.run_larder("backup", cluster.path("backup"))

        # The index and a disk are lost at the same time.
        cluster.master.stop()
        shutil.rmtree(cluster.path("index"))
        stop_and_replace_disk(cluster.volumes[0], "sv00")
        cluster.volumes[0].start()
        self.assertTrue(replicas.under_replicated(cluster, objects))

        # The restored index notices the new disk, and refills it.
        cluster.run_larder("restore", cluster.path("backup"), "--db", cluster.path("index"), master=False)
        cluster.master.start()
        cluster.run_larder("verify", "--repair")
        cluster.run_larder("repair", "--wait")
        replicas.assert_healthy(cluster, objects)

    def test_replicas_count_as_missing_until_they_are_copied(self):
        """The new disk is too full to take them, so the count can be compared with the files."""
        cluster = self.new_cluster(volumes=3, subvolumes=2)
        objects = replicas.fill(cluster)
        wait_for_under_replicated(cluster, 0)

        # The repair cannot refill the new disk, and says so.
        volume = cluster.volumes[0]
        stop_and_replace_disk(volume, "sv01")
        volume.argv += NO_FREE_SPACE
        volume.start()
        missing = len(replicas.under_replicated(cluster, objects))
        wait_for_log(cluster.master, "event=disk-replaced")
        cluster.run_larder("repair", "--wait", "--patience", "1s", exit_status=1)
        wait_for_under_replicated(cluster, missing)

        # After a crash of the master, the status, the metrics and the console still count the missing
        # replicas.
        cluster.master.kill()
        with racing():  # The status must be right from the first moment.
            cluster.start_master()
        cluster.run_larder("status", exit_status=1)
        wait_for_under_replicated(cluster, missing)
        self.assertEqual(replicas.metric(cluster.master, "larder_keys_below"), missing)
        with Console(cluster) as console:
            console.wait_for_text(f"{missing} of {len(objects)} objects have fewer than 3 available replicas")
            self.assertNotIn("is safe", console.text())

        # The repair finishes once the disk has space.
        volume.stop()
        remove_last_options(volume, NO_FREE_SPACE)
        with racing():  # The command must wait for the repair itself.
            volume.start()
        cluster.run_larder("repair", "--wait")
        replicas.assert_healthy(cluster, objects)

    def test_objects_that_lost_their_only_replica_are_reported_as_lost(self):
        cluster = self.new_cluster(volumes=1, subvolumes=2)
        objects = replicas.fill(cluster)
        wait_for_under_replicated(cluster, 0)

        stop_and_replace_disk(cluster.volumes[0], "sv01")
        cluster.volumes[0].start()

        lost = len(replicas.under_replicated(cluster, objects))
        census = wait_for_under_replicated(cluster, lost)
        with_no_replica, with_one_replica = census["copies"]
        self.assertEqual(with_no_replica, lost)
        self.assertEqual(with_one_replica, len(objects) - lost)
        self.assertIn("lost with a disk", cluster.run_larder("status", exit_status=1).stdout)

    def test_the_replicas_of_a_volume_that_comes_back_empty_are_recreated(self):
        cluster = self.new_cluster(volumes=3, replicas=2, subvolumes=2)
        objects = replicas.fill(cluster)
        cluster.volumes[0].kill()
        shutil.rmtree(cluster.volumes[0].dir)
        cluster.volumes[0].start()
        wait_for("the other volumes have all replicas",
                 lambda: not replicas.under_replicated(cluster, objects), every=0.1)


class ReplacedWithShardsTest(ShardsTest):
    def test_every_shard_refills_the_disk(self):
        """One shard is down during the replacement, and notices it after its restart."""
        cluster = self.new_store(shards=2, volumes=3, subvolumes=2)
        objects = replicas.fill(cluster)
        second = cluster.shards[1]
        replicas.wait_recorded(cluster, cluster.shards)
        second.kill()
        stop_and_replace_disk(cluster.volumes[0], "sv00")
        cluster.volumes[0].start()

        # The first shard repairs its own keys, but the store is not yet healthy.
        keys_of_first = set(cluster.own_keys(cluster.master))
        wait_for("the first shard has copied its replicas",
                 lambda: keys_of_first.isdisjoint(replicas.under_replicated(cluster, objects)), every=0.1)
        self.assertTrue(replicas.under_replicated(cluster, objects))
        cluster.run_larder("status", exit_status=1)

        # The second shard repairs the rest after its restart.
        with racing():  # The command must wait for the repair itself.
            second.start()
        cluster.wait_connected()
        cluster.run_larder("repair", "--wait")
        replicas.assert_healthy(cluster, objects)


class ReplacedWithMastersTest(MastersTest):
    def test_a_new_leader_finishes_the_repair(self):
        cluster = self.new_masters(masters=2, volumes=3, subvolumes=2)
        objects = replicas.fill(cluster)
        leader = cluster.writer()
        follower = cluster.followers()[0]
        replicas.wait_recorded(cluster, cluster.masters)

        # The new disk is too full to be refilled, and both masters count the missing replicas.
        volume = cluster.volumes[0]
        stop_and_replace_disk(volume, "sv01")
        volume.argv += NO_FREE_SPACE
        volume.start()
        missing = len(replicas.under_replicated(cluster, objects))
        for master in (leader, follower):
            wait_for("%s counts the missing replicas" % master.name,
                     lambda master=master: replicas.metric(master, "larder_keys_below") == missing, every=0.1)

        # The disk gets space only after the leader has stopped.
        leader.stop()
        volume.stop()
        remove_last_options(volume, NO_FREE_SPACE)
        volume.start()
        self.assertIs(cluster.writer(), follower)
        leader.start()
        cluster.wait_master_ready()
        wait_for("the new leader can write to the restarted volume",
                 lambda: all(volume["state"] == "up"
                             for volume in cluster.admin("/admin/volumes", follower)["volumes"]))

        # The new leader refills it.
        cluster.run_larder("repair", "--wait")
        self.assertEqual(replicas.under_replicated(cluster, objects), [])

        def is_healthy_at(master):
            return cluster.run_larder("status", "-m", master.url, exit_status=ANY).exit_status == 0

        for master in cluster.masters:
            wait_for(f"{master.name} reports a healthy store", lambda master=master: is_healthy_at(master),
                     every=0.2)

    def test_a_follower_remembers_the_disks_across_a_restart(self):
        cluster = self.new_masters(masters=2, etcds=1, volumes=3, subvolumes=2)
        objects = replicas.fill(cluster)
        leader = cluster.writer()
        follower = cluster.followers()[0]
        replicas.wait_recorded(cluster, [follower])

        # The disk is replaced while both masters are down.
        follower.kill()
        leader.stop()
        stop_and_replace_disk(cluster.volumes[0], "sv01")
        cluster.volumes[0].start()
        self.assertTrue(replicas.under_replicated(cluster, objects))

        follower.start()

        wait_for("the disk is refilled", lambda: not replicas.under_replicated(cluster, objects), every=0.1)
        self.assertIn("disk=sv01 event=disk-replaced", follower.log_text())


class CorruptTest(ClusterTest):
    def test_an_object_without_an_intact_replica_is_reported_as_unreadable(self):
        cluster = self.new_cluster(volumes=3, subvolumes=2)
        data = os.urandom(200)
        self.assertEqual(cluster.put("/object", data).status, 201)
        cluster.wait_idle()

        # All three replicas are corrupted.
        # A file's name is its key in base64, which here begins with "L2".
        files = [path for volume in cluster.volumes
                 for path in glob.glob(volume.dir + "/**/L2*", recursive=True)]
        self.assertEqual(len(files), 3)
        for path in files:
            with open(path, "r+b") as file:
                file.write(bytes([data[0] ^ 1]))

        # The scrub, the status and the repair report the object as unreadable, and promise no copy.
        cluster.run_larder("scrub", "--wait", "--patience", "1s", exit_status=1)
        wait_for("it counts as unreadable",
                 lambda: replicas.metric(cluster.master, "larder_keys_unreadable") == 1, every=0.1)
        status = cluster.run_larder("status", exit_status=1).stdout
        self.assertIn("1 of 1 objects have no available replica", status.splitlines()[0])
        self.assertNotIn("is copying", status)
        repair = cluster.run_larder("repair", "--wait", "--patience", "1s", exit_status=1)
        self.assertIn("lost with a disk or corrupted", repair.stderr)


class DownTest(ClusterTest):
    def test_a_volume_whose_disks_are_swapped_is_not_called_down(self):
        cluster = self.new_cluster(volumes=3, subvolumes=2)
        replicas.fill(cluster)
        volume = cluster.volumes[0]
        volume.stop()
        os.rename(volume.dir + "/sv00", volume.dir + "/swap")
        os.rename(volume.dir + "/sv01", volume.dir + "/sv00")
        os.rename(volume.dir + "/swap", volume.dir + "/sv01")
        volume.start()

        wait_for("the status names the disks", lambda: "2 disks are down" in status_text(cluster))
        self.assertNotIn("Start the volume server", cluster.run_larder("status", exit_status=1).stdout)

    def test_a_missing_quorum_is_reported_first(self):
        cluster = self.new_cluster(volumes=3, replicas=1, subvolumes=2)
        replicas.fill(cluster)
        for server in [cluster.master] + cluster.volumes[1:]:
            server.stop()
        cluster.master.start()

        cause = "writes are refused: fewer than half of the volumes"
        wait_for("the status begins with the cause", lambda: status_text(cluster).startswith(cause))

    def test_a_working_disk_cannot_be_given_up(self):
        cluster = self.new_cluster(volumes=3, subvolumes=2)
        replicas.fill(cluster)
        disk = cluster.volumes[0].address + "/sv01"

        refusal = cluster.run_larder("remove-volume", "--lost", disk, exit_status=1)

        self.assertIn("unmount it first", refusal.stderr)

    def test_a_failed_disk_is_reported_and_can_be_given_up(self):
        cluster = self.new_cluster(volumes=3, subvolumes=2)
        objects = replicas.fill(cluster)
        volume = cluster.volumes[0]
        disk = volume.address + "/sv01"

        os.rename(volume.dir + "/sv01", cluster.path("failed"))

        # The repair and the status count the missing replicas, and advise giving up only the disk.
        missing = len(replicas.under_replicated(cluster, objects))
        wait_for_under_replicated(cluster, missing)
        sentence = "%d of %d objects have fewer than 3 available replicas" % (missing, len(objects))
        repair = cluster.run_larder("repair", "--wait", exit_status=1)
        status = cluster.run_larder("status", exit_status=1)
        self.assertIn("; %d under-replicated" % missing, repair.stdout)
        for text in (repair.stderr, status.stdout):
            self.assertIn(sentence, text)
            self.assertIn("remove-volume --lost HOST:PORT/svXX", text)
            self.assertNotIn("--lost HOST:PORT'", text)

        # The failed disk can be given up, but only with --lost.
        refusal = cluster.run_larder("remove-volume", disk, exit_status=1)
        self.assertIn("--lost", refusal.stderr)
        removal = cluster.run_larder("remove-volume", "--lost", disk)
        self.assertIn("or add a volume", removal.stdout)


class RemovedTest(ClusterTest):
    def test_a_removed_volume_stays_out(self):
        cluster = self.new_cluster(volumes=2, replicas=2, master_options=["--grace", "0s"])
        volume = cluster.new_volume(options=["--master", cluster.master.address])

        def is_listed():
            return volume.address in [entry["name"] for entry in cluster.admin("/admin/volumes")["volumes"]]

        def restart_to_register():
            """A volume registers when it starts, just as it does every minute."""
            volume.stop()
            # The volume logs " base=" for an accepted and for a refused registration.
            before = volume.log_text().count(" base=")
            volume.start()
            wait_for_log(volume, " base=", count=before + 1)

        wait_for("it has registered", is_listed)
        cluster.run_larder("drain", "--wait", volume.address)
        cluster.run_larder("remove-volume", volume.address)

        # The master refuses its registration, also after a restart.
        restart_to_register()
        self.assertFalse(is_listed())
        self.assertRegex(volume.log_text(), "was removed from the store.*larder add-volume " + volume.address)
        cluster.master.stop()
        cluster.start_master()
        restart_to_register()
        self.assertFalse(is_listed())

        # Only add-volume lets it in again.
        cluster.run_larder("add-volume", volume.address)
        restart_to_register()
        self.assertTrue(is_listed())
        _, log_after_last_refusal = volume.log_text().rsplit("was removed", 1)
        self.assertIn("result=registered", log_after_last_refusal)


if __name__ == "__main__":
    unittest.main()
