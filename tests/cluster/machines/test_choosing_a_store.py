"""An empty machine joins the right store, although --machines lists one that runs a second store.

The machines run like the pods of the Helm chart, each with the disk "a". `self.pods` has those that launch()
lists in --machines. install() sets that list and starts a store.

`self.stored` has the objects that the store must have. assert_serves() writes one more object through a
machine, and reads them all back. The roster is the store's list of its machines. A machine's members.json,
which record() returns, names its store.
"""
import json

from failover import roster
from orchestrated import OrchestratedTest
from supervised import objects, wipe
from timing import real_timeouts
from waiting import wait_for


@real_timeouts
class SecondStore(OrchestratedTest):
    def install_beside_a_second_store(self, spares=0):
        """Returns the store's three machines, followed by the spares, which have not started.

        Sets `self.store_id`, `self.stored` and `self.outsider`, the only machine of the second store. That
        machine is first in `self.pods`.
        """
        self.outsider, *machines = self.new_pods(1 + 3 + spares)

        self.install(machines[:3])
        self.stored = self.fill(machines[0], objects(4))
        self.store_id = machines[0].record()["store"]

        self.install([self.outsider])
        self.pods = [self.outsider, *machines]
        return machines

    def assert_joins_the_right_store(self, machine):
        members_file = machine / "a/members.json"
        record = wait_for("the machine has chosen", members_file.read_text, ignoring=OSError)
        self.assertEqual(json.loads(record)["store"], self.store_id)

        machine.await_banner()
        self.assertEqual(len(roster(self.outsider)["machines"]), 1)  # The second store has not grown.
        self.assert_serves(machine)

    def assert_waits(self, machine):
        """Checks that the empty machine writes nothing to its disk, and says why it waits."""
        disk = machine / "a"
        wait_for("the machine waits or joins",
                 lambda: any(disk.iterdir()) or "its store does not know this machine" in machine.output())
        self.assertEqual(list(disk.iterdir()), [])

    def test_a_wiped_machine_and_a_new_one_join_the_larger_store(self):
        first, second, third, new = self.install_beside_a_second_store(spares=1)

        self.restart_with_empty_disks(third)
        self.assert_joins_the_right_store(third)
        self.await_cluster(first, second, third)

        self.launch(new)
        self.assert_joins_the_right_store(new)

    def test_a_wiped_machine_waits_while_its_store_is_down(self):
        first, second, third = self.install_beside_a_second_store()
        for machine in (first, second, third):
            machine.stop()
        wipe(third / "a")

        self.launch(third)
        self.assert_waits(third)

        self.launch(first, second)
        self.assert_joins_the_right_store(third)

    def test_a_wiped_machine_waits_if_the_peers_are_tied(self):
        first, second, third = self.install_beside_a_second_store()
        self.pods.remove(second)  # It keeps running, but --machines no longer lists it.
        first.stop()

        # Of the two other listed machines, one is down and the other runs the second store.
        self.restart_with_empty_disks(third)
        self.assert_waits(third)
        self.assertIn(f"may belong to a store on {first.host}:3000. Start", third.output())

        self.launch(first)
        self.assert_joins_the_right_store(third)


@real_timeouts
class Growth(OrchestratedTest):
    def test_the_second_machine_joins_once_the_third_has_started(self):
        """Until then, the second machine sees the same as a wiped one whose peers are tied."""
        machines = self.new_pods(3)
        first, second, third = machines
        self.install([first])
        self.stored = self.fill(first, objects(4))

        self.pods = machines
        self.launch(second)
        second.await_output("its store does not know this machine")

        self.launch(third)
        for machine in second, third:
            machine.await_banner()
        self.await_cluster(*machines)
        self.assert_serves(second)
