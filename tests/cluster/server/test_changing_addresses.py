"""A machine of `larder server` uses the address that the store knows, or says what has changed.

Each machine has its own network namespace, and the addresses are 10.9.0.1, 10.9.0.2 and so on. Its first disk
is "a", whose volume server has port 3001. found_store() starts a store, and move() changes a machine's
address. seats() returns the hosts that run etcd. launch() starts a machine without waiting for it. The banner
is what `larder server` prints after each start, so await_banner(count=2) waits for an automatic restart.
"""
import os
import signal
import unittest

from command_runner import ANY
from failover import ETCD, FailoverTest, seats
from namespaces import ip
from supervised import objects
from timing import real_timeouts
from waiting import wait_for

OTHER_ADDRESS = "192.168.7.15"


class AddressTest(FailoverTest):
    def add_other_network(self, machine):
        """Gives the machine a default route, through a network that leads to no other machine."""
        ip(["link add nat type veth peer name gateway", f"addr add {OTHER_ADDRESS}/24 dev nat",
            "link set nat up", "link set gateway up", "route add default via 192.168.7.1"], machine.prefix)

    def add_address(self, machine, host=None):
        host = host or machine.host
        if ":" in host:
            ip([f"addr add {host}/64 dev eth0 nodad"], machine.prefix)  # "nodad" makes it usable at once.
        else:
            ip([f"addr add {host}/24 dev eth0"], machine.prefix)

    def remove_address(self, machine):
        prefix_length = 64 if ":" in machine.host else 24
        ip([f"addr del {machine.host}/{prefix_length} dev eth0"], machine.prefix)

    def await_host(self, machine, host):
        """Waits until the machine has recorded this address as its own."""
        wait_for(f"the machine uses {host}", lambda: machine.record()["host"] == host, ignoring=OSError)

    def await_volumes(self, machine, *addresses):
        def are_up():
            machine.read_settings()
            if machine.request("GET", "/admin/ready").status != 200:
                return False
            up = [volume["address"] for volume in machine.volumes() if volume["state"] == "up"]
            return sorted(up) == sorted(addresses)

        wait_for(f"the volumes are up at {addresses}", are_up, every=0.1, ignoring=OSError)


@real_timeouts
class Cluster(AddressTest):
    def test_the_store_recovers_from_a_late_network_and_from_swapped_addresses(self):
        machines = self.new_hosts(3)
        first, second, third = machines
        # On arm64, etcd 3.4 prints a warning before its version.
        self.give_etcd(third, f'echo "etcd on unsupported platform"; /bin/sleep 0.1; exec {ETCD} "$@"')
        self.add_other_network(third)
        self.start_cluster(*machines)

        # One boot without the storage network has no lasting effect.
        third.stop()
        self.remove_address(third)
        third.launch("a")
        third.await_output(f"no longer has the address 10.9.0.3, so it uses {OTHER_ADDRESS}")
        self.await_host(third, OTHER_ADDRESS)
        third.stop(signal.SIGKILL)
        self.add_address(third)
        third.start("a")
        self.await_cluster(*machines)

        # Two machines swap their addresses. The store refuses that, and says how to undo it.
        second.stop()
        self.move(second, "10.9.0.3")
        third.stop()
        self.move(third, "10.9.0.2")
        second.launch("a")
        third.launch("a")
        for machine, old, new in ((second, "10.9.0.2", "10.9.0.3"), (third, "10.9.0.3", "10.9.0.2")):
            banner = machine.await_banner()
            self.assertIn(f"knows this machine as {old}, and has not accepted the address {new}", banner)
            self.assertIn("give them the old ones back", banner)

        def explains_both():
            text = first.run_larder("status", exit_status=ANY).stdout
            return text.count("if machines have swapped addresses") >= 2

        wait_for("the status explains the swap", explains_both, every=0.1)
        self.assertNotIn("--lost", first.run_larder("status", exit_status=ANY).output)

        # That advice is enough, without a restart.
        self.move(second, "10.9.0.2")
        self.move(third, "10.9.0.3")
        self.await_cluster(*machines)
        self.assertEqual(seats(first), ["10.9.0.1", "10.9.0.2", "10.9.0.3"])
        self.assert_serves(second)

    @unittest.skipUnless(os.environ.get("SOAK"), "runs in `make soak`")
    def test_the_store_follows_addresses_that_change_while_it_runs(self):
        machines = self.new_hosts(3)
        first, second, third = machines
        self.add_other_network(third)
        self.start_cluster(*machines)
        self.remove_address(third)
        self.await_host(third, OTHER_ADDRESS)
        self.add_address(third)
        self.await_cluster(*machines)

        for machine, new_address in ((second, "10.9.0.20"), (third, "10.9.0.30")):
            self.move(machine, new_address)
            self.await_host(machine, new_address)
            self.await_cluster(*machines)
        self.assertEqual(seats(first), ["10.9.0.1", "10.9.0.20", "10.9.0.30"])
        first.stop()
        self.assert_serves(third)


