"""Machines that start without their disks, or with other names, neither damage their store nor leave it.

Machine N is storeN at 10.9.0.N, with its master on port 3000 and its first volume on 3001. If its disk is not
mounted, a machine writes to the bare mount point, and a later mount hides those files. await_banner(2) waits
until a running `larder server` has started a store for the second time. snapshot() returns the contents of a
directory. A volume is set aside by renaming it to volume.old-TIME.

The roster is the store's list of its machines. A machine has a seat if it runs one of the three members of
etcd. `self.stored` has the objects that the store must have. assert_serves() writes one more object through a
machine, and reads them all back. holds() returns the keys of which a disk has a replica.
"""
from failover import FailoverTest, roster, seats, status
from supervised import objects, snapshot, wipe
from timing import real_timeouts
from waiting import wait_for

DISK = "mnt/larder"
ADDRESSES = "10.9.0.1,10.9.0.2,10.9.0.3"


def command_for(machine_list):
    return [DISK, "--secret", "secret", "--machines", machine_list]


def count_healthy_etcds(machine):
    return sum(member["healthy"] for member in status(machine).get("cluster", {}).get("etcd", []))


class IdentityTest(FailoverTest):
    """Each machine's directory "device" stands for a disk, which is usually mounted on "mnt"."""

    NAMESPACES = ["--net", "--uts", "--mount"]
    command = command_for(ADDRESSES)

    def prepared_hosts(self, count):
        machines = self.new_hosts(count)
        for machine in machines:
            (machine / "secret").write_text("0123456789abcdef" * 4)
            (machine / "device").mkdir()
            (machine / "mnt").mkdir()
            self.mount(machine)
        return machines

    def copy_token(self, source, target):
        (target / "token").write_bytes(source.seen(source.home / "security/token").read_bytes())

    def mount(self, machine):
        self.inside(machine, "mount", "--bind", machine / "device", machine / "mnt")

    def unmount(self, *machines):
        for machine in machines:
            machine.stop()
            self.inside(machine, "umount", machine / "mnt")

    def start_all(self, machines):
        for machine in machines:
            machine.launch(*self.command)
        for machine in machines:
            machine.await_banner()
        self.await_cluster(*machines)

    def filled_cluster(self):
        machines = self.prepared_hosts(3)
        self.start_all(machines)
        self.stored = self.fill(machines[0], objects(4))
        return machines


@real_timeouts
class MissingMounts(IdentityTest):
    def test_all_machines_create_a_second_store(self):
        first, second, third = machines = self.filled_cluster()
        self.unmount(*machines)
        self.start_all(machines)
        self.fill(first, objects(1, "/second/"))

        # The first machine is stopped for the mount, and the others are not.
        before = [snapshot(machine / "device/larder/index") for machine in (first, second)]
        first.stop()
        self.mount(first)
        first.launch(*self.command)
        first.await_output("runs a different store")
        self.mount(second)
        second.await_output("10.9.0.3:3000 runs a different store")
        self.assertEqual([snapshot(machine / "device/larder/index") for machine in (first, second)], before)
        self.mount(third)
        for machine in machines:
            machine.await_banner(1 if machine is first else 2)
        self.await_cluster(*machines)
        for machine in machines:
            self.assert_serves(machine)
            self.assertFalse((machine / "device/larder/index.old").exists())

        # The second store is still below the mount points, and does not disturb the real one.
        self.unmount(third)
        third.launch(*self.command)
        third.await_output("runs a different store")
        self.assert_serves(first)

    def test_one_machine_refills_its_mount_point(self):
        first, _, third = machines = self.filled_cluster()
        self.await_replicas(third, ["device/larder"], self.stored)

        # The machine starts without its disk, and is refilled below the mount point.
        self.unmount(third)
        self.assertIn("is refilled", third.start(*self.command))
        self.await_cluster(*machines)
        deleted, _ = self.stored.popitem()
        self.soon(lambda: first.request("DELETE", deleted), 204)
        self.assert_serves(first)

        # When the disk returns, its outdated volume is set aside, and the deleted object stays deleted.
        third.stop()
        self.mount(third)
        third.launch(*self.command)
        third.await_output("was replaced while its disk was missing")
        third.await_banner()
        self.await_cluster(*machines)
        self.await_replicas(third, ["device/larder"], self.stored)
        self.assertFalse(third.holds("device/larder", [deleted]))
        [old] = (third / "device/larder").glob("volume.old-*")
        self.assertIn(f"content {deleted}".encode(), snapshot(old).values())
        self.assertEqual(len(roster(first)["machines"]), 3)


