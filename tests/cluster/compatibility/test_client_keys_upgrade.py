"""Release 1.4.0 can use a store until it has an encrypted object, and never afterwards."""
import subprocess

from client_keys import keyed
from coded_recovery import Recovery
from corruption import strip, url_of
from failover import FailoverTest
from harness import BIN, SLOW, build_release, fetch, free_port, from_release
from masters import MastersTest
from s3 import S3Test, endpoint_of, files_of, with_endpoint
from s3_stores import S3Masters, ShardedS3Test
from supervised import LARDER, ServerTest
from timing import racing
from waiting import wait_for

TEXT = b"confidential"


def earlier():
    return build_release("7081097b")


def command_of(programs, server):
    if programs == BIN:
        return server.current
    server.current = getattr(server, "current", server.argv)
    return from_release(programs, [word for word in server.current if word != "--client-keys"])


def switch(server, programs, **how):
    server.stop()
    server.argv = command_of(programs, server)
    server.start(**how)


class Fence(S3Test):
    def await_stored(self, key, body=TEXT):
        wait_for("the object is stored", lambda: self.s3.put(key, body, keyed()).status == 200)

    def await_refusal(self, advice):
        """The body has the wrong MD5, so an early attempt does not mark the store."""
        headers = {**keyed(), "Content-MD5": "A" * 22 + "=="}
        wait_for("encryption is refused",
                 lambda: advice in self.s3.put(self.bucket + "/probe", TEXT, headers).body)

    def fails(self, argv, message):
        done = subprocess.run(argv, capture_output=True, text=True, timeout=60 * SLOW)
        self.assertNotEqual(done.returncode, 0)
        self.assertIn(message, done.stdout + done.stderr)


class OneMaster(Fence, Recovery):
    def refuses_downgrade(self, server, message):
        server.stop()
        self.fails(command_of(earlier(), server), message)

    def test_every_earlier_program_refuses_a_marked_store(self):
        c = self.cluster = self.new_cluster(**with_endpoint("--client-keys", volumes=1, subvolumes=1))
        S3Test.enter(self, c.master)  # A versioned bucket would add another mark.
        key, larder = self.bucket + "/k", earlier() + "/larder"
        self.ok(self.s3.put(key, TEXT, keyed()))
        backup = self.backup(c)[0]

        # The earlier release can neither repair the store, restore its backup, nor open its index.
        self.fails([larder, "verify", "--repair", "-m", c.url], "412")
        self.fails([larder, "restore", backup, "--db", c.path("other")], "version 5")
        self.refuses_downgrade(c.master, "corrupt")

        # It cannot rebuild the index either, nor open an index that this release has restored or rebuilt.
        self.lose_index(c)
        self.fails([larder, *self.rebuild_options()], "412")
        self.restore(c, backup)
        self.refuses_downgrade(c.master, "corrupt")
        self.lose_index(c)
        self.run_tool(c, 0, *self.rebuild_options())
        self.refuses_downgrade(c.master, "corrupt")

        # Without --client-keys, this release still reads encrypted objects, but stores no new one.
        c.master.argv.remove("--client-keys")
        c.start_master()
        self.assertEqual(self.ok(self.s3.get(key, keyed())).body, TEXT)
        self.assertIn(b"--client-keys", self.expect(self.s3.put(key, TEXT, keyed()), 501).body)

        self.refuses_downgrade(c.volumes[0], ".larder/id")

    def test_an_earlier_volume_receives_no_encrypted_object(self):
        c = self.store("--client-keys", volumes=3)
        old, key = c.volumes[0], self.bucket + "/k"

        # Encryption is refused while an earlier volume server is running.
        switch(old, earlier())
        self.await_refusal(b"too old for encrypted objects")

        # If that server was offline during the write, it becomes read-only on its return and gets no replica.
        old.stop()
        c.master.stop()
        c.start_master(ready=False)
        self.await_stored(key, TEXT * 10000)  # The volume's release is now unknown.
        old.start()
        wait_for("the volume is read-only", lambda: "too old" in str(c.admin("/admin/volumes")))
        c.request("REBALANCE", key)
        self.assertEqual(len(files_of(c, key)), 2)

        # Another earlier volume server cannot be added.
        late = c.new_volume(start=False)
        late.argv = command_of(earlier(), late)
        late.start()
        self.assertIn(b"uses SSE-C", self.run_tool(c, 1, "add-volume", late.address).stderr)

        # After its upgrade, the volume gets the replica and can no longer be downgraded.
        switch(old, BIN)
        wait_for("the upgraded volume has a replica", lambda: len(files_of(c, key)) == 3)
        self.refuses_downgrade(old, ".larder/id")

    def test_a_file_without_attributes_is_not_served_without_a_master(self):
        c = self.store("--client-keys", volumes=1)
        self.ok(self.s3.put(self.bucket + "/k", TEXT, keyed()))
        path, = files_of(c, self.bucket + "/k")
        c.master.stop()
        strip(path)
        self.expect(fetch("GET", url_of(c, path), follow=False), 302, 307, 503)

    def test_a_volume_that_knows_no_master_recognizes_ciphertext(self):
        c = self.store("--client-keys", volumes=1, subvolumes=2)
        self.ok(self.s3.put(self.bucket + "/k", TEXT, keyed()))
        self.ok(self.s3.put(self.bucket + "/plain", TEXT * 10))
        encrypted, plain = (files_of(c, self.bucket + name)[0] for name in ("/k", "/plain"))
        c.master.stop()
        c.volumes[0].stop()
        strip(encrypted, plain)
        c.volumes[0].start()
        self.expect(fetch("GET", url_of(c, encrypted), follow=False), 503)
        self.assertEqual(fetch("GET", url_of(c, plain)).body, TEXT * 10)


