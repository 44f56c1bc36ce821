"""`larder retire` takes a machine with several disks out of a store, and says when failover ends.

found_store() creates a store on a machine's disk "a", and join() adds a machine. The first machine also has
the disks "b" and "c". Machine N is storeN at 10.9.0.N, with its master on port 3000 and its first volume on
3001. The roster is the store's list of its machines. A machine has a seat if it runs one of the three members
of etcd. await_sole() waits until its first argument has the only master.

`self.stored` has the objects that the store must have. assert_serves() writes one more object through a
machine, and reads them all back.
"""
import signal
import subprocess
from functools import partial

from failover import FailoverTest, roster, seats, status
from harness import SLOW, patience
from supervised import LARDER, objects
from timing import racing
from waiting import wait_for


def knows_all_directories(machine):
    return all(volume["dir"] and volume["state"] == "up" for volume in machine.volumes())


class RetiringTest(FailoverTest):
    def test_a_store_shrinks_from_four_machines_to_two(self):
        machines = self.new_hosts(4)
        first, second, third, fourth = machines
        self.found_store(first, "b", "c", "--replicas", "2")
        self.stored = self.fill(first, objects(10))

        # With two machines, the first has the only master, and cannot retire.
        self.join(second, first)
        refusal = first.run_larder("retire", "store1", exit_status=1)
        self.assertIn("only master", refusal.stderr)

        # With four machines, there is a cluster.
        self.join(third, first)
        self.join(fourth, first)
        self.await_cluster(*machines)
        for machine in machines:
            wait_for("the master knows the volumes' directories", partial(knows_all_directories, machine),
                     every=0.1, ignoring=OSError)

        # A command on another machine can name a volume as MACHINE:DIRECTORY.
        drain = second.run_larder("drain", "--stop", f"store1:{first / 'b'}")
        self.assertIn("10.9.0.1:", drain.stdout)

        # The first machine begins to retire, but the command is interrupted.
        with subprocess.Popen([*first.prefix, LARDER, "--store", first.home, "retire", "store1"],
                              stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as command:
            self.assertIn(b"being moved", command.stdout.readline())
            command.send_signal(signal.SIGINT)
            exit_status = command.wait(timeout=60 * SLOW * patience())
        self.assertNotEqual(exit_status, 0)

        # A second run removes all three disks, although its own machine loses its master and seat meanwhile.
        with racing():  # The machine is switched off as soon as the command allows it.
            retired = first.run_larder("retire", "Store1")
        self.assertEqual(retired.stdout.count("the volume is removed"), 3)
        self.assertNotIn("failover", retired.output)
        self.assertTrue(retired.stdout.endswith("Store1 is retired, and may be switched off\n"), retired)

        # The other three machines form the cluster.
        first.stop(signal.SIGKILL)
        self.await_cluster(second, third, fourth)
        self.assertEqual(seats(second), [second.host, third.host, fourth.host])
        self.assert_serves(second)

        # The retired machine's name is now unknown, and the refusal names the remaining machines.
        refusal = second.run_larder("retire", "store1", exit_status=2)
        self.assertIn("store2:", refusal.stderr)

        # Retiring another machine ends failover, and the command says which machine keeps its master.
        wait_for("the store is ready", lambda: status(fourth).get("ready"), every=0.1, ignoring=OSError)
        with racing():
            # The streams are merged, because the warning must come before everything else.
            transcript = fourth.run_larder("retire", "10.9.0.4", stderr=subprocess.STDOUT).stdout
        self.assertRegex(transcript,
                         r"(?s)^larder: this ends failover.*only \S+ serves clients.*switched off\n$")

        # The machine that the command has named is the one that serves.
        fourth.stop(signal.SIGKILL)
        wait_for("the roster has arrived", lambda: roster(second)["mode"] == "single", ignoring=OSError)
        [sole] = [machine for machine in (second, third) if f"only {machine.host}:" in transcript]
        [other] = [machine for machine in (second, third) if machine is not sole]
        self.await_sole(sole, other)
        self.assert_serves(sole)
