"""`larder server` on several secured machines: setting them up, and losing one of them.

host() returns a simulated machine with its own network. The first has the address 10.9.0.1, the second
10.9.0.2, and so on. Its argument is the host name, which becomes the machine's zone, and is "store" by
default. Arguments such as "a" and "b" are the directories of disks. The first disk's volume has port 3001.
holds() returns those of the keys of which a disk has a replica. record() reads members.json, in which a
machine remembers its store, disks and volumes. The token is the file with which a machine joins a store.

A store of three machines is expensive, so each test takes one store through several steps.
"""
from command_runner import ANY
from namespaces import NetworkTest
from supervised import objects, wipe
from timing import real_timeouts
from waiting import wait_for


class MachinesTest(NetworkTest):
    def await_survival(self, first, text):
        wait_for("the store survives " + text,
                 lambda: first.admin("status")["survives"]["text"].startswith(text),
                 every=0.1, ignoring=OSError)

    def assert_zones(self, machine, expected):
        self.assertCountEqual([volume["zone"] for volume in machine.volumes()], expected)

    @real_timeouts
    def test_a_store_of_three_machines_serves_while_one_is_cut_off(self):
        first = self.host("store1")
        second = self.host("store2")
        third = self.host("store3")

        # The first machine takes one command. The others take two: copying the token, and starting.
        first.start("a", "--listen", "0.0.0.0")
        stored = self.fill(first, objects(30))

        self.copy_token(first, second, third)
        banner = second.start("--token", "token", "a", "b")
        self.assertIn("joined the store, with 3 disks and 3 replicas", banner)
        banner = third.start("--token", "token", "a")
        self.assertIn("joined the store, with 4 disks and 3 replicas", banner)

        # The existing objects are replicated to the new machines, each of which is a zone.
        self.await_replicas(third, "a", stored)
        self.await_survival(first, "any two machines")
        self.assertIn("survives: any two machines", third.run_larder("status", exit_status=ANY).stdout)
        self.assert_zones(first, ["store1", "store2", "store2", "store3"])

        # The second machine is cut off. S3 works at once, but a native GET may be redirected to that machine
        # until the master notices that its two volumes are down.
        self.disconnect(second)
        for key, body in stored.items():
            self.assertEqual(self.expect(first.s3().get(key), 200).body, body)
        wait_for("the master has noticed",
                 lambda: [volume["state"] for volume in first.volumes()].count("down") == 2,
                 every=0.1, ignoring=OSError)
        self.assert_readable(first, stored)
        self.assertEqual(third.run_larder("get", "photos/0").stdout_bytes, stored["/photos/0"])

        # The store also accepts writes without that machine.
        later = self.fill(first, objects(5, "/later/"))
        self.expect(first.s3().put("/photos/through-s3", b"x"), 200)

        # When the machine returns, each new object gets a replica on one of its disks.
        self.reconnect(second)
        wait_for("the second machine has caught up",
                 lambda: second.holds("a", later) | second.holds("b", later) == set(later))
        self.assert_readable(first, stored | later)

    def test_machines_with_the_same_host_name_form_a_store_and_can_be_replaced(self):
        first = self.host("store")
        second = self.host("store")
        third = self.host("store")

        # Two machines start before the first, and wait for it. Their zones differ despite the same name.
        first.run("a", "--listen", "0.0.0.0", "--setup-only", "--no-failover")
        first.home = first / "a"  # copy_token() needs this, and only start() sets it.
        self.copy_token(first, second, third)
        for machine in (second, third):
            machine.launch("--token", "token", "a")
            machine.await_output("does not respond yet")
        first.start("a", "--listen", "0.0.0.0")
        for machine in (second, third):
            self.assertIn("has joined the store", machine.await_banner())
        wait_for("there are three replicas",
                 lambda: first.admin("status")["replicas"] == 3 and first.admin("status")["ready"],
                 every=0.1, ignoring=OSError)
        zones = ["store", "store-10.9.0.2", "store-10.9.0.3"]
        self.assert_zones(first, zones)

        # The store gets objects and a deleted key, which must stay deleted after a rebuild.
        stored = self.fill(first, objects(10))
        self.expect(first.request("DELETE", "/photos/9"), 204)
        del stored["/photos/9"]

        # A machine that has joined needs neither the token nor the master to start.
        first.stop()
        second.stop()
        second.launch("a")
        wait_for("the volume server runs", lambda: "a" in second.parts(), ignoring=OSError)
        first.start("a")
        self.assertIn("has joined the store", second.await_banner())

        # A wiped machine needs --replace.
        third.stop()
        wipe(third / "a")
        self.assert_refused(third, ["--token", "token", "a"], "already has a disk at 10.9.0.3:3001")
        banner = third.start("--token", "token", "--replace", "a")
        self.assertIn("has joined the store", banner)
        self.await_replicas(third, "a", stored)

        # The first machine is wiped too, and rebuilds the index from the others.
        first.stop()
        wipe(first / "a")
        self.copy_token(second, first)
        banner = first.start("--token", "token", "--replace", "a")
        self.assertIn("3 disks and 3 replicas", banner)
        self.assert_readable(first, stored)
        self.expect(first.request("GET", "/photos/9"), 404)
        self.await_replicas(first, "a", stored)
        self.assert_zones(first, zones)
        self.await_survival(first, "any two machines")

        # The rebuild waits for every machine, unless the operator gives one up.
        first.stop()
        third.stop()
        (first / "a/index").rename(first / "old-index")
        refusal = first.run("--replace", "a", status=1)
        self.assertIn("could not be rebuilt", refusal)
        banner = first.start("a", "--forget", "10.9.0.3:3001")
        self.assertIn("2 disks and 3 replicas", banner)
        self.assert_readable(first, stored)

        # The package passes the old token at every start, but the disk that was given up stays gone.
        wait_for("the record has forgotten the disk", lambda: len(first.record()["volumes"]) == 2,
                 ignoring=OSError)
        first.stop()
        (first / "a/index").rename(first / "older-index")
        banner = first.start("--token", "token", "--replace", "a")
        self.assertIn("2 disks and 3 replicas", banner)
        self.assert_readable(first, stored)
