"""A machine that has been down for longer than --down-after still counts as down.

The roster is the store's list of its machines. A machine has a seat if it runs one of the three members of
etcd. A spare is a machine without a seat. After --down-after, the status calls a volume "lost" instead of
"down", and the seat of a dead machine moves to a spare. await_sole() waits until its first argument has the
only master. assert_serves() writes an object through a machine, and reads all objects back.
"""
import json
import signal

from failover import FailoverTest, roster, seats
from timing import racing, real_timeouts
from waiting import wait_for


@real_timeouts
class LongOutages(FailoverTest):
    def cluster_with_a_dead_spare(self):
        """Returns the three machines with seats in etcd, the running spare, and the dead spare, whose
        volume is lost. The dead spare would be the first choice for a seat."""
        machines = self.new_hosts(5)
        for machine in machines:
            machine.more["master"] = ["--down-after=8s"]
        first, second, third = self.start_cluster(*machines[:3])
        spares = machines[3:]
        for machine in spares:
            self.join(machine, first)
        self.await_cluster(*machines)
        self.assertEqual(seats(first), [first.host, second.host, third.host])

        # The search for a spare begins at a place in the roster that depends on the number of the log.
        hosts = [entry["address"].rpartition(":")[0] for entry in roster(first)["machines"]]
        search_start = roster(first)["log"]

        def place_in_search(machine):
            return (hosts.index(machine.host) - search_start) % len(machines)

        def a_volume_is_lost():
            response = first.request("GET", "/admin/volumes")
            if response.status != 200:
                return False
            return any(volume["state"] == "lost" for volume in json.loads(response.body)["volumes"])

        dead, spare = sorted(spares, key=place_in_search)
        dead.stop(signal.SIGKILL)
        wait_for("the volume is lost", a_volume_is_lost, every=0.1, ignoring=OSError)
        return first, second, third, spare, dead

    def assert_seat_moves(self, *, source, target, unchanged):
        """Checks that the cluster remains, and that `target` gets the seat of the dead machine `source`."""
        observer = unchanged[0]
        wait_for("the roster changes",
                 lambda: source.host not in seats(observer) or roster(observer)["mode"] != "cluster",
                 ignoring=OSError)
        self.assertEqual(roster(observer)["mode"], "cluster")
        self.assertCountEqual(seats(observer), [machine.host for machine in (*unchanged, target)])

    def test_a_seat_moves_to_a_machine_that_is_running(self):
        first, second, third, spare, _ = self.cluster_with_a_dead_spare()

        third.stop(signal.SIGKILL)

        self.assert_seat_moves(source=third, target=spare, unchanged=[first, second])
        self.await_cluster(first, second, spare)
        self.assert_serves(spare)

    def test_the_cluster_dissolves_only_when_all_machines_are_back(self):
        first, second, third, spare, dead = self.cluster_with_a_dead_spare()
        with racing():  # The harness must not wait for a change that cannot happen yet.
            spare.restart("a", "--no-failover")
        wait_for("the roster has the choice", lambda: not roster(first)["failover"], ignoring=OSError)

        # The move of a seat shows that the leader has considered the choice, and has kept the cluster.
        third.stop(signal.SIGKILL)
        self.assert_seat_moves(source=third, target=spare, unchanged=[first, second])
        # The first machine keeps its master only if it is up, so it must finish the move first.
        self.await_cluster(first, second, spare)

        for machine in (third, dead):
            machine.launch("a")
        self.await_sole(first, second, third, spare, dead)
        self.assert_serves(first)
