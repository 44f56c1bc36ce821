"""Status, metrics, the console and `repair --wait` agree with the disks when disks or volumes go."""
import glob
import os
import shutil
import subprocess
import unittest

import replicas
from console import Console
from harness import BIN, ClusterTest
from masters import MastersTest
from shards import ShardsTest
from timing import races, racing
from waiting import wait_for


def replace_disk(volume, disk):
    volume.stop()
    os.remove("%s/.larder/subvolumes/%s" % (volume.dir, disk))
    shutil.rmtree("%s/%s" % (volume.dir, disk))
    os.mkdir("%s/%s" % (volume.dir, disk))


def count_below(cluster, expected):
    def counted():
        census = cluster.admin("/admin/status")["census"]
        return census if census["whole"] and census["below"] == expected else None
    return wait_for("status counts %d under-replicated keys" % expected, counted, within=20, every=0.1)


class ReplacedTest(ClusterTest):
    def test_repair_starts_by_itself_after_a_master_restart(self):
        c = self.new_cluster(volumes=3, subvolumes=2)
        objects = replicas.fill(c)
        count_below(c, 0)
        replicas.wait_recorded(c, [c.master])
        c.master.kill()
        replace_disk(c.volumes[0], "sv00")
        c.volumes[0].start()
        self.assertTrue(replicas.short(c, objects))
        c.start_master()
        wait_for("the disk is refilled", lambda: not replicas.short(c, objects), within=20, every=0.1)
        self.assertIn("disk=sv00 event=disk-replaced", c.master.log_text())

    @races  # The commands must wait for the repair themselves.
    def test_a_disk_is_replaced_while_the_index_is_restored(self):
        c = self.new_cluster(volumes=3, subvolumes=2)
        objects = replicas.fill(c)
        self.assertEqual(c.larder("backup", c.path("backup")).returncode, 0)

        # The index and a disk are lost at the same time.
        c.master.stop()
        shutil.rmtree(c.path("index"))
        replace_disk(c.volumes[0], "sv00")
        c.volumes[0].start()
        self.assertTrue(replicas.short(c, objects))

        # The restored index notices the new disk, and refills it.
        subprocess.run([BIN + "/larder", "restore", c.path("backup"), "--db", c.path("index")],
                       check=True, capture_output=True)
        c.master.start()
        self.assertEqual(c.larder("verify", "--repair").returncode, 0)
        self.assertEqual(c.larder("repair", "--wait").returncode, 0)
        replicas.confirm(c, objects)

    def test_replicas_count_as_missing_until_they_are_copied(self):
        """The new disk is too full to take them, so the count can be compared with the files."""
        c = self.new_cluster(volumes=3, subvolumes=2)
        objects = replicas.fill(c)
        count_below(c, 0)

        # The repair cannot refill the new disk, and says so.
        volume = c.volumes[0]
        replace_disk(volume, "sv01")
        volume.argv += ["--reserve", "1000TiB"]
        volume.start()
        missing = len(replicas.short(c, objects))
        wait_for("the master has noticed the new disk",
                 lambda: "event=disk-replaced" in c.master.log_text(), within=20)
        self.assertEqual(c.larder("repair", "--wait", "--patience", "1s").returncode, 1)
        count_below(c, missing)

        # After a crash of the master, the status, the metrics and the console still count the missing
        # replicas.
        c.master.kill()
        with racing():  # The status must be right from the first moment.
            c.start_master()
        self.assertEqual(c.larder("status").returncode, 1)
        count_below(c, missing)
        self.assertEqual(replicas.metric(c.master, "larder_keys_below"), missing)
        with Console(c) as console:
            console.shows("%d of %d objects have fewer than 3 available replicas" % (missing, len(objects)))
            self.assertNotIn("is safe", console.text())

        # The repair finishes once the disk has space.
        volume.stop()
        del volume.argv[-2:]
        with racing():  # The command must wait for the repair itself.
            volume.start()
        self.assertEqual(c.larder("repair", "--wait").returncode, 0)
        replicas.confirm(c, objects)

    def test_objects_that_lost_their_only_replica(self):
        c = self.new_cluster(volumes=1, subvolumes=2)
        objects = replicas.fill(c)
        count_below(c, 0)
        replace_disk(c.volumes[0], "sv01")
        c.volumes[0].start()
        lost = len(replicas.short(c, objects))
        self.assertEqual(count_below(c, lost)["copies"], [lost, len(objects) - lost])
        self.assertIn(b"lost with a disk", c.larder("status").stdout)

    def test_a_volume_that_comes_back_empty(self):
        c = self.new_cluster(volumes=3, replicas=2, subvolumes=2)
        objects = replicas.fill(c)
        c.volumes[0].kill()
        shutil.rmtree(c.volumes[0].dir)
        c.volumes[0].start()
        wait_for("the other volumes have all replicas",
                 lambda: not replicas.short(c, objects), within=20, every=0.1)


