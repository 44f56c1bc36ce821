"""Uploads that are large enough for a volume server to write them from huge pages."""
import contextlib
import random
from pathlib import Path

from harness import ClusterTest, Raw, file_path

MIB = 1024 * 1024


class HugeUploadTest(ClusterTest):
    def test_more_uploads_than_huge_chunks(self):
        """A volume server has four buffers of huge pages, so six uploads mix them with ordinary buffers."""
        volume = self.new_cluster(volumes=1, start=False).volumes[0]
        volume.start()
        data = random.Random(2).randbytes(9 * MIB + 77)  # Huge pages are used from 8 MiB on.
        paths = [file_path("/%d" % number) for number in range(6)]

        # Six uploads take turns, so that all are in progress at once.
        with contextlib.ExitStack() as stack:
            uploads = [stack.enter_context(Raw(volume.port, 60)) for _ in paths]
            for upload, path in zip(uploads, paths):
                upload.send(b"PUT %s HTTP/1.1\r\nHost: x\r\nContent-Length: %d\r\n\r\n"
                            % (path.encode(), len(data)))
            for offset in range(0, len(data), MIB):
                for upload in uploads:
                    upload.send(data[offset:offset + MIB])
            for upload in uploads:
                self.expect(upload.answer(), 201)

        for path in paths:
            self.assertTrue(Path(volume.dir + path).read_bytes() == data)
