"""Zones and weights: where PUT, repair, drain, rebalance, rebuild and restore put the replicas."""
import os
import shutil
import subprocess
import unittest

from harness import BIN, SLOW, ClusterTest, fetch, start_together
from healing import wait_state
from masters import MastersTest
from s3 import PART, S3Test, with_endpoint
from shards import Shards
from timing import racing
from waiting import wait_for


class Zones(ClusterTest):
    def store(self, *options, subvolumes=1):
        """Starts a store with three replicas, and one volume for each string of options."""
        c = self.new_cluster(volumes=0, replicas=3, subvolumes=subvolumes, start=False,
                             master_options=["--grace", "0"])
        start_together([c.new_volume(start=False, options=["--sync", "none", *text.split()])
                        for text in options])
        c.master = c.new_master()
        c.start_master()
        return c

    def tool(self, c, *args, status=0):
        done = c.larder(*args)
        self.assertEqual(done.returncode, status, done)
        return (done.stdout + done.stderr).decode()

    def zoning(self, c, master=None):
        return {v["name"]: (v["zone"], v["weight"]) for v in c.admin("/admin/volumes", master)["volumes"]}

    def fill(self, c, count=24, size=10):
        keys = [self.key() for _ in range(count)]
        for key in keys:
            self.expect(c.put(key, key.ljust(size)), 201)
        return keys

    def layouts(self, c, keys):
        """Returns the combinations of zones that the keys are in, such as {"aab", "abb"}."""
        zoning = self.zoning(c)
        return {"".join(sorted(zoning[place.split("/")[0]][0] for place in c.record(key)["volumes"]))
                for key in keys}

    def assert_balanced(self, c, keys):
        for key in keys:
            record = c.record(key)
            self.assertEqual(record["volumes"], record["wanted"])
            self.assertEqual(c.get(key).body.rstrip(), key.encode())

    def test_writes_and_repairs_span_the_zones(self):
        c = self.store("--zone a", "--zone A --weight 2", "--zone b", "--zone b", "--zone c", "--zone c")
        first, second = c.volumes[4:]
        keys = self.fill(c)
        self.assertEqual(self.layouts(c, keys), {"abc"})
        self.assert_balanced(c, keys)

        first.kill()
        keys += self.fill(c)
        self.assertEqual(self.layouts(c, keys), {"abc"})

        second.kill()
        wait_state(c, second, "down")
        narrow = self.fill(c)
        self.assertLessEqual(self.layouts(c, narrow), {"aab", "abb"})
        self.assertFalse(any(c.record(key).get("few") for key in narrow))

        start_together([first, second])
        wait_for("the replicas move by themselves", lambda: self.layouts(c, narrow) == {"abc"}, every=0.2)

        wait_state(c, first, "up")
        wait_state(c, second, "up")
        self.tool(c, "drain", "--wait", first.address)
        self.assertEqual(self.layouts(c, keys + narrow), {"abc"})
        for key in keys + narrow:
            self.assertEqual(sorted(c.places_with(key)), sorted(c.record(key)["volumes"]))

    def test_replicas_move_to_a_zone_when_one_of_its_disks_returns(self):
        c = self.store("--zone a", "--zone a", "--zone b", "--zone c", subvolumes=2)
        alone = c.volumes[3]
        self.fill(c)  # These PUTs create the disks' directories.
        os.rename(alone.dir + "/sv01", c.path("unmounted"))
        wait_for("the disk is down", lambda: any(
            v["name"] == alone.address and v["subvolumes"].get("sv01", {}).get("state") == "down"
            for v in c.admin("/admin/volumes")["volumes"]))
        keys = self.fill(c)
        self.assertEqual(self.layouts(c, keys), {"aab", "abc"})

        os.rename(c.path("unmounted"), alone.dir + "/sv01")
        wait_for("the replicas move by themselves", lambda: self.layouts(c, keys) == {"abc"}, every=0.2)

    def test_a_spare_comes_from_the_zone_of_the_volume_that_failed(self):
        c = self.store("--zone a --weight 9", "--zone a --weight 9", "--zone b --weight 9",
                       "--zone b --weight 9", "--zone c --weight 9 --max-value 1k", "--zone c")
        keys = self.fill(c, 10, 2000) + self.fill(c, 10, 100000)
        self.assertIn("too large for it", c.master.log_text())
        self.assertEqual(self.layouts(c, keys), {"abc"})
        self.assertNotIn("event=copied", c.master.log_text())

    def test_new_zones_and_weights(self):
        c = self.store("--zone a", "--zone a", "--zone b", "--zone b", "--zone full --reserve 1000T")
        wait_state(c, c.volumes[0], "up")
        keys = self.fill(c)
        self.assertEqual(self.layouts(c, keys), {"aab", "abb"})
        self.tool(c, "repair", "--wait")
        self.assertEqual(c.admin("/admin/status")["sweep"]["flagged"], 0)
        self.tool(c, "remove-volume", "--lost", c.volumes[4].address)

        with racing():  # The next command must wait for the moves itself.
            self.tool(c, "add-volume", c.new_volume(options=["--zone", "c"]).address)
        self.tool(c, "repair", "--wait")
        self.assertEqual(self.layouts(c, keys), {"abc"})

        heavy = c.volumes[0]
        heavy.stop()
        heavy.argv += ["--weight", "1000T"]
        heavy.start()
        wait_for("the new weight applies", lambda: self.zoning(c)[heavy.address] == ("a", 1000))
        wait_state(c, heavy, "up")
        before = sum(heavy.address in c.record(key)["volumes"] for key in keys)
        self.tool(c, "rebalance")
        self.assert_balanced(c, keys)
        self.assertEqual(self.layouts(c, keys), {"abc"})
        self.assertGreater(sum(heavy.address in c.record(key)["volumes"] for key in keys), max(before, 20))

    def test_options_that_conflict_or_are_invalid_are_refused(self):
        c = self.store("--zone a", "--weight 500G", "")
        own_zone, own_weight, plain = c.names()
        self.assertIn("runs with --zone a", self.tool(c, "add-volume", "--zone", "b", own_zone, status=1))
        self.assertIn("runs with --weight 0.488281",
                      self.tool(c, "add-volume", "--weight", "2", own_weight, status=1))
        self.assertIn("not a zone name", self.tool(c, "add-volume", "--zone", "a b", plain, status=2))
        self.expect(fetch("POST", c.url + "/admin/add-volume?weight=0", plain.encode()), 400)
        done = subprocess.run([BIN + "/larder-volume", "--dir", c.path("unused"), "--port", "0",
                               "--weight", "heavy"], capture_output=True, timeout=20 * SLOW, check=False)
        self.assertEqual((done.returncode, b"is not a weight" in done.stderr), (2, True))

        self.tool(c, "add-volume", "--zone", "A", "--weight", "4T", own_zone)
        self.tool(c, "add-volume", "--zone", "b", own_weight)
        self.tool(c, "add-volume", "--zone", "b", plain)
        self.assertIn("a zone of its own", self.tool(c, "add-volume", "--zone", "", plain))
        expected = {own_zone: ("a", 4), own_weight: ("b", 0.488281), plain: ("", 1)}
        self.assertEqual(self.zoning(c), expected)

        for server in (c.master, *c.volumes):
            server.stop()
        c.start_master(ready=False)
        self.assertEqual(self.zoning(c), expected)

    @unittest.skipUnless(shutil.which("nginx") or shutil.which("/usr/sbin/nginx"), "needs nginx")
    def test_rebuild_and_restore_keep_zones_and_weights(self):
        c = self.store("--zone a", "--zone a --weight 4", "--zone b --weight 2", "")
        self.tool(c, "backup", c.path("backup"))
        self.tool(c, "add-volume", "--zone", "b", c.volumes[3].address)
        self.tool(c, "add-volume", "--zone", "c", "--weight", "3", c.new_volume(nginx=True).address)
        keys = self.fill(c)
        expected = self.zoning(c)
        wait_for("the member list is stored", lambda: b'"zone":"c"' in fetch(
            "GET", c.volumes[0].url + "/admin/members", headers={"Larder-Internal": "1"}).body)

        for command in (["restore", c.path("backup")],
                        ["rebuild", "--volumes", ",".join(c.names()), "--subvolumes", "1"]):
            c.master.stop()
            shutil.rmtree(c.path("index"))
            self.tool(c, *command, "--db", c.path("index"))
            c.master = c.new_master(volumes=[])
            c.start_master(ready=False)
            if command[0] == "restore":
                self.tool(c, "verify", "--repair")
            c.wait_master_ready()
            self.assertEqual(self.zoning(c), expected)
            self.assertEqual(self.layouts(c, keys), {"abc"})
            self.assert_balanced(c, keys)

    def test_all_shards_learn_of_a_change(self):
        c = Shards(shards=2, volumes=2, replicas=1, volume_options=["--zone", "a"])
        self.addCleanup(self._close, c)
        changed, restarted = c.volumes
        self.tool(c, "add-volume", "--weight", "3", changed.address)
        restarted.stop()
        restarted.argv += ["--zone", "b"]
        restarted.start()
        for master in c.running_masters():
            wait_for("the shard has both changes", lambda master=master: self.zoning(c, master) == {
                changed.address: ("a", 3), restarted.address: ("b", 1)})


