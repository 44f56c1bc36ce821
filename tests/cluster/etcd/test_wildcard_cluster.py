"""A master of a cluster that listens on all addresses publishes one that others can use.

Each master publishes its position, which says how much of the shared log it has applied, in etcd under its
address. The master runs with its own host name and /etc/hosts, in which "known" is this machine and
"elsewhere" is not.
"""
import unittest

from masters import Masters, base64_of, have_etcd
from namespaces import NetworkTest
from waiting import wait_for


@unittest.skipUnless(have_etcd(), "needs etcd")
class WildcardTest(NetworkTest):
    def test_the_published_address(self):
        cluster = Masters(masters=1, etcds=1, volumes=1)
        self.addCleanup(cluster.close)
        hosts = cluster.path("hosts")
        with open(hosts, "w") as file:
            file.write("127.0.0.1 localhost\n127.0.1.1 known\n10.9.0.77 elsewhere\n")
        master = cluster.masters[0]
        argv = master.argv

        # The master publishes its host name if that name leads to this machine, and otherwise an address.
        cases = [
            # --listen, the host name, the published host
            ("*", "known", "known"),
            ("0.0.0.0", "elsewhere", "127.0.0.1"),
            ("::0", "known", "known"),
        ]
        for listen, hostname, expected in cases:
            # An earlier release has left its position in etcd under the wildcard address.
            former_address = ("[%s]:%d" if ":" in listen else "%s:%d") % (listen, master.port)
            position_key = base64_of(b"/larder/positions/" + former_address.encode())
            master.stop()
            cluster.etcd("kv/put", key=position_key, value=base64_of(b"0"))

            master.argv = ["unshare", "--uts", "--mount", "sh", "-ec",
                           f'hostname {hostname}; mount --bind {hosts} /etc/hosts; exec "$@"', "sh",
                           *argv, "--listen", listen]
            master.start()

            self.assertEqual(cluster.state(master)["address"], f"{expected}:{master.port}")
            wait_for("the former position is gone",
                     lambda key=position_key: "kvs" not in cluster.etcd("kv/range", key=key)[1])
