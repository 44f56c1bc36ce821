"""If an nginx volume refuses an object, the client gets an error with the reason."""
import os
import shutil
import unittest

from command_runner import ANY, run_command
from harness import ClusterTest, curl

MIB = 1024 * 1024


@unittest.skipUnless(shutil.which("nginx") or os.path.exists("/usr/sbin/nginx"), "no nginx here")
class NginxLimitsTest(ClusterTest):
    def cluster_with_edited_nginx(self, old, new):
        """Returns a cluster with one nginx, in whose configuration `new` replaces `old`."""
        cluster = self.new_cluster(volumes=1, nginx=True, start=False)
        conf = cluster.path("volume1.nginx", "nginx.conf")
        with open(conf) as file:
            text = file.read()
        self.assertIn(old, text)
        with open(conf, "w") as file:
            file.write(text.replace(old, new))
        return cluster

    def start(self, cluster):
        cluster.volumes[0].start()
        cluster.start_master()

    def assert_upload_refused(self, cluster, status, reason, nginx_status):
        """Checks that an upload of 3 MiB is refused, both with a Content-Length and in chunks."""
        value = os.urandom(3 * MIB)
        responses = {
            "/length": cluster.put("/length", value),
            "/chunked": curl("-T", "-", cluster.key_url("/chunked"), data=value),
        }

        for key, response in responses.items():
            self.expect(response, status)
            for phrase in cluster.volumes[0].address, reason, "HTTP " + nginx_status:
                self.assertIn(phrase.encode(), response.body)
            self.expect(cluster.get(key), 404)
        self.assertIn("http=" + nginx_status, cluster.master.log_text())

    def test_an_object_above_client_max_body_size_is_refused(self):
        cluster = self.cluster_with_edited_nginx("client_max_body_size 0;", "client_max_body_size 1m;")
        self.start(cluster)
        self.assert_upload_refused(cluster, 413, "client_max_body_size", nginx_status="413")
        self.expect(cluster.put("/k", os.urandom(MIB)), 201)

    @unittest.skipUnless(os.getuid() == 0, "needs root to mount")
    def test_a_full_disk_for_the_objects_is_reported(self):
        self.assert_full_disk_is_reported("volume1")

    @unittest.skipUnless(os.getuid() == 0, "needs root to mount")
    def test_a_full_disk_for_the_buffered_request_bodies_is_reported(self):
        self.assert_full_disk_is_reported("volume1.nginx")

    def assert_full_disk_is_reported(self, directory):
        """Mounts a disk of 2 MiB on one of nginx's directories, and uploads more than that."""
        cluster = self.new_cluster(volumes=0, start=False, replicas=1)
        disk = cluster.path(directory)
        os.makedirs(disk, exist_ok=True)
        mount = run_command("mount", "-t", "tmpfs", "-o", "size=2m", "larder-test", disk, exit_status=ANY)
        if mount.exit_status != 0:
            self.skipTest("no mount here: " + mount.stderr)
        self.addCleanup(run_command, "umount", "-l", disk)

        # The volume is created only now, because the mount would hide its files.
        cluster.new_volume(nginx=True, start=False)
        cluster.master = cluster.new_master()
        self.start(cluster)

        # nginx responds with 500 or 507, and "50" matches both.
        self.assert_upload_refused(cluster, 507, "disk is full", nginx_status="50")


if __name__ == "__main__":
    unittest.main()
