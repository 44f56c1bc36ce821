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
    def test_a_scrub_takes_back_current_files_that_were_saved_from_a_lost_disk(self):
        store = self.new_cluster(volumes=1, subvolumes=1)
        [old_volume] = store.volumes
        bytes_by_key = self.fill(store, count=20)
        for key in "/deleted", "/replaced":
            self.expect(store.put(key, "old"), 201)

        # The disk's files are saved. One key is then deleted, and another is replaced.
        saved_files = store.files(old_volume)
        run_command("cp", "-a", "--parents", *saved_files, store.dir, cwd=old_volume.dir)
        self.soon(lambda: store.delete("/deleted"), 204)
        self.soon(lambda: store.delete("/replaced"), 204)
        self.soon(lambda: store.put("/replaced", "new"), 201)

        # The disk is given up, and the saved files are copied to a new volume.
        new_volume = store.new_volume()
        store.run_larder("add-volume", new_volume.address)
        old_volume.kill()
        shutil.rmtree(old_volume.dir)
        self.wait_state(store, old_volume, "down")
        store.run_larder("remove-volume", "--lost", "--allow-loss", old_volume.address)
        self.expect(store.put("/later", "creates the disk's directory"), 201)
        run_command("cp", "-a", "--parents", *saved_files, new_volume.dir, cwd=store.dir)
        store.catch_up()

        # The scrub takes back only the files that still belong to their keys.
        store.run_larder("scrub", "--wait", exit_status=1)
        for key, value in bytes_by_key.items():
            self.assertEqual(self.expect(store.get(key), 200).body, value)
        self.expect(store.get("/deleted"), 404)
        self.expect(store.get("/replaced"), 503)  # The new object is lost, and the old file is no substitute.

    def test_a_relayed_download_continues_from_the_volume_to_which_its_object_has_moved(self):
        store = self.new_cluster(volumes=1, subvolumes=1)
        [old_volume] = store.volumes
        value = os.urandom(32 * 1024 * 1024)
        self.expect(store.put("/large", value), 201)

        def has_moved():
            volumes = [store.volume_of(place) for place in store.record("/large")["volumes"]]
            return old_volume not in volumes

        with Raw(store.port, timeout=60 * SLOW, rcvbuf=65536) as download:
            download.send(b"GET /large?relay HTTP/1.1\r\nHost: larder\r\n\r\n")
            # The client reads one byte and keeps it for answer(). Its small buffer then stalls the download.
            download.buffer = download.sock.recv(1)

            # While the download stalls, the object moves to another volume, and the first volume dies.
            new_volume = store.new_volume()
            store.run_larder("add-volume", new_volume.address)
            store.run_larder("drain", "--no-wait", old_volume.address)
            wait_for("the object has moved", has_moved)
            old_volume.kill()

            response = self.expect(download.answer(), 200)
            self.assertTrue(response.body == value, "the download differs from the object")
