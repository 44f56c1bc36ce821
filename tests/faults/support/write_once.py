"""A client for the tests that replace machines. It remembers what each of its keys must hold."""
import contextlib
import itertools
import random

import means  # The import makes the harness available, so it comes first.
from harness import SLOW, fetch

PAUSE = means.rounds(short=0.5, full=0.05)  # The seconds between a client's steps.


class Client:
    """Writes each key once, so a lost object stays lost. A key whose PUT or DELETE failed is not judged.

    The test provides `seed`, the machines `in_service`, their S3 `endpoints`, and the `headers` that
    authenticate a native request."""

    def __init__(self, test, number):
        self.test = test
        self.rng = random.Random(test.seed + number)
        self.names = (f"/load/{number}-{count}" for count in itertools.count())
        self.expected = {}  # This maps each key to its content, or to None if it was deleted.
        self.complaints = []
        self.operations = 0
        self.acknowledged = 0
        self.large = 0  # This counts the successes of put_large().

    def ask(self, method, key, body=None):
        self.operations += 1
        url = f"https://{self.rng.choice(self.test.in_service).host}:3000{key}"
        try:
            response = fetch(method, url, body, self.test.headers, timeout=20 * SLOW)
        except OSError:
            return None, None
        return response.status, response.body

    def put(self, size=None):
        key = next(self.names)
        body = self.rng.randbytes(size or self.rng.choice((10, 5000, 70000)))
        status, _ = self.ask("PUT", key, body)
        if status == 201:
            self.expected[key] = body
            self.acknowledged += 1

    def put_large(self, size=256 * 1024):
        """A follower sends an S3 upload of this size straight to the volume servers."""
        key = next(self.names)
        body = self.rng.randbytes(size)
        self.operations += 1
        with contextlib.suppress(OSError):
            s3 = self.test.endpoints[self.rng.choice(self.test.in_service)]
            if s3.put(key, body).status == 200:
                self.expected[key] = body
                self.acknowledged += 1
                self.large += 1

    def delete(self, key):
        del self.expected[key]
        status, _ = self.ask("DELETE", key)
        if status == 204:
            self.expected[key] = None
            self.acknowledged += 1

    def check(self, key):
        """Returns whether the store gave a definite response."""
        status, body = self.ask("GET", key)
        if status == 404 and self.expected[key]:
            self.complaints.append(f"{key} is lost")
        elif status == 200 and body != self.expected[key]:
            self.complaints.append(f"{key} {'is wrong' if self.expected[key] else 'has returned'}")
        return status in (200, 404)

    def run(self, stopping):
        while not stopping.wait(PAUSE):
            self.put()
            if self.rng.random() < 0.25:
                self.put_large()
            key = self.rng.choice(list(self.expected))
            self.check(key)
            if self.expected[key] and self.rng.random() < 0.3:
                self.delete(key)
