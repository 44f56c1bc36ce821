"""A volume waits for the source of a copy for as long as the master's --voltimeout.

copy() and request_as_master() send requests straight to `self.volume`, as its master would. The `Timeout` of
copy() is the header in which a master passes on its --voltimeout, in milliseconds.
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
        [source_address] = self.holders_of(store, "/bucket/source")
        source = store.volume_of(source_address)
        [target] = [volume for volume in store.volumes if volume is not source]
        copy = self.key_on(store, target)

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

    def test_a_timeout_that_is_not_a_number_is_refused(self):
        store = self.new_cluster(**with_endpoint(volumes=2, replicas=1))
        source, self.volume = store.volumes
        path = self.path("a")

        response = self.copy(source.url + path, md5(DATA), to=path, Timeout="soon")

        self.expect(response, 400)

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

    def test_a_delete_of_the_target_ends_the_wait(self):
        store = self.new_cluster(**with_endpoint(volumes=2, replicas=1))
        self.volume = store.volumes[0]

        # The copy has an endless timeout, and its source accepts the connection but never responds.
        with ThreadPoolExecutor(1) as pool, socket.create_server(("127.0.0.1", 0)) as silent:
            path = self.path("cancelled")
            url = "http://127.0.0.1:%d%s" % (silent.getsockname()[1], path)
            copying = pool.submit(self.copy, url, md5(DATA), path, Timeout="9" * 15)
            silent.settimeout(30 * SLOW)
            connection, _ = silent.accept()
            with connection:
                # The DELETE finds no file yet, but it cancels the copy, which then fails.
                self.expect(self.request_as_master("DELETE", path), 404)
                self.expect(copying.result(), 400)
