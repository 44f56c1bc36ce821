"""Deposits work across releases. Older servers never take a receipt or an adoption for an empty object.

A follower deposits a large upload: it sends the body straight to the volume servers, as temporary files. The
leader then has the volume servers adopt those files as replicas. The receipt is the request without a body
with which the follower tells the leader of a deposit. BODY is just large enough to be deposited.

use(cluster) finds `self.leader` and `self.follower`, makes `self.s3` a client of the follower, and chooses a
new `self.object_key`.
"""
from depositing import BODY, DepositTest, count
from harness import build_release, from_release, start_together
from timing import no_stalls
from waiting import wait_for

WITHOUT_DEPOSITS = "48906a19"  # release 1.1.0
WITH_DEPOSITS = "bcd1197c"  # release 1.3.0


@no_stalls
class MixedReleases(DepositTest):
    def stopped_store(self, old_release):
        """Returns a stopped store. `self.old` and `self.new` map each server to its command line in the old
        release and in this release."""
        programs = build_release(old_release)
        cluster = self.new_masters(volumes=2, start=False)
        self.new = {server: server.argv for server in cluster.masters + cluster.volumes}
        self.old = {server: from_release(programs, argv) for server, argv in self.new.items()}
        return cluster

    def start(self, cluster):
        start_together(cluster.volumes)
        cluster.start_master()
        self.use(cluster)

    def restart_as(self, server, release):
        server.stop()
        server.argv = release[server]
        server.start()

    def test_deposits_begin_only_when_a_rolling_upgrade_is_complete(self):
        cluster = self.stopped_store(WITHOUT_DEPOSITS)
        for server, argv in self.old.items():
            server.argv = argv
        self.start(cluster)
        first_volume, second_volume = cluster.volumes
        first_leader = self.leader
        first_follower = self.follower
        keys = []

        def restart_and_upload_without_deposit(server, release):
            self.restart_as(server, release)
            cluster.settle()
            self.use(cluster)
            self.ok(self.s3.put(self.object_key, BODY))
            keys.append(self.object_key)

            waiting_deposits = count([first_volume])
            self.assertEqual(waiting_deposits, 0)
            self.assertEqual(count([first_volume], "adopted"), 0)
            self.assertEqual(count([first_volume], "discarded"), 0)

        # After these steps, only the leader is old.
        restart_and_upload_without_deposit(first_volume, self.new)
        restart_and_upload_without_deposit(second_volume, self.new)
        restart_and_upload_without_deposit(first_follower, self.new)

        # After these steps, only one volume server is old.
        restart_and_upload_without_deposit(second_volume, self.old)
        restart_and_upload_without_deposit(first_leader, self.new)

        # Deposits begin once every server is upgraded, and the earlier objects are intact.
        self.restart_as(second_volume, self.new)
        self.await_deposits()
        for key in keys:
            self.assert_object(key, BODY)
        self.verify()

    def test_deposits_work_together_with_an_earlier_release_that_has_them(self):
        cluster = self.stopped_store(WITH_DEPOSITS)
        for server in cluster.master, cluster.volumes[0]:
            server.argv = self.old[server]
        self.start(cluster)
        for _ in cluster.masters:  # Each release leads once.
            self.await_deposits()
            self.assert_object(self.bucket + "/probe", BODY)  # await_deposits() has uploaded it.

            # The masters swap their roles.
            self.leader.stop()
            self.assertIs(cluster.writer(), self.follower)
            self.leader.start()
            cluster.settle()
            self.use(cluster)
        self.verify()

    def start_with_existing_object(self):
        """Starts a store of this release, in which `self.object_key` has the content "old"."""
        self.start(self.stopped_store(WITHOUT_DEPOSITS))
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

    def test_an_upload_fails_cleanly_if_the_leader_is_downgraded_meanwhile(self):
        self.start_with_existing_object()

        # This sends all but the last byte, which finish() sends.
        connection = self.put_all_but_last_byte(self.object_key, BODY)
        self.follower.pause()  # It would otherwise become the leader.
        self.restart_as(self.leader, self.old)
        wait_for("the old release leads", lambda: self.cluster.state(self.leader)["role"] == "writer")
        self.follower.resume()
        self.cluster.settle()
        self.assert_fails_cleanly(self.finish(connection))

    def test_an_upload_fails_cleanly_if_the_volume_servers_are_downgraded_before_the_adoption(self):
        self.start_with_existing_object()

        # This completes the deposits, and leaves the leader paused.
        connection = self.deposit_only(self.object_key)
        for volume in self.cluster.volumes:
            self.restart_as(volume, self.old)
        self.leader.resume()
        self.assert_fails_cleanly(connection.answer())
