"""While a bucket has default encryption, no object reaches a new volume without --encrypted-disks.

With that option, a volume server declares that its disks are encrypted. Here, new_volume() starts a server
that has the option, unless UNENCRYPTED overrides it.
"""
from command_runner import ANY
from harness import fetch, free_port
from s3_stores import DEFAULT_ENCRYPTION, ShardedS3Test
from waiting import wait_for, wait_for_log

UNENCRYPTED = ["--no-encrypted-disks"]


class Undeclared(ShardedS3Test):
    def encrypt_bucket(self):
        """Sets default encryption, which is refused until every volume has declared its encryption."""
        wait_for("the volumes' reports",
                 lambda: self.s3.put(self.bucket, DEFAULT_ENCRYPTION, encryption="").status == 200)

    def assert_not_added(self, cluster, *args):
        self.assertIn(f"the bucket {self.bucket[1:]} has default encryption",
                      cluster.run_larder("add-volume", *args, exit_status=1).stderr)

    def wait_for_status(self, cluster, text):
        wait_for(f"the status says {text!r}",
                 lambda: text in cluster.run_larder("status", exit_status=ANY).stdout)

    def test_a_new_volume_is_refused(self):
        cluster = self.start_s3_store(volumes=1, volume_options=["--encrypted-disks"])
        self.encrypt_bucket()
        # With --master, the volume asks to join automatically, and logs the refusal.
        plain = cluster.new_volume(options=[*UNENCRYPTED, "--master", cluster.master.address])
        wait_for_log(plain, "has default encryption")
        self.assert_not_added(cluster, plain.address)
        # A server that does not respond has declared nothing either.
        self.assert_not_added(cluster, f"127.0.0.1:{free_port()}")
        member = cluster.new_volume()
        cluster.run_larder("add-volume", member.address)

        # A member that loses the option is reported, but stays in the store.
        member.stop()
        member.argv += UNENCRYPTED
        member.start()
        self.wait_for_status(cluster, "--encrypted-disks is missing on the volume " + member.address)
        # Adding it again succeeds, the status exits with 0, and /admin/ready does not name the bucket.
        cluster.run_larder("add-volume", member.address)
        cluster.run_larder("status")
        self.assertNotIn(self.bucket[1:].encode(), fetch("GET", cluster.url + "/admin/ready").body)

        # Its replacement is refused until the bucket's default encryption is removed.
        member.stop()
        member.argv += ["--dir", cluster.path("replacement")]  # The server gets a new, empty disk.
        member.start()
        self.assert_not_added(cluster, "--replace", member.address)
        self.expect(self.s3.delete(self.bucket, encryption=""), 204)
        cluster.run_larder("add-volume", "--replace", member.address)

    def test_a_listed_volume_stays_empty(self):
        cluster = self.start_s3_store(volumes=1, volume_options=["--encrypted-disks"])
        self.encrypt_bucket()
        cluster.master.stop()
        plain, webdav = cluster.new_volume(options=UNENCRYPTED), cluster.new_volume(nginx=True)
        # The new volumes bypass add-volume. nginx has no way to declare encryption.
        cluster.master.argv += ["--volumes", ",".join(cluster.names())]
        cluster.start_master()
        for volume in plain, webdav:
            self.wait_for_status(cluster, volume.address + ": this new volume is not used")

        for number in range(20):
            self.ok(self.s3.put(f"{self.bucket}/{number}", b"v"))
        cluster.run_larder("rebalance", exit_status=ANY)  # Only its effect on the files matters.
        self.assertFalse(cluster.files(plain) or cluster.files(webdav))

        # The volume is used once it declares its encryption.
        cluster.run_larder("remove-volume", "--lost", "--yes", webdav.address)
        plain.stop()
        plain.argv.append("--encrypted-disks")
        plain.start()
        cluster.settle()
        cluster.run_larder("rebalance")
        self.assertTrue(cluster.files(plain))

    def test_with_shards(self):
        store = self.sharded(2, volume_options=["--encrypted-disks"])
        self.encrypt_bucket()
        plain = store.new_volume(options=UNENCRYPTED)
        for master in store.shards:
            self.assert_not_added(store, "--master", master.url, plain.address)
