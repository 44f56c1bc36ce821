"""Builds and reads batches as larder-protocol(7) describes them, and makes a master send some."""
import base64
import hashlib
import re
from concurrent.futures import ThreadPoolExecutor

from harness import SLOW, Answer, Raw, fetch
from http11 import parse_head
from waiting import wait_for

CLIENTS = 32


def request(method, path, body=None, headers=None):
    """Returns the bytes of one request in a batch."""
    headers = {"Host": "volume", **(headers or {})}
    if body is not None:
        headers["Content-Length"] = len(body)
    lines = "".join(f"{name}: {value}\r\n" for name, value in headers.items())
    return f"{method} {path} HTTP/1.1\r\n{lines}\r\n".encode() + (body or b"")


def frames(requests):
    """Returns the body of a batch."""
    return b"".join(b"%d %d\n%s" % (number, len(text), text) for number, text in enumerate(requests))


def responses(body):
    """Maps the number of each request to its response, or to None if its frame is empty."""
    found = {}
    while body:
        line, _, body = body.partition(b"\n")
        number, length = map(int, line.split())
        assert number not in found and len(body) >= length, line
        head, _, content = body[:length].partition(b"\r\n\r\n")
        found[number] = Answer(*parse_head(head), content) if length else None
        body = body[length:]
    return found


def send(volume, requests, headers=None):
    """Returns the responses in the order of the requests."""
    response = fetch("POST", volume.url + "/admin/batch", frames(requests), headers)
    assert response.status == 200, response
    found = responses(response.body)
    assert sorted(found) == list(range(len(requests))), found
    return [found[number] for number in sorted(found)]


class Stream(Raw):
    """A batch whose responses are read while some of its requests are still in progress."""

    def __init__(self, volume, requests):
        super().__init__(volume.port, timeout=20 * SLOW)
        self.found = {}
        self.send(request("POST", "/admin/batch", frames(requests)))
        status, headers = self.head()
        assert (status, headers["transfer-encoding"]) == (200, "chunked")

    def wait_for(self, count):
        """Reads chunks until that many requests have a response, and returns their status codes."""
        while len(self.found) < count:
            size = int(self._line(), 16)
            while len(self.buffer) < size + 2:
                assert self._more(), "the response broke off"
            self.found.update(responses(self.buffer[:size]))
            self.buffer = self.buffer[size + 2:]
        return {number: response.status for number, response in self.found.items()}


def batched_requests(volumes):
    """Returns how many requests these volume servers have received in batches."""
    pages = [fetch("GET", volume.url + "/admin/metrics").body for volume in volumes]
    return sum(int(re.search(rb"^larder_volume_batched_requests_total (\d+)", page, re.M)[1])
               for page in pages)


def together(operation, keys):
    """Applies an operation to all keys, with many clients at once."""
    with ThreadPoolExecutor(CLIENTS) as pool:
        return list(pool.map(operation, keys))


class Objects:
    """Writes, reads and deletes small objects through a master with many clients at once."""

    def __init__(self, test, cluster):
        self.test, self.cluster = test, cluster

    def new_keys(self):
        return [self.test.key() for _ in range(2 * CLIENTS)]

    @staticmethod
    def content(key):
        return key.encode() * (1 + sum(key.encode()) % 40)

    def put(self, key):
        digest = base64.b64encode(hashlib.md5(self.content(key)).digest()).decode()
        headers = {"Content-MD5": digest, "Content-Type": "text/odd", "Content-Disposition": key}
        self.test.expect(fetch("PUT", self.cluster.key_url(key), self.content(key), headers), 201)

    def get(self, key):
        response = self.test.expect(fetch("GET", self.cluster.key_url(key, "relay")), 200)
        self.test.assertEqual(response.body, self.content(key))

    def delete(self, key):
        self.test.soon(lambda: fetch("DELETE", self.cluster.key_url(key)), 204)

    def cycle(self):
        """Checks after each step that the volumes hold what they should."""
        keys = self.new_keys()
        together(self.put, keys)
        for key in keys:
            self.test.assertEqual(len(self.cluster.places_with(key)), self.cluster.replicas, key)
        together(self.get, keys)
        together(self.delete, keys)
        wait_for("the files are gone", lambda: not any(map(self.cluster.places_with, keys)))
