"""While a bucket has default encryption, no object reaches a new volume without --encrypted-disks.

With that option, a volume server declares that its disks are encrypted. Here, new_volume() starts a server
that has the option, unless UNENCRYPTED overrides it. It does not add the server to the store.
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

    def start_store_with_encrypted_bucket(self):
        cluster = self.start_s3_store(volumes=1, volume_options=["--encrypted-disks"])
        self.encrypt_bucket()
        return cluster

    def assert_not_added(self, cluster, *args):
        refusal = cluster.run_larder("add-volume", *args, exit_status=1)
        self.assertIn(f"the bucket {self.bucket[1:]} has default encryption", refusal.stderr)

    def wait_for_status(self, cluster, text):
        wait_for(f"the status says {text!r}",
                 lambda: text in cluster.run_larder("status", exit_status=ANY).stdout)

    def add_volume_that_then_loses_the_option(self, cluster):
        member = cluster.new_volume()
        cluster.run_larder("add-volume", member.address)

        member.stop()
        member.argv += UNENCRYPTED
        member.start()
        self.wait_for_status(cluster, "--encrypted-disks is missing on the volume " + member.address)
        return member

    def test_a_new_volume_without_the_option_is_refused(self):
        cluster = self.start_store_with_encrypted_bucket()

        # With --master, the volume asks to join automatically, and logs the refusal.
        plain = cluster.new_volume(options=[*UNENCRYPTED, "--master", cluster.master.address])

        wait_for_log(plain, "has default encryption")
        self.assert_not_added(cluster, plain.address)

    def test_a_server_that_does_not_respond_is_refused(self):
        cluster = self.start_store_with_encrypted_bucket()

        self.assert_not_added(cluster, f"127.0.0.1:{free_port()}")

    def test_a_member_that_loses_the_option_stays_in_the_store(self):
        cluster = self.start_store_with_encrypted_bucket()

        member = self.add_volume_that_then_loses_the_option(cluster)

        # Adding it again succeeds, the status exits with 0, and /admin/ready does not name the bucket.
        cluster.run_larder("add-volume", member.address)
        cluster.run_larder("status")
        readiness = fetch("GET", cluster.url + "/admin/ready")
        self.assertNotIn(self.bucket[1:].encode(), readiness.body)

    def test_a_replacement_is_refused_until_the_default_encryption_is_removed(self):
        cluster = self.start_store_with_encrypted_bucket()
        member = self.add_volume_that_then_loses_the_option(cluster)
        member.stop()
        member.argv += ["--dir", cluster.path("replacement")]  # The server gets a new, empty disk.
        member.start()

        self.assert_not_added(cluster, "--replace", member.address)

        self.expect(self.s3.delete(self.bucket, encryption=""), 204)
        cluster.run_larder("add-volume", "--replace", member.address)

    def test_a_volume_in_the_masters_options_stays_empty_until_it_declares_encryption(self):
        cluster = self.start_store_with_encrypted_bucket()
        cluster.master.stop()
        plain = cluster.new_volume(options=UNENCRYPTED)
        webdav = cluster.new_volume(nginx=True)  # nginx has no way to declare encryption.

        # The option --volumes bypasses the check of add-volume.
        cluster.master.argv += ["--volumes", ",".join(cluster.names())]
        cluster.start_master()
        for volume in plain, webdav:
            self.wait_for_status(cluster, volume.address + ": this new volume is not used")

        for number in range(20):
            self.ok(self.s3.put(f"{self.bucket}/{number}", b"v"))
        cluster.run_larder("rebalance", exit_status=ANY)  # Only its effect on the files matters.
        self.assertEqual(cluster.files(plain), [])
        self.assertEqual(cluster.files(webdav), [])

        # The volume is used once it declares its encryption.
        cluster.run_larder("remove-volume", "--lost", "--allow-loss", webdav.address)
        plain.stop()
        plain.argv.append("--encrypted-disks")
        plain.start()
        cluster.settle()
        cluster.run_larder("rebalance")
        self.assertTrue(cluster.files(plain))

    def test_every_shard_refuses_a_new_volume_without_the_option(self):
        store = self.sharded(shards=2, volume_options=["--encrypted-disks"])
        self.encrypt_bucket()
        plain = store.new_volume(options=UNENCRYPTED)
        for master in store.shards:
            self.assert_not_added(store, "--master", master.url, plain.address)
