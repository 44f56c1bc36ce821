"""Tests that while a commit is held up, only the reads that it may concern wait for it.

The leader commits a change by appending it to a log in etcd, from which every master applies it to its index.
Keys are hashed into slots. For each slot, the leader knows the sequence number in the log that a master must
have applied before it serves a read. A read lease is the short time for which the leader may respond without
asking etcd.
"""
import base64
import collections
import contextlib
import json
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor

from harness import SLOW, Raw, fetch, free_port, start_together
from http_relay import HttpRelay
from masters import MastersTest, base64_of
from s3 import endpoint_of, text
from timing import no_stalls
from waiting import wait_for

LOG = base64_of(b"/larder/log/").encode()
DELETED = "/plain/only"  # Nobody creates its bucket, so the bucket exists only as long as this key does.


def changes_deleted_key(transaction):
    """Returns whether the body of a request to etcd commits a change of DELETED."""
    # A commit announces the change of a key with an operation on "!e" (INDEX_EVENT) and that key.
    announcement = b"!e" + DELETED.encode()
    for operation in json.loads(transaction).get("success", []):
        for request in operation.values():
            if announcement in base64.b64decode(request.get("value", "")):
                return True
    return False


class HoldingRelay(HttpRelay):
    """Forwards requests to etcd. Once it is armed, it lets the next change of DELETED into the log, but
    then withholds every response about the log, so that no master can apply the change."""

    def __init__(self, etcd):
        self.armed = False
        self.holding = threading.Event()
        self.released = threading.Event()
        super().__init__(etcd.address)

    def arm(self):
        self.released.clear()
        self.armed = True

    def release(self):
        self.armed = False
        self.holding.clear()
        self.released.set()

    def respond(self, request):
        response = self.forward(request)
        if self.armed and LOG in request.body:
            if changes_deleted_key(request.body):
                self.holding.set()

            # A master may fetch the new entry before the relay has seen the response to the commit.
            has_entries = bool(json.loads(response.body).get("kvs"))
            if self.holding.is_set() or has_entries:
                self.released.wait()
        return response


# `head` has the bytes of the request, which a test sends without waiting for the response.
Read = collections.namedtuple("Read", "port method head")


def native_read(master, method, path):
    return Read(master.port, method, f"{method} {path} HTTP/1.1\r\nHost: a\r\n\r\n".encode())


def s3_read(master, method, path, **query):
    endpoint = endpoint_of(master)
    return Read(endpoint.port, method, endpoint.request_head(method, path, **query))


def is_missing(response):
    return response.status == 404


def is_empty_listing(response):
    return not json.loads(response.body)["keys"]


def lacks_bucket(response):
    return text(response, "Code") == "NoSuchBucket"


def concerned_reads(master):
    """Returns the reads that the deletion concerns, each with a check that its response reflects that."""
    return [(native_read(master, "GET", DELETED), is_missing),
            (native_read(master, "GET", "/plain/?list"), is_empty_listing),
            (s3_read(master, "GET", DELETED), lacks_bucket),
            (s3_read(master, "GET", "/plain/missing"), lacks_bucket)]


def unconcerned_reads(master):
    """Returns reads in another bucket, each with its expected status."""
    return [(s3_read(master, "GET", "/bucket/other"), 200),
            (s3_read(master, "HEAD", "/bucket/other"), 200),
            (s3_read(master, "GET", "/bucket/other", tagging=""), 200),
            (s3_read(master, "GET", "/bucket/missing"), 404),
            (native_read(master, "GET", "/bucket/other"), 302),
            (native_read(master, "HEAD", "/bucket/other?relay"), 200)]


def status_soon(read):
    """Returns the status, or None if the request seems to wait."""
    try:
        with Raw(read.port, timeout=0.1 * SLOW) as connection:
            connection.send(read.head)
            return connection.answer(read.method).status
    except TimeoutError:
        return None


