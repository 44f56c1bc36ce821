"""A single disk that was given up brings no deleted key back, and keeps its files.

A subvolume is one disk of a volume server, such as sv01. To give it up (`remove-volume --lost`) is to tell
the store that it will not return. The tests unmount and mount the disk by renaming its directory.

lose_index() kills the master and deletes its index. repair() runs `larder verify --repair`, which reconciles
a restored index with the files on the volumes.
"""
import http.client
import http.server
import os
import threading

from harness import SLOW
from healing import HealingTest
from tool_cases import BackupTest
from waiting import wait_for


class GivenUpSubvolume(HealingTest, BackupTest):
    def setUp(self):
        """Gives up the disk sv01 of the first volume, and then deletes a key that has a replica on it."""
        super().setUp()
        cluster = self.cluster = self.new_cluster(volumes=3, replicas=2, subvolumes=2,
                                                  master_options=["--grace", "0s"])
        self.volume = cluster.volumes[0]
        self.disk, self.directory = self.volume.address + "/sv01", self.volume.dir + "/sv01"
        self.values = self.fill(cluster, 40)
        cluster.catch_up()  # The first writes have created the disks, and the master must have seen them.
        self.backup_before_loss, _ = self.backup(cluster)
        self.files = self.disk_files()

        self.deleted = next(key for key in self.values if self.disk in cluster.record(key)["volumes"])
        self.unmount()
        cluster.run_larder("remove-volume", "--lost", self.disk)
        self.soon(lambda: cluster.delete(self.deleted), 204)
        del self.values[self.deleted]
        cluster.settle()

    def disk_files(self):
        return [path for path in self.cluster.files(self.volume) if path.startswith("sv01/")]

    def volume_report(self):
        return next(volume for volume in self.cluster.admin("/admin/volumes")["volumes"]
                    if volume["name"] == self.volume.address)

    def wait_for_disk(self, state):
        wait_for("the disk is " + state, lambda: self.volume_report()["subvolumes"]["sv01"]["state"] == state)

    def unmount(self):
        os.rename(self.directory, self.cluster.path("old"))
        self.wait_for_disk("down")

    def mount(self):
        self.volume.stop()
        os.rename(self.cluster.path("old"), self.directory)
        self.volume.start()

    def assert_refuses(self, *args, **options):
        """Runs `larder` with the arguments, and checks that it complains about the disk."""
        self.assertIn("has given up the disk", self.cluster.run_larder(*args, **options).stderr)

    def assert_stays_out(self):
        wait_for("the disk is refused", lambda: "sv01 was given up" in self.volume_report()["why"])
        self.assert_refuses("verify", exit_status=2)
        self.assertEqual(self.disk_files(), self.files)
        self.assertNotEqual(self.cluster.get(self.deleted).status, 200)
        for key, value in self.values.items():
            self.assertEqual(self.expect(self.cluster.get(key), 200).body, value)

    def test_a_rebuild_must_leave_the_disk_out(self):
        cluster = self.cluster
        self.mount()
        self.lose_index(cluster)

        rebuild = ["rebuild", "--db", cluster.path("index"), "--replicas", "2", "--subvolumes", "2",
                   "--volumes", ",".join(cluster.names())]
        self.assert_refuses(*rebuild, exit_status=1)
        cluster.run_larder(*rebuild, "--without", self.disk)

        cluster.start_master()
        self.assert_stays_out()
        self.expect(cluster.get(self.deleted), 404)

    def test_a_backup_from_before_the_loss(self):
        cluster = self.cluster
        self.mount()
        self.lose_index(cluster)
        self.start_restored(cluster, self.backup_before_loss)
        self.assert_refuses("verify", "--repair", exit_status=2)

        # The repair works while the volume is offline, and the disk stays out when it returns.
        self.unmount()
        self.volume.stop()
        self.repair(cluster, "--without", self.volume.address)
        os.rename(cluster.path("old"), self.directory)
        self.volume.start()
        self.assert_stays_out()

    def proxy_that_mounts_at(self, trigger):
        """Returns the URL of a proxy for the master. A path that begins with `trigger` mounts the disk."""
        test = self

        class Proxy(http.server.BaseHTTPRequestHandler):
            def forward(self):
                if self.path.startswith(trigger) and not os.path.exists(test.directory):
                    test.mount()

                master = http.client.HTTPConnection(test.cluster.master.address, timeout=60 * SLOW)
                body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
                master.request(self.command, self.path, body or None, dict(self.headers))
                response = master.getresponse()

                self.send_response_only(response.status)
                for name, value in response.getheaders():
                    if name.lower() not in ("connection", "transfer-encoding"):
                        self.send_header(name, value)
                self.end_headers()
                self.wfile.write(response.read())
                master.close()

            do_GET = do_POST = forward

        proxy = http.server.HTTPServer(("127.0.0.1", 0), Proxy)
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        self.addCleanup(proxy.server_close)
        self.addCleanup(proxy.shutdown)
        return f"http://127.0.0.1:{proxy.server_port}"

    def test_it_is_mounted_during_a_reconciliation(self):
        cluster = self.cluster
        self.lose_index(cluster)
        self.start_restored(cluster, self.backup_before_loss)

        # The disk appears just when the repair begins to read the index's records.
        proxy = self.proxy_that_mounts_at("/admin/keys")
        self.assert_refuses("verify", "--repair", "--without", self.disk, "--master", proxy, exit_status=2)

        self.unmount()
        self.repair(cluster, "--without", self.disk)
        self.mount()
        self.assert_stays_out()

    def test_a_backup_from_before_the_replacement(self):
        cluster = self.cluster
        backup, _ = self.backup(cluster, "later")

        # The disk is replaced after the backup, and the new disk gets replicas.
        self.volume.stop()
        os.remove(self.volume.dir + "/.larder/subvolumes/sv01")  # This has the old disk's ID.
        os.mkdir(self.directory)
        self.volume.start()
        self.wait_for_disk("up")
        cluster.run_larder("rebalance")
        cluster.settle()
        self.assertTrue(self.disk_files())

        # The backup is restored and repaired while the volume is offline.
        self.lose_index(cluster)
        self.start_restored(cluster, backup)
        self.volume.stop()
        cluster.master.stop()
        cluster.start_master(ready=False)
        self.repair(cluster, "--without", self.volume.address)

        # The new disk is used again when the volume returns.
        self.volume.start()
        self.wait_state(cluster, self.volume, "up")
        self.wait_for_disk("up")
