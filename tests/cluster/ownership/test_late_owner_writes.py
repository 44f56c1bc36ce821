"""A master must not overwrite another's claim on a WebDAV volume because of an outdated read.

A plain WebDAV server cannot enforce ownership, so the master maintains the volume's owner file itself. It
renews its claim there regularly, and releases the claim when it stops. Each test lets another store claim the
volume while the master's read of that file is held back.
"""
import http.server
import threading
import time
import unittest

from harness import ClusterTest
from waiting import wait_for

OWNER_FILE = "/.larder/owner"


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
        if self.path == OWNER_FILE and server.delays_next_read:
            server.delays_next_read = False
            server.delaying.set()
            server.proceed.wait()
        self.respond(200 if body else 404, body or b"")

    def do_PUT(self):
        server = self.server
        server.files[self.path] = self.rfile.read(int(self.headers["Content-Length"]))
        server.delays_next_read = server.delays_after_write and not server.delaying.is_set()
        self.respond(201)

    def log_message(self, *_):
        pass


class LateOwnerWrites(ClusterTest):
    def claim_during_read(self):
        """Returns a store whose read of the owner file is delayed, while another store claims the volume."""
        self.webdav = webdav = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        webdav.files, webdav.delays_after_write, webdav.delays_next_read = {}, False, False
        webdav.delaying, webdav.proceed = threading.Event(), threading.Event()
        threading.Thread(target=webdav.serve_forever, daemon=True).start()
        for cleanup in (webdav.server_close, webdav.shutdown, webdav.proceed.set):
            self.addCleanup(cleanup)

        address = "127.0.0.1:%d" % webdav.server_port
        store = self.new_cluster(volumes=0, replicas=1, master_options=["--volumes", address], start=False)
        store.master.start()
        store.wait_master_ready()

        # The read that follows the master's next write sees its own claim, but the response is held back.
        webdav.delays_after_write = True
        wait_for("the master reads the owner file", webdav.delaying.is_set)
        other_store, other_epoch = "a" * 32, "b" * 32
        # The fields are the store, the epoch, the index's sequence number, the disk and the master.
        self.claim = f"{other_store} {other_epoch} 1 {address} other:1\n".encode()
        webdav.files[OWNER_FILE] = self.claim
        return store

    def test_a_renewal_keeps_the_other_claim(self):
        store = self.claim_during_read()
        time.sleep(1.1)  # The delayed response is then more than a second old.
        self.webdav.proceed.set()

        def has_reacted():
            is_overwritten = self.webdav.files[OWNER_FILE] != self.claim
            return is_overwritten or store.admin("/admin/volumes")["volumes"][0]["state"] == "foreign"

        wait_for("the master notices the claim, or overwrites it", has_reacted)
        self.assertEqual(self.webdav.files[OWNER_FILE], self.claim)

    def test_a_release_keeps_the_other_claim(self):
        store = self.claim_during_read()
        store.master.stop()
        self.assertEqual(self.webdav.files[OWNER_FILE], self.claim)


if __name__ == "__main__":
    unittest.main()