class ReplacedWithShardsTest(ShardsTest):
    def test_every_shard_refills_the_disk(self):
        """One shard is down during the replacement, and notices it after its restart."""
        c = self.new_store(shards=2, volumes=3, subvolumes=2)
        objects = replicas.fill(c)
        second = c.shards[1]
        replicas.wait_recorded(c, c.shards)
        second.kill()
        replace_disk(c.volumes[0], "sv00")
        c.volumes[0].start()

        # The first shard repairs its own keys, but the store is not yet healthy.
        own = set(c.own_keys(c.master))
        wait_for("the first shard has copied its replicas",
                 lambda: not own & set(replicas.short(c, objects)), every=0.1)
        self.assertTrue(replicas.short(c, objects))
        self.assertEqual(c.larder("status").returncode, 1)

        # The second shard repairs the rest after its restart.
        with racing():  # The command must wait for the repair itself.
            second.start()
        c.wait_connected()
        repair = c.larder("repair", "--wait")
        self.assertEqual(repair.returncode, 0, repair.stderr)
        replicas.confirm(c, objects)


class ReplacedWithMastersTest(MastersTest):
    def test_a_new_leader_finishes_the_repair(self):
        c = self.new_masters(masters=2, volumes=3, subvolumes=2)
        objects = replicas.fill(c)
        leader, follower = c.writer(), c.followers()[0]
        replicas.wait_recorded(c, c.masters)

        # The new disk is too full to be refilled, and both masters count the missing replicas.
        volume = c.volumes[0]
        replace_disk(volume, "sv01")
        volume.argv += ["--reserve", "1000TiB"]
        volume.start()
        missing = len(replicas.short(c, objects))
        for master in (leader, follower):
            wait_for("%s counts the missing replicas" % master.name,
                     lambda m=master: replicas.metric(m, "larder_keys_below") == missing, every=0.1)

        # The disk gets space only after the leader has stopped.
        leader.stop()
        volume.stop()
        del volume.argv[-2:]
        volume.start()
        self.assertIs(c.writer(), follower)
        leader.start()
        c.wait_master_ready()
        wait_for("the new leader can write to the restarted volume",
                 lambda: all(v["state"] == "up" for v in c.admin("/admin/volumes", follower)["volumes"]))

        # The new leader refills it.
        repair = c.larder("repair", "--wait")
        self.assertEqual(repair.returncode, 0, repair.stderr)
        self.assertEqual(replicas.short(c, objects), [])
        for master in c.masters:
            wait_for("%s reports a healthy store" % master.name,
                     lambda m=master: c.larder("status", "-m", m.url).returncode == 0, every=0.2)

    def test_a_follower_remembers_the_disks_across_a_restart(self):
        c = self.new_masters(masters=2, etcds=1, volumes=3, subvolumes=2)
        objects = replicas.fill(c)
        leader, follower = c.writer(), c.followers()[0]
        replicas.wait_recorded(c, [follower])
        follower.kill()
        leader.stop()
        replace_disk(c.volumes[0], "sv01")
        c.volumes[0].start()
        self.assertTrue(replicas.short(c, objects))
        follower.start()
        wait_for("the disk is refilled", lambda: not replicas.short(c, objects), every=0.1)
        self.assertIn("disk=sv01 event=disk-replaced", follower.log_text())


class CorruptTest(ClusterTest):
    def test_an_object_without_an_intact_replica(self):
        c = self.new_cluster(volumes=3, subvolumes=2)
        data = os.urandom(200)
        self.assertEqual(c.put("/object", data).status, 201)
        c.wait_idle()

        # All three replicas are corrupted.
        files = [path for volume in c.volumes for path in glob.glob(volume.dir + "/**/L2*", recursive=True)]
        self.assertEqual(len(files), 3)
        for path in files:
            with open(path, "r+b") as f:
                f.write(bytes([data[0] ^ 1]))

        # The scrub, the status and the repair report the object as unreadable, and promise no copy.
        self.assertEqual(c.larder("scrub", "--wait", "--patience", "1s").returncode, 1)
        wait_for("it counts as unreadable",
                 lambda: replicas.metric(c.master, "larder_keys_unreadable") == 1, every=0.1)
        status = c.larder("status").stdout.decode()
        self.assertIn("1 of 1 objects have no available replica", status.splitlines()[0])
        self.assertNotIn("is copying", status)
        repair = c.larder("repair", "--wait", "--patience", "1s")
        self.assertEqual(repair.returncode, 1)
        self.assertIn(b"lost with a disk or corrupted", repair.stderr)


