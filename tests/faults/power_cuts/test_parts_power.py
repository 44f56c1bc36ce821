"""Power cuts on ext4, during parts, joins and the removal of parts, lose neither data nor free space.

Each cut discards a random part of the disk's write cache. FAULTS_ROUNDS sets the number of cuts.

A join combines the parts of a multipart upload into the object. On ext4, the parts are written to their
places in one shared file, which becomes the object, and each part's own file is only a stub. The test sends
the master's requests straight to a volume server.
"""
import contextlib
import http.client
import itertools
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

# These are the states in which a file may be after a power cut.
PRESENT = ("present",)
ABSENT = ("absent",)
PRESENT_OR_ABSENT = PRESENT + ABSENT  # The last request for the file has not succeeded.


def part_path(upload_id, number):
    return file_path(f"/admin/s3/p/bucket/name\1{upload_id:032}/{number:05}")


class PartsPower(VolumeTest):
    def setUp(self):
        seed = means.seed()
        print(f"FAULTS_SEED={seed}")
        self.rng = random.Random(seed)
        self.disks = disks_for(self, "ext4", slow=True)
        self.directory = self.disks.place("volume", megabytes=128, flush_ms=4)

    def plan_upload(self, upload_id, sizes):
        """Chooses the paths and the data of the next upload, without sending anything."""
        self.parts = {part_path(upload_id, number): content(self.rng.randrange(MIB), size)
                      for number, size in enumerate(sizes, 1)}
        self.joined = self.path("joined")
        self.allowed = {}  # This has the allowed states of each path that a request has named.

    def requests_of(self, step):
        """Returns the methods and paths of the requests that the step sends at once."""
        puts = [("PUT", path) for path in self.parts]
        requests = {
            "first part": puts[:1],
            "other parts": puts[1:],
            "join": [("POST", self.joined)],
            "removal": [("DELETE", path) for path in self.parts],
        }
        return requests[step]

    def send(self, method, path):
        """Sends a request, and records the states in which a power cut may leave its file."""
        self.allowed[path] = PRESENT_OR_ABSENT
        if method == "POST":
            response = self.join([(md5(data), part) for part, data in self.parts.items()], path)
        elif method == "PUT":
            response = self.request_as_master("PUT", path, body=self.parts[path])
        else:
            response = self.request_as_master(method, path)

        if response.status in (201, 204):
            self.allowed[path] = ABSENT if method == "DELETE" else PRESENT
        return response

    def cut_during(self, step, flushes=6):
        """The power fails in one of the next flushes, or right after the step's last response."""
        disk = self.disks.disks["volume"]
        last_flush = disk.counts()["flushes"] + self.rng.randrange(flushes)
        with ThreadPoolExecutor() as pool:
            sent = [pool.submit(self.send, *request) for request in self.requests_of(step)]

            def is_over():
                return all(request.done() for request in sent)

            wait_for("the chosen flush is next", lambda: disk.counts()["flushes"] >= last_flush or is_over(),
                     every=0.001)
            disk.hold_next_flush()
            wait_for("the disk holds the flush", lambda: disk.is_holding() or is_over(), every=0.001)
            self.volume.pause(wait=False)
            disk.cut(keep_percent=self.rng.choice((0, 50, 90)))
            self.volume.kill()

        for request in sent:
            with contextlib.suppress(OSError, http.client.HTTPException):
                request.result()
        disk.mount_again()

    def restart_and_check(self):
        """Returns the paths that exist. Each such file must be intact, even if it was not acknowledged."""
        present = {path for path in self.allowed if os.path.exists(self.volume.dir + path)}
        self.volume.start(wait=False).wait_ready()
        for path, allowed in self.allowed.items():
            self.assertIn("present" if path in present else "absent", allowed, path)
            if path in present:
                self.expect_content(path, self.parts.get(path) or b"".join(self.parts.values()))
        return present

    def run_upload(self, interrupted_step):
        """Runs all steps of one upload, and cuts the power during one of them."""
        sizes = self.rng.choice(((SIZE, MIB + 1), (SIZE, SIZE, 9), (SIZE, SIZE, MIB + 1)))
        self.plan_upload(upload_id=0, sizes=sizes)

        for step in STEPS:
            requests = self.requests_of(step)
            if step == interrupted_step:
                self.cut_during(step)
                print(step, "unanswered:", list(self.allowed.values()).count(PRESENT_OR_ABSENT))
                present = self.restart_and_check()
                # Only the requests that have not taken effect are repeated.
                if step == "removal":
                    requests = [(method, path) for method, path in requests if path in present]
                else:
                    requests = [(method, path) for method, path in requests if path not in present]
            for method, path in requests:
                self.expect(self.send(method, path), 201, 204)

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

    def test_a_cut_in_any_step_loses_neither_data_nor_space(self):
        self.volume = self.start_volume(self.new_cluster(volumes=1), self.directory)
        used_before = shutil.disk_usage(self.directory).used
        cuts = int(os.environ.get("FAULTS_ROUNDS") or means.rounds(short=len(STEPS), full=200))

        for step in itertools.islice(itertools.cycle(STEPS), cuts):
            self.run_upload(interrupted_step=step)

        wait_for("the space is free again",
                 lambda: shutil.disk_usage(self.directory).used < used_before + MIB)

    def test_parts_survive_a_cut_while_a_join_moves_them(self):
        """A part must survive while a stub replaces its file. Only a nearly full disk moves parts."""
        # The four parts take 20 MiB, so a second copy of them does not fit into 34 MiB.
        disk = os.path.dirname(self.directory)
        run_command("fallocate", "-l", shutil.disk_usage(disk).free - 34 * MIB, disk + "/filler")
        run_command("sync", "-f", disk)
        self.volume = self.start_volume(self.new_cluster(volumes=1), self.directory)
        cuts = int(os.environ.get("FAULTS_ROUNDS") or means.rounds(short=2, full=100))

        for upload_id in range(cuts):
            self.plan_upload(upload_id, sizes=[SIZE] * 4)
            for path in self.parts:
                self.store_as_ordinary_file(path)

            self.cut_during("join", flushes=12)
            present = self.restart_and_check()
            if self.joined not in present:
                self.send_when_space_is_free("POST", self.joined)
            self.expect_content(self.joined, b"".join(self.parts.values()))

            for path in self.allowed:
                self.expect(self.send("DELETE", path), 204)
            wait_for("the shared file is gone", lambda: not uploads_on(self.volume))
