"""Tests a long download from slow disks, which the master reads from all replicas in turn."""
import http.client
import random
import re
from pathlib import Path

from ciphertexts import CiphertextTest
from client_keys import sse_c_headers
from corruption import files, flip_in_file
from harness import SLOW, start_together
from s3 import MIB
from slow_reads import SlowReads
from waiting import wait_for

VALUE = random.Random(1).randbytes(112 * MIB + 12345)
BEGINNING = 64 * MIB
SHARE = 12 * MIB  # A server reads less than this ahead, so one that has read more has had its turns.


def bytes_read_by(server):
    return int(re.search(r"rchar: (\d+)", Path(f"/proc/{server.pid}/io").read_text())[1])


class StripedReads(CiphertextTest):
    def setUp(self):
        super().setUp()
        self.store = self.start_sse_c_store(volumes=3)
        self.disk = SlowReads(self.store.path("slow"))
        for volume in self.store.volumes:
            volume.stop()
            self.disk.apply_to(volume)
        start_together(self.store.volumes)
        self.store.catch_up()
        self.name = self.bucket + "/large"

    def put(self, fields=None):
        self.ok(self.s3.put(self.name, VALUE, fields))
        self.disk.delay(3 * SLOW)

    def replace_object(self):
        self.disk.delay(0)
        self.ok(self.s3.put(self.name, VALUE[::-1]))

    def request(self, fields=None):
        connection = http.client.HTTPConnection("127.0.0.1", self.s3.port, timeout=60 * SLOW)
        self.addCleanup(connection.close)
        connection.connect()
        connection.sock.sendall(self.s3.request_head("GET", self.name, fields=fields))
        response = self.enterContext(http.client.HTTPResponse(connection.sock))
        response.begin()
        return response

    def begin_striped_download(self, fields=None, start=0):
        """Returns a response whose BEGINNING has been checked, and came from all three servers.

        On a busy machine, the client can be slower than the disks, so it may take several downloads.
        """
        def attempt():
            before = [bytes_read_by(volume) for volume in self.store.volumes]
            response = self.request(fields)
            self.assert_same_bytes(response.read(BEGINNING), VALUE[start:start + BEGINNING])
            if all(bytes_read_by(volume) - old > SHARE for volume, old in zip(self.store.volumes, before)):
                return response
            response.read()
            return None

        return wait_for("a download uses all replicas", attempt)

    def assert_completes(self, response):
        self.assert_same_bytes(response.read(), VALUE[BEGINNING:])

    def test_whole_object_and_ranges(self):
        self.put()
        self.assert_completes(self.begin_striped_download())

        for first, last in (1, len(VALUE) - 2), (4 * MIB, 100 * MIB - 1), (5 * MIB + 7, 96 * MIB):
            response = self.begin_striped_download({"Range": f"bytes={first}-{last}"}, first)
            self.assert_same_bytes(response.read(), VALUE[first + BEGINNING:last + 1])
        self.assertNotIn("suspect", self.store.record(self.name))

    def test_encrypted_object(self):
        self.put(sse_c_headers())
        self.assert_completes(self.begin_striped_download(sse_c_headers()))

        response = self.begin_striped_download(sse_c_headers() | {"Range": "bytes=70001-"}, 70001)
        self.assert_same_bytes(response.read(), VALUE[70001 + BEGINNING:])

    def test_deleted_object(self):
        self.put()
        response = self.begin_striped_download()
        self.expect(self.s3.delete(self.name), 204)
        self.assert_completes(response)

    def test_replaced_object(self):
        self.put()
        response = self.begin_striped_download()
        self.replace_object()
        self.assert_completes(response)

    def test_corrupt_replica(self):
        self.put()
        response = self.begin_striped_download()
        path = files(self.store, self.name)[0]
        for offset in 100 * MIB, 104 * MIB, 108 * MIB:  # One of these is in the replica's own stripe.
            flip_in_file(path, offset)
        self.assert_completes(response)

    def test_killed_server(self):
        self.put()
        response = self.begin_striped_download()
        self.store.volumes[1].kill()
        self.assert_completes(response)

    def test_frozen_server(self):
        """The tests' master does not notice it for a minute, so the lane's own deadline must end the wait."""
        self.put()
        response = self.begin_striped_download()
        self.store.volumes[1].pause()
        self.addCleanup(self.store.volumes[1].resume)
        self.assert_completes(response)

    def test_replaced_object_and_killed_server_give_no_byte_of_the_new_value(self):
        self.put()
        response = self.begin_striped_download()
        self.replace_object()
        self.store.volumes[1].kill()

        try:
            rest = response.read()
        except http.client.IncompleteRead as broken:  # The old value's files have been removed.
            rest = broken.partial
        self.assertTrue(VALUE.startswith(rest, BEGINNING))

    def test_stalled_client_stops_the_reading(self):
        self.put()
        response = self.begin_striped_download()
        before = sum(map(bytes_read_by, self.store.volumes))
        self.disk.delay(0)
        for _ in range(200):  # Each request gives the stripes a chance to run ahead.
            self.ok(self.s3.head(self.name))

        self.assertLess(sum(map(bytes_read_by, self.store.volumes)) - before, 2 * SHARE)
        self.assert_completes(response)
