"""Runs the procedures for volumes in larder-services(7), and then checks the disks.

The commands are read from the page, where a procedure is a row of the table "Volumes", or a section. The page
has placeholders in capitals: VOLUME, DIR and DISK stand for the first volume, its directory and sv01, whereas
a test supplies NEW, a new address, and TARGET, a new directory.

A subvolume is a directory of a volume, such as sv00, on which a disk can be mounted. A volume is "foreign" if
it is not the disk that the store expects. The master does not use it.
"""
import os
import re
import shutil
import unittest

import procedures
import replicas
from command_runner import ANY
from harness import ClusterTest, free_port
from timing import racing
from waiting import wait_for

PAGE = "tools/manual/internals/larder-services.7.md"
STOP = "systemctl stop larder-volume"
START = "systemctl start larder-volume"

# These procedures are rows of the table in the section "Volumes".
ADD_ROW = ("Volumes", "Add a volume")
REMOVE_ROW = ("Volumes", "Remove a volume")
GIVE_UP_ROW = ("Volumes", "Give up a lost volume")
GIVE_UP_DISK_ROW = ("Volumes", "Give up a failed disk")
REFILL_ROW = ("Volumes", "Refill an empty volume")

# These procedures are sections of their own.
SWAP_SECTION = "Swap the disk of a subvolume"
MOVE_DISK_SECTION = "Move a subvolume to another disk"
MOVE_SECTION = "Move or rename a volume"

# A step that has no command is identified by its number.
FORMAT_AND_MOUNT_STEP = 2  # in SWAP_SECTION
START_AT_NEW_ADDRESS_STEP = 2  # in MOVE_SECTION


def skip():
    """Replaces a command or a step that a test leaves out."""


