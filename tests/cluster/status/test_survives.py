"""Checks that `larder status`, /admin/status and the metrics say which failures a store survives.

The member "survives" of /admin/status has a sentence in "text", and the numbers of zones, disks and volumes
that may fail without a loss. A zone is a group of volumes that can fail together. A zone that is named after
its host counts as a machine. A key is "crowded" if its replicas span fewer zones than they could. A shard is
a master that owns a share of the keys.
"""
import itertools
import os
import socket
import unittest

from command_runner import ANY, run_command
from harness import UNSHARE, fetch, placement, start_together
from masters import Masters, have_etcd
from shards import Shards, ShardsTest
from waiting import wait_for

HOST = socket.gethostname()
SHARED_DISK = "any two volumes, but not the loss of a drive: several volumes are on one file system"
# This prefix runs a volume server with a file system of its own, mounted on the next argument.
OWN_DISK = [*UNSHARE, "-m", "sh", "-c", 'mkdir -p "$0" && mount -t tmpfs none "$0" && exec "$@"']


class SurvivesTest(ShardsTest):
    def store(self, zones, own_disks=(), **options):
        """Starts a store with one volume per entry of `zones`, where None means no zone. The volumes at the
        positions `own_disks` get a file system of their own, and the others share one."""
        trial_mount = *UNSHARE, "-m", "mount", "-t", "tmpfs", "none", "/mnt"
        if own_disks and run_command(*trial_mount, exit_status=ANY).exit_status:
            self.skipTest("this user cannot mount a file system")

        store = self.new_store(volumes=len(zones), subvolumes=1, start=False, **options)
        for number, volume in enumerate(store.volumes):
            if zones[number]:
                volume.argv += ["--zone", zones[number]]
            if number in own_disks:
                volume.argv[:0] = [*OWN_DISK, volume.dir]
        start_together(store.volumes)
        store.start_master()
        return store

    def fill(self, store, count=20):
        for number in range(count):
            self.soon(lambda number=number: store.put("/k%d" % number, "x"), 201)
        wait_for("the keys are counted",
                 lambda: store.admin("/admin/status")["census"]["keys"] == count, every=0.1)

    def wait_text(self, store, text):
        """Waits for the statement, and returns the member "survives"."""
        seen = {}

        def is_stated():
            seen.update(store.admin("/admin/status")["survives"])
            return seen["text"] == text
        wait_for("the store survives " + text, is_stated, every=0.1, explain=lambda: seen["text"])
        return seen

    def metrics(self, store):
        lines = fetch("GET", store.url + "/admin/metrics").body.decode().splitlines()
        return dict(line.split() for line in lines if line.startswith("larder_survives_"))

    def test_an_empty_store_without_zones(self):
        store = self.store([None] * 3)
        survives = self.wait_text(store, SHARED_DISK)
        self.assertEqual([survives[name] for name in ("known", "zones", "disks", "volumes")],
                         [True, None, 0, 2])

        text = store.run_larder("status").stdout
        self.assertEqual(text.splitlines()[:2], ["ready", "survives: " + SHARED_DISK])
        self.assertIn("\n  The store is unavailable while the master's machine is down.\n", text)
        self.assertRegex(text, r"\nVOLUME +STATE +KIND +FREE +ERRORS\n")
        self.assertEqual(store.run_larder("status", "--json").json()["status"]["survives"], survives)
        self.assertEqual(self.metrics(store), {
            "larder_survives_known": "1", "larder_survives_disks": "0", "larder_survives_volumes": "2"})

    def test_one_replica(self):
        self.wait_text(self.store([HOST], replicas=1), "no failure: there is only one replica")

    def test_one_machine(self):
        store = self.store([HOST] * 3, own_disks=(0, 1, 2))
        self.fill(store)
        self.wait_text(store, "any two disks, but not the loss of the machine")
        finished = store.run_larder("status")
        self.assertRegex(finished.stdout,
                         r"ERRORS WEIGHT +ZONE\n\S+ +up +larder +\S+ of \S+ +0 +1 +%s\n" % HOST.lower())

    def test_two_directories_on_one_disk(self):
        store = self.store([HOST] * 3, own_disks=(0,))
        survives = self.wait_text(store, "any one disk, but not the loss of the machine")
        self.assertIn("Volumes that share a file system count as one disk.", survives["notes"])

    def test_two_machines_with_the_same_host_name(self):
        store = self.store([HOST, HOST, HOST + "-10.0.0.2"], own_disks=(0, 2))
        self.fill(store)
        self.wait_text(store, "any one machine, or any two disks")

    def test_zones_that_share_a_drive(self):
        store = self.store(["a", "b", "c"])
        survives = self.wait_text(store, "any two zones")
        self.assertEqual(survives["disks"], 0)
        finished = store.run_larder("status")
        self.assertIn("any two zones\n  But these zones share a file system, so they can fail together: "
                      "objects do not survive the loss of a drive.\n", finished.stdout)

    def test_only_available_replicas_count(self):
        store = self.store(["a", "b", "c"])
        self.fill(store)
        self.wait_text(store, "any two zones")
        for volume, text in zip(store.volumes, (
                "any one zone", "no failure: some objects have only one available replica",
                "no failure: some objects already have no available replica"), strict=True):
            volume.kill()
            # "machines" is false, because these zones are not the volumes' hosts.
            self.assertFalse(self.wait_text(store, text)["machines"])

    def test_keys_that_were_stored_before_the_zones_were_set(self):
        store = self.store([None] * 4, replicas=2)

        # The first two volumes will form zone a, so a key with both of its replicas there will be crowded.
        # Placement depends on the ports, and the note is in the plural only for two or more keys.
        keys_in_a = (number for number in itertools.count()
                     if set(placement("/k%d" % number, store.names(), 1)[:2]) == set(store.names()[:2]))
        _, second_key = itertools.islice(keys_in_a, 2)
        count = max(60, second_key + 1)
        self.fill(store, count)
        in_a = sum(store.places_with("/k%d" % number) == store.names()[:2] for number in range(count))

        # Zone b is full, so that repair cannot move the crowded keys yet.
        for volume, options in zip(store.volumes, (["a"], ["a"], ["b", "--reserve", "4000T"],
                                                   ["b", "--reserve", "4000T"]), strict=True):
            volume.stop()
            volume.argv += ["--zone", *options]
        store.master.stop()
        start_together(store.volumes)
        store.start_master(ready=False)
        note = "  %d objects have their replicas in too few zones; repair will move them" % in_a
        wait_for(note, lambda: note in store.run_larder("status", exit_status=ANY).stdout, every=0.2)
        survives = self.wait_text(store, SHARED_DISK.replace("two volumes", "one volume"))
        self.assertEqual((survives["zones"], survives["crowded"]), (0, in_a))

        # With space in zone b, repair spreads them.
        for volume in store.volumes[2:]:
            volume.stop()
            del volume.argv[-2:]  # This removes --reserve.
            volume.start()
        self.assertEqual(self.wait_text(store, "any one zone")["crowded"], 0)

    def test_the_weakest_shard_counts(self):
        store = self.store(["a", "b", "c"], kind=Shards)
        second = store.join()
        survives = self.wait_text(store, "any two zones")
        self.assertIn("A shard with a single master", survives["notes"][-1])

        # The only key is on the second shard, and loses a replica.
        key = store.key_of(second)
        self.soon(lambda: store.put(key, "x"), 201)
        store.wait_idle()
        for path in store.files(store.volumes[0]):
            os.remove(os.path.join(store.volumes[0].dir, path))
        store.run_larder("verify", exit_status=1)  # This makes the shard notice the loss.
        self.wait_text(store, "any one zone")
        # ?own limits the status to the first shard, which has lost nothing.
        self.assertEqual(store.admin("/admin/status?own")["survives"]["text"], "any two zones")

        # Nothing is promised while a shard is down.
        second.kill()
        survives = self.wait_text(store, "not known: a shard does not respond")
        self.assertEqual((survives["known"], survives["volumes"]), (False, None))

    @unittest.skipUnless(have_etcd(), "needs etcd 3.4 or later")
    def test_a_master_cluster(self):
        store = self.new_store(Masters, masters=2, etcds=1)
        for master in store.masters:
            def survives(master=master):
                return store.admin("/admin/status", master)["survives"]
            wait_for("each master knows of the other",
                     lambda: survives()["text"] == SHARED_DISK and not survives()["single_master"], every=0.1)
            self.assertIn("a majority of etcd's nodes", survives()["notes"][-1])


if __name__ == "__main__":
    unittest.main()
