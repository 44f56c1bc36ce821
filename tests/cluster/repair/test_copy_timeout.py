"""A volume waits for the source of a copy for as long as the master's --voltimeout."""
import socket
import threading
from concurrent.futures import ThreadPoolExecutor

from harness import SLOW, md5
from s3 import endpoint_of, with_endpoint
from volume_requests import DATA, VolumeTest


class CopyTimeoutTest(VolumeTest):
    def test_a_source_that_pauses_is_waited_for(self):
        c = self.new_cluster(**with_endpoint(volumes=2, replicas=1))
        s3 = endpoint_of(c.master)
        self.expect(s3.put("/bucket"), 200)
        self.expect(s3.put("/bucket/source", DATA), 200)
        holders = self.place(c, "/bucket/source")
        source, self.volume = sorted(c.volumes, key=lambda volume: volume.address not in holders)
        copy = next(key for key in map("/bucket/copy{}".format, range(100))
                    if self.expect(s3.put(key, b"small"), 200) and self.volume.address in self.place(c, key))
        source.pause()
        resuming = threading.Timer(4, source.resume)
        resuming.start()
        self.addCleanup(resuming.join)
        self.expect(s3.copy("/bucket/source", copy), 200)
        self.assertTrue(s3.get(copy).body == DATA)
        self.assertNotIn("event=copy-through-master", c.master.log_text())
        self.assertNotIn("cannot read the replica", c.master.log_text())

        self.expect(self.copy(source.url + self.path("a"), md5(DATA), self.path("a"), Timeout="soon"), 400)
        self.expect_delete_to_end_the_wait()

    def place(self, c, key):
        return [place.split("/")[0] for place in c.record(key)["volumes"]]

    def expect_delete_to_end_the_wait(self):
        with ThreadPoolExecutor(1) as pool, socket.create_server(("127.0.0.1", 0)) as silent:
            path = self.path("cancelled")
            url = "http://127.0.0.1:%d%s" % (silent.getsockname()[1], path)
            copying = pool.submit(self.copy, url, md5(DATA), path, Timeout="9" * 15)
            silent.settimeout(30 * SLOW)
            with silent.accept()[0]:
                self.expect(self.ask("DELETE", path), 404)
                self.expect(copying.result(), 400)