class ProceduresTest(ClusterTest):
    def filled_store(self, volumes=3, **options):
        """Starts a store with 40 objects, and returns it and its first volume."""
        self.cluster = self.new_cluster(volumes=volumes, replicas=2, subvolumes=2,
                                        master_options=["--grace", "0s"], **options)
        self.objects = replicas.fill(self.cluster, 40)
        volume = self.cluster.volumes[0]
        self.placeholders = {"VOLUME": volume.address, "DIR": volume.dir, "DISK": "sv01"}
        return self.cluster, volume

    def follow_and_assert_healthy(self, procedure, *, fill=None, instead=None, leaving=None, finally_do=skip):
        """Runs a procedure, checks the replicas, and returns the output of `larder status`.

        fill        the values of further placeholders
        instead     maps a command, or the number of a step without a command, to a replacement function
        leaving     a volume server that is no longer part of the store afterwards
        finally_do  a last step, which the page gives in words
        """
        placeholders = self.placeholders | (fill or {})
        with racing():  # A procedure must include all the waiting that it needs.
            output = procedures.run(self.cluster, PAGE, procedure, placeholders, instead)
            finally_do()
            status = self.cluster.run_larder("status", exit_status=ANY)
        self.assertEqual(status.exit_status, 0, output + status.stdout)
        self.assertRegex(status.stdout, "(?m)^ready$")
        replicas.assert_healthy(self.cluster, self.objects,
                                [volume for volume in self.cluster.volumes if volume is not leaving])
        return status.stdout

    def current_status(self):
        """Returns the output of `larder status` while the store's health may be changing."""
        return self.cluster.run_larder("status", exit_status=ANY).stdout

    def test_no_procedure_is_left_out(self):
        self.assertEqual([("Volumes", job) for job in procedures.rows(PAGE, "Volumes")],
                         [ADD_ROW, REMOVE_ROW, GIVE_UP_ROW, GIVE_UP_DISK_ROW, REFILL_ROW])
        headings = procedures.headings(PAGE, blocks=True)
        self.assertEqual(headings[headings.index(SWAP_SECTION):headings.index("Several masters")],
                         [SWAP_SECTION, MOVE_DISK_SECTION, MOVE_SECTION])

    def test_add_a_volume(self):
        cluster, _ = self.filled_store(volumes=2)
        new = cluster.new_volume()

        self.follow_and_assert_healthy(ADD_ROW, fill={"NEW": new.address})

        self.assertTrue(cluster.files(new))

    def test_remove_a_volume(self):
        _, volume = self.filled_store()

        # The row ends with "Then disable its service."
        status = self.follow_and_assert_healthy(REMOVE_ROW, leaving=volume, finally_do=volume.stop)

        self.assertNotIn(volume.address, status)

    def test_give_up_a_lost_volume(self):
        _, volume = self.filled_store()
        volume.kill()

        status = self.follow_and_assert_healthy(GIVE_UP_ROW, leaving=volume)

        self.assertNotIn(volume.address, status)

    def test_replace_a_failed_disk(self):
        cluster, volume = self.filled_store()
        os.rename(volume.dir + "/sv01", cluster.path("failed"))  # The volume may still be writing there.
        self.assertTrue(replicas.under_replicated(cluster, self.objects))
        os.mkdir(volume.dir + "/sv01")

        # This test has no device. Only clients/manual/test_services.py formats and mounts one.
        replacements = {STOP: volume.stop,
                        "umount --lazy DIR/DISK": skip,
                        r"sed -i '\|\sDIR/DISK\s|d' /etc/fstab": skip,
                        FORMAT_AND_MOUNT_STEP: skip,
                        "chown larder: DIR/DISK": skip,
                        START: volume.start}
        self.follow_and_assert_healthy(SWAP_SECTION, instead=replacements)

    def test_give_up_a_failed_disk(self):
        cluster, volume = self.filled_store()
        kept = [path for path in cluster.files(volume) if path.startswith("sv00/")]
        os.rename(volume.dir + "/sv01", cluster.path("failed"))
        wait_for("the disk is down", lambda: re.search("/sv01 +down", self.current_status()), every=0.1)

        # Giving up the disk leaves the volume's other disk unchanged.
        status = self.follow_and_assert_healthy(GIVE_UP_DISK_ROW)
        self.assertRegex(status, r"/sv01 +given-up")
        self.assertEqual(cluster.files(volume), kept)
        cluster.wait_idle()  # Nothing waits for the disk any more.

        # The master remembers it after a restart.
        cluster.master.stop()
        cluster.start_master()
        self.assertRegex(self.current_status(), r"/sv01 +given-up")

        # The old disk is refused if it returns.
        os.rename(cluster.path("failed"), volume.dir + "/sv01")
        wait_for("the old disk is refused", lambda: "sv01 was given up" in self.current_status())

        # A blank disk in its place is used.
        volume.stop()
        os.rename(volume.dir + "/sv01", cluster.path("failed"))
        os.mkdir(volume.dir + "/sv01")
        # This file has the ID that the old disk had.
        os.remove(volume.dir + "/.larder/subvolumes/sv01")
        volume.start()
        wait_for("the disk is used again", lambda: "/sv01" not in self.current_status(), every=0.1)

    def test_move_a_subvolume_to_another_disk(self):
        cluster, volume = self.filled_store()

        self.follow_and_assert_healthy(MOVE_DISK_SECTION, fill={"TARGET": cluster.path("disk")},
                                       instead={STOP: volume.stop, START: volume.start})

        self.assertNotIn("disk-replaced", cluster.master.log_text())

    def test_move_a_volume_to_another_machine(self):
        cluster, volume = self.filled_store()
        new = cluster.new_volume(start=False)
        replacements = {STOP: volume.stop, START_AT_NEW_ADDRESS_STEP: new.start}

        status = self.follow_and_assert_healthy(MOVE_SECTION, fill={"TARGET": new.dir, "NEW": new.address},
                                                instead=replacements, leaving=volume)

        self.assertIn("at " + new.address, status)

    def test_change_the_address_of_a_volume(self):
        _, volume = self.filled_store()
        port = free_port()
        new_address = f"127.0.0.2:{port}"

        def start_at_new_address():
            volume.argv += ["--listen", "127.0.0.2", "--port", str(port), "--base", new_address]
            volume.url = "http://" + new_address
            volume.start()

        replacements = {STOP: volume.stop,
                        "cp -a DIR TARGET": skip,
                        START_AT_NEW_ADDRESS_STEP: start_at_new_address}
        status = self.follow_and_assert_healthy(MOVE_SECTION, fill={"NEW": new_address}, instead=replacements)

        self.assertIn("at " + new_address, status)

    def test_move_an_nginx_volume(self):
        if not shutil.which("nginx") and not os.path.exists("/usr/sbin/nginx"):
            self.skipTest("needs nginx")
        cluster, volume = self.filled_store(volumes=2, nginx=True)
        new = cluster.new_volume(nginx=True)

        self.follow_and_assert_healthy(ADD_ROW, fill={"NEW": new.address})
        self.follow_and_assert_healthy(REMOVE_ROW, leaving=volume, finally_do=volume.stop)

    def test_replace_a_dead_machine(self):
        _, volume = self.filled_store(volumes=2)
        volume.kill()
        shutil.rmtree(volume.dir)
        volume.start()
        wait_for("the volume is foreign", lambda: "foreign" in self.current_status(), every=0.1)

        self.follow_and_assert_healthy(REFILL_ROW)


if __name__ == "__main__":
    unittest.main()
