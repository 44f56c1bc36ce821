"""Restarts of three machines, one at a time, as for an upgrade. Clients of the others get no error.

Within `with sdk_clients.Clients(...)`, boto3 reads and writes through the given machines. prepare_uploads()
starts `aws` commands, which send their uploads at release_uploads(). check() fails on the clients' errors.
"""
import unittest

import means  # noqa: F401  The import makes the harness available, so it comes first.
from failover import status
from timing import has_speed_limit, real_timeouts, speed_limit

import sdk_clients
from faulty_machines import FaultyMachinesTest, describe_fault


@real_timeouts
class Restarts(FaultyMachinesTest):
    maxDiff = None

    def grow_to_three_machines(self):
        """The first machine's master restarts as the store grows, so its clients may see errors."""
        first = self.machines[0]
        self.start_first()
        sdk_clients.create_bucket(self, first)
        self.join(self.machines[1], first)
        first.until("the store keeps two replicas", lambda: status(first).get("replicas") == 2)

        with sdk_clients.Clients(self, [first]) as clients:
            clients.await_progress()
            self.join(self.machines[2], first)
            self.await_recovery()
            clients.await_progress()
        clients.report("the third machine joins")
        # A request may have failed, but none may have returned wrong data.
        wrong_reads = [call for call in clients.errors() if "AssertionError" in call.error]
        self.assertEqual(wrong_reads, [])

        first.until("every disk has the object that boto3 reads", lambda: all(
            machine.holds("a", [sdk_clients.FIXED]) for machine in self.machines))

    @has_speed_limit
    def test_clients_of_the_other_machines_notice_no_restart(self):
        sdk_clients.need_clients()
        self.grow_to_three_machines()
        for machine, leading in self.each_machine():
            what = describe_fault("restarted", machine, leading)
            with sdk_clients.Clients(self, self.others(machine)) as clients:
                if leading:
                    clients.prepare_uploads()
                clients.await_progress()
                clients.release_uploads()

                machine.stop()
                clients.await_progress()
                machine.start("a")  # "a" is the machine's directory.
                self.await_recovery()
                clients.await_progress()

            clients.check(what)
            speed_limit(what + ": longest read in seconds", clients.longest("reads"), 3)
            speed_limit(what + ": longest write in seconds", clients.longest("writes"), 10)


if __name__ == "__main__":
    unittest.main()