class OneMachine(IdentityTest):
    def test_a_mount_appears_during_the_wait_for_peers(self):
        [machine] = self.prepared_hosts(1)
        machine.start(*command_for(machine.host))
        stored, before = self.fill(machine, objects(2)), machine.record()

        self.unmount(machine)
        machine.launch(*self.command)
        machine.await_output("has no store yet")
        self.mount(machine)
        machine.await_banner()
        for name in "store", "machine", "self":
            self.assertEqual(machine.record()[name], before[name])
        machine.catch_up()
        self.assert_readable(machine, stored)

    def test_a_mount_covers_a_store_with_another_secret(self):
        [machine] = self.prepared_hosts(1)
        machine.start(DISK, "--listen", "0.0.0.0")
        stored, account = self.fill(machine, objects(2)), machine.account()

        self.unmount(machine)
        machine.start(DISK, "--listen", "0.0.0.0")
        self.mount(machine)
        self.assertIn("larder is running, with 1 disk", machine.await_banner(2))
        self.assertEqual(machine.account(), account)
        machine.catch_up()
        self.assert_readable(machine, stored)

    def test_the_only_master_has_another_store(self):
        first, second = self.prepared_hosts(2)
        command = command_for(first.host)
        first.start(*command)
        self.join(second, first)
        self.unmount(first)
        first.launch(*command)
        second.await_output("runs a different store")
        second.stop()
        self.assert_refused(second, ["b", "--token", "token"], "different store from the token's")

    def cover_last_replicas(self, unlinks):
        """A replaced disk is mounted over its successor, and then unmounted again. Returns the first
        machine and the objects, which are unlinked (hidden, but not deleted) if `unlinks` is set."""
        first, second = self.prepared_hosts(2)
        first.start(*command_for(first.host), "--replicas", "1")
        self.copy_token(first, second)
        second.start(*self.command, "--token", "token")

        self.unmount(second)
        second.start(*self.command, "--token", "token", "--replace", DISK)
        stored = self.fill(first, objects(30))
        self.assertTrue(second.holds(DISK, stored))
        for key in stored if unlinks else ():
            self.expect(first.request("UNLINK", key), 204)

        # The old disk must not be set aside and refilled, because the only replicas are below it.
        self.mount(second)
        advice = "some objects have no other available replica"
        wait_for("it has decided", lambda: advice in second.output() or "volume.old-" in second.output())
        self.assertFalse(list((second / "device/larder").glob("volume.old-*")))

        self.unmount(second)
        second.start(*self.command)
        return first, stored

    def test_a_replaced_disk_stays_while_objects_are_unreadable(self):
        self.assert_readable(*self.cover_last_replicas(unlinks=False))

    def test_a_replaced_disk_stays_for_unlinked_objects(self):
        first, _ = self.cover_last_replicas(unlinks=True)
        first.run_larder("verify")


@real_timeouts
class Names(IdentityTest):
    def test_the_list_decides(self):
        """The list has the machines' second addresses, which they would not choose."""
        first, second, third = machines = self.filled_cluster()
        for machine in machines:
            self.inside(machine, "ip", "addr", "add", f"{machine.host}0/24", "dev", "eth0")  # 10.9.0.N0
            machine.stop()
        self.command = command_for("10.9.0.10,10.9.0.20,10.9.0.30")

        # The first two are needed for the quorum, so they keep their names.
        for machine in first, second:
            machine.launch(*self.command)
            machine.await_output("one new name at a time")
        for machine in first, second:
            wait_for("its etcd runs", lambda machine=machine: count_healthy_etcds(machine) == 2,
                     every=0.1, ignoring=OSError)

        third.host = "10.9.0.30"
        third.launch(*self.command)
        for machine in machines:
            machine.await_banner()
        self.await_cluster(*machines)

        # With a token, an empty machine takes its own place, whether or not it has its listed name yet.
        for machine in third, second:
            machine.stop()
            wipe(machine / "device/larder")
            self.copy_token(first, machine)
            self.assertIn("is refilled", machine.start(*self.command, "--token", "token"))
            self.await_cluster(*machines)
        self.assertEqual(seats(first), ["10.9.0.1", "10.9.0.2", "10.9.0.30"])
        self.assertEqual(len(roster(first)["machines"]), 3)
        self.assert_serves(third)
