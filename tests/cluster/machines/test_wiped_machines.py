"""Two of three machines are wiped or given up together, and the advice on the way is safe."""
import contextlib
import re
import shutil
import signal

from failover import FailoverTest, recorded_volumes
from supervised import objects, wipe
from timing import racing, real_timeouts

COMMAND = ["--machines", "10.9.0.1,10.9.0.2,10.9.0.3", "--secret", "secret", "a"]
HARMFUL = "--lost|--db|Use another master|add-volume"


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

    def piped_status(self, machine, text):
        return machine.until(f"the status says '{text}'", lambda: next(
            (said for said in [machine.larder("status", status=None)] if text in said), None))

    def wipe_and_take_over(self, survivor, wiped, *options):
        for machine in wiped:
            machine.stop(signal.SIGKILL)
            wipe(machine / "a")
        for machine in wiped:
            machine.launch(*COMMAND)
        advice = self.piped_status(survivor, "2 volumes are foreign")
        survivor.stop()
        wiped[0].stop()
        self.assertIn("take over on a machine that has kept its data",
                      wiped[0].run(*COMMAND, "--setup-only", "--sole-master", status=1))
        wiped[0].launch(*COMMAND)
        survivor.run(*COMMAND, "--setup-only", "--sole-master", *options)
        with racing():  # The store cannot settle before it is reconciled.
            survivor.start(*COMMAND)
            survivor.larder("verify", "--repair", "--without", "store1,store2")
        for machine in wiped:
            machine.await_banner()
        self.await_cluster(survivor, *wiped)
        return advice

    @real_timeouts
    def test_refilling_and_the_piped_advice(self):
        first, second, third = self.start_store()
        advice = self.wipe_and_take_over(third, [first, second])
        third.larder("repair", "--wait")
        for machine in first, second:
            self.await_replicas(machine, "a", self.stored)
        self.assert_serves(first)

        third.stop(signal.SIGKILL)
        advice += self.piped_status(first, "1 volume is down")
        for machine in first, second:
            machine.stop(signal.SIGKILL)
        for machine in second, third:
            shutil.rmtree(machine / "a/index")
            machine.launch(*COMMAND)
        advice += self.piped_status(third, "has no index of the store yet")
        self.assertEqual(re.findall(HARMFUL, advice), [], advice)

    @real_timeouts
    def test_giving_up_both_after_they_have_received_objects(self):
        *wiped, survivor = machines = self.start_store()
        self.wipe_and_take_over(survivor, wiped, "--replicas", "1")
        survivor.until("the objects have moved", lambda: any(
            volumes and not any(survivor.host in volume for volume in volumes)
            for volumes in (recorded_volumes(survivor, key) for key in self.stored)))
        with racing(), contextlib.ExitStack() as stack:
            for machine in machines:  # The supervisors are to see both removals at once.
                machine.server.pause()
                stack.callback(machine.server.resume)
            for name in "store1", "store2":
                survivor.larder("remove-volume", "--lost", "--yes", name)
        self.await_sole(survivor, *wiped)
        self.assert_serves(survivor)
