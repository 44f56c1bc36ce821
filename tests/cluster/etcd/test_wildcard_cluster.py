"""A master of a cluster that listens on all addresses publishes one that others can use."""
import unittest

from masters import Masters, base64_of, have_etcd
from namespaces import NetworkTest
from waiting import wait_for


@unittest.skipUnless(have_etcd(), "needs etcd")
class WildcardTest(NetworkTest):
    def test_the_published_address(self):
        c = Masters(masters=1, etcds=1, volumes=1)
        self.addCleanup(c.close)
        hosts = c.path("hosts")
        with open(hosts, "w") as file:
            file.write("127.0.0.1 localhost\n127.0.1.1 known\n10.9.0.77 elsewhere\n")
        master = c.masters[0]
        argv = master.argv

        # The master publishes its host name if that name leads to this machine, and otherwise an address.
        for listen, name, expected in (("*", "known", "known"), ("0.0.0.0", "elsewhere", "127.0.0.1"),
                                       ("::0", "known", "known")):
            former = ("[%s]:%d" if ":" in listen else "%s:%d") % (listen, master.port)
            key = base64_of(b"/larder/positions/" + former.encode())
            master.stop()
            c.etcd("kv/put", key=key, value=base64_of(b"0"))  # An earlier release has left this.
            master.argv = ["unshare", "--uts", "--mount", "sh", "-ec",
                           f'hostname {name}; mount --bind {hosts} /etc/hosts; exec "$@"', "sh",
                           *argv, "--listen", listen]
            master.start()

            self.assertEqual(c.state(master)["address"], f"{expected}:{master.port}")
            wait_for("the former position is gone",
                     lambda key=key: "kvs" not in c.etcd("kv/range", key=key)[1])
