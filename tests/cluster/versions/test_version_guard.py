"""Versioning can be enabled only while every server supports it, and then keeps older servers out.

self.earlier is the directory of a release without versions, which is built from git. A shard is a master that
owns a share of the keys.
"""
import shutil
import unittest

from coding import needs_replicas
from command_runner import ANY, run_command
from harness import BIN, build_release, fetch, from_release
from histories import HistoryTest, files_by_version, versioning
from masters import have_etcd
from s3 import text, with_endpoint
from shards import Groups, ShardsTest
from waiting import wait_for

RELEASE_WITHOUT_VERSIONS = "d0d497b"


class GuardTest(HistoryTest, ShardsTest):
    @classmethod
    def setUpClass(cls):
        cls.earlier = build_release(RELEASE_WITHOUT_VERSIONS)

    def open_store(self, **options):
        """Starts a store with one replica, and provides the S3 client self.s3 and an empty self.bucket."""
        store = self.new_store(**with_endpoint(replicas=1, **options))
        self.use_new_bucket(store.master)
        return store

    def restart_from(self, server, programs):
        """Starts the server from a directory of programs: self.earlier, or BIN for the current build."""
        server.stop()
        server.argv = from_release(programs, server.argv)
        return server.start()

    def assert_versioning_is_refused(self, server, cause, status=409):
        """Tries to enable versioning until the refusal names the server and the cause. Versioning must stay
        off meanwhile."""
        def refused():
            response = self.expect(versioning(self.s3, self.bucket), 400, 409, 503)
            message = text(response, "Message")
            return response.status == status and server.address in message and cause in message
        wait_for("the refusal says '%s'" % cause, refused, every=0.1)
        self.assertIsNone(text(self.ok(self.s3.get(self.bucket, versioning="")), "Status"))

    def enable_after_upgrade(self):
        """The master keeps refusing until it has heard from the upgraded server."""
        wait_for("versioning can be enabled",
                 lambda: self.expect(versioning(self.s3, self.bucket), 200, 409, 503).status == 200,
                 every=0.1)

    def test_versioning_and_old_volume_servers_exclude_each_other(self):
        store = self.open_store(volumes=1)

        # An old volume server prevents versioning.
        old = self.restart_from(store.new_volume(start=False), self.earlier)
        self.expect(fetch("POST", store.url + "/admin/add-volume", old.url.encode()), 200)
        self.assert_versioning_is_refused(old, "too old")

        # It does so even while it is offline. A restarted master does not know its release, and says 503.
        old.stop()
        self.restart_from(store.master, BIN)
        self.assert_versioning_is_refused(old, "has not responded", status=503)

        # Its upgrade removes the obstacle.
        self.restart_from(old, BIN)
        self.set_versioning()

        # With versioning, no old volume server may be added.
        another = self.restart_from(store.new_volume(start=False), self.earlier)
        response = self.expect(fetch("POST", store.url + "/admin/add-volume", another.url.encode()), 409)
        self.assertIn(another.address + " runs a larder-volume that is too old", response.body.decode())

        # A downgraded volume server is reported, and gets no versions.
        self.restart_from(old, self.earlier)
        wait_for("the status names the downgraded volume",
                 lambda: "too old for object versions" in store.run_larder("status", exit_status=ANY).stdout,
                 every=0.1)
        for number in range(12):
            key = f"{self.bucket}/{number}"
            self.write(key, b"data")
            self.assertFalse(files_by_version(store, key, volumes=[old]))

    @unittest.skipUnless(shutil.which("nginx"), "no nginx")
    def test_an_nginx_volume_prevents_versioning(self):
        store = self.open_store(volumes=1)
        nginx = store.new_volume(nginx=True)
        self.expect(fetch("POST", store.url + "/admin/add-volume", nginx.url.encode()), 200)
        self.assert_versioning_is_refused(nginx, "WebDAV")

    @needs_replicas("adds a shard of an earlier release")
    def test_versioning_and_old_shards_exclude_each_other(self):
        store = self.open_store(volumes=1)
        shard = self.restart_from(store.new_shard(options=[]), self.earlier)
        store.wait_settled()
        self.assert_versioning_is_refused(shard, "too old")
        self.restart_from(shard, BIN)
        self.enable_after_upgrade()

        # With versioning, an old shard may not join.
        another = store.new_shard(options=[])
        store.joined.remove(another)  # The test runs this master itself, so the harness must not.
        ended = run_command(*from_release(self.earlier, another.argv), exit_status=1)
        self.assertIn(another.address + " is too old for object versions", ended.stderr)
        self.assertEqual(len(store.map(store.master)["shards"]), 2)  # The third has not joined.

    @unittest.skipUnless(have_etcd(), "needs etcd 3.4 or later")
    def test_an_old_master_of_the_cluster_prevents_versioning(self):
        store = self.open_store(kind=Groups, masters=1, etcds=1, volumes=1)
        old = store.add_master(options=[])
        self.restart_from(old, self.earlier)
        wait_for("the old master has published its position",
                 lambda: len(store.state(store.master)["members"]) == 2)

        # An old master prevents versioning even while it is stopped.
        old.stop()
        self.assert_versioning_is_refused(old, "too old")
        self.restart_from(old, BIN)
        self.enable_after_upgrade()


if __name__ == "__main__":
    unittest.main()
