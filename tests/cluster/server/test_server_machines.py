"""`larder server` on several secured machines: setting them up, and losing one of them.

host() returns a simulated machine with its own network. The first has the address 10.9.0.1, the second
10.9.0.2, and so on. Its argument is the host name, which becomes the machine's zone, and is "store" by
default. Arguments such as "a" and "b" are the directories of disks. The first disk's volume has port 3001.
holds() returns those of the keys of which a disk has a replica. record() reads members.json, in which a
machine remembers its store, disks and volumes.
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

    @real_timeouts
    def test_three_machines_and_a_cut(self):
        """The first machine takes one command. The others take two: copying the token, and starting."""
        first, second, third = (self.host(f"store{number}") for number in (1, 2, 3))
        first.start("a", "--listen", "0.0.0.0")
        stored = self.fill(first, objects(30))

        self.copy_token(first, second, third)
        self.assertIn("joined the store, with 3 disks and 3 replicas",
                      second.start("--token", "token", "a", "b"))
        self.assertIn("joined the store, with 4 disks and 3 replicas", third.start("--token", "token", "a"))
        self.await_replicas(third, "a", stored)
        self.await_survival(first, "any two machines")
        self.assertIn("survives: any two machines", third.run_larder("status", exit_status=ANY).stdout)
        self.assertEqual(sorted(volume["zone"] for volume in first.volumes()),
                         ["store1", "store2", "store2", "store3"])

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
        later = self.fill(first, objects(5, "/later/"))
        self.expect(first.s3().put("/photos/through-s3", b"x"), 200)

        self.reconnect(second)
        wait_for("the second machine has caught up",
                 lambda: second.holds("a", later) | second.holds("b", later) == set(later))
        self.assert_readable(first, stored | later)

    def test_equal_host_names_and_lost_machines(self):
        first, second, third = self.host(), self.host(), self.host()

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
        self.assertEqual(sorted(volume["zone"] for volume in first.volumes()), zones)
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
        self.assertIn("has joined the store", third.start("--token", "token", "--replace", "a"))
        self.await_replicas(third, "a", stored)

        # The first machine is wiped too, and rebuilds the index from the others.
        first.stop()
        wipe(first / "a")
        self.copy_token(second, first)
        self.assertIn("3 disks and 3 replicas", first.start("--token", "token", "--replace", "a"))
        self.assert_readable(first, stored)
        self.expect(first.request("GET", "/photos/9"), 404)
        self.await_replicas(first, "a", stored)
        self.assertEqual(sorted(volume["zone"] for volume in first.volumes()), zones)
        self.await_survival(first, "any two machines")

        # The rebuild waits for every machine, unless the operator gives one up.
        for machine in (first, third):
            machine.stop()
        (first / "a/index").rename(first / "old-index")
        self.assertIn("could not be rebuilt", first.run("--replace", "a", status=1))
        self.assertIn("2 disks and 3 replicas", first.start("a", "--forget", "10.9.0.3:3001"))
        self.assert_readable(first, stored)

        # The package passes the old token at every start, but the disk that was given up stays gone.
        wait_for("the record has forgotten the disk", lambda: len(first.record()["volumes"]) == 2,
                 ignoring=OSError)
        first.stop()
        (first / "a/index").rename(first / "older-index")
        self.assertIn("2 disks and 3 replicas", first.start("--token", "token", "--replace", "a"))
        self.assert_readable(first, stored)
