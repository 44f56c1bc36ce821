"""A machine of a cluster runs only its volumes while the disk with its index is missing.

Each machine keeps its index on the disk "a". The first two also have a disk "b", whose volume server has port
3002. A machine prints its banner again whenever it has restarted its programs, which await_banner(count=2)
waits for. parts() names the programs that a machine runs, with each volume server under the name of its disk.
snapshot() returns the contents of a directory.

`self.stored` has the objects that the store must have. assert_serves() writes one more object through a
machine, and reads them all back.
"""
from command_runner import ANY
from failover import FailoverTest
from supervised import snapshot, wipe
from timing import racing, real_timeouts
from waiting import wait_for


class MissingDisk(FailoverTest):
    def assert_runs_only_volumes(self, machine, *, healthy_peer):
        """`machine` lacks its disk "a", but has its disk "b"."""
        self.assertIn("runs only the volume servers", machine.output())
        programs = machine.parts()
        self.assertIn("b", programs)
        for program in ("master", "etcd", "console"):
            self.assertNotIn(program, programs)

        # The store still uses the second disk.
        def second_disk_is_up():
            return any(volume["address"] == f"{machine.host}:3002" and volume["state"] == "up"
                       for volume in healthy_peer.volumes())

        wait_for("the second disk is in use", second_disk_is_up, every=0.1, ignoring=OSError)
        self.assert_serves(healthy_peer)

        # Commands on the machine still reach the store, and do not advise a takeover.
        def run_status():
            return machine.run_larder("status", exit_status=ANY)

        wait_for("the status shows the store", lambda: f"{healthy_peer.host}:3001" in run_status().stdout,
                 every=0.1)
        self.assertNotIn("--sole-master", run_status().output)

        # A command that names the missing disk says what is wrong.
        refusal = machine.run_larder("--store", machine / "a", "status", exit_status=2)
        self.assertIn("its disk is missing", refusal.stderr)

        # Nothing is written to the empty mount point, and nothing moves to the other disk.
        self.assertEqual(snapshot(machine / "a"), {})
        for name in ("index", "etcd", "security"):
            self.assertFalse((machine / "b" / name).exists(), name)

    def assert_recovers(self, machine, machines):
        """Checks that the machine uses its disk "a" again, and that a repair makes the store healthy."""
        self.await_cluster(*machines)
        self.assertEqual(machine.home, machine / "a")
        wait_for("all volumes are up", lambda: {volume["state"] for volume in machine.volumes()} == {"up"},
                 every=0.1, ignoring=OSError)

        machine.run_larder("repair", "--wait")
        self.assert_serves(machine)
        wait_for("the store is healthy", lambda: not machine.admin("status")["problems"],
                 every=0.1, ignoring=OSError)

    @real_timeouts
    def test_a_machine_recovers_when_its_disk_is_mounted_or_replaced(self):
        machines = self.new_hosts(3)
        first, second, third = machines
        self.stored = {}
        self.found_store(first, "b")
        self.join(second, first, "b")
        self.join(third, first)
        self.await_cluster(*machines)
        self.assert_serves(first)

        # The machine that created the store reboots without its first disk.
        first.stop()
        (first / "a").rename(first / "away")
        (first / "a").mkdir()
        with racing():  # The harness must not wait for this machine's master, because it has none.
            first.start("a", "b")
        self.assert_runs_only_volumes(first, healthy_peer=third)

        # The disk is mounted later. The machine uses its index again, and has not renamed it as outdated.
        (first / "away").rename(first / "a")
        first.await_banner(count=2)
        self.assert_recovers(first, machines)
        self.assertFalse((first / "a/index.old").exists())

        # The first disk of another machine dies while it runs.
        (second / "a").rename(second / "dead")
        (second / "a").mkdir()
        second.await_banner(count=2)
        self.assert_runs_only_volumes(second, healthy_peer=third)

        # The machine cannot take over with an empty disk. The disk is replaced as the manual says.
        second.stop()
        self.assert_refused(second, ["a", "b", "--sole-master"], "but it is empty")
        second.run("a", "b", "--setup-only", "--replace", "a")
        second.start("a", "b")
        self.assert_recovers(second, machines)

        # A machine whose second disk is missing keeps its master.
        first.stop()
        wipe(first / "b")
        banner = first.start("a", "b")
        self.assertNotIn("runs only", banner)
        self.await_cluster(*machines)
        self.assert_serves(first)
        self.assertEqual(snapshot(first / "b"), {})
