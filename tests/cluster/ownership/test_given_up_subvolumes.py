"""A single disk that was given up brings no deleted key back, and keeps its files."""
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
        super().setUp()
        c = self.cluster = self.new_cluster(volumes=3, replicas=2, subvolumes=2,
                                            master_options=["--grace", "0s"])
        self.volume = c.volumes[0]
        self.disk, self.directory = self.volume.address + "/sv01", self.volume.dir + "/sv01"
        self.values = self.fill(c, 40)
        c.catch_up()  # The first writes have created the disks, and the master must have seen them.
        self.earlier, _ = self.backup(c)
        self.files = self.disk_files()
        self.deleted = next(key for key in self.values if self.disk in c.record(key)["volumes"])
        self.unmount()
        self.run_tool(c, 0, "remove-volume", "--lost", self.disk)
        self.soon(lambda: c.delete(self.deleted), 204)
        del self.values[self.deleted]
        c.settle()

    def disk_files(self):
        return [path for path in self.cluster.files(self.volume) if path.startswith("sv01/")]

    def entry(self):
        return next(v for v in self.cluster.admin("/admin/volumes")["volumes"]
                    if v["name"] == self.volume.address)

    def await_disk(self, state):
        wait_for("the disk is " + state, lambda: self.entry()["subvolumes"]["sv01"]["state"] == state)

    def unmount(self):
        os.rename(self.directory, self.cluster.path("old"))
        self.await_disk("down")

    def mount(self):
        self.volume.stop()
        os.rename(self.cluster.path("old"), self.directory)
        self.volume.start()

    def assert_refuses(self, status, *args):
        self.assertIn("has given up the disk", self.run_tool(self.cluster, status, *args).stderr.decode())

    def assert_stays_out(self):
        wait_for("the disk is refused", lambda: "sv01 was given up" in self.entry()["why"])
        self.assert_refuses(2, "verify")
        self.assertEqual(self.disk_files(), self.files)
        self.assertNotEqual(self.cluster.get(self.deleted).status, 200)
        for key, value in self.values.items():
            self.assertEqual(self.expect(self.cluster.get(key), 200).body, value)

    def test_a_rebuild(self):
        c = self.cluster
        self.mount()
        self.lose_index(c)
        rebuild = ["rebuild", "--db", c.path("index"), "--replicas", "2", "--subvolumes", "2",
                   "--volumes", ",".join(c.names())]
        self.assert_refuses(1, *rebuild)
        self.run_tool(c, 0, *rebuild, "--without", self.disk)
        c.start_master()
        self.assert_stays_out()
        self.expect(c.get(self.deleted), 404)

    def test_a_backup_from_before_the_loss(self):
        c = self.cluster
        self.mount()
        self.lose_index(c)
        self.start_restored(c, self.earlier)
        self.assert_refuses(2, "verify", "--repair")
        self.unmount()
        self.volume.stop()
        self.repair(c, "--without", self.volume.address)
        os.rename(c.path("old"), self.directory)
        self.volume.start()
        self.assert_stays_out()

    def mount_at(self, trigger):
        """Returns the URL of a proxy for the master, which mounts the disk at the first such request."""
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
        c = self.cluster
        self.lose_index(c)
        self.start_restored(c, self.earlier)
        self.assert_refuses(2, "verify", "--repair", "--without", self.disk,
                            "--master", self.mount_at("/admin/keys"))
        self.unmount()
        self.repair(c, "--without", self.disk)
        self.mount()
        self.assert_stays_out()

    def test_a_backup_from_before_the_replacement(self):
        c = self.cluster
        backup, _ = self.backup(c, "later")

        # The disk is replaced after the backup, and the new disk gets replicas.
        self.volume.stop()
        os.remove(self.volume.dir + "/.larder/subvolumes/sv01")
        os.mkdir(self.directory)
        self.volume.start()
        self.await_disk("up")
        self.run_tool(c, 0, "rebalance")
        c.settle()
        self.assertTrue(self.disk_files())

        # The backup is restored and repaired while the volume is offline.
        self.lose_index(c)
        self.start_restored(c, backup)
        self.volume.stop()
        c.master.stop()
        c.start_master(ready=False)
        self.repair(c, "--without", self.volume.address)

        # The new disk is used again when the volume returns.
        self.volume.start()
        self.wait_state(c, self.volume, "up")
        self.await_disk("up")
