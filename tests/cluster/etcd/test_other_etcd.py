"""A master of `larder server` does not use another store's etcd that runs at one of its endpoints.

The masters of a cluster append every change of the index to a shared log in etcd. A master that followed the
other store's log would get that store's keys, such as /other/29. --cluster-maintain tells a master that
`larder server` manages its etcd.
"""
import http.server
import json
import threading

from harness import fetch
from masters import MastersTest, base64_of
from waiting import wait_for


class FailingEtcd(http.server.BaseHTTPRequestHandler):
    """Passes the master's first request, for the store's ID, to `server.target`, and fails all others."""

    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        if base64_of(b"/larder/store").encode() in body:
            response = fetch("POST", self.server.target + self.path, body)
            self.wfile.write(b"HTTP/1.0 200 OK\r\n\r\n" + response.body)


class OtherEtcd(MastersTest):
    def two_stores(self, *options):
        """Returns our store, with its master stopped, and another store whose log is longer. Our master
        has the other store's etcd as its second endpoint."""
        layout = {"masters": 1, "volumes": 1, "replicas": 1}
        ours = self.new_masters(master_options=["--cluster-maintain", *options], **layout)
        other = self.new_masters(**layout)
        self.expect(ours.put("/ours", "x"), 201)
        for number in range(30):
            self.expect(other.put(f"/other/{number}", "x"), 201)

        ours.master.stop()
        ours.master.argv[ours.master.argv.index("--cluster") + 1] += "," + other.etcds[0].url
        return ours, other

    def test_the_log_of_the_other_store_is_not_followed(self):
        ours, other = self.two_stores()
        ours.start_master()
        # Only the other store's etcd still responds. The master must refuse reads, and add no key.
        ours.etcds[0].kill()

        def count_keys():
            return json.loads(fetch("GET", ours.url + "/admin/digest").body)["keys"]

        before = count_keys()
        log_length = len(ours.master.log_text())
        wait_for("the master has tried both endpoints",
                 lambda: "etcd-does-not-answer" in ours.master.log_text()[log_length:]
                 or count_keys() != before)
        self.expect(ours.get_at(ours.master, "/other/29", follow=False), 503)
        self.assertEqual(count_keys(), before)

        ours.start_etcds()
        wait_for("the store is back", lambda: ours.get_at(ours.master, "/ours").status == 200)

    def test_a_master_waits_for_its_own_etcd(self):
        ours, _ = self.two_stores()
        ours.etcds[0].kill()
        ours.master.start()
        ours.start_etcds()
        wait_for("the store is back", lambda: ours.get_at(ours.master, "/ours").status == 200)

    def test_its_own_etcd_fails_while_the_index_is_compared_with_the_log(self):
        ours, other = self.two_stores()
        failing = self.enterContext(http.server.ThreadingHTTPServer(("127.0.0.1", 0), FailingEtcd))
        failing.target = ours.etcds[0].url
        threading.Thread(target=failing.serve_forever, daemon=True).start()
        self.addCleanup(failing.shutdown)
        endpoints = f"http://127.0.0.1:{failing.server_port}", other.etcds[0].url, failing.target
        ours.master.argv[ours.master.argv.index("--cluster") + 1] = ",".join(endpoints)

        ours.start_master()
        self.expect(ours.get_at(ours.master, "/ours"), 200)
        self.expect(ours.get_at(ours.master, "/other/29", follow=False), 404)

    def test_no_log_is_begun_in_the_other_etcd(self):
        ours, other = self.two_stores("--cluster-prefix", "/ours")
        ours.etcds[0].kill()
        ours.master.start()
        # The other etcd has nothing under our prefix. etcd omits "kvs" if it finds no key.
        self.assertNotIn("kvs", other.etcd("kv/range", key=base64_of(b"/ours/store"))[1])
