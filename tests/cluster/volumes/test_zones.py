"""Zones and weights: where PUT, repair, drain, rebalance, rebuild and restore put the replicas.

A zone is a group of volumes that can fail together, and larder spreads an object's replicas over the zones. A
zone's name ignores case. A volume's weight sets its share of the data. A weight may be given as a size, and
1T then equals 1. In a key's record, "volumes" is where its replicas are, and "wanted" is where they belong.
"""
import os
import shutil
import unittest

from command_runner import run_command
from harness import BIN, ClusterTest, fetch, start_together
from healing import wait_state
from masters import MastersTest
from s3 import PART, S3Test, with_endpoint
from shards import Shards
from timing import racing
from waiting import wait_for


def zones_and_weights(store, master=None):
    """Returns the zone and the weight of each volume, by its name."""
    return {volume["name"]: (volume["zone"], volume["weight"])
            for volume in store.admin("/admin/volumes", master)["volumes"]}


def start_with_volumes(store, *volume_options):
    """Starts a store that has no volume yet, with one volume for each string of options."""
    volumes = [store.new_volume(start=False, options=["--sync", "none", *text.split()])
               for text in volume_options]
    start_together(volumes)
    store.master = store.new_master()
    store.start_master()


class Zones(ClusterTest):
    def store_with_volumes(self, *options, subvolumes=1):
        """Starts a store with three replicas, and one volume for each string of options."""
        store = self.new_cluster(volumes=0, replicas=3, subvolumes=subvolumes, start=False,
                                 master_options=["--grace", "0"])
        start_with_volumes(store, *options)
        return store

    def put_objects(self, store, count=24, size=10):
        """Returns the keys of new objects. Each object is its key, padded with spaces to `size`."""
        keys = [self.key() for _ in range(count)]
        for key in keys:
            self.expect(store.put(key, key.ljust(size)), 201)
        return keys

    def layouts(self, store, keys):
        """Returns the combinations of zones that the keys are in, such as {"aab", "abb"}."""
        zoning = zones_and_weights(store)

        def zone_of(place):
            zone, _ = zoning[place.split("/")[0]]
            return zone

        layouts = set()
        for key in keys:
            zones = [zone_of(place) for place in store.record(key)["volumes"]]
            layouts.add("".join(sorted(zones)))
        return layouts

    def assert_balanced(self, store, keys):
        for key in keys:
            record = store.record(key)
            self.assertEqual(record["volumes"], record["wanted"])
            self.assertEqual(store.get(key).body.rstrip(), key.encode())

    def test_writes_and_repairs_span_the_zones(self):
        store = self.store_with_volumes("--zone a", "--zone A --weight 2", "--zone b", "--zone b", "--zone c",
                                        "--zone c")
        *_, first_of_c, second_of_c = store.volumes
        keys = self.put_objects(store)
        self.assertEqual(self.layouts(store, keys), {"abc"})
        self.assert_balanced(store, keys)

        # While one volume of zone c is down, the other gets its replicas.
        first_of_c.kill()
        keys += self.put_objects(store)
        self.assertEqual(self.layouts(store, keys), {"abc"})

        # While both are down, objects still get three replicas, in the other zones.
        second_of_c.kill()
        wait_state(store, second_of_c, "down")
        narrow = self.put_objects(store)
        self.assertLessEqual(self.layouts(store, narrow), {"aab", "abb"})
        for key in narrow:
            self.assertFalse(store.record(key).get("few"), f"{key} is marked as under-replicated")

        # Those replicas move when the zone returns.
        start_together([first_of_c, second_of_c])
        wait_for("the replicas move by themselves", lambda: self.layouts(store, narrow) == {"abc"}, every=0.2)

        # A drain keeps every key in all three zones.
        wait_state(store, first_of_c, "up")
        wait_state(store, second_of_c, "up")
        store.run_larder("drain", "--wait", first_of_c.address)
        self.assertEqual(self.layouts(store, keys + narrow), {"abc"})
        for key in keys + narrow:
            self.assertEqual(sorted(store.places_with(key)), sorted(store.record(key)["volumes"]))

    def test_replicas_move_to_a_zone_when_one_of_its_disks_returns(self):
        store = self.store_with_volumes("--zone a", "--zone a", "--zone b", "--zone c", subvolumes=2)
        alone = store.volumes[3]
        self.put_objects(store)  # These PUTs create the disks' directories.
        os.rename(alone.dir + "/sv01", store.path("unmounted"))

        def disk_state():
            [entry] = [volume for volume in store.admin("/admin/volumes")["volumes"]
                       if volume["name"] == alone.address]
            return entry["subvolumes"].get("sv01", {}).get("state")

        wait_for("the disk is down", lambda: disk_state() == "down")
        keys = self.put_objects(store)
        self.assertEqual(self.layouts(store, keys), {"aab", "abc"})

        os.rename(store.path("unmounted"), alone.dir + "/sv01")
        wait_for("the replicas move by themselves", lambda: self.layouts(store, keys) == {"abc"}, every=0.2)

    def test_a_spare_comes_from_the_zone_of_the_volume_that_failed(self):
        """The heavy volume of zone c refuses every object as too large. The PUT itself must then use the
        light one, although the other zones have heavier spares, so that no repair has to copy anything."""
        store = self.store_with_volumes("--zone a --weight 9", "--zone a --weight 9", "--zone b --weight 9",
                                        "--zone b --weight 9", "--zone c --weight 9 --max-value 1k",
                                        "--zone c")

        keys = self.put_objects(store, count=10, size=2000)
        keys += self.put_objects(store, count=10, size=100000)

        self.assertIn("too large for it", store.master.log_text())
        self.assertEqual(self.layouts(store, keys), {"abc"})
        self.assertNotIn("event=copied", store.master.log_text())

    def test_new_zones_and_weights(self):
        store = self.store_with_volumes("--zone a", "--zone a", "--zone b", "--zone b",
                                        "--zone full --reserve 1000T")
        wait_state(store, store.volumes[0], "up")

        # A zone that is full gets no replicas, and the repair does not try to move any there.
        keys = self.put_objects(store, count=24)
        self.assertEqual(self.layouts(store, keys), {"aab", "abb"})
        store.run_larder("repair", "--wait")
        self.assertEqual(store.admin("/admin/status")["sweep"]["flagged"], 0)  # No key needs a repair.
        store.run_larder("remove-volume", "--lost", store.volumes[4].address)

        # The repair moves replicas to a new zone.
        with racing():  # The next command must wait for the moves itself.
            store.run_larder("add-volume", store.new_volume(options=["--zone", "c"]).address)
        store.run_larder("repair", "--wait")
        self.assertEqual(self.layouts(store, keys), {"abc"})

        # After a rebalance, a volume with a greater weight has more of its zone's replicas.
        heavy = store.volumes[0]
        heavy.stop()
        heavy.argv += ["--weight", "1000T"]
        heavy.start()
        wait_for("the new weight applies", lambda: zones_and_weights(store)[heavy.address] == ("a", 1000))
        wait_state(store, heavy, "up")

        def replicas_on_heavy():
            return sum(heavy.address in store.record(key)["volumes"] for key in keys)

        before = replicas_on_heavy()
        store.run_larder("rebalance")
        self.assert_balanced(store, keys)
        self.assertEqual(self.layouts(store, keys), {"abc"})
        self.assertGreater(replicas_on_heavy(), before)
        # With 1000 times the weight of its neighbour, it should have nearly all of the 24 keys.
        self.assertGreater(replicas_on_heavy(), 20)

    def test_options_that_conflict_or_are_invalid_are_refused(self):
        store = self.store_with_volumes("--zone a", "--weight 500G", "")
        own_zone, own_weight, plain = store.names()

        # add-volume cannot override an option of the volume server. 500G is 500/1024 of 1T.
        refusal = store.run_larder("add-volume", "--zone", "b", own_zone, exit_status=1)
        self.assertIn("runs with --zone a", refusal.stderr)
        refusal = store.run_larder("add-volume", "--weight", "2", own_weight, exit_status=1)
        self.assertIn("runs with --weight 0.488281", refusal.stderr)

        # The command, the master and the volume server refuse invalid values.
        refusal = store.run_larder("add-volume", "--zone", "a b", plain, exit_status=2)
        self.assertIn("not a zone name", refusal.stderr)
        self.expect(fetch("POST", store.url + "/admin/add-volume?weight=0", plain.encode()), 400)
        refusal = run_command(BIN + "/larder-volume", "--dir", store.path("unused"), "--port", "0",
                              "--weight", "heavy", exit_status=2)
        self.assertIn("is not a weight", refusal.stderr)

        # Options that do not conflict with the volume server's own are accepted.
        store.run_larder("add-volume", "--zone", "A", "--weight", "4T", own_zone)
        store.run_larder("add-volume", "--zone", "b", own_weight)
        store.run_larder("add-volume", "--zone", "b", plain)
        self.assertIn("its default zone", store.run_larder("add-volume", "--zone", "", plain).stdout)
        expected = {own_zone: ("a", 4), own_weight: ("b", 0.488281), plain: ("", 1)}
        self.assertEqual(zones_and_weights(store), expected)

        # The master remembers them without the volumes.
        for server in (store.master, *store.volumes):
            server.stop()
        store.start_master(ready=False)
        self.assertEqual(zones_and_weights(store), expected)

    @unittest.skipUnless(shutil.which("nginx") or shutil.which("/usr/sbin/nginx"), "needs nginx")
    def test_rebuild_and_restore_keep_zones_and_weights(self):
        store = self.store_with_volumes("--zone a", "--zone a --weight 4", "--zone b --weight 2", "")
        store.run_larder("backup", store.path("backup"))
        store.run_larder("add-volume", "--zone", "b", store.volumes[3].address)
        store.run_larder("add-volume", "--zone", "c", "--weight", "3", store.new_volume(nginx=True).address)
        keys = self.put_objects(store)
        expected = zones_and_weights(store)

        def member_list():
            url = store.volumes[0].url + "/admin/members"
            return fetch("GET", url, headers={"Larder-Internal": "1"}).body

        def replace_index_by(*command):
            store.master.stop()
            shutil.rmtree(store.path("index"))
            store.run_larder(*command, "--db", store.path("index"))
            store.master = store.new_master(volumes=[])
            store.start_master(ready=False)

        def assert_recovered():
            store.wait_master_ready()
            self.assertEqual(zones_and_weights(store), expected)
            self.assertEqual(self.layouts(store, keys), {"abc"})
            self.assert_balanced(store, keys)

        # The volumes keep a list of the store's members, from which the recovery learns the zones and weights
        # that the backup lacks.
        wait_for("the member list is stored", lambda: b'"zone":"c"' in member_list())

        replace_index_by("restore", store.path("backup"))
        store.run_larder("verify", "--repair")
        assert_recovered()

        replace_index_by("rebuild", "--volumes", ",".join(store.names()), "--subvolumes", "1")
        assert_recovered()

    def test_all_shards_learn_of_a_change(self):
        store = Shards(shards=2, volumes=2, replicas=1, volume_options=["--zone", "a"])
        self.addCleanup(self._close, store)
        changed, restarted = store.volumes
        store.run_larder("add-volume", "--weight", "3", changed.address)
        restarted.stop()
        restarted.argv += ["--zone", "b"]
        restarted.start()

        expected = {changed.address: ("a", 3), restarted.address: ("b", 1)}
        for master in store.running_masters():
            wait_for("the shard has both changes",
                     lambda master=master: zones_and_weights(store, master) == expected)


