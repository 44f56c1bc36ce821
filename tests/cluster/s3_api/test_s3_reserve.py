"""An S3 request whose result would go below a volume's --reserve is refused, and leaves no file."""
import os
import subprocess
import tempfile
import unittest

from s3 import PART, S3Test, files_of, with_endpoint


@unittest.skipUnless(os.getuid() == 0, "needs root to mount")
class ReserveTest(S3Test):
    def small_store(self):
        """Has space for 25 MiB twice, but only once above the reserve.

        Each request fits or exceeds that limit by about 10 MiB, because a volume server only estimates
        its free space between two checks. After a refused write, the estimate can be 4 MiB too low.
        """
        folder = tempfile.mkdtemp(prefix="larder-reserve.")
        self.addCleanup(os.rmdir, folder)
        if subprocess.run(["mount", "-t", "tmpfs", "-o", "size=64m", "larder-test", folder],
                          check=False).returncode:
            self.skipTest("mounts are not allowed here")
        self.addCleanup(subprocess.run, ["umount", "-l", folder], check=True)
        c = self.new_cluster(**with_endpoint(volumes=0, replicas=1, start=False))
        c.new_volume(directory=folder, options=["--reserve", "24M"])
        c.master = c.new_master()
        c.start_master()
        self.enter(c.master)
        return c

    def test_complete(self):
        c = self.small_store()
        key = self.bucket + "/k"
        upload = self.upload(key, [PART] * 5)
        self.refused(self.s3.complete(key, upload, [PART] * 5), 507, "InsufficientStorage")
        self.assertEqual(files_of(c, key), [])
        self.ok(self.s3.put(self.bucket + "/other", b"v"))
        self.ok(self.s3.complete(key, upload, [PART]))

    def test_upload_of_unknown_length(self):
        c = self.small_store()
        source = c.path("source")
        with open(source, "wb") as file:
            file.truncate(10 * len(PART))
        self.expect(c.curl("/chunked", "-T", source, "-H", "Transfer-Encoding: chunked"), 507)
        self.assertEqual(files_of(c, "/chunked"), [])

    def test_copy(self):
        c = self.small_store()
        key = self.bucket + "/k"
        self.ok(self.s3.put(key, PART * 5))
        self.refused(self.s3.copy(key, self.bucket + "/copy"), 507, "InsufficientStorage")
        self.assertEqual(files_of(c, self.bucket + "/copy"), [])
        self.ok(self.s3.put(self.bucket + "/other", b"v"))
