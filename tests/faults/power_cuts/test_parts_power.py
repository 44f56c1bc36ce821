"""Power cuts on ext4, during parts, joins and the removal of parts, lose neither data nor free space.

Each cut discards a random part of the disk's write cache. FAULTS_ROUNDS sets the number of cuts.

A join combines the parts of a multipart upload into the object. On ext4, the parts are written to their
places in one shared file, which becomes the object, and each part's own file is only a stub. The test sends
the master's requests straight to a volume server. `self.allowed` has the statuses that a GET of each path may
have, which are both 200 and 404 while a request is unanswered.
"""
import contextlib
import http.client
import os
import random
import shutil
from concurrent.futures import ThreadPoolExecutor

import means  # The import makes the harness available, so it comes first.
from command_runner import run_command
from harness import file_path, md5
from placed_parts import MIB, SIZE, content, uploads_on
from power import disks_for
from volume_requests import VolumeTest
from waiting import wait_for

STEPS = "first part", "other parts", "join", "removal"


class PartsPower(VolumeTest):
    def requests_of(self, step):
        """Returns the methods and paths of the requests that the step sends at once."""
        puts = [("PUT", path) for path in self.parts]
        return {"first part": puts[:1], "other parts": puts[1:], "join": [("POST", self.joined)],
                "removal": [("DELETE", path) for path in self.parts]}[step]

    def send(self, method, path):
        """Keeps the statuses that a GET of the path may have up to date."""
        self.allowed[path] = (200, 404)
        if method == "POST":
            response = self.join([(md5(data), part) for part, data in self.parts.items()], path)
        else:
            response = self.request_as_master(method, path, body=self.parts[path] if method == "PUT" else None)

        if response.status in (201, 204):
            self.allowed[path] = (404,) if method == "DELETE" else (200,)
        return response

    def cut_during(self, step, rng, flushes=6):
        """The power fails in one of the next flushes, or right after the step's last response."""
        disk = self.disks.disks["volume"]
        last_flush = disk.counts()["flushes"] + rng.randrange(flushes)
        with ThreadPoolExecutor() as pool:
            sent = [pool.submit(self.send, *request) for request in self.requests_of(step)]

            def is_over():
                return all(request.done() for request in sent)

            wait_for("the chosen flush is next", lambda: disk.counts()["flushes"] >= last_flush or is_over(),
                     every=0.001)
            disk.hold_next_flush()
            wait_for("the disk holds the flush", lambda: disk.is_holding() or is_over(), every=0.001)
            self.volume.pause(wait=False)
            disk.cut(rng.choice((0, 50, 90)))  # This percentage of the unflushed blocks survives.
            self.volume.kill()

        for request in sent:
            with contextlib.suppress(OSError, http.client.HTTPException):
                request.result()
        disk.mount_again()

    def restart_and_check(self):
        """A file with a name must be intact, even if it has not been acknowledged."""
        present = {path for path in self.allowed if os.path.exists(self.volume.dir + path)}
        self.volume.start(wait=False).wait_ready()
        for path, allowed in self.allowed.items():
            self.assertIn(200 if path in present else 404, allowed, path)
            if path in present:
                self.expect_content(path, self.parts.get(path) or b"".join(self.parts.values()))
        return present

    def run_upload(self, number, rng):
        """Runs all steps of one upload, and cuts the power during the step that `number` selects."""
        sizes = rng.choice(((SIZE, MIB + 1), (SIZE, SIZE, 9), (SIZE, SIZE, MIB + 1)))
        self.parts = {file_path(f"/admin/s3/p/bucket/name\1{0:032}/{part:05}"):
                      content(rng.randrange(MIB), size) for part, size in enumerate(sizes, 1)}
        self.joined, self.allowed = self.path("joined"), {}

        for step in STEPS:
            requests = self.requests_of(step)
            if step == STEPS[number % len(STEPS)]:
                self.cut_during(step, rng)
                print(number, step, "unanswered:", list(self.allowed.values()).count((200, 404)))
                present = self.restart_and_check()
                # Only the requests that have not taken effect are repeated.
                requests = [(method, path) for method, path in requests
                            if (path in present) == (method == "DELETE")]
            for request in requests:
                self.expect(self.send(*request), 201, 204)

        wait_for("the shared file is gone", lambda: not uploads_on(self.volume))
        self.expect_content(self.joined, b"".join(self.parts.values()))
        self.expect(self.send("DELETE", self.joined), 204)

    def send_when_space_is_free(self, method, path):
        """The volume server notices freed space only at its next check of the disk."""
        wait_for("the disk has space",
                 lambda: self.expect(self.send(method, path), 201, 204, 507).status != 507)

    def store_as_ordinary_file(self, path):
        """A part that replaces a file gets no place."""
        self.expect(self.request_as_master("PUT", path, body=b"first"), 201)
        self.send_when_space_is_free("PUT", path)

    def test_ext4(self):
        seed = means.seed()
        print(f"FAULTS_SEED={seed}")
        rng = random.Random(seed)
        self.disks = disks_for(self, "ext4", slow=True)
        directory = self.disks.place("volume", megabytes=128, flush_ms=4)
        self.volume = self.start_volume(self.new_cluster(volumes=1), directory)
        used = shutil.disk_usage(directory).used

        for number in range(int(os.environ.get("FAULTS_ROUNDS") or means.rounds(len(STEPS), 200))):
            self.run_upload(number, rng)
        wait_for("the space is free again", lambda: shutil.disk_usage(directory).used < used + MIB)

    def test_a_join_that_moves_its_parts(self):
        """A part must survive while a stub replaces its file. Only a nearly full disk moves parts."""
        seed = means.seed()
        print(f"FAULTS_SEED={seed}")
        rng = random.Random(seed)
        self.disks = disks_for(self, "ext4", slow=True)
        directory = self.disks.place("volume", megabytes=128, flush_ms=4)
        disk = os.path.dirname(directory)
        run_command("fallocate", "-l", str(shutil.disk_usage(disk).free - 34 * MIB), disk + "/filler")
        run_command("sync", "-f", disk)
        self.volume = self.start_volume(self.new_cluster(volumes=1), directory)

        for number in range(int(os.environ.get("FAULTS_ROUNDS") or means.rounds(2, 100))):
            self.parts = {file_path(f"/admin/s3/p/bucket/name\1{number:032}/{part:05}"):
                          content(rng.randrange(MIB)) for part in range(1, 5)}
            self.joined, self.allowed = self.path("joined"), {}
            for path in self.parts:
                self.store_as_ordinary_file(path)

            self.cut_during("join", rng, flushes=12)
            if self.joined not in self.restart_and_check():
                self.send_when_space_is_free("POST", self.joined)
            self.expect_content(self.joined, b"".join(self.parts.values()))

            for path in self.allowed:
                self.expect(self.send("DELETE", path), 204)
            wait_for("the shared file is gone", lambda: not uploads_on(self.volume))
