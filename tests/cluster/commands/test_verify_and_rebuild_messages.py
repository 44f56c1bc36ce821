"""`larder verify` does not report lost+found, and `larder rebuild` refuses a volume in use with one line."""
import os
import shutil
import unittest

from timing import no_stalls
from tool_cases import BackupTest


class MessagesTest(BackupTest):
    def test_lost_and_found_is_not_reported(self):
        store = self.new_cluster(volumes=1)
        os.mkdir(os.path.join(store.volumes[0].dir, "lost+found"))

        report = self.verify(store)  # This is the JSON of `larder verify --deep`.

        self.assertEqual(report["strays"], 0)

    @unittest.skipUnless(shutil.which("nginx") or os.path.exists("/usr/sbin/nginx"), "no nginx")
    @no_stalls  # A volume counts its master as inactive after one second.
    def test_rebuild_refuses_an_nginx_volume_that_a_master_uses(self):
        store = self.new_cluster(volumes=1, nginx=True)
        refused = store.run_larder("rebuild", "--db", store.path("other"), "--volumes", store.names()[0],
                                   exit_status=1)

        self.assertIn("is in use by the master", refused.stderr)
        self.assertEqual(len(refused.stderr.splitlines()), 1, refused.stderr)
