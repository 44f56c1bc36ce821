"""Release 1.4.0 can use a store until it has an encrypted object, and never afterwards.

Objects are encrypted with the client's key (SSE-C). The first encrypted object permanently marks the index
and the file .larder/id of each volume. Earlier releases cannot parse these marks, and a marked volume
responds to their listings with 412.
"""
from client_keys import sse_c_headers
from coded_recovery import Recovery
from command_runner import FAILURE, run_command, run_larder
from harness import build_release, free_port, from_release
from masters import MastersTest
from s3 import S3Test, b64, endpoint_of, files_of, with_endpoint
from s3_stores import S3Masters, ShardedS3Test
from supervised import LARDER, ServerTest
from timing import racing
from waiting import wait_for

TEXT = b"confidential"
LARGE_TEXT = TEXT * 10000  # These 120 kB take two encrypted frames of up to 64 KiB.
NOT_IMPLEMENTED = 501
SERVICE_UNAVAILABLE = 503

# Release 1.4.0 does not know the mark, so its messages do not name the real cause.
MARKED_VOLUME_LISTING = "412"  # It reports the status with which the volume refuses the listing.
MARKED_VOLUME_ID = ".larder/id"  # It names the file that it cannot parse.
MARKED_INDEX = "corrupt"  # It takes the index's ID with the mark for corruption.
MARKED_BACKUP = "version 5"  # A backup's format version is 1, plus 4 for this mark.


def release_1_4():
    return build_release("7081097b")


def in_release_1_4(argv):
    """Converts a command line of this release to one of release 1.4.0, which lacks --client-keys."""
    return from_release(release_1_4(), [word for word in argv if word != "--client-keys"])


def restart(server, argv):
    server.stop()
    server.argv = argv
    server.start()


class EncryptionTest(S3Test):
    def await_encrypted_upload(self, key, body=TEXT):
        wait_for("the object is stored",
                 lambda: self.s3.put(key, body, sse_c_headers()).status == 200)

    def await_refusal(self, advice):
        """Waits until an encrypted upload is refused with this advice. The upload has a wrong MD5, so that an
        attempt which comes too early does not mark the store."""
        headers = {**sse_c_headers(), "Content-MD5": b64(bytes(16))}
        wait_for("encryption is refused",
                 lambda: advice in self.s3.put(self.bucket + "/probe", TEXT, headers).body)


class OneMaster(EncryptionTest, Recovery):
    def assert_refuses_downgrade(self, server, message):
        server.stop()
        self.assertIn(message, run_command(*in_release_1_4(server.argv), exit_status=FAILURE).stderr)

    def assert_earlier_larder_fails(self, *args, says):
        self.assertIn(says, run_larder(*args, programs=release_1_4(), exit_status=FAILURE).stderr)

    def test_every_earlier_program_refuses_a_marked_store(self):
        # In this class, start_s3_store() would create a versioned bucket, which would add another mark.
        cluster = self.new_cluster(**with_endpoint("--client-keys", volumes=1, subvolumes=1))
        self.cluster = cluster
        self.s3 = endpoint_of(cluster.master)
        self.ok(self.s3.put("/unversioned"))
        key = "/unversioned/k"
        self.ok(self.s3.put(key, TEXT, sse_c_headers()))
        backup, _ = self.backup(cluster)

        # The earlier release can neither repair the store, restore its backup, nor open its index.
        self.assert_earlier_larder_fails("verify", "--repair", "-m", cluster.url, says=MARKED_VOLUME_LISTING)
        self.assert_earlier_larder_fails("restore", backup, "--db", cluster.path("other"),
                                         says=MARKED_BACKUP)
        self.assert_refuses_downgrade(cluster.master, MARKED_INDEX)

        # It cannot rebuild the index either, nor open an index that this release has restored or rebuilt.
        self.lose_index(cluster)
        self.assert_earlier_larder_fails(*self.rebuild_options(), says=MARKED_VOLUME_LISTING)
        self.restore(cluster, backup)
        self.assert_refuses_downgrade(cluster.master, MARKED_INDEX)
        self.lose_index(cluster)
        cluster.run_larder(*self.rebuild_options())
        self.assert_refuses_downgrade(cluster.master, MARKED_INDEX)

        # Without --client-keys, this release still reads encrypted objects, but stores no new one.
        cluster.master.argv.remove("--client-keys")
        cluster.start_master()
        self.assertEqual(self.ok(self.s3.get(key, sse_c_headers())).body, TEXT)
        refusal = self.expect(self.s3.put(key, TEXT, sse_c_headers()), NOT_IMPLEMENTED)
        self.assertIn(b"--client-keys", refusal.body)

        # The earlier volume server refuses the marked volume.
        self.assert_refuses_downgrade(cluster.volumes[0], MARKED_VOLUME_ID)

    def test_an_earlier_volume_receives_no_encrypted_object(self):
        cluster = self.start_s3_store("--client-keys", volumes=3)
        volume = cluster.volumes[0]
        key = self.bucket + "/k"
        current_argv = volume.argv

        # Encryption is refused while an earlier volume server is running.
        restart(volume, in_release_1_4(current_argv))
        self.await_refusal(b"too old for encrypted objects")

        # If that server was offline during the write, it becomes read-only on its return and gets no replica.
        volume.stop()
        cluster.master.stop()
        cluster.start_master(ready=False)  # The restarted master does not know the volume's release.
        self.await_encrypted_upload(key, LARGE_TEXT)
        volume.start()
        wait_for("the volume is read-only", lambda: "too old" in str(cluster.admin("/admin/volumes")))
        cluster.request("REBALANCE", key)  # This asks the master to restore the missing replica.
        self.assertEqual(len(files_of(cluster, key)), 2)

        # Another earlier volume server cannot be added.
        late = cluster.new_volume(start=False)
        late.argv = in_release_1_4(late.argv)
        late.start()
        self.assertIn("uses SSE-C", cluster.run_larder("add-volume", late.address, exit_status=1).stderr)

        # After its upgrade, the volume gets the replica and can no longer be downgraded.
        restart(volume, current_argv)
        wait_for("the upgraded volume has a replica", lambda: len(files_of(cluster, key)) == 3)
        self.assert_refuses_downgrade(volume, MARKED_VOLUME_ID)


