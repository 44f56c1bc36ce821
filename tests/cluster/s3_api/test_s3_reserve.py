"""An S3 request whose result would go below a volume's --reserve is refused, and leaves no file."""
import os
import tempfile
import unittest

from command_runner import ANY, run_command
from s3 import PART, S3Test, files_of, with_endpoint


@unittest.skipUnless(os.getuid() == 0, "needs root to mount")
class ReserveTest(S3Test):
    def small_store(self):
        """Returns a store with space for five parts of 5 MiB twice, but only once above the reserve.

        Each request fits or exceeds that limit by about 10 MiB, because a volume server only estimates
        its free space between two checks. After a refused write, the estimate can be 4 MiB too low.
        """
        folder = tempfile.mkdtemp(prefix="larder-reserve.")
        self.addCleanup(os.rmdir, folder)
        mount = run_command("mount", "-t", "tmpfs", "-o", "size=64m", "larder-test", folder, exit_status=ANY)
        if mount.exit_status != 0:
            self.skipTest("mounts are not allowed here")
        self.addCleanup(run_command, "umount", "-l", folder)

        cluster = self.new_cluster(**with_endpoint(volumes=0, replicas=1, start=False))
        cluster.new_volume(directory=folder, options=["--reserve", "24M"])
        cluster.master = cluster.new_master()
        cluster.start_master()
        self.use_new_bucket(cluster.master)
        return cluster

    def test_a_completion_that_would_use_the_reserve_is_refused(self):
        cluster = self.small_store()
        key = self.bucket + "/k"
        upload = self.begin_multipart(key, [PART] * 5)
        self.assert_s3_error(self.s3.complete(key, upload, [PART] * 5), 507, "InsufficientStorage")
        self.assertEqual(files_of(cluster, key), [])
        # The store still accepts what fits: a small object, and the same upload with only its first part.
        self.ok(self.s3.put(self.bucket + "/other", b"v"))
        self.ok(self.s3.complete(key, upload, [PART]))

    def test_an_upload_of_unknown_length_is_refused_when_it_reaches_the_reserve(self):
        cluster = self.small_store()
        source = cluster.path("source")
        with open(source, "wb") as file:
            file.truncate(10 * len(PART))

        response = cluster.curl("/chunked", "-T", source, "-H", "Transfer-Encoding: chunked")

        self.expect(response, 507)
        self.assertEqual(files_of(cluster, "/chunked"), [])

    def test_a_copy_that_would_use_the_reserve_is_refused(self):
        cluster = self.small_store()
        key = self.bucket + "/k"
        self.ok(self.s3.put(key, PART * 5))

        response = self.s3.copy(key, self.bucket + "/copy")

        self.assert_s3_error(response, 507, "InsufficientStorage")
        self.assertEqual(files_of(cluster, self.bucket + "/copy"), [])
        self.ok(self.s3.put(self.bucket + "/other", b"v"))  # A small object still fits.