class DownTest(ClusterTest):
    def test_a_volume_whose_disks_are_swapped_is_not_called_down(self):
        c = self.new_cluster(volumes=3, subvolumes=2)
        replicas.fill(c)
        volume = c.volumes[0]
        volume.stop()
        for old, new in (("sv00", "swap"), ("sv01", "sv00"), ("swap", "sv01")):
            os.rename(volume.dir + "/" + old, volume.dir + "/" + new)
        volume.start()
        wait_for("status names the disks",
                 lambda: b"2 disks are down" in c.larder("status").stdout, within=20)
        self.assertNotIn(b"Start the volume server", c.larder("status").stdout)

    def test_a_missing_quorum_is_reported_first(self):
        c = self.new_cluster(volumes=3, replicas=1, subvolumes=2)
        replicas.fill(c)
        for server in [c.master] + c.volumes[1:]:
            server.stop()
        c.master.start()
        wait_for("status begins with the cause", lambda: c.larder("status").stdout.startswith(
            b"writes are refused: fewer than half of the volumes"), within=20)

    def test_one_disk_is_down(self):
        c = self.new_cluster(volumes=3, subvolumes=2)
        objects = replicas.fill(c)
        volume = c.volumes[0]
        refused = c.larder("remove-volume", "--lost", volume.address + "/sv01")
        self.assertEqual(refused.returncode, 1)

        # The repair and the status count the missing replicas, and advise giving up only the disk.
        os.rename(volume.dir + "/sv01", c.path("failed"))
        missing = len(replicas.short(c, objects))
        count_below(c, missing)
        sentence = "%d of %d objects have fewer than 3 available replicas" % (missing, len(objects))
        repair, status = c.larder("repair", "--wait"), c.larder("status")
        self.assertEqual((repair.returncode, status.returncode), (1, 1))
        self.assertIn("; %d under-replicated" % missing, repair.stdout.decode())
        for text in (repair.stderr.decode(), status.stdout.decode()):
            self.assertIn(sentence, text)
            self.assertIn("remove-volume --lost HOST:PORT/svXX", text)
            self.assertNotIn("--lost HOST:PORT'", text)

        # The command refused the disk while it still worked. It now accepts the disk, but only with --lost.
        self.assertIn(b"unmount it first", refused.stderr)
        self.assertIn(b"--lost", c.larder("remove-volume", volume.address + "/sv01").stderr)
        self.assertIn(b"or add a volume",
                      c.larder("remove-volume", "--lost", volume.address + "/sv01").stdout)


class RemovedTest(ClusterTest):
    def test_a_removed_volume_stays_out(self):
        c = self.new_cluster(volumes=2, replicas=2, master_options=["--grace", "0s"])
        volume = c.new_volume(options=["--master", c.master.address])

        def listed():
            return volume.address in [v["name"] for v in c.admin("/admin/volumes")["volumes"]]

        def register():
            """A volume registers when it starts, just as it does every minute."""
            volume.stop()
            before = volume.log_text().count(" base=")
            volume.start()
            wait_for("the master has responded",
                     lambda: volume.log_text().count(" base=") > before, within=20)
        wait_for("it has registered", listed, within=20)
        self.assertEqual(c.larder("drain", "--wait", volume.address).returncode, 0)
        self.assertEqual(c.larder("remove-volume", volume.address).returncode, 0)
        register()
        self.assertFalse(listed())
        self.assertRegex(volume.log_text(), "was removed from the store.*larder add-volume " + volume.address)
        c.master.stop()
        c.start_master()
        register()
        self.assertFalse(listed())
        self.assertEqual(c.larder("add-volume", volume.address).returncode, 0)
        register()
        self.assertTrue(listed())
        self.assertIn("result=registered", volume.log_text().rsplit("was removed", 1)[1])


if __name__ == "__main__":
    unittest.main()
