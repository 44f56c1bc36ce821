"""A disk that hangs blocks no request for another disk, and the health report names it.

A subvolume is a directory of a volume, such as sv00, on which a disk can be mounted. Here, a subvolume is a
link to a disk that the test can freeze with hang(), and resume with go_on(). The health report calls a
hanging disk "missing", and uses the name "" for the volume's own directory.
"""
import json
import os
import shutil
import tempfile
import time
import unittest
from concurrent.futures import ThreadPoolExecutor

from block_devices import Disk, need_disks, works
from command_runner import run_command
from harness import SLOW, Raw, Server, fetch, free_port, server_command
from http11 import temp_root
from waiting import wait_for, wait_for_log

CLIENTS = 80  # This is more than a volume server has threads for two disks.


class DisksTest(unittest.TestCase):
    """Each test has a volume server self.volume without a master, which the test must start."""

    def setUp(self):
        self.dir = tempfile.mkdtemp(prefix="larder-disks.", dir=temp_root())
        self.addCleanup(shutil.rmtree, self.dir, ignore_errors=True)
        os.makedirs(self.dir + "/v")
        port = free_port()
        argv = server_command("larder-volume", "--port", str(port), "--dir", self.dir + "/v")
        self.volume = Server("volume", argv, port, "/admin/health", self.dir + "/log")

    def link_subvolumes(self, file_system, subvolumes):
        """Makes these subvolumes links to new directories on another file system."""
        for name in subvolumes:
            os.makedirs(f"{file_system}/{name}")
            os.symlink(f"{file_system}/{name}", f"{self.dir}/v/{name}")

    def new_disk(self, subvolumes):
        disk = Disk(tempfile.mkdtemp(dir=self.dir))
        self.addCleanup(disk.close)
        self.link_subvolumes(disk.path, subvolumes)
        return disk

    def put(self, path, timeout=10):
        """Uploads a small file, and returns the response's status."""
        return fetch("PUT", self.volume.url + path, b"x" * 100, timeout=timeout * SLOW).status

    def subvolume_reports(self):
        health = fetch("GET", self.volume.url + "/admin/health", timeout=5 * SLOW)
        self.assertEqual(health.status, 200)
        return json.loads(health.body)["subvolumes"]

    def states(self):
        return {name: report["state"] for name, report in self.subvolume_reports().items()}

    def test_a_file_system_without_attributes_is_reported_for_each_subvolume_but_logged_once(self):
        can_mount_ramfs = os.getuid() == 0 and works("unshare", "-m", "mount", "-t", "ramfs", "none", "/mnt")
        if not can_mount_ramfs:
            raise unittest.SkipTest("needs mounts, which are not allowed here")

        # sv00 and sv01 are on ramfs, which has no extended attributes.
        plain = self.dir + "/plain"
        os.makedirs(plain)
        run_command("mount", "-t", "ramfs", "none", plain)
        self.addCleanup(works, "umount", plain)
        self.link_subvolumes(plain, ["sv00", "sv01"])
        self.volume.start()
        self.addCleanup(self.volume.kill)

        self.assertEqual(self.put("/sv02/aa/bb/first"), 201)
        wait_for("the health report has sv02", lambda: "sv02" in self.states())

        # The report has the member "attributes" only for a disk that lacks them.
        attributes = {name: report.get("attributes") for name, report in self.subvolume_reports().items()}
        self.assertEqual(attributes, {"": None, "sv00": False, "sv01": False, "sv02": None})
        wait_for_log(self.volume, "has no extended attributes")
        self.assertEqual(self.volume.log_text().count("has no extended attributes"), 1)

    def test_uploads_that_are_stuck_on_two_disks_do_not_block_a_third(self):
        need_disks()
        disks = [self.new_disk(subvolumes=["sv00", "sv01"]), self.new_disk(subvolumes=["sv02", "sv03"])]
        self.volume.start()
        self.addCleanup(self.volume.kill)
        for number in range(5):  # sv04 is an ordinary directory, which never hangs.
            self.assertEqual(self.put("/sv%02d/aa/bb/first" % number), 201)
        time.sleep(2.5)  # After this, all that a disk check reads is in memory.

        # Many uploads get stuck on the two hanging disks.
        pool = self.enterContext(ThreadPoolExecutor(max_workers=CLIENTS))
        for disk in disks:
            disk.hang()
            self.addCleanup(disk.go_on)  # Otherwise, the volume server could not be killed.
        uploads = []
        for number in range(CLIENTS):
            subvolume = f"sv{number % 4:02d}"
            uploads.append(pool.submit(self.put, f"/{subvolume}/{number:02x}/cc/{number}", timeout=120))
        time.sleep(1)  # This gives the uploads time to reach the disks.

        # The fifth subvolume keeps working, and the health report names the other four.
        for number in range(20):
            self.assertEqual(self.put("/sv04/aa/bb/%d" % number), 201)
            self.assertEqual(self.states()["sv04"], "up")
        wait_for("the health says which disks hang", lambda: self.states() == {
            "": "up", "sv00": "missing", "sv01": "missing", "sv02": "missing", "sv03": "missing",
            "sv04": "up"})
        self.assertEqual(self.put("/sv01/aa/bb/late"), 503)
        self.assertEqual(self.put("/sv04/aa/bb/late"), 201)

        # Every stuck upload gets a response when the disks recover.
        for disk in disks:
            disk.go_on()
        for upload in uploads:
            self.assertIn(upload.result(), (201, 503))
        wait_for("all are up again", lambda: set(self.states().values()) == {"up"})
        self.volume.stop()
        self.assertEqual(self.volume.problems, [])

    def test_an_upload_that_has_begun_waits(self):
        need_disks()
        disk = self.new_disk(subvolumes=["sv00"])
        self.volume.start()
        self.addCleanup(self.volume.kill)
        self.assertEqual(self.put("/sv00/aa/bb/first"), 201)

        upload = Raw(self.volume.port)
        self.addCleanup(upload.close)
        upload.send(b"PUT /sv00/aa/bb/begun HTTP/1.1\r\nHost: x\r\nContent-Length: 2\r\n\r\na")

        # While the disk hangs, new uploads and joins are refused.
        disk.hang()
        self.addCleanup(disk.go_on)  # Otherwise, the volume server could not be killed.
        wait_for("it counts as hanging", lambda: self.states()["sv00"] == "missing")
        upload.send(b"b")
        self.assertEqual(self.put("/sv00/aa/bb/late"), 503)
        # A join concatenates the files that its body lists, as for a multipart upload.
        join = fetch("POST", self.volume.url + "/sv00/aa/bb/joined", b"/sv00/aa/bb/first\n",
                     {"Larder-Joined": "1"}, timeout=10 * SLOW)
        self.assertEqual(join.status, 503)

        # The upload that had already begun succeeds when the disk recovers.
        disk.go_on()
        self.assertEqual(upload.answer().status, 201)
        wait_for_log(self.volume, "event=hung")

    def test_the_server_starts_while_a_disk_hangs(self):
        need_disks()
        disk = self.new_disk(subvolumes=["sv00", "sv01"])
        self.volume.start()
        self.addCleanup(self.volume.kill)
        for number in range(3):
            self.assertEqual(self.put("/sv%02d/aa/bb/first" % number), 201)

        # The server starts although two subvolumes hang, and serves the third.
        self.volume.stop()
        disk.mount_again()  # This empties the cache, so that the start must read the disk.
        disk.hang()
        self.addCleanup(disk.go_on)  # Otherwise, the volume server could not be killed.
        self.volume.start()
        self.assertEqual(self.put("/sv02/aa/bb/second"), 201)
        self.assertEqual(self.put("/sv00/aa/bb/second"), 503)

        # It uses the disk as soon as the disk recovers.
        disk.go_on()
        wait_for("it is found", lambda: self.put("/sv00/aa/bb/second") in (201, 204))


if __name__ == "__main__":
    unittest.main()
