"""Deposits work across releases. Older servers never take a receipt or an adoption for an empty object.

A follower deposits a large upload: it sends the body straight to the volume servers, as temporary files. The
leader then has the volume servers adopt those files as replicas. The receipt is the request without a body
with which the follower tells the leader of a deposit. BODY is just large enough to be deposited. Commit
48906a19 (release 1.1.0) knows no deposits, and bcd1197c (1.3.0) does.
"""
from depositing import BODY, DepositTest, count
from harness import build_release, from_release, start_together
from timing import no_stalls
from waiting import wait_for


@no_stalls
class MixedReleases(DepositTest):
    def prepare(self, release="48906a19"):
        """Returns a stopped store. `old` and `new` get each server's command line for both releases."""
        earlier, cluster = build_release(release), self.new_masters(volumes=2, start=False)
        self.new = {server: server.argv for server in cluster.masters + cluster.volumes}
        self.old = {server: from_release(earlier, argv) for server, argv in self.new.items()}
        return cluster

    def start(self, cluster):
        start_together(cluster.volumes)
        cluster.start_master()
        self.use(cluster)

    def restart_as(self, server, release):
        server.stop()
        server.argv = release[server]
        server.start()

    def test_a_rolling_upgrade(self):
        cluster, keys = self.prepare(), []
        for server, argv in self.old.items():
            server.argv = argv
        self.start(cluster)
        first, second = cluster.volumes

        # First only the leader is old, and then only one volume server.
        for steps in ([(first, self.new), (second, self.new), (self.follower, self.new)],
                      [(second, self.old), (self.leader, self.new)]):
            for server, release in steps:
                self.restart_as(server, release)
                cluster.settle()
                self.use(cluster)
                self.ok(self.s3.put(self.object_key, BODY))
                keys.append(self.object_key)

                # No deposit is waiting (None), and none has been adopted or discarded.
                self.assertEqual([count([first], outcome) for outcome in (None, "adopted", "discarded")],
                                 [0, 0, 0])

        # Deposits begin once every server is upgraded, and the earlier objects are intact.
        self.restart_as(second, self.new)
        self.await_deposits()
        for key in keys:
            self.assert_object(key, BODY)
        self.verify()

    def test_an_earlier_release_with_deposits(self):
        cluster = self.prepare("bcd1197c")
        for server in cluster.master, cluster.volumes[0]:
            server.argv = self.old[server]
        self.start(cluster)
        for _ in cluster.masters:  # Each release leads once.
            self.await_deposits()
            self.assert_object(self.bucket + "/probe", BODY)  # await_deposits() has uploaded it.
            self.leader.stop()
            self.assertIs(cluster.writer(), self.follower)
            self.leader.start()
            cluster.settle()
            self.use(cluster)
        self.verify()

    def start_with_old_object(self):
        self.start(self.prepare())
        self.await_deposits()
        self.ok(self.s3.put(self.object_key, b"old"))

    def assert_fails_cleanly(self, response):
        """Checks that the upload has failed, that it has left the old object, and that a retry works."""
        self.expect(response, 503)
        self.cluster.settle()
        self.assert_object(self.object_key, b"old")
        self.await_no_temporary_files()
        self.ok(self.s3.put(self.object_key, BODY))
        self.assert_object(self.object_key, BODY)

    def test_the_leader_is_downgraded_during_an_upload(self):
        self.start_with_old_object()

        # This sends all but the last byte, which finish() sends.
        connection = self.put_all_but_last_byte(self.object_key, BODY)
        self.follower.pause()  # It would otherwise become the leader.
        self.restart_as(self.leader, self.old)
        wait_for("the old release leads", lambda: self.cluster.state(self.leader)["role"] == "writer")
        self.follower.resume()
        self.cluster.settle()
        self.assert_fails_cleanly(self.finish(connection))

    def test_the_volume_servers_are_downgraded_before_the_adoption(self):
        self.start_with_old_object()

        # This completes the deposits, and leaves the leader paused.
        connection = self.deposit_only(self.object_key)
        for volume in self.cluster.volumes:
            self.restart_as(volume, self.old)
        self.leader.resume()
        self.assert_fails_cleanly(connection.answer())
