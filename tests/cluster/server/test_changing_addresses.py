"""A machine of `larder server` uses the address that the store knows, or says what has changed."""
import os
import signal
import unittest

from failover import ETCD, FailoverTest, seats
from namespaces import ip
from supervised import objects
from timing import real_timeouts

OTHER = "192.168.7.15"


class AddressTest(FailoverTest):
    def add_other_network(self, machine):
        """Gives the machine a default route, through a network that leads to no other machine."""
        ip(["link add nat type veth peer name gateway", f"addr add {OTHER}/24 dev nat", "link set nat up",
            "link set gateway up", "route add default via 192.168.7.1"], machine.prefix)

    def change(self, machine, verb, host=None):
        host = host or machine.host
        options = "/64 dev eth0" + " nodad" * (verb == "add") if ":" in host else "/24 dev eth0"
        ip([f"addr {verb} {host}{options}"], machine.prefix)

    def await_host(self, machine, host):
        machine.until(f"the machine uses {host}", lambda: machine.record()["host"] == host)

    def await_volumes(self, machine, *addresses):
        def are_up():
            machine.read_settings()
            return machine.request("GET", "/admin/ready").status == 200 and sorted(
                v["address"] for v in machine.volumes() if v["state"] == "up") == sorted(addresses)
        machine.until(f"the volumes are up at {addresses}", are_up)


@real_timeouts
class Cluster(AddressTest):
    def test_late_network_and_swapped_addresses(self):
        first, second, third = machines = self.new_hosts(3)
        # On arm64, etcd 3.4 prints a warning before its version.
        self.give_etcd(third, f'echo "etcd on unsupported platform"; /bin/sleep 0.1; exec {ETCD} "$@"')
        self.add_other_network(third)
        self.start_cluster(*machines)

        # One boot without the storage network has no lasting effect.
        third.stop()
        self.change(third, "del")
        third.launch("a")
        third.await_output(f"no longer has the address 10.9.0.3, so it uses {OTHER}")
        self.await_host(third, OTHER)
        third.stop(signal.SIGKILL)
        self.change(third, "add")
        third.start("a")
        self.await_cluster(*machines)

        swaps = (second, "10.9.0.2", "10.9.0.3"), (third, "10.9.0.3", "10.9.0.2")
        for machine, _, new in swaps:
            machine.stop()
            self.move(machine, new)
        for machine, _, _ in swaps:
            machine.launch("a")
        for machine, old, new in swaps:
            banner = machine.await_banner()
            self.assertIn(f"knows this machine as {old}, and has not accepted the address {new}", banner)
            self.assertIn("give them the old ones back", banner)
        first.until("the status explains the swap", lambda: first.larder("status", status=None).count(
            "if machines have swapped addresses") >= 2)
        self.assertNotIn("--lost", first.larder("status", status=None))

        # That advice is enough, without a restart.
        for machine, old, _ in swaps:
            self.move(machine, old)
        self.await_cluster(*machines)
        self.assertEqual(seats(first), ["10.9.0.1", "10.9.0.2", "10.9.0.3"])
        self.assert_serves(second)

    @unittest.skipUnless(os.environ.get("SOAK"), "runs in `make soak`")
    def test_addresses_change_while_the_machines_run(self):
        first, second, third = machines = self.new_hosts(3)
        self.add_other_network(third)
        self.start_cluster(*machines)
        self.change(third, "del")
        self.await_host(third, OTHER)
        self.change(third, "add")
        self.await_cluster(*machines)

        for machine in second, third:
            self.move(machine, machine.host + "0")
            self.await_host(machine, machine.host)
            self.await_cluster(*machines)
        self.assertEqual(seats(first), ["10.9.0.1", "10.9.0.20", "10.9.0.30"])
        first.stop()
        self.assert_serves(third)


@real_timeouts
class SoleMaster(AddressTest):
    def test_does_not_leave_the_network_of_the_others(self):
        first, second = self.new_hosts(2)
        self.found(first)
        self.join(second, first)
        stored = self.fill(first, objects(3))
        self.add_other_network(first)
        # With this setting, which load balancers need, any address can be bound.
        self.inside(first, "sh", "-c", "echo 1 >/proc/sys/net/ipv4/ip_nonlocal_bind")
        first.stop()
        self.change(first, "del")
        self.assert_refused(first, ["a"], "start it once with --setup-only")

        first.launch("a")
        first.await_output("the network of 10.9.0.1 is not up")
        self.change(first, "add")
        first.await_banner()
        self.await_volumes(first, "10.9.0.1:3001", "10.9.0.2:3001")
        self.assert_readable(first, stored)

        first.stop()
        self.change(first, "del")
        self.assertIn(f"so it uses {OTHER}. Restart the other machines", first.run("a", "--setup-only"))

    def test_a_joined_machine_gets_a_new_ipv6_address_while_it_runs(self):
        """The restart does not depend on the options that were meant for the first start."""
        first, second = self.host(ipv6=True), self.host(ipv6=True)
        first.start("a", "--listen", "::")
        self.join(second, first)
        first.larder("put", "greeting", data=b"hello")
        (second / "token").unlink()
        self.change(second, "del")
        second.await_output("has lost the address fd00::2")
        self.change(second, "add", "fd00::20")
        self.assertEqual(second.await_banner(2).count("has joined the store, with 2 disks"), 2)
        self.assertIn("[fd00::20]:3001", first.larder("status", status=None))
        self.assertEqual(second.larder("get", "greeting"), "hello")

    def test_one_machine_returns_to_its_address(self):
        [store] = self.new_hosts(1)
        self.found(store)
        stored = self.fill(store, objects(3))
        self.add_other_network(store)
        store.stop()
        self.change(store, "del")
        self.assertIn(f"no longer has the address 10.9.0.1, so it uses {OTHER}", self.found(store))
        self.change(store, "add")
        store.await_banner(2)
        self.await_volumes(store, "10.9.0.1:3001")
        self.assert_readable(store, stored)

    def test_all_default_routes_have_the_same_address(self):
        first, second = machines = self.new_hosts(2)
        for machine in machines:
            self.add_other_network(machine)
        self.found(first)
        self.copy_token(first, second)
        second.launch("--token", "token", "a")
        second.await_output("This machine has that address too")
        self.assertIn("--advertise", second.output())
        second.server.kill()
        first.restart("a", "--listen", "0.0.0.0", "--advertise", first.host)
        self.assertIn("has joined the store, with 2 disks", self.join(second, first))
