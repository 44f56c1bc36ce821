"""Servers die between the deposit of an upload and its commit, and disks fill up or lose power.

A follower sends a large upload straight to the volume servers, which keep it as a temporary file: the
deposit. When the leader commits the upload, each volume server adopts its deposit as the object's file.

use() sets `self.leader` and `self.follower`, and makes `self.s3` a client of the follower. deposit_only()
uploads BODY, returns the open connection once the deposits are complete, and leaves the leader paused.
"""
import json
import os
import random
import time

import means  # The import makes the harness available, so it comes first.
from depositing import BODY, DepositTest, count
from harness import start_together
from histories import files_by_version
from power import disks_for
from s3 import MIB, PART
from sdk_clients import HOLD_SECONDS
from waiting import wait_for

OLD = b"the acknowledged object"


class Kills(DepositTest):
    """Each kill comes either before any volume has adopted its deposit, or after two of three have.

    A test with two kills makes the second in the store that has recovered from the first.
    """

    def start_store_with_old_object(self, **options):
        self.use(self.new_masters(**options))
        self.store_old_object()

    def store_old_object(self):
        """Waits until the current follower deposits uploads, and stores the object OLD."""
        self.cluster.settle()
        self.use(self.cluster)
        self.await_deposits()
        self.ok(self.s3.put(self.object_key, OLD))

    def adopt_partly(self):
        """Returns the connection of an upload whose commit waits for the last volume, which is paused."""
        connection = self.deposit_only(self.object_key)
        self.cluster.volumes[-1].pause()
        self.leader.resume()
        # The three replicas of OLD still exist.
        wait_for("two volumes have the new file",
                 lambda: len(files_by_version(self.cluster, self.object_key)["null"]) == 3 + 2)
        return connection

    def kill_master(self, master):
        """A leader's lease always outlasts the second for which it still counts as the disks' owner."""
        def has_active_owner(volume):
            return self.cluster.admin("/admin/health?owners", volume)["subvolumes"][""]["heard"]
        master.kill()
        if master is self.leader:
            running = [volume for volume in self.cluster.volumes if not volume.paused]
            wait_for("the disks are free", lambda: not any(map(has_active_owner, running)), every=0.1)
        self.cluster.end_lease(master)

    def assert_deposits_expire_without_a_master(self):
        self.follower.stop()
        self.leader.stop()
        self.await_no_temporary_files(seconds=240)

    def restart_and_expect(self, victim, one_of):
        """Starts the victim again. The key must then have one of these objects, with three replicas."""
        victim.start()
        self.verify()

        body = self.ok(self.at_leader().get(self.object_key)).body
        self.assertTrue(body in one_of, f"the object has {len(body)} bytes")
        self.assert_object(self.object_key, body)
        self.assertEqual(len(self.cluster.record(self.object_key)["volumes"]), 3)

    def test_a_follower_that_dies_during_or_before_the_commit_leaves_either_object(self):
        self.start_store_with_old_object()

        # The follower dies during the commit.
        self.adopt_partly()
        self.kill_master(self.follower)
        self.cluster.volumes[-1].resume()
        self.restart_and_expect(self.follower, one_of=[OLD, BODY])

        # The follower dies before the commit.
        self.store_old_object()
        self.deposit_only(self.object_key)
        self.kill_master(self.follower)
        self.leader.resume()
        self.restart_and_expect(self.follower, one_of=[OLD, BODY])

        self.assert_deposits_expire_without_a_master()

    def test_an_upload_survives_a_leader_that_dies_before_the_commit_but_not_during_it(self):
        self.start_store_with_old_object(masters=3)

        # The leader dies before the commit.
        began = time.monotonic()
        connection = self.deposit_only(self.object_key)
        self.kill_master(self.leader)
        response = connection.answer()
        if time.monotonic() - began < HOLD_SECONDS:  # The follower waits no longer for a new leader.
            self.ok(response)
        if response.status == 200:
            self.restart_and_expect(self.leader, one_of=[BODY])
        else:
            self.restart_and_expect(self.leader, one_of=[BODY, OLD])

        # The next leader dies during the commit.
        self.store_old_object()
        connection = self.adopt_partly()
        self.kill_master(self.leader)
        self.expect(connection.answer(), 503)
        self.cluster.volumes[-1].resume()
        self.restart_and_expect(self.leader, one_of=[OLD])
        self.await_no_temporary_files()

    def test_the_follower_becomes_the_leader_during_the_body(self):
        self.start_store_with_old_object()
        with self.expecting_deposits(adopted=1):
            connection = self.put_all_but_last_byte(self.object_key, BODY)
            self.kill_master(self.leader)
            self.cluster.settle()
            self.ok(self.finish(connection))
        self.restart_and_expect(self.leader, one_of=[BODY])

    def test_an_upload_survives_a_volume_server_that_dies_before_or_during_the_commit(self):
        self.start_store_with_old_object()
        victim = self.cluster.volumes[-1]

        # The volume server dies before the commit.
        connection = self.deposit_only(self.object_key)
        victim.kill()
        self.leader.resume()
        self.ok(connection.answer())
        self.restart_and_expect(victim, one_of=[BODY])
        self.await_no_temporary_files()

        # It dies again while the commit waits for it.
        self.store_old_object()
        connection = self.adopt_partly()
        victim.kill()
        self.ok(connection.answer())
        self.restart_and_expect(victim, one_of=[BODY])
        self.await_no_temporary_files()

    def test_an_upload_fails_if_two_of_three_volume_servers_die(self):
        self.start_store_with_old_object()
        _, first_victim, second_victim = self.cluster.volumes
        connection = self.deposit_only(self.object_key)

        first_victim.kill()
        second_victim.kill()
        self.leader.resume()

        self.expect(connection.answer(), 503)
        first_victim.start()
        self.restart_and_expect(second_victim, one_of=[OLD])
        self.await_no_temporary_files()


