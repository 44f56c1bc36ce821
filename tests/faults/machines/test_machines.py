"""Three machines are killed, frozen, cut off and lose power, one at a time, under S3 and native load.

The clients' history must be linearizable, and boto3 and `aws` must report no error through the other two
machines. Each name in `self.FAULTS` is a context manager, at whose end the machine returns.
"""
import unittest

import means  # The import makes the harness available, so it comes first.
from timing import real_timeouts

import sdk_clients
from faulty_machines import FaultyMachinesTest
from machine_store import MASTER_OPTIONS, MachineStore


@real_timeouts
class MachineFaults(FaultyMachinesTest):
    maxDiff = None

    def rounds(self):
        """Yields a fault, its victim, and whether that leads. The soak has every fault on every machine."""
        victims = []
        for fault, leading in zip(self.FAULTS, (True, False, True, False)):
            if means.rounds(False, True):  # This is true only in the soak.
                yield from ((fault, *victim) for victim in self.each_machine())
            else:
                victims.append(self.choose(leading, victims))
                yield fault, victims[-1], leading

    def work(self, load):
        """Waits until ten more changes have been acknowledged."""
        self.assertTrue(load.more(10), load.store.history.failures[:5])

    def play(self, load, fault, victim, leading):
        """Runs one fault, and returns the number of calls by boto3 and `aws`. If the victim leads, `aws`
        sends its prepared uploads just after the fault has begun."""
        with sdk_clients.Clients(self, self.others(victim)) as clients:
            if leading:
                clients.prepare_uploads()
            clients.await_progress()
            self.work(load)
            with getattr(self, fault)(victim):
                clients.release_uploads()
                self.await_takeover(victim)
                clients.await_progress()
                self.work(load)
            self.await_recovery()
        clients.check("%s, %s, %s" % (victim.host, "leader" if leading else "follower", fault))
        return len(clients.calls)

    def test_each_fault(self):
        sdk_clients.need_clients()
        for machine in self.machines:
            machine.more["master"] = MASTER_OPTIONS
        self.start_first()
        self.start_others()
        self.await_recovery()
        sdk_clients.create_bucket(self, self.machines[0])

        store = MachineStore(self)
        with store.workload(self.seed) as load:
            calls = [self.play(load, *choice) for choice in self.rounds()]

        complaints = store.judge()
        store.row("one of three machines fails", len(calls), complaints, self.seed,
                  "%d calls of boto3 and aws" % sum(calls))
        self.assertEqual(complaints, [])


if __name__ == "__main__":
    unittest.main()
