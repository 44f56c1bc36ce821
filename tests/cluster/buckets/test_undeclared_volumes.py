"""While a bucket has default encryption, no object reaches a new volume without --encrypted-disks."""
from harness import SLOW, fetch, free_port
from s3_stores import DEFAULT_ENCRYPTION, ShardedS3Test
from tool_cases import ToolTest
from waiting import wait_for

PLAIN = ["--no-encrypted-disks"]


class Undeclared(ShardedS3Test, ToolTest):
    def encrypt_bucket(self):
        wait_for("the volumes' reports",
                 lambda: self.s3.put(self.bucket, DEFAULT_ENCRYPTION, encryption="").status == 200,
                 within=10 * SLOW)

    def assert_not_added(self, c, *args):
        self.assertIn(f"the bucket {self.bucket[1:]} has default encryption",
                      self.run_tool(c, 1, "add-volume", *args).stderr.decode())

    def await_status(self, c, text):
        wait_for("the status", lambda: text in c.larder("status").stdout.decode(), within=10 * SLOW)

    def test_a_new_volume_is_refused(self):
        c = self.store(volumes=1, volume_options=["--encrypted-disks"])
        self.encrypt_bucket()
        plain = c.new_volume(options=[*PLAIN, "--master", c.master.address])
        wait_for("the refused registration",
                 lambda: "has default encryption" in plain.log_text(), within=10 * SLOW)
        self.assert_not_added(c, plain.address)
        self.assert_not_added(c, f"127.0.0.1:{free_port()}")
        member = c.new_volume()
        self.run_tool(c, 0, "add-volume", member.address)

        member.stop()
        member.argv += PLAIN
        member.start()
        self.await_status(c, "--encrypted-disks is missing on the volume " + member.address)
        self.run_tool(c, 0, "add-volume", member.address)
        self.run_tool(c, 0, "status")
        self.assertNotIn(self.bucket[1:].encode(), fetch("GET", c.url + "/admin/ready").body)

        member.stop()
        member.argv += ["--dir", c.path("replacement")]
        member.start()
        self.assert_not_added(c, "--replace", member.address)
        self.expect(self.s3.delete(self.bucket, encryption=""), 204)
        self.run_tool(c, 0, "add-volume", "--replace", member.address)

    def test_a_listed_volume_stays_empty(self):
        c = self.store(volumes=1, volume_options=["--encrypted-disks"])
        self.encrypt_bucket()
        c.master.stop()
        plain, webdav = c.new_volume(options=PLAIN), c.new_volume(nginx=True)
        c.master.argv += ["--volumes", ",".join(c.names())]
        c.start_master()
        for volume in plain, webdav:
            self.await_status(c, volume.address + ": this new volume is not used")
        for number in range(20):
            self.ok(self.s3.put(f"{self.bucket}/{number}", b"v"))
        c.larder("rebalance")
        self.assertFalse(c.files(plain) or c.files(webdav))

        self.run_tool(c, 0, "remove-volume", "--lost", "--yes", webdav.address)
        plain.stop()
        plain.argv.append("--encrypted-disks")
        plain.start()
        c.settle()
        self.run_tool(c, 0, "rebalance")
        self.assertTrue(c.files(plain))

    def test_with_shards(self):
        store = self.sharded(2, volume_options=["--encrypted-disks"])
        self.encrypt_bucket()
        plain = store.new_volume(options=PLAIN)
        for master in store.shards:
            self.assert_not_added(store, "--master", master.url, plain.address)
