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
PAUSE = 7  # A master would not wait this long for a volume server that accepts no data.


def put_head(path, *lines):
    return "\r\n".join(["PUT %s HTTP/1.1" % path, "Host: x", *lines, "", ""]).encode()


def chunk(data):
    return b"%x\r\n%s\r\n" % (len(data), data)


class PausesTest(ClusterTest):
    """The volume servers have shorter timeouts than the master. Those do not apply to its requests."""

    OPTIONS = {"volumes": 2, "master_options": ["--upload-pause", "1m", "--download-pause", "1m"],
               "volume_options": ["--upload-pause", "1s", "--download-pause", "1s"]}

    def test_uploads_through_the_master(self):
        value = hashlib.sha512(b"x").digest() * (2 * MIB // 64)
        digest = "Content-MD5: " + hashlib.md5(value).hexdigest()
        half = len(value) // 2 + 1
        uploads = {"/pause/chunks": ("Transfer-Encoding: chunked",),
                   "/pause/length": ("Content-Length: %d" % len(value),),
                   "/pause/digest": ("Content-Length: %d" % len(value), digest)}

        # Each upload sends half of its body and then pauses.
        connections = {key: Raw(self.cluster.port, 60) for key in uploads}
        for key, lines in uploads.items():
            chunked = key.endswith("chunks")
            connections[key].send(put_head(key, *lines))
            connections[key].send(chunk(value[:half]) if chunked else value[:half])
        time.sleep(PAUSE)

        # All of them finish, and are stored on two volumes.
        for key, connection in connections.items():
            chunked = key.endswith("chunks")
            connection.send(chunk(value[half:]) + b"0\r\n\r\n" if chunked else value[half:])
            self.expect(connection.answer(), 201)
            connection.close()
            self.assertEqual(self.cluster.request("GET", key, query="relay").body, value)
            self.assertEqual(len(self.cluster.places_with(key)), 2)

    def test_an_upload_that_stands_still_for_too_long(self):
        volume = self.cluster.volumes[0]
        with Raw(volume.port) as connection:
            connection.send(put_head("/sv00/aa/bb/eHg=", "Content-Length: 10") + b"12345")
            self.expect(connection.answer(), 408)
            self.assertTrue(connection.closed())
        self.expect(fetch("GET", volume.url + "/sv00/aa/bb/eHg="), 404)

    def test_a_reader_that_stands_still_for_too_long(self):
        volume = self.cluster.volumes[0]
        value = b"v" * (32 * MIB)
        path = file_path("/pause/large")
        file = Path(volume.dir + path)
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_bytes(value)  # A PUT would time out if this process paused for a second.

        with Raw(volume.port, rcvbuf=4096) as connection:
            connection.send(b"GET %s HTTP/1.1\r\nHost: x\r\n\r\n" % path.encode())
            wait_for_log(volume, "the client stopped reading the response")
            self.assertLess(len(connection.answer().body), len(value))


if __name__ == "__main__":
    unittest.main()