class MultipartZones(S3Test):
    def test_a_completed_upload_spans_the_zones(self):
        c = self.new_cluster(**with_endpoint(volumes=0, replicas=2, subvolumes=1, start=False))
        start_together([c.new_volume(start=False, options=["--sync", "none", *text.split()])
                        for text in ("--zone a --weight 100", "--zone a --weight 100", "--zone b")])
        c.master = c.new_master()
        c.start_master()
        self.enter(c.master)
        key = self.bucket + "/joined"
        self.put_in_parts(key, [PART, b"the end"])
        self.has(key, PART + b"the end")
        record = c.record(key)
        self.assertEqual(record["volumes"], record["wanted"])
        self.assertIn(c.volumes[2].address, record["volumes"])
        self.assertEqual(sorted(c.places_with(key)), sorted(record["volumes"]))


class FollowerZones(MastersTest):
    def test_zones_and_weights_reach_a_follower(self):
        c = self.new_masters(masters=2, volumes=4, replicas=2, volume_options=["--zone", "a"])
        follower, names = c.followers()[0], c.names()

        # A weight can be set through the follower, which then has every zone and weight.
        done = c.larder("add-volume", "-m", follower.url, "--weight", "3", names[0])
        self.assertEqual(done.returncode, 0, done)
        expected = {name: ("a", 3 if name == names[0] else 1) for name in names}
        wait_for("the follower has the zones and weights", lambda: expected == {
            v["name"]: (v["zone"], v["weight"]) for v in c.admin("/admin/volumes", follower)["volumes"]})

        for master in c.masters:  # A store is ready before it has claimed more volumes than a write needs.
            wait_for("all volumes are up", lambda master=master: all(
                v["state"] == "up" for v in c.admin("/admin/volumes", master)["volumes"]))

        # The follower agrees with the leader on where each key belongs.
        for number in range(20):
            key = "/followed/%d" % number
            self.expect(c.put_at(c.writer(), key, "value"), 201)
            answer = self.expect(c.get_at(follower, key, follow=False), 302)
            self.assertEqual(answer.headers["key-balance"], "balanced")
