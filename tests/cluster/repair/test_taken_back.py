"""The audit takes back a file that is an object's last one, and a reader follows an object that moves."""
import os
import shutil
import subprocess

from harness import SLOW, Raw
from healing import HealingTest
from waiting import wait_for


class TakenBack(HealingTest):
    def test_files_that_were_copied_from_a_given_up_disk(self):
        c = self.new_cluster(volumes=1, subvolumes=1)
        values, [old] = self.fill(c), c.volumes
        for key in "/deleted", "/replaced":
            self.expect(c.put(key, "old"), 201)
        subprocess.run(["cp", "-a", "--parents", *c.files(old), c.dir], cwd=old.dir, check=True)
        saved = c.files(old)
        for key in "/deleted", "/replaced":
            self.soon(lambda key=key: c.delete(key), 204)
        self.soon(lambda: c.put("/replaced", "new"), 201)
        new = c.new_volume()
        self.run_tool(c, 0, "add-volume", new.address)
        old.kill()
        shutil.rmtree(old.dir)
        self.wait_state(c, old, "down")
        self.run_tool(c, 0, "remove-volume", "--lost", "--yes", old.address)
        self.expect(c.put("/later", "creates the disk's directory"), 201)
        subprocess.run(["cp", "-a", "--parents", *saved, new.dir], cwd=c.dir, check=True)
        c.catch_up()

        c.larder("scrub", "--wait")
        for key, value in values.items():
            self.assertEqual(self.expect(c.get(key), 200).body, value)
        self.expect(c.get("/deleted"), 404)
        self.expect(c.get("/replaced"), 503)

    def test_a_relayed_download_outlasts_its_volume(self):
        c = self.new_cluster(volumes=1, subvolumes=1)
        value, [old] = os.urandom(32 << 20), c.volumes
        self.expect(c.put("/large", value), 201)
        with Raw(c.port, 60 * SLOW, rcvbuf=65536) as download:
            download.send(b"GET /large?relay HTTP/1.1\r\nHost: larder\r\n\r\n")
            download.buffer = download.sock.recv(1)
            self.run_tool(c, 0, "add-volume", c.new_volume().address)
            self.run_tool(c, 0, "drain", "--no-wait", old.address)
            wait_for("the object has moved",
                     lambda: old not in map(c.volume_of, c.record("/large")["volumes"]))
            old.kill()
            self.assertTrue(self.expect(download.answer(), 200).body == value)
