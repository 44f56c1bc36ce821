"""A volume waits for the source of a copy for as long as the master's --voltimeout.

copy() and request_as_master() send requests straight to `self.volume`, as its master would. The `Timeout` of copy() is the
header in which a master passes on its --voltimeout, in milliseconds.
"""
import socket
import threading
from concurrent.futures import ThreadPoolExecutor

from harness import SLOW, md5
from s3 import endpoint_of, with_endpoint
from volume_requests import DATA, VolumeTest


class CopyTimeoutTest(VolumeTest):
    def test_a_source_that_pauses_is_waited_for(self):
        store = self.new_cluster(**with_endpoint(volumes=2, replicas=1))
        s3 = endpoint_of(store.master)
        self.expect(s3.put("/bucket"), 200)
        self.expect(s3.put("/bucket/source", DATA), 200)

        # One volume has the source, and the other is to store the copy.
        holders = self.holders_of(store, "/bucket/source")
        source, self.volume = sorted(store.volumes, key=lambda volume: volume.address not in holders)
        copy = self.key_on(store, self.volume)

        # The source pauses for longer than a volume's default of 3 seconds, but not for the 60 seconds of the
        # harness's --voltimeout. The volume waits, so the master need not relay the bytes.
        source.pause()
        resuming = threading.Timer(4, source.resume)
        resuming.start()
        self.addCleanup(resuming.join)
        self.expect(s3.copy("/bucket/source", copy), 200)
        self.assertTrue(s3.get(copy).body == DATA)
        self.assertNotIn("event=copy-through-master", store.master.log_text())
        self.assertNotIn("cannot read the replica", store.master.log_text())

        # The volume refuses a timeout that is not a number.
        self.expect(self.copy(source.url + self.path("a"), md5(DATA), self.path("a"), Timeout="soon"), 400)

        self.expect_delete_to_end_the_wait()

    def holders_of(self, store, key):
        """Returns the addresses of the volumes that have the key."""
        return [place.split("/")[0] for place in store.record(key)["volumes"]]

    def key_on(self, store, volume):
        """Stores small objects until one lands on this volume, and returns its key."""
        s3 = endpoint_of(store.master)
        for number in range(100):
            key = f"/bucket/copy{number}"
            self.expect(s3.put(key, b"small"), 200)
            if volume.address in self.holders_of(store, key):
                return key
        self.fail("no key belongs on " + volume.name)

    def expect_delete_to_end_the_wait(self):
        """Starts a copy with an endless timeout from a source that never responds, and deletes its target."""
        with ThreadPoolExecutor(1) as pool, socket.create_server(("127.0.0.1", 0)) as silent:
            path = self.path("cancelled")
            url = "http://127.0.0.1:%d%s" % (silent.getsockname()[1], path)
            copying = pool.submit(self.copy, url, md5(DATA), path, Timeout="9" * 15)
            silent.settimeout(30 * SLOW)
            with silent.accept()[0]:
                # The DELETE finds no file yet, but it cancels the copy, which then fails.
                self.expect(self.request_as_master("DELETE", path), 404)
                self.expect(copying.result(), 400)
