"""Runs the procedures for volumes in larder-services(7), and then checks the disks.

The commands are read from the page, where a procedure is a row of the table "Volumes", or a section. A
subvolume is a directory of a volume, such as sv00, on which a disk can be mounted. A volume is "foreign" if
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

PAGE = "tools/manual/larder-services.7.md"
STOP, START = "systemctl stop larder-volume", "systemctl start larder-volume"
ADD, REMOVE, GIVE_UP, GIVE_UP_DISK, REFILL = ROWS = [
    ("Volumes", job) for job in ("Add a volume", "Remove a volume", "Give up a lost volume",
                                 "Give up a failed disk", "Refill an empty volume")]
SWAP, MOVE_DISK = "Swap the disk of a subvolume", "Move a subvolume to another disk"
MOVE = "Move or rename a volume"


class ProceduresTest(ClusterTest):
    def filled_store(self, volumes=3, **options):
        self.cluster = self.new_cluster(volumes=volumes, replicas=2, subvolumes=2,
                                        master_options=["--grace", "0s"], **options)
        self.objects = replicas.fill(self.cluster, 40)
        self.volume = self.cluster.volumes[0]
        self.placeholders = {"VOLUME": self.volume.address, "DIR": self.volume.dir, "DISK": "sv01"}
        return self.cluster, self.volume

    def follow(self, heading, instead=None, without=None, **fill):
        """Runs a procedure, checks the replicas, and returns the output of `larder status`. `fill` has values
        for the page's placeholders. `instead` maps a command, or the number of a step without a command, to
        the function that replaces it. The volume `without` leaves the store."""
        with racing():  # A procedure must include all the waiting that it needs.
            output = procedures.run(self.cluster, PAGE, heading, dict(self.placeholders, **fill), instead)
            if heading == REMOVE:
                without.stop()
            status = self.cluster.run_larder("status", exit_status=ANY)
        self.assertEqual(status.exit_status, 0, output + status.stdout)
        self.assertRegex(status.stdout, "(?m)^ready$")
        replicas.confirm(self.cluster, self.objects,
                         [volume for volume in self.cluster.volumes if volume is not without])
        return status.stdout

    def current_status(self):
        """Returns the output of `larder status` while the store's health may be changing."""
        return self.cluster.run_larder("status", exit_status=ANY).stdout

    def test_no_procedure_is_left_out(self):
        self.assertEqual([("Volumes", job) for job in procedures.rows(PAGE, "Volumes")], ROWS)
        headings = procedures.headings(PAGE, blocks=True)
        self.assertEqual(headings[headings.index(SWAP):headings.index("Several masters")],
                         [SWAP, MOVE_DISK, MOVE])

    def test_add_a_volume(self):
        cluster, _ = self.filled_store(2)
        new = cluster.new_volume()
        self.follow(ADD, NEW=new.address)
        self.assertTrue(cluster.files(new))

    def test_retire_a_machine(self):
        _, volume = self.filled_store()
        self.assertNotIn(volume.address, self.follow(REMOVE, without=volume))

    def test_give_up_a_lost_volume(self):
        _, volume = self.filled_store()
        volume.kill()
        self.assertNotIn(volume.address, self.follow(GIVE_UP, without=volume))

    def test_replace_a_failed_disk(self):
        cluster, volume = self.filled_store()
        os.rename(volume.dir + "/sv01", cluster.path("failed"))  # The volume may still be writing there.
        self.assertTrue(replicas.short(cluster, self.objects))
        os.mkdir(volume.dir + "/sv01")

        # Only clients/manual/test_services.py formats and mounts a device, which is step 2.
        unmount, _, (chown, *_) = procedures.steps(PAGE, SWAP)
        skipped = dict.fromkeys([*unmount, 2, chown], lambda: None)
        self.follow(SWAP, {**skipped, STOP: volume.stop, START: volume.start})

    def test_give_up_a_failed_disk(self):
        cluster, volume = self.filled_store()
        kept = [path for path in cluster.files(volume) if path.startswith("sv00/")]
        os.rename(volume.dir + "/sv01", cluster.path("failed"))
        wait_for("the disk is down", lambda: re.search("/sv01 +down", self.current_status()), every=0.1)

        # Giving up the disk leaves the volume's other disk unchanged.
        self.assertRegex(self.follow(GIVE_UP_DISK), r"/sv01 +given-up")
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
        self.follow(MOVE_DISK, {STOP: volume.stop, START: volume.start}, TARGET=cluster.path("disk"))
        self.assertNotIn("disk-replaced", cluster.master.log_text())

    def test_move_a_volume_to_another_machine(self):
        cluster, volume = self.filled_store()
        new = cluster.new_volume(start=False)
        # Step 2 starts the server at its new address.
        output = self.follow(MOVE, {STOP: volume.stop, 2: new.start}, volume,
                             TARGET=new.dir, NEW=new.address)
        self.assertIn("at " + new.address, output)

    def test_change_the_address_of_a_volume(self):
        _, volume = self.filled_store()
        new = "127.0.0.2:%d" % free_port()

        def start():
            volume.argv += ["--listen", "127.0.0.2", "--port", new.split(":")[1], "--base", new]
            volume.url = "http://" + new
            volume.start()

        output = self.follow(MOVE, {STOP: volume.stop, "cp -a DIR TARGET": lambda: None, 2: start}, NEW=new)
        self.assertIn("at " + new, output)

    def test_move_an_nginx_volume(self):
        if not shutil.which("nginx") and not os.path.exists("/usr/sbin/nginx"):
            self.skipTest("needs nginx")
        cluster, volume = self.filled_store(2, nginx=True)
        self.follow(ADD, NEW=cluster.new_volume(nginx=True).address)
        self.follow(REMOVE, without=volume)

    def test_replace_a_dead_machine(self):
        _, volume = self.filled_store(2)
        volume.kill()
        shutil.rmtree(volume.dir)
        volume.start()
        wait_for("the volume is foreign", lambda: "foreign" in self.current_status(), every=0.1)
        self.follow(REFILL)


if __name__ == "__main__":
    unittest.main()