class Followers(Fence, MastersTest):
    cluster_class = S3Masters

    def test_an_earlier_follower_delays_encryption_and_later_cannot_follow(self):
        c = self.new_masters(masters=2, etcds=1, volumes=1, master_options=["--client-keys"])
        leader = c.writer()
        follower, = (master for master in c.masters if master is not leader)
        self.enter(leader)
        switch(follower, earlier())
        self.await_refusal(b"not every master of this cluster")
        switch(follower, BIN)
        self.await_refusal(b"BadDigest")
        follower.stop()
        self.await_stored(self.bucket + "/k")
        with racing():
            switch(follower, earlier())
        self.expect(endpoint_of(follower).get(self.bucket + "/k"), 503)


class Sharded(Fence, ShardedS3Test):
    def test_an_earlier_shard_delays_encryption_and_later_cannot_copy(self):
        store = self.sharded(1, "--client-keys")
        second = store.join(["--client-keys", "--s3", str(free_port())])
        key, target = (store.key_of(shard, self.bucket + "/k") for shard in (store.master, second))

        # Encryption works only once the second shard has been upgraded.
        switch(second, earlier())
        self.await_refusal(b"NotImplemented")
        switch(second, BIN)
        self.await_stored(key)
        store.wait_connected()
        self.ok(endpoint_of(second).copy(key, target, keyed(source=True)))

        # After a downgrade, that shard serves its plain copy, but cannot copy or read the encrypted object.
        switch(second, earlier())
        old = endpoint_of(second)
        wait_for("the earlier release serves", lambda: old.get(target).body == TEXT)
        self.assertGreaterEqual(old.copy(key, target).status, 400)
        self.assertGreaterEqual(old.get(key).status, 400)


def encrypt(machine):
    return machine.s3().put("/photos/k", TEXT, keyed()).status


class OneMachine(ServerTest):
    def test_a_new_store_has_the_option(self):
        store = self.local_machine()
        store.run("a", "--setup-only")
        store.start("a", "--buckets", "photos")
        self.assertEqual(encrypt(store), 200)
        store.restart("a", "--no-client-keys")
        self.assertEqual(encrypt(store), 501)
        store.until("the choice is saved", lambda: store.record().get("roster", {}).get(
            "options", {}).get("client-keys") != "true")
        store.restart("a")
        self.assertRegex(store.larder("config"), "client-keys +off")
        store.larder("config", "unset", "client-keys", "--yes")
        store.until("encryption is on", lambda: encrypt(store) == 200)

    def test_an_upgraded_store_remembers_the_option(self):
        store = self.local_machine()
        store.program = earlier() + "/larder"
        store.start("a", "--buckets", "photos")
        store.program = LARDER
        self.assertNotIn("client-keys", store.restart("a"))
        self.assertEqual(encrypt(store), 501)
        store.stop()
        store.start("a", env=["LARDER_CLIENT_KEYS=on"])
        self.assertRegex(store.larder("config"), "client-keys +on .*LARDER_CLIENT_KEYS")
        store.restart("a")
        self.assertEqual(encrypt(store), 200)


class Machines(FailoverTest):
    def test_every_machine_of_a_new_store_has_the_option(self):
        machines = self.start_cluster()
        self.expect(machines[0].s3().put("/photos"), 200, 409)
        for machine in machines:
            machine.until("the object is stored", lambda m=machine: encrypt(m) == 200)
