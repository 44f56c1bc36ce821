"""A machine of a cluster runs only its volumes while the disk with its index is missing.

Each machine keeps its index on the disk "a". The first two also have a disk "b", whose volume server has port
3002. A machine prints its banner again whenever it has restarted its programs, which await_banner(2) waits
for. snapshot() returns the contents of a directory.

`self.stored` has the objects that the store must have. assert_serves() writes one more object through a
machine, and reads them all back.
"""
from command_runner import ANY
from failover import FailoverTest
from supervised import snapshot, wipe
from timing import racing, real_timeouts
from waiting import wait_for


class MissingDisk(FailoverTest):
    def assert_runs_only_volumes(self, machine, other):
        """`machine` lacks its disk "a", but has its disk "b". `other` is a healthy machine."""
        self.assertIn("runs only the volume servers", machine.output())
        self.assertEqual({"b", "master", "etcd", "console"} & set(machine.parts()), {"b"})
        address = f"{machine.host}:3002"
        wait_for("the second disk is in use",
                 lambda: any(volume["address"] == address and volume["state"] == "up"
                             for volume in other.volumes()), every=0.1, ignoring=OSError)
        self.assert_serves(other)

        # Commands on the machine still reach the store.
        wait_for("the status shows the store",
                 lambda: f"{other.host}:3001" in machine.run_larder("status", exit_status=ANY).stdout,
                 every=0.1)
        self.assertNotIn("--sole-master", machine.run_larder("status", exit_status=ANY).output)
        self.assertIn("its disk is missing",
                      machine.run_larder("--store", machine / "a", "status", exit_status=2).stderr)

        # Nothing is written to the empty mount point, and nothing moves to the other disk.
        self.assertEqual(snapshot(machine / "a"), {})
        for name in ("index", "etcd", "security"):
            self.assertFalse((machine / "b" / name).exists(), name)

    def assert_healthy(self, machine, machines):
        self.await_cluster(*machines)
        self.assertEqual(machine.home, machine / "a")
        wait_for("all volumes are up", lambda: {volume["state"] for volume in machine.volumes()} == {"up"},
                 every=0.1, ignoring=OSError)
        machine.run_larder("repair", "--wait")
        self.assert_serves(machine)
        wait_for("the store is healthy", lambda: not machine.admin("status")["problems"],
                 every=0.1, ignoring=OSError)

    @real_timeouts
    def test_mounting_and_replacing_the_first_disk(self):
        first, second, third = machines = self.new_hosts(3)
        self.found_store(first, "b")
        self.stored = {}
        self.join(second, first, "b")
        self.join(third, first)
        self.await_cluster(*machines)
        self.assert_serves(first)

        # The machine that created the store reboots without its first disk, which is mounted later.
        first.stop()
        (first / "a").rename(first / "away")
        (first / "a").mkdir()
        with racing():  # The harness must not wait for this machine's master, because it has none.
            first.start("a", "b")
        self.assert_runs_only_volumes(first, third)
        (first / "away").rename(first / "a")
        first.await_banner(2)
        self.assert_healthy(first, machines)
        # The machine still uses its index, and has not renamed it as outdated.
        self.assertFalse((first / "a/index.old").exists())

        # The first disk of another machine dies while it runs, and is replaced as the manual says.
        (second / "a").rename(second / "dead")
        (second / "a").mkdir()
        second.await_banner(2)
        self.assert_runs_only_volumes(second, third)
        second.stop()
        self.assert_refused(second, ["a", "b", "--sole-master"], "but it is empty")
        second.run("a", "b", "--setup-only", "--replace", "a")
        second.start("a", "b")
        self.assert_healthy(second, machines)

        # A machine whose second disk is missing keeps its master.
        first.stop()
        wipe(first / "b")
        self.assertNotIn("runs only", first.start("a", "b"))
        self.await_cluster(*machines)
        self.assert_serves(first)
        self.assertEqual(snapshot(first / "b"), {})
