"""Two of three machines are wiped or given up together, and the advice on the way is safe.

The status calls a wiped volume "foreign". In a takeover, `larder server --sole-master` continues the store
from the survivor's index, which `larder verify --repair` then reconciles with the disks. To give up a machine
is to tell the store that it will not return. await_sole() waits until its first argument has the only master.

`self.stored` has the objects that the store must have. assert_serves() writes one more object through a
machine, and reads them all back.
"""
import contextlib
import shutil
import signal

from command_runner import ANY
from failover import FailoverTest, recorded_volumes
from supervised import objects, wipe
from timing import racing, real_timeouts
from waiting import wait_for

COMMAND = ["--machines", "10.9.0.1,10.9.0.2,10.9.0.3", "--secret", "secret", "a"]
# The status must suggest none of these options and steps during the outages below.
HARMFUL_ADVICE = "--lost|--db|Use another master|add-volume"


class WipedMachines(FailoverTest):
    def start_store(self):
        machines = self.new_hosts(3)
        for machine in machines:
            (machine / "secret").write_text("0123456789abcdef" * 4)
            machine.launch(*COMMAND)
        for machine in machines:
            machine.await_banner()
        self.await_cluster(*machines)
        self.stored = self.fill(machines[0], objects(20))
        machines[0].settle()
        return machines

    def await_piped_status(self, machine, text):
        """Waits until the status, which is not on a terminal, has the text. Returns all of its output."""
        def output_if_complete():
            status = machine.run_larder("status", exit_status=ANY)
            return text in status.stdout and status.output

        return wait_for(f"the status says '{text}'", output_if_complete, every=0.1)

    def wipe_and_restart(self, *machines):
        for machine in machines:
            machine.stop(signal.SIGKILL)
            wipe(machine / "a")
        for machine in machines:
            machine.launch(*COMMAND)

    def await_harmless_advice(self, machine, outage):
        """Waits until the piped status names the outage, and checks its advice."""
        self.assertNotRegex(self.await_piped_status(machine, outage), HARMFUL_ADVICE)

    def take_over(self, survivor, *options, wiped):
        """Continues the store from the survivor, and waits until the wiped machines have rejoined."""
        survivor.stop()

        # A wiped machine may not take over.
        wiped[0].stop()
        refusal = wiped[0].run(*COMMAND, "--setup-only", "--sole-master", status=1)
        self.assertIn("take over on a machine that has kept its data", refusal)
        wiped[0].launch(*COMMAND)

        survivor.run(*COMMAND, "--setup-only", "--sole-master", *options)
        with racing():  # The store cannot settle before it is reconciled.
            survivor.start(*COMMAND)
            survivor.run_larder("verify", "--repair", "--without", "store1,store2")
        for machine in wiped:
            machine.await_banner()
        self.await_cluster(survivor, *wiped)

    @real_timeouts
    def test_refilling_and_the_piped_advice(self):
        first, second, third = self.start_store()

        # Two machines are wiped.
        self.wipe_and_restart(first, second)
        self.await_harmless_advice(third, "2 volumes are foreign")

        # After a takeover, they are refilled.
        self.take_over(third, wiped=[first, second])
        third.run_larder("repair", "--wait")
        for machine in first, second:
            self.await_replicas(machine, disks=["a"], keys=self.stored)
        self.assert_serves(first)

        # The advice is also safe when one machine is down.
        third.stop(signal.SIGKILL)
        self.await_harmless_advice(first, "1 volume is down")

        # It is also safe when the running machines have no index.
        for machine in first, second:
            machine.stop(signal.SIGKILL)
        for machine in second, third:
            shutil.rmtree(machine / "a/index")
            machine.launch(*COMMAND)
        self.await_harmless_advice(third, "has no index of the store yet")

    @real_timeouts
    def test_giving_up_both_refilled_machines_loses_no_object(self):
        machines = self.start_store()
        *wiped, survivor = machines
        self.wipe_and_restart(*wiped)
        self.await_piped_status(survivor, "2 volumes are foreign")
        self.take_over(survivor, "--replicas", "1", wiped=wiped)

        # With --replicas 1, some objects move to the refilled machines.
        def has_left_the_survivor(key):
            volumes = recorded_volumes(survivor, key)
            return volumes and not any(survivor.host in volume for volume in volumes)

        wait_for("the objects have moved", lambda: any(map(has_left_the_survivor, self.stored)),
                 every=0.1, ignoring=OSError)

        # Both are then given up.
        with racing(), contextlib.ExitStack() as stack:
            for machine in machines:  # The supervisors are to see both removals at once.
                machine.server.pause()
                stack.callback(machine.server.resume)
            for name in "store1", "store2":
                survivor.run_larder("remove-volume", "--lost", "--allow-loss", name)

        self.await_sole(survivor, *wiped)
        self.assert_serves(survivor)
