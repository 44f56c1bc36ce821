"""Release 1.4.0 can use a store until it has an encrypted object, and never afterwards.

keyed() returns the headers with which a client sends its own encryption key (SSE-C). The first encrypted
object permanently marks the index and the file .larder/id of each volume. Earlier releases cannot parse these
marks, and a marked volume responds to their listings with 412. BIN has the programs of this release.
"""

from client_keys import keyed
from coded_recovery import Recovery
from command_runner import FAILURE, run_command, run_larder
from corruption import strip, url_of
from failover import FailoverTest
from harness import BIN, build_release, fetch, free_port, from_release
from masters import MastersTest
from s3 import S3Test, endpoint_of, files_of, with_endpoint
from s3_stores import S3Masters, ShardedS3Test
from supervised import LARDER, ServerTest
from timing import racing
from waiting import wait_for

TEXT = b"confidential"


def release_1_4():
    return build_release("7081097b")


def command_of(programs, server):
    """Returns the server's command line for a release. `server.current` keeps that of this release."""
    if programs == BIN:
        return server.current
    server.current = getattr(server, "current", server.argv)
    return from_release(programs, [word for word in server.current if word != "--client-keys"])


def restart_as(server, programs, **how):
    server.stop()
    server.argv = command_of(programs, server)
    server.start(**how)


class EncryptionTest(S3Test):
    def await_stored(self, key, body=TEXT):
        wait_for("the object is stored", lambda: self.s3.put(key, body, keyed()).status == 200)

    def await_refusal(self, advice):
        """Waits until an encrypted upload is refused with this advice. The upload has a wrong MD5, so that an
        attempt which comes too early does not mark the store."""
        headers = {**keyed(), "Content-MD5": "A" * 22 + "=="}
        wait_for("encryption is refused",
                 lambda: advice in self.s3.put(self.bucket + "/probe", TEXT, headers).body)


class OneMaster(EncryptionTest, Recovery):
    def assert_refuses_downgrade(self, server, message):
        server.stop()
        self.assertIn(message, run_command(*command_of(release_1_4(), server), exit_status=FAILURE).stderr)

    def assert_earlier_larder_fails(self, *args, says):
        self.assertIn(says, run_larder(*args, programs=release_1_4(), exit_status=FAILURE).stderr)

    def test_every_earlier_program_refuses_a_marked_store(self):
        cluster = self.cluster = self.new_cluster(**with_endpoint("--client-keys", volumes=1, subvolumes=1))
        S3Test.enter(self, cluster.master)  # A versioned bucket would add another mark.
        key = self.bucket + "/k"
        self.ok(self.s3.put(key, TEXT, keyed()))
        backup = self.backup(cluster)[0]

        # The earlier release can neither repair the store, restore its backup, nor open its index.
        self.assert_earlier_larder_fails("verify", "--repair", "-m", cluster.url, says="412")
        self.assert_earlier_larder_fails("restore", backup, "--db", cluster.path("other"), says="version 5")
        self.assert_refuses_downgrade(cluster.master, "corrupt")

        # It cannot rebuild the index either, nor open an index that this release has restored or rebuilt.
        self.lose_index(cluster)
        self.assert_earlier_larder_fails(*self.rebuild_options(), says="412")
        self.restore(cluster, backup)
        self.assert_refuses_downgrade(cluster.master, "corrupt")
        self.lose_index(cluster)
        cluster.run_larder(*self.rebuild_options())
        self.assert_refuses_downgrade(cluster.master, "corrupt")

        # Without --client-keys, this release still reads encrypted objects, but stores no new one.
        cluster.master.argv.remove("--client-keys")
        cluster.start_master()
        self.assertEqual(self.ok(self.s3.get(key, keyed())).body, TEXT)
        self.assertIn(b"--client-keys", self.expect(self.s3.put(key, TEXT, keyed()), 501).body)

        self.assert_refuses_downgrade(cluster.volumes[0], ".larder/id")

    def test_an_earlier_volume_receives_no_encrypted_object(self):
        cluster = self.store("--client-keys", volumes=3)
        old, key = cluster.volumes[0], self.bucket + "/k"

        # Encryption is refused while an earlier volume server is running.
        restart_as(old, release_1_4())
        self.await_refusal(b"too old for encrypted objects")

        # If that server was offline during the write, it becomes read-only on its return and gets no replica.
        old.stop()
        cluster.master.stop()
        cluster.start_master(ready=False)
        self.await_stored(key, TEXT * 10000)  # The volume's release is now unknown.
        old.start()
        wait_for("the volume is read-only", lambda: "too old" in str(cluster.admin("/admin/volumes")))
        cluster.request("REBALANCE", key)
        self.assertEqual(len(files_of(cluster, key)), 2)

        # Another earlier volume server cannot be added.
        late = cluster.new_volume(start=False)
        late.argv = command_of(release_1_4(), late)
        late.start()
        self.assertIn("uses SSE-C", cluster.run_larder("add-volume", late.address, exit_status=1).stderr)

        # After its upgrade, the volume gets the replica and can no longer be downgraded.
        restart_as(old, BIN)
        wait_for("the upgraded volume has a replica", lambda: len(files_of(cluster, key)) == 3)
        self.assert_refuses_downgrade(old, ".larder/id")

    def test_a_file_without_attributes_is_not_served_without_a_master(self):
        cluster = self.store("--client-keys", volumes=1)
        self.ok(self.s3.put(self.bucket + "/k", TEXT, keyed()))
        [path] = files_of(cluster, self.bucket + "/k")
        cluster.master.stop()
        strip(path)

        # The file has lost its extended attributes. The volume server must redirect or refuse the read.
        self.expect(fetch("GET", url_of(cluster, path), follow=False), 302, 307, 503)

    def test_a_volume_that_knows_no_master_recognizes_ciphertext(self):
        cluster = self.store("--client-keys", volumes=1, subvolumes=2)
        self.ok(self.s3.put(self.bucket + "/k", TEXT, keyed()))
        self.ok(self.s3.put(self.bucket + "/plain", TEXT * 10))
        encrypted, plain = (files_of(cluster, self.bucket + name)[0] for name in ("/k", "/plain"))
        cluster.master.stop()
        cluster.volumes[0].stop()
        strip(encrypted, plain)  # This removes their extended attributes.
        cluster.volumes[0].start()
        self.expect(fetch("GET", url_of(cluster, encrypted), follow=False), 503)
        self.assertEqual(fetch("GET", url_of(cluster, plain)).body, TEXT * 10)