@real_timeouts
class SoleMaster(AddressTest):
    def test_it_does_not_leave_the_network_of_the_others(self):
        first, second = self.new_hosts(2)
        self.found_store(first)
        self.join(second, first)
        stored = self.fill(first, objects(3))
        self.add_other_network(first)
        # With this setting, which load balancers need, any address can be bound.
        self.inside(first, "sh", "-c", "echo 1 >/proc/sys/net/ipv4/ip_nonlocal_bind")

        # The machine refuses to start with only the other network.
        first.stop()
        self.remove_address(first)
        self.assert_refused(first, ["a"], "start it once with --setup-only")

        # It starts if its address appears in time.
        first.launch("a")
        first.await_output("the network of 10.9.0.1 is not up")
        self.add_address(first)
        first.await_banner()
        self.await_volumes(first, "10.9.0.1:3001", "10.9.0.2:3001")
        self.assert_readable(first, stored)

        # --setup-only confirms the new address.
        first.stop()
        self.remove_address(first)
        self.assertIn(f"so it uses {OTHER_ADDRESS}. Restart the other machines",
                      first.run("a", "--setup-only"))

    def test_a_joined_machine_gets_a_new_ipv6_address_while_it_runs(self):
        """The restart does not depend on the options that were meant for the first start."""
        first = self.host(ipv6=True)
        second = self.host(ipv6=True)
        first.start("a", "--listen", "::")
        self.join(second, first)
        first.run_larder("put", "greeting", data=b"hello")

        # The command line still names this file, which the automatic restart must not need.
        (second / "token").unlink()
        self.remove_address(second)
        second.await_output("has lost the address fd00::2")
        self.add_address(second, "fd00::20")
        self.assertEqual(second.await_banner(count=2).count("has joined the store, with 2 disks"), 2)
        self.assertIn("[fd00::20]:3001", first.run_larder("status", exit_status=ANY).stdout)
        self.assertEqual(second.run_larder("get", "greeting").stdout, "hello")

    def test_one_machine_returns_to_its_address(self):
        [store] = self.new_hosts(1)
        self.found_store(store)
        stored = self.fill(store, objects(3))
        self.add_other_network(store)

        # The machine starts without its address, and takes it again as soon as it appears.
        store.stop()
        self.remove_address(store)
        banner = self.found_store(store)  # This only starts the existing store again.
        self.assertIn(f"no longer has the address 10.9.0.1, so it uses {OTHER_ADDRESS}", banner)
        self.add_address(store)
        store.await_banner(count=2)
        self.await_volumes(store, "10.9.0.1:3001")
        self.assert_readable(store, stored)

    def test_a_join_explains_an_address_that_both_machines_have(self):
        first, second = self.new_hosts(2)
        self.add_other_network(first)
        self.add_other_network(second)

        # The first machine advertises the address of its default route, which the second machine has too.
        self.found_store(first)
        self.copy_token(first, second)
        second.launch("--token", "token", "a")
        second.await_output("This machine has that address too")
        self.assertIn("--advertise", second.output())

        # The advice works.
        second.server.kill()
        first.restart("a", "--listen", "0.0.0.0", "--advertise", first.host)
        self.assertIn("has joined the store, with 2 disks", self.join(second, first))
