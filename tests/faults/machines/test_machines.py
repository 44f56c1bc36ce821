"""Three machines are killed, frozen, cut off and lose power, one at a time, under S3 and native load.

The clients' history must be linearizable, and boto3 and `aws` must report no error through the other two
machines. Each name in `self.FAULTS` is a context manager, at whose end the machine returns.
"""
import unittest

import means  # The import makes the harness available, so it comes first.
from timing import real_timeouts

import sdk_clients
from faulty_machines import FaultyMachinesTest, describe_fault
from machine_store import MASTER_OPTIONS, MachineStore


@real_timeouts
class MachineFaults(FaultyMachinesTest):
    maxDiff = None

    def rounds(self):
        """Yields a fault, its victim, and whether that leads. The soak has every fault on every machine."""
        is_soak = means.rounds(short=False, full=True)
        if is_soak:
            for fault in self.FAULTS:
                for victim, leading in self.each_machine():
                    yield fault, victim, leading
            return

        hits_leader = {"without_power": True, "frozen": False, "cut_off": True, "killed": False}
        earlier_victims = []
        for fault in self.FAULTS:
            victim = self.choose(hits_leader[fault], spared=earlier_victims)
            earlier_victims.append(victim)
            yield fault, victim, hits_leader[fault]

    def await_ten_changes(self, load):
        """Waits until ten more changes have been acknowledged."""
        self.assertTrue(load.more(10), load.store.history.failures[:5])

    def run_fault(self, load, fault, victim, leading):
        """Runs one fault, and returns the number of calls by boto3 and `aws`. If the victim leads, `aws`
        sends its prepared uploads just after the fault has begun."""
        with sdk_clients.Clients(self, self.others(victim)) as clients:
            if leading:
                clients.prepare_uploads()
            clients.await_progress()
            self.await_ten_changes(load)

            with getattr(self, fault)(victim):
                clients.release_uploads()
                self.await_failover(victim)
                clients.await_progress()
                self.await_ten_changes(load)
            self.await_recovery()
        clients.check(describe_fault(fault, victim, leading))
        return len(clients.calls)

    def test_clients_of_the_other_machines_notice_no_fault(self):
        sdk_clients.need_clients()
        for machine in self.machines:
            machine.more["master"] = MASTER_OPTIONS
        self.start_first()
        self.start_others()
        self.await_recovery()
        sdk_clients.create_bucket(self, self.machines[0])

        store = MachineStore(self)
        calls = []
        with store.workload(self.seed) as load:
            for fault, victim, leading in self.rounds():
                calls.append(self.run_fault(load, fault, victim, leading))

        complaints = store.judge()
        store.row("one of three machines fails", len(calls), complaints, self.seed,
                  "%d calls of boto3 and aws" % sum(calls))
        self.assertEqual(complaints, [])


if __name__ == "__main__":
    unittest.main()
