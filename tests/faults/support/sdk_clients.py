"""boto3 and the `aws` command as clients of the machines that survive a fault.

They must report no error. But a starved machine adds faults of its own, and the store promises to hide only
one. So unless speed limits are enforced, an error is excused if the call outlasted the time for which a
master holds a request, or if a survivor found a surviving volume unresponsive.
"""
import collections
import json
import os
import re
import subprocess
import sys
import threading
import time

import means  # The import makes the harness available, so it comes first.
from harness import SLOW, patience
from timing import ENFORCES_SPEED
from waiting import wait_for

CLIENTS = (os.environ.get("XDG_CACHE_HOME") or os.path.expanduser("~/.cache")) + "/larder-tests/clients/bin"
BUCKET = "sdk"
FIXED = f"/{BUCKET}/fixed"
HOLD_SECONDS = 10
UPLOAD = bytes(range(256)) * 1024  # This is more than a pipe holds.

Call = collections.namedtuple("Call", ("endpoint", "kind", "name", "start", "end", "error"))


def need_clients():
    if not os.path.exists(CLIENTS + "/aws"):
        means.skip("needs boto3 and the aws command: run tools/deps.sh test")


def create_bucket(test, machine):
    """Creates the bucket and the object that boto3 reads. It also sets `test.env`, which Clients needs."""
    for path, body in ((f"/{BUCKET}", None), (FIXED, b"fixed")):
        machine.until(f"{path} exists", lambda p=path, b=body: machine.s3().put(p, b).status == 200)
    test.env = {"PATH": os.environ["PATH"], "HOME": str(machine.root), "AWS_EC2_METADATA_DISABLED": "true",
                "AWS_ACCESS_KEY_ID": test.account[0], "AWS_SECRET_ACCESS_KEY": test.account[1],
                "AWS_DEFAULT_REGION": "us-east-1", "AWS_CA_BUNDLE": test.ca, "AWS_RETRY_MODE": "standard"}


class Clients:
    """Use it in `with`. boto3 reads and writes through each of the machines all the time."""

    def __init__(self, test, machines):
        self.test = test
        self.machines = machines
        self.calls = []
        self.uploads = []  # This has the endpoint, the key and the process of each `aws` command.
        self.endpoints = [machine.settings["s3"] for machine in machines]
        self.log_starts = [len(machine.output()) for machine in machines]

    def launch(self, program, *args, **how):
        process = subprocess.Popen([f"{CLIENTS}/{program}", *args], env=self.test.env, stdin=subprocess.PIPE,
                                   stdout=subprocess.PIPE, **how)
        self.test.addCleanup(process.kill)
        return process

    def __enter__(self):
        self.boto3 = self.launch("python", "-B", os.path.dirname(__file__) + "/boto3_load.py", BUCKET,
                                 *self.endpoints, stderr=sys.stderr)
        self.threads = [threading.Thread(target=self.collect, daemon=True)]
        self.threads[0].start()
        return self

    def collect(self):
        for line in self.boto3.stdout:
            self.calls.append(Call(*json.loads(line)))

    def await_progress(self):
        """Waits until a new read and three new writes have succeeded through each machine."""
        since = time.monotonic()

        def has_progressed():
            assert self.boto3.poll() is None, "boto3_load.py has exited"
            done = collections.Counter((call.endpoint, call.kind) for call in list(self.calls)
                                       if call.start > since and not call.error)
            return all(done[url, "reads"] and done[url, "writes"] >= 3 for url in self.endpoints)
        wait_for("boto3 reads and writes", has_progressed, every=0.1,
                 explain=lambda: f"its last calls: {self.calls[-12:]}")

    def prepare_uploads(self):
        """Starts `aws` for each machine. It sends its request only when release_uploads() ends its input."""
        for url in self.endpoints:
            key = f"{BUCKET}/{os.urandom(8).hex()}"
            self.uploads.append((url, key, self.launch("aws", "--endpoint-url", url, "s3", "cp", "-",
                                                       "s3://" + key, stderr=subprocess.STDOUT)))
        for _, _, process in self.uploads:
            process.stdin.write(UPLOAD)
            process.stdin.flush()

    def release_uploads(self):
        def finish(url, process):
            start = time.monotonic()
            output, _ = process.communicate()
            error = f"exit status {process.returncode}: {output}" if process.returncode or output else None
            self.calls.append(Call(url, "aws", "cp", start, time.monotonic(), error))
        for url, _, process in self.uploads:
            self.threads.append(threading.Thread(target=finish, args=(url, process), daemon=True))
            self.threads[-1].start()

    def __exit__(self, failure, *_):
        if failure:
            self.boto3.kill()
        self.boto3.stdin.close()
        if failure:
            return
        for thread in self.threads:
            thread.join(200 * SLOW * patience())
            assert not thread.is_alive(), "a client hangs"

    def errors(self):
        return [call for call in self.calls if call.error]

    def longest(self, kind):
        return max((call.end - call.start for call in self.calls if call.kind == kind), default=0)

    def saw_second_fault(self):
        hosts = "|".join(re.escape(machine.host) for machine in self.machines)
        return any(re.search(rf"volume=({hosts}):3001 from=\S+ to=down", machine.output()[start:])
                   for machine, start in zip(self.machines, self.log_starts))

    def report(self, what):
        longest = {call.name: call.end - call.start
                   for call in sorted(self.calls, key=lambda call: call.end - call.start)}
        print("%s: %d calls, %d errors; longest in seconds: %s" % (
            what, len(self.calls), len(self.errors()),
            ", ".join("%s %.1f" % pair for pair in longest.items())))
        for call in self.errors():
            print(call)

    def check(self, what):
        """Fails on any error that is not excused, and checks the objects that `aws` has uploaded."""
        self.report(what)
        self.test.assertEqual(self.unexcused_errors(), [], what)

        failed = {call.endpoint for call in self.errors() if call.kind == "aws"}
        for machine, (url, key, _) in zip(self.machines, self.uploads):
            if url not in failed:
                self.assert_uploaded(machine, key)

    def unexcused_errors(self):
        if ENFORCES_SPEED:
            return self.errors()
        if self.saw_second_fault():
            return []
        return [call for call in self.errors() if call.end - call.start < HOLD_SECONDS]

    def assert_uploaded(self, machine, key):
        def definite_response():
            response = machine.s3().get("/" + key)
            return response if response.status < 500 else None

        response = machine.until(f"{key} is readable", definite_response)
        self.test.expect(response, 200)
        self.test.assertEqual(response.body, UPLOAD)
