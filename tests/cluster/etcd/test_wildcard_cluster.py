"""A master of a cluster that listens on all addresses publishes one that others can use.

Each master publishes its position, which says how much of the shared log it has applied, in etcd under its
address. The master runs with its own host name and /etc/hosts, in which "known" is this machine and
"elsewhere" is not.
"""
import unittest
from pathlib import Path

from masters import Masters, base64_of, have_etcd
from namespaces import NetworkTest
from waiting import wait_for


@unittest.skipUnless(have_etcd(), "needs etcd")
class WildcardTest(NetworkTest):
    def published_host(self, *, listen, hostname):
        """Restarts a master with this --listen and host name, and returns the host that it publishes.
        Also checks that the master removes a position that an earlier release left under the wildcard."""
        cluster = Masters(masters=1, etcds=1, volumes=1)
        self.addCleanup(cluster.close)
        [master] = cluster.masters
        master.stop()

        wildcard = f"[{listen}]" if ":" in listen else listen
        former_position = base64_of(f"/larder/positions/{wildcard}:{master.port}".encode())
        cluster.etcd("kv/put", key=former_position, value=base64_of(b"0"))

        hosts = Path(cluster.path("hosts"))
        hosts.write_text("127.0.0.1 localhost\n127.0.1.1 known\n10.9.0.77 elsewhere\n")
        script = f'hostname {hostname}; mount --bind {hosts} /etc/hosts; exec "$@"'
        master.argv = ["unshare", "--uts", "--mount", "sh", "-ec", script, "sh",
                       *master.argv, "--listen", listen]
        master.start()
        host, _, port = cluster.state(master)["address"].rpartition(":")

        def former_position_is_gone():
            _, found = cluster.etcd("kv/range", key=former_position)
            return "kvs" not in found

        wait_for("the former position is gone", former_position_is_gone)
        self.assertEqual(port, str(master.port))
        return host

    def test_a_host_name_that_leads_to_this_machine_is_published(self):
        self.assertEqual(self.published_host(listen="*", hostname="known"), "known")

    def test_the_host_name_is_also_published_for_the_ipv6_wildcard(self):
        self.assertEqual(self.published_host(listen="::0", hostname="known"), "known")

    def test_an_address_is_published_if_the_host_name_leads_elsewhere(self):
        self.assertEqual(self.published_host(listen="0.0.0.0", hostname="elsewhere"), "127.0.0.1")
