"""The audit takes back a file that is an object's last one, and a reader follows an object that moves.

The audit compares the index with the files on the disks, and `larder scrub` runs it. To take a file back is
to list it in its object's record again.
"""
import os
import shutil

from command_runner import run_command
from harness import SLOW, Raw
from healing import HealingTest
from waiting import wait_for


class TakenBack(HealingTest):
    def test_files_that_were_copied_from_a_given_up_disk(self):
        store = self.new_cluster(volumes=1, subvolumes=1)
        values = self.fill(store)  # This stores 20 objects, and returns their bytes by key.
        [old] = store.volumes
        for key in "/deleted", "/replaced":
            self.expect(store.put(key, "old"), 201)

        # The disk's files are saved. One key is then deleted, and another is replaced.
        run_command("cp", "-a", "--parents", *store.files(old), store.dir, cwd=old.dir)
        saved = store.files(old)
        for key in "/deleted", "/replaced":
            self.soon(lambda key=key: store.delete(key), 204)
        self.soon(lambda: store.put("/replaced", "new"), 201)

        # The disk is given up, and the saved files are copied to a new volume.
        new = store.new_volume()
        store.run_larder("add-volume", new.address)
        old.kill()
        shutil.rmtree(old.dir)
        self.wait_state(store, old, "down")
        store.run_larder("remove-volume", "--lost", "--yes", old.address)
        self.expect(store.put("/later", "creates the disk's directory"), 201)
        run_command("cp", "-a", "--parents", *saved, new.dir, cwd=store.dir)
        store.catch_up()

        # The scrub takes back only the files that still belong to their keys.
        store.run_larder("scrub", "--wait", exit_status=1)
        for key, value in values.items():
            self.assertEqual(self.expect(store.get(key), 200).body, value)
        self.expect(store.get("/deleted"), 404)
        self.expect(store.get("/replaced"), 503)  # The new object is lost, and the old file is no substitute.

    def test_a_relayed_download_outlasts_its_volume(self):
        store = self.new_cluster(volumes=1, subvolumes=1)
        value = os.urandom(32 << 20)
        [old] = store.volumes
        self.expect(store.put("/large", value), 201)
        with Raw(store.port, 60 * SLOW, rcvbuf=65536) as download:
            download.send(b"GET /large?relay HTTP/1.1\r\nHost: larder\r\n\r\n")
            # The client reads one byte and keeps it for answer(). Its small buffer then stalls the download.
            download.buffer = download.sock.recv(1)

            # While the download stalls, the object moves to another volume, and the first volume dies.
            store.run_larder("add-volume", store.new_volume().address)
            store.run_larder("drain", "--no-wait", old.address)
            wait_for("the object has moved",
                     lambda: old not in map(store.volume_of, store.record("/large")["volumes"]))
            old.kill()
            self.assertTrue(self.expect(download.answer(), 200).body == value)