@no_stalls
class ReadsBesideCommitsTest(MastersTest):
    def setUp(self):
        """Starts two masters that reach etcd through `self.relay`, and stores /bucket/other."""
        self.cluster = self.new_masters(masters=2, volumes=1, replicas=1, start=False)
        cluster = self.cluster
        self.relay = self.enterContext(HoldingRelay(cluster.etcds[0]))
        for master in cluster.masters:
            master.argv[master.argv.index("--cluster") + 1] = self.relay.url
            master.argv += ["--s3", str(free_port())]
            # The master stops before the relay closes. It would otherwise retry a commit for a minute.
            self.addCleanup(master.stop)
        start_together(cluster.volumes)
        cluster.start_master()

        endpoint = endpoint_of(cluster.master)
        wait_for("there is a bucket", lambda: endpoint.put("/bucket").status in (200, 409))
        self.expect(endpoint.put("/bucket/other", b"value"), 200)

    def unconcerned_reads_pass(self, deletion):
        """Returns whether each read of another object is served before the leader gives up the commit. A
        read also waits if the leader's read lease has just run out, so it gets several attempts."""
        for master in self.cluster.masters:
            for read, status in unconcerned_reads(master):
                while status_soon(read) != status:
                    if deletion.done():
                        return False
        return True

    def hold_a_deletion(self):
        """Checks that the concerned reads wait for the deletion, and returns whether the others passed it."""
        cluster = self.cluster
        cluster.put_soon(cluster.writer(), DELETED, "value", seconds=60)
        for master in cluster.masters:
            wait_for(f"{master.name} is up to date",
                     lambda master=master: cluster.get_at(master, "/", "list").status == 200)
        url = cluster.url_at(cluster.writer(), DELETED)

        with ThreadPoolExecutor(1) as pool, contextlib.ExitStack() as stack:
            stack.callback(self.relay.release)
            self.relay.arm()
            deletion = pool.submit(fetch, "DELETE", url)
            wait_for("the relay holds the commit", self.relay.holding.is_set, every=0.001)

            # The concerned reads are sent, and then the others must overtake them.
            waiting = []
            for master in cluster.masters:
                for read, reflects_deletion in concerned_reads(master):
                    connection = stack.enter_context(Raw(read.port, timeout=60 * SLOW))
                    connection.send(read.head)
                    waiting.append((connection, reflects_deletion))
            have_passed = self.unconcerned_reads_pass(deletion)
            self.relay.release()

            # No index had the deletion when these reads arrived, so only one that has waited knows of it.
            for connection, reflects_deletion in waiting:
                response = connection.answer()
                if response.status != 503:  # A master may also give up waiting.
                    self.assertTrue(reflects_deletion(response), response.body)
        return have_passed

    def test_only_the_reads_that_a_commit_concerns_wait(self):
        # The leader may give up the held commit before all reads are served, so one success suffices.
        for _ in range(5):
            others_have_passed = self.hold_a_deletion()
            if others_have_passed:
                return
        self.fail("reads of other objects have waited")

    def needed_by_other(self):
        """Returns the sequence number that a read of /bucket/other needs, according to the leader."""
        # The response has "LEASE N.N", with "-" for a change that is still being committed. A leader without
        # a read lease responds with a single number, the head of the log. Asking for the slot twice tells
        # these two responses apart.
        slot_of_other = 3860
        url = f"{self.cluster.writer().url}/admin/health?log-head={slot_of_other}.{slot_of_other}"

        def sequences_of_both_slots():
            header = fetch("GET", url).headers["larder-log-head"]
            sequences = header.split()[1].split(".")
            if len(sequences) != 2 or "-" in sequences:
                return None
            return sequences

        sequence, _ = wait_for("the leader responds for each slot", sequences_of_both_slots)
        return int(sequence)

    def test_writes_of_objects_change_nothing_that_all_reads_wait_for(self):
        endpoint = endpoint_of(self.cluster.writer())
        tags = b"<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>"
        versioning = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
        self.expect(endpoint.put("/versioned"), 200)

        # A change of a bucket's settings concerns every read.
        earlier = self.needed_by_other()
        wait_for("versioning is on",
                 lambda: endpoint.put("/versioned", versioning, versioning="").status == 200)
        self.cluster.url = self.cluster.writer().url  # The harness sends its requests to this master.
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
