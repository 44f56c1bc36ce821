"""Machines that start without their disks, or with other names, neither damage their store nor leave it.

Machine N is storeN at 10.9.0.N, with its master on port 3000 and its first volume on 3001. If its disk is not
mounted, a machine writes to the bare mount point, and a later mount hides those files. await_banner(count=2)
waits until a running `larder server` has started a store for the second time. snapshot() returns the contents
of a directory. A volume is set aside by renaming it to volume.old-TIME.

The roster is the store's list of its machines. A machine has a seat if it runs one of the three members of
etcd. `self.stored` has the objects that the store must have. assert_serves() writes one more object through a
machine, and reads them all back. holds() returns the keys of which a disk has a replica.
"""
from failover import FailoverTest, roster, seats, status
from supervised import objects, snapshot, wipe
from timing import real_timeouts
from waiting import wait_for

DISK = "mnt/larder"


def command_for(machine_list):
    return [DISK, "--secret", "secret", "--machines", machine_list]


COMMAND = command_for("10.9.0.1,10.9.0.2,10.9.0.3")


def count_healthy_etcds(machine):
    return sum(member["healthy"] for member in status(machine).get("cluster", {}).get("etcd", []))


class IdentityTest(FailoverTest):
    """Each machine's directory "device" stands for a disk, which is usually mounted on "mnt"."""

    NAMESPACES = ["--net", "--uts", "--mount"]

    def hosts_with_mounted_disks(self, count):
        machines = self.new_hosts(count)
        for machine in machines:
            (machine / "secret").write_text("0123456789abcdef" * 4)
            (machine / "device").mkdir()
            (machine / "mnt").mkdir()
            self.mount(machine)
        return machines

    def copy_token(self, source, target):
        """Unlike the inherited method, this reads the token through the source's own mounts."""
        (target / "token").write_bytes(source.seen(source.home / "security/token").read_bytes())

    def mount(self, machine):
        self.inside(machine, "mount", "--bind", machine / "device", machine / "mnt")

    def stop_and_unmount(self, *machines):
        for machine in machines:
            machine.stop()
            self.inside(machine, "umount", machine / "mnt")

    def start_all(self, machines):
        for machine in machines:
            machine.launch(*COMMAND)
        for machine in machines:
            machine.await_banner()
        self.await_cluster(*machines)

    def filled_cluster(self):
        machines = self.hosts_with_mounted_disks(3)
        self.start_all(machines)
        self.stored = self.fill(machines[0], objects(4))
        return machines


@real_timeouts
class MissingMounts(IdentityTest):
    def test_all_machines_create_a_second_store(self):
        machines = self.filled_cluster()
        first, second, third = machines

        # All machines start without their disks, and create a second store below the mount points.
        self.stop_and_unmount(*machines)
        self.start_all(machines)
        self.fill(first, objects(1, "/second/"))
        index_of_first = snapshot(first / "device/larder/index")
        index_of_second = snapshot(second / "device/larder/index")

        # The first machine is stopped for the mount, and the second is not. Neither changes its real index
        # while another machine still runs the second store.
        first.stop()
        self.mount(first)
        first.launch(*COMMAND)
        first.await_output("runs a different store")
        self.mount(second)
        second.await_output("10.9.0.3:3000 runs a different store")
        self.assertEqual(snapshot(first / "device/larder/index"), index_of_first)
        self.assertEqual(snapshot(second / "device/larder/index"), index_of_second)

        # With the last disk, the real store continues, and no index is set aside as outdated.
        self.mount(third)
        first.await_banner()
        second.await_banner(count=2)
        third.await_banner(count=2)
        self.await_cluster(*machines)
        for machine in machines:
            self.assert_serves(machine)
            self.assertFalse((machine / "device/larder/index.old").exists())

        # The second store is still below the mount points, and does not disturb the real one.
        self.stop_and_unmount(third)
        third.launch(*COMMAND)
        third.await_output("runs a different store")
        self.assert_serves(first)

    def test_a_disk_that_returns_after_its_mount_point_was_refilled_is_set_aside(self):
        machines = self.filled_cluster()
        first, _, third = machines
        self.await_replicas(third, disks=["device/larder"], keys=self.stored)

        # The machine starts without its disk, and is refilled below the mount point.
        self.stop_and_unmount(third)
        banner = third.start(*COMMAND)
        self.assertIn("is refilled", banner)
        self.await_cluster(*machines)

        # The missing disk misses a deletion.
        deleted_key, deleted_content = self.stored.popitem()
        self.soon(lambda: first.request("DELETE", deleted_key), 204)
        self.assert_serves(first)

        # When the disk returns, its outdated volume is set aside, and the deleted object stays deleted.
        third.stop()
        self.mount(third)
        third.launch(*COMMAND)
        third.await_output("was replaced while its disk was missing")
        third.await_banner()
        self.await_cluster(*machines)
        self.await_replicas(third, disks=["device/larder"], keys=self.stored)
        self.assertFalse(third.holds("device/larder", [deleted_key]))
        [old_volume] = (third / "device/larder").glob("volume.old-*")
        self.assertIn(deleted_content, snapshot(old_volume).values())
        self.assertEqual(len(roster(first)["machines"]), 3)


