"""A store of one machine advertises a bridge such as docker0 only while it has no other network.

The machine has its own network namespace, in which eth0 has the address 10.9.0.1. "a" is its disk. The master
has port 3000, and the volume server has port 3001.
"""
from namespaces import NetworkTest, ip
from supervised import objects
from waiting import wait_for

COMMAND = ["a", "--listen", "0.0.0.0"]


class GuestBridges(NetworkTest):
    def start_before_the_network(self, store):
        """Starts the store while only the bridge has an address, and checks that it advertises the bridge."""
        ip(["link add docker0 type bridge", "addr add 172.17.0.1/16 dev docker0", "link set docker0 up",
            "addr del 10.9.0.1/24 dev eth0"], store.prefix)
        self.assertIn("https://172.17.0.1:3000", store.start(*COMMAND))

    def assert_serves_at_the_address_of_eth0(self, store):
        self.assertEqual(store.url, "https://10.9.0.1:3000")
        wait_for("the volume has moved", lambda: store.volumes()[0]["address"] == "10.9.0.1:3001",
                 every=0.1, ignoring=OSError)
        stored = self.fill(store, objects(1))
        self.assert_readable(store, stored)

    def test_the_next_start_leaves_the_bridge(self):
        store = self.host()
        store.start("a")
        store.stop()

        self.start_before_the_network(store)
        store.stop()

        ip(["addr add 10.9.0.1/24 dev eth0"], store.prefix)
        store.start(*COMMAND)
        self.assert_serves_at_the_address_of_eth0(store)

    def test_a_store_that_was_created_on_the_bridge_leaves_it_while_it_runs(self):
        store = self.host()
        self.start_before_the_network(store)

        ip(["addr add 10.9.0.1/24 dev eth0"], store.prefix)
        store.await_banner(count=2)  # The server restarts automatically, and prints its banner again.
        self.assert_serves_at_the_address_of_eth0(store)
