"""Stores that send notifications, and writers whose events must all arrive."""
import itertools
import random
import threading
from xml.etree import ElementTree

from harness import fetch, md5
from lifecycles import LifecycleTest
from receivers import Receiver, document, rule, targets_file, wait_queue
from s3 import endpoint_of
from waiting import wait_for


class NotificationTest(LifecycleTest):
    _probes = itertools.count()

    def notifying_store(self, *master_options, status=200, volumes=1, **options):
        """The bucket sends all events to `self.receiver`, the target "app" in the file `self.targets`."""
        self.receiver = Receiver(self, status)
        self.targets = targets_file(app=self.receiver)
        store = self.start_s3_store("--webhooks", self.targets, *master_options, volumes=volumes, **options)
        self.notify(rule("app"))
        return store

    def notify(self, *rules):
        self.ok(self.s3.put(self.bucket, document(*rules), notification=""))

    def all_events(self, master, receiver=None, target="app"):
        """Returns the bucket's events in the order of their changes, once no more can arrive.

        A probe arrives only after the sender has read all earlier events. After a second probe, the
        status is recent enough to count those."""
        receiver, s3 = receiver or self.receiver, endpoint_of(master)
        self.expect(s3.put("/probes"), 200, 409)
        self.ok(s3.put("/probes", document(rule(target)), notification=""))
        for _ in range(2):
            key = "/probes/%d." % next(self._probes)
            self.ok(s3.put(key, b""))
            receiver.wait(1, key)
        wait_queue(master, target, backlog=0)
        return sorted(receiver.events(self.bucket + "/"), key=lambda event: event.sequencer)

    def wait_problem(self, master, text, is_reported=True):
        """Waits until the master's status has the text, or until it lacks the text."""
        def matches():
            return (text.encode() in fetch("GET", master.url + "/admin/status").body) == is_reported
        wait_for("the status %s '%s'" % ("has" if is_reported else "lacks", text), matches, every=0.05)


def fails_sometimes():
    """Returns a receiver's `status` that refuses the first POST of every tenth event."""
    seen, numbers = set(), itertools.count(1)

    def status(event):
        is_new = event.sequencer not in seen
        seen.add(event.sequencer)
        return 503 if is_new and next(numbers) % 10 == 0 else 200
    return status


class Writers:
    """Clients that write and delete a few keys through random masters, as often as more() allows.

    The bucket has versioning, so its listing shows every change that happened, acknowledged or not."""

    KEYS, THREADS = 24, 6

    def __init__(self, test, masters, seed):
        self.test, self.endpoints = test, [endpoint_of(master) for master in masters]
        self.acknowledged, self.allowed, self.permits = [], 0, threading.Semaphore(0)
        self.ending = threading.Event()
        self.threads = [threading.Thread(target=self._write, args=(random.Random(seed + number),))
                        for number in range(self.THREADS)]
        test.versioning()
        test.addCleanup(self._stop)
        for thread in self.threads:
            thread.start()

    def _stop(self):
        self.ending.set()
        self.permits.release(self.THREADS)
        for thread in self.threads:
            thread.join()

    def _attempt(self, rng):
        s3, key = rng.choice(self.endpoints), "%s/%02d" % (self.test.bucket, rng.randrange(self.KEYS))
        body = rng.randbytes(20) if rng.random() < 0.8 else None
        try:
            response = s3.put(key, body) if body else s3.delete(key)
        except OSError:
            return False
        if not response or response.status not in (200, 204):
            return False
        self.acknowledged.append((key, response.headers["x-amz-version-id"], body and md5(body)))
        return True

    def _write(self, rng):
        while self.permits.acquire() and not self.ending.is_set():
            while not self._attempt(rng) and not self.ending.wait(0.1):
                pass

    def _wait(self, count):
        wait_for("%d writes are acknowledged" % count, lambda: len(self.acknowledged) >= count, every=0.001)

    def more(self, count):
        """Allows further writes, and returns when half of them are done."""
        self.allowed += count
        self.permits.release(count)
        self._wait(self.allowed - count // 2)

    def _changes(self, master):
        """Returns the key, version and ETag of every change. Those of one key are oldest first."""
        listing = ElementTree.fromstring(self.test.ok(endpoint_of(master).get(self.test.bucket,
                                                                              versions="")).body)
        self.test.assertEqual(listing.findtext("{*}IsTruncated"), "false")
        return [(self.test.bucket + "/" + entry.findtext("{*}Key"), entry.findtext("{*}VersionId"),
                 entry.findtext("{*}ETag", "").strip('"') or None)
                for entry in reversed(listing) if entry.find("{*}VersionId") is not None]

    def check(self, leader):
        """Waits for the last writes. Each change must then have one event, in the order of its key."""
        test = self.test
        self._wait(self.allowed)
        test.receiver.status = 200
        test.all_events(leader)
        changes = sorted(self._changes(leader), key=lambda change: change[0])
        events = sorted(test.receiver.events(test.bucket + "/"), key=lambda event: event.key)
        test.assertEqual(set(self.acknowledged) - set(changes), set())
        test.assertEqual([(event.key, event.version, event.object.get("eTag")) for event in events], changes)
        test.assertEqual(events, sorted(events, key=lambda event: (event.key, event.sequencer)))
        test.assertGreater(len(test.receiver.posts), len(test.receiver.accepted))