class Delays(DepositTest):
    def test_a_late_deposit_does_not_replace_a_newer_object(self):
        """The follower's upload stalls until another client has stored a newer object through the leader."""
        self.use(self.new_masters(volumes=1, master_options=["--voltimeout=100s"]))
        self.await_deposits()
        with self.expecting_deposits(discarded=1):
            connection = self.put_all_but_last_byte(self.object_key, BODY)
            self.cluster.volumes[0].pause()
            connection.send(BODY[-1:])
            # The upload stays open for 55 seconds, which is just less than clients wait.
            self.assertFalse(connection.closed(55))

            self.follower.pause()
            self.cluster.volumes[0].resume()
            self.patiently(lambda: self.at_leader().put(self.object_key, b"newer"), 200)
            self.follower.resume()

            self.expect(connection.answer(), 503)
        self.assert_object(self.object_key, b"newer")

    def test_a_client_that_gives_up_leaves_nothing(self):
        self.use(self.new_masters(volumes=1, master_options=["--voltimeout=100s"]))
        self.await_deposits()
        self.ok(self.s3.put(self.object_key, OLD))
        with self.expecting_deposits(discarded=1):
            connection = self.put_all_but_last_byte(self.object_key, BODY)
            self.cluster.volumes[0].pause()
            connection.send(BODY[-1:])
            self.assertFalse(connection.closed(8))  # The client waits eight seconds in vain.
            connection.close()
            self.cluster.volumes[0].resume()
            wait_for("the deposit is discarded", lambda: count(self.cluster.volumes, "discarded"))
        self.assert_object(self.object_key, OLD)


class Disks(DepositTest):
    def start_store_on_own_disks(self, kind, **options):
        self.disks = disks_for(self, kind)
        cluster = self.new_masters(volumes=2, start=False, **options)
        for server in cluster.volumes + cluster.masters:
            directory = self.disks.place(server.name)
            server.argv[server.argv.index(server.dir)] = directory
            server.dir = directory
        start_together(cluster.volumes)
        cluster.start_master()
        self.use(cluster)
        self.await_deposits()

    def check_uploads_survive_power_loss(self, kind):
        self.start_store_on_own_disks(kind)
        servers = self.cluster.volumes + self.cluster.masters
        for body in BODY, PART[:2 * MIB + 1]:  # Only the first goes through the page cache.
            self.await_deposits()
            with self.expecting_deposits(adopted=1):
                self.ok(self.s3.put(self.object_key, body, {"x-amz-meta-a": "b"}))

            for server in servers:
                server.asked = True  # Its end is not a crash.
            self.disks.power_off(servers, random.Random(means.seed()))
            for master in self.cluster.masters:
                self.cluster.end_lease(master)
            start_together(servers)

            self.verify()
            self.assert_object(self.object_key, body, {"x-amz-meta-a": "b"})
            self.use(self.cluster)

    def test_power_loss_on_ext4(self):
        self.check_uploads_survive_power_loss("ext4")

    def test_power_loss_on_xfs(self):
        self.check_uploads_survive_power_loss("xfs")

    def test_a_deposit_fills_the_disk(self):
        reserve = 40 * MIB
        self.start_store_on_own_disks("ext4", volume_options=[f"--reserve={reserve}"])
        full = self.cluster.volumes[0]
        disk = os.statvfs(full.dir)
        free_now = disk.f_bavail * disk.f_frsize
        # A disk is full if less than 1/32 of the reserve is left beyond the reserve.
        free_after_deposit = reserve + reserve // 64
        with open(os.path.dirname(full.dir) + "/filler", "wb") as filler:
            os.posix_fallocate(filler.fileno(), 0, free_now - free_after_deposit - len(PART))

        # The deposit that fills the disk is still adopted.
        connection = self.put_all_but_last_byte(self.object_key, PART)
        wait_for("the leader sees a full disk",
                 lambda: '"full"' in json.dumps(self.cluster.admin("/admin/volumes")), every=0.1)
        with self.expecting_deposits(adopted=1):
            self.ok(self.finish(connection, PART))
        self.assert_object(self.object_key, PART)

        # The next upload is refused.
        with self.expecting_deposits(adopted=0, discarded=0):
            self.expect(self.s3.put(self.bucket + "/more", PART), 507)