class MultipartZones(S3Test):
    def test_a_completed_upload_spans_the_zones(self):
        """By weight alone, both replicas would almost always go to zone a."""
        store = self.new_cluster(**with_endpoint(volumes=0, replicas=2, subvolumes=1, start=False))
        start_with_volumes(store, "--zone a --weight 100", "--zone a --weight 100", "--zone b")
        self.use_new_bucket(store.master)

        key = self.bucket + "/joined"
        self.put_in_parts(key, [PART, b"the end"])
        self.assert_object(key, PART + b"the end")
        record = store.record(key)
        self.assertEqual(record["volumes"], record["wanted"])
        self.assertIn(store.volumes[2].address, record["volumes"])
        self.assertEqual(sorted(store.places_with(key)), sorted(record["volumes"]))


class FollowerZones(MastersTest):
    def test_zones_and_weights_reach_a_follower(self):
        store = self.new_masters(masters=2, volumes=4, replicas=2, volume_options=["--zone", "a"])
        follower = store.followers()[0]
        heavy, *others = store.names()

        # A weight can be set through the follower, which then has every zone and weight.
        store.run_larder("add-volume", "-m", follower.url, "--weight", "3", heavy)
        expected = {name: ("a", 1) for name in others}
        expected[heavy] = ("a", 3)
        wait_for("the follower has the zones and weights",
                 lambda: zones_and_weights(store, follower) == expected)

        def are_all_up_at(master):
            return all(volume["state"] == "up" for volume in store.admin("/admin/volumes", master)["volumes"])

        for master in store.masters:  # A store is ready before it has claimed all of its volumes.
            wait_for("all volumes are up", lambda master=master: are_all_up_at(master))

        # The follower agrees with the leader on where each key belongs.
        for number in range(20):
            key = "/followed/%d" % number
            self.expect(store.put_at(store.writer(), key, "value"), 201)
            answer = self.expect(store.get_at(follower, key, follow=False), 302)
            self.assertEqual(answer.headers["key-balance"], "balanced")
