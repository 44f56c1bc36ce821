"""Uploads that are large enough for a volume server to write them from huge pages."""
import contextlib
import random
from pathlib import Path

from harness import ClusterTest, Raw, file_path

MIB = 1024 * 1024

class HugeUploadTest(ClusterTest):
    def test_uploads_stay_intact_if_they_outnumber_the_huge_buffers(self):
        """A volume server has four buffers of huge pages, so six uploads mix them with ordinary buffers."""
        volume = self.new_cluster(volumes=1, start=False).volumes[0]
        volume.start()
        data = random.Random(2).randbytes(9 * MIB + 77)  # Huge pages are used from 8 MiB on.
        paths = [file_path(f"/{number}") for number in range(6)]

        with contextlib.ExitStack() as stack:
            uploads = []
            for path in paths:
                upload = stack.enter_context(Raw(volume.port, timeout=60))
                upload.send(f"PUT {path} HTTP/1.1\r\nHost: x\r\nContent-Length: {len(data)}\r\n\r\n".encode())
                uploads.append(upload)

            # The uploads take turns, so that all are in progress at once.
            for offset in range(0, len(data), MIB):
                for upload in uploads:
                    upload.send(data[offset:offset + MIB])

            for upload in uploads:
                self.expect(upload.answer(), 201)

        for path in paths:
            stored = Path(volume.dir + path).read_bytes()
            self.assertTrue(stored == data, f"{path} differs from the upload")