class Followers(EncryptionTest, MastersTest):
    cluster_class = S3Masters

    def test_an_earlier_follower_delays_encryption_and_later_cannot_follow(self):
        cluster = self.new_masters(masters=2, etcds=1, volumes=1, master_options=["--client-keys"])
        leader = cluster.writer()
        [follower] = cluster.followers()
        current_argv = follower.argv
        self.use_new_bucket(leader)

        # Encryption is refused until the follower is upgraded. Then only the wrong MD5 is refused.
        restart(follower, in_release_1_4(current_argv))
        self.await_refusal(b"not every master of this cluster")
        restart(follower, current_argv)
        self.await_refusal(b"BadDigest")

        # Once an encrypted object exists, an earlier follower does not serve.
        follower.stop()
        self.await_encrypted_upload(self.bucket + "/k")
        with racing():  # The restart must not wait for the follower to catch up, because it never will.
            restart(follower, in_release_1_4(current_argv))
        self.expect(endpoint_of(follower).get(self.bucket + "/k"), SERVICE_UNAVAILABLE)


class Sharded(EncryptionTest, ShardedS3Test):
    def assert_any_error(self, response):
        """Release 1.4.0 does not know encrypted objects, so it has no particular status for them."""
        self.assertGreaterEqual(response.status, 400)

    def test_an_earlier_shard_delays_encryption_and_later_cannot_copy(self):
        store = self.sharded(1, "--client-keys")
        second = store.join(["--client-keys", "--s3", str(free_port())])
        current_argv = second.argv
        key = store.key_of(store.master, self.bucket + "/k")  # This key belongs to the first shard.
        target = store.key_of(second, self.bucket + "/k")

        # Encryption works only once the second shard has been upgraded.
        restart(second, in_release_1_4(current_argv))
        self.await_refusal(b"NotImplemented")
        restart(second, current_argv)
        self.await_encrypted_upload(key)
        store.wait_connected()
        self.ok(endpoint_of(second).copy(key, target, sse_c_headers(source=True)))

        # After a downgrade, that shard serves its plain copy, but cannot copy or read the encrypted object.
        restart(second, in_release_1_4(current_argv))
        old = endpoint_of(second)
        wait_for("the earlier release serves", lambda: old.get(target).body == TEXT)
        self.assert_any_error(old.copy(key, target))
        self.assert_any_error(old.get(key))


def put_encrypted(machine):
    """Returns the status of an upload with SSE-C."""
    return machine.s3().put("/photos/k", TEXT, sse_c_headers()).status


class OneMachine(ServerTest):
    def test_an_upgraded_store_remembers_the_option(self):
        store = self.local_machine()
        store.program = release_1_4() + "/larder"
        store.start("a", "--buckets", "photos")  # "a" is the store's directory.
        store.program = LARDER
        self.assertNotIn("client-keys", store.restart("a"))
        self.assertEqual(put_encrypted(store), NOT_IMPLEMENTED)

        # The option is off after the upgrade, until the variable has turned it on once.
        store.stop()
        store.start("a", env=["LARDER_CLIENT_KEYS=on"])
        self.assertRegex(store.run_larder("config").stdout, "client-keys +on .*LARDER_CLIENT_KEYS")
        store.restart("a")
        self.assertEqual(put_encrypted(store), 200)
