"""Volume servers without --zone are in one zone if their addresses have the same host.

Each loopback address stands for a machine. In a key's record, "volumes" is where its replicas are, and
"wanted" is where they belong.
"""
import shutil

from fixtures import Fixture
from harness import BIN, ClusterTest, start_together
from waiting import wait_for

MACHINES = ["127.0.0.2", "127.0.0.3", "127.0.0.4"]
RELEASE_1_7 = "92c5e61c"


class HostZones(ClusterTest):
    def add_server(self, store, host, *options):
        volume = store.new_volume(start=False, options=["--listen", host, "--sync", "none", *options])
        volume.address = f"{host}:{volume.port}"
        volume.url = "http://" + volume.address
        return volume

    def start_store(self, hosts, *master_options):
        """Starts a store with three replicas, and one volume server for each item of `hosts`."""
        store = self.new_cluster(volumes=0, replicas=3, subvolumes=1, start=False,
                                 master_options=["--grace", "0", *master_options])
        start_together([self.add_server(store, host) for host in hosts])
        store.master = store.new_master()
        store.start_master()
        return store

    def put_objects(self, store, count=40):
        keys = [self.key() for _ in range(count)]
        for key in keys:
            self.expect(store.put(key, key), 201)
        return keys

    def fewest_machines(self, store, keys):
        """Returns the number of machines that have the worst placed of the objects."""
        return min(len({place.split(":")[0] for place in store.places_with(key)}) for key in keys)

    def assert_balanced(self, store, keys):
        for key in keys:
            record = store.record(key)
            self.assertEqual(record["volumes"], record["wanted"])

    def test_each_machine_gets_one_replica(self):
        store = self.start_store(MACHINES * 3)
        keys = self.put_objects(store)

        self.assertEqual(self.fewest_machines(store, keys), 3)
        self.assert_balanced(store, keys)
        wait_for("the status counts the zones",
                 lambda: store.admin("/admin/status")["survives"]["zones"] == 2)
        self.assertRegex(store.run_larder("status").stdout, r"\n127\.0\.0\.3:\d+ +up .* 127\.0\.0\.3\n")
        store.run_larder("ok-to-stop", MACHINES[0])

        # A master that starts while a machine is down still knows that machine's zone.
        store.master.stop()
        for volume in store.volumes[::3]:
            volume.kill()
        store.start_master()
        zones = [volume["default_zone"] for volume in store.admin("/admin/volumes")["volumes"]]
        self.assertCountEqual(zones, MACHINES * 3)

    def test_a_code_that_does_not_fit_keeps_a_zone_for_each_volume(self):
        store = self.start_store(MACHINES[:2] * 3, "--erasure", "4+2")
        keys = self.put_objects(store, count=120)

        self.assertEqual(self.fewest_machines(store, keys), 1)
        self.assertIn("may not survive the loss of a machine", store.run_larder("status").stdout)

        # Without the code, the master spreads the existing objects over both machines by itself.
        store.master.stop()
        store.master = store.new_master(options=["--grace", "0"])
        store.start_master()
        wait_for("every object is on both machines",
                 lambda: self.fewest_machines(store, keys) == 2, every=0.2)
        self.assertNotIn("may not survive", store.run_larder("status").stdout)

    def test_an_upgraded_master_spreads_the_objects_of_release_1_7(self):
        fixture = Fixture(self, RELEASE_1_7, "servers-without-zones")
        store = self.new_cluster(volumes=0, replicas=3, subvolumes=1, start=False,
                                 master_options=["--grace", "0"])
        for host in MACHINES * 3:
            self.add_server(store, host)
        store.master = store.new_master()

        if fixture.is_new:
            store.restart_as(fixture.programs)
            self.keys = self.put_objects(store)
        fixture.load(store, remember=["keys"])
        keys = self.keys
        self.assertLess(self.fewest_machines(store, keys), 3)

        store.restart_as(BIN)
        store.run_larder("repair", "--wait")

        self.assertEqual(self.fewest_machines(store, keys), 3)
        store.run_larder("verify", "--deep")

    def test_a_rebuilt_index_needs_no_rebalance(self):
        """The zones differ in size, so the order of an object's replicas depends on them."""
        store = self.start_store([*MACHINES, MACHINES[0], MACHINES[1], MACHINES[1], "127.0.0.5"])
        keys = self.put_objects(store)

        store.master.stop()
        shutil.rmtree(store.path("index"))
        store.run_larder("rebuild", "--volumes", ",".join(store.names()), "--subvolumes", "1",
                         "--db", store.path("index"))
        store.start_master()

        self.assertEqual(self.fewest_machines(store, keys), 3)
        self.assert_balanced(store, keys)
