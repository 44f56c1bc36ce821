"""`larder retire` takes a machine with several disks out of a store, and says when failover ends.

found_store() creates a store on a machine's disk "a", and join() adds a machine. The first machine also has the
disks "b" and "c". Machine N is storeN at 10.9.0.N, with its master on port 3000 and its first volume on 3001.
The roster is the store's list of its machines. A machine has a seat if it runs one of the three members of
etcd. await_sole() waits until its first argument has the only master.

`self.stored` has the objects that the store must have. assert_serves() writes one more object through a
machine, and reads them all back.
"""
import signal
import subprocess

from failover import FailoverTest, roster, seats, status
from harness import SLOW, patience
from supervised import LARDER, objects
from timing import racing
from waiting import wait_for


class RetiringTest(FailoverTest):
    def test_from_four_machines_to_two(self):
        first, second, third, fourth = machines = self.new_hosts(4)
        self.found_store(first, "b", "c", "--replicas", "2")
        self.stored = self.fill(first, objects(10))
        self.join(second, first)
        self.assertIn("only master", first.run_larder("retire", "store1", exit_status=1).stderr)

        self.join(third, first)
        self.join(fourth, first)
        self.await_cluster(*machines)
        for machine in machines:
            wait_for("the master knows the volumes' directories",
                     lambda machine=machine: all(volume["dir"] and volume["state"] == "up"
                                                 for volume in machine.volumes()),
                     every=0.1, ignoring=OSError)
        # A command on another machine can name a volume as MACHINE:DIRECTORY.
        self.assertIn("10.9.0.1:", second.run_larder("drain", "--stop", f"store1:{first / 'b'}").stdout)

        # The command runs on the machine that leaves, whose master and seat go away meanwhile. It is
        # interrupted once, and then run again.
        with subprocess.Popen([*first.prefix, LARDER, "--store", first.home, "retire", "store1"],
                              stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as command:
            self.assertIn(b"being moved", command.stdout.readline())
            command.send_signal(signal.SIGINT)
            self.assertNotEqual(command.wait(60 * SLOW * patience()), 0)
        with racing():  # The machine is switched off as soon as the command allows it.
            retired = first.run_larder("retire", "Store1")
        self.assertEqual(retired.stdout.count("the volume is removed"), 3)
        self.assertNotIn("failover", retired.output)
        self.assertTrue(retired.stdout.endswith("Store1 is retired, and may be switched off\n"), retired)

        # The other three machines form the cluster.
        first.stop(signal.SIGKILL)
        self.await_cluster(second, third, fourth)
        self.assertEqual(seats(second), ["10.9.0.2", "10.9.0.3", "10.9.0.4"])
        self.assert_serves(second)
        # The retired machine's name is now unknown, and the refusal names the remaining machines.
        self.assertIn("store2:", second.run_larder("retire", "store1", exit_status=2).stderr)

        # Retiring another machine ends failover, and the command says which machine keeps its master.
        wait_for("the store is ready", lambda: status(fourth).get("ready"), every=0.1, ignoring=OSError)
        with racing():
            # The streams are merged, because the warning must come before everything else.
            transcript = fourth.run_larder("retire", "10.9.0.4", stderr=subprocess.STDOUT).stdout
        self.assertRegex(transcript,
                         r"(?s)^larder: this ends failover.*only \S+ serves clients.*switched off\n$")
        fourth.stop(signal.SIGKILL)
        wait_for("the roster has arrived", lambda: roster(second)["mode"] == "single", ignoring=OSError)
        sole, other = (second, third) if "only 10.9.0.2:" in transcript else (third, second)
        self.await_sole(sole, other)
        self.assert_serves(sole)
