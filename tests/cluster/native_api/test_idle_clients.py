"""How long a client may pause in the middle of an upload or a download.

--upload-pause and --download-pause set these limits. Some tests talk to a volume server directly, whose paths
name files, such as /sv00/aa/bb/eHg= on its disk sv00.
"""
import hashlib
import time
import unittest
from pathlib import Path

from harness import ClusterTest, Raw, fetch, file_path
from waiting import wait_for_log

MIB = 1024 * 1024
PAUSE_SECONDS = 7  # A master would not wait this long for a volume server that accepts no data.
LAST_CHUNK = b"0\r\n\r\n"


def put_head(path, *lines):
    return "\r\n".join(["PUT %s HTTP/1.1" % path, "Host: x", *lines, "", ""]).encode()


def chunk(data):
    return b"%x\r\n%s\r\n" % (len(data), data)


class PausesTest(ClusterTest):
    """The volume servers have shorter timeouts than the master. Those do not apply to its requests."""

    OPTIONS = {"volumes": 2, "master_options": ["--upload-pause", "1m", "--download-pause", "1m"],
               "volume_options": ["--upload-pause", "1s", "--download-pause", "1s"]}

    def begin_upload(self, key, *, headers, first_bytes):
        connection = self.enterContext(Raw(self.cluster.port, timeout=60))
        connection.send(put_head(key, *headers))
        connection.send(first_bytes)
        return connection

    def test_uploads_through_the_master_survive_a_pause(self):
        block = hashlib.sha512(b"x").digest()
        content = block * (2 * MIB // len(block))
        middle = len(content) // 2 + 1
        start = content[:middle]
        rest = content[middle:]
        length = f"Content-Length: {len(content)}"
        digest = "Content-MD5: " + hashlib.md5(content).hexdigest()

        # Three kinds of upload send half of their bodies, and then pause.
        in_chunks = self.begin_upload("/pause/chunks", headers=["Transfer-Encoding: chunked"],
                                      first_bytes=chunk(start))
        with_length = self.begin_upload("/pause/length", headers=[length], first_bytes=start)
        with_digest = self.begin_upload("/pause/digest", headers=[length, digest], first_bytes=start)
        time.sleep(PAUSE_SECONDS)

        in_chunks.send(chunk(rest) + LAST_CHUNK)
        self.expect(in_chunks.answer(), 201)
        with_length.send(rest)
        self.expect(with_length.answer(), 201)
        with_digest.send(rest)
        self.expect(with_digest.answer(), 201)

        for key in ("/pause/chunks", "/pause/length", "/pause/digest"):
            self.assertEqual(self.cluster.request("GET", key, query="relay").body, content)
            replicas = self.cluster.places_with(key)
            self.assertEqual(len(replicas), 2)

    def test_a_volume_server_ends_an_upload_that_pauses_for_too_long(self):
        volume = self.cluster.volumes[0]
        path = "/sv00/aa/bb/eHg="

        with Raw(volume.port) as connection:
            connection.send(put_head(path, "Content-Length: 10") + b"12345")
            self.expect(connection.answer(), 408)
            self.assertTrue(connection.closed())

        self.expect(fetch("GET", volume.url + path), 404)

    def test_a_volume_server_ends_a_download_that_pauses_for_too_long(self):
        volume = self.cluster.volumes[0]
        content = b"v" * (32 * MIB)
        path = file_path("/pause/large")
        file = Path(volume.dir + path)
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_bytes(content)  # A PUT would time out if this process paused for a second.

        with Raw(volume.port, rcvbuf=4096) as connection:
            connection.send(b"GET %s HTTP/1.1\r\nHost: x\r\n\r\n" % path.encode())
            wait_for_log(volume, "the client stopped reading the response")
            received = connection.answer().body

        self.assertLess(len(received), len(content))


if __name__ == "__main__":
    unittest.main()
