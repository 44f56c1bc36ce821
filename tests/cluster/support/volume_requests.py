"""A base class for tests that send requests straight to a volume server."""
import ctypes
import glob
import os
import random

from harness import ClusterTest, fetch, file_path, md5
from waiting import wait_for

MIB = 1024 * 1024
BLOCK = 32 * 1024
DATA = random.Random(11).randbytes(5 * MIB + 77)
PARTS = (DATA[:3 * MIB], DATA[3 * MIB:5 * MIB - 5], DATA[5 * MIB - 5:])
JOINED = "0123456789abcdef0123456789abcdef-3 upload"


def crc32c(data):
    crc = 0xFFFFFFFF
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ 0x82F63B78 * (crc & 1)
    return crc ^ 0xFFFFFFFF


class Hash128(ctypes.Structure):
    _fields_ = (("low", ctypes.c_uint64), ("high", ctypes.c_uint64))


def trailer(data):
    xxhash = ctypes.CDLL("libxxhash.so.0")
    xxhash.XXH3_64bits.restype, xxhash.XXH3_128bits.restype = ctypes.c_uint64, Hash128
    blocks = (data[at:at + BLOCK] for at in range(0, len(data), BLOCK))
    sums = b"".join(xxhash.XXH3_64bits(b, ctypes.c_size_t(len(b))).to_bytes(8, "big") for b in blocks)
    digest = xxhash.XXH3_128bits(sums, ctypes.c_size_t(len(sums)))
    fields = f"{md5(data)}{digest.high:016x}{digest.low:016x}".encode()
    return fields + b"%08x" % crc32c(fields)


class VolumeTest(ClusterTest):
    """Sends requests straight to a volume server, from the address of its master."""

    def start_volume(self, cluster, directory=None):
        """Waits for the master's claim. A volume that has files before that is foreign, and gets no MD5s."""
        volume = cluster.new_volume(options=["--master", "127.0.0.1:%d" % cluster.port, "--reserve", "1M"],
                                    directory=directory)
        wait_for("the master has claimed the volume", lambda: " owner subvolume=" in volume.log_text())
        return volume

    def path(self, name):
        return file_path("/%s/%s" % (self._testMethodName, name))

    def request_as_master(self, method, path, headers=None, body=None):
        """Sends a request to `volume`, as its master would."""
        return fetch(method, self.volume.url + path, body, {"Larder-Internal": "1", **(headers or {})})

    def put(self, name, data):
        self.expect(self.request_as_master("PUT", self.path(name), {"x-amz-meta-from": "source"}, data), 201)
        return self.path(name)

    def copy(self, source, checksum, to, **headers):
        """Tells the volume server to copy one of its own files."""
        headers = {"Larder-Copy-" + name: value for name, value in {"Timeout": "60000", **headers}.items()}
        headers = {"Larder-Copy-From": f"{checksum} {source}", "Content-Type": "text/plain",
                   "x-amz-meta-to": "copy", **headers}
        return self.request_as_master("PUT", to, headers)

    def put_parts(self, parts=PARTS):
        return [(md5(data), self.put("part%d" % i, data)) for i, data in enumerate(parts)]

    def join(self, parts, to, later=True):
        """Joins the results of put_parts() into one file. With `later`, its MD5 stays pending."""
        headers = {"Larder-Joined": JOINED, **({"Larder-MD5": "later"} if later else {})}
        body = "\n".join("%s %s" % part for part in parts).encode()
        return self.request_as_master("POST", to, headers, body)

    def put_with_pending_md5(self):
        """Returns the path and digest of a new object whose MD5 is pending."""
        path = self.path("joined")
        response = self.expect(self.join(self.put_parts(), path), 201)
        self.assertIsNone(response.headers.get("content-md5"))
        return path, response.headers["larder-digest"]

    def compute_md5(self, path):
        """Tells the volume server to compute a pending MD5."""
        return self.request_as_master("POST", path, {"Larder-MD5": "compute"})

    def expect_content(self, path, data):
        response = self.expect(self.request_as_master("GET", path), 200)
        self.assertTrue(response.body == data, path)
        return response

    def recomputations(self):
        """A thread writes the log, so this first logs a failed copy and waits for that line."""
        marker = file_path("/log-marker")
        before = self.volume.log_text().count(marker)
        self.expect(self.copy(self.path("none"), "-", marker), 404)
        wait_for("the log is up to date", lambda: self.volume.log_text().count(marker) > before)
        return self.volume.log_text().count("verified against the")

    def checksum_files(self):
        return glob.glob(self.volume.dir + "/.larder/checksums/*/*")

    def forget_checksums(self):
        for name in self.checksum_files():
            os.unlink(name)

    def expect_quarantine(self, path):
        wait_for("the file is in the quarantine", lambda: not os.path.exists(self.volume.dir + path))
