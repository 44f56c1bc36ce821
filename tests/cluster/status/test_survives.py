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
from waiting import wait_for, wait_for_log

HOST = socket.gethostname()
SHARED_DISK = "any two volumes, but not the loss of a drive: several volumes are on the same drive"
# This prefix runs a volume server with a file system of its own, mounted on the next argument.
OWN_DISK = [*UNSHARE, "-m", "sh", "-c", 'mkdir -p "$0" && mount -t tmpfs none "$0" && exec "$@"']


class SurvivesTest(ShardsTest):
    def start_store(self, zones, own_disks=(), **options):
        """Starts a store with one volume per entry of `zones`, where None means no zone. The volumes at the
        positions `own_disks` get a file system of their own, and the others share one."""
        if own_disks:
            trial = run_command(*UNSHARE, "-m", "mount", "-t", "tmpfs", "none", "/mnt", exit_status=ANY)
            if trial.exit_status != 0:
                self.skipTest("this user cannot mount a file system")

        store = self.new_store(volumes=len(zones), subvolumes=1, start=False, **options)
        for position, (volume, zone) in enumerate(zip(store.volumes, zones, strict=True)):
            if zone:
                volume.argv += ["--zone", zone]
            if position in own_disks:
                volume.argv = [*OWN_DISK, volume.dir, *volume.argv]
        start_together(store.volumes)
        store.start_master()
        return store

    def fill(self, store, count=20):
        """Stores the keys /k0, /k1 and so on, and waits until the master has counted them."""
        for number in range(count):
            self.soon(lambda number=number: store.put("/k%d" % number, "x"), 201)
        wait_for("the keys are counted",
                 lambda: store.admin("/admin/status")["census"]["keys"] == count, every=0.1)

    def wait_until_it_survives(self, store, text):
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

    def test_every_report_says_that_volumes_on_one_file_system_do_not_survive_its_loss(self):
        store = self.start_store(zones=[None, None, None])

        survives = self.wait_until_it_survives(store, SHARED_DISK)
        self.assertIs(survives["known"], True)
        self.assertIsNone(survives["zones"])
        self.assertEqual(survives["disks"], 0)
        self.assertEqual(survives["volumes"], 2)

        # Without zones, the table of volumes ends with ERRORS, and has no columns WEIGHT and ZONE.
        text = store.run_larder("status").stdout
        self.assertEqual(text.splitlines()[:2], ["ready", "survives: " + SHARED_DISK])
        self.assertIn("\n  The store is unavailable while the master's machine is down.\n", text)
        self.assertRegex(text, r"\nVOLUME +STATE +KIND +FREE +ERRORS\n")

        self.assertEqual(store.run_larder("status", "--json").json()["status"]["survives"], survives)
        self.assertEqual(self.metrics(store), {
            "larder_survives_known": "1", "larder_survives_disks": "0", "larder_survives_volumes": "2"})

    def test_one_replica_survives_no_failure(self):
        store = self.start_store(zones=[HOST], replicas=1)

        self.wait_until_it_survives(store, "no failure: there is only one replica")

    def test_three_disks_in_one_machine_survive_two_disks_but_not_the_machine(self):
        store = self.start_store(zones=[HOST] * 3, own_disks=(0, 1, 2))
        self.fill(store)
        self.wait_until_it_survives(store, "any two disks, but not the loss of the machine")
        finished = store.run_larder("status")
        self.assertRegex(finished.stdout,
                         r"ERRORS WEIGHT +ZONE\n\S+ +up +larder +\S+ of \S+ +0 +1 +%s\n" % HOST.lower())

    def test_two_volumes_on_one_file_system_count_as_one_disk(self):
        store = self.start_store(zones=[HOST] * 3, own_disks=(0,))
        survives = self.wait_until_it_survives(store, "any one disk, but not the loss of the machine")
        self.assertIn("Volumes that share a drive count as one disk.", survives["notes"])

    def test_a_host_name_with_an_address_counts_as_another_machine(self):
        store = self.start_store(zones=[HOST, HOST, HOST + "-10.0.0.2"], own_disks=(0, 2))
        self.fill(store)
        self.wait_until_it_survives(store, "any one machine, or any two disks")

    def test_zones_that_share_a_drive_cause_a_warning(self):
        store = self.start_store(zones=["a", "b", "c"])
        survives = self.wait_until_it_survives(store, "any two zones")
        self.assertEqual(survives["disks"], 0)
        finished = store.run_larder("status")
        self.assertIn("any two zones\n  But these zones share a drive, so they can fail together: "
                      "objects do not survive the loss of a drive.\n", finished.stdout)

    def test_only_available_replicas_count(self):
        store = self.start_store(zones=["a", "b", "c"])
        self.fill(store)
        self.wait_until_it_survives(store, "any two zones")
        texts_after_each_failure = [
            "any one zone",
            "no failure: some objects have only one available replica",
            "no failure: some objects already have no available replica",
        ]

        for volume, text in zip(store.volumes, texts_after_each_failure, strict=True):
            volume.kill()
            survives = self.wait_until_it_survives(store, text)
            self.assertFalse(survives["machines"])  # These zones are not named after the volumes' hosts.

    def test_keys_from_before_the_zones_are_crowded_until_repair_spreads_them(self):
        store = self.start_store(zones=[None, None, None, None], replicas=2)
        zone_a = store.volumes[:2]
        zone_b = store.volumes[2:]
        addresses_in_a = [volume.address for volume in zone_a]

        def will_be_crowded(number):
            preferred_volumes = placement(f"/k{number}", store.names(), 1)  # There is one subvolume.
            return set(preferred_volumes[:2]) == set(addresses_in_a)

        # A key with both replicas in zone a will be crowded. Placement depends on the ports, and the note is
        # in the plural only for two or more keys, so the test stores keys at least up to the second such key.
        crowded_numbers = filter(will_be_crowded, itertools.count())
        _, second_number = itertools.islice(crowded_numbers, 2)
        count = max(60, second_number + 1)
        self.fill(store, count)
        crowded = sum(store.places_with(f"/k{number}") == addresses_in_a for number in range(count))

        # The store restarts with zones. Zone b is full, so that repair cannot move the crowded keys yet.
        for volume in zone_a:
            volume.stop()
            volume.argv += ["--zone", "a"]
        for volume in zone_b:
            volume.stop()
            volume.argv += ["--zone", "b", "--reserve=4000T"]
        store.master.stop()
        start_together(store.volumes)
        store.start_master(ready=False)
        # The master counts zones only once it has learnt the zone of every volume.
        wait_for_log(store.master, "event=zoning-changed", count=len(store.volumes))

        note = f"  {crowded} objects have their replicas in too few zones; repair will move them"
        wait_for(note, lambda: note in store.run_larder("status", exit_status=ANY).stdout, every=0.2)
        survives = self.wait_until_it_survives(store, SHARED_DISK.replace("two volumes", "one volume"))
        self.assertEqual(survives["zones"], 0)
        self.assertEqual(survives["crowded"], crowded)

        # With space in zone b, repair spreads them.
        for volume in zone_b:
            volume.stop()
            volume.argv.remove("--reserve=4000T")
            volume.start()
        survives = self.wait_until_it_survives(store, "any one zone")
        self.assertEqual(survives["crowded"], 0)

    def test_the_weakest_shard_counts(self):
        store = self.start_store(zones=["a", "b", "c"], kind=Shards)
        second = store.join()
        survives = self.wait_until_it_survives(store, "any two zones")
        self.assertIn("A shard with a single master", survives["notes"][-1])

        # The only key is on the second shard, and loses a replica.
        key = store.key_of(second)
        self.soon(lambda: store.put(key, "x"), 201)
        store.wait_idle()
        for path in store.files(store.volumes[0]):
            os.remove(os.path.join(store.volumes[0].dir, path))
        store.run_larder("verify", exit_status=1)  # This makes the shard notice the loss.
        self.wait_until_it_survives(store, "any one zone")
        # ?own limits the status to the first shard, which has lost nothing.
        self.assertEqual(store.admin("/admin/status?own")["survives"]["text"], "any two zones")

        # Nothing is promised while a shard is down.
        second.kill()
        survives = self.wait_until_it_survives(store, "not known: a shard does not respond")
        self.assertIs(survives["known"], False)
        self.assertIsNone(survives["volumes"])

    @unittest.skipUnless(have_etcd(), "needs etcd 3.4 or later")
    def test_each_master_of_a_cluster_notes_that_it_depends_on_etcd(self):
        store = self.new_store(Masters, masters=2, etcds=1)
        for master in store.masters:
            def survives(master=master):
                return store.admin("/admin/status", master)["survives"]
            wait_for("each master knows of the other",
                     lambda: survives()["text"] == SHARED_DISK and not survives()["single_master"], every=0.1)
            self.assertIn("a majority of etcd's nodes", survives()["notes"][-1])


if __name__ == "__main__":
    unittest.main()
