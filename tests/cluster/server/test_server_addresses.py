"""`larder server` on several machines with IPv6, changed addresses or disks, or your own certificates.

host() returns a simulated machine with its own network. The first has the address 10.9.0.1, the second
10.9.0.2, and so on. Arguments such as "a" and "b" are the directories of disks, and `first / "a"` is such a
directory's path. A machine joins with the store's token, which copy_token() puts into its file "token".
"""
from certificates import Authority
from namespaces import NetworkTest, ip
from supervised import objects, wipe


class AddressesTest(NetworkTest):
    def test_a_machine_joins_over_ipv6(self):
        first = self.host(ipv6=True)
        second = self.host(ipv6=True)
        first.start("a", "--listen", "::")
        self.assertEqual(first.url, "https://[fd00::1]:3000")
        first.run_larder("put", "greeting", data=b"hello")

        self.copy_token(first, second)
        self.assertIn("has joined the store, with 2 disks", second.start("--token", "token", "a"))
        self.await_replicas(second, "a", ["/greeting"])
        self.assertEqual(second.run_larder("get", "greeting").stdout, "hello")

    def test_the_objects_survive_new_addresses_of_both_machines(self):
        first = self.host("one")
        second = self.host("two")
        first.start("a", "--listen", "0.0.0.0")
        self.copy_token(first, second)
        second.start("--token", "token", "a")
        stored = self.fill(first, objects(5))

        for machine, new_address in ((first, "10.9.0.10"), (second, "10.9.0.20")):
            machine.stop()
            ip([f"addr del {machine.host}/24 dev eth0", f"addr add {new_address}/24 dev eth0"],
               machine.prefix)

        # With a new token, the volumes keep their objects at the new addresses.
        first.run("a", "--setup-only")
        self.copy_token(first, second)
        second.launch("--token", "token", "a")
        first.start("a")
        self.assertIn("has joined the store", second.await_banner())
        self.assertEqual(sorted(volume["address"] for volume in first.volumes()),
                         ["10.9.0.10:3001", "10.9.0.20:3001"])
        self.assert_readable(first, stored)

    def test_a_joined_machine_replaces_and_forgets_disks_without_its_token(self):
        """The disk with the token is replaced, and then another one is given up."""
        first = self.host("one")
        second = self.host("two")
        first.start("a", "--listen", "0.0.0.0")
        self.copy_token(first, second)
        second.start("--token", "token", "a", "b", "c")
        stored = self.fill(first, objects(10))

        # With the first disk empty, the machine still serves the other disks, and does not write to it.
        second.stop()
        wipe(second / "a")
        self.assert_refused(second, ["a", "b", "c", "--setup-only"], "but it is empty")
        self.assertIn("runs only the volume servers", second.start("a", "b", "c"))
        self.assert_readable(first, stored)
        second.stop()
        self.assertEqual(list((second / "a").iterdir()), [])

        # --replace and --forget work without the token.
        self.assertIn("has joined the store, with 4 disks", second.start("b", "c", "--replace", "a"))
        first.run_larder("repair", "--wait")
        self.assertIn("has joined the store, with 3 disks", second.restart("a", "b", "--forget", "c"))
        self.await_replicas(second, ["a", "b"], stored)

    def test_with_your_own_ca_a_new_machine_needs_its_own_certificate(self):
        first = self.host()
        second = self.host()
        authority = Authority()
        first.start("a", "--listen", "0.0.0.0", *authority.options(names="IP:" + first.host))
        stored = self.fill(first, objects(2))

        # The token is not enough, because the store cannot issue a certificate for the new machine.
        self.copy_token(first, second)
        self.assert_refused(second, ["--token", "token", "a"], "did not issue", status=2)
        cert, key = authority.issue("IP:" + second.host)
        second.start("--token", "token", "a", "--tls-cert", cert, "--tls-key", key)
        self.await_replicas(second, "a", stored)
