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

        if body:
            self.respond(200, body)
        else:
            self.respond(404)

    def do_PUT(self):
        server = self.server
        server.files[self.path] = self.rfile.read(int(self.headers["Content-Length"]))
        if server.delays_read_after_next_write:
            server.delays_read_after_next_write = False
            server.delays_next_read = True
        self.respond(201)

    def log_message(self, *_):
        pass


class WebDav(http.server.ThreadingHTTPServer):
    """A WebDAV server that keeps its files in memory, and can delay one read of the owner file."""

    def __init__(self):
        super().__init__(("127.0.0.1", 0), Handler)
        self.address = f"127.0.0.1:{self.server_port}"
        self.files = {}
        self.delays_read_after_next_write = False
        self.delays_next_read = False
        self.delaying = threading.Event()  # The server sets this when it holds a response back.
        self.proceed = threading.Event()  # The test sets this to release the response.

    def close(self):
        self.proceed.set()
        self.shutdown()
        self.server_close()


class LateOwnerWrites(ClusterTest):
    def setUp(self):
        """Starts a store whose only volume is `self.webdav`."""
        self.webdav = WebDav()
        threading.Thread(target=self.webdav.serve_forever, daemon=True).start()
        self.addCleanup(self.webdav.close)

        self.store = self.new_cluster(volumes=0, replicas=1, start=False,
                                      master_options=["--volumes", self.webdav.address])
        self.store.master.start()
        self.store.wait_master_ready()

    def claim_for_another_store_during_a_read(self):
        """Returns the other store's claim. The master's read stays held back, and has the master's own."""
        self.webdav.delays_read_after_next_write = True
        wait_for("the master reads the owner file", self.webdav.delaying.is_set)

        store_id = "a" * 32
        epoch = "b" * 32
        sequence_number = 1
        master_address = "other:1"
        claim = f"{store_id} {epoch} {sequence_number} {self.webdav.address} {master_address}\n".encode()
        self.webdav.files[OWNER_FILE] = claim
        return claim

    def test_a_renewal_keeps_the_other_claim(self):
        other_claim = self.claim_for_another_store_during_a_read()

        time.sleep(1.1)  # The delayed response is then more than a second old.
        self.webdav.proceed.set()

        def has_reacted():
            is_overwritten = self.webdav.files[OWNER_FILE] != other_claim
            (volume,) = self.store.admin("/admin/volumes")["volumes"]
            return is_overwritten or volume["state"] == "foreign"  # That means it belongs to another store.

        wait_for("the master notices the claim, or overwrites it", has_reacted)
        self.assertEqual(self.webdav.files[OWNER_FILE], other_claim)

    def test_a_release_keeps_the_other_claim(self):
        other_claim = self.claim_for_another_store_during_a_read()

        self.store.master.stop()

        self.assertEqual(self.webdav.files[OWNER_FILE], other_claim)


if __name__ == "__main__":
    unittest.main()
