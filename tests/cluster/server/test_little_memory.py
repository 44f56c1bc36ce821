"""A server that gets no more memory exits with one line, and the supervisor starts it again. No client can
cause that exit by announcing or sending a large request, and neither can many clients together."""
import contextlib
import os
import pathlib
import re
import resource
import unittest

from harness import SANITIZED
from supervised import ServerTest, objects
from timing import racing

MIB = 1024 * 1024
LAST_WORDS = "stopped, because the system has refused it more memory"


def limit_memory(pid, spare):
    """Lets a process map only `spare` more bytes of data than it has."""
    status = pathlib.Path(f"/proc/{pid}/status").read_text()
    limit = int(re.search(r"VmData:\s*(\d+) kB", status)[1]) * 1024 + spare
    resource.prlimit(pid, resource.RLIMIT_DATA, (limit, limit))


@unittest.skipIf(SANITIZED, "runs in builds without a sanitizer, which has an allocator of its own")
class LittleMemory(ServerTest):
    def setUp(self):
        self.store = self.local_machine()
        self.store.env = ["LARDER_ROOT_USER=root", "LARDER_ROOT_PASSWORD=a-long-password"]
        self.store.start("a")
        self.stored = self.fill(self.store, objects(10))

    def test_a_starved_master_is_restarted_and_has_lost_nothing(self):
        master = self.store.parts()["master"]
        limit_memory(master, spare=0)

        # The master keeps the newest records in memory, so each further object needs some.
        for number in range(100_000):
            key, body = f"/photos/{number}-" + "x" * 100, os.urandom(100)
            with racing(), contextlib.suppress(OSError):
                if self.store.request("PUT", key, body).status == 201:
                    self.stored[key] = body
            if LAST_WORDS in self.store.output():
                break

        self.store.await_output("[master] exited with status 1; starting it again")
        self.store.until("the master is back",
                         lambda: self.store.request("GET", "/admin/ready").status == 200)
        self.assert_readable(self.store, self.stored)

    def test_oversized_requests_end_no_server(self):
        servers = self.store.parts()
        for pid in servers.values():
            limit_memory(pid, spare=128 * MIB)

        s3 = self.store.s3()
        upload = re.search(rb"<UploadId>(.*?)<", s3.request("POST", "/photos/large", uploads="").body)[1]
        requests = {
            "an object": ("PUT", "/photos/large", {}),
            "a new bucket": ("PUT", "/other", {}),
            "a list of keys to delete": ("POST", "/photos", {"delete": ""}),
            "a list of parts": ("POST", "/photos/large", {"uploadId": upload.decode()}),
            "a form": ("POST", "/photos", {}),
            "a request for a session": ("POST", "/", {}),
            "tags": ("PUT", "/photos/0", {"tagging": ""}),
            "an ACL": ("PUT", "/photos/0", {"acl": ""}),
            "a bucket's policy": ("PUT", "/photos", {"policy": ""}),
            "lifecycle rules": ("PUT", "/photos", {"lifecycle": ""}),
            "CORS rules": ("PUT", "/photos", {"cors": ""}),
            "a user of mc": ("PUT", "/minio/admin/v3/add-user", {"accessKey": "alice"}),
        }
        for name, (method, path, query) in requests.items():
            with self.subTest(name):
                self.send_twice_the_spare_memory(s3, method, path, query)
                self.assert_readable(self.store, self.stored)
                self.assertNotIn(LAST_WORDS, self.store.output())
        self.assertEqual(self.store.parts(), servers)

    def send_twice_the_spare_memory(self, s3, method, path, query):
        """Announces a body of 4 GiB, and sends its beginning unless the server closes the connection."""
        headers = {"Content-Length": 4096 * MIB, "x-amz-content-sha256": "UNSIGNED-PAYLOAD"}
        connection = s3.begin(method, path, None, headers, **query)
        with contextlib.closing(connection), contextlib.suppress(OSError):
            for _ in range(256):
                connection.send(b" " * MIB)

    def test_many_stalled_requests_end_no_server(self):
        # XML needs five bytes for each ampersand, so a listing of these keys takes 5 MB.
        s3 = self.store.s3()
        with s3.begin("PUT", "/long") as connection:
            self.expect(connection.answer(), 200)
            for number in range(1000):
                connection.send(s3.request_head("PUT", f"/long/{number}" + "&" * 1000, b""))
                self.expect(connection.answer(), 200)

        servers = self.store.parts()
        for pid in servers.values():
            limit_memory(pid, spare=640 * MIB)

        keys = b"<Delete>" + (b"<Object><Key>" + b"k" * 2000 + b"</Key></Object>") * 1000
        unfinished = {"Content-Length": len(keys) + 1, "x-amz-content-sha256": "UNSIGNED-PAYLOAD"}

        def send_unfinished_body():
            return s3.begin("POST", "/photos", None, unfinished, delete="").send(keys)

        def leave_listing_unread():
            connection = s3.begin("GET", "/long")
            connection.sock.recv(1)
            return connection

        for stall, count in (send_unfinished_body, 400), (leave_listing_unread, 90):
            with self.subTest(stall.__name__), contextlib.ExitStack() as connections:
                for _ in range(count):
                    connections.enter_context(stall())
                self.soon(lambda: s3.get("/long"), 503)
                self.assertEqual(s3.get("/photos").status, 200)
                self.assert_readable(self.store, self.stored)
            self.soon(lambda: s3.get("/long"), 200)

        self.assertNotIn(LAST_WORDS, self.store.output())
        self.assertEqual(self.store.parts(), servers)
