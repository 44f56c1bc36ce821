"""A master must not overwrite another's claim on a WebDAV volume because of an outdated read."""
import http.server
import threading
import time
import unittest

from harness import SLOW, ClusterTest
from waiting import wait_for

OWNER = "/.larder/owner"


class Handler(http.server.BaseHTTPRequestHandler):
    """A WebDAV server that keeps its files in memory, and can delay one read of the owner file."""

    def respond(self, status, body=b""):
        try:
            self.send_response(status)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)
        except ConnectionError:
            pass  # The master cancels its request when it stops.

    def do_GET(self):
        server = self.server
        body = server.files.get(self.path)
        if self.path == OWNER and server.delays_next:
            server.delays_next = False
            server.delaying.set()
            server.proceed.wait()
        self.respond(200 if body else 404, body or b"")

    def do_PUT(self):
        server = self.server
        server.files[self.path] = self.rfile.read(int(self.headers["Content-Length"]))
        server.delays_next = server.armed and not server.delaying.is_set()
        self.respond(201)

    def log_message(self, *_):
        pass


class LateOwnerWrites(ClusterTest):
    def claim_during_read(self):
        """Another store claims the volume while the response to the master's read is delayed."""
        self.dav = dav = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        dav.files, dav.armed, dav.delays_next = {}, False, False
        dav.delaying, dav.proceed = threading.Event(), threading.Event()
        threading.Thread(target=dav.serve_forever, daemon=True).start()
        for cleanup in (dav.server_close, dav.shutdown, dav.proceed.set):
            self.addCleanup(cleanup)
        address = "127.0.0.1:%d" % dav.server_port
        c = self.new_cluster(volumes=0, replicas=1, master_options=["--volumes", address], start=False)
        c.master.start()
        c.wait_master_ready()
        dav.armed = True
        self.assertTrue(dav.delaying.wait(30 * SLOW))
        self.claim = dav.files[OWNER] = ("%s %s 1 %s other:1\n" % ("a" * 32, "b" * 32, address)).encode()
        return c

    def test_a_renewal(self):
        c = self.claim_during_read()
        time.sleep(1.1)
        self.dav.proceed.set()
        wait_for("the master notices the claim, or overwrites it",
                 lambda: self.dav.files[OWNER] != self.claim
                 or c.admin("/admin/volumes")["volumes"][0]["state"] == "foreign")
        self.assertEqual(self.dav.files[OWNER], self.claim)

    def test_a_release(self):
        self.claim_during_read().master.stop()
        self.assertEqual(self.dav.files[OWNER], self.claim)


if __name__ == "__main__":
    unittest.main()
