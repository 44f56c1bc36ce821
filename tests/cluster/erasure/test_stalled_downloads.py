"""Tests that stalled downloads of a coded object hold little kernel memory, and survive an overwrite.

Objects have the code 4+2, and the server that a client reads from gathers them from four fragments. If the
client stalls, that server asks the sources for holds. A hold keeps a fragment's file open, but leaves no
bytes in the sockets.
"""
import os
import re
from urllib.parse import urlsplit

from coding import CodedTest, files_of
from command_runner import ANY, run_command
from harness import SLOW, Raw
from s3 import MIB
from waiting import wait_for

MEMORY_LIMIT = 1.3 * MIB  # of kernel memory per download


def socket_memory(servers):
    """Returns the bytes that the kernel has charged to the servers' sockets."""
    sockets = run_command("ss", "--no-header", "--oneline", "--tcp", "--memory", "--numeric", "--processes")
    total = 0
    for line in sockets.stdout.splitlines():
        if any(f"pid={server.pid}," in line for server in servers if server.process):
            # An example is skmem:(r0,rb131072,t0,tb87040,f0,w0,o0,bl0,d0).
            memory = re.search(r"skmem:\((.*?)\)", line)[1]
            counters = dict(re.findall(r"([a-z]+)(\d+)", memory))
            received = int(counters["r"])
            queued = int(counters["w"])
            reserved = int(counters["f"])
            total += received + queued + reserved
    return total


def removed_files_in_use(volume):
    # ls fails if the server closes a file during the listing.
    listing = run_command("ls", "-l", "/proc/%d/fd" % volume.pid, exit_status=ANY).stdout
    return len(re.findall(r"of4\+2 \(deleted\)", listing))


class StalledDownloads(CodedTest):
    def start_with_object(self, size):
        """Starts a store with one coded object, whose key is `self.name` and whose bytes are `self.value`."""
        self.cluster = self.coded_store("4+2")
        self.name = self.bucket + "/k"
        self.value = self.put_coded(self.cluster, self.name, size)

    def stall(self, port, request):
        """Sends a request, and reads only the first byte of the response."""
        connection = Raw(port, timeout=60 * SLOW, rcvbuf=65536)
        self.addCleanup(connection.close)
        connection.send(request)
        connection.buffer = connection.sock.recv(1)
        return connection

    def stall_at_master(self):
        return self.stall(self.s3.port, self.s3.request_head("GET", self.name))

    def stall_at_volume(self):
        url = urlsplit(self.cluster.request("GET", self.name, follow=False).headers["location"])
        return self.stall(url.port, f"GET {url.path}?{url.query} HTTP/1.1\r\nHost: x\r\n\r\n".encode())

    def wait_for_little_memory(self, downloads):
        """The buffers of a new download are still filling, so several samples in a row must be low."""
        samples = []

        def is_low():
            samples.append(socket_memory([self.cluster.master, *self.cluster.volumes]) / len(downloads))
            return len(samples) >= 4 and max(samples[-4:]) <= MEMORY_LIMIT

        try:
            wait_for("the sockets hold little memory", is_low, every=0.3)
        finally:
            print("KiB per download:", samples[-1] // 1024)

    def overwrite(self):
        old = files_of(self.cluster, self.name)
        self.ok(self.s3.put(self.name, b"new"))
        wait_for("the fragments are gone", lambda: not any(os.path.exists(file.path) for file in old))

    def assert_downloads_complete(self, downloads):
        for download in downloads:
            response = self.ok(download.answer())
            self.assertTrue(response.body == self.value)

    def test_an_overwrite_cuts_off_none_of_200_downloads(self):
        self.start_with_object(8 * MIB)
        downloads = [self.stall_at_master() for _ in range(204)]
        self.wait_for_little_memory(downloads)

        self.overwrite()

        # Every tenth download and the last four are read to their ends.
        self.assert_downloads_complete(downloads[:200:10])
        self.assert_downloads_complete(downloads[-4:])

        # The others are abandoned, which must release their holds.
        for download in downloads:
            download.close()
        wait_for("the volumes have closed the fragments",
                 lambda: not any(removed_files_in_use(volume) for volume in self.cluster.volumes))

    def test_redirected_downloads_of_small_fragments_hold_little_memory_and_survive_an_overwrite(self):
        self.start_with_object(4 * MIB)
        downloads = [self.stall_at_volume() for _ in range(8)]
        self.wait_for_little_memory(downloads)

        self.overwrite()

        self.assert_downloads_complete(downloads)

    def test_downloads_that_decode_hold_little_memory(self):
        self.start_with_object(16 * MIB)
        volume_with = {file.label: file.volume for file in files_of(self.cluster, self.name)}
        volume_with["1of4+2"].kill()
        volume_with["3of4+2"].kill()

        downloads = [self.stall_at_master() for _ in range(8)]

        self.wait_for_little_memory(downloads)
        self.assert_downloads_complete(downloads)
