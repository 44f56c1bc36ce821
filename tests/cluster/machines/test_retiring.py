"""`larder retire` takes a machine with several disks out of a store, and says when failover ends."""
import signal
import subprocess

from failover import FailoverTest, roster, seats, status
from harness import SLOW, patience
from supervised import LARDER, objects
from timing import racing


class RetiringTest(FailoverTest):
    def test_from_four_machines_to_two(self):
        first, second, third, fourth = machines = self.new_hosts(4)
        self.found(first, "b", "c", "--replicas", "2")
        self.stored = self.fill(first, objects(10))
        self.join(second, first)
        self.assertIn("only master", first.larder("retire", "store1", status=1))
        self.join(third, first)
        self.join(fourth, first)
        self.await_cluster(*machines)
        for machine in machines:
            machine.until("the volumes have said where they are", lambda machine=machine: all(
                volume["dir"] and volume["state"] == "up" for volume in machine.volumes()))
        self.assertIn("10.9.0.1:", second.larder("drain", "--stop", f"store1:{first / 'b'}"))

        # The command runs on the machine that leaves, whose master and seat go away meanwhile.
        with subprocess.Popen([*first.prefix, LARDER, "--store", first.home, "retire", "store1"],
                              stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as command:
            self.assertIn(b"being moved", command.stdout.readline())
            command.send_signal(signal.SIGINT)
            self.assertNotEqual(command.wait(60 * SLOW * patience()), 0)
        with racing():  # The machine is switched off as soon as the command allows it.
            said = first.larder("retire", "Store1")
        self.assertEqual(said.count("the volume is removed"), 3)
        self.assertNotIn("failover", said)
        self.assertTrue(said.endswith("Store1 is retired, and may be switched off\n"), said)
        first.stop(signal.SIGKILL)
        self.await_cluster(second, third, fourth)
        self.assertEqual(seats(second), ["10.9.0.2", "10.9.0.3", "10.9.0.4"])
        self.assert_serves(second)
        self.assertIn("store2:", second.larder("retire", "store1", status=2))

        fourth.until("the store is ready", lambda: status(fourth).get("ready"))
        with racing():
            said = fourth.larder("retire", "10.9.0.4")
        self.assertRegex(said, r"(?s)^larder: this ends failover.*only \S+ serves clients.*switched off\n$")
        fourth.stop(signal.SIGKILL)
        second.until("the roster has arrived", lambda: roster(second)["mode"] == "single")
        sole, other = (second, third) if "only 10.9.0.2:" in said else (third, second)
        self.await_sole(sole, other)
        self.assert_serves(sole)
