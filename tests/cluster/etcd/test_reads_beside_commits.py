"""While a commit is held up, only the reads that it may concern wait for it."""
import base64
import contextlib
import json
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor
from http.server import BaseHTTPRequestHandler

from harness import SLOW, Raw, fetch, free_port, start_together
from lossy_relay import Loopback
from masters import MastersTest, base64_of
from s3 import endpoint_of, text
from timing import no_stalls
from waiting import wait_for

LOG = base64_of(b"/larder/log/").encode()
DELETED = "/plain/only"  # Its bucket has no marker, so the bucket exists only as long as this key does.


class HoldingRelay(Loopback):
    """Forwards requests to etcd. Once it is armed, it lets the next change of DELETED into the log, but
    then withholds every response about the log, so that no master can apply the change."""

    def __init__(self, test, url):
        self.url, self.armed, self.released = url, False, threading.Event()
        self.holding = threading.Event()
        super().__init__(test, Relayed)
        test.addCleanup(self.release)

    def arm(self):
        self.released.clear()
        self.armed = True

    def release(self):
        self.armed = False
        self.holding.clear()
        self.released.set()


def changes_key(body):
    puts = [put for op in json.loads(body).get("success", []) for put in op.values()]
    return any(b"!e" + DELETED.encode() in base64.b64decode(put.get("value", "")) for put in puts)


class Relayed(BaseHTTPRequestHandler):
    def do_POST(self):
        relay, body = self.server, self.rfile.read(int(self.headers["Content-Length"]))
        response = fetch("POST", relay.url + self.path, body)
        if relay.armed and LOG in body:
            if changes_key(body):
                relay.holding.set()
            if relay.holding.is_set() or json.loads(response.body).get("kvs"):  # A fetch may be first.
                relay.released.wait()
        with contextlib.suppress(OSError):
            self.send_response(response.status)
            self.send_header("Content-Length", str(len(response.body)))
            self.end_headers()
            self.wfile.write(response.body)

    def log_message(self, *_):
        pass


def native(master, method, path):
    return master.port, method, ("%s %s HTTP/1.1\r\nHost: a\r\n\r\n" % (method, path)).encode()


def s3(master, method, path, **query):
    endpoint = endpoint_of(master)
    return endpoint.port, method, endpoint.request_head(method, path, **query)


def lacks_bucket(response):
    return text(response, "Code") == "NoSuchBucket"


def status_soon(port, method, head):
    """Returns the status, or None if the request seems to wait."""
    with contextlib.suppress(TimeoutError), Raw(port, 0.1 * SLOW) as connection:
        return connection.send(head).answer(method).status
    return None


@no_stalls
class ReadsBesideCommitsTest(MastersTest):
    def setUp(self):
        c = self.cluster = self.new_masters(masters=2, volumes=1, replicas=1, start=False)
        self.relay = HoldingRelay(self, c.etcds[0].url)
        for master in c.masters:
            master.argv[master.argv.index("--cluster") + 1] = "http://" + self.relay.address
            master.argv += ["--s3", str(free_port())]
        start_together(c.volumes)
        c.start_master()
        wait_for("there is a bucket", lambda: endpoint_of(c.master).put("/bucket").status in (200, 409))
        self.expect(endpoint_of(c.master).put("/bucket/other", b"value"), 200)

    def reads_pass(self, deletion):
        """Returns whether each read of another object is served before the leader gives up the commit. A
        read also waits if the leader's read lease has just run out, so it gets several attempts."""
        for master in self.cluster.masters:
            for request, status in ((s3(master, "GET", "/bucket/other"), 200),
                                    (s3(master, "HEAD", "/bucket/other"), 200),
                                    (s3(master, "GET", "/bucket/other", tagging=""), 200),
                                    (s3(master, "GET", "/bucket/missing"), 404),
                                    (native(master, "GET", "/bucket/other"), 302),
                                    (native(master, "HEAD", "/bucket/other?relay"), 200)):
                while status_soon(*request) != status:
                    if deletion.done():
                        return False
        return True

    def hold_a_deletion(self):
        c = self.cluster
        c.put_soon(c.writer(), DELETED, "value", seconds=60)
        for master in c.masters:
            wait_for("%s is up to date" % master.name,
                     lambda m=master: c.get_at(m, "/", "list").status == 200)
        url = c.url_at(c.writer(), DELETED)
        with ThreadPoolExecutor(1) as pool, contextlib.ExitStack() as stack:
            stack.callback(self.relay.release)
            self.relay.arm()
            deletion = pool.submit(fetch, "DELETE", url)
            self.assertTrue(self.relay.holding.wait(60 * SLOW))
            waiting = [(stack.enter_context(Raw(port, 60 * SLOW)).send(head), is_right)
                       for master in c.masters for (port, _, head), is_right in (
                           (native(master, "GET", DELETED), lambda r: r.status == 404),
                           (native(master, "GET", "/plain/?list"), lambda r: not json.loads(r.body)["keys"]),
                           (s3(master, "GET", DELETED), lacks_bucket),
                           (s3(master, "GET", "/plain/missing"), lacks_bucket))]
            passed = self.reads_pass(deletion)
            self.relay.release()
            # No index had the deletion when these reads arrived, so only one that has waited knows of it.
            for connection, is_right in waiting:
                response = connection.answer()
                self.assertTrue(response.status == 503 or is_right(response), response.body)
        return passed

    def test_only_the_reads_that_a_commit_concerns_wait(self):
        self.assertTrue(any(self.hold_a_deletion() for _ in range(5)), "reads of other objects have waited")

    def needed_by_other(self):
        """Returns the sequence number that a read of /bucket/other needs, according to the leader."""
        url = self.cluster.writer().url + "/admin/health?log-head=3860.3860"

        def numbers():
            found = fetch("GET", url).headers["larder-log-head"].split()[1].split(".")
            return len(found) == 2 and "-" not in found and found  # It takes a read lease.
        return int(wait_for("the leader responds for each slot", numbers)[0])

    def test_writes_of_objects_change_nothing_that_all_reads_wait_for(self):
        endpoint = endpoint_of(self.cluster.writer())
        tags = b"<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>"
        versioning = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
        self.expect(endpoint.put("/versioned"), 200)

        # A change of a bucket's settings concerns every read.
        earlier = self.needed_by_other()
        wait_for("versioning is on",
                 lambda: endpoint.put("/versioned", versioning, versioning="").status == 200)
        self.cluster.url = self.cluster.writer().url
        self.cluster.settle()
        before = self.needed_by_other()
        self.assertGreater(before, earlier)

        # No kind of write to an object does.
        for key in ("/bucket/key", "/versioned/key"):
            self.expect(endpoint.put(key, b"value"), 200)
            self.expect(endpoint.put(key, tags, tagging=""), 200)
            self.expect(endpoint.copy(key, key + "-copy"), 200)
            upload = text(endpoint.post(key, b"", uploads=""), "UploadId")
            self.expect(endpoint.put(key, b"part", uploadId=upload, partNumber=1), 200)
            self.expect(endpoint.complete(key, upload, [b"part"]), 200)
            self.expect(endpoint.delete(key), 204)
        self.assertEqual(self.needed_by_other(), before)


if __name__ == "__main__":
    unittest.main()