class Followers(EncryptionTest, MastersTest):
    cluster_class = S3Masters

    def test_an_earlier_follower_delays_encryption_and_later_cannot_follow(self):
        cluster = self.new_masters(masters=2, etcds=1, volumes=1, master_options=["--client-keys"])
        leader = cluster.writer()
        [follower] = cluster.followers()
        self.enter(leader)

        # Encryption is refused until the follower is upgraded. Then only the wrong MD5 is refused.
        restart_as(follower, release_1_4())
        self.await_refusal(b"not every master of this cluster")
        restart_as(follower, BIN)
        self.await_refusal(b"BadDigest")

        # Once an encrypted object exists, an earlier follower does not serve.
        follower.stop()
        self.await_stored(self.bucket + "/k")
        with racing():
            restart_as(follower, release_1_4())
        self.expect(endpoint_of(follower).get(self.bucket + "/k"), 503)


class Sharded(EncryptionTest, ShardedS3Test):
    def test_an_earlier_shard_delays_encryption_and_later_cannot_copy(self):
        store = self.sharded(1, "--client-keys")
        second = store.join(["--client-keys", "--s3", str(free_port())])
        key, target = (store.key_of(shard, self.bucket + "/k") for shard in (store.master, second))

        # Encryption works only once the second shard has been upgraded.
        restart_as(second, release_1_4())
        self.await_refusal(b"NotImplemented")
        restart_as(second, BIN)
        self.await_stored(key)
        store.wait_connected()
        self.ok(endpoint_of(second).copy(key, target, keyed(source=True)))

        # After a downgrade, that shard serves its plain copy, but cannot copy or read the encrypted object.
        restart_as(second, release_1_4())
        old = endpoint_of(second)
        wait_for("the earlier release serves", lambda: old.get(target).body == TEXT)
        self.assertGreaterEqual(old.copy(key, target).status, 400)
        self.assertGreaterEqual(old.get(key).status, 400)


def put_encrypted(machine):
    """Returns the status of an upload with SSE-C."""
    return machine.s3().put("/photos/k", TEXT, keyed()).status


class OneMachine(ServerTest):
    def test_a_new_store_has_the_option(self):
        store = self.local_machine()

        # "a" is the store's directory. Without --client-keys, an encrypted upload gets 501.
        store.run("a", "--setup-only")
        store.start("a", "--buckets", "photos")
        self.assertEqual(put_encrypted(store), 200)
        store.restart("a", "--no-client-keys")
        self.assertEqual(put_encrypted(store), 501)

        def shared_options():
            return store.record().get("roster", {}).get("options", {})

        # The store remembers that choice until it is unset.
        wait_for("the choice is saved", lambda: shared_options().get("client-keys") != "true",
                 ignoring=OSError)
        store.restart("a")
        self.assertRegex(store.run_larder("config").stdout, "client-keys +off")
        store.run_larder("config", "unset", "client-keys", "--yes")
        wait_for("encryption is on", lambda: put_encrypted(store) == 200, every=0.1, ignoring=OSError)

    def test_an_upgraded_store_remembers_the_option(self):
        store = self.local_machine()
        store.program = release_1_4() + "/larder"
        store.start("a", "--buckets", "photos")
        store.program = LARDER
        self.assertNotIn("client-keys", store.restart("a"))
        self.assertEqual(put_encrypted(store), 501)

        # The option is off after the upgrade, until the variable has turned it on once.
        store.stop()
        store.start("a", env=["LARDER_CLIENT_KEYS=on"])
        self.assertRegex(store.run_larder("config").stdout, "client-keys +on .*LARDER_CLIENT_KEYS")
        store.restart("a")
        self.assertEqual(put_encrypted(store), 200)


class Machines(FailoverTest):
    def test_every_machine_of_a_new_store_has_the_option(self):
        machines = self.start_cluster()
        self.expect(machines[0].s3().put("/photos"), 200, 409)  # The bucket may exist already.
        for machine in machines:
            wait_for("the object is stored", lambda machine=machine: put_encrypted(machine) == 200,
                     every=0.1, ignoring=OSError)