class OneMachine(IdentityTest):
    def test_a_machine_uses_a_disk_that_is_mounted_while_it_waits_for_peers(self):
        [machine] = self.hosts_with_mounted_disks(1)
        machine.start(*command_for(machine.host))
        stored = self.fill(machine, objects(2))
        record_before = machine.record()  # This is its members.json.

        # The machine starts without its disk, and waits for two listed machines that do not exist.
        self.stop_and_unmount(machine)
        machine.launch(*COMMAND)
        machine.await_output("has no store yet")

        self.mount(machine)
        machine.await_banner()

        for identity in ("store", "machine", "self"):
            self.assertEqual(machine.record()[identity], record_before[identity])
        machine.catch_up()
        self.assert_readable(machine, stored)

    def test_a_machine_returns_to_its_store_when_a_mount_covers_one_with_another_secret(self):
        [machine] = self.hosts_with_mounted_disks(1)
        machine.start(DISK, "--listen", "0.0.0.0")
        stored = self.fill(machine, objects(2))
        account = machine.account()

        # Without its disk, the machine creates a second store, with new secrets.
        self.stop_and_unmount(machine)
        machine.start(DISK, "--listen", "0.0.0.0")

        self.mount(machine)
        output = machine.await_banner(count=2)

        self.assertIn("larder is running, with 1 disk", output)
        self.assertEqual(machine.account(), account)
        machine.catch_up()
        self.assert_readable(machine, stored)

    def test_a_machine_notices_that_the_only_master_has_another_store(self):
        first, second = self.hosts_with_mounted_disks(2)
        first.start(*command_for(first.host))
        self.join(second, first)

        # Without its disk, the first machine creates a second store.
        self.stop_and_unmount(first)
        first.launch(*command_for(first.host))
        second.await_output("runs a different store")

        # A new disk cannot join that store with the token of the real one.
        second.stop()
        self.assert_refused(second, ["b", "--token", "token"], "different store from the token's")

    def store_with_a_replaced_disk(self):
        """Returns two machines and their objects, each with one replica. The second machine's disk is
        unmounted and has been replaced, so its replicas are below the mount point."""
        first, second = self.hosts_with_mounted_disks(2)
        first.start(*command_for(first.host), "--replicas", "1")
        self.copy_token(first, second)
        second.start(*COMMAND, "--token", "token")

        self.stop_and_unmount(second)
        second.start(*COMMAND, "--token", "token", "--replace", DISK)
        stored = self.fill(first, objects(30))
        self.assertTrue(second.holds(DISK, stored))
        return first, second, stored

    def check_old_disk_stays_when_mounted(self, machine):
        """Mounts the old disk. It must not be set aside and refilled, because the only replicas are below
        it. Then restarts the machine without that disk."""
        self.mount(machine)
        advice = "some objects have no other available replica"
        wait_for("it has decided", lambda: advice in machine.output() or "volume.old-" in machine.output())
        self.assertEqual(list((machine / "device/larder").glob("volume.old-*")), [])

        self.stop_and_unmount(machine)
        machine.start(*COMMAND)

    def test_a_replaced_disk_stays_while_objects_are_unreadable(self):
        first, second, stored = self.store_with_a_replaced_disk()

        self.check_old_disk_stays_when_mounted(second)

        self.assert_readable(first, stored)

    def test_a_replaced_disk_stays_for_unlinked_objects(self):
        first, second, stored = self.store_with_a_replaced_disk()
        for key in stored:
            self.expect(first.request("UNLINK", key), 204)  # This hides the object, but keeps its file.

        self.check_old_disk_stays_when_mounted(second)

        first.run_larder("verify")  # This fails if a file is missing.


@real_timeouts
class Names(IdentityTest):
    def test_the_machines_take_their_names_from_the_list_one_at_a_time(self):
        machines = self.filled_cluster()
        first, second, third = machines

        # The list changes to the machines' second addresses, which they would not choose themselves.
        for machine, address in ((first, "10.9.0.10"), (second, "10.9.0.20"), (third, "10.9.0.30")):
            self.inside(machine, "ip", "addr", "add", f"{address}/24", "dev", "eth0")
            machine.stop()
        new_command = command_for("10.9.0.10,10.9.0.20,10.9.0.30")

        # The first two are needed for the quorum, so they keep their names.
        for machine in first, second:
            machine.launch(*new_command)
            machine.await_output("one new name at a time")
        wait_for("the first etcd runs", lambda: count_healthy_etcds(first) == 2, every=0.1, ignoring=OSError)
        wait_for("the second etcd runs", lambda: count_healthy_etcds(second) == 2,
                 every=0.1, ignoring=OSError)

        # The third takes its new name, at which the test must now reach it.
        third.host = "10.9.0.30"
        third.launch(*new_command)
        for machine in machines:
            machine.await_banner()
        self.await_cluster(*machines)

        # With a token, an empty machine takes its own place, whether or not it has its listed name yet.
        for machine in third, second:
            machine.stop()
            wipe(machine / "device/larder")
            self.copy_token(first, machine)
            banner = machine.start(*new_command, "--token", "token")
            self.assertIn("is refilled", banner)
            self.await_cluster(*machines)
        self.assertEqual(seats(first), ["10.9.0.1", "10.9.0.2", "10.9.0.30"])
        self.assertEqual(len(roster(first)["machines"]), 3)
        self.assert_serves(third)
